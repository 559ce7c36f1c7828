//! Learns of the final parts of a list: from the journal, from its record, and from the coins on the chain.

use super::files::Saved;
use super::tally::{opening_id, row_id};
use super::{ListFiles, Row, Tally};
use crate::chain::ids::IdUse;
use crate::chain::sending::is_cancellation;
use crate::keys::{PAYEES_MAX, format_time, has_id_coin, id_coins};
use crate::payments::journal::{BORROWED, Open, READS_AT_ONCE, Record, Stage};
use crate::payments::order::{ID_FORM, Kind, PART, closing_key, is_id, without_change};
use crate::payments::payer::{ID_COINS_MAX, Prices, begins_list};
use crate::payments::publication::NOT_CANCELLED;
use crate::safeguard::{Safeguard, is_removed};
use crate::{Error, Order, Paid, Remedy, Wallet};
use futures::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{OutPoint, Transaction};

/// Number of rows that a message names.
pub(super) const NAMED_MAX: usize = 20;

/// A list, and what is known of its payments.
pub(crate) struct Progress<'a> {
    pub(crate) tally: Tally,
    pub(super) files: ListFiles<'a>,
    /// The fee of each transaction that has paid a row.
    pub(crate) fees: BTreeMap<Txid, Amount>,
    /// The first known transaction that has paid a row.
    pub(crate) first_part: Option<Paid>,
    /// All coins that the known transactions have spent, with the cancellations.
    pub(super) spent: BTreeSet<OutPoint>,
    /// Whether the list has paid rows itself.
    pub(super) has_begun: bool,
    /// Number of the list's parts that have no id coins.
    uncoined_parts: usize,
    /// Whether the list has a part from another network or other keys, whose coins say nothing here.
    has_foreign_parts: bool,
    /// The final cancellations under the list's id, and whether each needs no further one.
    pub(super) cancellations: BTreeMap<Txid, bool>,
    /// Whether a version up to 0.7.0 has stopped the list.
    pub(super) was_stopped: bool,
    /// Whether the list's plain id may have a cancellation that no node can show.
    may_be_stopped: bool,
    /// Whether a copy could still cancel the plain id, which would not conflict with the next part.
    pub(super) must_publish: bool,
    /// Whether a single payment has used the id, so that it can have no further rows.
    is_single: bool,
    /// The named rows whose ids are cancelled.
    cancelled_rows: BTreeSet<usize>,
    /// The attempts for the next part that may still become final.
    pub(crate) live: Vec<Txid>,
    /// The drafted transactions that spend the change of another, by its txid.
    successors: BTreeMap<Txid, Vec<Transaction>>,
    /// The drafted transactions whose predecessor is final.
    pub(super) due: Vec<Transaction>,
    old_parts: usize,
    is_saved: bool,
    /// The prices, with the uptime at which they were read.
    pub(super) prices: Option<(Prices, Duration)>,
    /// The part that this process has just paid.
    pub(super) last: Option<Paid>,
    /// Whether this process has sent a part of a file, and so has accounted for the wallet's spends.
    pub(super) has_submitted: bool,
}

/// Returns some lines of the list as a text.
pub(super) fn lines(numbers: impl Iterator<Item = usize>) -> String {
    let numbers = BTreeSet::from_iter(numbers);
    let named = Vec::from_iter(numbers.iter().take(NAMED_MAX).map(usize::to_string)).join(", ");
    match numbers.len() {
        1 => format!("line {named}"),
        ..=NAMED_MAX => format!("lines {named}"),
        count => format!("lines {named} and {} more", count - NAMED_MAX),
    }
}

