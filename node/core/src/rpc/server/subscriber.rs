//! WebSocket subscriptions. Each is a task with its own position in the event stream. One that lags
//! too far is closed with a reason, unless it has a start height, in which case it resumes from
//! stored blocks and the final payments of the pool.

use super::sink::Sink;
use crate::query::{RpcError, code, trace_ancestor, with_receipt};
use crate::rpc::bounds::{PROMPT_SUBSCRIBERS_MAX, SUBSCRIBER_PAUSE_MS_MAX};
use crate::rpc::context::Context;
use crate::rpc::events::{BlockEvent, Filter, Inbox, Notification, Topic, Trigger, bodies};
use crate::rpc::method::Args;
use crate::rpc::methods::define::{answer, cost};
use crate::rpc::methods::subscriptions::filter;
use crate::rpc::table::SCHEMAS;
use crate::view::{Missed, Subscription, ViewEvent};
use hashbrown::HashSet;
use serde::Serialize;
use std::sync::Arc;
use std::time::Duration;
use timecoin_api::{ResumeHeight, StatusName};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::{Block, CommittedBlock};
use timecoin_protocol::engine::Status;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;

/// A block with the txids of its transfers.
type ReadBlock = (Arc<CommittedBlock>, Vec<Txid>);

/// Returns the first block at or above `from` with its txids, or `None` if there is none yet. Given
/// an owner, skips blocks that do not involve it.
fn next_block(context: &Context, owner: Option<&Owner>, from: Height) -> Result<Option<ReadBlock>, RpcError> {
    let chain = &context.pinned().chain;
    let height = match owner {
        // This node cannot know whether an earlier block involved the owner.
        Some(_) if from <= chain.began_with()? => return Err(RpcError::block_not_stored()),
        Some(owner) => chain.next_block_of(owner, from)?,
        None => (from <= chain.tip()).then_some(from),
    };
    let Some(height) = height else { return Ok(None) };
    let block = chain.block(height)?.ok_or_else(RpcError::block_not_stored)?;
    let txids = block.block.transactions.iter().map(Transaction::txid).collect();
    Ok(Some((block, txids)))
}

/// The position of a subscription that has a start height.
#[derive(Clone, Copy, Debug)]
struct Progress {
    /// All blocks below this height have been reported in full.
    next: Height,
    /// Blocks below this height were replayed from storage, so their live events are duplicates.
    replayed: Height,
}

impl Progress {
    fn new(args: &Args, context: &Context) -> Result<Option<Self>, RpcError> {
        let Some(from) = args.optional::<Height>("from")? else { return Ok(None) };
        let next = context.view.chain.tip().next();
        if from > next {
            return Err(RpcError::out_of_range("from", &format!("a height up to {next}, that of the next block")));
        }
        let from = from.max(Height(1)); // genesis is not a block
        Ok(Some(Self { next: from, replayed: from }))
    }

    /// Returns whether an event is about an already reported block or one of its payments.
    fn is_old(&self, trigger: Trigger, context: &Context) -> bool {
        let outcome = match trigger {
            Trigger::Block(height) => return height < self.replayed,
            Trigger::Payment(txid) => context.view.payments().left_with(&txid).cloned(),
        };
        outcome.is_some_and(|known| matches!(known.status, Status::Committed(height) if height < self.replayed))
    }
}

/// The source of a subscription's new events.
enum Feed {
    All(Subscription),
    Routed(Inbox),
}

impl Feed {
    fn new(filter: &Filter, context: &Context) -> Self {
        match filter.subjects() {
            Some(subjects) => Self::Routed(context.router.join(subjects, || bodies(&context.view.payments()))),
            None => Self::All(context.view.follow()),
        }
    }
}

/// An accepted subscription.
pub(super) struct Subscriber {
    filter: Arc<Filter>,
    /// Payments that were replayed from the pool, until they are committed. The feed may still hold their earlier
    /// statuses.
    replayed_final: HashSet<Txid>,
    progress: Option<Progress>,
    feed: Feed,
    sink: Sink,
    context: Arc<Context>,
}

impl Subscriber {
    pub(super) async fn new(topic: Topic, args: &Args, sink: Sink, context: Arc<Context>) -> Result<Self, RpcError> {
        let filter = filter(topic, args, &context)?;
        // Subscribe before reading the chain, so that no block is missed in between.
        let feed = Feed::new(&filter, &context);
        let progress = Progress::new(args, &context)?;
        if let Some(Progress { next, .. }) = progress {
            let owner = filter.owner();
            context.blocking(move |context| next_block(context, owner.as_ref(), next)).await?;
        }
        Ok(Self { filter: Arc::new(filter), replayed_final: HashSet::new(), progress, feed, sink, context })
    }

    /// Sends notifications until the client unsubscribes or lags, or the node stops.
    pub(super) async fn run(mut self) {
        let ended = self.sink.ended.clone();
        let stop = self.context.stop.clone();
        let error = tokio::select! {
            biased;
            () = ended.cancelled() => return,
            () = stop.cancelled() => RpcError::stopping(),
            Err(error) = self.stream() => error,
        };
        self.sink.fail(&error.naming_blocks(&self.context.view.chain)).await;
    }

    async fn stream(&mut self) -> Result<(), RpcError> {
        self.replay().await?;
        loop {
            match &mut self.feed {
                Feed::All(subscription) => match subscription.next().await {
                    Ok(events) => {
                        for event in events.iter() {
                            self.deliver(event).await?;
                        }
                    }
                    Err(Missed(missed)) => self.bridge_gap(missed).await?,
                },
                Feed::Routed(inbox) => match inbox.next().await {
                    Some((trigger, messages)) if self.advance(trigger).await? => self.send(messages).await?,
                    Some(_) => {}
                    None => self.bridge_gap(1).await?,
                },
            }
            if let (Filter::Finality { wanted: None, .. }, Feed::All(subscription)) = (&*self.filter, &self.feed)
                && subscription.waiting() == 0
                && let Some(pause) = pause(self.context.view.subscribers())
            {
                tokio::time::sleep(pause).await;
            }
        }
    }

