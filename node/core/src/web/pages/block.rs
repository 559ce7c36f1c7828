//! The page of a block, by height or by hash.

use super::validator::{claimed_name, is_known};
use super::{Frame, paid, parameter};
use crate::query::{Reader, RpcError};
use crate::view::View;
use crate::web::bounds::PAGE_TRANSACTIONS_MAX;
use crate::web::root::Root;
use crate::web::text::{Id, Moment, Money, count};
use crate::web::{Site, page};
use askama::Template;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::{Response, Result};
use std::sync::Arc;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;

#[derive(Debug, Template)]
#[template(path = "block.html", whitespace = "minimize")]
struct Block {
    frame: Frame,
    height: u64,
    hash: Id,
    time: Moment,
    /// The initial supply, if this is genesis.
    genesis: Option<String>,
    previous: Option<u64>,
    next: Option<u64>,
    total: String,
    payments: Vec<Payment>,
    /// Position of the first payment on the previous page.
    before: Option<usize>,
    /// Position of the first payment on the next page.
    after: Option<usize>,
    facts: Option<Facts>,
}

#[derive(Debug)]
struct Payment {
    txid: Id,
    amount: Money,
    fee: Money,
}

#[derive(Debug)]
struct Facts {
    proposer: Id,
    proposer_name: String,
    /// Whether the proposer still has a page.
    has_page: bool,
    signatures: usize,
    round: u32,
    epoch: u64,
    coinbase: Id,
    rewards: usize,
    evidence: usize,
}

pub async fn show(
    State(site): State<Arc<Site>>,
    root: Root,
    Path(text): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response> {
    let hint = "A block has a height, counted from 0, and a hash of 64 hexadecimal digits.";
    let height = match (text.parse::<u64>(), text.parse::<BlockHash>()) {
        (Ok(height), _) if text.len() < 20 => Height(height),
        (_, Ok(hash)) => {
            let found = site.context.blocking(move |context| height_of(context, &hash)).await?;
            return Ok(match found {
                Some(height) => root.redirect(&format!("block/{height}")),
                None => site.missing(root, "There is no such block", "This node has no block with this hash.", &text),
            });
        }
        _ => return Ok(site.missing(root, "This is not a block", hint, &text)),
    };
    let tip = site.context.view.state.load().height;
    if height > tip {
        let said = format!("The last block is {tip}.");
        return Ok(site.missing(root, "This block does not exist yet", &said, &text));
    }
    if height == Height(0) {
        return Ok(page(StatusCode::OK, &genesis(&site, root, tip)));
    }
    let from = parameter(query.as_deref(), "from").and_then(|from| from.parse().ok()).unwrap_or_default();
    let Some(found) = site.context.blocking(move |context| Ok(context.pinned().chain.block(height)?)).await? else {
        let gaps = site.context.view.chain.gaps();
        let said = match gaps.range_with(height) {
            Some(_) => format!("This node lacks {gaps}, since it took a snapshot instead. Others may have this one."),
            None => "This node has only later blocks. Others may have this one.".to_owned(),
        };
        return Ok(site.missing(root, "This node does not have this block", &said, &text));
    };
    Ok(page(StatusCode::OK, &block(site.frame(root, ""), &found, tip, from, &site.context.view)))
}

/// Returns the height of the block with this hash, genesis included.
pub fn height_of(context: &Reader, hash: &BlockHash) -> std::result::Result<Option<Height>, RpcError> {
    if hash.0 == context.view.genesis_hash.0 {
        return Ok(Some(Height(0)));
    }
    Ok(context.pinned().chain.height_of(hash)?)
}

fn block(frame: Frame, found: &CommittedBlock, tip: Height, from: usize, view: &View) -> Block {
    let CommittedBlock { block, commit } = found;
    let header = &block.header;
    let total = block.transactions.len();
    let payment = |transaction: &Transaction| Payment {
        txid: Id::new(transaction.txid()),
        amount: Money(paid(transaction)),
        fee: Money(transaction.body.fee().unwrap_or_default()),
    };
    Block {
        frame,
        height: header.height.0,
        hash: Id::new(commit.block),
        time: Moment(header.time_ms),
        genesis: None,
        previous: header.height.0.checked_sub(1),
        next: (header.height < tip).then(|| header.height.next().0),
        total: count(total),
        payments: block.transactions.iter().skip(from).take(PAGE_TRANSACTIONS_MAX).map(payment).collect(),
        before: (from > 0).then(|| from.min(total).saturating_sub(PAGE_TRANSACTIONS_MAX)),
        after: from.checked_add(PAGE_TRANSACTIONS_MAX).filter(|next| *next < total),
        facts: Some(Facts {
            proposer: Id::new(header.proposer),
            proposer_name: claimed_name(view, &header.proposer),
            has_page: is_known(&view.state.load(), &header.proposer),
            signatures: commit.signatures.len(),
            round: commit.round.0,
            epoch: header.epoch.0,
            coinbase: Id::new(block.coinbase.txid()),
            rewards: block.coinbase.outputs.len(),
            evidence: block.closing.evidence.len(),
        }),
    }
}

/// Describes genesis, which has a supply but no payments, proposer or signatures.
fn genesis(site: &Site, root: Root, tip: Height) -> Block {
    let view = &site.context.view;
    let outputs = &view.genesis.outputs;
    let sum = Amount::checked_sum(outputs.iter().map(|output| output.amount)).unwrap_or_default();
    Block {
        frame: site.frame(root, ""),
        height: 0,
        hash: Id::new(view.genesis_hash),
        time: Moment(view.genesis.time_ms),
        genesis: Some(format!("the network begins with {} TIME in {} outputs", Money(sum), count(outputs.len()))),
        previous: None,
        next: (tip.0 > 0).then_some(1),
        total: count(0_u64),
        payments: Vec::new(),
        before: None,
        after: None,
        facts: None,
    }
}
