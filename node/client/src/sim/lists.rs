//! One list, which the [copies](super::machines) of a wallet pay, draft, correct, stop and publish.
//!
//! Each command gets some version of the list, in an order of its own, and signed files turn up at any time. An
//! *account* is a row with its own id, or else all rows of a payee.
//!
//! - Nobody is overpaid: all payments to an account are rows of one version. Only payments without id coins that the
//!   user has accepted with `again`, before the wallet published, do not count.
//! - Success means that every row is paid, by the transaction that is named for it.
//! - After a stop with id coins, no account that it has called unpaid gets anything.
//! - Unless it was stopped, a new state directory can finish the list.

use super::host::Process;
use super::ledger::{KEYS, Rules, TIME, own, pay};
use super::machines::{self, Backup, PAUSE_MS, WAIT, has_coins, is_doubt, is_published, open, some_machine};
use super::node::Mode;
use super::world::World;
use crate::keys::{Draft, has_id_coin};
use crate::payments::order::without_change;
use crate::payments::payer::{Submission, pays_order};
use crate::payments::payroll::{Access, List, ListFiles, Progress, Row};
use crate::{Error, Remedy, Wallet};
use futures::future::join;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// Number of steps within which a process may be killed.
const STEPS: u64 = 450;
pub const ID: &str = "wages";

/// The payee, amount and memo of a row.
type Contents = (Owner, Amount, String);

fn contents(row: &Row) -> Contents {
    (row.to, row.amount, row.memo.clone())
}

/// Returns whether `whole` has each of `some`, as often as that does.
fn contains(whole: impl Iterator<Item = Contents>, some: impl IntoIterator<Item = Contents>) -> bool {
    let mut left = Vec::from_iter(whole);
    some.into_iter().all(|one| left.iter().position(|other| *other == one).map(|at| left.swap_remove(at)).is_some())
}

#[derive(Clone, Debug)]
enum Command {
    /// Pays these rows. A watch-only wallet drafts them.
    Pay(Vec<Row>),
    /// Submits the signed file at this position.
    Submit(usize),
    Stop,
    Publish,
    /// Records a payment without id coins as a part of these rows.
    Adopt(Vec<Row>, Txid),
}

struct Lists<'a> {
    world: &'a World,
    /// Whether the rows have ids of their own. The units below one TIME then tell them apart on the ledger.
    is_named: bool,
    /// The list as it was first, and after each correction.
    versions: Vec<Vec<Row>>,
    rows_made: u64,
    files: RefCell<Vec<Draft>>,
    /// The payments without id coins that were final when a user passed `again`.
    accepted: RefCell<BTreeSet<Txid>>,
    /// The accounts that a stop has closed, each with the number of payments that it had by then.
    closed: RefCell<BTreeMap<u64, usize>>,
    is_stop_tried: Cell<bool>,
}

/// Runs on a new ledger and an empty disk.
pub async fn run(world: &World) {
    let coins = vec![pay(own(0), 100 * TIME); 1 + world.below(3) as usize];
    let inputs_max = [3, 4, 5, 256][world.below(4) as usize];
    let inputs_max_before = world.state().nodes[0].inputs_max;
    {
        let mut state = world.state();
        state.found(coins);
        state.files.clear();
        state.is_calm = false;
    }
    heal_nodes(world, inputs_max);
    let is_named = world.one_in(if world.state().ledger.rules == Rules::NoCoins { 20 } else { 3 });
    let (files, accepted, closed, is_stop_tried) = Default::default();
    let mut lists =
        Lists { world, is_named, versions: Vec::new(), rows_made: 0, files, accepted, closed, is_stop_tried };
    let rows = (0..3 + world.below(4)).map(|_| lists.new_row()).collect();
    lists.versions.push(rows);
    let mut backup = Backup::default();
    for _ in 0..3 + world.below(4) {
        Box::pin(lists.act()).await;
        world.state().may_upgrade(3);
        lists.pause().await;
        backup.upset(world);
        if world.one_in(2) {
            lists.correct();
        }
    }
    world.state().is_calm = true;
    // Payments that a liar has held back arrive.
    world.state().skipped_ms += 4_000_000;
    heal_nodes(world, inputs_max);
    lists.pause().await;
    Box::pin(lists.finish()).await;
    heal_nodes(world, inputs_max_before);
}

