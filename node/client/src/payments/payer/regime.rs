//! The stages by which a wallet's ids pass from its journal to the network.

/// The guard of a wallet's ids. It only ever advances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Regime {
    /// The network's rules have no id coins, so only journals know ids.
    Journal,
    /// New ids have coins, but there may be older ones without.
    Both,
    /// All ids have coins.
    Coins,
    /// The ids are made up by the wallet page. They mean nothing to other copies, and would only fill the ledger.
    #[cfg(target_family = "wasm")]
    Local,
}

impl Regime {
    pub(crate) const fn has_coins(self) -> bool {
        matches!(self, Self::Both | Self::Coins)
    }

    pub(crate) const fn has_old_ids(self) -> bool {
        matches!(self, Self::Journal | Self::Both)
    }
}
