//! Validator discovery: announces this node, dials unconnected validators, and saves their
//! addresses to a file.

use super::directory::Directory;
use super::known_peers::{KnownPeer, KnownPeers, Saved};
use super::own_key::OwnKey;
use super::pauses::Pauses;
use super::profiles;
use crate::bounds::{ANNOUNCE_MAX_MS, DIAL_FIRST_MS, DIAL_MAX_MS, FOLLOWER_PATIENCE_MS, REDIAL_MAX_MS};
use crate::clock::{self, Clock, ValidatorDates, date};
use crate::network::{Command, GossipId, LocalAddresses, STORED_ANNOUNCEMENT, is_circuit, split_circuit};
use crate::view::{MasternodeEntry, View};
use libp2p::{Multiaddr, PeerId};
use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Time, Verdict};
use timecoin_protocol::keys::{PublicKey, SecretKey, Verified};
use timecoin_protocol::wire::{Announcement, Topic};
use tokio::sync::{mpsc, watch};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

/// Minimum interval between this node's announcements for each validator, in milliseconds. All nodes
/// check and forward each one, so a set that starts at once would otherwise flood itself.
const ANNOUNCE_MS_PER_VALIDATOR: u64 = 50;
/// Interval between checks for due announcements and dials.
const TICK: Duration = Duration::from_millis(250);
/// Interval between refreshes of the peer list and the known peers file.
const REFRESH_MS: u64 = 1_000;
/// Initial interval between this node's announcements, in milliseconds. Doubles each time, and
/// resets as N-34 says.
const ANNOUNCE_FIRST_MS: u64 = 250;
/// Maximum delay between dials while the connected validators are not a quorum, in milliseconds. It
/// is short because the chain is halted until they connect.
const DIAL_WITHOUT_QUORUM_MAX_MS: u64 = 1_000;

/// Number of a missing node's announcements of circuits that are answered at once (N-35).
const PROMPT_ANSWERS_MAX: u8 = 3;

/// Initial backoff for dials.
const DIALLING: Pauses = Pauses::new(DIAL_FIRST_MS, DIAL_MAX_MS);

/// The task's state.
#[derive(Debug)]
pub struct ValidatorDiscovery {
    view: Arc<View>,
    directory: Arc<Directory>,
    commands: mpsc::Sender<Command>,
    clock: Clock,
    dates: ValidatorDates,
    /// Whether a wrong clock has been logged.
    is_clock_wrong: bool,
    key: Option<SecretKey>,
    external: Vec<Multiaddr>,
    file: KnownPeers,
    data_dir: PathBuf,
    announcing: Pauses,
    announced_at: Time,
    own_key: OwnKey,
    /// This node's addresses at the last refresh.
    addresses: Vec<Multiaddr>,
    dialling: HashMap<PeerId, Pauses>,
    /// Number of each missing node's announcements of circuits.
    circuits_heard: HashMap<PeerId, u8>,
    refresh_at: Time,
    saved: Saved,
    /// Whether this node's key was a validator at the last tick.
    was_member: bool,
    /// For each validator, the date of the last announcement whose addresses the peer manager has got.
    suggested: HashMap<PublicKey, u64>,
    /// The nodes and relays in the present validators' announcements, as the peer manager has last heard them.
    named: HashSet<PeerId>,
}

/// Events that [`ValidatorDiscovery`] reacts to.
#[derive(Debug)]
pub struct DiscoveryEvents {
    /// Verified announcements awaiting a verdict.
    pub announcements: mpsc::Receiver<(GossipId, Verified<Announcement>)>,
    /// A peer became ready, or an address was added.
    pub arrivals: watch::Receiver<()>,
}

