//! The RPC still answers as the last release, 0.8.0, did.
//!
//! `data/calls-0.8.0.jsonl.zst` holds calls to that release on a stored network, one per line,
//! each with its answer. The test repeats them against the current program on the same files. Every
//! recorded field must be present and equal; new fields are allowed. [`compare`] lists the fields of
//! which only the type counts.
//!
//! With `TIMECOIN_RECORD_PROGRAM=PATH/timed`, the same test first sends the calls of [`script`] to
//! that program and overwrites the recording. It then replays them against that program, which shows
//! that the answers are repeatable. Record only from the release.
#![cfg(unix)]

mod compare;
mod player;
mod script;
mod types;

use compare::differences;
use player::{Player, Step};
use ruzstd::decoding::StreamingDecoder;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

const RECORDING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/calls-0.8.0.jsonl.zst");

/// One line of the recording.
#[derive(Deserialize, Serialize)]
struct Entry {
    step: Step,
    answer: Value,
}

fn record(program: &Path) {
    let mut player = Player::new(program);
    let mut lines = String::new();
    for step in script::steps(&player.phrase()) {
        let answer = player.play(&step, None);
        lines += &serde_json::to_string(&Entry { step, answer }).unwrap();
        lines.push('\n');
    }
    std::fs::write(RECORDING, compress_to_vec(lines.as_bytes(), CompressionLevel::Fastest)).unwrap();
}

fn recording() -> Vec<Entry> {
    let lines = BufReader::new(StreamingDecoder::new(File::open(RECORDING).unwrap()).unwrap()).lines();
    lines.map(|line| serde_json::from_str(&line.unwrap()).unwrap()).collect()
}

#[test]
fn recorded_calls_get_the_answers_of_the_release() {
    let released = std::env::var("TIMECOIN_RECORD_PROGRAM").ok();
    if let Some(program) = &released {
        record(Path::new(program));
    }
    let mut player = Player::new(Path::new(released.as_deref().unwrap_or(env!("CARGO_BIN_EXE_timed"))));
    let entries = recording();
    let mut changed = Vec::new();
    for Entry { step, answer } in &entries {
        let found = differences(&step.method(), answer, &player.play(step, Some(answer)));
        if !found.is_empty() {
            changed.push(format!("{step:?}\n    {}", found.join("\n    ")));
        }
    }
    assert!(changed.is_empty(), "{} of {} answers differ:\n{}", changed.len(), entries.len(), changed.join("\n"));
}

#[test]
fn the_recording_has_a_result_of_every_method_of_the_release() {
    let entries = recording();
    let has_result = |entry: &&Entry| entry.answer["body"].get("result").or(entry.answer[0].get("result")).is_some();
    let answered: Vec<&Entry> = entries.iter().filter(has_result).collect();
    let described = answered.iter().find(|entry| entry.step.method() == "rpc.discover").unwrap();
    for method in described.answer["body"]["result"]["methods"].as_object().unwrap().keys() {
        assert!(answered.iter().any(|entry| entry.step.method() == *method), "{method}");
    }
}
