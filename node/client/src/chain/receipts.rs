//! Fetches and checks receipts: short ones for this client, and whole ones for others (`SPEC.md` T-7).

use super::{Chain, Final, Proof};
use crate::locks::locked;
use crate::rpc::unproven::network;
use crate::rpc::{Each, Presence, Refusal};
use crate::{Error, RpcFailure};
use std::sync::Arc;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::{Link, Proven, Receipt, ReceiptError};
use timecoin_protocol::trust::{Checkpoint, SignedHeader};

impl Chain {
    /// Blames the present node for a receipt that has failed its check, and turns to the next one.
    fn bad_receipt(&self, error: &ReceiptError) -> Error {
        let is_at_checkpoint = matches!(error, ReceiptError::OtherHistory(_));
        Error::Unproven { url: self.client.distrust(), why: error.to_string(), is_at_checkpoint }
    }

    /// Fetches and checks a receipt that can be handed to others. It begins at the block of height
    /// `checkpoint` if that is given. One that would be too long begins at its own block instead, which
    /// [`Proof::checkpoint`] then names.
    ///
    /// # Errors
    /// The node has no receipt, or [`Error::Unproven`] if its receipt does not prove this payment.
    pub async fn receipt(&self, txid: Txid, checkpoint: Option<u64>) -> Result<Proof, Error> {
        self.receipt_with(txid, checkpoint, Presence::Expected).await
    }

    /// Returns the result of [`receipt`](Self::receipt), and waits for a node that lags only if the payment is expected.
    pub(crate) async fn receipt_with(
        &self,
        txid: Txid,
        checkpoint: Option<u64>,
        presence: Presence,
    ) -> Result<Proof, Error> {
        let answer = self.client.receipt(txid, checkpoint, presence).await;
        self.proof_for_others(txid, answer, checkpoint).await
    }

    /// Asks for the receipts of several payments at once, for [`finish_receipt`](Self::finish_receipt).
    pub(crate) async fn prefetch_receipts(
        &self,
        txids: &[Txid],
        checkpoint: Option<u64>,
    ) -> Result<Each<String>, RpcFailure> {
        if self.is_anchored(checkpoint) {
            self.client.receipts(txids, checkpoint).await
        } else {
            self.client.short_receipts(txids, Presence::Expected).await
        }
    }

    /// Turns a prefetched answer into the result of [`receipt`](Self::receipt). The path from genesis is fetched only
    /// if that of the last receipt does not lead to this payment.
    pub(crate) async fn finish_receipt(
        &self,
        txid: Txid,
        answer: Result<String, RpcFailure>,
        checkpoint: Option<u64>,
    ) -> Result<Proof, Error> {
        if self.is_anchored(checkpoint) {
            return self.proof_for_others(txid, answer, checkpoint).await;
        }
        let (short, proven) = self.check_answer(txid, answer, &mut None).await?;
        match self.with_issued_path(short) {
            Some(receipt) => Ok(Proof { receipt, proven, checkpoint: None }),
            None => self.receipt(txid, checkpoint).await,
        }
    }

    /// Returns whether a receipt that is asked for with `checkpoint` begins after genesis.
    fn is_anchored(&self, checkpoint: Option<u64>) -> bool {
        checkpoint.map_or(self.network.kind == NetworkKind::Mainnet, |height| height > 0)
    }

    /// Checks a receipt as its other readers will.
    async fn proof_for_others(
        &self,
        txid: Txid,
        answer: Result<String, RpcFailure>,
        mut checkpoint: Option<u64>,
    ) -> Result<Proof, Error> {
        let (mut receipt, proven) = self.check_answer(txid, answer, &mut checkpoint).await?;
        let path = self.headers_of(&receipt);
        let anchor = if self.is_anchored(checkpoint) { path.first() } else { None };
        if let Some(anchor) = anchor {
            self.confirm(anchor).await?;
        }
        let checkpoint = anchor.map(|anchor| Checkpoint::of_header(&anchor.header));
        // The payment is proven. Other readers also need the headers before the last one intact.
        receipt.check(&self.genesis, checkpoint.as_slice(), 0).map_err(|error| self.bad_receipt(&error))?;
        if checkpoint.is_none() {
            *locked(&self.issued_path) = path;
        }
        receipt.describe(&self.genesis);
        Ok(Proof { receipt, proven, checkpoint })
    }

