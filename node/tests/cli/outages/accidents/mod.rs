//! Combined accidents with the files of a running validator: it signs nothing twice, and loses nothing without saying
//! so (`FORMATS.md` D-32).
//!
//! `ACCIDENT_SEEDS=0..300` chooses the drawn cases, and `ACCIDENT_PROGRAMS` a directory with another `timed`.
#![cfg(target_os = "linux")]

mod case;
mod setbacks;
mod site;

use case::{Accident, Case, Ending, Environment, Interlude};
use site::Site;
use std::fmt::Debug;
use std::panic::RefUnwindSafe;
use std::sync::Mutex;
use timecoin_harness::{Node, can_mount, has_programs, poll, until};

/// Words of a node that stops for lost files.
const SAVING: &str = "The node saves what it can";

/// Returns a validator that has made a payment final since its backup.
fn prepare(site: &Site, case: &Case) -> Node {
    let advance = |node: &Node| site.witness.await_height(node.height() + if case.has_blocks { 2 } else { 0 });
    // The second stop commits both databases, so that they differ from the backup.
    for script in ["cp -a disk/node backup/", "true"] {
        let node = site.start().unwrap();
        advance(&node);
        node.stop("-TERM");
        site.shell(script).ok();
    }
    let node = site.start().unwrap();
    node.await_ready();
    if case.accident == Accident::Move {
        site.shell("cp -a disk/node disk/far").ok();
    }
    site.pay(&node, 5).ok();
    until("the payment at the witness", || site.paid(&site.witness) == [5, 0]);
    advance(&node);
    node
}

/// Causes the accident, and ends the node once it has noticed.
fn suffer(site: &Site, case: &Case, mut node: Node) {
    let script = case.accident.script(&case.files);
    let before = site.log().len();
    if case.ending == Ending::FullDisk {
        node.process.signal("-STOP");
        site.shell(&format!("{script}; cat /dev/zero >filler || true")).ok();
        node.process.signal("-CONT");
    } else {
        site.shell(&script).ok();
    }
    // The first word may be about a rescue that `rm` then deletes too.
    let word = if case.accident == Accident::Move { SAVING } else { "ERROR" };
    until("a word about the accident", || site.log()[before..].contains(word));
    match case.ending {
        Ending::Remedy | Ending::Stop => node.process.signal("-TERM"),
        Ending::Kill => node.process.signal("-KILL"),
        Ending::FullDisk => {
            let is_waiting = || site.log().contains("Do not stop the node");
            until("the end, or the wait for space", || is_waiting() || node.process.has_ended());
            if is_waiting() {
                node.process.signal("-TERM");
            }
        }
    }
    node.process.wait();
    site.shell("rm -f disk/filler").ok();
    if !case.late_files.is_empty() {
        let restarted = site.start().filter(|_| !case.is_restart_brief);
        site.shell(&case.accident.script(&case.late_files)).ok();
        if let Some(mut node) = restarted {
            node.process.signal("-TERM");
            node.process.wait();
        }
    }
}

/// Does what the log asks for. Only the ending [`Ending::Remedy`] does more than a start needs.
fn follow_advice(site: &Site, case: &Case) {
    if case.accident == Accident::Rename {
        for file in case.files.iter().chain(&case.late_files) {
            site.shell(&format!("F=disk/{file}; [ ! -e $F.away ] || {{ rm -rf $F; mv $F.away $F; }}")).ok();
        }
    }
    let log = site.log();
    let is_remedy = |words: &&str| words.starts_with("mv ") || *words == "timed db repair";
    // Even the commands of outdated messages must do no harm.
    for remedy in log.split('`').filter(is_remedy).filter(|_| case.ending == Ending::Remedy) {
        site.shell(remedy);
    }
}

/// Starts the validator, and runs the commands that each refusal recommends.
fn start_as_advised(site: &Site) -> Option<Node> {
    (0..3).find_map(|_| {
        let before = site.log().len();
        site.start().or_else(|| {
            let log = site.log();
            let is_remedy = |words: &&str| words.starts_with("mv ") || words.starts_with("cp ");
            log[before..].split('`').filter(is_remedy).for_each(|remedy| _ = site.shell(remedy).ok());
            if log.contains("`timed db repair") {
                site.shell("timed db repair");
            }
            None
        })
    })
}

