//! Validators ("masternodes"), rounds and quorums.

use super::addresses::sum_up;
use super::args::Args;
use super::context::Context;
use super::error::RpcError;
use super::own_status::Facts;
use super::table::{Access, Answer, Handler, Method};
use crate::clock;
use crate::quorum::{Heard, launch};
use crate::standing::{Place, Standings, Vote};
use crate::sync::SyncState;
use crate::view::MasternodeEntry;
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::{Participation, Signing};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{Lock, Output};
use timecoin_protocol::validator::{Round, Validator, ValidatorSet};

/// The methods in this module.
pub const METHODS: &[Method] = &[
    Method {
        name: "masternodelist",
        about: "Returns the current and upcoming validators, with their announced addresses.",
        params: &[],
        result: "list of objects: index (null before its first epoch), key, weight (1 for a seat), tier (by its bond), \
                 share_ppm (millionths of the total weight), payout, next_weight (in the next \
                 epoch), bonded (projected weight in the epoch after that, 0 for a seat), bond (sum of its bonds), vote \
                 (waiting, seat, gaining, full or fading; null if it leaves or was removed), full_vote_epoch (from which \
                 its weight is its bond if it keeps signing; null if unknown), status (active, \
                 joining, leaving, removed), since_epoch (the epoch in which it gains or loses \
                 its vote; null while that depends on a lot, or on another key getting weight), offender (null, or for a validator that double-signed: kind, namely \
                 double_prevote, double_precommit, double_proposal, double_prepare, double_commit \
                 or double_seal, and height of the block that removes it, null while the evidence \
                 is pending), peer_id, addresses, announced_ms, connected, participation (for \
                 current validators: blocks, the recent blocks seen since this node started; \
                 signed, those that the validator signed; and share_ppm, their ratio)",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Memory(masternode_list),
    },
    Method {
        name: "masternodestatus",
        about: "Returns whether this node is a validator and whether its votes count.",
        params: &[],
        result: "object: validator (its key or null), active (in the set of this epoch, if only in a seat), status (a sentence: whether it votes, and if \
                 not, why not and what to do next), bond, vote and full_vote_epoch (as in masternodelist), index, weight, tier, \
                 share_ppm, payout, rewards (earned for the payout address and not paid yet), rewards_from (height of the first \
                 block that can pay them), signed_last_block, synced, peer_id, signing (no_key, enabled, recovering (after a \
                 start, until others have reported what this key signed) or disabled), signing_reason (why it is not \
                 enabled, and when it will be; else null), signing_after_epoch and signing_after_ms (while disabled: signing \
                 resumes with a later epoch that begins later; else null)",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Storage(masternode_status),
    },
    Method {
        name: "getconsensusinfo",
        about: "Returns the consensus state (height, round, proposer, quorum) and the network's \
                fixed parameters.",
        params: &[],
        result: "object: height, round, epoch, proposer, validators (seats included), total_weight, quorum_weight, last_block_time_ms, \
                 polls, block_interval_ms, block_reward_units, unbonding_blocks, epoch_start, epoch_blocks, sealing \
                 (the epoch ends: payments wait for the next), next_validators (their number in the next epoch)",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Memory(consensus_info),
    },
];

/// `weight` of `total` in millionths.
fn share_ppm(weight: u64, total: u64) -> u64 {
    let share = u128::from(weight) * 1_000_000 / u128::from(total.max(1));
    u64::try_from(share).unwrap_or(u64::MAX)
}

fn member(context: &Context, set: &ValidatorSet, validator: &Validator, all: &Standings<'_>) -> Value {
    json!({
        "index": set.index_of(&validator.key),
        "key": validator.key,
        "weight": validator.weight,
        // A withdrawn bond keeps its tier for as long as it has weight.
        "tier": all.bond(&validator.key).max(validator.weight).tier(),
        "share_ppm": share_ppm(validator.weight.0, set.total().0),
        "payout": context.address(&validator.payout),
    })
}

/// Returns the bond of a key, and its way to a full vote.
fn bond(key: &PublicKey, all: &Standings<'_>) -> Value {
    let standing = all.standing(key);
    json!({
        "bond": all.bond(key),
        "vote": standing.and_then(|standing| standing.vote).map(Vote::word),
        "full_vote_epoch": standing.and_then(|standing| standing.full_epoch),
    })
}

