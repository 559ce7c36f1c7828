//! Calls about the transactions of addresses.

use super::client::Call;
use super::{Client, Each, History, RpcFailure, View};
use serde::Deserialize;
use serde_json::json;
use timecoin_api::Position;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::validator::Height;

const HISTORY: &str = "getaddresshistory";
/// Maximum number of addresses in one call.
pub(crate) const ADDRESSES_PER_CALL: usize = 100;
/// Length of the prefixes by which `getactivity` names addresses, in bytes.
const PREFIX_BYTES: usize = 4;
/// Maximum number of prefixes that a node lists.
const PREFIXES_MAX: usize = 200_000;

/// Returns the number by which `getactivity` names the owner that begins with these bytes.
pub(crate) fn prefix(owner: &[u8]) -> u64 {
    u32::from_be_bytes(owner.first_chunk::<PREFIX_BYTES>().copied().unwrap_or_default()).into()
}

/// The last block of the state that an answer was read from.
#[derive(Clone, Copy, Debug, Deserialize)]
pub(crate) struct Tip {
    pub(crate) genesis_hash: GenesisHash,
    pub(crate) height: u64,
    pub(crate) time_ms: u64,
    /// The money of the addresses after that block, with bonds.
    pub(crate) total: Option<u64>,
}

impl Tip {
    /// Returns the tip of a list without addresses.
    pub(crate) const fn of(View { info, .. }: &View) -> Self {
        Self { genesis_hash: info.genesis_hash, height: info.blocks.0, time_ms: info.time_ms, total: Some(0) }
    }

    /// Returns the state of an answer's node, as far as the answer shows it.
    pub(crate) fn view(self, mut view: View) -> View {
        view.info.genesis_hash = self.genesis_hash;
        view.info.blocks = Height(self.height);
        view.info.time_ms = view.info.time_ms.min(self.time_ms);
        view
    }
}

/// The request for one page of a history.
pub(crate) struct PageRequest<'a> {
    pub(crate) addresses: &'a [String],
    pub(crate) limit: usize,
    pub(crate) before: Option<Position>,
    /// The memo of interest, or empty for all.
    pub(crate) memo: &'a [u8],
    pub(crate) wants_total: bool,
    /// Number of the newest transactions that are in no block.
    pub(crate) pool_limit: Option<usize>,
}

impl PageRequest<'_> {
    fn call(&self) -> Call {
        let addresses = if let [only] = self.addresses { json!(only) } else { json!(self.addresses) };
        let memo = json!((!self.memo.is_empty()).then(|| hex::encode(self.memo)));
        (HISTORY, json!([addresses, self.limit, self.before, memo, true, self.wants_total, self.pool_limit]))
    }
}

impl Client {
    /// Returns all slashings, or `None` if the node refuses, as a gateway may that allows only some methods.
    pub(crate) async fn slashed_stake(&self) -> Result<Option<timecoin_api::SlashedStake>, RpcFailure> {
        match self.ask("getslashedstake", json!([])).await {
            Err(failure) if failure.may_lack_method() => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Returns the sorted [`prefix`] of all addresses with a transaction in the pool, or from the block `from` on. Returns `None`
    /// if there are over `limit`, or the node cannot tell.
    pub(crate) async fn activity(&self, from: u64, limit: usize) -> Result<Option<(View, Tip, Vec<u64>)>, RpcFailure> {
        let (view, mut answers) = match self.batch(vec![("getactivity", json!([from, limit.min(PREFIXES_MAX)]))]).await
        {
            Err(failure) if failure.may_lack_method() => return Ok(None),
            answers => answers?,
        };
        Ok(answers.pop().filter(|answer| answer.field("complete") == Some(true)).and_then(|answer| {
            let bytes = hex::decode(answer.field::<String>("prefixes")?).ok()?;
            let mut prefixes: Vec<u64> = bytes.chunks(PREFIX_BYTES).map(prefix).collect();
            prefixes.sort_unstable();
            Some((view, answer.field("tip")?, prefixes))
        }))
    }

    /// Returns pages of histories from one batch.
    pub(crate) async fn history_pages(
        &self,
        requests: Vec<PageRequest<'_>>,
    ) -> Result<(View, Each<History>), RpcFailure> {
        let (view, answers) = self.batch(requests.iter().map(PageRequest::call).collect()).await?;
        Ok((view, answers.into_iter().map(|answer| answer.of_present_node()?.parse()).collect()))
    }
}
