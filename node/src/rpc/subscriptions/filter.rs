//! Selects and formats the events for a subscriber.

use super::Topic;
use crate::rpc::args::{Args, describe};
use crate::rpc::bounds::FOLLOWED_TRANSACTIONS_MAX;
use crate::rpc::context::Context;
use crate::rpc::error::RpcError;
use crate::rpc::pool_view::effect;
use crate::rpc::{finality, shape};
use crate::view::{News, Outcome};
use jsonrpsee::core::{JsonRawValue, to_json_raw_value};
use serde_json::{Value, json};
use std::collections::{HashMap, HashSet};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::{Admitted, Status};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::BlockDelta;
use timecoin_protocol::transaction::Transaction;

/// A block event for subscribers.
pub struct BlockNews<'a> {
    /// The block.
    pub block: &'a CommittedBlock,
    /// Id of its coinbase.
    pub coinbase: Txid,
    /// Ids of its transfers.
    pub txids: &'a [Txid],
    /// Sum of their fees.
    pub fees: Amount,
}

/// An address's transactions that are not yet in a block, each with the amount received and whether
/// it spends from the address.
pub type Followed = HashMap<Txid, (Amount, bool)>;

/// The events that a subscriber wants.
#[derive(Debug)]
pub enum Filter {
    /// New blocks.
    Blocks,
    /// Status changes of some or all transactions, optionally with receipts.
    Finality { wanted: Option<HashSet<Txid>>, receipts: bool },
    /// Transactions of an address.
    Address { owner: Owner, followed: Followed },
}

impl Filter {
    /// Returns the filter that a request asks for.
    pub fn new(topic: Topic, args: &Args, context: &Context) -> Result<Self, RpcError> {
        Ok(match topic {
            Topic::Blocks => Self::Blocks,
            Topic::Finality => Self::Finality {
                wanted: match args.optional::<Vec<Value>>("txids")? {
                    None => None,
                    Some(list) => Some(list.iter().map(txid).collect::<Result<_, _>>()?),
                },
                receipts: args.optional("receipts")?.unwrap_or(false),
            },
            Topic::Address => {
                let owner = context.owner(&args.required::<String>("address")?)?;
                Self::Address { owner, followed: in_pool(context, &owner) }
            }
        })
    }

    /// Returns the address of an address subscription.
    pub const fn owner(&self) -> Option<Owner> {
        if let Self::Address { owner, .. } = self { Some(*owner) } else { None }
    }

    /// Returns an event's notification for subscribers to all payments. It is serialized once and
    /// shared.
    pub fn select_shared<'a>(&mut self, news: &'a News) -> Option<&'a JsonRawValue> {
        let News::Status { text, .. } = news else { return None };
        if !matches!(self, Self::Finality { wanted: None, receipts: false }) {
            return None;
        }
        if text.get().is_none() {
            let notification = to_json_raw_value(&self.select(news).pop()?).ok()?;
            // An error means that another subscriber was faster.
            let _ = text.set(notification);
        }
        text.get().map(|text| &**text)
    }

    /// Returns the notifications for an event.
    pub fn select(&mut self, news: &News) -> Vec<Value> {
        match (self, news) {
            // Each payment has its own event.
            (Self::Finality { .. }, News::Block(..)) => Vec::new(),
            (filter, News::Block(block, delta)) => {
                let BlockDelta { coinbase, txids, fees, .. } = &**delta;
                filter.select_block(&BlockNews { block, coinbase: *coinbase, txids, fees: *fees })
            }
            (Self::Finality { wanted, .. }, News::Status { txid, outcome, .. }) => {
                let wanted = wanted.as_ref().is_none_or(|wanted| wanted.contains(txid));
                if wanted { vec![finality::outcome(txid, outcome)] } else { Vec::new() }
            }
            (Self::Address { owner, followed }, news) => address_news(owner, followed, news).into_iter().collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the notifications for a block that is new to the subscriber.
    pub fn select_block(&mut self, news: &BlockNews<'_>) -> Vec<Value> {
        let header = &news.block.block.header;
        match self {
            Self::Blocks => {
                let mut fields = shape::header(header);
                let more = json!({"nTx": news.txids.len() + 1, "fees": news.fees, "round": news.block.commit.round});
                shape::extend(&mut fields, more);
                vec![fields]
            }
            Self::Finality { wanted, .. } => {
                let wanted = |txid: &&Txid| wanted.as_ref().is_none_or(|wanted| wanted.contains(*txid));
                let outcome = Outcome::new(Status::Committed(header.height));
                news.txids.iter().filter(wanted).map(|txid| finality::outcome(txid, &outcome)).collect()
            }
            Self::Address { owner, followed } => movements(owner, followed, news),
        }
    }
}

fn txid(value: &Value) -> Result<Txid, RpcError> {
    let parsed = value.as_str().and_then(|text| text.parse().ok());
    parsed.ok_or_else(|| RpcError::bad_parameter("txids", "a list of txids", &describe(value)))
}

/// Returns an address's transactions that are already in the pool when the subscription starts.
fn in_pool(context: &Context, owner: &Owner) -> Followed {
    let mine = context.view.pool.iter().filter_map(|entry| Some((*entry.key(), effect(&entry.transaction, owner)?)));
    mine.take(FOLLOWED_TRANSACTIONS_MAX).collect()
}

fn address_news(owner: &Owner, followed: &mut Followed, news: &News) -> Option<Value> {
    match news {
        News::Admitted(transaction, Admitted { txid, conflict, .. }) => {
            let effect = effect(transaction, owner)?;
            if followed.len() < FOLLOWED_TRANSACTIONS_MAX {
                followed.insert(*txid, effect);
            }
            Some(movement(txid, effect, &conflict.map_or(Status::Pending, Status::Contested)))
        }
        // Committed transactions are reported with their block, so skip them here.
        News::Status { outcome: Outcome { status: Status::Committed(_), .. }, .. } => None,
        News::Status { txid, outcome: Outcome { status, .. }, .. } => {
            let effect = *followed.get(txid)?;
            if matches!(status, Status::Rejected(_)) {
                followed.remove(txid);
            }
            Some(movement(txid, effect, status))
        }
        _ => None,
    }
}

/// Returns the notifications about an address in a block.
fn movements(owner: &Owner, followed: &mut Followed, news: &BlockNews<'_>) -> Vec<Value> {
    let status = Status::Committed(news.block.block.header.height);
    let coinbase = Transaction::new(news.block.block.coinbase.clone(), Vec::new());
    let transfers = news.txids.iter().zip(&news.block.block.transactions);
    std::iter::once((&news.coinbase, &coinbase))
        .chain(transfers)
        .filter_map(|(txid, transaction)| {
            let effect = effect(transaction, owner)?;
            followed.remove(txid);
            Some(movement(txid, effect, &status))
        })
        .collect()
}

fn movement(txid: &Txid, (received, spends): (Amount, bool), status: &Status) -> Value {
    let mut fields = finality::status(status);
    shape::extend(&mut fields, json!({"txid": txid, "received": received, "spends": spends}));
    fields
}
