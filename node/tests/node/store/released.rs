//! Files that released programs wrote open in every later program. The archives are never rewritten.

use serde_json::{Value, json};
use std::path::Path;
use std::sync::Arc;
use timecoin_common::files::read_key;
use timecoin_core::config::GenesisFile;
use timecoin_core::driver::consensus::Consensus;
use timecoin_core::store::{HistoryAt, Maintenance, Store, Trust, import_snapshot};
use timecoin_protocol::address::Owner;
use timecoin_protocol::engine::{Config, Engine, Tuning};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::ledger::{UtxoSet, unspent};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::OutPoint;
use timecoin_protocol::validator::Height;

/// Four validators at height 40 (blocks 9, ledger 10, journal 9). Node 4 was killed.
const NETWORK_0_1_0: &[u8] = include_bytes!("../../data/network-0.1.0.tar.zst");
/// One killed validator at height 27, with a memo of 200 bytes (blocks 10, ledger 10, journal 9).
const NETWORK_0_2_0: &[u8] = include_bytes!("../../data/network-0.2.0.tar.zst");

/// Four validators of dd84637 at height 43, under rule set 2. Node 4 was killed.
const NETWORK_DD84637: &[u8] = include_bytes!("../../data/network-dd84637.tar.zst");

/// Two of four validators at height 45, under rule set 3 (blocks 11). Node 2 was killed. The weight of
/// a third validator has faded by two steps.
const NETWORK_RULES_3: &[u8] = include_bytes!("../../data/network-rules-3.tar.zst");

/// A killed validator that has pruned, at height 203, and a follower with a gap and two listed blocks
/// (blocks 12).
const NETWORK_BLOCKS_12: &[u8] = include_bytes!("../../data/network-blocks-12.tar.zst");

/// The data of a sole validator at height 36. Its indexes have rows in levels, and 16 tombstones (ledger 11).
const NETWORK_LEDGER_11: &[u8] = include_bytes!("../../data/network-ledger-11.tar.zst");

/// The data of a sole validator at height 30, whose outputs are in three packed runs with filters (ledger 12).
const NETWORK_LEDGER_12: &[u8] = include_bytes!("../../data/network-ledger-12.tar.zst");

/// A network that begins at rule set 5 (blocks 14), with one used id. The ledger of the killed node 1 is still at
/// genesis. Node 2 has begun with a snapshot from after the id's block.
const NETWORK_RULES_5: &[u8] = include_bytes!("../../data/network-rules-5.tar.zst");

fn unpack(archive: &[u8], dir: &Path) {
    tar::Archive::new(ruzstd::decoding::StreamingDecoder::new(archive).unwrap()).unpack(dir).unwrap();
}

/// Opens the files of a validator, whose history must be complete.
fn restore(home: &Path, genesis: &Arc<Genesis>) -> Consensus {
    let key = read_key(&home.join("validator.key")).unwrap();
    let history = HistoryAt { path: home.join("validator.key.history"), key: key.public() };
    let opened = Store::open_with(&home.join("data"), genesis, Some(&history)).unwrap();
    assert!(opened.past.doubt.is_none() && opened.past.voted.is_some(), "{home:?}: {:?}", opened.past);
    let config = Config {
        genesis: genesis.clone(),
        key: Some(key),
        tuning: Tuning::default(),
        past: opened.past,
        seed: [0; 32],
    };
    let engine = Engine::new(config, opened.state, opened.last_commit, opened.ledger);
    Consensus::restore(engine, opened.journal, opened.records).unwrap()
}

