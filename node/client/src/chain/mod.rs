//! A light client: asks nodes for receipts and believes only those that it has checked.
//!
//! Trust begins at a genesis hash or a checkpoint and follows the validator set from there (T-5).
//! A node can withhold a payment, but it cannot invent or change one.
//!
//! A proof has two parts, so that its cost does not depend on the network's age. [`receipts`] fetches a *short
//! receipt*, which ties a payment to one header. [`headers`] shows that this header is on the chain, usually without
//! a call, because the validators that the wallet already trusts have signed it. Only a receipt for somebody else
//! needs the whole path from genesis. A path from the wallet's last header would fail at every node that has pruned
//! that block, as it may after two hours.
//!
//! | file | job |
//! |---|---|
//! | `connect`, `headers`, `receipts` | trust and proofs |
//! | `balance`, `balance_cache` | the money of addresses, in the node's word |
//! | `used_addresses` | the search for the addresses that a wallet has handed out |
//! | `history/` | past payments |
//! | `invoice`, `watch/` | the payments of a request, and each new one |
//! | `ids` | the spenders of id coins |
//! | `sending` | a signed transaction, until its outcome is proven |
//! | `halt_forecast` | bonds and withdrawals that would halt the chain |

pub(crate) mod balance;
pub(crate) mod balance_cache;
mod connect;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod halt_forecast;
mod headers;
pub mod history;
pub(crate) mod ids;
pub(crate) mod invoice;
mod receipts;
pub(crate) mod sending;
pub(crate) mod used_addresses;
pub mod watch;

pub(crate) use connect::TRUST_FILE;
pub use connect::Trust;

use crate::chain::history::Cutoffs;
use crate::host::Host;
use crate::rpc::unproven::{Network, network};
use crate::rpc::{Presence, View};
use crate::safeguard::{Safeguard, is_removed};
use crate::{Address, Cause, Client, Error, RpcFailure};
use std::fmt::Display;
use std::sync::Mutex;
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::receipt::{Proven, Receipt};
use timecoin_protocol::transaction::{Transaction, TransactionBody};
use timecoin_protocol::trust::{Checkpoint, SignedHeader, TrustedSet};

/// Age of its last block, beyond four block intervals, from which a node lags. It allows for clocks
/// that differ.
const LAG_MS_MAX: u64 = 120_000;

/// A final transaction, and the facts of its proof.
pub(crate) type Final = (TransactionBody, Proven);

/// A receipt that was checked on this machine.
#[derive(Clone, Debug)]
pub struct Proof {
    /// The receipt, with the description of its network if that fits.
    pub receipt: Receipt,
    /// The facts that the receipt proves.
    pub proven: Proven,
    /// The block that other readers of the receipt must know, unless it begins at genesis.
    pub checkpoint: Option<Checkpoint>,
}

/// A network, reached through nodes that need not be honest.
#[derive(Debug)]
pub struct Chain {
    client: Client,
    genesis: Genesis,
    network: Network,
    trust: Trust,
    first: TrustedSet,
    latest: Mutex<Option<SignedHeader>>,
    /// Sets that were proven on the way to other headers. Those of a testnet can vouch for old payments.
    passed: Mutex<Vec<TrustedSet>>,
    /// The checked path from genesis of the last receipt that was fetched for others.
    issued_path: Mutex<Vec<SignedHeader>>,
    /// The network that the trust file remembered before.
    pub(crate) before: Option<GenesisHash>,
    pub(crate) cutoffs: Cutoffs,
}

impl Chain {
    /// Returns the connection. Its answers are not checked.
    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// Returns a second connection with this one's knowledge, without a call.
    pub(crate) fn duplicate(&self) -> Self {
        Self {
            client: self.client.clone(),
            genesis: self.genesis.clone(),
            network: self.network,
            trust: self.trust.clone(),
            first: self.first.clone(),
            latest: Mutex::new(self.latest()),
            passed: Mutex::default(),
            issued_path: Mutex::default(),
            before: self.before,
            cutoffs: self.cutoffs.clone(),
        }
    }

    /// Returns a second connection that leaves the present node only if that fails, and not for its rate limit.
    pub(crate) fn patient(&self) -> Self {
        let mut chain = self.duplicate();
        chain.client.is_patient = true;
        chain
    }

    pub(crate) fn host(&self) -> &dyn Host {
        self.client.host()
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.host().now_ms()
    }

    /// Returns the description of the network.
    pub const fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    /// Returns the network's identity, and the height that the node claimed when connecting.
    pub const fn network(&self) -> &Network {
        &self.network
    }

    /// Returns the address of an owner on this network.
    pub fn address(&self, owner: &Owner) -> String {
        address_text(owner, self.network.kind)
    }