/// Waits until the validator signs again, and checks what it signs. Returns its reason if it does not sign.
fn resume(site: &Site, case: &Case, top: u64) -> Result<(), String> {
    let before = site.log().len();
    let node = start_as_advised(site).ok_or("it does not start")?;
    let assert_one_chain = || {
        let logs = site.log() + &site.network.log("witness");
        assert!(!logs.contains("there are two histories"), "signed twice: a node has found a fork");
    };
    poll(|| {
        assert_one_chain();
        let log = site.log().split_off(before);
        let needed = log.split_once("needs block ").and_then(|(_, rest)| rest.split('"').next()?.parse::<u64>().ok());
        // Three validators decide a lost block again.
        let is_block_lost = case.validators == 1 && needed > Some(site.witness.height());
        match log {
            log if log.contains("signing disabled") || is_block_lost => Ok(Err(log)),
            log if log.contains("signing enabled") && node.is_ready() => Ok(Ok(())),
            log => Err(log),
        }
    })?;
    let payment = site.pay(&node, 6);
    until("further blocks", || {
        assert_one_chain();
        !case.has_blocks || node.try_metric("timecoin_block_height") > Some(top + 1)
    });
    let [own, seen] = [&node, &site.witness].map(|node| site.ask(node, &format!("getblockhash {top}")));
    assert!(own.code != 0 || own.out == seen.out, "signed twice: block {top}");
    payment.ok();
    assert!(site.paid(&node) == [11, 0], "signed twice: the first payment is gone");
    // The witness would refuse a second spend. It may have missed the votes, and then waits for a block.
    until("both payments at the witness", || matches!(site.paid(&site.witness), [11, 0] | [5, 6]));
    site.witness.await_height(node.height());
    Ok(())
}

/// Returns whether the validator signs again.
fn check(case: &Case) -> bool {
    if case.has_mounts() && !(can_mount() && has_programs(&["nsenter"])) {
        return true;
    }
    let mut site = Site::new(case);
    suffer(&site, case, prepare(&site, case));
    let (told, top) = (site.log(), site.witness.height());
    let is_erased = case.is_erased && told.contains(SAVING);
    if is_erased {
        site.shell("rm -rf disk/node; [ -e disk/far ] || cp -a backup/node disk/").ok();
    } else {
        follow_advice(&site, case);
    }
    if case.accident == Accident::Move {
        site.home = "disk/far";
    }
    // On a copy, so that the start must do without this repair, and no peer has helped yet.
    let copy = "rm -rf copy; cp -aL disk/node/data copy; timed db repair --data-dir copy >&2";
    let stats = site.shell(&format!("{copy}; timed --json db stats --data-dir copy"));
    let kept = if stats.code == 0 { stats.json()["last_block"].as_u64().unwrap_or_default() } else { 0 };
    match case.interlude {
        Some(Interlude::Command(script)) => drop(site.shell(script)),
        Some(Interlude::Run(flag)) => site.start_with(flag).into_iter().for_each(|node| node.stop("-TERM")),
        None => {}
    }
    if case.is_exported && site.shell("timed history export moved").code == 0 {
        site.home = "standby";
        site.shell("mkdir standby; cp -a backup/node/data standby/; timed history import moved").ok();
    }
    let resumed = resume(&site, case, top);
    for node in site.others.iter().chain([&site.witness]) {
        let offenders = ["accused", "removed"].map(|it| node.metric(&format!("timecoin_offenders{{state=\"{it}\"}}")));
        assert_eq!(offenders, [0, 0], "signed twice: a node has evidence");
    }

    // Other validators can decide one more block with the node's last vote.
    let top = top.saturating_sub(u64::from(case.validators > 1));
    // The saved blocks were then deleted by the operator, or were still at the old place.
    let kept = if is_erased || case.accident == Accident::Move { top } else { kept };
    // A node that has ended cannot save a file, so its next start must report the loss.
    let could_save = case.late_files.is_empty() && matches!(case.ending, Ending::Remedy | Ending::Stop);
    let reports = if could_save { told.clone() } else { site.log() };
    let is_loss_told =
        ["are lost", "may be lost", "damaged on the disk: block"].iter().any(|words| reports.contains(words));
    assert!(kept >= top || is_loss_told, "lost untold: {kept} of {top} blocks are left");
    assert!(
        kept >= top || !could_save || !case.accident.spares_content(),
        "not saved: {kept} of {top} blocks are left"
    );
    if let Err(reason) = &resumed {
        let lacks_block = reason.contains("needs block") && (case.is_exported || !could_save);
        let lacks_history = case.ending == Ending::FullDisk && told.contains("It is lost");
        let is_exposed = is_erased && reason.contains("signing disabled");
        assert!(lacks_block || lacks_history || is_exposed, "halted: {reason}");
    }
    resumed.is_ok()
}

