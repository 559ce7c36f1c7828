//! The page of one validator: weight, blocks signed, rewards, slashing and bonds. It reads no storage.

use super::validators::{Member, members};
use super::{Frame, parameter};
use crate::query::row_of;
use crate::status::stake::{Stake, stakes_of, unbonding};
use crate::status::validators::ValidatorStatuses;
use crate::view::{View, real_weight};
use crate::web::bounds::PAGE_OUTPUTS_MAX;
use crate::web::live::Subject;
use crate::web::root::Root;
use crate::web::text::{Id, Moment, Money};
use crate::web::{Site, page};
use askama::Template;
use axum::extract::{Path, RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{Response, Result};
use std::cmp::Reverse;
use std::sync::Arc;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Height;

#[derive(Debug, Template)]
#[template(path = "validator.html", whitespace = "minimize")]
struct Validator {
    frame: Frame,
    member: Member,
    /// The kind of its equivocation, if any.
    offence: Option<String>,
    /// Height of the block that took its vote.
    slashed_at: Option<Height>,
    next_weight: Money,
    bonded: Money,
    unbonding: Option<Money>,
    /// The receiver of its rewards in this epoch.
    payee: Option<Id>,
    /// The owner of its largest bond, if that is another address.
    later_payee: Option<Id>,
    bonds: Vec<Bond>,
    number: usize,
    more: bool,
}

#[derive(Debug)]
struct Bond {
    owner: Id,
    amount: Money,
    /// The payment that made or withdrew it; `None` for a bond of the genesis block.
    txid: Option<Id>,
    /// The words for the end of its lock, if it is withdrawn.
    release: Option<String>,
    burns: Option<Money>,
}

/// Returns whether a key has a page: it votes, has money at stake, or was slashed.
pub(super) fn is_known(state: &ChainState, key: &PublicKey) -> bool {
    state.is_accusable(key) || state.offenders.contains_key(key)
}

/// Returns the name that a validator claims, or an empty string. Show it only beside the key.
pub(super) fn claimed_name(view: &View, key: &PublicKey) -> String {
    view.profiles.load().get(key).map(|profile| profile.name.clone()).unwrap_or_default()
}

pub async fn show(
    State(site): State<Arc<Site>>,
    root: Root,
    Path(text): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response> {
    let Ok(key) = text.to_ascii_lowercase().parse::<PublicKey>() else {
        return Ok(site.missing(root, "This is not a validator", "A validator key has 64 hexadecimal digits.", &text));
    };
    site.changed(&Subject::Blocks, &headers).await?;
    let version = site.version(&Subject::Blocks);
    let view = &site.context.view;
    let state = view.state.load_full();
    let statuses = ValidatorStatuses::of(&state, &view.genesis.params);
    let member = if is_known(&state, &key) { members(view, [row_of(view, &state)(&key)]).pop() } else { None };
    let Some(member) = member else {
        let said = "As of the last block, this key has neither a vote nor a bond.";
        return Ok(site.missing(root, "There is no such validator", said, &text));
    };
    let mut stakes = stakes_of(&state, &view.genesis.params, &key);
    // The first bond in this order gets the rewards (V-5).
    stakes.sort_by_key(|stake| (stake.free_from, Reverse(stake.utxo.output.amount), stake.outpoint));
    let number = parameter(query.as_deref(), "page").and_then(|page| page.parse().ok()).unwrap_or(1_usize).max(1);
    let from = (number - 1).saturating_mul(PAGE_OUTPUTS_MAX);
    if from >= stakes.len() && number > 1 {
        return Ok(site.missing(root, "There is no such page", "This validator has fewer bonds.", ""));
    }
    let slashed = state.offenders.get(&key);
    let offence = slashed.map(|offender| offender.kind).or_else(|| view.accused.get(&key).map(|kind| *kind));
    let is_offender = offence.is_some();
    let payee = state.validators.index_of(&key).and_then(|index| state.validators.at(index)).map(|own| own.payout);
    let largest = stakes.first().filter(|stake| stake.free_from.is_none() && !is_offender);
    let later_payee = largest.map(|stake| *stake.utxo.output.lock.owner()).filter(|owner| Some(*owner) != payee);
    let address = |owner| Id::new(site.context.address(&owner));
    let shown = stakes.iter().skip(from).take(PAGE_OUTPUTS_MAX);
    let validator = Validator {
        frame: site.live_frame(root, "", version),
        offence: offence.map(|kind| kind.to_string().replace('_', " ")),
        member,
        slashed_at: slashed.map(|offender| offender.height),
        next_weight: Money(Amount(real_weight(&statuses.next, &key).0)),
        bonded: Money(Amount(statuses.bond(&key).0)),
        unbonding: unbonding(&state, &stakes).map(|(amount, _)| Money(amount)),
        payee: payee.map(address),
        later_payee: later_payee.map(address),
        bonds: shown.map(|stake| bond(&site, &state, stake, is_offender)).collect(),
        number,
        more: from.saturating_add(PAGE_OUTPUTS_MAX) < stakes.len(),
    };
    Ok(page(StatusCode::OK, &validator))
}

fn bond(site: &Site, state: &ChainState, stake: &Stake<'_>, is_offender: bool) -> Bond {
    let output = stake.utxo.output;
    let release = |height: u64| match height.saturating_sub(state.height.next().0) {
        0 => "free, not spent yet".to_owned(),
        blocks => {
            let wait_ms = blocks.saturating_mul(site.context.view.genesis.params.block_interval_ms);
            format!("free from block {height} on, about {}", Moment(state.time_ms.saturating_add(wait_ms)))
        }
    };
    Bond {
        owner: Id::new(site.context.address(output.lock.owner())),
        amount: Money(output.amount),
        txid: (stake.utxo.height > 0).then(|| Id::new(stake.outpoint.txid)),
        release: stake.free_from.map(release),
        burns: is_offender.then(|| Money(Amount(output.amount.0.div_ceil(state.rules.limits().burn_divisor)))),
    }
}