    /// Makes a checked receipt begin at genesis, if the last issued path leads to its headers and the result fits.
    fn with_issued_path(&self, short: Receipt) -> Option<Receipt> {
        let headers = self.headers_of(&short);
        // Before the header of the proof may stand its parent. That is out of reach if it closes an epoch (T-5).
        let without_parent = headers.get(1..).filter(|rest| !rest.is_empty());
        let path = self.issued_path_to(&headers).or_else(|| self.issued_path_to(without_parent?))?;
        let mut receipt = Receipt::new(short.network, short.payment, short.proof, &self.first, path);
        receipt.describe(&self.genesis);
        receipt.fits().then_some(receipt)
    }

    /// Returns the last issued path with `end` in the place of its later headers, if it leads there.
    fn issued_path_to(&self, end: &[SignedHeader]) -> Option<Vec<SignedHeader>> {
        let mut path = locked(&self.issued_path).clone();
        path.retain(|signed| end.first().is_some_and(|first| signed.header.height < first.header.height));
        let trusted = path.last().map_or_else(|| self.first.clone(), SignedHeader::names);
        end.iter().try_fold(trusted, |trusted, signed| self.follow(&trusted, signed)).ok()?;
        path.extend_from_slice(end);
        Some(path)
    }

    /// Returns a payment once its finality is proven.
    pub(crate) async fn prove(&self, txid: Txid) -> Result<Final, Error> {
        self.prove_all(&[txid], Presence::Expected).await?.pop().ok_or(RpcFailure::NO_RECEIPT)?
    }

    /// Asks for the proofs of several payments at once. Returns them in order.
    pub(crate) async fn prove_all(
        &self,
        txids: &[Txid],
        presence: Presence,
    ) -> Result<Vec<Result<Final, Error>>, Error> {
        let mut proofs = Vec::new();
        for (txid, answer) in txids.iter().zip(self.client.short_receipts(txids, presence).await?) {
            let checked = self.check_answer(*txid, answer, &mut None).await;
            proofs.push(checked.map(|(receipt, proven)| (receipt.payment, proven)));
        }
        Ok(proofs)
    }

    /// Checks a node's receipt. One that was too long is asked for again from its own block, which every
    /// release can do, and `checkpoint` is set to that.
    async fn check_answer(
        &self,
        txid: Txid,
        mut answer: Result<String, RpcFailure>,
        checkpoint: &mut Option<u64>,
    ) -> Result<(Receipt, Proven), Error> {
        if answer.as_ref().is_err_and(|failure| failure.is(Refusal::TooLong)) {
            // The tip is read first. A payment that is in no block after that will be in a later one.
            let tip = network(&self.client).await?.blocks;
            *checkpoint = Some(self.client.height_of(txid).await?.unwrap_or(tip));
            answer = self.client.receipt(txid, *checkpoint, Presence::Expected).await;
        }
        self.check(txid, &answer?).await
    }

    /// Checks the text of a receipt, wherever its path begins. Usually only its last header has to be verified.
    pub(crate) async fn check(&self, txid: Txid, text: &str) -> Result<(Receipt, Proven), Error> {
        let receipt = Receipt::parse(text).map_err(|error| self.unproven(error))?;
        if receipt.payment.txid() != txid {
            return Err(self.unproven(format!("the receipt is of another payment than {txid}")));
        }
        if receipt.network.hash() != self.network.genesis_hash {
            return Err(self.unproven("the receipt is of another network"));
        }
        let path = self.headers_of(&receipt);
        let mut short = receipt.clone();
        let mut known = None;
        if let Some(last) = path.last().cloned() {
            if !self.vouches_for_end(&path)
                && receipt.check(&self.genesis, &self.trust.checkpoints, self.now_ms()).is_err()
            {
                self.confirm(&last).await?;
            }
            self.remember(&last).await?;
            known = Some(Checkpoint::of_header(&last.header));
            short.path =
                vec![Link { header: last.header, commit: last.commit, next_validators: Some(last.next_validators) }];
        }
        let proven =
            short.check(&self.genesis, known.as_slice(), self.now_ms()).map_err(|error| self.bad_receipt(&error))?;
        #[cfg(target_family = "wasm")]
        self.client.finals.note(txid);
        Ok((receipt, proven))
    }

    /// Returns the headers of a receipt, each with the set that it claims to name.
    fn headers_of(&self, receipt: &Receipt) -> Vec<SignedHeader> {
        let mut named = &self.first.validators;
        let mut headers = Vec::new();
        for Link { header, commit, next_validators } in &receipt.path {
            named = next_validators.as_ref().unwrap_or(named);
            headers.push(SignedHeader {
                header: header.clone(),
                commit: commit.clone(),
                next_validators: Arc::clone(named),
            });
        }
        headers
    }
}