fn heal_nodes(world: &World, inputs_max: usize) {
    for node in &mut world.state().nodes {
        (node.mode, node.first_block, node.inputs_max) = (Mode::Honest, 1, inputs_max);
    }
}

pub async fn progress(wallet: &Wallet, rows: Option<Vec<Row>>) -> Result<Progress<'_>, Error> {
    Box::pin(Progress::of(ListFiles::of(wallet, ID, Access::Write).await?, rows)).await
}

/// Does what `time-cli submit` does with the file of a list.
pub async fn submit(wallet: &Wallet, draft: &Draft, again: bool) -> Result<(), Error> {
    let mut progress = progress(wallet, None).await?;
    let is_payment = draft.transactions().iter().all(|transaction| pays_order(&transaction.body));
    let is_done =
        |progress: &Progress<'_>| is_payment && progress.tally.paid_count() > 0 && progress.tally.unpaid_count() == 0;
    if !is_done(&progress) {
        progress.expect_file(draft).await?;
    }
    let mut submission = Submission { draft, id: Some(ID), is_list: true, is_first: true, again, wait: WAIT };
    for transaction in draft.transactions() {
        if !is_done(&progress) && Box::pin(progress.submit(transaction, submission, &mut ())).await?.is_some() {
            submission.is_first = false;
        }
    }
    if is_done(&progress) { progress.end().await } else { Ok(()) }
}

