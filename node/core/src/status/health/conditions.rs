//! The table of all health conditions, and of the places that show each.

use super::check::Check;
use super::following::Facts;
use super::{history, margin, role, storage};
use crate::view::{DataRead, View};
use Place::{ChainInfo, Log, Overview, Status};
use std::cell::OnceCell;

/// A place that shows a condition while it does not pass. Probes and metrics show all conditions, and are not listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// The `warnings` of `getblockchaininfo`, which strangers can read. Its checks must not wait for a disk.
    ChainInfo,
    /// The explorer's first page, which strangers can read too. Its checks must not wait for a disk.
    Overview,
    /// `timed validator status`. Its first sentence tells of sync, tip, peers, quorum, launch and signing.
    Status,
    /// The log, unless the component that finds the condition logs it with further fields. Its checks must not wait
    /// for a disk.
    Log,
}

/// A row of the table.
pub(super) struct Condition {
    /// The name in probes, warnings and the label of `timecoin_health`.
    pub(super) name: &'static str,
    /// Returns `None` while the condition does not apply to this node.
    pub(super) check: fn(&Subject<'_>) -> Option<Check>,
    pub(super) places: &'static [Place],
    /// The text for strangers, if that of the check can name addresses of peers.
    pub(super) public_text: Option<&'static str>,
    /// The words before the text in [`Place::Status`].
    pub(super) lead: &'static str,
}

const fn row(name: &'static str, check: fn(&Subject<'_>) -> Option<Check>, places: &'static [Place]) -> Condition {
    Condition { name, check, places, public_text: None, lead: "Warning:" }
}

/// All conditions, in the order in which every place shows them.
pub(super) const CONDITIONS: &[Condition] = &[
    row("database", |it| Some(storage::database(it.view, it.read())), &[Status]),
    row("files", |it| storage::files(it.view), &[Status]),
    row("blocks", |it| storage::blocks(&it.view.chain), &[Status]),
    row("ledger", |it| storage::ledger(it.view), &[Status, Log]),
    row("disk", |it| storage::space(it.view, it.read()), &[Status]),
    row("identity", |it| role::identity(it.view), &[Status, Log]),
    row("key", |it| role::key(it.view), &[Status]),
    row("sync", |it| Some(it.facts().sync()), &[ChainInfo, Overview]),
    row("tip", |it| Some(it.facts().tip()), &[ChainInfo, Overview]),
    Condition {
        public_text: Some("this node has too few peers"),
        ..row("peers", |it| Some(it.facts().connected()), &[ChainInfo])
    },
    // The overview shows quorum and margin in a section of their own.
    row("quorum", |it| Some(it.facts().quorum()), &[ChainInfo]),
    Condition { lead: "Its clock is", ..row("clock", |it| Some(it.facts().clock()), &[ChainInfo, Overview, Status]) },
    row("date", |it| it.facts().date(it.view.genesis.network), &[ChainInfo, Overview, Status, Log]),
    row("margin", |it| margin::check(it.view), &[Status]),
    row("launch", |it| role::launch(it.view), &[ChainInfo, Overview]),
    row("rules", |it| role::rules(it.view), &[ChainInfo, Overview, Status]),
    row("signing", |it| role::signing(it.view), &[]),
    row("votes", |it| role::votes(it.view), &[Status]),
    row("weight", |it| role::weight(it.view), &[Status]),
    row("reachable", |it| role::reachable(it.view), &[Status]),
    row("places", |it| role::places(it.view), &[Status]),
    row("relays", |it| role::relays(it.view), &[ChainInfo, Status, Log]),
    row("history", |it| history::reach(it.read()?), &[]),
    row("archive", |it| history::archive(it.view), &[Status, Log]),
];

/// The node under check. It gathers the inputs that several checks share once, and only if one of them runs.
pub(super) struct Subject<'a> {
    view: &'a View,
    facts: OnceCell<Facts>,
    read: OnceCell<Option<DataRead>>,
}

impl<'a> Subject<'a> {
    pub(super) const fn new(view: &'a View) -> Self {
        Self { view, facts: OnceCell::new(), read: OnceCell::new() }
    }

    fn facts(&self) -> &Facts {
        self.facts.get_or_init(|| Facts::of(self.view))
    }

    fn read(&self) -> Option<&DataRead> {
        self.read.get_or_init(|| storage::read_data(self.view)).as_ref()
    }
}