    pub(crate) fn addresses(&self, owners: &[Owner]) -> Vec<String> {
        owners.iter().map(|owner| self.address(owner)).collect()
    }

    /// Returns the owner of a parsed address.
    ///
    /// # Errors
    /// The address is for another kind of network.
    pub fn owner(&self, address: (Owner, NetworkKind)) -> Result<Owner, Error> {
        Address::from(address).on(self.network.kind)
    }

    /// Returns the content of a transaction, which its txid authenticates. It need not be final.
    pub(crate) async fn body(&self, txid: Txid) -> Result<TransactionBody, Error> {
        self.checked_body(txid, &self.client.transaction(txid).await?)
    }

    /// Asks for the contents of several transactions at once. Returns them in order.
    pub(crate) async fn bodies(
        &self,
        txids: &[Txid],
        presence: Presence,
    ) -> Result<Vec<Result<TransactionBody, Error>>, Error> {
        let answers = self.client.transactions(txids, presence).await?;
        Ok(txids.iter().zip(answers).map(|(txid, answer)| self.checked_body(*txid, &answer?)).collect())
    }

    fn checked_body(&self, txid: Txid, found: &Transaction) -> Result<TransactionBody, Error> {
        if found.txid() != txid {
            return Err(self.unproven(format!("it sent another transaction than {txid}")));
        }
        Ok(found.body.clone())
    }

    /// Follows the validators up to the node's latest block. Every proof does so too; an idle
    /// program on a mainnet calls this well within the unbonding time.
    ///
    /// # Errors
    /// The node does not answer, or fails to prove its block.
    pub async fn refresh(&self) -> Result<(), Error> {
        self.reach(network(&self.client).await?.blocks).await
    }

    /// Proves that the chain has reached a height, and follows the validators up to there.
    pub(crate) async fn reach(&self, height: u64) -> Result<(), Error> {
        if height <= self.trusted().height.0 {
            return Ok(());
        }
        // Every block has a coinbase, and its receipt leads over blocks that the node has pruned.
        self.prove(self.client.coinbase(height).await?).await?;
        if height <= self.trusted().height.0 {
            Ok(())
        } else {
            Err(self.unproven(format!("block {height} is missing")))
        }
    }

    /// Fails if the trusted validators are too old to prove anything (T-1).
    pub(crate) fn ensure_current(&self) -> Result<(), Error> {
        let mut trusted = self.trusted();
        // After a long halt, an old block is made a checkpoint with a later time (T-3).
        let renewed = self.trust.checkpoints.iter().filter(|checkpoint| checkpoint.height == trusted.height);
        trusted.time_ms = renewed.map(|checkpoint| checkpoint.time_ms).fold(trusted.time_ms, u64::max);
        let is_current =
            self.network.kind != NetworkKind::Mainnet || trusted.is_trusted(&self.genesis.params, self.now_ms());
        if is_current { Ok(()) } else { Err(Error::TrustExpired) }
    }

    /// Fails if an answer is from another network: a node may be replaced, or the next one be wrong.
    pub(crate) fn ensure_same_network(&self, view: &View) -> Result<(), RpcFailure> {
        let found = view.info.genesis_hash;
        if found == self.network.genesis_hash || is_removed(Safeguard::ProgressNetwork) {
            return Ok(());
        }
        let why = format!("it is on another network, {found}");
        Err(RpcFailure::Unusable { url: self.client.distrust(), why, cause: Cause::NetworkReplaced })
    }

    /// Returns the greatest age of a node's last block with which it does not lag, in milliseconds.
    pub(crate) const fn tip_age_ms_max(&self) -> u64 {
        self.genesis.params.block_interval_ms.saturating_mul(4).saturating_add(LAG_MS_MAX)
    }

    /// Fails if a node is behind the network, so that it does not know the latest payments.
    pub(crate) fn ensure_recent(&self, view: &View) -> Result<(), Error> {
        let info = &view.info;
        let lags = info.initialblockdownload || self.now_ms().saturating_sub(info.time_ms) > self.tip_age_ms_max();
        if lags && !is_removed(Safeguard::LaggingNode) {
            return Err(view.behind());
        }
        Ok(())
    }

    /// Turns a refusal into [`Error::MissingBlocks`] if the node says that it lacks old blocks.
    pub(crate) fn naming_blocks(&self, error: Error) -> Error {
        let Error::Rpc(RpcFailure::Refused(rejection)) = &error else { return error };
        let below = rejection.missing_below();
        let gap = rejection.last_gap();
        below.map_or(error, |below| Error::MissingBlocks { url: self.client.url().to_owned(), below, gap })
    }

    /// Blames the present node, and turns to the next one.
    pub(crate) fn unproven(&self, why: impl Display) -> Error {
        Error::Unproven { url: self.client.distrust(), why: why.to_string(), is_at_checkpoint: false }
    }
}