/// Gives rows with ids of their own their coins. Fails unless all or none have one, and no id stands twice.
fn with_coins(wallet: &Wallet, list: &str, mut rows: Vec<Row>) -> Result<Vec<Row>, Error> {
    if rows.is_empty() {
        return Err(Error::input("the list has no rows"));
    }
    if rows.iter().all(|row| row.id.is_none()) {
        return Ok(rows);
    }
    let mut seen = BTreeMap::new();
    for Row { id, coin, line, .. } in &mut rows {
        let defect = |why: &str| Error::input(format!("line {line}: {why}"));
        let id = id.as_ref().filter(|id| is_id(id)).ok_or_else(|| defect(ID_FORM))?;
        if id == list {
            return Err(defect("the row has the id of the list"));
        }
        if let Some(first) = seen.insert(id.clone(), *line) {
            return Err(defect(&format!("the id {id:?} stands in line {first} too")));
        }
        *coin = wallet.id_coins(std::slice::from_ref(id))?.pop().map(|coin| coin.txid);
    }
    Ok(rows)
}

impl<'a> Progress<'a> {
    /// Returns the progress that the journal shows, for the `given` rows or else the saved ones.
    pub(crate) async fn of(files: ListFiles<'a>, given: Option<Vec<Row>>) -> Result<Self, Error> {
        let id = files.id.clone();
        Order::many([]).with_id(&id).check()?;
        let Saved { rows: saved, old_parts, .. } =
            files.saved().await?.unwrap_or(Saved { id: id.clone(), rows: Vec::new(), old_parts: 0 });
        let is_saved = given.is_none();
        let rows = given.map_or_else(|| Ok(saved.clone()), |rows| with_coins(files.wallet, &id, rows))?;
        let mut progress = Self {
            tally: Tally::new(&id, rows, &saved),
            fees: BTreeMap::new(),
            first_part: None,
            spent: BTreeSet::new(),
            has_begun: false,
            uncoined_parts: 0,
            has_foreign_parts: false,
            cancellations: BTreeMap::new(),
            was_stopped: files.was_stopped().await?,
            may_be_stopped: false,
            must_publish: false,
            is_single: false,
            cancelled_rows: BTreeSet::new(),
            live: Vec::new(),
            successors: BTreeMap::new(),
            due: Vec::new(),
            old_parts,
            is_saved,
            prices: None,
            last: None,
            has_submitted: false,
            files,
        };
        progress.read_journal().await?;
        progress.expect(progress.files.successors().await?);
        progress.settle().await?;
        let was_named = saved.first().map(|row| row.id.is_some());
        if progress.has_begun && was_named.is_some_and(|was_named| was_named != progress.tally.is_named()) {
            return Err(progress.other_ids());
        }
        Ok(progress)
    }