impl Lists<'_> {
    fn some_payee(&self) -> Owner {
        Owner([10 + self.world.below(3) as u8; 20])
    }

    fn some_memo(&self) -> String {
        ["", "", "a", "b"][self.world.below(4) as usize].to_owned()
    }

    fn new_row(&mut self) -> Row {
        self.rows_made += 1;
        let number = if self.is_named { self.rows_made } else { 0 };
        let row = Row::new(self.some_payee(), Amount((1 + self.world.below(2)) * TIME + number));
        Row { memo: self.some_memo(), id: self.is_named.then(|| format!("row {number}")), ..row }
    }

    /// Adds a version that differs in one row. The user does not know whether that is paid.
    fn correct(&mut self) {
        let mut rows = self.versions.last().unwrap().clone();
        let at = self.world.below(rows.len() as u64) as usize;
        match self.world.below(6) {
            0 => rows.push(self.new_row()),
            1 if rows.len() > 1 => drop(rows.remove(at)),
            2 => rows[at].memo = self.some_memo(),
            3 => rows[at].to = self.some_payee(),
            _ => rows[at].amount = Amount(rows[at].amount.units() + TIME),
        }
        self.world.state().count("list corrected");
        self.versions.push(rows);
    }

    fn account(&self, (to, amount, _): &Contents) -> u64 {
        if self.is_named { amount.units() % TIME } else { to.0[0].into() }
    }

    /// Returns the rows that the ledger shows as paid.
    fn paid(&self) -> Vec<(Txid, Contents)> {
        let mut paid = Vec::new();
        for transaction in self.world.state().ledger.finals.iter().map(|done| &done.transaction) {
            let memo = String::from_utf8_lossy(&transaction.body.memo);
            let outputs = without_change(&transaction.body).iter().filter(|it| *it.lock.owner() != own(0));
            paid.extend(outputs.map(|it| (transaction.txid(), (*it.lock.owner(), it.amount, memo.to_string()))));
        }
        paid
    }

    /// Returns the payments to an account, without those that the user has accepted.
    fn paid_to(&self, account: u64) -> Vec<Contents> {
        let counts =
            |(txid, row): &(Txid, Contents)| self.account(row) == account && !self.accepted.borrow().contains(txid);
        self.paid().into_iter().filter(counts).map(|(_, row)| row).collect()
    }

    /// Returns the latest version or an older one, shuffled.
    fn some_rows(&self) -> Vec<Row> {
        let count = self.versions.len() as u64;
        let at = if self.world.one_in(4) { self.world.below(count) } else { count - 1 };
        let mut rows = self.versions[at as usize].clone();
        for at in 1..rows.len() {
            rows.swap(at, self.world.below(at as u64 + 1) as usize);
        }
        rows
    }

    async fn act(&self) {
        let world = self.world;
        let machine = some_machine(world);
        let has_coins = has_coins(&world.state());
        let may_publish = has_coins && world.state().ledger.rules == Rules::Upgraded && !is_published(&world.state());
        let files = self.files.borrow().len() as u64;
        let command = match world.below(10) {
            0..3 if may_publish => Command::Publish,
            3 | 4 => Command::Stop,
            5 | 6 if files > 0 => Command::Submit(world.below(files) as usize),
            _ => Command::Pay(self.some_rows()),
        };
        if has_coins && world.one_in(4) {
            world.state().count("one list at once");
            let rival =
                self.carry_out(if machine == "first" { "second" } else { "first" }, Command::Pay(self.some_rows()));
            join(Box::pin(self.carry_out(machine, command)), Box::pin(rival)).await;
            return;
        }
        self.carry_out(machine, command).await;
        if self.files.borrow().len() as u64 > files && world.one_in(2) {
            self.carry_out(some_machine(world), Command::Submit(files as usize)).await;
        }
    }

    /// Runs a command, and settles its doubts as the manual says.
    async fn carry_out(&self, machine: &str, command: Command) {
        let mut again = self.world.one_in(8);
        let is_careful = !self.world.one_in(4);
        for _ in 0..4 {
            let Some(Err(error)) = self.run(machine, &command, again).await else { return };
            match error {
                Error::PaidByCopy(txid) if is_careful => {
                    let adoption = Command::Adopt(self.some_rows(), txid);
                    let Some(Ok(())) = self.run(machine, &adoption, false).await else { return };
                    self.world.state().count("part adopted");
                }
                _ if is_doubt(&error) => again = true,
                _ => return,
            }
        }
    }

    /// Runs a command in a process of its own. Returns `None` if that is killed.
    async fn run(&self, machine: &str, command: &Command, again: bool) -> Option<Result<(), Error>> {
        let may_accept = self.world.state().ledger.rules != Rules::Coins;
        if again && may_accept && !is_published(&self.world.state()) {
            self.accepted.borrow_mut().extend(self.world.state().ledger.known(|body| !has_id_coin(body)));
        }
        let process = Process::start(self.world, STEPS);
        let work = async { Box::pin(self.command(&open(&process, machine).await?, command, again)).await };
        let result = process.run(600_000, Box::pin(work)).await;
        self.world.state().trace(|| {
            let what = match command {
                Command::Pay(rows) => {
                    format!("{:?}", Vec::from_iter(rows.iter().map(|row| (row.to.0[0], row.amount.units(), &row.memo))))
                }
                Command::Adopt(_, txid) => format!("Adopt({txid})"),
                other => format!("{other:?}"),
            };
            format!("list at {machine}: {what}, again: {again}: {result:?}")
        });
        if let Some(Err(error)) = &result {
            let is_wrong = is_doubt(error) && self.world.state().ledger.rules == Rules::Coins;
            self.world.check(!is_wrong, || format!("a doubt although all ids have coins: {error}"));
        }
        result
    }

    async fn command(&self, wallet: &Wallet, command: &Command, again: bool) -> Result<(), Error> {
        let options = machines::options(again);
        let can_sign = wallet.ensure_can_sign().is_ok();
        match command {
            // A user who interrupts the command leaves many more lists half paid than kills do.
            Command::Pay(rows) if can_sign && self.world.state().mishap("list interrupted", 2) => {
                let mut progress = progress(wallet, Some(rows.clone())).await?;
                Box::pin(progress.check(&options, false, &mut ())).await?;
                Box::pin(progress.pay_next(&options, &mut ())).await.map_err(|failure| failure.error)?;
            }
            Command::Pay(rows) if can_sign => {
                let list = List { wait: WAIT, again, ..List::new(ID, rows.clone()) };
                let txids = Box::pin(wallet.pay_list(&list, &mut ())).await?;
                self.check_success(rows, &txids);
            }
            Command::Pay(rows) => {
                let mut progress = progress(wallet, Some(rows.clone())).await?;
                if Box::pin(progress.check(&options, true, &mut ())).await?.is_none() {
                    self.check_success(rows, &Vec::from_iter(progress.tally.rows().filter_map(|(_, txid)| txid)));
                    return progress.end().await;
                }
                let bytes_max = if self.world.one_in(4) { 600 } else { usize::MAX };
                self.sign(Box::pin(progress.draft(&options, bytes_max, &mut ())).await?);
            }
            Command::Submit(file) => {
                let draft = self.files.borrow()[*file].clone();
                Box::pin(submit(wallet, &draft, again)).await?;
                self.world.state().count("list submitted");
            }
            Command::Stop => Box::pin(self.stop(wallet, again)).await?,
            Command::Publish => Box::pin(machines::publish(wallet, again)).await?,
            Command::Adopt(rows, txid) => Box::pin(progress(wallet, Some(rows.clone())).await?.adopt(*txid)).await?,
        }
        Ok(())
    }

    fn sign(&self, mut draft: Draft) {
        draft.sign(&KEYS[..1]);
        self.files.borrow_mut().push(draft);
    }

    /// Does what `time-cli cancel --id --force` does.
    async fn stop(&self, wallet: &Wallet, again: bool) -> Result<(), Error> {
        self.is_stop_tried.set(true);
        let options = machines::options(again);
        let can_sign = wallet.ensure_can_sign().is_ok();
        let has_coins = has_coins(&self.world.state());
        let known = self.world.state().ledger.finals.len();
        let all = Vec::from_iter(self.versions.iter().flatten().map(contents));
        let unpaid = if ListFiles::of(wallet, ID, Access::Read).await?.exist().await? {
            let mut progress = progress(wallet, None).await?;
            if let Some(draft) = Box::pin(progress.stop(&options, (!can_sign).then_some(usize::MAX))).await? {
                self.sign(draft);
                return Ok(());
            }
            let unpaid = Vec::from_iter(progress.tally.unpaid().map(|(_, row)| contents(row)));
            if has_coins {
                self.check_unpaid(&progress, &unpaid);
            }
            if progress.fees.is_empty() && !self.is_named { all } else { unpaid }
        } else if can_sign {
            wallet.ensure_may_cancel(ID, true).await?;
            Box::pin(wallet.cancel_id(ID, &options, &mut ())).await?;
            all
        } else {
            return Ok(());
        };
        self.world.state().count("list stopped");
        // A stop without coins binds only its own state, and the command may just have reported an earlier one.
        let is_binding = self.world.state().ledger.rules == Rules::Coins
            || has_coins
                && self.world.state().ledger.finals[known..].iter().any(|done| !pays_order(&done.transaction.body));
        if is_binding {
            for account in unpaid.iter().map(|row| self.account(row)) {
                let count = self.paid().iter().filter(|(_, row)| self.account(row) == account).count();
                self.closed.borrow_mut().entry(account).or_insert(count);
            }
        }
        Ok(())
    }

    /// Checks that the user would overpay nobody by paying the rows that a stop calls unpaid in another way.
    fn check_unpaid(&self, progress: &Progress<'_>, unpaid: &[Contents]) {
        if self.world.state().ledger.rules != Rules::Coins {
            return;
        }
        for account in unpaid.iter().map(|row| self.account(row)) {
            let rows =
                progress.tally.rows().filter(|(row, txid)| txid.is_some() && self.account(&contents(row)) == account);
            let paid = self.paid_to(account);
            self.world.check(paid.len() <= rows.count(), || format!("a stop calls {unpaid:?} unpaid, beside {paid:?}"));
        }
    }

    fn check_success(&self, rows: &[Row], txids: &[Txid]) {
        let paid = self.paid();
        let is_paid_by = |txid: &Txid| {
            let named = rows.iter().zip(txids).filter(|(_, other)| *other == txid).map(|(row, _)| contents(row));
            contains(paid.iter().filter(|(other, _)| other == txid).map(|(_, row)| row.clone()), named)
        };
        let mut state = self.world.state();
        state.count("list paid");
        state.check(txids.len() == rows.len() && txids.iter().all(is_paid_by), || {
            format!("a list is called paid by {txids:?}, but the ledger has {paid:?}")
        });
    }

    /// Lets transactions arrive, and checks the ledger.
    async fn pause(&self) {
        self.world.sleep_ms(PAUSE_MS).await;
        let now_ms = self.world.state().now_ms();
        self.world.state().ledger.advance(now_ms);
        let all = self.paid();
        for account in BTreeSet::from_iter(all.iter().map(|(_, row)| self.account(row))) {
            let paid = self.paid_to(account);
            let is_due = self.versions.iter().any(|rows| contains(rows.iter().map(contents), paid.clone()));
            self.world.check(is_due, || format!("a list has overpaid: {paid:?}"));
            let count = all.iter().filter(|(_, row)| self.account(row) == account).count();
            let is_late = self.closed.borrow().get(&account).is_some_and(|before| count > *before);
            self.world.check(!is_late, || format!("a list has paid after its stop: {paid:?}"));
        }
    }

    /// Restores the paid rows in the latest version, and pays the rest from a new state directory.
    async fn finish(&mut self) {
        let paid = self.paid();
        let is_hopeless = {
            let state = self.world.state();
            let has_old_parts =
                paid.iter().any(|(txid, _)| !has_id_coin(&state.ledger.find(*txid).unwrap().transaction.body));
            // A publication does not say how its ids were used.
            has_old_parts && state.ledger.with_memo("ids").next().is_some() || self.is_named && !has_coins(&state)
        };
        if is_hopeless || self.is_stop_tried.get() || !self.accepted.borrow().is_empty() {
            return;
        }
        let is_open = |row: &&Row| paid.iter().all(|(_, done)| self.account(done) != self.account(&contents(row)));
        let mut rows = Vec::from_iter(self.versions.last().unwrap().iter().filter(is_open).cloned());
        for (_, row) in &paid {
            let id = self.is_named.then(|| format!("row {}", self.account(row)));
            rows.push(Row { memo: row.2.clone(), id, ..Row::new(row.0, row.1) });
        }
        self.versions.push(rows.clone());
        let mut result = None;
        for _ in 0..3 + paid.len() {
            result = self.run("third", &Command::Pay(rows.clone()), false).await;
            if let Some(Err(Error::Usage { remedy: Remedy::Publish, .. })) = result {
                result = self.run("third", &Command::Publish, false).await;
                if let Some(Ok(())) = result {
                    self.pause().await;
                    result = self.run("third", &Command::Pay(rows.clone()), false).await;
                }
            }
            match result {
                Some(Err(Error::PaidByCopy(txid))) => {
                    drop(self.run("third", &Command::Adopt(rows.clone(), txid), false).await)
                }
                // The lag behind a gateway can outlast the short wait.
                Some(Err(Error::NotFinal { .. } | Error::Rejected { .. })) => self.pause().await,
                _ => break,
            }
        }
        self.world.check(matches!(result, Some(Ok(()))), || format!("a list cannot be finished: {result:?}"));
        self.pause().await;
    }
}
