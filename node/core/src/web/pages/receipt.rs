//! Receipt download, and verification in the browser.

use super::{Frame, parameter};
use crate::query::{Issued, fullest_receipt};
use crate::web::root::Root;
use crate::web::{POLICY, Site, page};
use askama::Template;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::response::{IntoResponse, Response, Result};
use std::sync::Arc;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::bounds::RECEIPT_BYTES_MAX;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::ReceiptNetwork;

/// Maximum size of a genesis description embedded in the page, in bytes. It is needed for receipts
/// that do not include one.
const DESCRIPTION_BYTES_MAX: usize = 8 * 1024;

#[derive(Debug, Template)]
#[template(path = "receipt.html", whitespace = "minimize")]
struct Check {
    frame: Frame,
    /// Genesis description or hash, in hexadecimal.
    genesis: String,
    receipt: String,
    /// A block that the reader trusts; `None` if genesis is enough (T-1).
    checkpoint: Option<String>,
}

impl Site {
    /// Returns a payment's receipt; `None` if the payment is not final.
    async fn receipt(&self, txid: &str) -> Result<Option<Issued>> {
        let Ok(txid) = txid.parse::<Txid>() else { return Ok(None) };
        Ok(fullest_receipt(&self.context, txid).await?)
    }
}

/// Returns the receipt of a payment as a file.
pub async fn download(State(site): State<Arc<Site>>, root: Root, Path(txid): Path<String>) -> Result<Response> {
    let Some(Issued { receipt, .. }) = site.receipt(&txid).await? else {
        let text = "Only a final payment has one. The payment's page shows its status.";
        return Ok(site.missing(root, "There is no such receipt", text, &txid));
    };
    let name = format!("attachment; filename=\"payment-{}.txt\"", txid.get(..8).unwrap_or_default());
    let headers = [(CONTENT_TYPE, "text/plain; charset=utf-8".to_owned()), (CONTENT_DISPOSITION, name)];
    Ok((headers, receipt.text() + "\n").into_response())
}

/// Returns the receipt verification page, prefilled if a payment is named.
pub async fn check(State(site): State<Arc<Site>>, root: Root, RawQuery(query): RawQuery) -> Result<Response> {
    let found = match parameter(query.as_deref(), "payment") {
        Some(txid) => site.receipt(&txid).await?,
        None => None,
    };
    let view = &site.context.view;
    let known = found.as_ref().and_then(|found| found.checkpoint);
    // A pasted receipt may begin at a checkpoint too, once the validators have changed.
    let may_need_one =
        view.genesis.network == NetworkKind::Mainnet || view.state.load().validators != view.first_set.validators;
    let checkpoint = known.map(|checkpoint| checkpoint.to_string()).or_else(|| may_need_one.then(String::new));
    let description = encode(&*view.genesis);
    // A large description is in the receipt, unless that had no room for it.
    let is_needed = found.as_ref().map_or(description.len() > RECEIPT_BYTES_MAX / 2, |found| {
        matches!(found.receipt.network, ReceiptNetwork::Hash(_))
    });
    let genesis = if is_needed || description.len() <= DESCRIPTION_BYTES_MAX {
        hex::encode(description)
    } else {
        view.genesis_hash.to_string()
    };
    let receipt = found.map(|found| found.receipt.text()).unwrap_or_default();
    // Allow WebAssembly, but still only the node's own scripts.
    let policy = POLICY.replace("script-src 'self'", "script-src 'self' 'wasm-unsafe-eval'");
    let page = page(StatusCode::OK, &Check { frame: site.frame(root, "receipt"), genesis, receipt, checkpoint });
    Ok(([(CONTENT_SECURITY_POLICY, policy)], page).into_response())
}
