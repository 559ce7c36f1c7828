//! All validators go back to old copies of their files, while a follower has the later blocks (`SPEC.md` D-18,
//! `FORMATS.md` D-33). None may sign then, and none may be kept from signing with its real files.

use super::check_drawn;
use crate::outages::halts::Date;
use crate::outages::shell;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::process::Command;
use std::time::{Duration, Instant};
use timecoin_harness::{Fate, NetworkDirectory, Node, Process, link, poll, run};

const EPOCH_BLOCKS: u64 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    /// The copy is put back in place.
    Rollback,
    /// The copy is started in its own directory, after the original has stopped.
    OldDirectory,
    /// The same, while the original runs.
    Twin,
    /// The real files are started in place.
    Restart,
    /// The real files are started in another directory.
    Move,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Clock {
    Right,
    /// The date goes on from that of the copy.
    OfImage,
    /// The date is this many seconds ahead.
    Shifted(i64),
}

#[derive(Debug)]
struct Case {
    validators: u8,
    event: Event,
    /// Whether the copy was made before the first start.
    is_unused: bool,
    /// Whether the last start is on the machine that has seen the signatures.
    has_note: bool,
    is_killed: bool,
    clock: Clock,
    is_follower_pruned: bool,
    /// Delay on the line to the follower, which carries no UDP.
    delay_ms: u64,
}

impl Case {
    fn draw(seed: u64) -> Self {
        use Event::{Move, OldDirectory, Restart, Rollback, Twin};
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        Self {
            validators: if seed.is_multiple_of(2) { 1 } else { 3 },
            event: *[Rollback, Rollback, OldDirectory, Twin, Restart, Move].choose(random).unwrap(),
            is_unused: random.random(),
            has_note: random.random(),
            is_killed: random.random(),
            clock: *[Clock::Right, Clock::OfImage, Clock::Shifted(-3_600), Clock::Shifted(86_400)]
                .choose(random)
                .unwrap(),
            is_follower_pruned: random.random(),
            delay_ms: *[0, 50, 300].choose(random).unwrap(),
        }
    }
}

/// Returns the command for a validator that dials `peer`. It runs the `timed` of `ACCIDENT_PROGRAMS`, if that is set.
fn validator(network: &NetworkDirectory, name: &str, peer: &str) -> Command {
    let script = r#"exec "${ACCIDENT_PROGRAMS:-${0%/*}}/timed" "$@""#;
    let mut timed = network.wrapped(&["sh", "-c", script], name);
    timed.args(["--bootstrap", peer, "--set=network.listen=/ip4/127.0.0.1/tcp/0"]);
    timed
}

