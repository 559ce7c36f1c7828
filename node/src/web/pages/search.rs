//! Search: redirects to the page of the matching item.

use super::block::height_of;
use super::parameter;
use super::validator::is_known;
use crate::query::{Reader, RpcError};
use crate::web::Site;
use crate::web::root::Root;
use axum::extract::{RawQuery, State};
use axum::response::{Response, Result};
use std::sync::Arc;
use timecoin_protocol::address::parse_address;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::PublicKey;

/// Maximum length of a search text, in bytes. All ids are shorter.
const TEXT_BYTES_MAX: usize = 200;

pub async fn show(State(site): State<Arc<Site>>, root: Root, RawQuery(query): RawQuery) -> Result<Response> {
    let typed = parameter(query.as_deref(), "q").unwrap_or_default();
    let text = typed.trim().to_owned();
    if text.is_empty() || text.len() > TEXT_BYTES_MAX {
        return Ok(site.missing(root, "Nothing to search for", "The field was empty, or the text was too long.", ""));
    }
    let height = text.replace(',', "");
    if height.bytes().all(|byte| byte.is_ascii_digit()) && height.len() < 20 {
        return Ok(root.redirect(&format!("block/{}", height.trim_start_matches('0').parse().unwrap_or(0_u64))));
    }
    if parse_address(&text, site.context.network()).is_ok() {
        return Ok(root.redirect(&format!("address/{text}")));
    }
    if let Ok(id) = text.to_ascii_lowercase().parse::<Txid>() {
        let place = site.context.blocking(move |context| place_of(context, id)).await?;
        let is_waiting =
            async || site.context.view.support(id).await.is_some_and(|known| known.missing_parent.is_some());
        return Ok(match place {
            Some(place) => root.redirect(&place),
            None if is_waiting().await => root.redirect(&format!("payment/{id}")),
            None => {
                let said = "No payment, block or validator that this node knows has this id.";
                site.missing(root, "Nothing found", said, &text)
            }
        });
    }
    let said = match parse_address(&text, site.context.network()) {
        Err(error) if text.contains('1') && text.len() > 30 => format!("This looks like an address, but {error}."),
        _ => "This is not a height, an id or an address.".to_owned(),
    };
    Ok(site.missing(root, "Nothing found", &said, &text))
}

/// Returns the page of the payment, block or validator with this id, relative to the root.
fn place_of(context: &Reader, id: Txid) -> std::result::Result<Option<String>, RpcError> {
    if let Some(height) = height_of(context, &BlockHash(id.0))? {
        return Ok(Some(format!("block/{height}")));
    }
    if context.view.try_outcome(&id)?.is_some() {
        return Ok(Some(format!("payment/{id}")));
    }
    let is_validator = is_known(&context.view.state.load(), &PublicKey(id.0));
    Ok(is_validator.then(|| format!("validator/{id}")))
}
