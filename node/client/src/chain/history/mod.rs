//! The payments of a set of addresses, for people and for accounts.
//!
//! The node supplies the list of txids. Amounts, payees and finality come from checked receipts.
//!
//! A history is made in four steps: `listing` asks for the list, `kinds` reads each proven transaction, `slashing` adds
//! the losses that no transaction shows, and `statement` adds the balances. An entry's amount less its fee is the change
//! of the balance, which includes stake.

#[cfg(not(target_family = "wasm"))]
mod cells;
#[cfg(not(target_family = "wasm"))]
mod csv;
mod cutoff;
mod entry;
mod kinds;
mod listing;
mod sightings;
mod slashing;
mod statement;

#[cfg(not(target_family = "wasm"))]
pub(crate) use cells::{is_spoiled, text_cell};
#[cfg(not(target_family = "wasm"))]
pub(crate) use csv::Csv;
pub(crate) use cutoff::{CLOCK_SLACK_MS, Cutoff, Cutoffs};
pub use entry::{Booking, Entry, Payee};
pub use kinds::{Kind, Movement};
pub(crate) use kinds::{classify, has_split_change};
pub(crate) use listing::{Listing, Query};
pub(crate) use sightings::{Sighting, Sightings};
#[cfg(not(target_family = "wasm"))]
pub(crate) use statement::Statement;

use crate::chain::Final;
use crate::rpc::{Backoff, Presence};
use crate::text::date;
use crate::{Chain, Error};
use entry::main_kind;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::Proven;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, TransactionBody};

/// Number of receipts that are fetched at once.
pub(crate) const PROOFS_AT_ONCE: usize = 99;

/// The part of a history to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// Maximum number of transactions, counted from the newest.
    pub count: usize,
    /// Time of the oldest block of interest, in milliseconds since 1970 UTC.
    pub since_ms: u64,
    /// Include the rewards of validators.
    pub rewards: bool,
}

impl Extent {
    /// The whole history.
    pub const ALL: Self = Self { count: usize::MAX, since_ms: 0, rewards: true };
}

/// Returns the owners whose money a transaction spends. The validator of a new bond only co-signs.
pub(crate) fn payers(body: &TransactionBody) -> Vec<Owner> {
    let is_validator =
        |key| body.outputs.iter().any(|output| matches!(output.lock, Lock::Bond { validator, .. } if validator == key));
    body.signers.iter().filter(|key| body.signers.len() == 1 || !is_validator(**key)).map(Owner::from).collect()
}

/// Returns the sum that a transaction pays to these owners, without bonds.
pub(crate) fn paid_to(body: &TransactionBody, owners: &[Owner]) -> Amount {
    Amount(sum(body.outputs.iter().filter(|output| matches!(output.lock, Lock::Address(to) if owners.contains(&to)))))
}

/// Returns the income of an owner from a transaction. Change from its own payment is not income.
pub(crate) fn income(body: &TransactionBody, owner: Owner) -> Amount {
    if body.signers.iter().any(|key| Owner::from(key) == owner) { Amount::ZERO } else { paid_to(body, &[owner]) }
}

fn sum<'a>(outputs: impl Iterator<Item = &'a Output>) -> u64 {
    outputs.fold(0, |sum, output| sum.saturating_add(output.amount.units()))
}

/// Returns a memo as text if it is UTF-8, else in hexadecimal after `0x`.
pub(crate) fn memo_text(memo: &[u8]) -> String {
    std::str::from_utf8(memo).map_or_else(|_| format!("0x{}", hex::encode(memo)), str::to_owned)
}

/// Returns the change of the balance, with its sign.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn net(entry: &Entry) -> String {
    let Some(net) = entry.net() else { return "unknown".to_owned() };
    let sign = if net < 0 { "-" } else { "+" };
    let units = net.unsigned_abs().try_into().unwrap_or(u64::MAX);
    format!("{sign}{}", crate::keys::format_time(Amount(units)))
}

impl Chain {
    /// Returns the transactions of these addresses together, and the slashings of their stake, newest first.
    ///
    /// If a node lacks a part of the history, the others are asked.
    ///
    /// # Errors
    /// [`Error::Incomplete`] if all lack a part of the extent, and [`Error::Behind`] if all lag. The node does not answer,
    /// or calls a transaction final without proof.
    pub async fn history(&self, owners: &[Owner], extent: Extent) -> Result<Vec<Entry>, Error> {
        let statement = Box::pin(self.best_history(owners, extent)).await?;
        statement.ensure_whole(None)?;
        statement.ensure_recent().map(|()| statement.entries)
    }