/// Returns whether the validators sign again.
fn check(case: &Case) -> bool {
    let network = NetworkDirectory::with_blocks(case.validators, 100, EPOCH_BLOCKS).into_testnet();
    let names: Vec<_> = (1..=case.validators).map(|number| format!("node-{number}")).collect();
    let for_each =
        |script: &str| run(&mut shell(&network, "", &format!("for N in {}; do {script}; done", names.join(" ")))).ok();
    let start_follower = || Node::start(network.timed("follower").arg("--set=network.listen=/ip4/127.0.0.1/tcp/0"));
    let mut follower = start_follower();
    let run_for = |blocks: u64| {
        let start = |name: &String| Node::start(&mut validator(&network, name, follower.address()));
        let nodes: Vec<_> = names.iter().map(start).collect();
        follower.await_blocks(blocks);
        nodes
    };
    if !case.is_unused {
        run_for(2).into_iter().for_each(|node| node.stop("-TERM"));
    }
    for_each("cp -a $N $N.copy");
    let copied = Instant::now();
    let mut originals = run_for(if case.is_follower_pruned { 15 * EPOCH_BLOCKS } else { 4 });
    if case.event != Event::Twin {
        originals.drain(..).for_each(|mut node| if case.is_killed { node.process.kill() } else { node.stop("-TERM") });
    }
    if case.is_follower_pruned {
        follower.stop("-TERM");
        run(&mut shell(&network, "follower", "timed db prune --keep-epochs 12")).ok();
        follower = start_follower();
    }

    let (script, suffix) = match case.event {
        Event::Rollback => ("rm -r $N; mv $N.copy $N", ""),
        Event::OldDirectory | Event::Twin => ("true", ".copy"),
        Event::Restart => ("true", ""),
        Event::Move => ("mv $N $N.moved", ".moved"),
    };
    for_each(script);
    let date = Date::of(&network);
    date.shift(match case.clock {
        Clock::Right => 0,
        Clock::OfImage => -copied.elapsed().as_secs().cast_signed(),
        Clock::Shifted(seconds) => seconds,
    });
    let (port, id) = follower.address().rsplit_once("/tcp/").unwrap().1.split_once('/').unwrap();
    let delay = Duration::from_millis(case.delay_ms);
    let line = link(format!("127.0.0.1:{port}").parse().unwrap(), move |_| Fate::Delayed(delay));
    let start = |name: &String| {
        let name = format!("{name}{suffix}");
        let mut timed = validator(&network, &name, &format!("/ip4/127.0.0.1/tcp/{}/{id}", line.port()));
        date.apply(&mut timed).env("HOME", network.path(if case.has_note { "home" } else { "other-home" }));
        // A twin with the same peer id could not connect.
        if case.event == Event::Twin {
            timed.arg("--set=node.key_file=twin.key");
        }
        (Process::start(&mut timed), name)
    };
    let mut nodes: Vec<_> = names.iter().map(start).collect();
    let is_real = matches!(case.event, Event::Restart | Event::Move);
    for (process, name) in &mut nodes {
        let (signs, log) = poll(|| match (process.has_ended(), network.log(name)) {
            (_, log) if log.contains("signing enabled") => Ok((true, log)),
            (has_ended, log) if has_ended || log.contains("signing disabled") => Ok((false, log)),
            (_, log) => Err(log),
        });
        assert!(
            signs == is_real,
            "{name} {}: {log}",
            if signs { "signs twice" } else { "is wrongly kept from signing" }
        );
        let has_reason =
            ["signing disabled", "is an old copy", "never run two nodes"].iter().any(|it| log.contains(it));
        assert!(signs || has_reason, "{log}");
    }
    if is_real && case.clock == Clock::Right {
        follower.await_blocks(3);
    }
    is_real
}

#[test]
fn drawn_setbacks_of_all_validators_sign_nothing_twice_d_18_d_33() {
    check_drawn(Case::draw, check);
}

const ROLLBACK: Case = Case {
    validators: 1,
    event: Event::Rollback,
    is_unused: false,
    has_note: true,
    is_killed: false,
    clock: Clock::Right,
    is_follower_pruned: false,
    delay_ms: 300,
};

/// Regression test: the last block was recent, so the validator did not listen, and a final payment was lost.
#[test]
fn a_quick_rollback_and_a_twin_do_not_sign_d_33() {
    for event in [Event::Rollback, Event::Twin] {
        assert!(!check(&Case { event, ..ROLLBACK }));
    }
}

/// Regression test: the follower lacked the next block, and the date of the image made the last block look recent.
#[test]
fn a_restored_machine_learns_of_its_signatures_from_a_pruned_follower_d_18() {
    assert!(!check(&Case { has_note: false, clock: Clock::OfImage, is_follower_pruned: true, ..ROLLBACK }));
}

/// Regression test: a node that preferred a snapshot asked for no block.
#[test]
fn an_unused_copy_on_another_machine_does_not_sign_while_it_seeks_a_snapshot_d_18() {
    assert!(!check(&Case { has_note: false, is_unused: true, is_follower_pruned: true, ..ROLLBACK }));
}
