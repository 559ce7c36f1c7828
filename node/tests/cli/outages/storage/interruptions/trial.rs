//! Interrupts one command again and again, and checks each state that it leaves.

use super::super::TIMED;
use super::image::Image;
use serde_json::Value;
use std::collections::HashSet;
use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use timecoin_harness::{Node, Process, Ran, command, heavy, run, until};

/// Number of changes at which a command is interrupted, unless `INTERRUPTIONS` is `all`.
const SLICE: usize = 6;
/// The log line after which a node has done its maintenance.
const PRUNED: &str = "old blocks were";

/// A command, and the demands on it. All scripts run in the directory of a sole validator.
#[derive(Clone, Copy, Default)]
pub struct Trial<'a> {
    /// The arguments of `timed`.
    pub command: &'a str,
    /// Whether the node must also start before the command is repeated.
    pub starts_at_once: bool,
    /// A script that passes after any interruption.
    pub always: &'a str,
    /// The message with which a repetition may refuse a job that is done.
    pub refusal: Option<&'a str>,
    /// A script that passes once the job is done, and prepares the start.
    pub done: &'a str,
    /// Flags that name the files with the blocks, unless those are the node's.
    pub blocks: &'a str,
    /// Minimum number of blocks after the job.
    pub kept: u64,
}

/// A directory in which a trial runs.
struct Bench<'a> {
    trial: Trial<'a>,
    home: PathBuf,
    root: PathBuf,
    program: PathBuf,
}

/// The blocks of a directory, as `timed db` reports them.
#[derive(Debug)]
struct Blocks {
    first: u64,
    last: u64,
    earlier: Value,
    faults: Value,
}

impl Trial<'_> {
    /// Runs the trial on copies of a node's directory.
    pub fn run(self, node: &Path) {
        let _permit = heavy();
        let temporary = tempfile::tempdir().unwrap();
        let home = temporary.path().canonicalize().unwrap();
        fs::write(home.join("interrupt.c"), include_str!("interrupt.c")).unwrap();
        let flags = "-Wall -Wextra -Werror -shared -fPIC -pthread -o interrupt.so interrupt.c";
        run(command("cc").args(flags.split(' ')).current_dir(&home)).ok();
        let program = std::env::var_os("INTERRUPTED_TIMED").map_or(TIMED.into(), PathBuf::from);
        Bench { trial: self, root: home.join("node"), home, program }.run(&Image::of(node));
    }
}

