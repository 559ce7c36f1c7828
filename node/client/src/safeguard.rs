//! The rules that the simulator can take out, to show that it notices their absence (mutation testing).
//!
//! Outside of this crate's tests, [`is_removed`] is constant and its branches compile away.

macro_rules! safeguards {
    ($($(#[$doc:meta])* $name:ident,)+) => {
        /// A rule that protects money.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Safeguard {
            $($(#[$doc])* $name,)+
        }

        #[cfg(test)]
        pub(crate) const ALL: &[Safeguard] = &[$(Safeguard::$name,)+];
    };
}

safeguards! {
    /// A payment is saved before it is sent.
    SaveBeforeSending,
    /// All attempts of a payment spend the same first coin.
    SharedCoin,
    /// A payment is marked as reported only after its result was shown.
    ReportLast,
    /// An order without an id coin uses only coins that a node has listed since the order began.
    NewCoins,
    /// A paid id is remembered.
    LastingId,
    /// An attempt of an earlier occasion does not pass for this order.
    StaleAttempts,
    /// No two payments have the same txid.
    UniqueTxid,
    /// A payment that was only sent does not count as paid.
    SentIsNotPaid,
    /// The order of payees does not matter.
    SortedPayees,
    /// Refunds of different amounts are different orders.
    RefundAmount,
    /// The rest of a refund excludes earlier refunds.
    RefundRest,
    /// Coins of a payee are spent last.
    OtherCoins,
    /// A node without the necessary blocks gives no answer.
    MissingBlocks,
    /// A node that lags gives no answer.
    LaggingNode,
    /// A restored wallet searches all its addresses.
    FullSearch,
    /// A watcher's progress belongs to one network.
    ProgressNetwork,
    /// A watcher waits for a receiver that is down, and keeps the order.
    ReceiverDown,
    /// A throttled call is repeated.
    Throttling,
    /// A node that hangs is left within seconds.
    HangingNode,
    /// The journal must account for every spend of the wallet, as long as ids may have been paid without their coins.
    CopiedPayments,
    /// Equal payments of different ids differ in their fees, while they have no coins.
    Salt,
    /// A payment spends the coin of its id.
    IdCoin,
    /// A cancellation spends the coin of its id.
    CancellationCoin,
    /// The mark that a wallet has published comes after all its old ids.
    PublishedIds,
    /// A corrected list is refused if a paid row has changed.
    PaidRows,
    /// A final payment keeps its id when it is forgotten.
    FinalId,
    /// A request is paid only at a node that would show an earlier payment of it.
    RequestBlocks,
    /// A list is complete only up to the height that came with it.
    OwnTip,
    /// A payment that one node has listed, and the next does not know, is asked for again.
    AskAgain,
    /// A failure names the attempt that may still pay its order.
    LiveAttempt,
    /// A search for addresses is complete only at a node that has all blocks.
    SearchBlocks,
    /// An id is paid only after a search of all addresses in the oldest blocks that the node has.
    SearchAgain,
    /// A list of the active addresses is complete only up to the height that came with it.
    ActivityTip,
}

#[cfg(test)]
thread_local! {
    /// The rule that is taken out on this thread.
    pub(crate) static REMOVED: std::cell::Cell<Option<Safeguard>> = const { std::cell::Cell::new(None) };
}

#[cfg(test)]
pub(crate) fn is_removed(safeguard: Safeguard) -> bool {
    REMOVED.get() == Some(safeguard)
}

#[cfg(not(test))]
pub(crate) const fn is_removed(_: Safeguard) -> bool {
    false
}
