//! Optional scenarios between the episodes: unwritable logs, wrong dates, new nodes, and the
//! accidents of [`halts`](super::halts).
//!
//! Logs and dates hit more validators than the network can spare. New blocks therefore prove that
//! an affected validator still votes.

use super::dates::DateShift;
use super::fleet::Fleet;
use super::halts::{future_date, lost_data};
use super::logs::complaints;
use super::strangers::Stage;
use crate::cluster::{ClusterOptions, NodeProcess, node_arguments};
use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::rpc::{BlockInfo, NodeClient};
use clap::ValueEnum;
use serde_json::json;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

/// Size of a wrong date, in seconds.
const SHIFT_SECONDS: i64 = 2 * 3_600;
/// Duration of a wrong date.
const WRONG_DATE: Duration = Duration::from_secs(2);
/// Number of blocks that prove that the network runs; the first may be decided already.
const BLOCKS: usize = 3;
/// Age of a network, in epochs, from which a new node certainly starts with a snapshot.
const SNAPSHOT_EPOCHS: u64 = 8;
/// Time limit for a new node to catch up, and again to stop.
const JOIN_TIMEOUT: Duration = Duration::from_secs(90);
/// Interval between checks of a new node.
const JOIN_PERIOD: Duration = Duration::from_millis(100);

/// An optional scenario of a chaos run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Drill {
    /// Validators log to a pipe that is full, and then closed.
    Logs,
    /// The date of validators is two hours off and then corrected (Linux; needs `cc`).
    Dates,
    /// A new node joins by snapshot over QUIC. Waits for epoch 8, so use a low --epoch-blocks.
    Joins,
    /// A third of the validators or more start with an empty data directory; every second time, the old one returns.
    LostData,
    /// The date of all validators is a year ahead for two seconds (Linux; needs `cc`).
    FutureDate,
    /// Three strangers bond, vote and vanish, and one returns. Takes 70 epochs, so use a low --epoch-blocks.
    Strangers,
    /// Over a third of all bonds is for a key that no node runs. Takes five epochs.
    BondWithoutNode,
}

impl Drill {
    /// Returns whether this is an accident that could halt the network.
    pub(super) const fn is_accident(self) -> bool {
        !matches!(self, Self::Logs | Self::Dates | Self::Joins)
    }

    /// Runs the drill. `round` counts earlier runs of it, and selects nodes and variants.
    pub(super) async fn run(
        self,
        fleet: &mut Fleet,
        cluster: &ClusterOptions,
        endpoints: &Endpoints,
        round: usize,
    ) -> Result<(), Failure> {
        let count = cluster.nodes.div_ceil(3);
        let victims: Vec<usize> = (0..cluster.nodes).cycle().skip(round).take(count).collect();
        let is_even = round.is_multiple_of(2);
        match self {
            Self::Logs => logs(fleet, &victims).await,
            Self::Dates => dates(fleet, &victims, if is_even { SHIFT_SECONDS } else { -SHIFT_SECONDS }).await,
            Self::Joins => join(fleet, cluster).await,
            // The only validator has no peer to fetch blocks from.
            Self::LostData => lost_data(fleet, &victims, !is_even || cluster.nodes == 1).await,
            Self::FutureDate => future_date(fleet, cluster.nodes, Duration::from_millis(cluster.block_time_ms)).await,
            Self::Strangers => Stage { fleet, cluster, endpoints }.vanishing_strangers().await,
            Self::BondWithoutNode => Stage { fleet, cluster, endpoints }.bond_without_node().await,
        }
    }
}

/// Waits for enough blocks to prove that the network runs.
pub(super) async fn blocks(fleet: &Fleet, what: &'static str) -> Result<(), Failure> {
    for _ in 0..BLOCKS {
        fleet.next_block(what).await?;
    }
    Ok(())
}

