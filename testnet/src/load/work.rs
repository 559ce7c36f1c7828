//! The work of the nodes during a run, from their metrics.

use super::report::table;
use crate::endpoints::Endpoints;
use serde::Serialize;
use std::collections::HashMap;
use std::fmt;
use std::time::Duration;
use timecoin_protocol::wire::Topic;

/// Time that a node has for its metrics.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The samples of one node, by name with labels.
type Samples = HashMap<String, f64>;

/// The metrics of all nodes at one moment. A node that does not answer has no samples.
#[derive(Debug, Default)]
pub(super) struct Scrape(Vec<Samples>);

impl Scrape {
    pub(super) async fn of(endpoints: &Endpoints) -> Self {
        let urls: Vec<String> = endpoints.nodes.iter().filter_map(|node| node.metrics.clone()).collect();
        let config = ureq::Agent::config_builder().proxy(None).max_redirects(0).timeout_global(Some(TIMEOUT));
        let agent = ureq::Agent::from(config.build());
        let get = move |url: &String| agent.get(url).call().ok()?.body_mut().read_to_string().ok();
        let all = move || urls.iter().map(|url| parse(&get(url).unwrap_or_default())).collect();
        Self(tokio::task::spawn_blocking(all).await.unwrap_or_default())
    }

    /// Returns the increase of each sample, as the mean of the nodes that had it both times.
    fn since(&self, before: &Self) -> Samples {
        let mut increases: HashMap<&String, Vec<f64>> = HashMap::new();
        for (after, before) in self.0.iter().zip(&before.0) {
            // The counters of a restarted node begin anew.
            if after.get("process_start_time_seconds") != before.get("process_start_time_seconds") {
                continue;
            }
            for (name, value) in after {
                increases.entry(name).or_default().push(value - before.get(name).unwrap_or(&0.0));
            }
        }
        increases.into_iter().map(|(name, all)| (name.clone(), all.iter().sum::<f64>() / all.len() as f64)).collect()
    }
}

/// Parses metrics. Nodes use different transports, so their received bytes become one sample.
fn parse(text: &str) -> Samples {
    let mut samples = Samples::new();
    for (name, value) in text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' ')) {
        let is_received = name.starts_with("libp2p_bandwidth_bytes_total") && name.contains("Inbound");
        let name = if is_received { "received_bytes" } else { name.trim_start_matches("timecoin_") };
        *samples.entry(name.to_owned()).or_default() += value.parse().unwrap_or(0.0);
    }
    samples
}

/// The work per accepted payment and node. A figure is `None` if no node reports it.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Work {
    signature_checks: Option<f64>,
    signatures_per_batch: Option<f64>,
    admissions: Option<f64>,
    syncs: Option<f64>,
    bytes_received: Option<f64>,
    driver_cpu_us: Option<f64>,
    /// Share of duplicates in the bytes of gossiped payments.
    duplicate_payments_percent: Option<f64>,
    /// Share of duplicates in the bytes of gossiped proposals.
    duplicate_proposals_percent: Option<f64>,
    /// Upper bound of the longest turn at any node.
    longest_turn_ms: Option<f64>,
    /// Upper bound of the CPU time of any turn.
    longest_turn_cpu_ms: Option<f64>,
}

impl Work {
    pub(super) fn between(before: &Scrape, after: &Scrape, payments: u64) -> Self {
        let mean = after.since(before);
        let each = |name: &str| if payments == 0 { None } else { Some(mean.get(name)? / payments as f64) };
        let duplicates = |topic: &str| {
            let bytes = |kind: &str| mean.get(&format!("gossip_{kind}_bytes_total{{topic=\"{topic}\"}}"));
            Some(100.0 - 100.0 * bytes("new")? / bytes("received").filter(|all| **all > 0.0)?)
        };
        let batches = each("signature_batches_total").filter(|batches| *batches > 0.0);
        Self {
            signature_checks: each("signature_checks_total"),
            signatures_per_batch: each("signature_checks_total").zip(batches).map(|(checks, batches)| checks / batches),
            admissions: each("admission_attempts_total"),
            syncs: each("journal_sync_seconds_count"),
            bytes_received: each("received_bytes"),
            driver_cpu_us: each("driver_turn_cpu_seconds_sum").filter(|sum| *sum > 0.0).map(|seconds| seconds * 1e6),
            duplicate_payments_percent: duplicates(Topic::Transactions.name()),
            duplicate_proposals_percent: duplicates(Topic::Blocks.name()),
            longest_turn_ms: longest_ms(&mean, "driver_turn_seconds"),
            longest_turn_cpu_ms: longest_ms(&mean, "driver_turn_cpu_seconds"),
        }
    }
}

/// Returns the bound of the first bucket of a histogram that has all its samples.
fn longest_ms(samples: &Samples, histogram: &str) -> Option<f64> {
    let count = samples.get(&format!("{histogram}_count")).filter(|count| **count > 0.0)?;
    let prefix = format!("{histogram}_bucket{{le=\"");
    let full = samples.iter().filter(|(_, within)| *within >= count);
    let bounds = full.filter_map(|(name, _)| name.strip_prefix(&prefix)?.strip_suffix("\"}")?.parse().ok());
    bounds.min_by(f64::total_cmp).map(|seconds| seconds * 1e3)
}

impl fmt::Display for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = table(["work of a node", ""]);
        for (name, value, digits) in [
            ("signature checks per payment", self.signature_checks, 2),
            ("signatures per batch", self.signatures_per_batch, 1),
            ("admissions per payment", self.admissions, 2),
            ("journal syncs per payment", self.syncs, 3),
            ("bytes received per payment", self.bytes_received, 0),
            ("CPU time of the driver per payment, µs", self.driver_cpu_us, 0),
            ("duplicates in gossiped payments, %", self.duplicate_payments_percent, 1),
            ("duplicates in gossiped proposals, %", self.duplicate_proposals_percent, 1),
            ("longest turn, at most, ms", self.longest_turn_ms, 0),
            ("CPU time of a turn, at most, ms", self.longest_turn_cpu_ms, 0),
        ] {
            table.add_row([
                name.to_owned(),
                value.map_or_else(|| "unknown".to_owned(), |value| format!("{value:.digits$}")),
            ]);
        }
        write!(f, "{table}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_restarted_or_lack_a_metric_do_not_count() {
        let node = |start: u32, admissions: u32| {
            parse(&format!("process_start_time_seconds {start}\ntimecoin_admission_attempts_total {admissions}"))
        };
        let before = Scrape(vec![node(1, 100), node(1, 100), parse(""), parse("other 1")]);
        let after = Scrape(vec![node(1, 120), node(2, 5), node(1, 900), parse("other 2")]);
        let work = Work::between(&before, &after, 10);
        assert_eq!((work.admissions, work.syncs), (Some(2.0), None));
    }
}
