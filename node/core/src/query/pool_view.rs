//! A wallet's view of the pool: the outputs it spends, and those it creates for one owner.

use crate::view::{Pool, PoolEntry};
use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::Status;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Transaction};

/// One owner's part of the pool.
#[derive(Clone, Debug, Default)]
pub struct PoolView {
    /// Outputs spent by pool transactions, and whether a spender is final.
    spent: HashMap<OutPoint, bool>,
    /// Outputs created for the owner, and whether their transaction is final.
    made: HashMap<OutPoint, (Output, bool)>,
}

impl PoolView {
    /// Reads the transactions of the pool that `owner` pays or is paid by.
    #[must_use]
    pub fn read(pool: &Pool, owner: &Owner) -> Self {
        Self::of(pool.of_owner(*owner), owner, &mut Contests::new(pool))
    }

    /// Sums up the transactions that `owner` pays or is paid by. One that is given twice counts once.
    pub(super) fn of<'a>(
        entries: impl Iterator<Item = &'a PoolEntry>,
        owner: &Owner,
        contests: &mut Contests<'a>,
    ) -> Self {
        let mut pool = Self::default();
        entries.for_each(|entry| pool.add(entry, owner, contests.affects(entry)));
        pool
    }

    fn add(&mut self, entry: &PoolEntry, owner: &Owner, is_left_out: bool) {
        let is_final = matches!(entry.status, Status::Final(_));
        for input in entry.transaction.body.outpoints() {
            *self.spent.entry(*input).or_default() |= is_final;
        }
        if is_left_out {
            return; // at most one of the conflicting payments will pay
        }
        let txid = entry.admitted.txid;
        for (index, output) in (0_u32..).zip(&entry.transaction.body.outputs) {
            if output.lock.owner() == owner {
                self.made.insert(OutPoint { txid, index }, (*output, is_final));
            }
        }
    }

    /// Returns whether a pool transaction spends this output.
    #[must_use]
    pub fn spends(&self, outpoint: &OutPoint) -> bool {
        self.spent.contains_key(outpoint)
    }

    /// Returns the outputs that these transactions spend.
    pub(super) fn spent(&self) -> impl Iterator<Item = &OutPoint> {
        self.spent.keys()
    }

    /// Returns whether a final pool transaction spends this output.
    #[must_use]
    pub(crate) fn spends_finally(&self, outpoint: &OutPoint) -> bool {
        self.spent.get(outpoint).is_some_and(|is_final| *is_final)
    }

    /// Returns the owner's outputs of final transactions that no pool transaction spends.
    pub(crate) fn final_outputs(&self) -> impl Iterator<Item = (OutPoint, Output)> + '_ {
        self.made
            .iter()
            .filter(|(outpoint, (_, is_final))| *is_final && !self.spends(outpoint))
            .map(|(outpoint, (output, _))| (*outpoint, *output))
    }

    /// Returns the owner's outputs from uncontested transactions, and whether each is final.
    pub fn made(&self) -> impl Iterator<Item = (&OutPoint, &Output, bool)> {
        self.made.iter().map(|(outpoint, (output, is_final))| (outpoint, output, *is_final))
    }
}

/// Finds the payments whose outputs a balance leaves out, because they could pay the same money twice.
///
/// A contested payment is always left out, since at most one side of a double spend can pay. Its descendants
/// have the status "pending", and are left out too if another side has outputs that may count.
pub(super) struct Contests<'a> {
    pool: &'a Pool,
    /// The results for the descendants of each payment visited so far, so that a long chain is walked once.
    known: HashMap<Txid, bool>,
    /// The number of sides that count, by the output that they spend. Made when a contested parent is met.
    claims: OnceCell<HashMap<OutPoint, usize>>,
}

impl<'a> Contests<'a> {
    pub(super) fn new(pool: &'a Pool) -> Self {
        Self { pool, known: HashMap::new(), claims: OnceCell::new() }
    }

    fn affects(&mut self, entry: &'a PoolEntry) -> bool {
        if is_contested(entry) {
            return true;
        }
        let pool = self.pool;
        let mut open = Vec::from_iter(self.verdict(entry).is_none().then_some(entry));
        while let Some(&child) = open.last() {
            let parents = || child.transaction.body.parents().filter_map(|parent| pool.get(&parent));
            let depth = open.len();
            open.extend(parents().filter(|parent| self.verdict(parent).is_none()));
            if open.len() == depth {
                let is_inherited = parents().any(|parent| self.verdict(parent) == Some(true));
                let is_affected = is_inherited || (is_contested(child) && self.has_counting_rival(child));
                self.known.insert(child.admitted.txid, is_affected);
                open.pop();
            }
        }
        self.verdict(entry) == Some(true)
    }

    /// Returns whether the descendants of a payment are left out, or `None` if it is not visited yet.
    fn verdict(&self, entry: &PoolEntry) -> Option<bool> {
        match entry.status {
            Status::Final(_) => Some(false),
            _ => self.known.get(&entry.admitted.txid).copied(),
        }
    }

    /// Returns whether a contested parent has a rival that is a parent too, or is no longer contested.
    fn has_counting_rival(&self, parent: &PoolEntry) -> bool {
        let claims = self.claims.get_or_init(|| {
            let inputs = |entry: &'a PoolEntry| entry.transaction.body.outpoints();
            let parents: HashSet<Txid> = self.pool.iter().flat_map(|entry| entry.transaction.body.parents()).collect();
            let counts = |entry: &&PoolEntry| !is_contested(entry) || parents.contains(&entry.admitted.txid);
            let mut claims = HashMap::new();
            self.pool.iter().filter(counts).flat_map(inputs).for_each(|input| *claims.entry(*input).or_default() += 1);
            claims
        });
        parent.transaction.body.outpoints().any(|input| claims.get(input).is_some_and(|sides| *sides > 1))
    }
}