async fn logs(fleet: &mut Fleet, victims: &[usize]) -> Result<(), Failure> {
    let (reader, writer) = std::io::pipe().map_err(Failure::Runtime)?;
    let mut filler = writer.try_clone().map_err(Failure::Runtime)?;
    std::thread::spawn(move || while filler.write_all(&[b'\n'; 4_096]).is_ok() {});
    for victim in victims {
        let log = writer.try_clone().map_err(Failure::Runtime)?;
        fleet.restart(*victim, |command| _ = command.stderr(log)).await?;
    }
    blocks(fleet, "a block while logs are blocked").await?;
    drop(reader);
    blocks(fleet, "a block while logs are closed").await?;
    // The checks at the end read the logs.
    for victim in victims {
        fleet.restart(*victim, |_| {}).await?;
    }
    blocks(fleet, "a block after the logs were restored").await
}

/// Starts validators with a wrong date and corrects it; then does the opposite shift while they
/// run.
async fn dates(fleet: &mut Fleet, victims: &[usize], seconds: i64) -> Result<(), Failure> {
    let shift = DateShift::build().await?;
    shift.set(seconds)?;
    for victim in victims {
        fleet.restart(*victim, |command| shift.apply(command)).await?;
    }
    for seconds in [seconds, -seconds] {
        shift.set(seconds)?;
        tokio::time::sleep(WRONG_DATE).await;
        shift.set(0)?;
        blocks(fleet, "a block after the date was corrected").await?;
    }
    Ok(())
}

async fn join(fleet: &Fleet, cluster: &ClusterOptions) -> Result<(), Failure> {
    while fleet.epoch().await? < SNAPSHOT_EPOCHS {
        fleet.next_block("a block before a node joins").await?;
    }
    let directory = cluster.directory.join("newcomer");
    prepare(&directory).map_err(Failure::io("create", &directory))?;
    let options = ClusterOptions { base_port: None, settings: Vec::new(), ..cluster.clone() };
    let peers: Vec<String> = fleet.addresses().into_iter().filter(|address| address.contains("/quic-v1")).collect();
    let mut arguments = node_arguments(&options, &directory, &peers);
    // Without a TCP listener, peers that dial back use QUIC as well.
    if let Some(at) = arguments.iter().position(|argument| argument == "/ip4/127.0.0.1/tcp/0") {
        arguments.drain(at.saturating_sub(1)..=at);
    }
    let (mut node, said) = NodeProcess::start(cluster.nodes + 1, &directory, &cluster.program, &arguments).await?;
    let url = said.rpc.unwrap_or_default().replacen("http", "ws", 1);
    let begin = Instant::now();
    // The node drops connections when it restarts from the snapshot.
    while !follows_from_snapshot(fleet, &url).await.unwrap_or(false) {
        node.check_running()?;
        if begin.elapsed() > JOIN_TIMEOUT {
            return Err(node.not_ready("has not joined by snapshot", JOIN_TIMEOUT));
        }
        tokio::time::sleep(JOIN_PERIOD).await;
    }
    if !node.stop(JOIN_TIMEOUT).await || !complaints(node.number, node.log())?.is_empty() {
        return Err(node.not_ready("has joined, but logged an error or did not stop cleanly", begin.elapsed()));
    }
    Ok(())
}

/// Creates the empty directory of a follower.
pub(super) fn prepare(directory: &Path) -> std::io::Result<()> {
    if directory.exists() {
        std::fs::remove_dir_all(directory)?;
    }
    std::fs::create_dir(directory)?;
    std::fs::write(directory.join("config.toml"), "[node]\ngenesis = \"../genesis.toml\"\n")
}

/// Returns whether the node at `url` has the network's last block, but not its first.
async fn follows_from_snapshot(fleet: &Fleet, url: &str) -> Result<bool, Failure> {
    let last = json!([fleet.height().await, 1]);
    let expected: BlockInfo = fleet.client()?.call("getblock", last.clone()).await?;
    let client = NodeClient::connect(url).await?;
    let found: BlockInfo = client.call("getblock", last).await?;
    Ok(found.hash == expected.hash && client.call::<BlockInfo>("getblock", json!([1, 1])).await.is_err())
}