    /// Returns the money of the addresses in the genesis as an entry, if they had any.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn genesis_entry(&self, owners: &[Owner]) -> Option<Entry> {
        let own = || self.genesis().outputs.iter().filter(|output| owners.contains(output.lock.owner()));
        let mut entry = Entry::of_block(Txid(self.network().genesis_hash.0), 0, self.genesis().time_ms);
        entry.book(own().map(|output| self.movement(Kind::Genesis, output)).collect());
        entry.booking.balance = Some(sum(own()));
        (!entry.booking.movements.is_empty()).then_some(entry)
    }

    fn movement(&self, kind: Kind, output: &Output) -> Movement {
        Movement { kind, address: self.address(output.lock.owner()), amount: output.amount.units() }
    }

    /// Returns a list whose entries are checked, without slashings and balances.
    pub(crate) async fn checked_list(&self, owners: &[Owner], extent: Extent) -> Result<Listing, Error> {
        let mut listing = self.list(Query::new(owners, extent)).await?;
        listing.entries = self.checked(listing.entries, owners, None).await?;
        Ok(listing)
    }

    /// Replaces the node's claims in a list by facts. With `last_block`, only entries that are listed up to there are dated.
    async fn checked(
        &self,
        mut listed: Vec<Entry>,
        owners: &[Owner],
        last_block: Option<u64>,
    ) -> Result<Vec<Entry>, Error> {
        let mut entries = Vec::new();
        // Oldest first, so that the validators are followed forwards.
        listed.reverse();
        for part in listed.chunks(PROOFS_AT_ONCE) {
            let (finals, others): (Vec<&Entry>, Vec<&Entry>) = part.iter().partition(|entry| entry.is_final());
            let others: Vec<Txid> = others.iter().map(|entry| entry.txid).collect();
            let mut proofs = self.prove_listed(&finals).await?.into_iter();
            let mut bodies = self.bodies(&others, Presence::Expected).await?.into_iter();
            for mut entry in part.iter().cloned() {
                let found = match entry.is_final() {
                    true => proofs.next().map(|(body, proven)| (body, Some(proven))),
                    // A payment that is not final may have left the pool meanwhile.
                    false => bodies.next().and_then(Result::ok).map(|body| (body, None)),
                };
                let Some((body, proven)) = found else { continue };
                let is_provisional = last_block.is_some_and(|last| entry.height.is_none_or(|height| height > last));
                self.complete(&mut entry, &body, proven, owners).await;
                entry.booking.date.take_if(|_| is_provisional);
                entries.push(entry);
            }
        }
        entries.reverse();
        Ok(entries)
    }

    /// Proves transactions that a node has listed as final. Returns them in order.
    ///
    /// A node that lags proves a payment by its votes although it is in a block. Only the block gives its date, so such a
    /// proof is asked for again.
    async fn prove_listed(&self, entries: &[&Entry]) -> Result<Vec<Final>, Error> {
        let mut proofs: Vec<Option<Final>> = vec![None; entries.len()];
        let mut backoff = Backoff::new(self.host());
        loop {
            let open: Vec<_> = entries.iter().zip(&mut proofs).filter(|(_, proof)| proof.is_none()).collect();
            let txids: Vec<Txid> = open.iter().map(|(entry, _)| entry.txid).collect();
            for ((entry, place), proof) in open.into_iter().zip(self.prove_all(&txids, Presence::Expected).await?) {
                *place = Some(proof?).filter(|(_, proven)| proven.height.is_some() || entry.height.is_none());
            }
            if proofs.iter().all(Option::is_some) {
                return Ok(proofs.into_iter().flatten().collect());
            }
            if !backoff.pause().await {
                return Err(self.unproven("it lists a payment in a block that it does not prove"));
            }
        }
    }

    /// Returns the height from which on the node has all blocks. Histories are complete from there.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn first_block(&self) -> Result<u64, Error> {
        Ok(self.client().chain_info().await?.first_block.0)
    }

    /// Replaces the node's claims in an entry by the facts of the transaction.
    async fn complete(&self, entry: &mut Entry, body: &TransactionBody, proven: Option<Proven>, owners: &[Owner]) {
        entry.listed_memo = None;
        let height = if let Some(proven) = proven {
            // Without a block, the proof only bounds the date that the node claims.
            let bounded = entry.admitted_ms.unwrap_or(u64::MAX).min(self.now_ms()).max(proven.time_ms);
            entry.admitted_ms = proven.height.is_none().then_some(bounded);
            entry.status = if proven.height.is_some() { "committed" } else { "final" }.to_owned();
            proven.height.map(|height| (height.0, proven.time_ms))
        } else {
            if !matches!(entry.status.as_str(), "contested" | "prepared") {
                entry.status = "pending".to_owned();
            }
            None
        };
        (entry.height, entry.time_ms) = height.unzip();
        entry.coinbase = body.signers.is_empty();
        entry.received = paid_to(body, owners).units();
        entry.spent = self.spent(body, owners).await;
        let is_sole_payer = !entry.coinbase && entry.spent == body.input_sum().map(Amount::units);
        let fee = if is_sole_payer { body.fee().unwrap_or_default().units() } else { 0 };
        let is_own = |owner: &Owner| owners.contains(owner);
        let gross = i128::from(sum(body.outputs.iter().filter(|output| is_own(output.lock.owner())))) + i128::from(fee);
        let amount = entry.spent.and_then(|spent| (gross - i128::from(spent)).try_into().ok());
        let moved =
            classify(body, &is_own, entry.spent != Some(0)).into_iter().filter(|(kind, _)| *kind != Kind::Change);
        let movements: Vec<Movement> = moved.map(|(kind, output)| self.movement(kind, &output)).collect();
        let payee = |movement: &Movement| Payee { address: movement.address.clone(), amount: movement.amount };
        entry.booking = Booking {
            date: entry.time_ms.map(date),
            amount,
            fee,
            payees: movements.iter().filter(|movement| movement.effect() != 0).map(payee).collect(),
            payers: payers(body).iter().map(|payer| self.address(payer)).collect(),
            memo: if entry.coinbase { "validator reward".to_owned() } else { memo_text(&body.memo) },
            balance: None,
            kind: main_kind(&movements, amount),
            movements,
        };
    }

    /// Returns the units that a transaction takes from these owners. Each input's owner has signed.
    async fn spent(&self, body: &TransactionBody, owners: &[Owner]) -> Option<u64> {
        match body.signers.iter().filter(|key| owners.contains(&Owner::from(*key))).count() {
            0 => return Some(0),
            own if own == body.signers.len() => return body.input_sum().map(Amount::units),
            _ => {}
        }
        let mut spent = Vec::new();
        for input in body.outpoints().filter(|input| !input.is_id()) {
            spent.push(self.output(*input).await.ok()?);
        }
        Some(sum(spent.iter().filter(|output| owners.contains(output.lock.owner()))))
    }

    /// Returns an output, which may be spent.
    async fn output(&self, at: OutPoint) -> Result<Output, Error> {
        let index = at.index as usize;
        let output = match at.txid.0 == self.network().genesis_hash.0 {
            true => self.genesis().outputs.get(index).copied(),
            false => self.body(at.txid).await?.outputs.get(index).copied(),
        };
        output.ok_or_else(|| self.unproven("it lists a payment whose input does not exist"))
    }
}

