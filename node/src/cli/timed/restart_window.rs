//! `timed validator wait-to-stop`: waits until this validator can stop without ending the quorum.
//!
//! The evidence is a block that this validator has signed, and whose other signers are a quorum. A connection or a
//! recent vote would not do: a playbook asks right after it has stopped the previous validator, whose last votes are
//! then still fresh. So the block must be one that nobody can have signed before the command began.
//!
//! Only methods of released nodes are used, so that a new program can upgrade an old node.

use super::flags::FileFlags;
use super::validator::client_of;
use crate::cli::failure::Failure;
use crate::cli::output::Output;
use crate::config::{NodeConfig, Profile};
use crate::exit::Exit;
use crate::status::quorum::{key_and_profile, list};
use clap::Args;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::time::Duration;
use timecoin_api::{ConsensusInfo, Masternode, MasternodeStatus};
use timecoin_client::{Client, RpcFailure};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::decode_trusted;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{Height, ValidatorIndex, Weight};

/// Interval between two looks at the node.
const POLL: Duration = Duration::from_millis(200);
/// Distance from the first block that this command sees as undecided to the first whose signatures count. That block
/// may have had its votes already, and so may the next, if this node lags by one.
const STALE_BLOCKS: u64 = 2;
const NEEDED: &str = "this validator has a third of the voting weight or more, now or in the next epoch, so payments wait \
                      while it is off, whoever else votes";
const NO_EVIDENCE: &str = "too few new blocks have shown who votes";

/// Arguments of `validator wait-to-stop`.
#[derive(Clone, Debug, Args)]
pub struct WaitToStop {
    #[command(flatten)]
    files: FileFlags,
    /// Time to wait, in seconds. A good answer takes about four blocks.
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    timeout: u64,
}

/// The result of one look.
#[derive(Debug, PartialEq, Eq)]
enum Window {
    Open,
    /// Waiting may help; the text says for what.
    Closed(String),
    /// Only a change of the bonds would help; the text says why.
    Impossible(String),
}

/// An entry of `masternodelist`.
#[derive(Deserialize)]
struct Listed {
    #[serde(flatten)]
    node: Masternode,
    name: Option<String>,
    contact: Option<String>,
}

/// A validator, as far as it matters for a stop.
struct Member {
    key: PublicKey,
    label: String,
    /// Its weight in this epoch, and in the next, which may begin during the restart.
    weights: [Weight; 2],
    /// Whether it has signed the block. One that only votes from the next epoch on counts if it is connected.
    is_present: bool,
}

