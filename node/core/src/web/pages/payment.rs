//! The page of a payment: its progress, causes of delay, inputs and outputs.

use super::bonding::Bonding;
use super::validator::claimed_name;
use super::{Frame, outputs, paid};
use crate::query::{Progress, Reader, RpcError, duration, memo_text};
use crate::view::Outcome;
use crate::view::View;
use crate::web::bounds::PAGE_OUTPUTS_MAX;
use crate::web::live::Subject;
use crate::web::root::Root;
use crate::web::text::{Id, Moment, Money, count, sentence};
use crate::web::{Site, page};
use askama::Template;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{Response, Result};
use std::sync::Arc;
use timecoin_api::{Cause, Step};
use timecoin_common::text::printable;
use timecoin_protocol::address::Owner;
use timecoin_protocol::engine::Status;
use timecoin_protocol::group::Threshold;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Input, Lock, Output, Transaction};

/// Maximum number of missing validators listed.
const NAMED_MAX: usize = 10;

#[derive(Debug, Template)]
#[template(path = "payment.html", whitespace = "minimize")]
struct Payment {
    frame: Frame,
    title: String,
    txid: Id,
    verdict: String,
    is_final: bool,
    is_never_final: bool,
    causes: Vec<Obstacle>,
    steps: Vec<Stage>,
    height: Option<u64>,
    body: Option<Body>,
}

#[derive(Debug)]
struct Stage {
    name: &'static str,
    done: bool,
    when: String,
    text: String,
    /// Its block, if it is in one.
    block: Option<u64>,
}

#[derive(Debug)]
struct Obstacle {
    text: String,
    hint: String,
    /// A related payment that has a page.
    link: Option<Id>,
    /// A related payment that this node does not know.
    unknown: Option<Id>,
    /// The missing validators, each with the name that it claims.
    validators: Vec<(Id, String)>,
    more: usize,
}

/// Inputs and outputs of a payment.
#[derive(Debug)]
struct Body {
    inputs: Vec<Spent>,
    more_inputs: usize,
    outputs: Vec<Made>,
    more_outputs: usize,
    fee: Option<Money>,
    /// The threshold of each group that pays.
    groups: Vec<(Id, Threshold)>,
    bytes: String,
    memo: Option<String>,
}

#[derive(Debug)]
struct Spent {
    owner: Option<Id>,
    txid: Id,
    is_genesis: bool,
    is_id: bool,
    amount: Money,
}

#[derive(Debug)]
struct Made {
    bonding: Option<Bonding>,
    owner: Id,
    note: Option<&'static str>,
    amount: Money,
}

pub async fn show(
    State(site): State<Arc<Site>>,
    root: Root,
    Path(text): Path<String>,
    headers: HeaderMap,
) -> Result<Response> {
    let Ok(txid) = text.parse::<Txid>() else {
        return Ok(site.missing(root, "This is not a payment", "A txid has 64 hexadecimal digits.", &text));
    };
    if txid.0 == site.context.view.genesis_hash.0 {
        return Ok(root.redirect("block/0"));
    }
    let subject = Subject::Payment(txid);
    site.changed(&subject, &headers).await?;
    let frame = site.live_frame(root, "", site.version(&subject));
    let Some(progress) = Progress::of(&site.context, txid).await? else {
        let text = "This node does not know it. It may never have been sent, was rejected and forgotten, or is in a block that \
                    this node does not have. A node that is not current may also have missed it.";
        let gaps = site.context.view.chain.gaps();
        let text = if gaps.is_empty() { text.to_owned() } else { format!("{text} It lacks {gaps}.") };
        return Ok(site.missing(root, "This payment is unknown here", &text, &txid.to_string()));
    };
    let found = site.context.blocking(move |context| find(context, &txid)).await?;
    let (title, body) = match found {
        Some(Found { title, body }) => (title, Some(body)),
        None => ("Payment".to_owned(), None),
    };
    let height = if let Status::Committed(height) = progress.outcome.status { Some(height.0) } else { None };
    let is_reward = body.as_ref().is_some_and(|body| body.fee.is_none());
    let is_rejected = matches!(progress.outcome.status, Status::Rejected(_));
    Ok(page(
        StatusCode::OK,
        &Payment {
            frame,
            title,
            txid: Id::new(txid),
            // Any causes of delay are listed separately.
            verdict: if progress.causes.is_empty() { progress.summary() } else { progress.verdict() },
            is_final: matches!(progress.outcome.status, Status::Final(_) | Status::Committed(_)),
            is_never_final: progress.is_never_final,
            causes: progress.causes.into_iter().map(|cause| obstacle(cause, &site.context.view)).collect(),
            steps: if is_reward || is_rejected {
                Vec::new()
            } else {
                progress.steps.into_iter().map(|step| stage(step, &progress.outcome, height)).collect()
            },
            height,
            body,
        },
    ))
}

