//! Nodes that meet rules which they do not know (`SPEC.md` N-24, N-25), and forged snapshot paths.

use crate::store::support::edit_database;
use crate::support::{own, validator};
use libp2p::Multiaddr;
use libp2p::identity::Keypair;
use redb::ReadableTable;
use serde_json::{Value, json};
use std::path::Path;
use std::sync::Arc;
use timecoin_core::config::RpcConfig;
use timecoin_core::network::{Command, Event, NetworkConfig, RequestKind, listen};
use timecoin_core::node::{Node, NodeBuilder};
use timecoin_core::store::{SnapshotError, Store, Trust};
use timecoin_core::sync::SyncState;
use timecoin_harness::{WAIT_TIMEOUT, within};
use timecoin_protocol::block::{Block, BlockPhase, BlockVote, Commit, CommitSignature, CommittedBlock};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::codec::{decode_trusted, encode};
use timecoin_protocol::engine::MemoryLedger;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::ledger::{BlockParts, ChainState, build_block, genesis_state};
use timecoin_protocol::snapshot::Handover;
use timecoin_protocol::transaction::Utxo;
use timecoin_protocol::trust::TrustedSet;
use timecoin_protocol::validator::Round;
use timecoin_protocol::wire::{Response, StatusResponse};
use timecoin_testkit::{bond, devnet};
use tokio_util::sync::CancellationToken;

const ADVICE: &str = "install a newer program";
const NO_TRUST: Trust<'static> = Trust { block: None, checkpoints: &[], known: None, now_ms: 0 };

fn genesis() -> Genesis {
    devnet("later rules", 60, [bond(validator(0).public(), BOND_UNITS_MIN)])
}

/// Returns the decided block after `state`, with `mark` behind the height in its coinbase memo.
fn decide(state: &ChainState, parent_commit: Option<Commit>, mark: &[u8]) -> (Handover, ChainState) {
    let (genesis, key) = (genesis(), validator(0));
    let (ledger, parts) = (MemoryLedger::new(genesis.utxos()), BlockParts { parent_commit, ..BlockParts::default() });
    let (mut block, delta) = build_block(state, &genesis.params, &ledger, 0, key.public(), parts, state.rules).unwrap();
    block.coinbase.memo.extend(mark);
    block.header.transactions_root = Block::transactions_root(&block.coinbase, &[]);
    let (height, hash) = (block.header.height, block.header.hash());
    let vote = BlockVote::sign(state.epoch, height, Round(0), BlockPhase::Precommit, Some(hash), &key, &genesis.hash());
    let signatures = vec![CommitSignature { validator: 0, signature: vote.signature }];
    let commit = Commit { height, round: Round(0), block: hash, signatures };
    (Handover::new(Arc::new(CommittedBlock { block, commit }), &delta.state, Vec::new()).unwrap(), delta.state)
}

fn under_later_rules() -> Handover {
    decide(&genesis_state(&genesis()).unwrap(), None, &[200]).0
}

/// Starts a peer that serves one block under later rules, and returns its address.
async fn newer_peer() -> Multiaddr {
    let mut config = NetworkConfig::new(genesis().hash(), Keypair::generate_ed25519());
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()];
    let network = Box::pin(listen(config, &mut Default::default())).await.unwrap();
    let address = network.listening[0].clone().with_p2p(network.peer_id).unwrap();
    let (commands, block) = (network.commands.clone(), under_later_rules().block);
    let answer = move |event| {
        let Event::Request { id, kind, .. } = event else { return };
        let response = match kind {
            RequestKind::Blocks => Response::Blocks(vec![Arc::clone(&block)]),
            _ => Response::Status(StatusResponse {
                tip: block.commit.height,
                hash: block.commit.block,
                epoch: block.block.header.epoch,
                proposals: Vec::new(),
                votes: Vec::new(),
                seals: Vec::new(),
                evidence: Vec::new(),
                batches: Vec::new(),
            }),
        };
        commands.try_send(Command::Respond(id, encode(&response))).unwrap();
    };
    network.run(answer, CancellationToken::new());
    address
}

