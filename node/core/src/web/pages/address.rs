//! The page of an address: its money and its payments.

use super::bonding::Bonding;
use super::{Frame, parameter};
use crate::query::{Entry, Extent, History, Reader, RpcError, balance_of, history_of, memo_text, status_name};
use crate::store::Heights;
use crate::web::bounds::{BALANCE_OUTPUTS_MAX, HISTORY_OUTPUTS_MAX, LABEL_TRANSACTIONS_MAX, PAGE_TRANSACTIONS_MAX};
use crate::web::live::Subject;
use crate::web::root::Root;
use crate::web::text::{Id, Moment, Money};
use crate::web::{Site, page};
use askama::Template;
use axum::extract::{Path, RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{Response, Result};
use std::sync::Arc;
use timecoin_common::text::printable;
use timecoin_protocol::address::{Owner, parse_address};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::Status;
use timecoin_protocol::validator::Height;

#[derive(Debug, Template)]
#[template(path = "address.html", whitespace = "minimize")]
struct Address {
    frame: Frame,
    address: Id,
    spendable: Money,
    is_partial: bool,
    /// Money that cannot be spent now.
    others: Vec<Part>,
    entries: Vec<Payment>,
    is_first: bool,
    next: Option<String>,
    /// Height of the first stored block, if this node lacks earlier ones.
    first_block: Option<Height>,
    /// Blocks that are missing between kept ones.
    gaps: Heights,
}

#[derive(Debug)]
struct Part {
    name: &'static str,
    amount: Money,
}

#[derive(Debug)]
struct Payment {
    txid: Id,
    /// Its status, omitted for a final payment.
    status: Option<String>,
    time: Moment,
    sign: &'static str,
    /// Money that the address gained or lost, if it is known.
    amount: Option<Money>,
    memo: Option<String>,
    is_reward: bool,
    bonding: Option<Bonding>,
}

pub async fn show(
    State(site): State<Arc<Site>>,
    root: Root,
    Path(text): Path<String>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response> {
    let owner = match parse_address(&text, site.context.network()) {
        Ok(owner) => owner,
        Err(error) => return Ok(site.no_address(root, &text, &error)),
    };
    let before = parameter(query.as_deref(), "before").and_then(|place| place_of(&place));
    let subject = Subject::Address(owner);
    site.changed(&subject, &headers).await?;
    let frame = match before {
        None => site.live_frame(root, "", site.version(&subject)),
        Some(_) => site.frame(root, ""),
    };
    let read = site.context.blocking(move |context| read(context, &owner, before, frame));
    Ok(page(StatusCode::OK, &read.await?))
}

/// Parses a history cursor such as `12-3` (height and position in the block).
fn place_of(text: &str) -> Option<(Height, u32)> {
    let (height, position) = text.split_once('-')?;
    Some((Height(height.parse().ok()?), position.parse().ok()?))
}

fn read(
    context: &Reader,
    owner: &Owner,
    before: Option<(Height, u32)>,
    frame: Frame,
) -> std::result::Result<Address, RpcError> {
    let (balance, is_whole) = balance_of(context, owner, BALANCE_OUTPUTS_MAX)?;
    let extent = Extent { blocks: PAGE_TRANSACTIONS_MAX, pool: PAGE_TRANSACTIONS_MAX, outputs: HISTORY_OUTPUTS_MAX };
    let History { pool, blocks, next, earlier } = history_of(context, &[*owner].into(), None, before, extent)?;
    let parts = [
        ("On its way, not final yet", balance.pending),
        ("Bonded for a validator", balance.bonded),
        ("Withdrawn bond, not free yet", balance.unbonding),
        ("Rewards, paid when the epoch ends", balance.rewards),
    ];
    let others = parts.into_iter().filter(|(_, amount)| *amount > Amount::ZERO);
    let mut budget = LABEL_TRANSACTIONS_MAX;
    let labelled = |entry| payment(entry, Bonding::of_entry(context, owner, entry, &mut budget));
    Ok(Address {
        frame,
        address: Id::new(context.address(owner)),
        spendable: Money(balance.spendable),
        is_partial: !is_whole,
        others: others.map(|(name, amount)| Part { name, amount: Money(amount) }).collect(),
        entries: pool.iter().chain(&blocks).map(labelled).collect(),
        is_first: before.is_none(),
        next: next.or(earlier).map(|(height, position)| format!("{height}-{position}")),
        first_block: context.view.chain.kept().iter().next().filter(|first| first.0 > 1),
        gaps: context.view.chain.gaps(),
    })
}

fn payment(entry: &Entry, bonding: Option<Bonding>) -> Payment {
    let (sign, amount) = match (entry.received, entry.spent) {
        (_, None) => ("", None),
        (received, Some(spent)) if received >= spent => ("+", received.checked_sub(spent)),
        (received, Some(spent)) => ("−", spent.checked_sub(received)),
    };
    let is_reward = entry.position == Some(0);
    let status = match &entry.status {
        Status::Final(_) | Status::Committed(_) => None,
        status => Some(format!("not final: {}", status_name(status).as_str())),
    };
    let memo = if is_reward { None } else { memo_text(&entry.memo).map(printable) };
    Payment {
        txid: Id::new(entry.txid),
        status,
        time: Moment(entry.time_ms),
        sign,
        amount: amount.map(Money),
        memo,
        is_reward,
        bonding,
    }
}
