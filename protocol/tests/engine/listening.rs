//! Tests of the time for which a validator listens after its start (`SPEC.md` D-18).

use crate::engine::history::{ME, decide_by_others, empty_status, recovering, signed, suspension};
use crate::engine::lost_blocks::{blocks_of, fetch};
use crate::engine::recovery::{answer_question, questions};
use crate::engine::support::{KIND, Node, commit_in, requests};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::sync::Arc;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::bounds::LISTENING_MS;
use timecoin_protocol::engine::{Cause, Effect, Input, Past, PeerTag, Signing};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::validator::{Epoch, Height};
use timecoin_protocol::wire::{Request, Response, StatusResponse};

/// Answers the recovery requests in `effects` as validators would that were restored to the same block.
fn confirm(node: &mut Node, effects: &[Effect]) -> Vec<Effect> {
    let state = node.engine.chain_state();
    let status = StatusResponse { tip: state.height, hash: state.hash, ..empty_status() };
    questions(effects).into_iter().flat_map(|id| answer_question(node, id, status.clone())).collect()
}

/// Restarts `node` when its last block is `age_ms` old, and lets a quorum answer.
fn restart_at(node: &mut Node, age_ms: u64, is_quick_restart: bool) {
    node.now = node.now.plus_ms(node.engine.chain_state().time_ms + age_ms - node.now.millis());
    let said = node.restart_with(Past { is_quick_restart, ..recovering() });
    confirm(node, &said);
}

/// Returns a validator at genesis, and the first block, which was decided after `age_ms` by these `signers`.
fn behind(age_ms: u64, signers: &[usize]) -> (Node, Arc<CommittedBlock>) {
    KIND.set(NetworkKind::Testnet);
    let mut ahead = Node::new(ME);
    restart_at(&mut ahead, age_ms, false);
    decide_by_others(&mut ahead, &[]);
    let mut block = Arc::unwrap_or_clone(blocks_of(&ahead).remove(0));
    block.commit = commit_in(Epoch(0), Height(1), block.commit.round.0, block.commit.block, signers);
    (Node::new(ME), Arc::new(block))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: RngSeed::Fixed(18), ..ProptestConfig::default() })]

    #[test]
    fn only_the_machines_note_spares_the_wait_and_no_date_or_claim_changes_it_d_18(
        kind in prop::sample::select(vec![NetworkKind::Mainnet, NetworkKind::Testnet, NetworkKind::Devnet]),
        age_ms in prop_oneof![Just(60_000_u64), Just(60_001), 2_000_u64..60_000, 60_000_u64..10_000_000],
        is_quick_restart: bool,
        claims in prop::collection::vec(0_u64..4, 1..20),
    ) {
        KIND.set(kind);
        let mut node = Node::new(ME);
        decide_by_others(&mut node, &[]);
        restart_at(&mut node, age_ms, is_quick_restart);
        if !is_quick_restart && kind != NetworkKind::Devnet {
            let status = StatusResponse { hash: node.engine.chain_state().hash, ..empty_status() };
            for claim in claims.iter().cycle().take(LISTENING_MS as usize / 100 - 1) {
                let said = node.pass_ms(100);
                prop_assert_eq!(signed(&said), 0);
                let is_recovering = matches!(node.engine.signing(), Signing::Recovering { .. });
                prop_assert!(is_recovering);
                for (id, _) in requests(&said).into_iter().filter(|(_, request)| matches!(request, Request::Status(_))) {
                    answer_question(&mut node, id, StatusResponse { tip: Height(*claim), ..status.clone() });
                }
            }
            node.pass_ms(100);
        }
        prop_assert_eq!(node.engine.signing(), Signing::Enabled);
    }
}

/// Regression test: a restored quorum signed before any follower had connected.
#[test]
fn a_followers_block_with_an_unknown_precommit_disables_a_restored_quorum_d_17_d_18() {
    let (mut node, block) = behind(2_000, &[ME, 1, 2]);
    restart_at(&mut node, 100_000, false);
    let mut said = node.pass_ms(LISTENING_MS - 1_000);
    said.extend(fetch(&mut node, &[block]));
    said.extend(node.pass_ms(20_000));
    assert_eq!((signed(&said), suspension(&node).cause), (0, Cause::OwnSignature));
}

#[test]
fn a_block_that_others_have_decided_ends_the_wait_whatever_its_date_d_18() {
    for decided_ms in [2_000, 90_000] {
        let (mut node, block) = behind(decided_ms, &[1, 2, 3]);
        restart_at(&mut node, 100_000, false);
        node.pass_ms(500);
        assert_ne!(node.engine.signing(), Signing::Enabled);
        fetch(&mut node, &[block]);
        assert_eq!(node.engine.signing(), Signing::Enabled);
    }
}

/// Regression test: only the next block counted, which a follower lacks if it has joined from a snapshot.
#[test]
fn a_peers_last_block_disables_signing_only_if_our_key_has_signed_it_d_17_d_18() {
    let (epoch, tip) = (Epoch(7), Height(7_500));
    for (signers, is_forged) in [([ME, 1, 2], false), ([ME, 1, 2], true), ([1, 2, 3], false)] {
        let (mut node, block) = behind(2_000, &signers);
        let mut block = Arc::unwrap_or_clone(block);
        (block.block.header.epoch, block.block.header.height) = (epoch, tip);
        block.commit = commit_in(epoch, tip, 0, block.commit.block, &signers);
        // In that epoch, our key may have any place.
        block.commit.signatures.iter_mut().for_each(|entry| entry.validator += 9);
        block.commit.round.0 += u32::from(is_forged);
        restart_at(&mut node, 100_000, false);

        let mut open = requests(&node.pass_ms(500));
        while let Some((id, request)) = open.pop() {
            let response = match request {
                Request::Status(_) => Response::Status(StatusResponse { tip, ..empty_status() }),
                Request::Blocks(asked) if asked.from == tip => Response::Blocks(vec![Arc::new(block.clone())]),
                _ => continue,
            };
            open.extend(requests(&node.turn(vec![Input::Answered(
                id,
                PeerTag(9),
                Verified::assume_verified(response),
            )])));
        }
        node.pass_ms(LISTENING_MS - 1_000);
        assert_ne!(node.engine.signing(), Signing::Enabled);
        node.pass_ms(1_000);
        if signers.contains(&ME) && !is_forged {
            assert_eq!((suspension(&node).cause, suspension(&node).after_epoch), (Cause::OwnSignature, epoch));
        } else {
            assert_eq!(node.engine.signing(), Signing::Enabled);
        }
    }
}

/// A long download must not use up the time, since the blocks that matter are those after it.
#[test]
fn a_validator_that_lost_its_blocks_listens_once_it_has_them_again_d_16_d_18() {
    KIND.set(NetworkKind::Testnet);
    let mut node = Node::new(ME);
    decide_by_others(&mut node, &[]);
    let blocks = blocks_of(&node);
    node.restart_without_blocks();
    node.pass_ms(100_000);
    let said = fetch(&mut node, &blocks);
    confirm(&mut node, &said);
    assert_eq!(signed(&node.pass_ms(LISTENING_MS - 100)), 0);
    assert!(matches!(node.engine.signing(), Signing::Recovering { .. }));
    node.pass_ms(100);
    assert_eq!(node.engine.signing(), Signing::Enabled);
}
