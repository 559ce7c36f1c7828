//! Snapshots whose outputs are all in one part, as payers can make them (`SPEC.md` D-21).

use crate::joining::far_behind;
use crate::store::support::solo::Solo;
use crate::support::{Fixture, fixture_of};
use libp2p::PeerId;
use std::sync::Arc;
use timecoin_core::driver::tags::request;
use timecoin_core::network::Command;
use timecoin_core::store::Store;
use timecoin_core::sync::fetch::BLOCKLESS_MAX;
use timecoin_protocol::block::{BlockPhase, BlockVote, CommittedBlock};
use timecoin_protocol::bounds::{REQUEST_BYTES_MAX, SNAPSHOT_PIECE_OUTPUTS};
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::UtxoSetHash;
use timecoin_protocol::snapshot::Handover;
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::wire::{SnapshotPiece, SnapshotRequest};
use timecoin_testkit::coin;
use tokio_util::sync::CancellationToken;

/// Returns a piece of a part with `count` outputs.
fn piece(solo: &Solo, count: usize, number: usize) -> Vec<(OutPoint, Utxo)> {
    let utxo = Utxo { output: coin(&solo.key.public(), 1_000), height: 1, coinbase: false };
    let indexes = (number * SNAPSHOT_PIECE_OUTPUTS..count).take(SNAPSHOT_PIECE_OUTPUTS);
    indexes.map(|index| (OutPoint { txid: Txid([7; 32]), index: index as u32 }, utxo)).collect()
}

/// Returns a snapshot of such a part, which the sole validator has signed.
fn handover(solo: &Solo, count: usize) -> Handover {
    let mut running = solo.start_on(&solo.disks()).unwrap();
    running.run_to(2).unwrap();
    let mut state = running.consensus.engine().chain_state().clone();
    let add = |hash: UtxoSetHash, number| hash.after(&piece(solo, count, number), &[]);
    state.utxo_set = (0..=count / SNAPSHOT_PIECE_OUTPUTS).fold(UtxoSetHash::default(), add);
    let CommittedBlock { mut block, mut commit } = CommittedBlock::clone(&running.told.blocks[&state.height]);
    block.header.utxo_set = state.utxo_set.commitment();
    commit.block = block.header.hash();
    let network = solo.genesis.hash();
    commit.signatures[0].signature = BlockVote::sign(
        state.epoch,
        state.height,
        commit.round,
        BlockPhase::Precommit,
        Some(commit.block),
        &solo.key,
        &network,
    )
    .signature;
    Handover::new(Arc::new(CommittedBlock { block, commit }), &state, Vec::new()).unwrap()
}

/// Regression test: the part was cut after 16 pieces, and its honest sender was penalized.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "in the full tier"]
async fn a_part_of_any_length_is_fetched_while_a_liar_sends_one_without_end_d_21() {
    const COUNT: usize = 16 * SNAPSHOT_PIECE_OUTPUTS + 9;
    let solo = Solo::new(100);
    let offer = SnapshotPiece::Handover(Box::new(handover(&solo, COUNT)));
    let Fixture { view, _dir: dir, .. } = fixture_of(Arc::clone(&solo.genesis));
    let (fetcher, mut sent) = far_behind(&view, BLOCKLESS_MAX);
    let liar = PeerId::random();
    fetcher.directory.peer_ready(liar);
    let (requests, fetched) = (Arc::clone(&fetcher.requests), fetcher.fetched.clone());
    let running = tokio::spawn(Arc::new(fetcher).run(CancellationToken::new()));
    while let Some(Some(command)) = fetched.run_until_cancelled(sent.recv()).await {
        let Command::Request { id, peer, body, .. } = command else { panic!("{command:?}") };
        let count = if peer == liar { usize::MAX } else { COUNT };
        let answer = match decode(&body, REQUEST_BYTES_MAX).unwrap() {
            SnapshotRequest::Latest => encode(&offer),
            SnapshotRequest::Outputs { piece: number, .. } => {
                encode(&SnapshotPiece::Outputs(piece(&solo, count, number as usize)))
            }
        };
        requests.answered(request(id).0, answer);
    }
    running.await.unwrap();
    drop(view);
    assert!(!dir.path().join("next.part").exists());
    let opened = Store::open(dir.path(), &solo.genesis).unwrap();
    assert_eq!(opened.reader.utxos_of(&(&solo.key.public()).into(), None, usize::MAX).unwrap().len(), COUNT);
}