/// Opens the four validators and the snapshot of an archive, and compares them with what the released
/// node reported.
fn network_opens_whole(archive: &[u8], snapshot_height: u64) {
    let dir = tempfile::tempdir().unwrap();
    unpack(archive, dir.path());
    let genesis = Arc::new(GenesisFile::read(&dir.path().join("net/genesis.toml")).unwrap().genesis);
    let expected: Value =
        serde_json::from_slice(&std::fs::read(dir.path().join("expected-utxo.json")).unwrap()).unwrap();
    for number in 1..=4 {
        let consensus = restore(&dir.path().join(format!("net/node-{number}")), &genesis);
        let state = consensus.engine().chain_state();
        assert_eq!(
            json!([
                state.hash,
                state.height,
                state.utxo_count,
                state.supply.0 - expected["rewards_due"].as_u64().unwrap()
            ]),
            json!(["bestblock", "height", "txouts", "total_amount"].map(|field| &expected[field]))
        );
    }
    let trust = Trust { block: None, checkpoints: &[], known: None, now_ms: 0 };
    let snapshot = dir.path().join(format!("chain-{snapshot_height}.snapshot"));
    let imported = import_snapshot(&dir.path().join("new"), &genesis, &snapshot, trust);
    assert_eq!(imported.unwrap().block.height.0, snapshot_height);
}

#[test]
fn histories_databases_and_snapshots_of_0_1_0_open_whole() {
    network_opens_whole(NETWORK_0_1_0, 37);
}

#[test]
fn histories_databases_and_snapshots_of_dd84637_open_whole() {
    network_opens_whole(NETWORK_DD84637, 43);
}

#[test]
fn files_of_0_2_0_open_across_their_change_of_rules_u_7() {
    let dir = tempfile::tempdir().unwrap();
    unpack(NETWORK_0_2_0, dir.path());
    let genesis = Arc::new(GenesisFile::read(&dir.path().join("net/genesis.toml")).unwrap().genesis);
    let consensus = restore(&dir.path().join("net/node-1"), &genesis);
    let state = consensus.engine().chain_state();
    assert_eq!(state.hash.to_string(), "a3a5a2e0b4b69ce9fa2909e6b30b7d53a9f0ef6d54da279d169e2fca9a088049");
    assert_eq!((state.utxo_count, state.rules.limits().memo_bytes_max), (17, 256));
    let trust = Trust { block: None, checkpoints: &[], known: None, now_ms: 0 };
    let imported = import_snapshot(&dir.path().join("new"), &genesis, &dir.path().join("chain-27.snapshot"), trust);
    assert_eq!(imported.unwrap().block.height.0, 27);
}

#[test]
fn files_of_rule_set_3_open_with_their_weights_and_signers_v_6() {
    let dir = tempfile::tempdir().unwrap();
    unpack(NETWORK_RULES_3, dir.path());
    let genesis = Arc::new(GenesisFile::read(&dir.path().join("net/genesis.toml")).unwrap().genesis);
    let trust = Trust { block: None, checkpoints: &[], known: None, now_ms: 0 };
    import_snapshot(&dir.path().join("new"), &genesis, &dir.path().join("chain-45.snapshot"), trust).unwrap();
    let imported = Store::open(&dir.path().join("new"), &genesis).unwrap().state;
    assert_eq!(imported.hash.to_string(), "54eb7ab5f61e1736218f88ab43c1964fd96fa752e1f56dfbe02b61c05bc385cc");
    let members = imported.validators.members().iter();
    let mut members: Vec<_> = members.map(|member| (member.weight.0, imported.has_signed(&member.key))).collect();
    members.sort_unstable();
    let present = (1_000_000_000_000, true);
    assert_eq!(members, [(666_666_666_666, false), present, present, present]);
    for node in ["net/node-1", "net/node-2"] {
        assert_eq!(restore(&dir.path().join(node), &genesis).engine().chain_state(), &imported, "{node}");
    }
}

