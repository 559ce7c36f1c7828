//! A light client: asks nodes for receipts and believes only those that it has checked.
//!
//! Trust begins at a genesis hash or a checkpoint and follows the validator set from there (T-5).
//! A node can withhold a payment, but it cannot invent or change one.

mod connect;

pub(crate) use connect::TRUST_FILE;
pub use connect::Trust;

use crate::account::{Network, network};
use crate::client::{Answer, View};
use crate::history::Cutoffs;
use crate::host::Host;
use crate::safeguard::{Safeguard, is_removed};
use crate::{Address, Client, Error, RpcFailure};
use serde_json::json;
use std::fmt::Display;
use std::sync::{Arc, Mutex, PoisonError};
use timecoin_api as api;
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::block::Header;
use timecoin_protocol::bounds::RECEIPT_BYTES_MAX;
use timecoin_protocol::codec::{Decode, Encode, decode_file};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::receipt::{Link, Proven, Receipt, ReceiptNetwork};
use timecoin_protocol::transaction::{Transaction, TransactionBody};
use timecoin_protocol::trust::{Checkpoint, SignedHeader, TrustError, TrustedSet};
use timecoin_protocol::validator::{Epoch, Height};

/// Number of headers that one call asks for.
const HEADERS_PER_CALL: u64 = 1_000;
/// Age of its last block, beyond four block intervals, from which a node lags. It allows for clocks
/// that differ.
const LAG_MS_MAX: u64 = 120_000;

/// Start of the reason why a node that has changed its network counts as unreachable.
pub(crate) const REPLACED: &str = "it is on another network";

/// A final transaction, and the facts of its proof.
pub(crate) type Final = (TransactionBody, Proven);

/// A receipt that was checked on this machine.
#[derive(Clone, Debug)]
pub struct Proof {
    /// The receipt, with the description of its network.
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
    /// The network that the trust file remembered before.
    pub(crate) before: Option<GenesisHash>,
    pub(crate) cutoffs: Cutoffs,
}

/// Decodes canonical bytes in hexadecimal.
pub(crate) fn from_hex<T: Encode + Decode<()>>(text: &str) -> Option<T> {
    decode_file(&hex::decode(text).ok()?, RECEIPT_BYTES_MAX).ok()
}

