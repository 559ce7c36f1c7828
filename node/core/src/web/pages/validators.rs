//! The page of validators: the table of `timed validator list`, with bonds, blocks signed and evidence.

use super::{Frame, parameter};
use crate::query::{coming_sentences, percent, presence_sentences, rules_text, validator_table};
use crate::status::validators::{Membership, ValidatorStatus, ValidatorStatuses, Vote};
use crate::view::{View, real_total, real_weight};
use crate::web::bounds::PAGE_MEMBERS_MAX;
use crate::web::live::Subject;
use crate::web::root::Root;
use crate::web::text::{Id, Money};
use crate::web::{Site, page};
use askama::Template;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{Response, Result};
use std::sync::Arc;
use timecoin_api::{Presence, ValidatorRow};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::PublicKey;

#[derive(Debug, Template)]
#[template(path = "validators.html", whitespace = "minimize")]
struct Validators {
    frame: Frame,
    /// Paragraphs with the totals, or about a search.
    summary: Vec<String>,
    members: Vec<Member>,
    number: usize,
    more: bool,
}

#[derive(Debug)]
pub(super) struct Member {
    pub key: Id,
    pub name: String,
    pub contact: String,
    pub state: String,
    pub evidence: Option<String>,
    pub weight: Money,
    /// The bond, unless it equals the weight.
    pub bond: Option<Money>,
    pub share: String,
    pub signed: String,
    pub version: String,
    /// The newest rule set that it is ready for.
    pub ready: String,
}

