//! Strikes the rows that transactions have paid off a list, and names the others.

use super::Row;
use crate::Order;
use crate::keys::id_coins;
use crate::payments::order::{Kind, without_change};
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, TransactionBody};

pub(crate) fn sum(amounts: impl Iterator<Item = Amount>) -> Amount {
    Amount(amounts.fold(0, |sum, amount| sum.saturating_add(amount.units())))
}

/// Returns the id of a payee's row without one of its own, after `number` others. Paid rows depend on it never changing.
pub(crate) fn row_id(list: &str, payee: Owner, number: usize) -> String {
    format!("{list}\n{payee}\n{number}")
}

/// Returns the id of a list's own coin, after some `parts` without coins. Spent coins depend on this never changing.
pub(super) fn opening_id(list: &str, parts: usize) -> String {
    if parts == 0 { list.to_owned() } else { format!("{list}\n{parts}") }
}

/// A row's memo, payee, amount and position. Rows are paid in this order, so that equal memos share a transaction.
type Place = (Vec<u8>, Owner, Amount, usize);

/// A payment under the list's id that fits none of its rows.
pub(super) struct Stray {
    pub(super) txid: Txid,
    pub(super) output: Output,
    /// The row that it has paid with other contents, if there is one.
    pub(super) row: Option<usize>,
}

/// The rows of a list, and the transaction that has paid each.
pub(crate) struct Tally {
    pub(crate) id: String,
    rows: Vec<Row>,
    paid_by: Vec<Option<Txid>>,
    unpaid: BTreeSet<Place>,
    /// Number of each payee's rows that are paid with coins. Copies may differ in the other parts that they know.
    counts: BTreeMap<Owner, usize>,
    /// The id coins that paid rows without ids of their own have spent.
    pub(super) numbered: BTreeSet<OutPoint>,
    /// The payees of the parts without coins.
    uncoined: BTreeSet<Owner>,
    /// The rows with ids of their own, by the coins that they have or had.
    by_coin: BTreeMap<Txid, usize>,
    pub(super) strays: Vec<Stray>,
    /// The rows that were struck off since [`take_news`](Self::take_news).
    news: Vec<usize>,
}

fn place(row: &Row, at: usize) -> Place {
    (row.memo.clone().into_bytes(), row.to, row.amount, at)
}

impl Tally {
    /// Returns a tally in which nothing is paid. `earlier` are rows as they were saved, perhaps under other keys.
    pub(super) fn new(id: &str, rows: Vec<Row>, earlier: &[Row]) -> Self {
        let positions: BTreeMap<&String, usize> =
            rows.iter().zip(0..).filter_map(|(row, at)| Some((row.id.as_ref()?, at))).collect();
        let with_coin = |row: &Row| Some((row.coin?, *positions.get(row.id.as_ref()?)?));
        Self {
            id: id.to_owned(),
            by_coin: earlier.iter().chain(&rows).filter_map(with_coin).collect(),
            paid_by: vec![None; rows.len()],
            unpaid: rows.iter().zip(0..).map(|(row, at)| place(row, at)).collect(),
            counts: BTreeMap::new(),
            numbered: BTreeSet::new(),
            uncoined: BTreeSet::new(),
            strays: Vec::new(),
            news: Vec::new(),
            rows,
        }
    }

    /// Returns whether the rows have ids of their own.
    pub(super) fn is_named(&self) -> bool {
        self.rows.first().is_some_and(|row| row.id.is_some())
    }

    /// Returns each row with its payment, in the order in which they were given.
    pub(crate) fn rows(&self) -> impl ExactSizeIterator<Item = (&Row, Option<Txid>)> {
        self.rows.iter().zip(self.paid_by.iter().copied())
    }

    pub(crate) fn unpaid(&self) -> impl Iterator<Item = (usize, &Row)> {
        self.unpaid.iter().filter_map(|(.., at)| Some((*at, self.rows.get(*at)?)))
    }

    pub(crate) fn unpaid_count(&self) -> usize {
        self.unpaid.len()
    }

    pub(crate) fn paid_count(&self) -> usize {
        self.rows.len() - self.unpaid.len()
    }

    /// Returns the rows that were paid since the last call.
    pub(crate) fn take_news(&mut self) -> Vec<(Row, Option<Txid>)> {
        let news = std::mem::take(&mut self.news);
        news.iter().filter_map(|at| Some((self.rows.get(*at)?.clone(), *self.paid_by.get(*at)?))).collect()
    }