async fn start(home: &Path, bootstrap: Vec<Multiaddr>) -> Node {
    let mut builder = NodeBuilder::local(Arc::new(genesis()), home.join("data"), Keypair::generate_ed25519());
    builder.config.bootstrap = bootstrap;
    builder.config.rpc = Some(RpcConfig { unsafe_methods: true, ..RpcConfig::new("127.0.0.1:0".parse().unwrap()) });
    builder.validator(own(), home.join("history")).start().await.unwrap()
}

async fn ask(node: &Node, method: &str, params: Value) -> String {
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    timecoin_harness::http::post(node.rpc.unwrap(), &call.to_string()).await.json().to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_holds_and_says_why_also_after_a_restart_without_peers_n_24() {
    let home = tempfile::tempdir().unwrap();
    for bootstrap in [vec![newer_peer().await], Vec::new()] {
        let peers = bootstrap.len();
        let node = start(home.path(), bootstrap).await;
        within("the hold", async || matches!(SyncState::of(&node.view), SyncState::Holding(_)).then_some(())).await;
        let calls = [
            ("getblockchaininfo", json!([])),
            ("masternodestatus", json!([])),
            ("sendrawtransaction", json!(["0000000000"])),
        ];
        for (method, params) in calls {
            let answer = ask(&node, method, params).await;
            assert!(answer.contains(ADVICE), "{method}: {answer}");
        }
        within("the list of peers", async || (node.view.peers.load().len() == peers).then_some(())).await;
        assert!(node.view.peers.load().iter().all(|peer| peer.penalty == 0));
        assert!(node.stop(WAIT_TIMEOUT).await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_ledger_is_not_mistaken_for_later_rules_d_11() {
    let home = tempfile::tempdir().unwrap();
    drop(Store::open(&home.path().join("data"), &genesis()).unwrap());
    crate::store::support::flatten(&home.path().join("data/ledger.redb"));
    edit_database(&home.path().join("data/ledger.redb"), |write| {
        let mut table = write.open_table(redb::TableDefinition::<&[u8; 36], &[u8]>::new("utxos")).unwrap();
        let first = table.first().unwrap().map(|(key, utxo)| (*key.value(), decode_trusted(utxo.value()).unwrap()));
        let (key, utxo) = first.unwrap();
        table.insert(&key, encode(&Utxo { height: 1, ..utxo }).as_slice()).unwrap();
    });
    let node = start(home.path(), vec![newer_peer().await]).await;
    let reason = tokio::time::timeout(WAIT_TIMEOUT, node.failed()).await.unwrap();
    assert!(reason.text.contains("timed db repair") && !reason.text.contains(ADVICE), "{}", reason.text);
}

#[test]
fn a_snapshot_from_beyond_a_change_of_rules_is_refused_if_a_quorum_signed_it_n_25() {
    let error = NO_TRUST.check(&under_later_rules(), &genesis()).unwrap_err();
    assert!(error.to_string().contains(ADVICE), "{error}");
    let (mut forged, _) = decide(&genesis_state(&genesis()).unwrap(), None, &[]);
    Arc::make_mut(&mut forged.block).block.coinbase.memo.push(200);
    assert!(matches!(NO_TRUST.check(&forged, &genesis()), Err(SnapshotError::Forged(_))));
}

/// A node with blocks checked the path only above them, kept all of it, and issued broken receipts.
#[test]
fn the_path_of_a_snapshot_is_checked_from_genesis_d_20() {
    let (first, state) = decide(&genesis_state(&genesis()).unwrap(), None, &[]);
    let (mut second, _) = decide(&state, Some(first.block.commit.clone()), &[]);
    second.path.push(first.signed_header());
    let trust = Trust { known: Some(&TrustedSet::after(&state)), ..NO_TRUST };
    trust.check(&second, &genesis()).unwrap();
    second.path[0].commit.signatures.clear();
    assert!(matches!(trust.check(&second, &genesis()), Err(SnapshotError::Path(_))));
    second.path[0].header.height.0 = 0;
    assert!(matches!(trust.check(&second, &genesis()), Err(SnapshotError::Path(_))));
}
