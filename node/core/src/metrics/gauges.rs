//! Gauges read from the view on each scrape.

use super::families::{Families, Family};
use crate::bounds::EPOCHS_KEPT_MIN;
use crate::config::Profile;
use crate::network::{Counters, PeerInfo};
use crate::query::{rules_text, validator_table};
use crate::status::health::{Margin, Report, read_data};
use crate::status::quorum::{Heard, name};
use crate::status::signing;
use crate::status::validators::{ValidatorStatuses, Vote};
use crate::view::View;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Unit;
use std::collections::BTreeMap;
use std::fmt::Error;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use timecoin_api::ValidatorRow;
use timecoin_protocol::engine::Participation;
use timecoin_protocol::validator::Weight;

/// Maximum length of an exported peer version, in characters.
const VERSION_CHARS_MAX: usize = 24;
/// Maximum number of distinct peer versions exported. Peers control the value, and each is a time
/// series.
const VERSIONS_MAX: usize = 8;

/// The signing states of a validator key, as `signing::word` names them.
const SIGNING: [&str; 3] = ["enabled", "recovering", "disabled"];

/// The node's gauges.
#[derive(Debug)]
pub struct Gauges {
    view: Arc<View>,
    network: Counters,
}

impl Gauges {
    /// Creates gauges for a view and the swarm's drop counters.
    pub const fn new(view: Arc<View>, network: Counters) -> Self {
        Self { view, network }
    }

    /// Returns the unlabelled chain and pool metrics.
    fn numbers(&self) -> [(Family, u64); 17] {
        let view = &self.view;
        let state = self.view.state.load();
        let gauges = self.view.standing.load().gauges;
        let heard = Heard::of(view);
        let count = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        let behind = view.standing.load().peers_height.0.saturating_sub(state.height.0);
        let final_transactions = count(gauges.pool_final);
        [
            (Family::new("block_height", "Height of the last block"), state.height.0),
            (
                Family::new("block_round", "Round of the next block; it rises while validators cannot agree"),
                u64::from(gauges.round),
            ),
            (Family::new("blocks_behind", "Blocks that half of the peers have and this node lacks"), behind),
            (
                Family::new("snapshot_parts_missing", "Snapshot parts that this node has yet to fetch"),
                view.fetching
                    .load()
                    .as_ref()
                    .map_or(0, |snapshot| count(snapshot.parts.saturating_sub(snapshot.fetched))),
            ),
            (Family::new("epoch", "Epoch of the next block"), state.epoch.0),
            (Family::new("rule_set", "Rule set of the next block"), state.rules.number().into()),
            (
                Family::new(
                    "upgrade_needed",
                    "1 if this node is on hold, or is not ready for a rule set that a third of the weight is ready for",
                ),
                u64::from(
                    view.catch_up.hold.load().is_some()
                        || view.upgrade.load().as_ref().is_some_and(|upgrade| !upgrade.known),
                ),
            ),
            (Family::new("validators", "Validators of the epoch"), count(state.validators.len())),
            (Family::new("voting_weight_units", "Voting weight of all validators"), state.validators.total().0),
            (
                Family::new(
                    "heard_weight_units",
                    "Voting weight of the validators that this node hears from; \
                     finality needs more than two thirds of the total",
                ),
                heard.weight.0,
            ),
            (Family::new("supply_units", "Money supply: unspent outputs plus unpaid rewards"), state.supply.0),
            (Family::new("unspent_outputs", "Number of unspent outputs"), state.utxo_count),
            (
                Family::new("fee_rate_units", "Current minimum fee per byte of a payment; it follows demand"),
                state.fee_rate_now(&view.genesis.params),
            ),
            (Family::new("pool_transactions", "Payments in the pool"), count(gauges.pool_transactions)),
            (Family::new("pool_final_transactions", "Final payments that wait for a block"), final_transactions),
            (
                Family::new("pool_contested_transactions", "Payments in the pool that conflict with another payment"),
                count(gauges.pool_contested),
            ),
            (Family::new("orphan_transactions", "Payments that wait for an unknown parent"), count(gauges.orphans)),
        ]
    }

