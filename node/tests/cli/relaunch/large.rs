//! Relaunches a large ledger whose last block closes an epoch and is dated a year ahead.

use super::coins;
use crate::page::Reader;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::UNIX_EPOCH;
use timecoin_common::files::read_key;
use timecoin_core::config::GenesisFile;
use timecoin_core::store::{HistoryAt, Opened, Store};
use timecoin_harness::heavy;
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::{BlockPhase, BlockVote, Commit, CommitSignature, CommittedBlock};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{Journal, Ledger, Record};
use timecoin_protocol::finality::Seal;
use timecoin_protocol::ledger::{BlockParts, ChainState, build_block};
use timecoin_protocol::transaction::{Lock, Output};
use timecoin_protocol::validator::Round;
use timecoin_testkit::{bond, coin, devnet, genesis_output, key, spend};

/// Outputs of each payment, and their amount in units.
const OUTPUTS: usize = 250;
const UNITS: u64 = 100_000_000;
const FEE: u64 = 5_000_000;
const PAYMENTS_PER_BLOCK: usize = 200;
const YEAR_MS: u64 = 365 * 24 * 3_600_000;

fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap()
}

/// Returns the owner with this number. Only the first one has a key.
fn owner(number: usize) -> Owner {
    let hash = blake3::hash(&number.to_le_bytes());
    if number == 0 { Owner::from(&key(2, 0).public()) } else { Owner(hash.as_bytes()[..20].try_into().unwrap()) }
}

/// Fills the node in `directory` with one epoch of its own network, and returns the last state.
fn fill(directory: &Path, outputs: usize, owners: usize) -> ChainState {
    let validator = read_key(&directory.join("validator.key")).unwrap();
    let (count, funds) = (outputs / OUTPUTS, OUTPUTS as u64 * UNITS + FEE);
    let blocks = count.div_ceil(PAYMENTS_PER_BLOCK) + 1;
    let first = (0..count).map(|_| coin(&validator.public(), funds)).chain([bond(validator.public(), BOND_UNITS_MIN)]);
    let genesis = devnet("large", blocks as u64, first);
    let network = genesis.hash();
    let file = GenesisFile::new(genesis.clone());
    std::fs::write(directory.join("genesis.toml"), file.to_toml().unwrap()).unwrap();
    let history = HistoryAt { path: directory.join("validator.key.history"), key: validator.public() };
    let Opened { mut journal, mut ledger, mut state, .. } =
        Store::open_with(&directory.join("data"), &genesis, Some(&history)).unwrap();
    let output = |number: usize| Output { amount: Amount(UNITS), lock: Lock::Address(owner(number % owners)) };
    let mut payments = (0..count).map(|number| {
        let outputs: Vec<_> = (number * OUTPUTS..).take(OUTPUTS).map(output).collect();
        Arc::new(spend([(genesis_output(&network, number), funds)], outputs, "", &[&validator], &network))
    });
    let seals = [Arc::new(Seal::sign(state.epoch, Vec::new(), &validator, &network))];
    let mut parent_commit = None;
    for number in 1..=blocks {
        let transactions: Vec<_> = payments.by_ref().take(PAYMENTS_PER_BLOCK).collect();
        let parts = BlockParts { parent_commit, transactions: &transactions, seals: &seals, evidence: &[] };
        let time_ms = if number == blocks { now_ms() + YEAR_MS } else { 0 };
        let (block, delta) =
            build_block(&state, &genesis.params, &ledger, time_ms, validator.public(), parts, state.rules).unwrap();
        assert_eq!(block.closing.closes(), number == blocks);
        let (height, hash, round) = (block.header.height, block.header.hash(), Round(0));
        let vote = BlockVote::sign(state.epoch, height, round, BlockPhase::Precommit, Some(hash), &validator, &network);
        let signatures = vec![CommitSignature { validator: 0, signature: vote.signature }];
        let commit = Commit { height, round, block: hash, signatures };
        parent_commit = Some(commit.clone());
        state = delta.state.clone();
        ledger.push(&Arc::new(delta));
        journal.append(&[Record::Block(Arc::new(CommittedBlock { block, commit }))]).unwrap();
        ledger.publish().unwrap();
    }
    ledger.checkpoint().unwrap();
    state
}