fn masternode_list(context: &Context, _: &Args) -> Answer {
    let state = context.view.state.load_full();
    let all = Standings::of(&state, &context.view.genesis.params);
    let (peers, attendance) = (context.view.peers.load(), context.view.participation.load());
    let list = all.validators().into_iter().map(|validator| {
        let key = validator.key;
        let announced = context.view.masternodes.get(&key).map(|entry| entry.value().clone());
        let mut fields = member(context, &state.validators, &validator, &all);
        super::shape::extend(&mut fields, bond(&key, &all));
        let own = context.view.validator == Some(key);
        let is_connected = |entry: &MasternodeEntry| {
            let peer_id = entry.peer.to_string();
            own || peers.iter().any(|peer| peer.peer_id == peer_id)
        };
        let seen = attendance.iter().find(|entry| entry.key == key).map(participation);
        let standing = all.standing(&key);
        super::shape::extend(
            &mut fields,
            json!({
                "participation": seen,
                "next_weight": all.next.weight_of(&key),
                "bonded": all.later_weight(&key),
                "status": standing.map(|standing| standing.place),
                "since_epoch": standing.and_then(|standing| standing.epoch),
                "offender": offender(context, &state, &key),
                "peer_id": announced.as_ref().map(|entry| entry.peer.to_string()),
                "addresses": announced.as_ref().map(addresses).unwrap_or_default(),
                "announced_ms": announced.as_ref().map(|entry| entry.announced_ms),
                "connected": announced.as_ref().map_or(own, is_connected),
            }),
        );
        fields
    });
    Ok(list.collect())
}

/// Describes a validator's offence and the block that removed its vote, if there is one
/// yet.
fn offender(context: &Context, state: &ChainState, key: &PublicKey) -> Value {
    if let Some(offender) = state.offenders.get(key) {
        return json!({ "kind": offender.kind, "height": offender.height });
    }
    let kind = context.view.accused.get(key).map(|kind| *kind);
    kind.map_or(Value::Null, |kind| json!({ "kind": kind, "height": null }))
}

/// Returns how many of the blocks observed since startup a validator signed (S-15).
fn participation(seen: &Participation) -> Value {
    json!({
        "blocks": seen.blocks,
        "signed": seen.signed,
        "share_ppm": share_ppm(seen.signed.into(), seen.blocks.into()),
    })
}

fn addresses(entry: &MasternodeEntry) -> Vec<String> {
    entry.addresses.iter().map(ToString::to_string).collect()
}

fn masternode_status(context: &Context, _: &Args) -> Answer {
    let state = context.view.state.load_full();
    let key = context.view.validator;
    let all = Standings::of(&state, &context.view.genesis.params);
    let mut fields = own_status(context, &state, &all)?;
    if let Some(key) = &key {
        super::shape::extend(&mut fields, bond(key, &all));
    }
    let place = key.and_then(|key| state.validators.at(state.validators.index_of(&key)?));
    if let Some(validator) = place {
        super::shape::extend(&mut fields, member(context, &state.validators, validator, &all));
        let last = if state.height.0 == 0 { None } else { context.view.chain.block(state.height)? };
        let signed = last.and_then(|block| signed(&block, &state, &validator.key));
        let rewards = state.rewards.get(&validator.payout).copied().unwrap_or_default();
        let rewards_from = state.closes_from(&context.view.genesis.params);
        let more = json!({
            "active": true, "signed_last_block": signed, "rewards": rewards, "rewards_from": rewards_from,
        });
        super::shape::extend(&mut fields, more);
    }
    Ok(fields)
}