#[test]
fn segments_gaps_and_the_list_of_damaged_blocks_open_whole_d_26() {
    let dir = tempfile::tempdir().unwrap();
    unpack(NETWORK_BLOCKS_12, dir.path());
    let genesis = Arc::new(GenesisFile::read(&dir.path().join("net/genesis.toml")).unwrap().genesis);
    let validator = restore(&dir.path().join("net/node-1"), &genesis);
    let state = validator.engine().chain_state();
    assert_eq!(state.hash.to_string(), "8ca5710b6252254d0d9d6e8a7685e9b286ba6f6db5e38871c815769f6bd14403");

    let follower = dir.path().join("net/follower");
    let report = Maintenance::of(&follower, None).unwrap().verify(&genesis, true, &|_| {});
    assert!(report.faults.is_empty(), "{:?}", report.faults);
    let opened = Store::open(&follower, &genesis).unwrap();
    assert_eq!(&opened.state, state);
    assert_eq!(opened.reader.kept().to_string(), "blocks 1 to 23, 151 to 203");
    assert_eq!(opened.reader.damaged_blocks().to_string(), "blocks 7 to 8");
}

#[test]
fn levels_tombstones_and_summaries_open_whole_d_34() {
    let dir = tempfile::tempdir().unwrap();
    unpack(NETWORK_LEDGER_11, dir.path());
    let genesis = GenesisFile::read(&dir.path().join("net/genesis.toml")).unwrap().genesis;
    let data = dir.path().join("net/node-1/data");
    let report = Maintenance::of(&data, None).unwrap().verify(&genesis, true, &|_| {});
    assert!(report.faults.is_empty(), "{:?}", report.faults);
    let files = Maintenance::of(&data, None).unwrap().statistics().unwrap().files;
    let outputs = files.iter().flat_map(|file| &file.tables).filter(|table| table.name.contains("utxos"));
    assert_eq!(Vec::from_iter(outputs.map(|table| table.rows)), [478, 478]);
    let opened = Store::open(&data, &genesis).unwrap();
    assert_eq!(opened.state.hash.to_string(), "03c1cd5971475486b81d95b6930ab18956fb8e0d764aaa46db18e3cb46495326");
    let owner = Owner(hex::FromHex::from_hex("e4b73fe6deaa3a6af44a7801c00af71b978f25ad").unwrap());
    let outputs = opened.reader.utxos_of(&owner, None, 9).unwrap();
    assert_eq!(Vec::from_iter(outputs.iter().map(|(_, utxo)| utxo.output.amount.0)), [950_000]);
    let history = opened.reader.history_of(&owner, None, 9).unwrap();
    assert_eq!(Vec::from_iter(history.iter().map(|(height, ..)| height.0)), [6, 2]);
}

#[test]
fn runs_and_filters_open_whole_d_34() {
    let dir = tempfile::tempdir().unwrap();
    unpack(NETWORK_LEDGER_12, dir.path());
    let genesis = GenesisFile::read(&dir.path().join("net/genesis.toml")).unwrap().genesis;
    let data = dir.path().join("net/node-1/data");
    let report = Maintenance::of(&data, None).unwrap().verify(&genesis, true, &|_| {});
    assert!(report.faults.is_empty(), "{:?}", report.faults);
    let opened = Store::open(&data, &genesis).unwrap();
    assert_eq!(opened.state.hash.to_string(), "51c8fdc63b13313b231fe106fc440001df9f6b2acba14821a3faea29a3113596");
    let txid = "f904e751ece9a0f4c64729713ff693b23fb37507e2ebdf23c8523d6c12bb2b89".parse().unwrap();
    let utxo = opened.ledger.utxo(&OutPoint { txid, index: 1 }).unwrap().unwrap();
    assert_eq!((utxo.output.amount.0, utxo.height, opened.state.utxo_count), (99_999_648_901_464, 23, 98));
    assert_eq!(opened.reader.utxos_of(utxo.output.lock.owner(), None, 9).unwrap().len(), 1);
}