#[cfg(test)]
mod tests {
    use super::listing::{merge, newest};
    use super::*;

    fn entry(txid: u8, height: Option<u64>, received: u64, spent: u64) -> Entry {
        let status = if height.is_some() { "committed" } else { "pending" };
        let txid = Txid([txid; 32]);
        Entry {
            txid,
            status: status.into(),
            height,
            position: height.map(|_| 1),
            time_ms: None,
            admitted_ms: None,
            received,
            spent: Some(spent),
            coinbase: false,
            booking: Booking::default(),
            listed_memo: None,
        }
    }

    fn net(entry: &Entry) -> String {
        let mut entry = entry.clone();
        entry.book_as_listed();
        super::net(&entry)
    }

    #[test]
    fn what_several_addresses_saw_of_one_payment_is_one_entry() {
        let merged = merge(vec![entry(1, Some(4), 0, 500_000_000), entry(1, Some(4), 299_999_000, 0)]);
        assert_eq!(merged.iter().map(net).collect::<Vec<_>>(), ["-2.00001"]);
    }

    /// Regression test: this failed on nodes that started from a snapshot or pruned old blocks.
    #[test]
    fn a_payment_whose_inputs_the_node_does_not_have_is_shown_without_its_amount() {
        let text = r#"{"txid": "TXID", "status": "committed", "received": 5, "spent": null, "net": null}"#;
        let known: Entry = serde_json::from_str(&text.replace("TXID", &"01".repeat(32))).unwrap();
        let merged = merge(vec![known, entry(1, Some(4), 299_999_000, 0)]);
        assert_eq!(merged.iter().map(net).collect::<Vec<_>>(), ["unknown"]);
    }

    #[test]
    fn the_newest_come_first_and_those_in_no_block_before_them() {
        let sorted = newest(vec![entry(1, Some(4), 1, 0), entry(2, None, 1, 0), entry(3, Some(9), 1, 0)], 2);
        assert_eq!(sorted.iter().map(|entry| entry.height).collect::<Vec<_>>(), [None, Some(9)]);
    }

    /// Regression test: pending payments used to be ordered by txid.
    #[test]
    fn of_payments_in_no_block_the_last_one_comes_first() {
        let pending = |txid, admitted_ms| Entry { admitted_ms: Some(admitted_ms), ..entry(txid, None, 1, 0) };
        let sorted = newest(vec![pending(1, 30), pending(2, 50), pending(3, 40)], 3);
        assert_eq!(sorted.iter().map(|entry| entry.txid.0[0]).collect::<Vec<_>>(), [2, 3, 1]);
    }
}