    /// Returns the counts of messages dropped because a queue was full, by kind.
    fn dropped(&self) -> [(&'static str, u64); 6] {
        let node = &self.view.overload;
        let swarm = &self.network;
        [
            ("gossip", node.gossip.total() + swarm.gossip_dropped.get() + swarm.verdicts_overdue.get()),
            ("requests", node.requests.total() + swarm.requests_dropped.get()),
            ("answers", node.answers.total()),
            ("announcements", node.announcements.total()),
            ("commands", node.commands.total()),
            ("news", node.news.total()),
        ]
    }

    /// Writes the results of the health checks, and the figures that they judge.
    fn encode_health(&self, families: &mut Families<'_>) -> Result<(), Error> {
        let report = Report::of(&self.view);
        let checks = report.results().map(|(name, passed)| (name.to_owned(), u64::from(passed)));
        let about = "1 for each check of `/healthz?verbose` that passes";
        families.gauges(&Family::new("health", about), "check", checks)?;
        let is_ready = report.status().is_success();
        families.gauge(&Family::new("ready", "1 if `/readyz` answers 200"), Some(u64::from(is_ready)))?;
        let age = Duration::from_millis(self.view.tip_age().millis()).as_secs_f64();
        let about =
            "Age of the last block as the check `tip` counts it, unaffected by restarts and changes of the date";
        families.gauge(&Family::with_unit("block_age", about, Unit::Seconds), Some(age))?;
        let watched = self.view.watched.load();
        let sample = |key| ([("validator", format!("{key}")), ("name", name(&watched, &key))], 1_u64);
        let about = "1 for each validator that is offline or does not vote, named as in `metrics.watch` or by its key";
        families.labelled(&Family::new("validator_missing", about), Margin::of(&self.view).missing().map(sample))
    }

    /// Writes the figures by which an archive is known to be in danger of a gap.
    fn encode_history(&self, families: &mut Families<'_>) -> Result<(), Error> {
        let seconds = |millis: u64| Duration::from_millis(millis).as_secs_f64();
        let is_archive = self.view.catch_up.is_archive.load(Ordering::Relaxed);
        families.gauge(&Family::new("archive", "1 if `node.archive` is set"), Some(u64::from(is_archive)))?;
        let about = "Time of the block from which on this node has all blocks, in seconds since 1970 UTC";
        let read = read_data(&self.view);
        let first = read.as_ref().and_then(|read| read.first_block).map(|(_, time_ms)| seconds(time_ms));
        families.gauge(&Family::with_unit("first_block_timestamp", about, Unit::Seconds), first)?;
        let about = "Share of `node.prune` that blocks and their index rows use, if it is set";
        let used = read.and_then(|read| Some(read.prunable_bytes? as f64 / *self.view.disks.prune_bytes.get()? as f64));
        families.gauge(&Family::new("prune_used_ratio", about), used)?;
        let params = &self.view.genesis.params;
        let kept_ms = params.block_interval_ms.saturating_mul(params.epoch_blocks).saturating_mul(EPOCHS_KEPT_MIN);
        let about = "Nominal duration of the 12 epochs whose blocks no node prunes";
        families.gauge(&Family::with_unit("retention_min", about, Unit::Seconds), Some(seconds(kept_ms)))
    }

    /// Writes the signing state and weight of this node's validator, if it has a key.
    fn encode_own(&self, families: &mut Families<'_>) -> Result<(), Error> {
        let Some(key) = self.view.validator else { return Ok(()) };
        let (state, _) = signing::state(&self.view);
        let about = "1 for the signing state of this validator's key";
        let states = SIGNING.map(|word| (word.to_owned(), u64::from(word == state)));
        families.gauges(&Family::new("own_signing", about), "state", states)?;
        let chain = self.view.state.load_full();
        let weight = chain.validators.weight_of(&key);
        let about = "Voting weight of this validator in this epoch";
        families.gauge(&Family::new("own_weight_units", about), Some(weight.0))?;
        let all = ValidatorStatuses::of(&chain, &self.view.genesis.params);
        let about = "Sum of the bonds for this validator, which is the weight of its full vote";
        families.gauge(&Family::new("own_bond_units", about), Some(all.bond(&key).0))?;
        let vote = all.status(&key).and_then(|status| status.vote);
        let states = Vote::ALL.map(|state| (state.word().to_owned(), u64::from(vote == Some(state))));
        let about = "1 for the state of this validator's vote: waiting, seat, gaining, full or fading";
        families.gauges(&Family::new("own_vote", about), "state", states)?;
        let about = "Epochs in which this validator was connected and signed, but no block has its precommit";
        families.counter(&Family::new("own_omitted_epochs", about), self.view.own_votes.omissions.epochs.total())?;
        let about = "Prepare and Commit votes for payments that this validator signed";
        families.counter(&Family::new("own_payment_votes", about), self.view.payment_votes.total())
    }

    fn encode_peers(&self, families: &mut Families<'_>) -> Result<(), Error> {
        let peers = self.view.peers.load();
        let inbound = peers.iter().filter(|peer| peer.inbound).count();
        let directions = [("inbound", inbound), ("outbound", peers.len() - inbound)];
        let directions = directions.map(|(direction, peers)| (direction.to_owned(), peers));
        families.gauges(
            &Family::new("peers", "Connected peers, by direction of the connection"),
            "direction",
            directions,
        )?;
        let position = self.view.swarm.position.load();
        let about = "Further inbound peers that this node has places for; 0 means that it is full";
        families.gauge(&Family::new("peer_places_free", about), Some(position.free_places))?;
        let about = "Inbound peers that were evicted or referred onward for lack of a place";
        families.counter(&Family::new("peers_turned_away", about), position.turned_away)?;
        let about = "Connected peers, by reported version";
        families.gauges(&Family::new("peer_versions", about), "version", versions(&peers))?;
        let pings = peers.iter().filter_map(|peer| peer.ping_us);
        let ping = median(pings.collect()).map(|micros| Duration::from_micros(micros).as_secs_f64());
        let about = "Median round-trip time to the connected peers";
        families.gauge(&Family::with_unit("peer_round_trip", about, Unit::Seconds), ping)
    }

    fn encode_validators(&self, families: &mut Families<'_>) -> Result<(), Error> {
        let profiles = self.view.profiles.load();
        let samples = profiles.iter().map(|(key, Profile { name, contact })| {
            ([("validator", key.to_string()), ("name", name.clone()), ("contact", contact.clone())], 1_u64)
        });
        let about = "1 for each validator whose node has claimed a name or a contact, also while it is offline";
        families.labelled(&Family::new("validator_info", about), samples)?;
        let sample = |row: ValidatorRow| {
            let labels = [
                ("validator", row.key.to_string()),
                ("ready", rules_text(&row)),
                ("presence", row.presence.words().to_owned()),
                ("name", row.name.unwrap_or_default()),
                ("version", row.version.unwrap_or_else(|| "unknown".to_owned())),
            ];
            (labels, row.share_ppm as f64 / 1e6)
        };
        let about =
            "Share of the voting weight of each validator with more than a seat, labelled as in `timed validator list`";
        let mut rows = validator_table(&self.view).validators;
        rows.retain(|row| row.weight > Weight::SEAT); // seats change hands, and each key would be a time series
        families.labelled(&Family::new("validator_share_ratio", about), rows.into_iter().map(sample))?;
        let about = "Validators that signed conflicting messages, by state: accused or removed";
        let removed = self.view.state.load().offenders.len();
        let offenders = [("accused".to_owned(), self.view.accused.len()), ("removed".to_owned(), removed)];
        families.gauges(&Family::new("offenders", about), "state", offenders)?;
        let state = self.view.state.load();
        let participation = Arc::clone(&self.view.standing.load().participation);
        let seen = participation.iter().filter(|seen| !state.validators.weight_of(&seen.key).is_seat());
        let seen = seen.filter_map(|seen| Some((seen.key.to_string(), signed_share(seen)?)));
        let about = "Share of the last 128 blocks that a validator with more than a seat signed in time";
        families.gauges(&Family::new("validator_participation_ratio", about), "validator", seen)
    }
}

/// Returns the number of peers per version. All but the most common versions are grouped as
/// `other`.
fn versions(peers: &[PeerInfo]) -> Vec<(String, u64)> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for peer in peers {
        let version: String = peer.agent.chars().take(VERSION_CHARS_MAX).collect();
        *counts.entry(version).or_default() += 1;
    }
    let mut versions: Vec<(String, u64)> = counts.into_iter().collect();
    versions.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let others = versions.split_off(versions.len().min(VERSIONS_MAX));
    if !others.is_empty() {
        versions.push(("other".to_owned(), others.iter().map(|(_, count)| count).sum()));
    }
    versions
}