/// Checks the cases that `ACCIDENT_SEEDS` chooses. They mostly wait, so several run at once.
fn check_drawn<C: Debug + RefUnwindSafe>(draw: fn(u64) -> C, check: fn(&C) -> bool) {
    let seeds = std::env::var("ACCIDENT_SEEDS").unwrap_or_else(|_| "0..6".to_owned());
    let (first, end) = seeds.split_once("..").expect("a range such as 0..300");
    let seeds = Mutex::new(first.parse::<u64>().unwrap()..end.parse().unwrap());
    let has_failed = |seed: &u64| {
        let case = draw(*seed);
        let outcome = std::panic::catch_unwind(|| check(&case));
        println!("seed {seed}: signs again: {:?}; {case:?}", outcome.as_ref().ok());
        outcome.is_err()
    };
    let work = || std::iter::from_fn(|| seeds.lock().unwrap().next()).filter(has_failed).collect::<Vec<_>>();
    let failed = std::thread::scope(|scope| [(); 6].map(|()| scope.spawn(work)).map(|it| it.join().unwrap()).concat());
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
}

#[test]
fn drawn_accidents_make_no_validator_sign_twice_d_32() {
    check_drawn(Case::draw, check);
}

fn restore(files: &[&'static str]) -> Case {
    Case {
        validators: 1,
        has_blocks: true,
        accident: Accident::Overwrite,
        files: files.to_vec(),
        late_files: Vec::new(),
        is_restart_brief: true,
        ending: Ending::Remedy,
        is_exported: false,
        environment: Environment::Terminal,
        is_erased: false,
        interlude: None,
    }
}

/// Regression test: the history was to be written again by a turn, which waited for the overwritten databases.
#[test]
fn a_sole_validator_goes_on_after_a_backup_was_copied_over_it_d_32() {
    assert!(check(&restore(&["node"])));
}

#[test]
fn a_restore_that_outlasts_a_restart_misses_the_history_d_32() {
    let case = Case { has_blocks: false, ..restore(&["node/data/ledger.redb"]) };
    assert!(check(&Case { late_files: vec!["node"], ending: Ending::Stop, ..case }));
}

/// Regression test: the node held the only copy of its last blocks until it was stopped.
#[test]
fn blocks_that_move_to_another_disk_outlast_a_stop_d_32() {
    let case = restore(&["node/data/blocks"]);
    assert!(check(&Case { accident: Accident::Relocate, ending: Ending::Stop, ..case }));
}

/// Regression test: the standby got the stale copy, and made a second spend of a coin final.
#[test]
fn an_export_takes_the_rescued_history_d_32() {
    let case = Case { accident: Accident::Replace, has_blocks: false, ..restore(&["node/history"]) };
    assert!(check(&Case { ending: Ending::Stop, is_exported: true, ..case }));
}

/// Regression test: the service lost the note with its temporary directory, and a container had no place for it.
#[test]
fn a_restore_after_an_accident_is_exposed_in_the_shipped_environments_d_33() {
    for environment in [Environment::Service, Environment::Container] {
        let case = Case { accident: Accident::Delete, environment, is_erased: true, ..restore(&["node/data"]) };
        assert!(!check(&case) || !can_mount());
    }
}

/// Regression test: the old node created its directory again, so the copy no longer counted as moved, and signed.
#[test]
fn a_node_that_is_moved_while_it_runs_is_led_to_its_history_and_its_blocks_d_33() {
    for validators in [1, 3] {
        let case = Case { validators, accident: Accident::Move, ..restore(&["node"]) };
        let mut site = Site::new(&case);
        let node = prepare(&site, &case);
        let top = node.height();
        site.home = "disk/far";
        site.shell("timed history export moved").fails_with("never run two nodes");
        suffer(&site, &case, node);
        for words in ["history export moved", "history create --never-signed", "relaunch export", "run"] {
            let refused = site.shell(&format!("timed {words} >&2"));
            assert!(
                refused.code == 2 && refused.err.contains("disk/node/history.rescued-"),
                "{words}: {}",
                refused.err
            );
        }
        let verdict = site.shell("timed db repair; timed db repair");
        assert!(verdict.out.trim_end().ends_with("cannot sign with its vote history"), "{}", verdict.out);
        let remedies = verdict.err.rsplit_once("is an old copy").unwrap().1.split('`').skip(1).step_by(2);
        remedies.for_each(|remedy| _ = site.shell(remedy).ok());
        let stats = site.shell("timed db repair >&2; timed --json db stats").ok().json();
        assert!(stats["last_block"].as_u64() >= Some(top), "{stats}");
        resume(&site, &case, top).unwrap();
    }
}

/// Regression test: the run replaced `role.json`, and a copy that had not signed yet had no other way to its original.
#[test]
fn a_run_that_signs_nothing_keeps_the_way_to_the_real_history_d_33() {
    let interlude = Some(Interlude::Run("--validator-key="));
    assert!(check(&Case { accident: Accident::Move, has_blocks: false, interlude, ..restore(&["node"]) }));
}

/// Regression test: the noted path led through the link to the copy itself.
#[test]
fn a_move_behind_a_link_is_noticed_d_33() {
    let case = Case { accident: Accident::Move, ..restore(&["node"]) };
    let mut site = Site::new(&case);
    site.shell("ln -s disk current").ok();
    site.home = "current/node";
    suffer(&site, &case, prepare(&site, &case));
    site.shell("mkdir other; mv disk/far other/node; ln -sfT other current").ok();
    site.shell("timed run >&2").fails_with("disk/node/history.rescued-");
    resume(&site, &case, site.witness.height()).unwrap();
}

/// Regression test: the remedy took the history from the original, and left both without the means to sign.
#[test]
fn a_copy_points_to_an_original_that_can_still_run_d_33() {
    let case = restore(&[]);
    let mut site = Site::new(&case);
    prepare(&site, &case).stop("-TERM");
    site.home = "backup/node";
    site.shell("timed run >&2").fails_with("disk/node/data. Start it there");
    site.home = "disk/node";
    start_as_advised(&site).unwrap().stop("-TERM");
    site.home = "backup/node";
    resume(&site, &case, site.witness.height()).unwrap();
}

/// Regression test: the import of a snapshot succeeded, and the next start put the saved data over its result.
#[test]
fn saved_data_is_put_back_before_anything_is_imported_d_32() {
    let case = restore(&[]);
    let site = Site::new(&case);
    let mut node = prepare(&site, &case);
    site.shell("rm disk/node/data/{blocks,ledger}.redb").ok();
    assert_eq!(node.process.wait().code(), Some(4));
    site.shell("timed snapshot export --data-dir backup/node/data out").ok();
    site.shell("timed snapshot import out").fails_with("put that back with `timed db repair");
    site.shell("timed history export moved; timed history import moved; timed db verify").ok();
    resume(&site, &case, site.witness.height()).unwrap();
}

/// Returns a sole validator that has stopped itself during or after `accident`.
fn stopped_by(accident: &str) -> (Site, Case) {
    let case = Case { has_blocks: false, ..restore(&[]) };
    let site = Site::new(&case);
    let mut node = prepare(&site, &case);
    site.shell(accident).ok();
    assert_eq!(node.process.wait().code(), Some(4));
    (site, case)
}

/// Regression test: `rsync --delete-after` removed the rescue of a node that had stopped by then.
#[test]
fn a_node_outlasts_a_slow_restore_that_deletes_its_rescue_d_32() {
    let slowly = "for step in $(seq 50); do echo >>disk/node/data/.copying; sleep 0.1; done";
    let (site, case) = stopped_by(&format!("cp -a backup/node disk/; {slowly}; rm disk/node/history.rescued-*"));
    resume(&site, &case, 0).unwrap();
}

#[test]
fn a_second_restore_that_leaves_no_trace_disables_signing_d_32() {
    let (site, case) = stopped_by("cp -a backup/node disk/");
    site.shell("rm -r disk/node; cp -a backup/node disk/; timed history export moved").fails_with("is an old copy");
    assert!(resume(&site, &case, 0).unwrap_err().contains("disabled"));
}

#[test]
fn a_restore_that_takes_the_note_too_is_exposed_by_the_node_that_ran_meanwhile_d_32() {
    let (site, case) = stopped_by("rm -r home/.cache; cp -a backup/node disk/");
    site.shell("rm -r disk/node; cp -a backup/node disk/").ok();
    assert!(resume(&site, &case, 0).unwrap_err().contains("disabled"));
}

#[test]
fn saved_data_is_not_overlooked_and_a_restore_may_spare_only_the_configured_history_d_32() {
    let (site, case) = stopped_by("rm disk/node/data/ledger.redb");
    for words in ["db verify", "db compact", "db backup out", "snapshot export out", "relaunch export"] {
        site.shell(&format!("timed {words} >&2")).fails_with("put that back with `timed db repair");
    }
    site.shell("timed db repair; timed db verify; rm disk/node/history.rescued-*").ok();
    resume(&site, &case, 0).unwrap();
}

/// Regression test: the node stopped for the low disk, or as soon as its history was safe, and lost the rest.
#[test]
fn a_node_that_may_not_write_keeps_history_and_data_until_it_may_d_32() {
    if !(can_mount() && has_programs(&["nsenter"])) {
        return;
    }
    let case = Case { ending: Ending::FullDisk, ..restore(&[]) };
    let site = Site::new(&case);
    let mut node = prepare(&site, &case);
    // Mounts refuse even root.
    let restore = "cd disk; mv node old; cp -a ../backup/node .; rm -r old
        mount --bind -o ro node/data node/data; mount --rbind -o ro node node";
    node.process.signal("-STOP");
    site.shell(restore).ok();
    node.process.signal("-CONT");
    site.network.await_log("node-1", "files are lost, and the node cannot save the vote history");
    // The node looks at its disk every 5 s.
    site.shell("fallocate -l 100m disk/filler; sleep 6; mount -o remount,bind,rw disk/node").ok();
    site.network.await_log("node-1", "files are lost, and the node cannot save data");
    site.shell("mount -o remount,bind,rw disk/node/data").ok();
    assert_eq!(node.process.wait().code(), Some(4));
    site.shell("rm -r disk/filler home/.cache; ls disk/node/data/{blocks,ledger}.rescued").ok();
    resume(&site, &case, site.witness.height()).unwrap();
}

#[test]
fn mounts_are_no_accident_and_a_history_that_is_mounted_alone_is_rescued_in_place_d_32() {
    if !(can_mount() && has_programs(&["nsenter"])) {
        return;
    }
    let case = Case { ending: Ending::FullDisk, ..restore(&[]) };
    let site = Site::new(&case);
    prepare(&site, &case).stop("-TERM");
    let mounts = "cd disk; mv node lower; mkdir -p upper work node/data; touch node/history
        mount --bind -o ro node node; mount --bind lower/history node/history
        mount -t overlay data -o lowerdir=lower/data,upperdir=upper,workdir=work node/data";
    site.shell(mounts).ok();
    let mut node = site.start().unwrap();
    node.await_blocks(3);
    assert!(!site.log().contains("ERROR"));
    site.shell("cp backup/node/history disk/node/").ok();
    site.network.await_log("node-1", "has written it again");
    node.await_blocks(2);
    node.process.kill();
    resume(&site, &case, site.witness.height()).unwrap();
}

#[test]
fn no_command_trusts_a_history_that_a_start_would_call_stale_d_16_d_33() {
    // Only the notes expose the first copy, and only the blocks the second.
    for (has_blocks, files) in [(false, &["node/history"][..]), (true, &["node/history", "node/data/last.signed"])] {
        let case = Case { has_blocks, ..restore(files) };
        let site = Site::new(&case);
        prepare(&site, &case).stop("-TERM");
        site.shell(&format!("cp -p disk/node/history real; {}", case.accident.script(files))).ok();
        site.shell(if has_blocks { "rm -r home/.cache" } else { "true" }).ok();
        site.shell("timed history export moved").fails_with("is an old copy");
        assert_eq!(site.shell("timed --json history show").ok().json()["signing"], "disabled");
        assert!(site.shell("timed db verify").err.contains("is an old copy"));
        site.shell("timed db repair --delete-blocks").fails_with("is an old copy");
        // On a machine without the data directory, nothing keeps the old copy from being exported.
        site.shell(
            "cp -p disk/node/history old; HOME=other timed history export --data-dir none --set validator.history_file=old stale",
        )
        .ok();
        site.shell("timed history import stale").fails_with("is an old copy");
        site.shell("mv real disk/node/history; timed history export moved").ok();
    }
}