/// Relaunches a network with `outputs` outputs of `owners` owners, one of them its validator.
/// Returns the warnings of the build.
fn relaunch(outputs: usize, owners: usize) -> String {
    let _permit = heavy();
    let directory = tempfile::tempdir().unwrap();
    let mut reader = Reader::new(directory.path().to_owned());
    reader.run("timed init --dir my-node");
    let node = directory.path().join("my-node");
    let old = fill(&node, outputs, owners - 1);
    assert!(old.utxo_count > outputs as u64);
    reader.run("! timed snapshot export --config my-node/config.toml chain.snapshot");
    assert!(reader.ran.err.contains("`timed relaunch export` needs no snapshot"), "{}", reader.ran.err);

    let payout = old.validators.members()[0].payout;
    let address = address_text(&payout, NetworkKind::Devnet);
    reader.run("timed relaunch export --chain-has-stopped --config my-node/config.toml");
    reader.run(&format!(
        "timed genesis join --config my-node/config.toml --network new --payout {address} --host 127.0.0.1"
    ));
    reader.run("timed --json relaunch build *.export new-*.toml");
    let built = reader.ran.json();
    assert_eq!((&built["supply"], &built["owners"]), (&old.supply.0.into(), &owners.into()));
    assert!(built["time_ms"].as_u64().unwrap() <= now_ms(), "the date of the old chain stays behind");
    let mut expected = BTreeMap::from([(payout, old.supply.0 - BOND_UNITS_MIN - outputs as u64 * UNITS)]);
    (0..outputs).for_each(|number| *expected.entry(owner(number % (owners - 1))).or_default() += UNITS);
    assert!(coins(&directory.path().join("relaunch/genesis.toml")) == expected);

    reader.run("timed relaunch switch --config my-node/config.toml");
    reader.start("my-node");
    let cli = format!("time-cli --json --cookie my-node/data/rpc.cookie --genesis {}", built["genesis_hash"]);
    reader.run(&format!("{cli} --from-key {} send {address} 0.5 --wait 100", hex::encode(key(2, 0).seed())));
    let txid = reader.ran.json()["txid"].to_string();
    reader.run(&format!("{cli} receipt {txid} --output paid.txt; {cli} verify paid.txt"));
    reader.run(&format!("until [ $({cli} getblockcount) -gt 0 ]; do sleep 0.1; done"));
    built["warnings"].to_string()
}

#[test]
fn a_chain_that_ends_with_a_closing_block_of_next_year_is_relaunched_with_a_warning_above_20_000_owners() {
    let warnings = relaunch(21_000, 20_001);
    assert!(warnings.contains("more than 20000 owners, each new wallet loads"), "{warnings}");
}

#[test]
fn a_genesis_that_wallets_could_not_read_is_refused_until_small_balances_are_left_out() {
    let _permit = heavy();
    let directory = tempfile::tempdir().unwrap();
    let mut reader = Reader::new(directory.path().to_owned());
    reader.run("timed init --dir my-node");
    // The first 250 owners get two coins. The file would be within its limit, but not the description.
    let old = fill(&directory.path().join("my-node"), 160_250, 160_000);
    let address = address_text(&old.validators.members()[0].payout, NetworkKind::Devnet);
    reader.run("timed relaunch export --chain-has-stopped --config my-node/config.toml");
    reader.run(&format!(
        "timed genesis join --config my-node/config.toml --network new --payout {address} --host 127.0.0.1"
    ));
    reader.run("! timed relaunch build *.export new-*.toml");
    assert!(
        reader.ran.err.contains("--min-balance") && !directory.path().join("relaunch").exists(),
        "{}",
        reader.ran.err
    );
    reader.run("timed --json relaunch build *.export new-*.toml --min-balance 2");
    let built = reader.ran.json();
    assert_eq!(built["dust"].as_array().unwrap().len(), 159_750);
    assert_eq!(built["supply"], old.supply.0 - 159_750 * UNITS);
    assert_eq!(coins(&directory.path().join("relaunch/genesis.toml")).len(), 251);
}

#[test]
#[ignore = "writes a ledger of a million outputs"]
fn a_million_outputs_of_20_000_owners_are_relaunched() {
    assert_eq!(relaunch(1_000_000, 20_000), "[]");
}
