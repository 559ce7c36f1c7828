//! Followers that prune, and suffer one outage after another while the validators go on (`SPEC.md` P-10).
//!
//! The [oracle](super::denials) questions each one from the moment of its return. The validators have no faults
//! meanwhile, since a proposer that has had a gap itself may leave a final payment out.

use super::denials::Oracle;
use super::drills::prepare;
use super::logs::complaints;
use crate::cluster::{ClusterOptions, NodeProcess, STOP_GRACE, node_arguments};
use crate::failure::Failure;
use crate::load::Latency;
use crate::load::bank::Readings;
use crate::rpc::NodeClient;
use futures::future::try_join_all;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha12Rng;
use serde::Serialize;
use serde_json::{Value, json};
use std::fmt;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

/// Duration of an outage, in milliseconds.
const AWAY_MS: RangeInclusive<u64> = 50..=1_500;
/// Further duration of a pause. A shorter one only delays messages, and opens no gap.
const PAUSE_MIN: Duration = Duration::from_millis(3_100);
/// Time limit for a follower to be current again.
const CURRENT_TIMEOUT: Duration = Duration::from_secs(90);
/// Interval between checks of a follower that is not current.
const CHECK_PERIOD: Duration = Duration::from_millis(25);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outage {
    Kill,
    Stop,
    CutOff,
    Pause,
}

/// The outages of the first follower. It never restarts, so it still remembers the spends of pruned blocks.
const WITHOUT_RESTART: &[Outage] = &[Outage::CutOff, Outage::Pause, Outage::CutOff];
/// The outages of the other followers.
const WITH_RESTARTS: &[Outage] = &[Outage::Kill, Outage::Stop, Outage::CutOff];

/// The times from the end of an outage until the follower was current.
#[derive(Debug, Serialize)]
pub(crate) struct Gaps {
    after_restart: Latency,
    after_cut_off_or_pause: Latency,
}

impl fmt::Display for Gaps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "followers: {} gaps", self.after_restart.count + self.after_cut_off_or_pause.count)?;
        for (outage, times) in [("restart", &self.after_restart), ("cut-off or pause", &self.after_cut_off_or_pause)] {
            let Latency { count, p50_ms, max_ms, .. } = times;
            write!(f, "\n  current after a {outage}: {count} times, median {p50_ms:.0} ms, at most {max_ms:.0} ms")?;
        }
        Ok(())
    }
}

/// The network that followers join.
pub(super) struct Followers<'a> {
    pub cluster: &'a ClusterOptions,
    /// The addresses of the validators.
    pub peers: Vec<String>,
    pub oracle: &'a Oracle,
    pub seed: u64,
}