impl WaitToStop {
    pub(super) async fn run(&self, output: Output) -> Result<Exit, Failure> {
        let config = self.files.read()?;
        let mut watch = Watch { config: &config, first_fresh: None, judged: None };
        let mut obstacle = "the node does not answer".to_owned();
        let waiting = async {
            loop {
                match watch.look().await {
                    Ok(Some(Window::Open)) => return Ok(()),
                    Ok(Some(Window::Impossible(reason))) => return Err(Failure::input(reason)),
                    Ok(Some(Window::Closed(reason))) => note_change(&mut obstacle, reason, output),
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
        let can_stop = outcome.ok().transpose()?.is_some();
        let reason = (!can_stop).then_some(&obstacle);
        output.result(&json!({"can_stop": can_stop, "reason": reason}), || match reason {
            None => "This validator votes, and the others are a quorum without it. It can stop now.".to_owned(),
            Some(reason) => format!("Do not stop this validator. After {} s, {reason}.", self.timeout),
        });
        Ok(if can_stop { Exit::Ok } else { Exit::Runtime })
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
        let Some(own) = status.validator else {
            return Ok(Some(Window::Impossible("this node has no validator key, so it never votes".to_owned())));
        };
        if status.synced && self.judged == Some(tip) {
            return Ok(None);
        }
        let listed: Vec<Listed> = ask(&client, "masternodelist", json!([])).await?;
        if !status.synced {
            (self.first_fresh, self.judged) = (None, None);
            // One of two validators has no peer while the other is off, and need not wait to hear that it is needed.
            if !is_quorum_without(&members(listed, &[]), &own, |_| true) {
                return Ok(Some(Window::Impossible(NEEDED.to_owned())));
            }
            return Ok(Some(Window::Closed("this node is behind the network, or has no peers".to_owned())));
        }
        let first_fresh = *self.first_fresh.get_or_insert(Height(consensus.height.0.saturating_add(STALE_BLOCKS)));
        // A block carries all signatures for its parent, whereas its own commit may have only the first quorum. The
        // list has the numbers of this epoch's signers.
        let has_evidence = tip > first_fresh && tip > consensus.epoch_start;
        let mut signers = Vec::new();
        if has_evidence {
            let parent_commit = block(&client, tip).await?.block.parent_commit;
            signers.extend(parent_commit.iter().flat_map(|commit| &commit.signatures).map(|signed| signed.validator));
        }
        if ask::<ConsensusInfo>(&client, "getconsensusinfo", json!([])).await?.epoch != consensus.epoch {
            return Ok(None);
        }
        let is_first_look = self.judged.replace(tip).is_none();
        let is_off = |listed: &&Listed| listed.node.index.is_some() && !listed.node.connected;
        let off: Vec<String> = listed.iter().filter(is_off).map(Listed::label).collect();
        Ok(match judge(&members(listed, &signers), &own) {
            window @ Window::Impossible(_) => Some(window),
            window if has_evidence => Some(window),
            _ if !is_first_look => None,
            _ if off.is_empty() => Some(Window::Closed(NO_EVIDENCE.to_owned())),
            _ => Some(Window::Closed(format!("{NO_EVIDENCE}; not connected: {}", list(off)))),
        })
    }
}

impl Listed {
    fn label(&self) -> String {
        let [name, contact] = [&self.name, &self.contact].map(|text| text.clone().unwrap_or_default());
        key_and_profile(&self.node.validator.key, Profile { name, contact }.checked().as_ref())
    }
}

/// Returns the listed validators, of which those with the numbers of `signers` are present.
fn members(listed: Vec<Listed>, signers: &[ValidatorIndex]) -> Vec<Member> {
    let member = |listed: Listed| {
        let node = &listed.node;
        Member {
            key: node.validator.key,
            label: listed.label(),
            weights: [if node.index.is_some() { node.validator.weight } else { Weight(0) }, node.next_weight],
            is_present: node.index.map_or(node.connected, |index| signers.contains(&index)),
        }
    };
    listed.into_iter().map(member).collect()
}

/// Returns whether the members that `count`, without `own`, are a quorum in this epoch and the next.
fn is_quorum_without(members: &[Member], own: &PublicKey, counts: fn(&Member) -> bool) -> bool {
    let mut totals = [0_u128; 2];
    let mut others = [0_u128; 2];
    for member in members {
        for ((total, other), weight) in totals.iter_mut().zip(&mut others).zip(member.weights) {
            *total += u128::from(weight.0);
            *other += if member.key != *own && counts(member) { u128::from(weight.0) } else { 0 };
        }
    }
    totals.iter().zip(others).all(|(total, other)| 3 * other > 2 * total)
}

/// Decides whether the validator `own` can stop.
fn judge(members: &[Member], own: &PublicKey) -> Window {
    let Some(this) = members.iter().find(|member| member.key == *own && member.weights[0].0 > 0) else {
        return Window::Impossible("this validator has no vote in this epoch; see `timed validator status`".to_owned());
    };
    if !is_quorum_without(members, own, |_| true) {
        return Window::Impossible(NEEDED.to_owned());
    }
    if !this.is_present {
        return Window::Closed("this validator does not vote; see `timed validator status`".to_owned());
    }
    if is_quorum_without(members, own, |member| member.is_present) {
        return Window::Open;
    }
    let absent =
        members.iter().filter(|member| !member.is_present && member.weights.iter().any(|it| *it > Weight::SEAT));
    let absent = list(absent.map(|member| member.label.clone()).collect());
    Window::Closed(format!("the others are no quorum without this validator; not voting: {absent}"))
}

async fn ask<T: DeserializeOwned>(client: &Client, method: &'static str, params: Value) -> Result<T, RpcFailure> {
    let answer = client.call(method, params).await?;
    serde_json::from_value(answer).map_err(|_| RpcFailure::Answer { method, what: "a field" })
}

async fn block(client: &Client, height: Height) -> Result<CommittedBlock, RpcFailure> {
    let text: String = ask(client, "getblock", json!([height, 0])).await?;
    let block = hex::decode(text).ok().and_then(|bytes| decode_trusted(&bytes).ok());
    block.ok_or(RpcFailure::Answer { method: "getblock", what: "the block" })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::validators::tests::key;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use timecoin_protocol::address::Owner;
    use timecoin_protocol::validator::{Validator, ValidatorSet};

    /// Returns whether those that `stay` are a quorum in both epochs, by the protocol's own rule.
    fn is_quorum(members: &[Member], stays: impl Fn(&Member) -> bool) -> bool {
        (0..2).all(|epoch| {
            let validator = |it: &Member| Validator { key: it.key, weight: it.weights[epoch], payout: Owner([0; 20]) };
            let set = ValidatorSet::new(members.iter().map(validator).filter(|it| it.weight.0 > 0).collect());
            set.is_quorum(Weight(members.iter().filter(|it| stays(it)).map(|it| it.weights[epoch].0).sum()))
        })
    }

    #[test]
    fn a_validator_may_stop_exactly_if_it_votes_and_the_other_voters_are_a_quorum_in_both_epochs() {
        let mut seen = [0; 3];
        for seed in 0..3_000 {
            let mut rng = StdRng::seed_from_u64(seed);
            let count = rng.random_range(1..9);
            let member = |number: u16| Member {
                key: key(number),
                label: number.to_string(),
                weights: [0; 2].map(|_| Weight(rng.random_range(1..5))),
                is_present: rng.random_bool(0.85),
            };
            let members: Vec<Member> = (0..count).map(member).collect();
            let is_possible = is_quorum(&members, |it| it.key != key(0));
            let is_safe = members[0].is_present && is_quorum(&members, |it| it.key != key(0) && it.is_present);
            let kind = match judge(&members, &key(0)) {
                Window::Open => 0,
                Window::Closed(_) => 1,
                Window::Impossible(_) => 2,
            };
            assert_eq!((kind == 0, kind == 2), (is_safe, !is_possible), "seed {seed}");
            seen[kind] += 1;
        }
        assert!(seen.iter().all(|count| *count > 300), "{seen:?}");
    }
}
