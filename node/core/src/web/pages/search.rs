//! Search: redirects to the page of the matching item.

use super::block::height_of;
use super::parameter;
use super::validator::is_known;
use crate::query::{Reader, RpcError, validator_table};
use crate::web::Site;
use crate::web::root::Root;
use axum::extract::{RawQuery, State};
use axum::response::{Response, Result};
use std::sync::Arc;
use timecoin_api::ValidatorRow;
use timecoin_protocol::address::parse_address;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::PublicKey;

/// Maximum length of a search text, in bytes. All ids are shorter.
const TEXT_BYTES_MAX: usize = 200;
/// Number of hexadecimal digits from which a word is the start of a key.
const KEY_DIGITS_MIN: usize = 8;

pub async fn show(State(site): State<Arc<Site>>, root: Root, RawQuery(query): RawQuery) -> Result<Response> {
    let typed = parameter(query.as_deref(), "q").unwrap_or_default();
    let text = typed.trim().to_owned();
    if text.is_empty() || text.len() > TEXT_BYTES_MAX {
        return Ok(site.missing(root, "Nothing to search for", "The field was empty, or the text was too long.", ""));
    }
    let digits = text.replace(',', "");
    let height = digits.parse::<u64>().ok().filter(|_| digits.len() < 20);
    if let Some(height) = height.filter(|height| *height <= site.context.view.state.load().height.0) {
        return Ok(root.redirect(&format!("block/{height}")));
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
    // Names come last, so that nobody can claim another's address or id as a name.
    let mut rows = validator_table(&site.context.view).validators;
    rows.retain(|row| is_match(&text, row));
    match (rows.as_slice(), height) {
        ([], Some(height)) => return Ok(root.redirect(&format!("block/{height}"))),
        ([], None) => {}
        ([row], _) => return Ok(root.redirect(&format!("validator/{}", row.key))),
        _ => return Ok(super::validators::found(&site, root, &text, rows)),
    }
    let said = match parse_address(&text, site.context.network()) {
        Err(error) if text.contains('1') && text.len() > 30 => format!("This looks like an address, but {error}."),
        _ => "This is not a height, an id, an address or a validator's name.".to_owned(),
    };
    Ok(site.missing(root, "Nothing found", &said, &text))
}

/// Returns whether a text is part of a validator's name, or its key as alerts and pages shorten it.
fn is_match(text: &str, row: &ValidatorRow) -> bool {
    let text = text.to_lowercase();
    // An alert puts the name after the key.
    let word = text.split_whitespace().next().unwrap_or_default();
    let (head, tail) = word.split_once('…').unwrap_or((word, ""));
    let is_key = head.len() >= KEY_DIGITS_MIN && head.bytes().all(|byte| byte.is_ascii_hexdigit());
    let key = row.key.to_string();
    let part = text.trim_matches(['"', '“', '”']);
    // No name can stand in for a key or a height.
    let may_be_name =
        !(is_key && word == text) && part.contains(|letter: char| !letter.is_ascii_digit() && letter != ',');
    (is_key && key.starts_with(head) && key.ends_with(tail))
        || (may_be_name && row.name.as_ref().is_some_and(|name| name.to_lowercase().contains(part)))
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
