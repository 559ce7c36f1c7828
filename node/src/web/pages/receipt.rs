//! Receipt download, and verification in the browser.

use super::{Frame, parameter};
use crate::query::{Issued, receipt};
use crate::web::root::Root;
use crate::web::{POLICY, Site, page};
use askama::Template;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::response::{IntoResponse, Response, Result};
use std::sync::Arc;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;

/// Maximum size of a genesis description embedded in the page, in bytes. It is needed for receipts
/// that do not include one.
const DESCRIPTION_BYTES_MAX: usize = 8 * 1024;

#[derive(Debug, Template)]
#[template(path = "receipt.html")]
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
        Ok(receipt(&self.context, txid, true, None).await?)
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
    let is_mainnet = view.genesis.network == NetworkKind::Mainnet;
    let checkpoint = is_mainnet.then(|| known.map(|checkpoint| checkpoint.to_string()).unwrap_or_default());
    let receipt = found.map(|found| found.receipt.text()).unwrap_or_default();
    let description = encode(&*view.genesis);
    let genesis = if description.len() <= DESCRIPTION_BYTES_MAX {
        hex::encode(description)
    } else {
        view.genesis_hash.to_string()
    };
    // Allow WebAssembly, but still only the node's own scripts.
    let policy = POLICY.replace("script-src 'self'", "script-src 'self' 'wasm-unsafe-eval'");
    let page = page(StatusCode::OK, &Check { frame: site.frame(root, "receipt"), genesis, receipt, checkpoint });
    Ok(([(CONTENT_SECURITY_POLICY, policy)], page).into_response())
}