    /// Reports the stored blocks, and then the final payments that are in no block, if the subscription has a
    /// start height.
    async fn replay(&mut self) -> Result<(), RpcError> {
        while let Some(Progress { next, .. }) = self.progress {
            self.sink.client.pay_when_able(cost::READ as usize).await;
            let filter = Arc::clone(&self.filter);
            // One read sees one state, so no payment can slip from the pool into a block that is not replayed.
            let read = self.context.blocking(move |context| {
                let block = next_block(context, filter.owner().as_ref(), next)?;
                let pooled = if block.is_none() { filter.select_final(&context.pinned().pool) } else { Vec::new() };
                Ok((block, pooled))
            });
            let (block, pooled) = read.await?;
            let Some((block, txids)) = block else {
                let txids = pooled.iter().filter_map(Notification::payment).map(|(txid, _)| txid).collect();
                self.send(pooled).await?;
                self.replayed_final = txids;
                break;
            };
            let Block { header, transactions, .. } = &block.block;
            let fees = transactions.iter().filter_map(|transfer| transfer.body.fee()).map(Amount::units).sum();
            let event = BlockEvent { block: &block, txids: &txids, fees: Amount(fees) };
            let messages = self.filter.select_block(&event);
            self.send(messages).await?;
            self.progress = Some(Progress { next: header.height.next(), replayed: header.height.next() });
        }
        Ok(())
    }

    /// Continues from stored blocks after lost events, or fails without a start height.
    async fn bridge_gap(&mut self, missed: u64) -> Result<(), RpcError> {
        if self.progress.is_some() { self.replay().await } else { Err(lagged(missed)) }
    }

    /// Moves the subscription's position to an event. Returns `false` if it was already replayed.
    async fn advance(&mut self, trigger: Trigger) -> Result<bool, RpcError> {
        let Some(progress) = &mut self.progress else { return Ok(true) };
        if progress.is_old(trigger, &self.context) {
            return Ok(false);
        }
        if let Trigger::Block(height) = trigger {
            // The events of the block's payments are still to come.
            progress.next = height;
            if self.filter.owner().is_some() {
                self.notify(&answer(ResumeHeight { next: height })?.to_string()).await?;
            }
        }
        Ok(true)
    }

    /// Selects and sends the notifications for an event that was not routed.
    async fn deliver(&mut self, event: &ViewEvent) -> Result<(), RpcError> {
        let Some(trigger) = Trigger::of(event) else { return Ok(()) };
        if !self.advance(trigger).await? {
            return Ok(());
        }
        match self.filter.select_shared(event) {
            Some(notification) if self.replayed_final.is_empty() => self.notify(notification.get()).await,
            _ => self.send(self.filter.select(event)).await,
        }
    }

    async fn send(&mut self, notifications: Vec<Notification>) -> Result<(), RpcError> {
        for notification in notifications {
            match notification.payment() {
                Some((txid, StatusName::Committed)) => _ = self.replayed_final.remove(&txid),
                Some((txid, _)) if self.replayed_final.contains(&txid) => continue,
                _ => {}
            }
            let text = match notification {
                Notification::Block(block) => self.text(&block)?,
                Notification::Movement(mut movement) => {
                    trace_ancestor(&self.context.view, &mut movement.status);
                    self.text(&movement)?
                }
                Notification::Finality(mut finality) => {
                    trace_ancestor(&self.context.view, &mut finality.status);
                    let wants_receipt = matches!(*self.filter, Filter::Finality { receipts: true, .. });
                    self.text(&with_receipt(&self.context, finality, wants_receipt).await?)?
                }
            };
            self.notify(&text).await?;
        }
        Ok(())
    }

    /// Returns a notification as JSON. Only amounts as text need a tree of values, which is slow.
    fn text(&self, notification: &impl Serialize) -> Result<String, RpcError> {
        let Some(schema) = self.sink.text_schema else {
            return serde_json::to_string(notification).map_err(|error| RpcError::internal(error.to_string()));
        };
        let mut tree = answer(notification)?;
        SCHEMAS.add_amount_texts(schema, &mut tree);
        Ok(tree.to_string())
    }

    async fn notify(&self, notification: &str) -> Result<(), RpcError> {
        if self.sink.notify(notification).await { Ok(()) } else { Err(lagged(0)) }
    }
}

/// Returns the time for which a subscriber to all payments lets events gather. With many
/// subscribers, a write to each after every turn would cost more than the payments themselves.
fn pause(subscribers: usize) -> Option<Duration> {
    let pause_ms = subscribers.checked_sub(PROMPT_SUBSCRIBERS_MAX)? as u64 / 2;
    Some(Duration::from_millis(pause_ms.min(SUBSCRIBER_PAUSE_MS_MAX)))
}

fn lagged(missed: u64) -> RpcError {
    let message = "the subscription is closed: the client reads more slowly than events arrive";
    let hint = "subscribe again with `from`, the height of the last block that you received";
    RpcError::new(code::MISC, message, "lagged", hint).with("missed", missed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_subscribers_never_pause_and_many_for_at_most_50_ms() {
        let pauses = [1, 19, 60, 100_000].map(|subscribers| pause(subscribers).map(|pause| pause.as_millis()));
        assert_eq!(pauses, [None, None, Some(20), Some(50)]);
    }
}
