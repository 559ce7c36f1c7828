//! The checks, on made-up facts.

use super::following::Facts;
use super::role::relays;
use super::storage::disk;
use super::*;
use crate::clock;
use crate::network::{PeerInfo, Position};
use crate::status::quorum::{Heard, Names};
use crate::status::sync_state::SyncState;
use crate::status::validators::tests::{Chain, key};
use crate::store::Store;
use crate::view::{GapCause, Hearing, MasternodeEntry, TipAge};
use libp2p::PeerId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tempfile::TempDir;
use timecoin_protocol::engine::{Gauges, Signing, Time};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::validator::{Height, Weight};

const NOW_MS: u64 = 1_000_000_000;

/// Returns the age of a block that a node finds at its start.
const fn stored(by_date_ms: u64) -> TipAge {
    TipAge { by_date_ms, min_ms: 0, max_ms: None }
}

fn well() -> Facts {
    Facts {
        now_ms: NOW_MS,
        tip_ms: NOW_MS - 10_000,
        tip_age: stored(10_000),
        height: 7,
        interval_ms: 30_000,
        sync: SyncState::Following,
        losing: None,
        gap: None,
        peers: 3,
        unreachable: Vec::new(),
        heard: Heard { weight: Weight(4), total: Weight(4), quorum: Weight(3), missing: Vec::new() },
        unheard: String::new(),
        silent: String::new(),
        alone: false,
        is_cut_off: false,
        clock_ahead_ms: 900,
    }
}

fn report(facts: Facts) -> Report {
    Report(vec![
        ("sync", facts.sync()),
        ("tip", facts.tip()),
        ("peers", facts.connected()),
        ("quorum", facts.quorum()),
        ("clock", facts.clock()),
    ])
}

fn view_of(chain: &Chain, own: Option<PublicKey>) -> (View, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let reader = Store::open(directory.path(), &chain.genesis).unwrap().reader;
    let (genesis, calls) = (Arc::new(chain.genesis.clone()), tokio::sync::mpsc::channel(1).0);
    (View::new(genesis, own, PeerId::random(), chain.state.clone(), reader, Time(0), calls), directory)
}

#[test]
fn a_node_that_is_well_passes_every_check() {
    let report = report(well());
    assert_eq!((report.status(), report.summary().as_str()), (StatusCode::OK, "ok\n"));
    assert_eq!(
        report.lines(),
        "[+] sync: level with the network\n[+] tip: block 7 is 10 s old\n[+] peers: 3 connected\n\
         [+] quorum: 100 % of the voting weight is heard from\n[+] clock: agrees with those of the validators\n"
    );
}

#[test]
fn a_node_that_is_not_current_says_why_and_is_not_ready() {
    assert_eq!(well().why_not_current(), None);
    for (facts, reason) in [
        (
            Facts { peers: 0, is_cut_off: true, unreachable: vec!["/ip4/10.0.0.1".to_owned()], ..well() },
            "it has no peers",
        ),
        (Facts { sync: SyncState::FetchingBlocks, ..well() }, "it is catching up with the network"),
        (
            Facts { heard: Heard { weight: Weight(2), ..well().heard }, ..well() },
            "it hears only 50 % of the voting weight",
        ),
        (Facts { tip_age: stored(301_000), ..well() }, "no block has followed block 7 in time"),
        (Facts { gap: Some(GapCause::Start), ..well() }, "it may have missed payments before it started"),
    ] {
        assert_eq!(facts.why_not_current().as_deref(), Some(reason));
        assert_eq!(report(facts).status(), StatusCode::SERVICE_UNAVAILABLE);
    }
}

/// Regression test: the validator's blocks were refused without explanation.
#[test]
fn a_validator_with_a_wrong_clock_is_told() {
    let report = report(Facts { clock_ahead_ms: -3_600_000, ..well() });
    assert_eq!(report.status(), StatusCode::OK, "clients are served");
    assert!(report.lines().contains("[-] clock: 3600 s behind those of the validators"), "{}", report.lines());
}

#[test]
fn a_chain_that_waits_for_the_date_of_its_last_block_says_so() {
    let lines = report(Facts { tip_ms: NOW_MS + 7_200_000, ..well() }).lines();
    assert!(lines.contains("[-] clock: 7200 s behind the date of the last block"), "{lines}");
    assert!(lines.contains("[!] tip: block 7 is dated 2 h in the future"), "it raises the alert: {lines}");
    let own_clock_is_behind = Facts { tip_ms: NOW_MS + 7_200_000, clock_ahead_ms: -7_200_000, ..well() };
    assert_eq!(report(own_clock_is_behind).status(), StatusCode::OK);
}

