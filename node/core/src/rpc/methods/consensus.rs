//! Validators ("masternodes"), rounds and quorums.

use super::define::{cost, methods};
use super::headers::validator;
use super::own_status::Facts;
use crate::query::{RpcError, claims, share_ppm, validator_table};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args};
use crate::status::health::{self, Margin, Place};
use crate::status::quorum::{Heard, launch};
use crate::status::signing::{self, Outlook};
use crate::status::sync_state::{SyncState, losing_ground, lost_blocks, trend};
use crate::status::validators::ValidatorStatuses;
use crate::view::MasternodeEntry;
use crate::view::{Pinned, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use timecoin_api::{self as api, ConsensusInfo, Masternode, MasternodeStatus, Offender, ValidatorTable};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::{Participation, Signing};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{Lock, Output};
use timecoin_protocol::validator::{Height, Round, Tier, Validator, Weight};

methods![
    Method {
        name: "masternodelist",
        about: "Returns the current and upcoming validators, with their announced addresses.",
        params: &[],
        result: "a list of validators",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Memory(masternode_list),
    },
    Method {
        name: "getvalidatortable",
        about: "Returns each validator's name, share, presence, version and readiness for later rules, as this node \
                sees them, and their totals by weight.",
        params: &[],
        result: "the table",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Memory(table),
    },
    Method {
        name: "masternodestatus",
        about: "Returns whether this node is a validator and whether its votes count.",
        params: &[],
        result: "the role of this node",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: None,
        about_money: false,
        handler: Storage(masternode_status),
    },
    Method {
        name: "getconsensusinfo",
        about: "Returns the consensus state (height, round, proposer, quorum) and the network's \
                fixed parameters.",
        params: &[],
        result: "the state and the parameters",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(consensus_info),
    },
];

/// Returns a validator's tier. A withdrawn bond keeps its tier for as long as it has weight.
fn tier(member: &Validator, all: &ValidatorStatuses<'_>) -> Tier {
    all.bond(&member.key).max(member.weight).tier()
}

/// The changes of validators that no block shows yet.
struct Changes {
    withdrawing: BTreeMap<PublicKey, Weight>,
    missing: BTreeSet<PublicKey>,
}

impl Changes {
    fn of(view: &View, Pinned { state, pool, .. }: &Pinned) -> Self {
        let mut bonds = BTreeMap::new();
        for entry in pool.unindexed() {
            bonds.extend(
                entry.transaction.body.outpoints().filter_map(|input| Some((*input, state.bonds.get(input)?.output))),
            );
        }
        let mut withdrawing: BTreeMap<PublicKey, Weight> = BTreeMap::new();
        for Output { amount, lock } in bonds.into_values() {
            if let Lock::Bond { validator, .. } = lock {
                let sum = withdrawing.entry(validator).or_default();
                sum.0 = sum.0.saturating_add(amount.0);
            }
        }
        Self { withdrawing, missing: Margin::of(view).missing().collect() }
    }
}

fn table(context: &Context, _: &Args) -> Result<ValidatorTable, RpcError> {
    Ok(validator_table(&context.view))
}

fn masternode_list(context: &Context, _: &Args) -> Result<Vec<Masternode>, RpcError> {
    let pinned = context.pinned();
    let all = ValidatorStatuses::of(&pinned.state, &context.view.genesis.params);
    let changes = Changes::of(&context.view, &pinned);
    Ok(all.validators().iter().map(|member| masternode(context, &pinned.state, &all, &changes, member)).collect())
}

fn masternode(
    context: &Context,
    state: &ChainState,
    all: &ValidatorStatuses<'_>,
    changes: &Changes,
    member: &Validator,
) -> Masternode {
    let view = &context.view;
    let key = member.key;
    let status = all.status(&key);
    let announced = view.masternodes.get(&key).map(|entry| entry.value().clone());
    let is_connected = |entry: &MasternodeEntry| {
        let peer_id = entry.peer.to_string();
        view.peers.load().iter().any(|peer| peer.peer_id == peer_id)
    };
    let connected = view.validator == Some(key) || announced.as_ref().is_some_and(is_connected);
    let is_late = view.last_votes.is_below(&key, Height(state.height.0.saturating_sub(1)));
    let shown = if context.is_public() { None } else { announced.as_ref() };
    let [name, contact] = claims(view.profiles.load().get(&key));
    Masternode {
        validator: validator(context, member),
        index: state.validators.index_of(&key),
        tier: tier(member, all),
        share_ppm: share_ppm(member.weight.0, state.validators.total().0),
        next_weight: all.next.weight_of(&key),
        bonded: all.later_weight(&key),
        bond: Some(all.bond(&key)),
        vote: status.and_then(|status| status.vote).map(|vote| vote.word().to_owned()),
        full_vote_epoch: status.and_then(|status| status.full_epoch),
        status: status.map(|status| status.membership.word().to_owned()),
        since_epoch: status.and_then(|status| status.epoch),
        offender: offender(context, state, &key),
        participation: view.standing.load().participation.iter().find(|entry| entry.key == key).map(participation),
        peer_id: shown.map(|entry| entry.peer.to_string()),
        addresses: shown.iter().flat_map(|entry| &entry.addresses).map(ToString::to_string).collect(),
        announced_ms: announced.as_ref().map(|entry| entry.announced_ms),
        connected,
        silent: is_late && (!connected || changes.missing.contains(&key)),
        withdrawing: changes.withdrawing.get(&key).copied().unwrap_or_default(),
        name,
        contact,
    }
}

/// Returns a validator's offence, with the block that removed its vote if there is one yet.
fn offender(context: &Context, state: &ChainState, key: &PublicKey) -> Option<Offender> {
    let removed = state.offenders.get(key).map(|offender| (offender.kind, Some(offender.height)));
    let (kind, height) = removed.or_else(|| Some((*context.view.accused.get(key)?, None)))?;
    Some(Offender { kind, height })
}

/// Returns the share of the blocks since the start that a validator signed (S-15).
fn participation(&Participation { blocks, signed, .. }: &Participation) -> api::Participation {
    api::Participation { blocks, signed, share_ppm: share_ppm(signed.into(), blocks.into()) }
}

fn masternode_status(context: &Context, _: &Args) -> Result<MasternodeStatus, RpcError> {
    let view = &context.view;
    let state = Arc::clone(&context.pinned().state);
    let all = ValidatorStatuses::of(&state, &view.genesis.params);
    let key = view.validator;
    let status = key.and_then(|key| all.status(&key));
    let index = key.and_then(|key| state.validators.index_of(&key));
    let member = index.and_then(|index| state.validators.at(index));
    let last = if member.is_some() && state.height.0 > 0 { context.pinned().chain.block(state.height)? } else { None };
    let outlook = Outlook::of(view);
    let suspension = if let Signing::Disabled(suspension) = outlook.signing { Some(suspension) } else { None };
    let (signing, signing_reason) = signing::state(view);
    let (sentence, status_without_advice) = status_sentence(context, &state, &all, outlook);
    let read = health::read_data(view);
    let first_block = read.as_ref().and_then(|read| read.first_block);
    let [name, contact] = claims(view.swarm.profiles.own());
    Ok(MasternodeStatus {
        validator: key,
        active: member.is_some(),
        status: sentence,
        synced: context.synced(),
        peer_id: view.peer_id.to_string(),
        signing: signing.to_owned(),
        signing_reason,
        signing_after_epoch: suspension.map(|suspension| suspension.after_epoch),
        signing_after_ms: suspension.map(|suspension| suspension.after_ms),
        bond: key.map(|key| all.bond(&key)),
        vote: key.map(|_| Some(status?.vote?.word().to_owned())),
        full_vote_epoch: key.map(|_| status?.full_epoch),
        key: member.map(|member| member.key),
        index,
        weight: member.map(|member| member.weight),
        tier: member.map(|member| tier(member, &all)),
        share_ppm: member.map(|member| share_ppm(member.weight.0, state.validators.total().0)),
        payout: member.map(|member| context.address(&member.payout)),
        rewards: member.map(|member| state.rewards.get(&member.payout).copied().unwrap_or_default()),
        rewards_from: member.map(|_| state.closes_from(&view.genesis.params)),
        signed_last_block: member.map(|member| signed(last.as_ref()?, &state, &member.key)),
        needs_bond: status_without_advice.is_some(),
        status_without_advice,
        name,
        contact,
        first_block: first_block.map(|(height, _)| height),
        first_block_ms: first_block.map(|(_, time_ms)| time_ms),
        prune_bytes: view.disks.prune_bytes.get().copied(),
        prune_used_bytes: read.and_then(|read| read.prunable_bytes),
        start_obstacle: health::start_obstacle(view),
    })
}

/// Returns whether this node votes, and any warnings, as text for its operator. If that text advises a first bond,
/// also returns it without the advice.
fn status_sentence(
    context: &Context,
    state: &ChainState,
    all: &ValidatorStatuses<'_>,
    outlook: Outlook,
) -> (String, Option<String>) {
    let key = context.view.validator;
    let synced = context.synced();
    let bond_changes = key.is_some_and(|key| bond_changes(context, state, &key));
    let params = &context.view.genesis.params;
    let heard = Heard::of(&context.view);
    let has_peers = !context.view.peers.load().is_empty();
    let has_quorum = heard.is_quorum();
    // The sentence about signing describes lost blocks in more detail.
    let is_awaiting = |sync: &SyncState| matches!(sync, SyncState::Stuck(reason) if lost_blocks(&context.view).as_ref() == Some(reason));
    let facts = Facts { key, state, params, synced, has_peers, has_quorum, outlook, bond_changes };
    let (status, without_advice) = match (SyncState::of(&context.view), launch(&context.view, &heard)) {
        (sync @ (SyncState::Holding(_) | SyncState::Stuck(_)), _) if !is_awaiting(&sync) => {
            (format!("This node does not vote. It is {sync}."), None)
        }
        (_, Some(launch)) => (format!("This node waits for the first block: {launch}."), None),
        _ => (facts.sentence(), facts.needs_bond(all).then(|| facts.sentence_with(""))),
    };
    let view = &context.view;
    // These explain why `tip` or `sync` fails, which the sentence alone does not.
    let causes = [health::halt_warning(view), trend(view).and_then(losing_ground)];
    let mut warnings: String = causes.into_iter().flatten().map(|cause| format!(" Warning: {cause}.")).collect();
    warnings.extend(health::problems(view, Place::Status).iter().map(|problem| format!(" {}", problem.sentence())));
    (format!("{status}{warnings}"), without_advice.map(|status| format!("{status}{warnings}")))
}

/// Returns whether a transaction in the pool makes or spends a bond for `key`.
fn bond_changes(context: &Context, state: &ChainState, key: &PublicKey) -> bool {
    let is_own = |output: &Output| matches!(output.lock, Lock::Bond { validator, .. } if validator == *key);
    context.pinned().pool.iter().any(|entry| {
        let body = &entry.transaction.body;
        let spent = body.outpoints().filter_map(|input| state.bonds.get(input));
        body.outputs.iter().any(is_own) || spent.into_iter().any(|utxo| is_own(&utxo.output))
    })
}

/// Returns whether `key` precommitted the last block; unknown if it had no vote then.
fn signed(last: &CommittedBlock, state: &ChainState, key: &PublicKey) -> Option<bool> {
    let index = state.signers.validators.index_of(key)?;
    Some(last.commit.signatures.iter().any(|signature| signature.validator == index))
}

fn consensus_info(context: &Context, _: &Args) -> Result<ConsensusInfo, RpcError> {
    let state = context.view.state.load();
    let gauges = context.view.standing.load().gauges;
    let params = &context.view.genesis.params;
    let height = state.height.next();
    // The gauges may lag by a block, in which case the round is 0.
    let round = Round(if gauges.height == state.height.0 { gauges.round } else { 0 });
    Ok(ConsensusInfo {
        height,
        round,
        epoch: state.epoch,
        proposer: state.proposer(round).map(|validator| validator.key),
        validators: state.validators.len(),
        total_weight: state.validators.total(),
        quorum_weight: state.validators.quorum(),
        last_block_time_ms: state.time_ms,
        polls: gauges.polls,
        block_interval_ms: params.block_interval_ms,
        block_reward_units: Amount(params.block_reward_units),
        unbonding_blocks: params.unbonding_blocks,
        epoch_start: state.epoch_start,
        epoch_blocks: params.epoch_blocks,
        sealing: state.is_sealing(params),
        next_validators: state.set_of_next_epoch().len(),
    })
}
