//! A set of coins as a sorted list. Each type of `BTreeSet` would add a kilobyte to the module that phones load.

use timecoin_protocol::transaction::OutPoint;

#[derive(Clone, Debug, Default)]
pub(crate) struct CoinSet(Vec<OutPoint>);

impl CoinSet {
    pub(crate) fn contains(&self, coin: &OutPoint) -> bool {
        self.0.binary_search(coin).is_ok()
    }

    /// Adds a coin, and returns whether it is new.
    pub(crate) fn insert(&mut self, coin: OutPoint) -> bool {
        self.0.binary_search(&coin).inspect_err(|at| self.0.insert(*at, coin)).is_err()
    }

    pub(crate) fn extend<'a>(&mut self, coins: impl Iterator<Item = &'a OutPoint>) {
        coins.for_each(|coin| _ = self.insert(*coin));
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) const fn len(&self) -> usize {
        self.0.len()
    }
}