    pub(crate) const fn wallet(&self) -> &'a Wallet {
        self.files.wallet
    }

    fn other_ids(&self) -> Error {
        let how = if self.tally.is_named() { "without" } else { "with" };
        Error::input(format!("the list {:?} has begun {how} ids for its rows, and must go on so", self.tally.id))
    }

    /// Returns whether the list pays no further row.
    pub(crate) fn is_stopped(&self) -> bool {
        self.was_stopped || !self.cancellations.is_empty()
    }

    /// Returns the ids that no copy may pay any more.
    pub(crate) fn used_ids(&self) -> Vec<String> {
        let mut ids = self.tally.paid_ids();
        ids.extend(self.tally.closing_ids());
        if self.is_stopped() && (self.has_begun || self.tally.is_named()) {
            ids.extend(self.tally.named_unpaid().map(|(.., name)| name));
        }
        if self.is_stopped() || self.has_begun {
            // Only a copy that knows all parts without coins can go on.
            let known = self.uncoined_parts + usize::from(self.is_stopped());
            ids.extend((0..known.max(1)).map(|parts| opening_id(&self.tally.id, parts)));
        }
        if self.has_begun && !self.is_stopped() && !self.tally.is_named() {
            ids.push(format!("{}{NOT_CANCELLED}", self.tally.id));
        }
        ids
    }

    /// Returns the id whose coin the next transaction spends beside those of its rows, unless an earlier one has.
    pub(super) fn opening(&self) -> Option<String> {
        let id = opening_id(&self.tally.id, self.uncoined_parts);
        let is_spent = |coins: Vec<OutPoint>| coins.iter().all(|coin| self.spent.contains(coin));
        let has_opened = self.has_begun && self.has_foreign_parts && self.uncoined_parts == 0;
        (!has_opened && !self.wallet().id_coins(std::slice::from_ref(&id)).is_ok_and(is_spent)).then_some(id)
    }

    /// Returns the keys that another wallet's journal may have for the first transaction of an equal list.
    pub(crate) fn first_keys(&self, options: &Order) -> Vec<String> {
        let first = |rows_max| {
            self.tally.orders(options, rows_max, Some(self.tally.id.clone())).next().map(|order| order.key())
        };
        [ID_COINS_MAX, PAYEES_MAX].into_iter().filter_map(first).collect()
    }

    /// Returns an order that finds the list's record.
    pub(super) fn probe(&self, options: &Order) -> Order {
        Order { kind: Kind::Part, part: Some(vec![self.tally.id.clone()]), ..options.clone() }.with_id(&self.tally.id)
    }

    /// Saves the rows. This must come before any part is signed or recorded.
    pub(super) async fn save(&mut self) -> Result<(), Error> {
        if !self.is_saved {
            if self.tally.is_named() {
                self.wallet().journal.note_named_rows().await?;
            }
            let rows = self.tally.rows().map(|(row, _)| row.clone()).collect();
            self.files.save(&Saved { id: self.tally.id.clone(), rows, old_parts: self.old_parts }).await?;
            self.is_saved = true;
        }
        Ok(())
    }

    /// Takes note of drafted transactions that spend the change of another.
    pub(super) fn expect(&mut self, successors: Vec<Transaction>) {
        for transaction in successors {
            let Some(parent) = transaction.body.parents().next() else { continue };
            match self.fees.contains_key(&parent) {
                true => self.due.push(transaction),
                false => self.successors.entry(parent).or_default().push(transaction),
            }
        }
    }

    /// Takes note of a final transaction, and returns whether it is new. One that is not the list's `own` only counts
    /// for the rows whose coins it spends.
    pub(super) fn note(&mut self, paid: &Paid, is_own: bool) -> bool {
        let Paid { txid, body, .. } = paid;
        let is_new = body.outpoints().any(|coin| !self.spent.contains(coin));
        self.spent.extend(body.outpoints());
        if is_cancellation(body) {
            self.cancelled_rows.extend(id_coins(body).filter_map(|coin| self.tally.row_with(coin)));
            if is_own {
                self.cancellations.entry(*txid).or_insert(!has_id_coin(body));
            }
        } else if self.fees.insert(*txid, body.fee().unwrap_or_default()).is_none() {
            self.has_begun |= is_own;
            self.uncoined_parts += usize::from(is_own && !has_id_coin(body));
            self.first_part.get_or_insert_with(|| paid.clone());
            self.tally.strike(*txid, body, is_own);
            self.due.extend(self.successors.remove(txid).unwrap_or_default());
        }
        is_new
    }

    pub(super) async fn read_journal(&mut self) -> Result<(), Error> {
        let open = self.wallet().journal.peek().await?;
        let id = self.tally.id.clone();
        let mut payments = open.payments_of_id(&id).await?;
        self.is_single |= !payments.is_empty() && self.old_parts == 0 && !open.has_parts(&id).await?;
        for part in 2..=self.old_parts {
            payments.extend(open.payment_of_id(&format!("{id}{PART}{part} of {}]", self.old_parts)).await?);
        }
        for done in payments {
            self.note(&done.paid, done.key != BORROWED);
            if done.is_foreign || !self.wallet().is_own(&done.paid.body) {
                self.has_foreign_parts = true;
                self.cancellations.entry(done.paid.txid).and_modify(|is_enough| *is_enough = true);
            }
        }
        // A row's own id may have been that of a single payment.
        let named = Vec::from_iter(self.tally.unpaid().filter_map(|(at, row)| Some((at, row.id.clone()?))));
        for rows in named.chunks(READS_AT_ONCE) {
            let found = try_join_all(rows.iter().map(|(_, id)| open.payment_of_id(id))).await?;
            for ((at, _), Paid { txid, body, .. }) in
                rows.iter().zip(found).filter_map(|(row, done)| Some((row, done?.paid)))
            {
                self.spent.extend(body.outpoints());
                match body.outputs.first() {
                    Some(output) if !is_cancellation(&body) => {
                        self.tally.strike_row(*at, txid, *output, &body.memo, None);
                        self.fees.insert(txid, body.fee().unwrap_or_default());
                    }
                    _ => _ = self.cancelled_rows.insert(*at),
                }
            }
        }
        let is_uncoined = |record: &&Record| record.live().iter().any(|attempt| !has_id_coin(&attempt.body));
        for record in
            open.records.iter().filter(|record| record.is_foreign && !record.live().is_empty() || is_uncoined(record))
        {
            let row = self.tally.unpaid().find(|(_, row)| row.id.is_some() && row.id == record.facts.id);
            if let Some(((_, row), attempt)) = row.zip(record.latest()) {
                return Err(Error::Unfinished {
                    txid: attempt.txid(),
                    why: format!("has the id of line {}", row.line),
                });
            }
        }
        Ok(())
    }

    /// Ends the list's record if a final transaction has decided it, and adds the drafted transactions that are due.
    pub(super) async fn settle(&mut self) -> Result<(), Error> {
        let wallet = self.wallet();
        let journal = &wallet.journal;
        let probe = self.probe(&Order::many([]));
        loop {
            let mut open = if self.files.lock.is_some() { journal.lock().await? } else { journal.peek().await? };
            let mut record = open.take(|record| !record.is_foreign && record.has_id_of(&probe));
            if let Some(found) = record.take() {
                let is_single = !found.facts.is_part && self.old_parts == 0 && found.facts.key != closing_key();
                if is_single && self.tally.as_one_order().is_none_or(|whole| whole.key() != found.facts.key) {
                    return Err(Error::IdInUse(self.tally.id.clone()));
                }
                // A final attempt has spent its own coins too.
                let is_over =
                    found.live().iter().all(|attempt| attempt.body.outpoints().any(|coin| self.spent.contains(coin)));
                let winner = match found.paid() {
                    None if !is_over => wallet.chain().winner(found.live()).await,
                    proved => proved,
                };
                winner.iter().for_each(|paid| _ = self.note(paid, true));
                match (winner, found.is_idle()) {
                    (Some(paid), true) => journal.finish(found, &paid).await?,
                    (None, true) if is_over => journal.remove(found).await?,
                    (None, _) if !is_over => record = Some(found),
                    _ => {}
                }
            }
            let has_added = self.files.lock.is_some() && self.add_due(&mut record, &open, &probe).await?;
            self.live = record.iter().flat_map(Record::live).map(Transaction::txid).collect();
            // The next order must find the record released.
            drop(record);
            drop(open);
            journal.flush().await;
            if !has_added {
                return Ok(());
            }
        }
    }

    /// Adds the drafted transactions that can now become final to the list's record. Returns whether there were any.
    async fn add_due(&mut self, record: &mut Option<Record>, open: &Open<'_>, probe: &Order) -> Result<bool, Error> {
        let mut due = std::mem::take(&mut self.due);
        due.retain(|attempt| attempt.body.outpoints().all(|coin| !self.spent.contains(coin)));
        for attempt in &due {
            let record = record.get_or_insert_with(|| {
                let mut record = Record::begin();
                record.assign(&Order { outputs: without_change(&attempt.body).to_vec(), ..probe.clone() });
                record.facts.stage = Stage::Reserved;
                record.facts.tried_ms = self.wallet().chain().now_ms();
                record
            });
            if !record.has(attempt.txid()) {
                open.save(record, Some(attempt.clone())).await?;
            }
            self.files.mark_recorded(attempt.txid()).await?;
        }
        Ok(!due.is_empty())
    }

    /// Takes note of a transaction that the chain has shown, and keeps its receipt, which nodes will prune.
    pub(super) async fn learn(&mut self, paid: &Paid, is_own: bool) -> Result<(), Error> {
        let is_new = self.note(paid, is_own);
        if is_new && self.files.lock.is_some() && !self.is_single && (is_own || !is_cancellation(&paid.body)) {
            let journal = &self.wallet().journal;
            journal.accept(paid.txid).await?;
            journal.close_id(&self.tally.id, if is_own { "" } else { BORROWED }, paid, true).await?;
        }
        Ok(())
    }

    /// Returns the ids under which the unpaid rows may be paid, each with such a row and its coin.
    pub(super) fn open_ids(&self) -> Result<Vec<(usize, String, OutPoint)>, Error> {
        let with_coins = |rows: Vec<usize>, names: Vec<String>| {
            let coins = self.wallet().id_coins(&names)?;
            Ok::<_, Error>(Vec::from_iter(
                rows.into_iter().zip(names).zip(coins).map(|((at, id), coin)| (at, id, coin)),
            ))
        };
        let (rows, names) = self.tally.named_unpaid().map(|(at, _, name)| (at, name)).unzip();
        let mut open = with_coins(rows, names)?;
        // A submitted file or a lying node can reveal a later part without an earlier one. The count of paid rows then
        // gives an unpaid row a number that is known to be spent, so the lower numbers must be checked too.
        if let Some(&(at, ..)) = open.iter().find(|(.., coin)| self.tally.numbered.contains(coin)) {
            let lower = self.tally.paid_ids();
            open.extend(with_coins(vec![at; lower.len()], lower)?);
        }
        open.retain(|(.., coin)| !self.spent.contains(coin));
        Ok(open)
    }

    /// Reads the coins of the list and of its unpaid rows. Fails if one is spent, and no receipt shows how.
    pub(crate) async fn read_chain(&mut self) -> Result<(), Error> {
        let wallet = self.wallet();
        if self.tally.unpaid_count() == 0 || !wallet.regime().await?.has_coins() {
            return Ok(());
        }
        if let Some(opening) = self.opening().filter(|_| !self.is_stopped()) {
            self.read_beginning(opening).await?;
        }
        self.read_plain_id().await?;
        // No numbered row can be paid before the list has begun.
        if self.is_single || !self.has_begun && !self.tally.is_named() {
            return Ok(());
        }
        let open = self.open_ids()?;
        let uses = wallet.id_uses(&Vec::from_iter(open.iter().map(|(.., coin)| *coin))).await?;
        let mut unknown = Vec::new();
        for ((at, _, coin), used) in open.iter().zip(uses) {
            match used {
                IdUse::Final(paid) if !self.spent.contains(coin) => self.learn(&paid, !self.tally.is_named()).await?,
                IdUse::Unknown(height) => unknown.push((*at, height)),
                _ => {}
            }
        }
        self.settle().await?;
        match unknown.first() {
            Some((_, height)) if !self.was_stopped && !self.cancellations.values().any(|is_enough| *is_enough) => {
                let what = format!("the id of {}", lines(unknown.iter().map(|(at, _)| self.tally.line(*at))));
                Err(Error::IdUsed { what, height: *height })
            }
            _ => Ok(()),
        }
    }

    /// Learns of a cancellation by a copy that lacks the parts without coins, and so knows only the list's plain id.
    pub(super) async fn read_plain_id(&mut self) -> Result<(), Error> {
        let wallet = self.wallet();
        if self.uncoined_parts == 0 || self.is_stopped() || !wallet.regime().await?.has_coins() {
            return Ok(());
        }
        let names = [self.tally.id.clone(), format!("{}{NOT_CANCELLED}", self.tally.id)];
        match &wallet.chain().id_uses(&wallet.id_coins(&names)?).await?[..] {
            [IdUse::Final(paid), _] if is_cancellation(&paid.body) => self.learn(paid, true).await?,
            [IdUse::Unknown(_), IdUse::Unspent | IdUse::Pending(_)] => self.may_be_stopped = true,
            [IdUse::Unspent | IdUse::Pending(_), _] => {
                // A publication waits for attempts without coins, which only the next part can replace.
                self.must_publish = !self.has_foreign_parts && self.live.is_empty();
            }
            _ => {}
        }
        Ok(())
    }

    /// Reads the list's own coin, which its first transaction with coins spends.
    async fn read_beginning(&mut self, opening: String) -> Result<(), Error> {
        let wallet = self.wallet();
        let id = self.tally.id.clone();
        let coins = wallet.id_coins(&[opening])?;
        let paid = match wallet.chain().id_uses(&coins).await?.pop() {
            Some(IdUse::Final(paid)) => paid,
            Some(IdUse::Unknown(height)) => return Err(Error::IdUsed { what: format!("the id {id:?}"), height }),
            _ => return Ok(()),
        };
        self.is_single |= !is_cancellation(&paid.body) && !coins.iter().all(|coin| begins_list(&paid.body, *coin));
        if let Some(first) = without_change(&paid.body).first().filter(|_| !self.is_single && !self.has_begun) {
            let numbered = wallet.id_coins(&[row_id(&id, *first.lock.owner(), 0)])?.pop();
            if (id_coins(&paid.body).next() == numbered) == self.tally.is_named() {
                return Err(self.other_ids());
            }
        }
        self.learn(&paid, true).await?;
        self.settle().await
    }

    /// Fails if a payment under the list's ids is not among its rows, with the lines.
    pub(crate) fn ensure_rows_fit(&self) -> Result<(), Error> {
        let tally = &self.tally;
        if self.is_single && !self.is_stopped() && (tally.unpaid_count() > 0 || !tally.strays.is_empty()) {
            return Err(Error::IdInUse(tally.id.clone()));
        }
        if tally.strays.is_empty() || is_removed(Safeguard::PaidRows) {
            return Ok(());
        }
        let defects = tally.strays.iter().take(NAMED_MAX).map(|stray| {
            let payee = stray.output.lock.owner();
            let row = stray.row.or_else(|| tally.unpaid().find(|(_, row)| row.to == *payee).map(|(at, _)| at));
            let place =
                row.map_or_else(|| "a row is missing".to_owned(), |at| format!("line {} has changed", tally.line(at)));
            let (amount, address) = (format_time(stray.output.amount), self.wallet().chain().address(payee));
            format!("\n{place}: {} has paid {amount} TIME to {address}", stray.txid)
        });
        Err(Error::input(format!(
            "{} paid row(s) of the list {:?} are changed or missing. Restore their address, amount and memo, and pay any \
             difference under another id; nothing was sent{}",
            tally.strays.len(),
            tally.id,
            String::from_iter(defects)
        )))
    }

    /// Fails if the unpaid rows must not be paid.
    pub(super) fn ensure_may_go_on(&self) -> Result<(), Error> {
        let id = &self.tally.id;
        if let Some(txid) = self.cancellations.keys().next().filter(|_| self.tally.paid_count() == 0) {
            return Err(Error::Cancelled(*txid));
        }
        if self.is_stopped() || self.may_be_stopped {
            let id = crate::text::quoted(id);
            let fact = if self.is_stopped() { "was stopped" } else { "may have been stopped by a copy" };
            return Err(Error::input(format!(
                "this list {fact}, and pays no further row; `time-cli cancel --id {id}` writes out the unpaid ones"
            )));
        }
        if self.must_publish {
            return Err(Error::usage("this list began before rule set 5", Remedy::Publish));
        }
        if !self.cancelled_rows.is_empty() {
            let lines = lines(self.cancelled_rows.iter().map(|at| self.tally.line(*at)));
            return Err(Error::input(format!("the id of {lines} was cancelled; remove the row, or give it a new id")));
        }
        Ok(())
    }
}
