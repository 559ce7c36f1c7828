//! The overview page: finality times, recent payments and blocks, and the online voting weight.

use super::{Frame, paid};
use crate::clock::date as now;
use crate::query::{Reader, RpcError, coming_rules, coming_sentences, duration, percent};
use crate::status::health::{Place, margin_warning, problems};
use crate::status::quorum::Heard;
use crate::web::activity::FinalPayment;
use crate::web::live::Subject;
use crate::web::plot::Plot;
use crate::web::root::Root;
use crate::web::text::{Id, Moment, Money, count, sentence};
use crate::web::{Site, failed, html};
use askama::Template;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{Response, Result};
use std::sync::Arc;
use timecoin_protocol::validator::Height;

/// Number of payments, and of blocks, on the page.
const LATEST: usize = 10;
/// Maximum number of blocks that are read for the page, where empty ones share a row.
const BLOCKS_READ_MAX: usize = 60;

#[derive(Debug, Template)]
#[template(path = "overview.html", whitespace = "minimize")]
struct Overview {
    frame: Frame,
    problems: Vec<String>,
    /// The warning of a thin margin.
    margin: Option<String>,
    /// The announcement of each later rule set.
    coming: Vec<String>,
    plot: Option<Plot>,
    payments: Vec<Payment>,
    blocks: Vec<Block>,
    quorum: Quorum,
    /// URL of the network's wallet page.
    wallet: Option<String>,
}

#[derive(Debug)]
struct Payment {
    txid: Id,
    amount: String,
    took: String,
}

/// A block, or a run of empty ones.
#[derive(Debug)]
struct Block {
    height: u64,
    /// The oldest block of a run.
    first: Option<u64>,
    is_empty: bool,
    clock: String,
    payments: String,
}

/// The voting weight that is online.
#[derive(Debug)]
struct Quorum {
    share: String,
    permille: u64,
    validators: usize,
    missing: usize,
    is_enough: bool,
}

pub async fn show(State(site): State<Arc<Site>>, root: Root, headers: HeaderMap) -> Result<Response> {
    let subject = Subject::Everything;
    site.changed(&subject, &headers).await?;
    // Render once for all waiting browsers.
    let mut latest = site.overview.lock().await;
    // Take the version first, so that later changes produce a newer one.
    let version = site.version(&subject);
    if latest.0 != version {
        *latest = (version.clone(), read(&site, root, version).await?);
    }
    Ok(html(StatusCode::OK, latest.1.clone()))
}

async fn read(site: &Site, root: Root, version: String) -> Result<Bytes> {
    let frame = site.live_frame(root, "overview", version);
    let now = now();
    let plot = Plot::new(site.activity.spans(now), now);
    let payments = site.activity.payments(LATEST).iter().map(payment).collect();
    let blocks = site.context.blocking(latest_blocks).await?;
    let quorum = quorum(&Heard::of(&site.context.view), site.context.view.state.load().validators.weighted_len());
    let margin = margin_warning(&site.context.view).as_deref().map(sentence);
    let wallet = site.context.view.invitation.wallet.get().cloned();
    let problems = problems(&site.context.view, Place::Overview).iter().map(|it| sentence(&it.warning(true))).collect();
    let total = site.context.view.state.load().validators.total();
    let coming =
        coming_rules(&site.context.view).iter().map(|rules| coming_sentences(rules, total).join(" ")).collect();
    let overview = Overview { frame, problems, margin, coming, plot, payments, blocks, quorum, wallet };
    Ok(overview.render().map_err(|error| failed(&error))?.into())
}

fn payment(payment: &FinalPayment) -> Payment {
    Payment {
        txid: Id::new(payment.txid),
        amount: payment.transaction.as_deref().map_or_else(|| "–".to_owned(), |body| Money(paid(body)).to_string()),
        took: payment.micros.map_or_else(|| "–".to_owned(), duration),
    }
}

fn latest_blocks(context: &Reader) -> std::result::Result<Vec<Block>, RpcError> {
    let tip = context.pinned().state.height.0;
    let mut blocks: Vec<Block> = Vec::with_capacity(LATEST);
    for height in (1..=tip).rev().take(BLOCKS_READ_MAX) {
        // A node that began with a snapshot has no older blocks.
        let Some(found) = context.view.chain.block(Height(height))? else { break };
        let is_empty = found.block.transactions.is_empty();
        if let Some(run) = blocks.last_mut().filter(|newer| newer.is_empty && is_empty) {
            run.first = Some(height);
            continue;
        }
        let clock = Moment(found.block.header.time_ms).clock();
        blocks.push(Block { height, first: None, is_empty, clock, payments: count(found.block.transactions.len()) });
        if blocks.len() == LATEST {
            return Ok(blocks);
        }
    }
    if tip < BLOCKS_READ_MAX as u64 && context.view.chain.first_block().0 <= 1 {
        let clock = Moment(context.view.genesis.time_ms).clock();
        blocks.push(Block { height: 0, first: None, is_empty: false, clock, payments: "–".to_owned() });
    }
    Ok(blocks)
}

fn quorum(heard: &Heard, validators: usize) -> Quorum {
    let (weight, total) = (heard.weight.0, heard.total.0);
    Quorum {
        share: percent(weight, total),
        permille: u64::try_from(u128::from(weight) * 1_000 / u128::from(total.max(1))).unwrap_or_default(),
        validators,
        missing: heard.missing.len(),
        is_enough: heard.is_quorum(),
    }
}