const fn is_contested(entry: &PoolEntry) -> bool {
    matches!(entry.status, Status::Contested(_))
}

/// Returns whether `owner` signed the transaction: each owner of an input does (L-6).
#[must_use]
pub(crate) fn is_spender(transaction: &Transaction, owner: &Owner) -> bool {
    transaction.body.signers.iter().any(|signer| Owner::from(signer) == *owner)
}

/// Returns the sum that a transaction pays to `owner`.
#[must_use]
pub(crate) fn paid_to(outputs: &[Output], owner: &Owner) -> Amount {
    let mine = outputs.iter().filter(|output| output.lock.owner() == owner).map(|output| output.amount);
    // Valid transactions never overflow, and the result is irrelevant for others.
    Amount::checked_sum(mine).unwrap_or_default()
}

/// Returns the amount a transaction pays to an address, excluding bonds, and whether it spends from
/// it. Returns `None` if the address is not involved.
#[must_use]
pub fn effect(transaction: &Transaction, owner: &Owner) -> Option<(Amount, bool)> {
    let outputs = &transaction.body.outputs;
    let free: Vec<Output> = outputs.iter().filter(|output| matches!(output.lock, Lock::Address(_))).copied().collect();
    let spends = is_spender(transaction, owner);
    (spends || paid_to(outputs, owner) > Amount(0)).then(|| (paid_to(&free, owner), spends))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use timecoin_protocol::engine::{Admitted, Path, Time};
    use timecoin_protocol::keys::PublicKey;
    use timecoin_protocol::transaction::{Input, TransactionBody};

    const ME: Owner = Owner([1; 20]);

    fn entry(spends: OutPoint, pays: &[(Owner, u64)], status: Status) -> PoolEntry {
        let outputs =
            pays.iter().map(|(owner, units)| Output { amount: Amount(*units), lock: Lock::Address(*owner) }).collect();
        let inputs = vec![Input { outpoint: spends, amount: Amount(1_000) }];
        let body = TransactionBody { inputs, outputs, memo: Vec::new(), signers: Vec::new() };
        let transaction = Arc::new(Transaction::new(body, Vec::new()));
        let admitted = Admitted { txid: transaction.txid(), fee: Amount(1_000), bytes: 100, conflict: None };
        PoolEntry { transaction, admitted, admitted_at: Time(0), status, prepared_at: None, final_at: None }
    }

    fn add(pool: &mut PoolView, entry: &PoolEntry) {
        pool.add(entry, &ME, Contests::new(&Pool::default()).affects(entry));
    }

    fn coin(byte: u8) -> OutPoint {
        OutPoint { txid: Txid([byte; 32]), index: 0 }
    }

    #[test]
    fn only_outputs_of_final_transactions_can_be_built_on() {
        let mut pool = PoolView::default();
        let certain = entry(coin(1), &[(ME, 10), (Owner([2; 20]), 20)], Status::Final(Path::Votes));
        add(&mut pool, &certain);
        add(&mut pool, &entry(coin(2), &[(ME, 30)], Status::Pending));
        let outputs: Vec<_> = pool.final_outputs().collect();
        assert_eq!(outputs.len(), 1);
        assert_eq!(outputs[0].0, OutPoint { txid: certain.admitted.txid, index: 0 });
    }

    #[test]
    fn an_output_that_a_pool_transaction_spends_is_gone_even_if_its_maker_is_final() {
        let mut pool = PoolView::default();
        let parent = entry(coin(1), &[(ME, 10)], Status::Final(Path::Votes));
        let made = OutPoint { txid: parent.admitted.txid, index: 0 };
        add(&mut pool, &parent);
        add(&mut pool, &entry(made, &[(ME, 9)], Status::Pending));
        assert!(pool.spends(&made) && !pool.spends_finally(&made));
        assert_eq!(pool.final_outputs().count(), 0);
    }

    /// A payer signs many spends of one coin, of which at most one can succeed.
    #[test]
    fn payments_that_exclude_each_other_are_not_added_up() {
        let mut pool = PoolView::default();
        for units in 10..20 {
            add(&mut pool, &entry(coin(1), &[(ME, units)], Status::Contested(Txid([9; 32]))));
        }
        assert_eq!(pool.made().count(), 0);
        assert!(pool.spends(&coin(1)));
    }

    /// Regression test: a bond counted as a payment, although the payer votes with it and can get
    /// part of it burned.
    #[test]
    fn a_bond_is_no_payment() {
        let lock = Lock::Bond { validator: PublicKey([2; 32]), owner: ME };
        let outputs = vec![Output { amount: Amount(10), lock }];
        let bond = Transaction::new(
            TransactionBody { inputs: Vec::new(), outputs, memo: Vec::new(), signers: Vec::new() },
            Vec::new(),
        );
        assert_eq!(effect(&bond, &ME), Some((Amount(0), false)));
    }

    #[test]
    fn of_two_conflicting_payments_the_final_one_spends_finally() {
        let mut pool = PoolView::default();
        add(&mut pool, &entry(coin(1), &[(ME, 10)], Status::Final(Path::Votes)));
        add(&mut pool, &entry(coin(1), &[(ME, 11)], Status::Contested(Txid([9; 32]))));
        assert!(pool.spends_finally(&coin(1)));
    }
}
