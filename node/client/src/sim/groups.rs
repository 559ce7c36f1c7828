//! A group's wallet, whose files go from member to member, are copied, and turn up again later.
//!
//! The oracle is that an order is paid at most once, and not at all after its cancellation, whichever of its files are
//! completed. The nodes check that nothing reaches them without enough valid signatures.

use super::host::Process;
use super::ledger::{TIME, pay};
use super::node::{LAG_MS_MAX, Mode};
use super::world::World;
use crate::keys::{Draft, IdKey};
use crate::{Chain, Error, Order, Trust, Wallet};
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_testkit::Team;

/// Number of steps within which a process may be killed.
const STEPS: u64 = 60;
const WAIT: Duration = Duration::from_secs(3);

/// One order, and the files that have been written for it.
struct Payout<'a> {
    world: &'a World,
    team: &'a Team,
    order: Order,
    id: String,
    files: Vec<String>,
    /// Whether a cancellation has been drafted, after which nobody drafts the order again.
    is_given_up: bool,
    is_cancelled: bool,
}

/// Runs on a new ledger and an empty disk.
pub async fn run(world: &World) {
    let members = 2 + world.below(2) as usize;
    let team = Team::new(2, members);
    {
        let mut state = world.state();
        state.found([pay(Owner::from(&team.key()), 100 * TIME); 3]);
        state.files.clear();
        state.nodes.iter_mut().for_each(|node| (node.mode, node.first_block) = (Mode::Honest, 1));
    }
    for id in ["first", "second"] {
        let order = Order::new(Owner([9; 20]), Amount(TIME)).with_id(id).with_memo(id);
        let id = id.to_owned();
        let mut payout =
            Payout { world, team: &team, order, id, files: Vec::new(), is_given_up: false, is_cancelled: false };
        world.state().is_calm = false;
        for _ in 0..3 + world.below(6) {
            payout.act().await;
            world.state().may_upgrade(8);
            world.sleep_ms(world.below(800)).await;
        }
        world.state().is_calm = true;
        payout.finish().await;
    }
}

impl Payout<'_> {
    /// Runs one command of the wallet. Returns `None` if it is killed.
    async fn command<T>(&self, work: impl AsyncFnOnce(&Wallet) -> Result<T, Error>) -> Option<Result<T, Error>> {
        let process = Process::start(self.world, STEPS);
        let command = Box::pin(async {
            let chain = Chain::connect(process.client(), Trust::default()).await?;
            let wallet = Wallet::watch_only(chain, vec![self.team.key()], 1, Some("group".as_ref()))?;
            work(&wallet.with_id_key(IdKey::PUBLIC).with_group(Some(self.team.group.clone()))).await
        });
        process.run(600_000, command).await
    }

    async fn act(&mut self) {
        let file = self.world.below(self.files.len().max(1) as u64) as usize;
        match self.world.below(8) {
            _ if self.files.is_empty() => self.draft().await,
            0 => self.draft().await,
            1 => self.draft_cancellation(file).await,
            2..=5 => self.sign(file, self.world.below(self.team.keys.len() as u64) as usize),
            _ => self.submit(file).await,
        }
    }

    async fn draft(&mut self) {
        if self.is_given_up {
            return;
        }
        let mut order = self.order.clone();
        order.fee_rate = self.world.state().mishap("another fee rate", 2).then_some(2);
        if let Some(Ok(draft)) = self.command(async |wallet| wallet.draft(&order, &mut ()).await).await {
            self.files.push(draft.to_string());
        }
    }

    async fn draft_cancellation(&mut self, file: usize) {
        let txid = self.read(file).transactions()[0].txid();
        if let Some(Ok(draft)) = self.command(async |wallet| wallet.draft_cancellation(txid, None).await).await {
            self.is_given_up = true;
            self.files.push(draft.to_string());
        }
    }

    fn read(&self, file: usize) -> Draft {
        self.files[file].parse().unwrap()
    }

    /// Lets a member sign. The unsigned copy may stay in somebody's mail.
    fn sign(&mut self, file: usize, member: usize) {
        let mut draft = self.read(file);
        draft.sign(&self.team.keys[member..=member]);
        let copy = std::mem::replace(&mut self.files[file], draft.to_string());
        if self.world.state().mishap("a draft was copied", 3) {
            self.files.push(copy);
        }
    }

    async fn submit(&mut self, file: usize) {
        let draft = self.read(file);
        let result = self.command(async |wallet| wallet.submit(&draft, WAIT, &mut ()).await).await;
        let mut state = self.world.state();
        if draft.has_signatures() && !draft.missing().is_empty() {
            state.count("a half-signed draft was submitted");
        }
        if let Some(Ok(paid)) = result {
            let is_final = state.ledger.find(paid[0].txid).is_some();
            state.check(is_final, || format!("{} of a group is reported, and not final", paid[0].txid));
            self.is_cancelled |= paid[0].body.memo != self.id.as_bytes();
        }
    }

    /// Completes and submits every file, and checks the ledger.
    async fn finish(&mut self) {
        // Payments that are on their way arrive, and lagging nodes learn of them.
        self.world.sleep_ms(6_000 + 2 * LAG_MS_MAX).await;
        // A lagging node may have offered a spent coin. The file is then rejected, and the order drafted again.
        let mut submitted = 0;
        for _ in 0..3 {
            self.draft().await;
            let mut files = Vec::from_iter(submitted..self.files.len());
            // Cancellations are among the last files, and should often win.
            if self.world.one_in(2) {
                files.reverse();
            }
            for file in files {
                self.sign(file, 0);
                self.sign(file, 1);
                self.submit(file).await;
            }
            submitted = self.files.len();
        }
        let mut state = self.world.state();
        let paid = state.ledger.with_memo(&self.id).count();
        state.count(if self.is_cancelled { "a group cancelled" } else { "a group paid" });
        let allowed = usize::from(!self.is_given_up)..=usize::from(!self.is_cancelled);
        state.check(allowed.contains(&paid), || {
            format!("the group's {:?} was paid {paid} times; cancelled: {}", self.id, self.is_cancelled)
        });
    }
}