/// Decodes canonical bytes in the answer to `method`.
fn decoded<T: Encode + Decode<()>>(method: &'static str, hex: &str) -> Result<T, RpcFailure> {
    from_hex(hex).ok_or(RpcFailure::Answer { method, what: "an encoded record" })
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
            before: self.before,
            cutoffs: self.cutoffs.clone(),
        }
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

    /// Returns the owner of a parsed address.
    ///
    /// # Errors
    /// The address is for another kind of network.
    pub fn owner(&self, address: (Owner, NetworkKind)) -> Result<Owner, Error> {
        Address::from(address).on(self.network.kind)
    }

    /// Fetches and checks a receipt that can be handed to others. It begins at the block of height
    /// `checkpoint` if that is given.
    ///
    /// # Errors
    /// The node has no receipt, or [`Error::Unproven`] if its receipt does not prove this payment.
    pub async fn receipt(&self, txid: Txid, checkpoint: Option<u64>) -> Result<Proof, Error> {
        let (receipt, proven) = self.fetch(txid, checkpoint).await?;
        self.proof_for_others(receipt, proven, checkpoint).await
    }

    /// Completes a receipt that has passed [`check`](Self::check), so that it can be handed to others.
    pub(crate) async fn proof_for_others(
        &self,
        mut receipt: Receipt,
        proven: Proven,
        checkpoint: Option<u64>,
    ) -> Result<Proof, Error> {
        let is_anchored = checkpoint.map_or(self.network.kind == NetworkKind::Mainnet, |height| height > 0);
        let anchor = receipt.path.get(..1).filter(|_| is_anchored).and_then(|path| self.last_of(path));
        if let Some(anchor) = &anchor {
            self.confirm(anchor).await?;
        }
        let checkpoint = anchor.map(|anchor| Checkpoint::of_header(&anchor.header));
        // The payment is proven. Other readers also need the headers before the last one intact.
        receipt.check(&self.genesis, checkpoint.as_slice(), 0).map_err(|error| self.unproven(error))?;
        receipt.network = ReceiptNetwork::Description(self.genesis.clone());
        Ok(Proof { receipt, proven, checkpoint })
    }

    /// Returns a payment once its finality is proven.
    pub(crate) async fn prove(&self, txid: Txid) -> Result<Final, Error> {
        self.fetch(txid, None).await.map(|(receipt, proven)| (receipt.payment, proven))
    }

    /// Asks for the proofs of several payments at once. Returns them in order.
    pub(crate) async fn prove_all(&self, txids: &[Txid]) -> Result<Vec<Result<Final, Error>>, Error> {
        let mut proofs = Vec::new();
        for (txid, answer) in txids.iter().zip(self.ask_about("getreceipt", txids).await?) {
            proofs.push(match answer.parse::<api::Receipt>() {
                Ok(answer) => {
                    self.check(*txid, &answer.receipt).await.map(|(receipt, proven)| (receipt.payment, proven))
                }
                Err(failure) => Err(failure.into()),
            });
        }
        Ok(proofs)
    }

    /// Calls a method with the parameters `txid, false` for each transaction.
    async fn ask_about(&self, method: &'static str, txids: &[Txid]) -> Result<Vec<Answer>, RpcFailure> {
        if txids.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.client.batch(txids.iter().map(|txid| (method, json!([txid, false]))).collect()).await?.1)
    }

    async fn fetch(&self, txid: Txid, checkpoint: Option<u64>) -> Result<(Receipt, Proven), Error> {
        let answer: api::Receipt = self.client.ask("getreceipt", json!([txid, false, checkpoint])).await?;
        self.check(txid, &answer.receipt).await
    }

    /// Checks the text of a receipt. Usually only its last header has to be verified.
    pub(crate) async fn check(&self, txid: Txid, text: &str) -> Result<(Receipt, Proven), Error> {
        let receipt = Receipt::parse(text).map_err(|error| self.unproven(error))?;
        if receipt.payment.txid() != txid {
            return Err(self.unproven(format!("the receipt is of another payment than {txid}")));
        }
        if receipt.network.hash() != self.network.genesis_hash {
            return Err(self.unproven("the receipt is of another network"));
        }
        let (mut short, mut known) = (receipt.clone(), None);
        if let Some(last) = self.last_of(&receipt.path) {
            if !self.vouches_for(&last) && receipt.check(&self.genesis, &self.trust.checkpoints, self.now_ms()).is_err()
            {
                self.confirm(&last).await?;
            }
            self.remember(&last).await?;
            known = Some(Checkpoint::of_header(&last.header));
            short.path =
                vec![Link { header: last.header, commit: last.commit, next_validators: Some(last.next_validators) }];
        }
        let proven =
            short.check(&self.genesis, known.as_slice(), self.now_ms()).map_err(|error| self.unproven(error))?;
        Ok((receipt, proven))
    }

    /// Returns the content of a transaction, which its txid authenticates. It need not be final.
    pub(crate) async fn body(&self, txid: Txid) -> Result<TransactionBody, Error> {
        self.parse_body(txid, self.client.ask("getrawtransaction", json!([txid])).await?)
    }

    /// Asks for the contents of several transactions at once. Returns them in order.
    pub(crate) async fn bodies(&self, txids: &[Txid]) -> Result<Vec<Result<TransactionBody, Error>>, Error> {
        let answers = self.ask_about("getrawtransaction", txids).await?;
        Ok(txids.iter().zip(answers).map(|(txid, answer)| self.parse_body(*txid, answer.parse()?)).collect())
    }

    fn parse_body(&self, txid: Txid, hex: String) -> Result<TransactionBody, Error> {
        let found: Transaction = decoded("getrawtransaction", &hex)?;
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
        let block = self.client.call("getblock", json!([height, 1])).await?;
        let coinbase = block.pointer("/tx/0").and_then(crate::json::read);
        self.prove(coinbase.ok_or(RpcFailure::Answer { method: "getblock", what: "the coinbase" })?).await?;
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
        Err(RpcFailure::Unreachable { url: self.client.distrust(), why: format!("{REPLACED}, {found}") })
    }

    /// Fails if a node is behind the network, so that it does not know the latest payments.
    pub(crate) fn ensure_recent(&self, View { url, info }: &View) -> Result<(), Error> {
        let age_ms_max = self.genesis.params.block_interval_ms.saturating_mul(4).saturating_add(LAG_MS_MAX);
        let lags = info.initialblockdownload || self.now_ms().saturating_sub(info.time_ms) > age_ms_max;
        if lags && !is_removed(Safeguard::LaggingNode) {
            return Err(Error::Behind { url: url.clone(), height: info.blocks.0, time_ms: info.time_ms });
        }
        Ok(())
    }

    /// Turns a refusal into [`Error::MissingBlocks`] if the node says that it lacks old blocks.
    pub(crate) fn naming_blocks(&self, error: Error) -> Error {
        let Error::Rpc(RpcFailure::Refused(rejection)) = &error else { return error };
        let (below, gap) = (rejection.missing_below(), rejection.last_gap());
        below.map_or(error, |below| Error::MissingBlocks { url: self.client.url().to_owned(), below, gap })
    }

    /// Blames the present node, and turns to the next one.
    pub(crate) fn unproven(&self, why: impl Display) -> Error {
        Error::Unproven { url: self.client.distrust(), why: why.to_string() }
    }

    fn latest(&self) -> Option<SignedHeader> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn trusted(&self) -> TrustedSet {
        self.latest().map_or_else(|| self.first.clone(), |latest| latest.names())
    }

    fn follow(&self, trusted: &TrustedSet, signed: &SignedHeader) -> Result<TrustedSet, TrustError> {
        // Without a time a quorum of the set must have signed. Callers check the set's age.
        trusted.follow(signed, &self.network.genesis_hash, &self.genesis.params, None)
    }

    fn last_of(&self, path: &[Link]) -> Option<SignedHeader> {
        let Link { header, commit, .. } = path.last()?.clone();
        let named = path.iter().rev().find_map(|link| link.next_validators.as_ref());
        Some(SignedHeader { header, commit, next_validators: Arc::clone(named.unwrap_or(&self.first.validators)) })
    }

    /// Returns whether a header is the latest known one, or a quorum of the trusted set signed it.
    fn vouches_for(&self, signed: &SignedHeader) -> bool {
        if self.latest().is_some_and(|latest| latest.header == signed.header) {
            return true;
        }
        // The argument for T-5 holds for older headers too: a validator that is still bonded and
        // honest signed the block, so it names its true validators, and their quorum decided it.
        let mut trusted = TrustedSet { height: Height(0), time_ms: 0, ..self.trusted() };
        if signed.header.epoch < trusted.epoch {
            if signed.header.epoch == Epoch(0) && trusted.validators != self.first.validators {
                return false;
            }
            trusted.epoch = Epoch(0);
        }
        self.ensure_current().is_ok() && self.follow(&trusted, signed).is_ok()
    }

    /// Proves that a header is on the chain, fetching the headers between it and the trusted set.
    async fn confirm(&self, wanted: &SignedHeader) -> Result<(), Error> {
        let mut next = wanted.clone();
        while !self.vouches_for(wanted) {
            if let Some(latest) = self.latest().filter(|latest| latest.header.height >= wanted.header.height) {
                return self.confirm_ancestor(&wanted.header, &latest.header).await;
            }
            self.ensure_current()?;
            let trusted = self.trusted();
            let (low, high) = (trusted.height.0, next.header.height.0);
            let has_gap = high.saturating_sub(low) > 1;
            next = match self.follow(&trusted, &next) {
                Ok(_) => self.remember(&next).await.map(|()| wanted.clone())?,
                Err(TrustError::ClosesLaterEpoch) if has_gap && next == *wanted => {
                    self.header(Height(high - 1)).await?
                }
                Err(TrustError::ClosesLaterEpoch | TrustError::TooFewTrusted { .. }) if has_gap => {
                    self.header(Height(low.midpoint(high))).await?
                }
                // Another task has followed the chain meanwhile.
                Err(TrustError::NotNewer) if high <= low && next != *wanted => wanted.clone(),
                Err(error) => return Err(self.unproven(error)),
            };
        }
        Ok(())
    }

    /// Proves an old header by the parent hashes that lead down to it from a trusted one (T-6).
    async fn confirm_ancestor(&self, old: &Header, latest: &Header) -> Result<(), Error> {
        let (method, broken) = ("getheaders", || self.unproven("its block is not on the trusted chain"));
        let (mut height, mut hash) = (old.height.0, old.hash());
        while height < latest.height.0 {
            let count = HEADERS_PER_CALL.min(latest.height.0 - height);
            let page: Vec<api::SignedHeader> = self.client.ask(method, json!([height + 1, count])).await?;
            for entry in Some(page).filter(|page| !page.is_empty()).ok_or_else(broken)? {
                let header: Header = decoded(method, &entry.header)?;
                if header.parent != hash {
                    return Err(broken());
                }
                (height, hash) = (height + 1, header.hash());
            }
            // Trusted validators may have signed a block on the way, which saves the rest of it.
            let reached = self.header(Height(height)).await?;
            if reached.header.hash() == hash && self.vouches_for(&reached) {
                return Ok(());
            }
        }
        if hash == latest.hash() { Ok(()) } else { Err(broken()) }
    }

    /// Fetches a header with its commit and validators. Signatures are not checked.
    async fn header(&self, height: Height) -> Result<SignedHeader, Error> {
        let [entry]: [api::SignedHeader; 1] = self.client.ask("getheaders", json!([height, 1])).await?;
        let set: api::Validators = self.client.ask("getvalidators", json!([height.next()])).await?;
        let signed = SignedHeader {
            header: decoded("getheaders", &entry.header)?,
            commit: decoded("getheaders", &entry.commit)?,
            next_validators: decoded("getvalidators", &set.hex)?,
        };
        if signed.header.height == height { Ok(signed) } else { Err(self.unproven("it sent another header")) }
    }

    /// Trusts the validators that a proven header names, if it is the newest one.
    async fn remember(&self, signed: &SignedHeader) -> Result<(), Error> {
        signed.checked_names().map_err(|error| self.unproven(error))?;
        let before = {
            let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
            if latest.as_ref().is_some_and(|latest| latest.header.height >= signed.header.height) {
                return Ok(());
            }
            latest.replace(signed.clone())
        };
        // Validators change only between epochs, so one write per epoch is enough.
        if before.is_some_and(|before| before.header.next_epoch() == signed.header.next_epoch()) {
            return Ok(());
        }
        self.save(Some(signed)).await
    }
}