    /// Returns the line of a row, for messages.
    pub(super) fn line(&self, at: usize) -> usize {
        self.rows.get(at).map_or(0, |row| row.line)
    }

    /// Strikes off the rows that a final payment has paid. One that is not the list's `own` may have others too.
    pub(super) fn strike(&mut self, txid: Txid, body: &TransactionBody, is_own: bool) {
        let mut coins = id_coins(body);
        for output in without_change(body) {
            let payee = *output.lock.owner();
            let coin = coins.next();
            let at = if self.is_named() {
                coin.and_then(|coin| self.row_with(coin))
            } else {
                *self.counts.entry(payee).or_default() += usize::from(coin.is_some());
                self.numbered.extend(coin);
                self.uncoined.extend(coin.is_none().then_some(payee));
                let equal = |at| (body.memo.clone(), payee, output.amount, at);
                self.unpaid.range(equal(0)..=equal(usize::MAX)).next().map(|(.., at)| *at)
            };
            match at {
                Some(at) => self.strike_row(at, txid, *output, &body.memo, coin.map(|coin| coin.txid)),
                None if is_own => self.strays.push(Stray { txid, output: *output, row: None }),
                None => {}
            }
        }
    }

    /// Strikes off one row, unless the payment of its id has other contents.
    pub(super) fn strike_row(&mut self, at: usize, txid: Txid, output: Output, memo: &[u8], coin: Option<Txid>) {
        let Some((row, paid_by)) = self.rows.get_mut(at).zip(self.paid_by.get_mut(at)) else { return };
        if output != (Output { amount: row.amount, lock: Lock::Address(row.to) }) || row.memo.as_bytes() != memo {
            self.strays.push(Stray { txid, output, row: Some(at) });
        } else if self.unpaid.remove(&place(row, at)) {
            *paid_by = Some(txid);
            row.coin = coin.filter(|_| row.id.is_some()).or(row.coin);
            self.news.push(at);
        }
    }