#[test]
fn used_ids_and_the_first_rules_open_whole_l_14_g_4() {
    let dir = tempfile::tempdir().unwrap();
    unpack(NETWORK_RULES_5, dir.path());
    let path = |name: &str| dir.path().join("net").join(name);
    let genesis = Arc::new(GenesisFile::read(&path("genesis.toml")).unwrap().genesis);
    assert_eq!(genesis.hash().to_string(), "6ef150824c276eab18f57035822231e8812ab5de23c8885bf5adcb7ed2861847");
    let validator = restore(&path("node-1"), &genesis);
    assert_eq!(validator.engine().chain_state().height.0, 67);
    let trust = Trust { block: None, checkpoints: &[], known: None, now_ms: 0 };
    import_snapshot(&path("new"), &genesis, &path("node-2/snapshot"), trust).unwrap();
    let owner = Owner::from(&timecoin_testkit::key(21, 2).public());
    let used =
        |ledger: &dyn UtxoSet| [1, 2].map(|tag| unspent(ledger, &OutPoint::id([tag; 12], &owner)).unwrap().is_none());
    assert_eq!(used(validator.engine().ledger()), [true, false]);
    for data in ["node-2/data", "new"] {
        let opened = Store::open(&path(data), &genesis).unwrap();
        assert_eq!((opened.state.rules, used(&opened.ledger)), (RuleSet::IDS, [true, false]), "{data}");
    }
}

/// A directory of a release goes on in segments, and keeps every block that it had.
#[test]
fn files_of_both_releases_migrate_at_their_start_and_stay_whole_d_26() {
    for archive in [NETWORK_0_1_0, NETWORK_DD84637] {
        let dir = tempfile::tempdir().unwrap();
        unpack(archive, dir.path());
        let genesis = Arc::new(GenesisFile::read(&dir.path().join("net/genesis.toml")).unwrap().genesis);
        for home in (1..=4).map(|number| dir.path().join(format!("net/node-{number}"))) {
            let maintenance = || Maintenance::of(&home.join("data"), Some(home.join("validator.key.history"))).unwrap();
            let version = || {
                let files = maintenance().statistics().unwrap().files;
                files.iter().find(|file| file.path.ends_with("blocks.redb")).unwrap().version
            };
            let before = maintenance().verify(&genesis, true, &|_| {});
            assert!(version() < Some(12));
            let height = restore(&home, &genesis).engine().chain_state().height;
            let after = maintenance().verify(&genesis, true, &|_| {});
            assert!(after.faults.is_empty() && after.sound[0] == before.sound[0], "{before:?}, {after:?}");
            assert_eq!(version(), Some(12));
            assert!(height.0 >= 40);
            assert_eq!(restore(&home, &genesis).engine().chain_state().height, height);
        }
    }
}

#[test]
fn the_memos_of_released_files_are_indexed_d_29() {
    let mut searches = 0;
    for archive in [NETWORK_0_1_0, NETWORK_0_2_0, NETWORK_DD84637, NETWORK_RULES_3, NETWORK_BLOCKS_12] {
        let dir = tempfile::tempdir().unwrap();
        unpack(archive, dir.path());
        let genesis = Arc::new(GenesisFile::read(&dir.path().join("net/genesis.toml")).unwrap().genesis);
        let data = dir.path().join("net/node-1/data");
        let chain = Store::open(&data, &genesis).unwrap().reader;
        while chain.index_memos().unwrap() {}
        for height in chain.first_block().0..=chain.tip().0 {
            let block = &chain.block(Height(height)).unwrap().unwrap().block;
            let bodies = block.transactions.iter().map(|transfer| &transfer.body).chain([&block.coinbase]);
            for body in bodies.filter(|body| !body.memo.is_empty()) {
                for output in &body.outputs {
                    let found = chain.history_with_memo(output.lock.owner(), &body.memo, None, 1_000).unwrap();
                    assert!(found.unwrap().iter().any(|(.., txid)| *txid == body.txid()));
                    searches += 1;
                }
            }
        }
        drop(chain);
        let maintenance = Maintenance::of(&data, None).unwrap();
        let report = maintenance.verify(&genesis, true, &|_| {});
        assert!(report.faults.is_empty(), "{:?}", report.faults);
    }
    assert!(searches > 10, "{searches}");
}