fn median<T: Copy + Ord>(mut values: Vec<T>) -> Option<T> {
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}

/// Returns the share of blocks that a validator signed; `None` before a block was seen.
pub(super) fn signed_share(seen: &Participation) -> Option<f64> {
    (seen.blocks > 0).then(|| f64::from(seen.signed) / f64::from(seen.blocks))
}

impl Collector for Gauges {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let mut families = Families(encoder);
        for (family, value) in self.numbers() {
            families.gauge(&family, Some(value))?;
        }
        let block_time = Duration::from_millis(self.view.state.load().time_ms).as_secs_f64();
        let about = "Time of the last block, in seconds since 1970 UTC";
        families.gauge(&Family::with_unit("block_timestamp", about, Unit::Seconds), Some(block_time))?;
        let ahead = self.view.clock_ahead_ms.load(Ordering::Relaxed) as f64 / 1e3;
        let about = "Offset of this machine's clock from the validators' clocks; positive if it is ahead";
        families.gauge(&Family::with_unit("clock_offset", about, Unit::Seconds), Some(ahead))?;
        let about = "Damaged stored blocks that the node is trying to fetch from its peers";
        families.gauge(&Family::new("damaged_blocks", about), Some(self.view.chain.damaged_blocks().len()))?;
        let about = "Damaged stored blocks that are readable again";
        families.counter(&Family::new("mended_blocks", about), self.view.catch_up.repaired_blocks.total())?;
        self.encode_health(&mut families)?;
        self.encode_history(&mut families)?;
        self.encode_own(&mut families)?;
        self.encode_peers(&mut families)?;
        self.encode_validators(&mut families)?;
        super::watched::encode(&self.view, &mut families)?;
        let about = "Lines of output that were dropped because they could not be written";
        let lines = super::LOG_LINES_DROPPED.load(Ordering::Relaxed);
        families.counter(&Family::new("log_lines_dropped", about), lines)?;
        let about = "Messages and events dropped because a queue was full, by kind";
        families.counters(&Family::new("dropped", about), "kind", self.dropped())?;
        let about = "Peer requests refused for exceeding the rate limit";
        families.counter(&Family::new("requests_over_quota", about), self.network.requests_over_quota.get())?;
        families.counter(&Family::new("bans", "Peers banned for breaking rules"), self.network.bans.get())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::keys::PublicKey;