impl Followers<'_> {
    /// Runs `count` followers until `end`, and until each has had all its outages.
    pub async fn run(&self, count: usize, end: Instant, readings: &mut Readings) -> Result<Gaps, Failure> {
        let mut restarts_us = Vec::new();
        let mut others_us = Vec::new();
        for (found, times) in try_join_all((0..count).map(|index| self.follow(index, end))).await? {
            readings.add(found);
            for (outage, time_us) in times {
                match outage {
                    Outage::Kill | Outage::Stop => restarts_us.push(time_us),
                    Outage::CutOff | Outage::Pause => others_us.push(time_us),
                }
            }
        }
        Ok(Gaps { after_restart: Latency::of(restarts_us), after_cut_off_or_pause: Latency::of(others_us) })
    }

    /// Runs one follower. Returns its checked answers, and the microseconds until it was current after each outage.
    async fn follow(&self, index: usize, end: Instant) -> Result<(Readings, Vec<(Outage, u64)>), Failure> {
        let number = self.cluster.nodes + index + 1;
        let directory = self.cluster.directory.join(format!("follower-{number}"));
        prepare(&directory).map_err(Failure::io("create", &directory))?;
        let settings = ["rpc.unsafe_methods=true", "node.keep_epochs=12"].map(str::to_owned).into();
        let options = ClusterOptions { base_port: None, settings, ..self.cluster.clone() };
        let arguments = node_arguments(&options, &directory, &self.peers);
        let start = async || {
            let (node, said) = NodeProcess::start(number, &directory, &options.program, &arguments).await?;
            Ok::<_, Failure>((node, said.rpc.unwrap_or_default().replacen("http", "ws", 1)))
        };
        let mut rng = ChaCha12Rng::seed_from_u64(self.seed.wrapping_add(number as u64));
        let mut readings = Readings::default();
        let mut times = Vec::new();
        let (mut node, mut url) = start().await?;
        let (mut client, _) = self.question(&mut node, &url, 0, &mut rng, &mut readings).await?;

        let outages = if index == 0 { WITHOUT_RESTART } else { WITH_RESTARTS };
        for &outage in outages.iter().cycle() {
            if times.len() >= outages.len() && Instant::now() >= end {
                break;
            }
            match outage {
                Outage::Kill => node.kill().await?,
                Outage::Stop => stop(&mut node).await?,
                Outage::CutOff => cut_off(&client).await?,
                Outage::Pause if node.pause() => tokio::time::sleep(PAUSE_MIN).await,
                Outage::Pause => return Err(node.not_ready("cannot be paused", Duration::ZERO)),
            }
            tokio::time::sleep(Duration::from_millis(rng.random_range(AWAY_MS))).await;
            let returned_us = self.oracle.board.now_us();
            match outage {
                Outage::Kill | Outage::Stop => (node, url) = start().await?,
                Outage::CutOff => _ = client.call::<bool>("setnetworkactive", json!([true])).await?,
                Outage::Pause if node.resume() => {}
                Outage::Pause => return Err(node.not_ready("cannot resume after a pause", Duration::ZERO)),
            }
            let current_us;
            (client, current_us) = self.question(&mut node, &url, returned_us, &mut rng, &mut readings).await?;
            times.push((outage, current_us.saturating_sub(returned_us)));
        }
        stop(&mut node).await?;
        for complaint in complaints(number, node.log())? {
            readings.expect(false, "a follower logs no error", || complaint);
        }
        Ok((readings, times))
    }

    /// Checks a follower's answers until it is current. Returns the connection, and the time of that answer.
    async fn question(
        &self,
        node: &mut NodeProcess,
        url: &str,
        returned_us: u64,
        rng: &mut ChaCha12Rng,
        readings: &mut Readings,
    ) -> Result<(NodeClient, u64), Failure> {
        let deadline = Instant::now() + CURRENT_TIMEOUT;
        let mut connection = NodeClient::connect(url).await;
        while Instant::now() < deadline {
            let asked_us = self.oracle.board.now_us();
            let checked = match &connection {
                Ok(client) => self.oracle.check(client, returned_us, rng, readings).await,
                Err(error) => Err(error.clone()),
            };
            match checked {
                Ok(true) => return Ok((connection?, asked_us)),
                Ok(false) => {}
                // The node drops connections when it restarts from a snapshot.
                Err(error) if matches!(error.reason(), "unreachable" | "stopping") => {
                    node.check_running()?;
                    connection = NodeClient::connect(url).await;
                }
                Err(error) => return Err(error.into()),
            }
            tokio::time::sleep(CHECK_PERIOD).await;
        }
        Err(node.not_ready("is back, but not current", CURRENT_TIMEOUT))
    }
}

/// Switches a node's network off, and waits until its connections have closed.
async fn cut_off(client: &NodeClient) -> Result<(), Failure> {
    client.call::<bool>("setnetworkactive", json!([false])).await?;
    while !client.call::<Vec<Value>>("getpeerinfo", json!([])).await?.is_empty() {
        tokio::time::sleep(CHECK_PERIOD).await;
    }
    Ok(())
}

async fn stop(node: &mut NodeProcess) -> Result<(), Failure> {
    if node.stop(STOP_GRACE).await { Ok(()) } else { Err(node.not_ready("has not stopped cleanly", STOP_GRACE)) }
}