fn stage(step: Step, outcome: &Outcome, height: Option<u64>) -> Stage {
    let name = match step.step.as_str() {
        "received" => "Received",
        "voted" => "Voted for",
        "certified" => "Certified",
        "final" => "Final",
        _ => "In a block",
    };
    // A step has whole milliseconds, which would contradict the verdict above it.
    let reached_at = match step.step.as_str() {
        "certified" => outcome.prepared_at,
        "final" => outcome.final_at,
        _ => None,
    };
    let when = match (step.step.as_str(), step.time_ms, reached_at.zip(outcome.admitted_at)) {
        ("received", Some(at), _) => Moment(at).to_string(),
        (_, _, Some((at, received))) => format!("after {}", duration(at.micros_since(received))),
        _ => String::new(),
    };
    let block = if step.step == "committed" { height } else { None };
    Stage { name, done: step.done, when, text: sentence(&step.text), block }
}

fn obstacle(cause: Cause, view: &View) -> Obstacle {
    let other = cause.txid.map(Id::new);
    let (link, unknown) = if cause.reason == "unknown-parent" { (None, other) } else { (other, None) };
    Obstacle {
        text: sentence(&cause.text),
        hint: sentence(&cause.hint),
        link,
        unknown,
        more: cause.validators.len().saturating_sub(NAMED_MAX),
        validators: cause
            .validators
            .iter()
            .take(NAMED_MAX)
            .map(|key| (Id::new(key), claimed_name(view, key)))
            .collect(),
    }
}

/// A transaction that this node has, in the pool or in a block.
struct Found {
    body: Body,
    title: String,
}

fn find(context: &Reader, txid: &Txid) -> std::result::Result<Option<Found>, RpcError> {
    let pooled = context.pinned().pool.get(txid).map(|entry| Arc::clone(&entry.transaction));
    let (transaction, is_reward) = match pooled {
        Some(transaction) => (transaction, false),
        None => match context.pinned().chain.transaction(txid)? {
            Some(stored) => (Arc::new(stored.transaction), stored.position == 0),
            None => return Ok(None),
        },
    };
    let body = &transaction.body;
    // A coinbase's input refers to no output.
    let inputs = if is_reward { Vec::new() } else { inputs(context, &transaction)? };
    let group = |key| Some((Id::new(context.address(&Owner::from(key))), Threshold::of(key)?));
    let shown = Body {
        more_inputs: if is_reward { 0 } else { body.inputs.len().saturating_sub(PAGE_OUTPUTS_MAX) },
        inputs,
        outputs: outputs(&transaction).take(PAGE_OUTPUTS_MAX).map(|output| made(context, output)).collect(),
        more_outputs: body.outputs.len().saturating_sub(PAGE_OUTPUTS_MAX),
        fee: if is_reward { None } else { body.fee().map(Money) },
        groups: body.signers.iter().filter_map(group).collect(),
        bytes: count(transaction.encoded_len()),
        memo: if is_reward { None } else { memo_text(&body.memo).map(printable) },
    };
    let amount = Money(paid(&transaction));
    let title = if is_reward {
        "Rewards of validators".to_owned()
    } else if outputs(&transaction).all(|(_, is_change)| is_change) {
        format!("Transfer of {amount} TIME back to the payer")
    } else {
        format!("Payment of {amount} TIME")
    };
    Ok(Some(Found { body: shown, title }))
}

fn inputs(context: &Reader, transaction: &Transaction) -> std::result::Result<Vec<Spent>, RpcError> {
    // Every input's owner signs (L-6), so a sole signer owns all inputs.
    let alone = match transaction.body.signers.as_slice() {
        [signer] => Some(Owner::from(signer)),
        _ => None,
    };
    let spent = |Input { outpoint, amount }: &Input| {
        let owner = match alone {
            Some(owner) => Some(owner),
            None => context.output(outpoint)?.map(|output| *output.lock.owner()),
        };
        Ok(Spent {
            owner: owner.map(|owner| Id::new(context.address(&owner))),
            txid: Id::new(outpoint.txid),
            is_genesis: outpoint.txid.0 == context.view.genesis_hash.0,
            is_id: outpoint.is_id(),
            amount: Money(*amount),
        })
    };
    transaction.body.inputs.iter().take(PAGE_OUTPUTS_MAX).map(spent).collect()
}

fn made(context: &Reader, (output, is_change): (&Output, bool)) -> Made {
    let note = match output.lock {
        Lock::Address(_) => is_change.then_some("change, back to the payer"),
        Lock::Bond { .. } => Some("bond of a validator"),
        Lock::Unbonding { .. } => Some("withdrawn bond"),
    };
    Made {
        owner: Id::new(context.address(output.lock.owner())),
        note,
        amount: Money(output.amount),
        bonding: Bonding::of_output(context, output),
    }
}