/// Regression test: operators who started early were told to set their date ahead.
#[test]
fn a_start_time_in_the_future_is_no_fault_of_the_clock() {
    let lines = report(Facts { height: 0, tip_ms: NOW_MS + 7_200_000, ..well() }).lines();
    assert!(lines.lines().all(|line| line.starts_with("[+]")), "{lines}");
}

#[test]
fn a_node_without_peers_is_unready_unless_it_is_the_only_validator() {
    assert_eq!(report(Facts { peers: 0, ..well() }).status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(report(Facts { peers: 0, alone: true, ..well() }).status(), StatusCode::OK);
}

#[test]
fn a_node_without_peers_names_the_reason_for_each_bootstrap_address() {
    let unreachable =
        vec!["/ip4/192.0.2.1/tcp/1: Connection refused".to_owned(), "/dns/a/tcp/1: no such host".to_owned()];
    let summary = report(Facts { peers: 0, unreachable, ..well() }).summary();
    assert_eq!(summary, "peers: none; /ip4/192.0.2.1/tcp/1: Connection refused; /dns/a/tcp/1: no such host\n");
}

#[test]
fn a_tip_is_too_old_after_ten_intervals_but_never_within_a_minute() {
    let aged = |interval_ms, age_ms| Facts { interval_ms, tip_age: stored(age_ms), ..well() };
    assert_eq!(report(aged(30_000, 300_000)).status(), StatusCode::OK);
    assert_eq!(report(aged(30_000, 300_001)).status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(report(aged(1_000, 60_000)).status(), StatusCode::OK);
    assert_eq!(report(aged(1_000, 60_001)).status(), StatusCode::SERVICE_UNAVAILABLE);
}

#[test]
fn a_restart_hides_no_halt() {
    let facts = Facts { tip_age: TipAge { min_ms: 1_000, ..stored(334_000) }, silent: "berlin".to_owned(), ..well() };
    assert_eq!(
        report(facts).summary(),
        "tip: block 7 is 334 s old, a new one was due after 30 s; too few validators sign (RECOVERY.md); online, but \
         not voting: berlin\n"
    );
}

#[test]
fn a_changed_date_neither_fakes_nor_hides_a_halt() {
    for (tip_ms, by_date_ms) in [(NOW_MS - 7_200_000, 7_200_000), (NOW_MS, 0), (NOW_MS + 7_200_000, 0)] {
        let status = |min_ms| {
            let tip_age = TipAge { by_date_ms, min_ms, max_ms: Some(min_ms + 500) };
            report(Facts { tip_ms, tip_age, ..well() }).status()
        };
        assert_eq!([status(2_000), status(301_000)], [StatusCode::OK, StatusCode::SERVICE_UNAVAILABLE], "{tip_ms}");
    }
}

#[test]
fn what_is_wrong_is_in_the_answer() {
    let report = report(Facts { sync: SyncState::FetchingBlocks, ..well() });
    assert_eq!(report.summary(), "sync: catching up with the network\n");
    assert!(report.lines().starts_with("[!] sync"));
    let sync =
        SyncState::FetchingSnapshot(crate::view::Fetching { height: Height(9), parts: 256, fetched: 255, bytes: 0 });
    let summary = self::report(Facts { sync, ..well() }).summary();
    assert_eq!(summary, "sync: fetching a snapshot, 99 % done\n");
}

/// Regression test: an isolated node reported that it was catching up, so its operator waited.
#[test]
fn a_node_without_peers_does_not_claim_to_catch_up() {
    let summary = report(Facts { sync: SyncState::FetchingBlocks, peers: 0, ..well() }).summary();
    assert!(summary.starts_with("sync: unknown without a peer"), "{summary}");
}

/// Regression test: with half of the weight cut off, nodes stayed ready for a minute.
#[test]
fn without_a_quorum_a_node_is_not_ready_and_says_who_is_missing() {
    let missing = (1..=7).map(|byte| PublicKey([byte; 32])).collect();
    let heard = Heard { weight: Weight(2), total: Weight(4), quorum: Weight(3), missing };
    let report = report(Facts { unheard: Names::default().list(&heard.missing), heard, ..well() });
    assert_eq!(report.status(), StatusCode::SERVICE_UNAVAILABLE);
    let summary = report.summary();
    assert!(summary.starts_with("quorum: 50 % of the voting weight is heard from, more than two thirds"), "{summary}");
    assert!(summary.contains("not heard: validators 010101010101, ") && summary.contains(" and 2 more;"), "{summary}");
}

#[test]
fn an_operator_is_told_to_make_room_while_the_node_still_serves() {
    assert_eq!(disk(3_000_000_000, None), Check::new(true, "3000 MB are left"));
    let report = Report(vec![("disk", disk(300_000_000, None))]);
    assert_eq!(report.status(), StatusCode::OK);
    assert_eq!(report.lines(), "[-] disk: 300 MB are left; free some space, since the node stops below 268 MB\n");
}

#[test]
fn a_signing_validator_that_blocks_leave_out_is_warned_and_stays_ready_v_8() {
    for (is_synced, signing, is_warned) in
        [(true, Signing::Enabled, true), (false, Signing::Enabled, false), (true, Signing::NoKey, false)]
    {
        let mut chain = Chain::under(RuleSet::PRESENCE);
        let (view, _directory) = view_of(&chain, Some(key(1)));
        view.amend(|standing| standing.is_caught_up = is_synced);
        view.amend(|standing| standing.gauges = Gauges { signing, ..Gauges::default() });
        for _ in 0..chain.genesis.params.epoch_blocks {
            chain.block(&[1]);
            view.note_attendance(&view.state.swap(Arc::new(chain.state.clone())), &chain.state, is_synced, signing);
        }
        let report = Report::of(&view);
        assert_eq!(report.lines().contains("[-] weight: this validator loses weight although"), is_warned);
        assert!(!report.summary().contains("weight: "), "{}", report.summary());
    }
}

/// Regression test: after a rolling restart, it warned of a thin margin until the next block.
#[test]
fn a_distant_follower_counts_a_validator_that_has_announced_itself_since_the_last_block() {
    let mut chain = Chain::under(RuleSet::PRESENCE);
    chain.genesis.params.block_interval_ms = 30_000;
    let (view, _directory) = view_of(&chain, None);
    view.swarm.position.store(Arc::new(Position { is_distant: true, ..Position::default() }));
    let now_ms = clock::date().millis();
    // An overdue block may be this validator's doing, so an announcement from before that time excuses nothing.
    for (block_age_ms, announcement_age_ms, is_online) in
        [(5_000, 1_000, true), (5_000, 9_000, false), (65_000, 1_000, true), (65_000, 9_000, false)]
    {
        chain.state.time_ms = now_ms - block_age_ms;
        view.state.store(Arc::new(chain.state.clone()));
        let announced_ms = now_ms - announcement_age_ms;
        view.masternodes.insert(key(1), MasternodeEntry { peer: PeerId::random(), addresses: vec![], announced_ms });
        assert_eq!(!Heard::of(&view).missing.contains(&key(1)), is_online, "{block_age_ms}, {announcement_age_ms}");
    }
}

/// Regression test: the warning flashed at each start.
#[test]
fn peers_are_blamed_for_a_lack_of_relays_only_after_a_search_n_36() {
    let (mut view, _directory) = view_of(&Chain::under(RuleSet::PRESENCE), None);
    view.swarm.position.store(Arc::new(Position { is_unserved: true, ..Position::default() }));
    view.show_hearing(Hearing::Gap(GapCause::Start));
    let peer = PeerInfo {
        peer_id: PeerId::random().to_string(),
        address: String::new(),
        inbound: false,
        agent: String::new(),
        ping_us: None,
        connected_at: 0,
        penalty: 0,
    };
    view.peers.store(Arc::new(vec![peer]));
    assert!(relays(&view).is_some());
    view.started_at = view.now();
    assert_eq!(relays(&view), None);
}

#[test]
fn a_degraded_node_is_ready() {
    let report = Report(vec![("signing", Check::degraded("why"))]);
    assert_eq!((report.status(), report.lines().as_str()), (StatusCode::OK, "[-] signing: why\n"));
    assert_eq!(report.results().collect::<Vec<_>>(), [("signing", false)]);
}

/// Regression test: `timed validator status` kept a list of its own, which lacked four conditions.
#[test]
fn the_status_shows_each_condition_that_its_first_sentence_does_not_tell() {
    let others = CONDITIONS.iter().filter(|row| !row.places.contains(&Place::Status)).map(|row| row.name);
    assert_eq!(others.collect::<Vec<_>>(), ["sync", "tip", "peers", "quorum", "launch", "signing", "history"]);
    let (view, _directory) = view_of(&Chain::under(RuleSet::PRESENCE), None);
    view.peer_id_in_use.store(true, Ordering::Relaxed);
    view.disks.unwritable.insert("data".into(), "no file can be created".to_owned());
    let shown = |place| problems(&view, place).iter().map(Problem::name).collect::<Vec<_>>();
    assert!(shown(Place::Status).ends_with(&["disk", "identity"]), "{:?}", shown(Place::Status));
    assert_eq!(shown(Place::Log), ["identity"]);
}

#[test]
fn the_manual_describes_each_condition() {
    let manual = include_str!("../../../../docs/HEALTH.md");
    for row in CONDITIONS {
        assert!(manual.contains(&format!("\n| `{}` |", row.name)), "{}", row.name);
    }
}