impl ValidatorDiscovery {
    /// Creates the discovery task. `key` signs announcements, and `external` replaces the listening
    /// addresses in them.
    #[must_use]
    pub fn new(
        directory: Arc<Directory>,
        commands: mpsc::Sender<Command>,
        clock: Clock,
        key: Option<SecretKey>,
        external: Vec<Multiaddr>,
        data_dir: &Path,
    ) -> Self {
        Self {
            view: Arc::clone(directory.view()),
            directory,
            commands,
            clock,
            dates: ValidatorDates::default(),
            is_clock_wrong: false,
            key,
            external,
            file: KnownPeers::new(data_dir),
            data_dir: data_dir.to_owned(),
            announcing: Pauses::new(ANNOUNCE_FIRST_MS, ANNOUNCE_MAX_MS),
            announced_at: Time(0),
            own_key: OwnKey::default(),
            addresses: Vec::new(),
            dialling: HashMap::new(),
            circuits_heard: HashMap::new(),
            refresh_at: Time(0),
            saved: Saved::default(),
            was_member: false,
            suggested: HashMap::new(),
            named: HashSet::new(),
        }
    }

    /// Runs until stopped.
    pub async fn run(mut self, mut events: DiscoveryEvents, stop: CancellationToken) {
        self.dial_known().await;
        let dir = self.data_dir.clone();
        if let Ok(saved) = tokio::task::spawn_blocking(move || profiles::read(&dir)).await {
            self.view.profiles.store(Arc::new(saved));
        }
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                announcement = events.announcements.recv() => match announcement {
                    Some((id, announcement)) => {
                        self.validate(id, &announcement);
                        // Not for each one, since a part of the validators would look like a small network.
                        if events.announcements.is_empty() {
                            self.suggest_validators();
                        }
                    }
                    None => break,
                },
                arrival = events.arrivals.changed() => match arrival {
                    Ok(()) => self.on_arrival(),
                    Err(_) => break,
                },
                _ = tick.tick() => self.tick().await,
            }
        }
        self.save().await;
    }

    /// Announces this node to all, unless the swarm gives the announcement to the new peer alone (N-34).
    fn on_arrival(&mut self) {
        if self.view.swarm.greetings.take_need_for_gossip() || !self.view.swarm.peer_control.is_open() {
            self.announcing.restart(self.clock.now());
        }
    }

    fn validate(&mut self, id: GossipId, announcement: &Announcement) {
        let was_stored = id == STORED_ANNOUNCEMENT;
        if was_stored && self.view.validator == Some(announcement.validator) {
            return; // it may be from this node, or from the machine that the validator has left
        }
        self.own_key.check(&self.view, announcement, date().millis());
        let verdict = self.directory.accept(announcement, date().millis());
        // Only an announcement that is not older than the known one shows its signer's clock.
        let Announcement { validator, time_ms, .. } = *announcement;
        let is_new = verdict == Verdict::Accept || time_ms > date().millis();
        // One that waited behind a long answer would make this clock seem ahead.
        let may_be_late =
            was_stored || (time_ms < date().millis() && self.view.swarm.transfers.is_receiving(Instant::now()));
        if is_new && !may_be_late && self.view.state.load().is_validator(&validator) {
            self.dates.note(validator, time_ms, self.clock.now(), self.clock.date_offset_ms());
        }
        let entry = self.view.masternodes.get(&validator).map(|entry| entry.clone());
        if verdict == Verdict::Accept
            && let Some(entry) = entry
        {
            self.view.swarm.greetings.store(validator, encode(announcement), Instant::now());
            self.on_running(&entry);
        }
        self.command(Command::Verdict(id, verdict));
    }

    /// Prepares to connect with a node that has just announced itself (N-35).
    fn on_running(&mut self, MasternodeEntry { peer, addresses, .. }: &MasternodeEntry) {
        if !self.directory.nodes().load().contains(peer) {
            self.directory.renew_nodes(); // its reservation or circuit may come at any moment
        }
        if !self.is_member() || self.directory.is_ready(peer) {
            return;
        }
        let pauses = self.dialling.entry(*peer).or_insert(DIALLING);
        pauses.pause_ms = pauses.pause_ms.min(REDIAL_MAX_MS);
        let heard = self.circuits_heard.entry(*peer).or_default();
        // It may be unable to dial, and accepts circuits only from nodes whose announcements it has (N-39).
        if addresses.iter().any(is_circuit) && *heard < PROMPT_ANSWERS_MAX {
            *heard += 1;
            *pauses = DIALLING;
            self.announcing.pause_ms = 0;
        }
    }

    /// Returns whether this node's key is a validator of this epoch or the next one.
    fn is_member(&self) -> bool {
        self.view.validator.is_some_and(|key| self.view.state.load().is_validator(&key))
    }

    /// Returns whether new blocks are overdue, and the node has had the time to fetch some.
    fn lacks_blocks(&self, now: Time) -> bool {
        now >= self.view.started_at.plus_ms(FOLLOWER_PATIENCE_MS)
            && !self.view.has_new_block(date().millis().saturating_sub(FOLLOWER_PATIENCE_MS))
    }

    async fn tick(&mut self) {
        let now = self.clock.now();
        if self.clock.take_jump().is_some() {
            self.announcing.restart(now);
            self.dates.note_jump(now, self.clock.date_offset_ms());
        }
        let is_member = self.is_member();
        if is_member && !self.was_member {
            self.announcing.restart(now); // peers have not forwarded its announcements so far (N-33)
        }
        self.was_member = is_member;
        self.view.swarm.reception.set_tip(self.view.state.load().height.0, self.lacks_blocks(now));
        self.follow_addresses(now);
        // Signed anew each time, since new peers check their clocks against it.
        let greeting = if is_member { self.key.as_ref().map(|key| encode(&self.sign(key))) } else { None };
        self.view.swarm.greetings.set_own(greeting);
        self.announce(now);
        self.dial_missing(now);
        if now >= self.refresh_at {
            self.refresh_at = now.plus_ms(REFRESH_MS);
            self.directory.renew_nodes();
            self.suggest_validators();
            self.name_announced();
            self.view.swarm.greetings.expire(Instant::now());
            self.compare_dates();
            crate::status::upgrade::refresh(&self.view, date().millis());
            self.save().await;
            self.learn_profiles().await;
        }
    }

    async fn learn_profiles(&self) {
        let Some(changed) = profiles::learn(&self.view) else { return };
        let dir = self.data_dir.clone();
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || profiles::write(&dir, &changed)).await {
            tracing::warn!(%error, "the file of validators' names cannot be written");
        }
    }

    /// Publishes the offset of this machine's clock, and logs when it becomes wrong or right.
    fn compare_dates(&mut self) {
        let state = self.view.state.load();
        let ahead_ms = self.dates.ahead_ms(self.clock.date_offset_ms(), &state.validators);
        self.view.clock_ahead_ms.store(ahead_ms, Ordering::Relaxed);
        let problem = clock::problem(ahead_ms, clock::block_date_ms(&state), date().millis());
        match (std::mem::replace(&mut self.is_clock_wrong, problem.is_some()), problem) {
            (false, Some(problem)) => tracing::warn!("the clock is {problem}"),
            (true, None) => tracing::info!("the clock agrees with those of the validators"),
            _ => {}
        }
    }

    /// Announces this validator's addresses, more often after startup and after a change (N-34).
    fn announce(&mut self, now: Time) {
        let Some(key) = &self.key else { return };
        let validators = self.view.state.load().validators.len() as u64;
        let distance_ms = validators.saturating_mul(ANNOUNCE_MS_PER_VALIDATOR).min(ANNOUNCE_MAX_MS);
        if now < self.announced_at.plus_ms(distance_ms) || !self.announcing.is_due(now, ANNOUNCE_MAX_MS) {
            return;
        }
        if !self.directory.peers().is_empty() {
            self.announced_at = now;
        }
        let announcement = self.sign(key);
        let announced_ms = announcement.time_ms;
        self.own_key.note_signed(announced_ms);
        let entry = MasternodeEntry { peer: self.view.peer_id, addresses: self.own_addresses(), announced_ms };
        self.view.masternodes.insert(key.public(), entry);
        self.command(Command::Publish(Topic::Masternodes, encode(&announcement)));
    }

    fn sign(&self, key: &SecretKey) -> Announcement {
        let addresses = self.own_addresses().iter().map(Multiaddr::to_vec).collect();
        Announcement::sign(self.view.peer_id.to_bytes(), addresses, date().millis(), key, &self.view.genesis_hash)
    }

    fn own_addresses(&self) -> Vec<Multiaddr> {
        let known = self.view.swarm.local_addresses.load();
        if !known.listening().is_empty() || known.is_hidden() {
            return known.announced();
        }
        // The node does not listen, or a program has connected the parts itself.
        let mut given = LocalAddresses::new(&self.external, &[]);
        self.view.listening.load().iter().for_each(|address| given.listen(address.clone()));
        given.announced()
    }

    /// Drops lost addresses from the view, and announces any change soon (N-34).
    fn follow_addresses(&mut self, now: Time) {
        let known = self.view.swarm.local_addresses.load();
        if !known.listening().is_empty() {
            self.view.listening.store(Arc::new(known.listening().to_vec()));
        }
        let addresses = self.own_addresses();
        if addresses != self.addresses {
            self.addresses = addresses;
            self.announcing.restart(now);
        }
    }

    /// Returns the addresses of an announcement that this node believes (N-18).
    fn believed(&self, peer: PeerId, addresses: Vec<Multiaddr>) -> Vec<Multiaddr> {
        self.view.swarm.local_addresses.load().believed(peer, addresses, None)
    }

    /// Gives the peer manager of a follower the addresses of new announcements. It chooses whom to dial (N-18).
    fn suggest_validators(&mut self) {
        if self.is_member() {
            return;
        }
        let state = self.view.state.load();
        self.suggested.retain(|key, _| state.is_validator(key));
        let news =
            self.view.masternodes.iter().filter(|entry| self.suggested.get(entry.key()) != Some(&entry.announced_ms));
        let (dates, nodes): (Vec<_>, Vec<_>) = news
            .filter(|entry| state.is_validator(entry.key()))
            .map(|entry| {
                let node = (entry.peer, self.believed(entry.peer, entry.addresses.clone()));
                // A validator of the next epoch has no weight yet.
                ((*entry.key(), entry.announced_ms), (node, state.validators.weight_of(entry.key()).0.max(1)))
            })
            .unzip();
        if !nodes.is_empty() && self.view.swarm.peer_control.suggest(nodes, Vec::new()) {
            self.suggested.extend(dates);
        }
    }

    /// Tells the peer manager whom the present announcements name, so that it can give up former validators (N-18).
    fn name_announced(&mut self) {
        // Until then, the validators of the last run may be the only way back to the network.
        if !self.view.is_synced() {
            return;
        }
        let state = self.view.state.load();
        let mut named = HashSet::new();
        for entry in self.view.masternodes.iter().filter(|entry| state.is_validator(entry.key())) {
            named.insert(entry.peer);
            named.extend(entry.addresses.iter().filter_map(split_circuit).map(|(_, relay)| relay));
        }
        if named != self.named && self.view.swarm.peer_control.name_announced(named.clone()) {
            self.named = named;
        }
    }

    /// Dials the missing validators, if this node is one of them (N-35). The peer manager chooses for a follower.
    fn dial_missing(&mut self, now: Time) {
        let is_member = self.is_member();
        // In a program that has connected the parts itself, the manager cannot learn that the node may be eclipsed.
        let is_on_its_own = !self.view.swarm.peer_control.is_open() && self.lacks_blocks(now);
        if !is_member && (!is_on_its_own || self.directory.has_quorum()) {
            return;
        }
        let missing = self.directory.missing();
        self.dialling.retain(|peer, _| missing.iter().any(|(other, _)| other == peer));
        self.circuits_heard.retain(|peer, _| self.dialling.contains_key(peer));
        if missing.is_empty() {
            return;
        }
        let is_awaited = is_member && !self.directory.has_quorum();
        let pause_ms_max = if is_awaited { DIAL_WITHOUT_QUORUM_MAX_MS } else { DIAL_MAX_MS };
        for (peer, addresses) in missing {
            let pauses = self.dialling.entry(peer).or_insert(DIALLING);
            if pauses.is_due(now, pause_ms_max) {
                self.command(Command::Dial(peer, self.believed(peer, addresses)));
            }
        }
    }

    /// Gives the peer manager the peers of the last run to choose among. A validator dials all other validators.
    async fn dial_known(&mut self) {
        let file = self.file.clone();
        let Ok(saved) = tokio::task::spawn_blocking(move || file.load()).await else { return };
        let nodes = if self.is_member() { &[][..] } else { &saved.validators };
        let nodes = nodes.iter().map(|node| (node.clone(), 1)).collect();
        if !self.view.swarm.peer_control.suggest(nodes, saved.paths.clone()) || self.is_member() {
            for (peer, addresses) in saved.validators.iter().filter(|(peer, _)| *peer != self.view.peer_id) {
                self.command(Command::Dial(*peer, addresses.clone()));
            }
        }
        self.saved = saved;
    }

    /// Rewrites the known peers file if it has changed. Each list stays as it is until the node knows a new one.
    async fn save(&mut self) {
        let own = self.view.peer_id;
        let state = self.view.state.load_full();
        let others = self.view.masternodes.iter().filter(|entry| entry.peer != own && state.is_validator(entry.key()));
        let mut validators: Vec<KnownPeer> =
            others.map(|entry| (entry.peer, self.believed(entry.peer, entry.addresses.clone()))).collect();
        validators.sort_unstable_by_key(|(peer, _)| *peer);
        let paths = Vec::clone(&self.view.swarm.proven_peers.load());
        let newer = |new: Vec<KnownPeer>, old: &[KnownPeer]| if new.is_empty() { old.to_vec() } else { new };
        let saved =
            Saved { validators: newer(validators, &self.saved.validators), paths: newer(paths, &self.saved.paths) };
        if saved == self.saved {
            return;
        }
        let file = self.file.clone();
        let content = saved.clone();
        match tokio::task::spawn_blocking(move || file.store(&content)).await {
            Ok(Ok(())) => self.saved = saved,
            Ok(Err(error)) => tracing::warn!(%error, "the file of known peers cannot be written"),
            Err(error) => tracing::warn!(%error, "the file of known peers was not written"),
        }
    }

    fn command(&self, command: Command) {
        if self.commands.try_send(command).is_err() {
            self.view.overload.commands.count();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;
    use timecoin_protocol::amount::UNITS_PER_TIME;
    use timecoin_protocol::ledger::genesis_state;
    use timecoin_testkit::{bond, devnet, key};

    /// Returns the number of announcements in ten seconds, during which peers keep arriving.
    fn announcements(validators: usize) -> usize {
        let bonds = (0..validators).map(|number| bond(key(1, number).public(), 10_000 * UNITS_PER_TIME));
        let genesis = Arc::new(devnet("discovery", 10, bonds));
        let (state, files) = (genesis_state(&genesis).unwrap(), tempfile::tempdir().unwrap());
        let reader = Store::open(files.path(), &genesis).unwrap().reader;
        let view = View::new(genesis, None, PeerId::random(), state, reader, Time(0), mpsc::channel(1).0);
        let (directory, (commands, sent)) = (Arc::new(Directory::new(Arc::new(view))), mpsc::channel(100));
        directory.peer_ready(PeerId::random());
        let mut discovery =
            ValidatorDiscovery::new(directory, commands, Clock::start(), Some(key(1, 0)), Vec::new(), files.path());
        for now in (0..40).map(|tick| Time(0).plus_ms(ANNOUNCE_MAX_MS + tick * ANNOUNCE_FIRST_MS)) {
            discovery.announce(now);
            discovery.announcing.restart(now);
        }
        sent.len()
    }

    /// Regression test: fifty validators that started at once were too busy to connect.
    #[test]
    fn n_34_validators_of_a_large_set_announce_less_often() {
        assert_eq!([4, 50].map(announcements), [40, 4]);
    }
}