impl Bench<'_> {
    fn run(&self, before: &Image) {
        assert!(self.interrupt(before, u32::MAX as usize, false), "{}", self.log());
        let changes = fs::read_to_string(self.home.join("synced/changes")).unwrap();
        let changes: Vec<_> = changes.lines().chain(["the end"]).collect();
        assert!(changes.iter().any(|change| change.starts_with("fsync")), "{changes:?}");
        self.script(self.trial.done).unwrap();
        let expected = self.blocks().unwrap();
        assert!(expected.last + 1 - expected.first >= self.trial.kept, "{expected:?}");

        let is_whole = std::env::var("INTERRUPTIONS").is_ok_and(|which| which == "all");
        let points = (1..=changes.len()).rev().step_by(if is_whole { 1 } else { changes.len().div_ceil(SLICE) });
        let mut seen = HashSet::new();
        let mut faults = Vec::new();
        for at in points.clone() {
            for (event, image, is_done) in self.states(before, at) {
                if seen.insert((image.hash(), is_done))
                    && let Err(fault) = self.check(&image, is_done, &expected)
                {
                    faults.push(format!("{event} at change {at} ({}): {fault}", changes[at - 1]));
                }
            }
        }
        let (command, states) = (self.trial.command, seen.len());
        println!("{command}: {} points, {states} distinct states, {} faults", points.count(), faults.len());
        assert!(faults.is_empty(), "{}", faults[..faults.len().min(5)].join("\n"));
    }

    /// Returns the states after each event at one change, and whether the command had reported success.
    fn states(&self, before: &Image, at: usize) -> Vec<(&'static str, Image, bool)> {
        let is_done = self.interrupt(before, at, false);
        let mut states = vec![("a kill", Image::of(&self.root), is_done)];
        let lost = Image::after_power_loss(&self.root, &self.home.join("synced"), at as u64);
        states.extend(lost.map(|(event, image)| (event, image, is_done)));
        let is_done = self.interrupt(before, at, true);
        states.push(("a full disk", Image::of(&self.root), is_done));
        states
    }

    /// Runs the command on a fresh copy, up to the change `at`. Returns whether it succeeded.
    fn interrupt(&self, before: &Image, at: usize, is_full: bool) -> bool {
        before.write(&self.root);
        Image::default().write(&self.home.join("synced"));
        let mut timed = self.timed(self.trial.command);
        timed.env("LD_PRELOAD", self.home.join("interrupt.so")).env("INTERRUPT_AT", at.to_string());
        timed.env("INTERRUPT_ROOT", &self.root).env("INTERRUPT_SYNCED", self.home.join("synced"));
        self.finish(timed.envs(is_full.then_some(("INTERRUPT_FULL", "1"))))
    }

    /// Runs the command to its end, or a node until it has pruned. Returns whether it succeeded.
    fn finish(&self, timed: &mut Command) -> bool {
        let mut process = Process::start(timed.env("TIMED_LOG__LEVEL", "warn,timecoin_node::sync::keep=debug"));
        if self.trial.command.starts_with("run") && process.line().is_some() {
            let has_ended = || fs::read_to_string(format!("/proc/{}/stat", process.id())).unwrap().contains(") Z ");
            until("pruning", || has_ended() || self.log().contains(PRUNED));
            process.signal("-TERM");
        }
        let status = process.wait();
        assert!(
            matches!((status.code(), status.signal()), (Some(0..=4), _) | (_, Some(9))),
            "{status}: {}",
            self.log()
        );
        status.success() && !self.log().contains("were not removed")
    }

    fn check(&self, image: &Image, is_done: bool, expected: &Blocks) -> Result<(), String> {
        let keeps = |found: Blocks, is_finished: bool| {
            let begins = if is_finished { found.first == expected.first } else { found.first <= expected.first };
            let is_same = (&found.earlier, &found.faults) == (&expected.earlier, &expected.faults);
            (begins && is_same && found.last >= expected.last)
                .then_some(())
                .ok_or(format!("{found:?}, not {expected:?}"))
        };
        if self.trial.starts_at_once {
            image.write(&self.root);
            self.start()?;
            keeps(self.blocks()?, false)?;
        }
        image.write(&self.root);
        self.script(self.trial.always)?;
        let is_refused = || self.trial.refusal.is_some_and(|refusal| self.log().contains(refusal));
        if !is_done && !self.finish(&mut self.timed(self.trial.command)) && !is_refused() {
            return Err(format!("the repetition fails: {}", self.log()));
        }
        self.script(self.trial.done)?;
        keeps(self.blocks()?, true)?;
        if self.trial.starts_at_once { Ok(()) } else { self.start() }
    }

    /// Starts the validator, and waits until it has signed a block.
    fn start(&self) -> Result<(), String> {
        let mut process = Process::start(&mut self.timed("run"));
        let ready = process.line().filter(|line| line.contains("\"ready\""));
        let ready = ready.ok_or_else(|| format!("the node does not start: {}", self.log()))?;
        Node { process, ready: serde_json::from_str(&ready).unwrap() }.await_blocks(1);
        Ok(())
    }

    fn blocks(&self) -> Result<Blocks, String> {
        let ask = |verb: &str| {
            let ran = run(&mut self.timed(&format!("db {verb} {}", self.trial.blocks)));
            serde_json::from_str::<Value>(&ran.out).map_err(|_| format!("db {verb}: {}", ran.err))
        };
        let stats = ask("stats")?;
        let [first, last] = ["first_block", "last_block"].map(|name| stats[name].as_u64().unwrap_or_default());
        Ok(Blocks { first, last, earlier: stats["earlier_blocks"].clone(), faults: ask("verify")?["faults"].clone() })
    }

    fn script(&self, script: &str) -> Result<(), String> {
        let timed = format!("timed() {{ '{}' \"$@\"; }}", self.program.display());
        let Ran { code, out, err } = run(self.in_node("bash").args(["-euc", &format!("{timed}; {script}")]));
        (code == 0).then_some(()).ok_or(format!("`{script}` fails: {out}{err}"))
    }

    fn timed(&self, arguments: &str) -> Command {
        let mut timed = self.in_node(&self.program);
        timed.arg("--json").args(arguments.split_whitespace()).stderr(File::create(self.home.join("log")).unwrap());
        timed
    }

    fn in_node(&self, program: impl AsRef<Path>) -> Command {
        let mut command = command(program);
        command.current_dir(&self.root).env("TIMED_VALIDATOR__KEY_FILE", "validator.key");
        command.envs(["RPC", "METRICS", "WEB"].map(|server| (format!("TIMED_{server}__LISTEN"), "127.0.0.1:0")));
        command.env("TIMED_NETWORK__LISTEN", "/ip4/127.0.0.1/tcp/0");
        command
    }

    fn log(&self) -> String {
        fs::read_to_string(self.home.join("log")).unwrap()
    }
}
