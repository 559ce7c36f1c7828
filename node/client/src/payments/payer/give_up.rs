//! Decides whether an id is unpaid, for `cancel --id`.
//!
//! The journal's record is only one way in which an id can be paid. The others are a command that has not signed yet, an
//! attempt that was forgotten, a wallet that this one has replaced, and a copy of this wallet. The chain has no ids, so a
//! copy's payment is recognized by its contents. If no try here has left those, any payment by a copy may be the one.

use super::copies::Copies;
use super::predecessors::refuse_id_of_other;
use super::tries::{ANY_ORDER, Tries};
use crate::chain::history::PROOFS_AT_ONCE;
use crate::chain::sending::is_cancellation;
use crate::payments::journal::Record;
use crate::payments::order::keys_paid_by;
use crate::rpc::Presence;
use crate::{Error, Wallet};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Lock, TransactionBody};

/// An id that no command can begin to pay while this process runs.
pub(crate) struct HeldId<'a> {
    wallet: &'a Wallet,
    id: String,
    /// The keys of the orders that were tried under the id.
    keys: Vec<String>,
    /// Whether a command has tried the id, even without getting as far as its order.
    is_tried: bool,
    /// The id's record, as it was before its cancellation.
    record: Option<Record>,
}

/// Returns whether a transaction pays an order. Cancellations and withdrawals have neither a record nor an id.
pub(crate) fn pays_order(body: &TransactionBody) -> bool {
    !is_cancellation(body) && !body.outputs.iter().any(|output| matches!(output.lock, Lock::Unbonding { .. }))
}

impl<'a> HeldId<'a> {
    /// Holds an id, or fails if a command is trying to pay it. `key` is that of its order, if the caller knows it.
    pub(crate) async fn new(wallet: &'a Wallet, id: &str, key: Option<&str>) -> Result<Self, Error> {
        let tries = Tries::of(&wallet.journal.state, wallet.home(), id);
        tries.exclude()?;
        if let Some(key) = key {
            tries.note(key);
        }
        let record = wallet.journal.peek().await?.take(|record| record.facts.id.as_deref() == Some(id));
        // The record is about to be removed, and the command may be repeated.
        if let Some(record) = &record {
            tries.note(&record.facts.key);
        }
        let keys = tries.keys();
        Ok(Self { wallet, id: id.to_owned(), is_tried: tries.has_begun() || !keys.is_empty(), keys, record })
    }

    /// Fails if the id may be paid, although its record is cancelled or it has none. `is_under_way` says that this
    /// state directory has paid the parts before it.
    pub(crate) async fn ensure_unpaid(&self, is_under_way: bool, warn: &dyn Fn(&str)) -> Result<(), Error> {
        let wallet = self.wallet;
        let id = self.id.as_str();
        let is_open_ended = self.keys.is_empty() || self.keys.iter().any(|key| key == ANY_ORDER);
        let fits = |key: &str| is_open_ended || self.keys.iter().any(|own| own == key);
        refuse_id_of_other(wallet, id, fits, warn).await?;
        self.refuse_own().await?;
        let Copies { finals, pending, doubt } = wallet.payments_of_copies(id, self.record.as_ref()).await?;
        let mut copied: Vec<Txid> =
            finals.into_iter().filter(|(key, _)| fits(key)).flat_map(|(_, txids)| txids).collect();
        let pending = pending.iter().filter(|body| keys_paid_by(body).iter().any(|key| fits(key)));
        copied.extend(pending.map(TransactionBody::txid));
        for txids in copied.chunks(PROOFS_AT_ONCE) {
            for body in wallet.chain().bodies(txids, Presence::Expected).await? {
                let body = body?;
                if pays_order(&body) {
                    return Err(self.paid_by_copy(body.txid(), !is_open_ended));
                }
            }
        }
        match doubt {
            // The answer about the signed payment is proven, and a wallet without an archive node needs it too.
            Some(doubt) if self.record.is_some() || is_under_way => {
                warn(&format!("has a copy of this wallet paid this id? {doubt}"));
            }
            Some(doubt) => {
                warn(&format!("the id {id:?} is not cancelled, since a copy of this wallet may have paid it"));
                return Err(doubt);
            }
            // After a typing mistake, or with another wallet, a script would book a paid payout as unpaid.
            None if !self.is_tried => {
                return Err(Error::input(format!(
                    "this wallet knows no try of the id {id:?}. Check the id and the keystore; if both are right, nothing \
                     was paid"
                )));
            }
            None => {}
        }
        Ok(())
    }

    /// Fails if an attempt from this state directory is final, or can still become so.
    async fn refuse_own(&self) -> Result<(), Error> {
        let chain = self.wallet.chain();
        let id = self.id.as_str();
        let open = self.wallet.journal.peek().await?;
        if let Some(done) = open.payment_of_id(id).await? {
            return Err(Error::AlreadyPaid(done.paid.txid));
        }
        // Programs and earlier releases do not take the id's lock.
        if open.records.iter().any(|record| record.facts.id.as_deref() == Some(id) && !record.live().is_empty()) {
            return Err(Error::input("another process is paying this id; stop that first"));
        }
        for attempt in open.forgotten(id).await? {
            let only = std::slice::from_ref(&attempt);
            if let Some(paid) = chain.winner(only).await {
                return Err(Error::AlreadyPaid(paid.txid));
            }
            if chain.spender_in_history(only).await.is_none() {
                return Err(Error::Limit(format!(
                    "the id {id:?} is not cancelled: its payment {} was forgotten, and can become final until its coins \
                     are spent. Run `time-cli send {} all`, and repeat this command",
                    attempt.txid(),
                    chain.address(&self.wallet.home())
                )));
            }
        }
        Ok(())
    }

    fn paid_by_copy(&self, txid: Txid, is_equal: bool) -> Error {
        let why = if is_equal {
            format!(
                "a copy of this wallet has made an equal payment, {txid}. Record it for the id that it paid: repeat that \
                 id's command with --paid-by {txid}"
            )
        } else {
            format!(
                "this state directory does not know its contents, and a copy of this wallet has made payments, such as \
                 {txid}. Ask with the copy's state directory, or look for the payee in `time-cli history --csv`"
            )
        };
        Error::Limit(format!("the id {:?} may be paid: {why}", self.id))
    }
}