pub async fn show(
    State(site): State<Arc<Site>>,
    root: Root,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response> {
    site.changed(&Subject::Blocks, &headers).await?;
    let frame = site.live_frame(root, "validators", site.version(&Subject::Blocks));
    let number = parameter(query.as_deref(), "page").and_then(|page| page.parse().ok()).unwrap_or(1_usize).max(1);
    let from = (number - 1).saturating_mul(PAGE_MEMBERS_MAX);
    let table = validator_table(&site.context.view);
    let count = table.validators.len();
    if from >= count && number > 1 {
        return Ok(site.missing(root, "There is no such page", &format!("There are {count} validators."), ""));
    }
    let mut summary = vec![presence_sentences(&table).join(" ")];
    summary.extend(table.coming.iter().map(|rules| coming_sentences(rules, table.total_weight).join(" ")));
    let members = members(&site.context.view, table.validators.into_iter().skip(from).take(PAGE_MEMBERS_MAX));
    let more = from.saturating_add(PAGE_MEMBERS_MAX) < count;
    Ok(page(StatusCode::OK, &Validators { frame, summary, members, number, more }))
}

/// Returns the page with the validators that a search has found.
pub(super) fn found(site: &Site, root: Root, search: &str, rows: Vec<ValidatorRow>) -> Response {
    let frame = Frame { search: search.to_owned(), ..site.frame(root, "validators") };
    let summary = vec![format!("{} validators match. Anyone can claim any name; only the key is proof.", rows.len())];
    let members = members(&site.context.view, rows.into_iter().take(PAGE_MEMBERS_MAX));
    page(StatusCode::OK, &Validators { frame, summary, members, number: 1, more: false })
}

/// Describes the status of a validator.
fn words(key: &PublicKey, all: &ValidatorStatuses<'_>, presence: Presence) -> String {
    let Some(ValidatorStatus { membership, epoch, vote, full_epoch }) = all.status(key) else {
        return "has no vote".to_owned();
    };
    let is_missing = presence == Presence::Offline && vote != Some(Vote::Waiting);
    let stage = match (membership, vote, epoch) {
        (Membership::Removed, ..) => return "lost its vote".to_owned(),
        (Membership::Leaving, _, Some(epoch)) => return format!("leaves before epoch {epoch}"),
        (Membership::Leaving, _, None) => return "leaves once another key has weight".to_owned(),
        (_, Some(Vote::Fading), _) if is_missing => return "offline, its weight is fading".to_owned(),
        (_, Some(Vote::Seat), _) if is_missing => return "offline, has only a seat".to_owned(),
        _ if is_missing => return "offline".to_owned(),
        _ if presence == Presence::NotVoting => return "online, but not voting".to_owned(),
        _ if presence == Presence::Unknown => return "presence unknown".to_owned(),
        (_, Some(Vote::Full) | None, _) => return "votes".to_owned(),
        (_, Some(Vote::Waiting), Some(first)) if epoch == full_epoch => return format!("votes from epoch {first} on"),
        (_, Some(Vote::Waiting), _) if real_weight(&all.next, key).0 > 0 => "votes from the next epoch on",
        (_, Some(Vote::Waiting), _) => "waits for a seat",
        (_, Some(Vote::Seat), _) => "has a seat",
        (_, Some(Vote::Gaining), _) => "votes and gains weight",
        (_, Some(Vote::Fading), _) => "votes, but its weight is fading",
    };
    full_epoch.map_or_else(|| stage.to_owned(), |full| format!("{stage}; full vote in epoch {full} if it signs"))
}

pub(super) fn members(view: &View, rows: impl IntoIterator<Item = ValidatorRow>) -> Vec<Member> {
    let state = view.state.load_full();
    let all = ValidatorStatuses::of(&state, &view.genesis.params);
    let seen = Arc::clone(&view.standing.load().participation);
    let total = real_total(&state.validators);
    let member = |row: ValidatorRow| {
        let key = &row.key;
        let weight = real_weight(&state.validators, key);
        let bond = all.bond(key);
        let mut words = words(key, &all, row.presence);
        if view.validator == Some(*key) {
            words.push_str(", this node");
        }
        let blocks = seen.iter().find(|seen| seen.key == *key).filter(|seen| seen.blocks > 0);
        Member {
            key: Id::new(key),
            ready: rules_text(&row),
            name: row.name.unwrap_or_default(),
            contact: row.contact.unwrap_or_default(),
            version: row.version.unwrap_or_else(|| "unknown".to_owned()),
            state: words,
            evidence: evidence(view, key),
            weight: Money(Amount(weight.0)),
            bond: (bond != weight).then_some(Money(Amount(bond.0))),
            share: percent(weight.0, total.0),
            signed: blocks.map_or_else(|| "–".to_owned(), |seen| format!("{} of {}", seen.signed, seen.blocks)),
        }
    };
    rows.into_iter().map(member).collect()
}

/// Describes a validator's equivocation, if any.
fn evidence(view: &View, key: &PublicKey) -> Option<String> {
    if let Some(offender) = view.state.load().offenders.get(key) {
        return Some(format!("contradicted itself: {}, block {}", offender.kind, offender.height));
    }
    view.accused.get(key).map(|kind| format!("contradicted itself: {}", *kind))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::validators::tests::{Chain, key};
    use timecoin_protocol::rules::RuleSet;

    #[test]
    fn each_stage_has_its_words() {
        let presence = |is_missing| if is_missing { Presence::Offline } else { Presence::Online };
        let said = |chain: &Chain, number, is_missing| words(&key(number), &chain.statuses(), presence(is_missing));
        let mut chain = Chain::under(RuleSet::new(2).unwrap());
        chain.bond(8, 1_000);
        assert_eq!([said(&chain, 1, false), said(&chain, 8, false)], ["votes", "votes from epoch 3 on"]);
        chain.epochs(1, &[]);
        chain.bond(9, 1_000);
        assert_eq!(said(&chain, 9, false), "waits for a seat; full vote in epoch 11 if it signs");
        chain.epochs(2, &[1]);
        assert_eq!(said(&chain, 9, false), "has a seat; full vote in epoch 11 if it signs");
        assert_eq!(said(&chain, 9, true), "offline, has only a seat");
        assert_eq!(said(&chain, 1, true), "offline, its weight is fading");
        assert_eq!(said(&chain, 1, false), "votes, but its weight is fading; full vote in epoch 7 if it signs");
        chain.epochs(2, &[]);
        assert_eq!(said(&chain, 9, false), "votes and gains weight; full vote in epoch 11 if it signs");
    }
}