    /// Regression test: a validator with no observed blocks showed a share of 0, as if it never
    /// signed.
    #[test]
    fn nothing_is_shown_of_validators_that_were_not_seen_yet() {
        let unseen = Participation { key: PublicKey([1; 32]), blocks: 0, signed: 0 };
        assert_eq!(signed_share(&unseen), None);
        assert_eq!(signed_share(&Participation { blocks: 4, signed: 3, ..unseen }), Some(0.75));
    }

    /// Each version is a permanent time series, and a peer can report a new one on each connection.
    #[test]
    fn peers_cannot_make_the_number_of_versions_grow() {
        let peer = |agent: String| PeerInfo {
            peer_id: String::new(),
            address: String::new(),
            inbound: true,
            agent,
            ping_us: None,
            connected_at: 0,
            penalty: 0,
        };
        let mut peers: Vec<PeerInfo> = (0..20).map(|number| peer(format!("made-up/{number}"))).collect();
        peers.extend([peer("timed/0.1.0".to_owned()), peer("timed/0.1.0".to_owned())]);
        let versions = versions(&peers);
        assert_eq!((versions.len(), versions[0].clone()), (VERSIONS_MAX + 1, ("timed/0.1.0".to_owned(), 2)));
        assert_eq!(versions[VERSIONS_MAX], ("other".to_owned(), 13));
    }

    #[test]
    fn the_median_is_of_the_middle_one() {
        assert_eq!((median(vec![9, 1, 5]), median(vec![3]), median::<u64>(vec![])), (Some(5), Some(3), None));
    }
}
