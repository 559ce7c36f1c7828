//! A deterministic simulator of the wallet's core. A seed decides everything.
//!
//! Several processes share one wallet and are killed between any two steps. Answers get lost, days
//! pass, and nodes restart, lag, prune, throttle, hang or lie. In half of the seeds, a gateway sends each single call
//! to a node of its own, with its own lag. The simulator checks that no order is
//! paid twice, that success means that this order was paid, that a failure names an attempt that lives,
//! that refunds stay within their payment,
//! that no request or wallet is wrongly called unpaid or empty, and that all income is reported.
//! Each seed then runs [`copies`], in which the wallet has backups and copies, every second one their [`lists`], and
//! each one [`stake`], in which the wallet bonds and is slashed. Every fourth goes on with [`restores`], in which a
//! large wallet is restored without its old blocks, and every fourth with the half-signed drafts of [`groups`], and
//! every second ends with a [`crowd`] of calls at once.
//!
//! A third of the seeds have id coins from the genesis on, a third never, and a third get them during the run.
//!
//! The wallet's code is the real one, with real receipts. The nodes are a model: [`ledger`] is the
//! truth, and [`node`] answers from it. A liar does not leave payments out of a history, since no
//! client can notice that.
//!
//! ```sh
//! WALLET_SEEDS=0..100000 cargo test --release -p timecoin-client --lib sim::seeds -- --ignored --nocapture
//! ```
//!
//! `WALLET_IDS_ONLY=1` runs only `copies` and `lists`, which gives each seed another meaning.
//! `WALLET_SAFEGUARDS=Salt,IdCoin` limits the mutation test to those rules.

mod copies;
mod crowd;
mod groups;
mod host;
mod ledger;
mod lists;
mod machines;
mod node;
mod payers;
mod restores;
mod scenario;
mod scripted;
mod scripted_files;
mod scripted_open;
mod serving;
mod shop;
mod stake;
mod world;

use crate::safeguard::{ALL, REMOVED, Safeguard};
use scenario::Scope;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Mutex;

/// Seeds of the default run.
const SLICE: Range<u64> = 0..600;
/// Number of seeds within which each removed rule must be noticed.
const SEEDS_PER_SAFEGUARD: u64 = 3_000;

#[test]
fn the_first_seeds_violate_nothing() {
    for seed in 0..20 {
        assert_eq!(scenario::run(seed).violation, None, "seed {seed}; WALLET_TRACE=1 shows its steps");
    }
}

/// Regression tests, for as long as the scenarios draw the same.
#[test]
fn seeds_that_found_rare_faults_violate_nothing() {
    for seed in [23_429, 26_027, 28_571, 40_166, 58_395, 61_010, 95_180] {
        assert_eq!(scenario::run(seed).violation, None, "seed {seed}");
    }
}

#[test]
#[ignore = "in the full tier"]
fn seeds() {
    let parse = |text: String| text.split_once("..").map(|(from, to)| from.parse().unwrap()..to.parse().unwrap());
    let seeds = std::env::var("WALLET_SEEDS").map_or(SLICE, |text| parse(text).expect("WALLET_SEEDS is FROM..TO"));
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let failed = Mutex::new(BTreeSet::new());
    let share = |first: usize| {
        let mut events = BTreeMap::<&str, u64>::new();
        for seed in seeds.clone().skip(first).step_by(threads) {
            let outcome = scenario::run(seed);
            if let Some(violation) = outcome.violation {
                eprintln!("seed {seed}: {violation}");
                failed.lock().unwrap().insert(seed);
            }
            outcome.events.into_iter().for_each(|(name, count)| *events.entry(name).or_default() += count);
        }
        events
    };
    let mut events = BTreeMap::<&str, u64>::new();
    std::thread::scope(|scope| {
        let running: Vec<_> = (0..threads).map(|first| scope.spawn(move || share(first))).collect();
        let counts = running.into_iter().flat_map(|thread| thread.join().unwrap());
        counts.for_each(|(name, count)| *events.entry(name).or_default() += count);
    });
    let failed = failed.into_inner().unwrap();
    assert!(failed.is_empty(), "the seeds {failed:?} fail; WALLET_TRACE=1 shows their steps");
    eprintln!("seeds {seeds:?} without a violation: {events:#?}");
    if seeds == SLICE {
        let hard = [
            "killed",
            "timed out",
            "answer lost",
            "paid earlier",
            "stale",
            "cancelled",
            "merged",
            "unknown",
            "hoarded",
            "restored",
            "state lost",
            "two at once",
            "one id at once",
            "one list at once",
            "id cancelled",
            "id called unspent",
            "outcome of an id unknown",
            "upgraded",
            "adopted",
            "published",
            "list corrected",
            "list submitted",
            "list stopped",
            "list paid",
            "part adopted",
            "stopped by a copy",
            "warned",
            "retry failed",
            "restored without old blocks",
            "stopped after a restore",
            "slashing",
            "slashing-reversed",
            "withdrawal-from-other",
            "final and forgotten",
            "call dropped",
            "change split",
            "request shared",
        ];
        assert_eq!(hard.iter().find(|name| !events.contains_key(**name)), None, "the slice misses a hard case");
    }
}

