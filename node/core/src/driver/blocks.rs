//! Answers requests for blocks and snapshots from storage, without the driver.

use crate::network::{Command, InboundId};
use crate::view::View;
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::bounds::{ANSWER_BLOCKS_BYTES, REQUEST_BLOCKS_MAX};
use timecoin_protocol::codec::{encode, encoded_len};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{BlocksRequest, Response, SnapshotRequest};
use tokio::sync::{Semaphore, mpsc};
use tokio_util::task::TaskTracker;

/// Maximum number of block requests served concurrently. Further ones are refused.
const BLOCK_READS_MAX: usize = 4;

/// Serves blocks and snapshots to peers, with bounded concurrency.
#[derive(Clone, Debug)]
pub struct BlockServer {
    view: Arc<View>,
    commands: mpsc::Sender<Command>,
    permits: Arc<Semaphore>,
    tasks: TaskTracker,
}

impl BlockServer {
    /// Creates a server for the blocks in `view`. Its reads are tracked by `tasks`.
    #[must_use]
    pub fn new(view: Arc<View>, commands: mpsc::Sender<Command>, tasks: TaskTracker) -> Self {
        Self { view, commands, permits: Arc::new(Semaphore::new(BLOCK_READS_MAX)), tasks }
    }

    /// Answers a request for blocks.
    pub fn serve(&self, id: InboundId, request: BlocksRequest) {
        self.answer(id, move |view| Some(response(request, |height| view.chain.block(height).ok().flatten())));
    }

    /// Answers a request for a piece of a snapshot (D-21).
    pub(crate) fn serve_snapshot(&self, id: InboundId, request: SnapshotRequest) {
        self.answer(id, move |view| {
            let answer = view.snapshots.answer(request);
            if answer.is_none() && request == SnapshotRequest::Latest {
                // There is no snapshot to offer. Have one written, for the peer's next attempt (D-21).
                view.catch_up.snapshot_wanted.notify_one();
            }
            answer
        });
    }

    /// Answers on a blocking thread. Refuses if the server is busy or has no data.
    fn answer(&self, id: InboundId, read: impl FnOnce(&View) -> Option<Vec<u8>> + Send + 'static) {
        let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() else {
            self.view.overload.requests.count();
            return self.send(Command::Refuse(id));
        };
        let server = self.clone();
        self.tasks.spawn_blocking(move || {
            let body = read(&server.view);
            // The answer lets the peer's next request in, which could be refused if we still held the permit.
            drop(permit);
            server.send(body.map_or(Command::Refuse(id), |body| Command::Respond(id, body)));
        });
    }

    fn send(&self, command: Command) {
        if self.commands.try_send(command).is_err() {
            self.view.overload.commands.count();
        }
    }
}

/// Returns a response with as many consecutive blocks as are intact and fit. The first block always
/// fits (N-5), and one that changes the rules is the last (N-25).
fn response(request: BlocksRequest, block: impl Fn(Height) -> Option<Arc<CommittedBlock>>) -> Vec<u8> {
    let count = usize::try_from(request.count).unwrap_or(usize::MAX).min(REQUEST_BLOCKS_MAX);
    let mut blocks: Vec<Arc<CommittedBlock>> = Vec::new();
    let mut height = request.from;
    let mut bytes = 0_usize;
    let rules_after = |committed: &CommittedBlock| RuleSet::after(&committed.block.coinbase);
    // End the response after a block that changes the consensus rules. A peer that runs an older release may be unable
    // to decode the blocks after it. That peer would drop the whole response, and never learn that it must upgrade.
    let changes_rules = |last: &Arc<CommittedBlock>| {
        let header = &last.block.header;
        let parent = || block(Height(header.height.0.saturating_sub(1)));
        header.closes_epoch() && parent().is_none_or(|parent| rules_after(&parent) != rules_after(last))
    };
    // Height 0 is the genesis description, which is not a block.
    while blocks.len() < count
        && !blocks.last().is_some_and(changes_rules)
        && height.0 > 0
        && let Some(block) = block(height)
    {
        bytes = bytes.saturating_add(encoded_len(&*block));
        if bytes > ANSWER_BLOCKS_BYTES && !blocks.is_empty() {
            break;
        }
        height = height.next();
        blocks.push(block);
    }
    encode(&Response::Blocks(blocks))
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::block::{Block, Closing, Commit, Header};
    use timecoin_protocol::hash::{BlockHash, Hash};
    use timecoin_protocol::transaction::TransactionBody;
    use timecoin_protocol::validator::Round;
    use timecoin_protocol::wire::RequestKind;

    /// Returns a block of a chain on which every third closes an epoch, and the sixth changes the rules.
    fn block(height: Height) -> Option<Arc<CommittedBlock>> {
        let closing = Hash([u8::from(height.0.is_multiple_of(3)); 32]);
        let header = Header { closing, ..timecoin_testkit::header(BlockHash([0; 32]), height) };
        let rules: u32 = if height.0 < 6 { 3 } else { 4 };
        let memo = [&height.0.to_le_bytes()[..], &rules.to_le_bytes()].concat();
        let coinbase = TransactionBody { inputs: Vec::new(), outputs: Vec::new(), memo, signers: Vec::new() };
        let commit = Commit { height, round: Round(0), block: header.hash(), signatures: Vec::new() };
        let closing = Closing::default();
        let block =
            Block { header, parent_commit: None, coinbase, transactions: Vec::new(), closing, listed: Vec::new() };
        (1..=12).contains(&height.0).then(|| Arc::new(CommittedBlock { block, commit }))
    }

    #[test]
    fn a_response_ends_with_the_block_that_changes_the_rules_n_25() {
        for (from, count) in [(1, 6), (6, 1), (7, 6)] {
            let bytes = response(BlocksRequest { from: Height(from), count: 100 }, block);
            let Ok(Response::Blocks(blocks)) = Response::decode(RequestKind::Blocks, &bytes) else { panic!("{from}") };
            assert_eq!(blocks.len(), count, "from {from}");
        }
    }
}
