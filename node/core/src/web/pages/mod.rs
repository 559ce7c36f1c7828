//! The pages, one per file. Each handler reads the data for its template.

mod address;
mod block;
mod bonding;
mod network;
mod overview;
mod payment;
mod receipt;
mod request;
mod search;
mod validator;
mod validators;

use super::root::Root;
use super::{Site, file, page};
use crate::status::health::why_not_current;
use askama::Template;
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::get;
use std::sync::{Arc, LazyLock};
use timecoin_protocol::address::{AddressError, NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::{Lock, Output, Transaction};

const STYLE: &[u8] = include_bytes!("../assets/style.css");
const LIVE: &[u8] = include_bytes!("../assets/live.js");
const COPY: &[u8] = include_bytes!("../assets/copy.js");
const RECEIPT: &[u8] = include_bytes!("../assets/receipt.js");
const ICON: &[u8] = include_bytes!("../assets/icon.svg");
/// The WebAssembly module that verifies receipts.
const VERIFIER: &[u8] = include_bytes!("../../../../../protocol/verifier/verifier.wasm");
const VERIFIER_SCRIPT: &[u8] = include_bytes!("../../../../../protocol/verifier/verifier.mjs");
/// Keeps crawlers out, since they would read the whole chain.
const ROBOTS: &[u8] = b"User-agent: *\nDisallow: /\n";

/// Cache-busting part of the static files' URLs.
static FILES: LazyLock<String> = LazyLock::new(|| {
    let files = [STYLE, LIVE, COPY, RECEIPT, ICON, VERIFIER, VERIFIER_SCRIPT].concat();
    blake3::hash(&files).to_hex().chars().take(8).collect()
});

/// Returns the routes of all pages.
pub(crate) fn router(site: Arc<Site>) -> Router {
    Router::new()
        .route("/", get(overview::show))
        .route("/block/{block}", get(block::show))
        .route("/payment/{txid}", get(payment::show))
        .route("/payment/{txid}/receipt", get(receipt::download))
        .route("/receipt", get(receipt::check))
        .route("/address/{address}", get(address::show))
        .route("/address/{address}/request", get(request::show))
        .route("/validators", get(validators::show))
        .route("/validator/{key}", get(validator::show))
        .route("/network", get(network::show))
        .route("/search", get(search::show))
        .route("/style.css", file("text/css; charset=utf-8", STYLE))
        .route("/live.js", file("text/javascript; charset=utf-8", LIVE))
        .route("/copy.js", file("text/javascript; charset=utf-8", COPY))
        .route("/receipt.js", file("text/javascript; charset=utf-8", RECEIPT))
        .route("/verifier.mjs", file("text/javascript; charset=utf-8", VERIFIER_SCRIPT))
        .route("/verifier.wasm", file("application/wasm", VERIFIER))
        .route("/icon.svg", file("image/svg+xml", ICON))
        .route("/robots.txt", file("text/plain; charset=utf-8", ROBOTS))
        .fallback(unknown)
        .with_state(site)
}

/// Parts that all pages share.
#[derive(Debug)]
struct Frame {
    root: Root,
    network: String,
    is_test_money: bool,
    files: &'static str,
    /// The active navigation entry.
    place: &'static str,
    /// Version of a live page.
    version: Option<String>,
    /// Text in the search field.
    search: String,
    /// The reason why the page may lack the latest payments.
    lag: Option<String>,
}

#[derive(Debug, Template)]
#[template(path = "missing.html", whitespace = "minimize")]
struct Missing<'a> {
    frame: Frame,
    title: &'a str,
    text: &'a str,
    prefix: &'static str,
}

impl Site {
    fn frame(&self, root: Root, place: &'static str) -> Frame {
        let network = self.context.view.genesis.name.clone();
        Frame {
            root,
            network,
            is_test_money: self.context.network() != NetworkKind::Mainnet,
            files: &FILES,
            place,
            version: None,
            search: String::new(),
            lag: why_not_current(&self.context.view),
        }
    }

    fn live_frame(&self, root: Root, place: &'static str, version: String) -> Frame {
        Frame { version: Some(version), ..self.frame(root, place) }
    }

    /// Returns the error page for an invalid address.
    fn no_address(&self, root: Root, address: &str, error: &AddressError) -> Response {
        self.missing(root, "This is not an address of this network", &format!("{error}."), address)
    }

    /// Returns the "not found" page, with search hints.
    fn missing(&self, root: Root, title: &str, text: &str, search: &str) -> Response {
        let frame = Frame { search: search.to_owned(), ..self.frame(root, "") };
        page(StatusCode::NOT_FOUND, &Missing { frame, title, text, prefix: self.context.network().prefix() })
    }
}

async fn unknown(State(site): State<Arc<Site>>, root: Root) -> Response {
    site.missing(root, "There is no such page", "The address may be incomplete.", "")
}

/// Returns a decoded query parameter.
fn parameter(query: Option<&str>, name: &str) -> Option<String> {
    let mut pairs = form_urlencoded::parse(query.unwrap_or_default().as_bytes());
    pairs.find_map(|(key, value)| (key == name).then(|| value.into_owned()))
}

/// Returns the outputs of a payment, each with whether it is change: spendable money that returns
/// to an address that paid.
fn outputs(transaction: &Transaction) -> impl Iterator<Item = (&Output, bool)> {
    let payers: Vec<Owner> = transaction.body.signers.iter().map(Owner::from).collect();
    let is_change = move |output: &Output| matches!(&output.lock, Lock::Address(owner) if payers.contains(owner));
    transaction.body.outputs.iter().map(move |output| (output, is_change(output)))
}

/// Returns the sum of the outputs without change, or of all outputs if the payer keeps everything.
fn paid(transaction: &Transaction) -> Amount {
    let keeps_all = outputs(transaction).all(|(_, is_change)| is_change);
    let counted = outputs(transaction).filter(|(_, is_change)| keeps_all || !is_change);
    Amount::checked_sum(counted.map(|(output, _)| output.amount)).unwrap_or_default()
}
