//! `timed validator wait-to-stop`: waits for this validator's [turn](super::turns) to stop.
//!
//! The evidence is a block that this validator has signed, and whose other signers are a quorum. A connection or a
//! recent vote would not do: a playbook asks right after it has stopped the previous validator, whose last votes are
//! then still fresh. So the block must be one that nobody can have signed before the command began.
//!
//! Only methods of released nodes are used, so that a new program can upgrade an old node.

use super::flags::FileFlags;
use super::turns::{Member, is_quorum, spared, turn_blocks};
use super::validator::client_of;
use crate::cli::failure::Failure;
use crate::cli::output::Output;
use crate::cli::remedy::completed;
use clap::Args;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::time::Duration;
use timecoin_api::{ChainInfo, ConsensusInfo, Masternode, MasternodeStatus, Validators};
use timecoin_client::{Client, RpcFailure};
use timecoin_common::exit::Exit;
use timecoin_core::config::{NodeConfig, Profile};
use timecoin_core::status::quorum::{key_and_profile, list};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::decode_trusted;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{Height, Weight};

/// Interval between two looks at the node.
const POLL: Duration = Duration::from_millis(200);
/// Distance from the first block that this command sees as undecided to the first whose signatures count. That block
/// may have had its votes already, and so may the next, if this node lags by one.
const STALE_BLOCKS: u64 = 2;
const NEEDED: &str = "this validator has a third of the voting weight or more, now or in the next epoch, so payments wait \
                      while it is off, whoever else votes";
const NO_TURN: &str = "its turn has not come yet; operators take turns, so that not too many stop at once";
const NO_EVIDENCE: &str = "too few new blocks have shown who votes";

/// Arguments of `validator wait-to-stop`.
#[derive(Clone, Debug, Args)]
pub struct WaitToStop {
    #[command(flatten)]
    files: FileFlags,
    /// Time to wait, in seconds. A turn usually takes 20 seconds, and several may pass.
    #[arg(long, value_name = "SECONDS", default_value_t = 900, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    timeout: u64,
}

/// The result of one look.
#[derive(Debug, PartialEq, Eq)]
enum Window {
    /// The node can stop; the text says why.
    Open(&'static str),
    /// Waiting may help; the text says for what.
    Closed(String),
    /// Only a change of the bonds would help.
    Needed,
}

/// An entry of `masternodelist`.
#[derive(Deserialize)]
struct Listed {
    #[serde(flatten)]
    node: Masternode,
    name: Option<String>,
    contact: Option<String>,
}

impl WaitToStop {
    pub(super) async fn run(&self, output: Output) -> Result<Exit, Failure> {
        let config = self.files.read()?;
        let mut watch = Watch { config: &config, first_fresh: None, judged: None };
        let mut obstacle = "the node does not answer".to_owned();
        let waiting = async {
            loop {
                match watch.look().await {
                    Ok(Some(Window::Closed(reason))) => note_change(&mut obstacle, reason, output),
                    Ok(Some(window)) => return Ok(window),
                    Ok(None) => {}
                    // A node that was just restarted has no port and no cookie yet.
                    Err(Failure::Client(timecoin_client::Error::Rpc(failure))) => {
                        (watch.first_fresh, watch.judged) = (None, None);
                        note_change(&mut obstacle, failure.to_string(), output);
                    }
                    Err(failure) => return Err(failure),
                }
                tokio::time::sleep(POLL).await;
            }
        };
        let outcome = tokio::time::timeout(Duration::from_secs(self.timeout), waiting).await;
        let (exit, text, reason) = match outcome.unwrap_or(Ok(Window::Closed(obstacle)))? {
            Window::Open(reason) => (Exit::Ok, format!("{reason} It can stop now."), None),
            Window::Closed(reason) => (
                Exit::Runtime,
                format!("Do not stop this validator. After {} s, {reason}.", self.timeout),
                Some(reason),
            ),
            Window::Needed => {
                let text = format!("Waiting cannot help: {NEEDED}. See \"A validator that is needed\" in UPGRADES.md.");
                (Exit::Needed, text, Some(NEEDED.to_owned()))
            }
        };
        output.result(&json!({"can_stop": exit == Exit::Ok, "reason": reason}), || completed(&text));
        Ok(exit)
    }
}

fn note_change(obstacle: &mut String, reason: String, output: Output) {
    if *obstacle != reason {
        output.note(&format!("waiting: {reason}"));
        *obstacle = reason;
    }
}

/// The state between two looks.
struct Watch<'a> {
    config: &'a NodeConfig,
    /// The first block whose signatures count.
    first_fresh: Option<Height>,
    /// The last block that was judged.
    judged: Option<Height>,
}