#[test]
#[ignore = "in the full tier"]
fn each_removed_rule_is_noticed() {
    let only = std::env::var("WALLET_SAFEGUARDS").ok();
    let is_wanted = |safeguard: &&Safeguard| {
        only.as_ref().is_none_or(|names| names.split(',').any(|name| name == format!("{safeguard:?}")))
    };
    for safeguard in ALL.iter().filter(is_wanted) {
        REMOVED.set(Some(*safeguard));
        let found = (0..SEEDS_PER_SAFEGUARD).find_map(|seed| Some((seed, scenario::run(seed).violation?)));
        let (seed, violation) = found.unwrap_or_else(|| panic!("no seed notices that {safeguard:?} is missing"));
        REMOVED.set(None);
        assert_eq!(scenario::run(seed).violation, None, "seed {seed} fails with {safeguard:?} too");
        eprintln!("{safeguard:?}: seed {seed}: {violation}");
    }
}

/// Regression test: behind a gateway, the watcher took its height from a separate call.
#[test]
#[ignore = "in the full tier"]
fn a_height_from_another_node_makes_the_watcher_skip_payments() {
    REMOVED.set(Some(Safeguard::OwnTip));
    let skips = |seed: &u64| {
        scenario::run_within(Scope::Days, *seed).violation.is_some_and(|text| text.starts_with("the shop has booked"))
    };
    // Few seeds show it, so the search begins at a known one.
    let seed = (583..583 + SEEDS_PER_SAFEGUARD).find(skips).expect("no seed loses a payment");
    REMOVED.set(None);
    assert_eq!(scenario::run(seed).violation, None, "seed {seed}");
    eprintln!("seed {seed} loses a payment");
}

#[test]
fn a_seed_always_runs_the_same_way() {
    assert_eq!(scenario::run(7), scenario::run(7));
}

/// WebAssembly has `std::fs` and `Instant`, which fail only when they run.
#[test]
fn the_core_does_no_io() {
    fn check(path: &std::path::Path) {
        let outside = [
            "cli",
            "platform",
            "system",
            "sim",
            "files.rs",
            "files",
            "keystore.rs",
            "platform.rs",
            "threads.rs",
            "main.rs",
            "neighbours.rs",
        ];
        if outside.iter().any(|name| path.ends_with(name)) {
        } else if path.is_dir() {
            path.read_dir().unwrap().for_each(|entry| check(&entry.unwrap().path()));
        } else {
            let text = std::fs::read_to_string(path).unwrap();
            let code = text.split("#[cfg(test)]\nmod ").next().unwrap();
            let words = [
                "std::fs",
                "std::net",
                "std::env",
                "std::thread",
                "Instant",
                "SystemTime",
                "EPOCH.elapsed",
                ".exists()",
                "HashMap",
                "HashSet",
            ];
            assert_eq!(words.iter().find(|word| code.contains(**word)), None, "{}", path.display());
        }
    }
    check("src".as_ref());
    check("../common/src".as_ref());
}