    /// Returns a payment outside of `file` to a payee whom the `rest` of that file pays more than its unpaid rows.
    pub(super) fn overlap<'a>(&self, file: &[Txid], rest: impl Iterator<Item = &'a TransactionBody>) -> Option<Txid> {
        let rows = self.rows().filter_map(|(row, txid)| Some((row.to, txid?)));
        let strays = self.strays.iter().map(|stray| (*stray.output.lock.owner(), stray.txid));
        let file = BTreeSet::from_iter(file);
        let others: BTreeMap<Owner, Txid> = rows.chain(strays).filter(|(_, txid)| !file.contains(txid)).collect();
        let mut unpaid = self.unpaid.clone();
        for body in rest {
            for output in without_change(body) {
                let payee = output.lock.owner();
                let equal = |at| (body.memo.clone(), *payee, output.amount, at);
                match (unpaid.range(equal(0)..=equal(usize::MAX)).next().cloned(), others.get(payee)) {
                    (Some(row), _) => _ = unpaid.remove(&row),
                    (None, Some(other)) => return Some(*other),
                    (None, None) => {}
                }
            }
        }
        None
    }

    /// Returns the unpaid rows with their positions and ids, in the order in which they are to be paid.
    pub(super) fn named_unpaid(&self) -> impl Iterator<Item = (usize, &Row, String)> {
        let mut planned: BTreeMap<Owner, usize> = BTreeMap::new();
        self.unpaid().map(move |(at, row)| {
            let number = planned.entry(row.to).or_insert_with(|| self.counts.get(&row.to).copied().unwrap_or_default());
            *number += 1;
            (at, row, row.id.clone().unwrap_or_else(|| row_id(&self.id, row.to, *number - 1)))
        })
    }

    /// Returns the ids of the rows that are paid with coins, or have ids of their own.
    pub(crate) fn paid_ids(&self) -> Vec<String> {
        let numbered = self.counts.iter().flat_map(|(payee, count)| (0..*count).map(|at| row_id(&self.id, *payee, at)));
        numbered.chain(self.rows().filter_map(|(row, txid)| txid.and(row.id.clone()))).collect()
    }

    /// Returns the next id of each payee who was paid without a coin, and is owed nothing more. A copy that lacks that
    /// payment would repeat it under this id.
    pub(super) fn closing_ids(&self) -> Vec<String> {
        let owed = BTreeSet::from_iter(self.unpaid().map(|(_, row)| row.to));
        let next = |payee: &Owner| row_id(&self.id, *payee, self.counts.get(payee).copied().unwrap_or_default());
        self.uncoined.difference(&owed).map(next).collect()
    }

    /// Returns the orders that pay the rest, with the fees and the waiting time of `options`. The first spends the
    /// coin of `opening` too, after those of its rows.
    pub(super) fn orders<'a>(
        &'a self,
        options: &'a Order,
        rows_max: usize,
        mut opening: Option<String>,
    ) -> impl Iterator<Item = Order> + 'a {
        let mut rest = self.named_unpaid().peekable();
        std::iter::from_fn(move || {
            let memo = &rest.peek()?.1.memo;
            let part = std::iter::from_fn(|| rest.next_if(|(_, row, _)| row.memo == *memo)).take(rows_max);
            let (payees, mut names): (Vec<_>, Vec<_>) = part.map(|(_, row, name)| ((row.to, row.amount), name)).unzip();
            names.extend(opening.take());
            let outputs = Order::many(payees).outputs;
            let order = Order { outputs, kind: Kind::Part, part: Some(names), ..options.clone() };
            Some(order.with_id(&self.id).with_memo(memo.as_str()))
        })
    }

    /// Returns the order that would pay the whole list at once, if its rows have one memo.
    pub(super) fn as_one_order(&self) -> Option<Order> {
        let memo = &self.rows.first()?.memo;
        let order = || Order::many(self.rows.iter().map(|row| (row.to, row.amount))).with_memo(memo.as_str());
        self.rows.iter().all(|row| row.memo == *memo).then(order)
    }

    /// Returns the row that has a coin as that of its own id.
    pub(super) fn row_with(&self, coin: OutPoint) -> Option<usize> {
        self.by_coin.get(&coin.txid).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::IdKey;
    use proptest::prelude::*;
    use timecoin_protocol::transaction::Input;

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Two copies hold one list in different orders, and take turns. Each sees all that is final.
        #[test]
        fn each_row_is_paid_once_and_no_id_is_used_twice(
            drawn in prop::collection::vec(("a?", 0..3_u8, 600..602_u64), 1..60),
            turns in prop::collection::vec((any::<bool>(), 1..9_usize), 60),
        ) {
            let row = |(memo, payee, units): &(String, u8, u64)| {
                Row { memo: memo.clone(), ..Row::new(Owner([*payee; 20]), Amount(*units)) }
            };
            let mut copies = [drawn.iter().map(row).collect(), drawn.iter().rev().map(row).collect()]
                .map(|rows| Tally::new("id", rows, &[]));
            let (mut used, mut paid) = (BTreeSet::new(), 0);
            for (number, (is_second, rows_max)) in (0..).zip(turns) {
                let options = Order::many([]);
                let opening = (number == 0).then(|| "id".to_owned());
                let Some(order) = copies[usize::from(is_second)].orders(&options, rows_max, opening).next() else { break };
                prop_assert!(order.names().iter().all(|name| used.insert(name.clone())));
                paid += order.outputs.len();
                let coin = |name: &String| Input { outpoint: IdKey::PUBLIC.coin(Owner([9; 20]), name), amount: Amount::ZERO };
                let inputs = order.names().iter().map(coin).collect();
                let body = TransactionBody { inputs, outputs: order.outputs, memo: order.memo, signers: Vec::new() };
                copies.iter_mut().for_each(|copy| copy.strike(Txid([number; 32]), &body, true));
            }
            prop_assert_eq!(paid, drawn.len());
            for copy in &copies {
                prop_assert!(copy.strays.is_empty() && copy.unpaid_count() == 0);
                prop_assert_eq!(&BTreeSet::from_iter(copy.paid_ids().into_iter().chain(["id".to_owned()])), &used);
            }
        }
    }

    #[test]
    fn the_ids_of_a_list_never_change() {
        assert_eq!([0, 2].map(|parts| opening_id("wages", parts)), ["wages", "wages\n2"]);
        assert_eq!(crate::payments::publication::NOT_CANCELLED, "\n(published)");
        assert_eq!(row_id("wages", Owner([0xab; 20]), 1), format!("wages\n{}\n1", "ab".repeat(20)));
    }
}