impl Watch<'_> {
    /// Returns `None` if nothing has changed since the last look.
    async fn look(&mut self) -> Result<Option<Window>, Failure> {
        let client = client_of(self.config)?;
        let consensus: ConsensusInfo = ask(&client, "getconsensusinfo", json!([])).await?;
        let tip = Height(consensus.height.0.saturating_sub(1));
        let status: MasternodeStatus = ask(&client, "masternodestatus", json!([])).await?;
        if let Some(obstacle) = status.start_obstacle {
            return Ok(Some(Window::Closed(format!("this node might not start again: {obstacle}"))));
        }
        let Some(own) = status.validator else { return Ok(Some(Window::Open("This node has no validator key."))) };
        if status.synced && self.judged == Some(tip) {
            return Ok(None);
        }
        let listed: Vec<Listed> = ask(&client, "masternodelist", json!([])).await?;
        let all = members(&listed, &[]);
        let chain: ChainInfo = ask(&client, "getblockchaininfo", json!([])).await?;
        if chain.sync == "holding" {
            return Ok(Some(Window::Open("This node holds at rules that it lacks, and signs nothing.")));
        }
        // One of two validators has no peer while the other is off, and need not wait to hear that it is needed.
        if !is_quorum(&all, |member| member.key != own) {
            return Ok(Some(Window::Needed));
        }
        if !status.synced {
            (self.first_fresh, self.judged) = (None, None);
            return Ok(Some(Window::Closed("this node is behind the network, or has no peers".to_owned())));
        }
        if !all.iter().any(|member| member.key == own && member.has_vote()) {
            return Ok(Some(Window::Open("This validator has no vote.")));
        }
        let first_fresh = *self.first_fresh.get_or_insert(Height(consensus.height.0.saturating_add(STALE_BLOCKS)));
        let is_first_look = self.judged.replace(tip).is_none();
        if tip <= first_fresh {
            let is_off = |listed: &&Listed| listed.node.index.is_some() && !listed.node.connected;
            let off = list(listed.iter().filter(is_off).map(Listed::label).collect());
            let reason =
                if off.is_empty() { NO_EVIDENCE.to_owned() } else { format!("{NO_EVIDENCE}; not connected: {off}") };
            return Ok(is_first_look.then_some(Window::Closed(reason)));
        }
        // A node that hears late of a turn lets it pass, and so does one whose weights are already of a later epoch
        // than those of the others. Any other block only tells what to wait for.
        let blocks = turn_blocks(consensus.block_interval_ms, chain.chain);
        let start = Height(tip.0 - tip.0 % blocks);
        let is_turn = start > first_fresh && tip.0 - start.0 <= blocks / 4 && consensus.epoch_start <= start.next();
        let signers = signers(&client, if is_turn { start } else { tip }).await?;
        if ask::<ConsensusInfo>(&client, "getconsensusinfo", json!([])).await?.epoch != consensus.epoch {
            return Ok(None);
        }
        Ok(Some(judge(&listed, &signers, &own, is_turn.then_some(start.0 / blocks))))
    }
}

impl Listed {
    fn label(&self) -> String {
        let [name, contact] = [&self.name, &self.contact].map(|text| text.clone().unwrap_or_default());
        key_and_profile(&self.node.validator.key, Profile { name, contact }.checked().as_ref())
    }
}

/// Returns the listed validators in the order of their keys. Only what the chain shows counts, which is the same for all.
fn members(listed: &[Listed], signers: &[PublicKey]) -> Vec<Member> {
    let member = |Listed { node, .. }: &Listed| Member {
        key: node.validator.key,
        weights: [if node.index.is_some() { node.validator.weight } else { Weight(0) }, node.next_weight],
        has_signed: signers.contains(&node.validator.key),
    };
    let mut members: Vec<Member> = listed.iter().map(member).collect();
    members.sort_by_key(|member| member.key);
    members
}

/// Decides whether the validator `own` can stop, by the `signers` of a block that may begin a `turn`.
fn judge(listed: &[Listed], signers: &[PublicKey], own: &PublicKey, turn: Option<u64>) -> Window {
    let members = members(listed, signers);
    if turn.is_some_and(|turn| spared(&members, turn).contains(own)) {
        return Window::Open("This validator votes, and the others are a quorum without it.");
    }
    let is_newcomer = listed.iter().any(|Listed { node, .. }| node.validator.key == *own && node.index.is_none());
    if !is_newcomer && !signers.contains(own) {
        return Window::Closed("this validator does not vote; see `timed validator status`".to_owned());
    }
    if is_quorum(&members, |member| member.has_signed && member.key != *own) {
        // One that only votes from the next epoch on needs no turn, since no turn counts on it.
        return if is_newcomer {
            Window::Open("This validator has no vote yet.")
        } else {
            Window::Closed(NO_TURN.to_owned())
        };
    }
    let is_absent = |Listed { node, .. }: &&Listed| {
        node.validator.key != *own
            && !signers.contains(&node.validator.key)
            && node.validator.weight.max(node.next_weight) > Weight::SEAT
    };
    let absent = list(listed.iter().filter(is_absent).map(Listed::label).collect());
    Window::Closed(format!("the others are no quorum without this validator; not voting: {absent}"))
}

pub(super) async fn ask<T: DeserializeOwned>(
    client: &Client,
    method: &'static str,
    params: Value,
) -> Result<T, RpcFailure> {
    let answer = client.call(method, params).await?;
    serde_json::from_value(answer).map_err(|_| RpcFailure::Answer { method, what: "a field" })
}

/// Returns those who signed the parent of a block. A block carries all those signatures, whereas its own commit may
/// have only the first quorum.
async fn signers(client: &Client, height: Height) -> Result<Vec<PublicKey>, RpcFailure> {
    let text: String = ask(client, "getblock", json!([height, 0])).await?;
    let block = hex::decode(text).ok().and_then(|bytes| decode_trusted(&bytes).ok());
    let CommittedBlock { block, .. } = block.ok_or(RpcFailure::Answer { method: "getblock", what: "the block" })?;
    let set: Validators = ask(client, "getvalidators", json!([height.0 - 1])).await?;
    let signatures = block.parent_commit.iter().flat_map(|commit| &commit.signatures);
    Ok(signatures.filter_map(|signed| Some(set.validators.get(usize::from(signed.validator))?.key)).collect())
}