fn own_status(context: &Context, state: &ChainState, all: &Standings<'_>) -> Answer {
    let key = context.view.validator;
    let outlook = context.view.outlook();
    let suspension = if let Signing::Disabled(suspension) = outlook.signing { Some(suspension) } else { None };
    let synced = context.synced();
    let bond_free = key.and_then(|key| bond_free(context, state, all, &key).transpose()).transpose()?;
    let bond_changes = key.is_some_and(|key| bond_changes(context, state, &key));
    let params = &context.view.genesis.params;
    let heard = Heard::of(&context.view);
    let has_peers = !context.view.peers.load().is_empty();
    let has_quorum = heard.is_quorum();
    let mut status = match (SyncState::of(&context.view), launch(&context.view, &heard)) {
        (sync @ (SyncState::Holding(_) | SyncState::Stuck(_)), _) => format!("This node does not vote. It is {sync}."),
        (_, Some(launch)) => format!("This node waits for the first block: {launch}."),
        _ => Facts { key, state, params, synced, has_peers, has_quorum, outlook, bond_free, bond_changes }.sentence(),
    };
    let ahead_ms = context.view.clock_ahead_ms.load(Ordering::Relaxed);
    if let Some(problem) = clock::problem(ahead_ms, clock::block_date_ms(state), clock::date().millis()) {
        status.push_str(&format!(" Its clock is {problem}."));
    }
    if let Some(warning) = context.view.upgrade.load().as_deref().and_then(crate::upgrade::warning) {
        status.push_str(&format!(" Warning: {warning}."));
    }
    if let Some(warning) = context.view.omissions.warning() {
        status.push_str(&format!(" Warning: {warning}."));
    }
    if let Some(warning) = crate::health::margin_warning(&context.view) {
        status.push_str(&format!(" Warning: {warning}."));
    }
    let (signing, signing_reason) = context.view.signing();
    Ok(json!({
        "validator": key,
        "active": false,
        "status": status,
        "synced": synced,
        "peer_id": context.view.peer_id.to_string(),
        "signing": signing,
        "signing_reason": signing_reason,
        "signing_after_epoch": suspension.map(|suspension| suspension.after_epoch),
        "signing_after_ms": suspension.map(|suspension| suspension.after_ms),
    }))
}

/// Returns whether a transaction in the pool makes or spends a bond for `key`.
fn bond_changes(context: &Context, state: &ChainState, key: &PublicKey) -> bool {
    let is_own = |output: &Output| matches!(output.lock, Lock::Bond { validator, .. } if validator == *key);
    context.view.pool.iter().any(|entry| {
        let body = &entry.transaction.body;
        let spent = body.outpoints().filter_map(|input| state.bonds.get(input));
        body.outputs.iter().any(is_own) || spent.into_iter().any(|utxo| is_own(&utxo.output))
    })
}

/// Returns the first height at which a leaving validator's withdrawn bond can be spent.
fn bond_free(
    context: &Context,
    state: &ChainState,
    all: &Standings<'_>,
    key: &PublicKey,
) -> Result<Option<u64>, RpcError> {
    let is_leaving = all.standing(key).is_some_and(|standing| standing.place == Place::Leaving);
    let sets = [&state.validators, &all.next];
    let payout = sets.iter().find_map(|set| Some(set.at(set.index_of(key)?)?.payout)).filter(|_| is_leaving);
    match payout {
        Some(payout) => Ok(sum_up(context, &payout, state)?.unbonding_until),
        None => Ok(None),
    }
}

/// Returns whether `key` precommitted the last block; unknown if it had no vote then.
fn signed(last: &CommittedBlock, state: &ChainState, key: &PublicKey) -> Option<bool> {
    let index = state.signers.validators.index_of(key)?;
    Some(last.commit.signatures.iter().any(|signature| signature.validator == index))
}

fn consensus_info(context: &Context, _: &Args) -> Answer {
    let (state, gauges) = (context.view.state.load(), context.view.gauges.load());
    let params = &context.view.genesis.params;
    let height = state.height.next();
    // The gauges may lag by a block, in which case the round is 0.
    let round = Round(if gauges.height == state.height.0 { gauges.round } else { 0 });
    Ok(json!({
        "height": height,
        "round": round,
        "epoch": state.epoch,
        "proposer": state.proposer(round).map(|validator| validator.key),
        "validators": state.validators.len(),
        "total_weight": state.validators.total(),
        "quorum_weight": state.validators.quorum(),
        "last_block_time_ms": state.time_ms,
        "polls": gauges.polls,
        "block_interval_ms": params.block_interval_ms,
        "block_reward_units": params.block_reward_units,
        "unbonding_blocks": params.unbonding_blocks,
        "epoch_start": state.epoch_start,
        "epoch_blocks": params.epoch_blocks,
        "sealing": state.is_sealing(params),
        "next_validators": state.set_of_next_epoch().len(),
    }))
}

#[cfg(test)]
mod tests {
    use super::share_ppm;

    #[test]
    fn a_share_is_in_millionths_and_never_divides_by_zero() {
        assert_eq!(share_ppm(1, 3), 333_333);
        assert_eq!(share_ppm(u64::MAX, u64::MAX), 1_000_000);
        assert_eq!(share_ppm(0, 0), 0);
    }
}
