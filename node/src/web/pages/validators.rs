//! The page of validators: weight, presence, blocks signed, evidence.

use super::{Frame, parameter};
use crate::quorum::Heard;
use crate::rpc::{Place, Standing, bonded, percent};
use crate::view::View;
use crate::web::bounds::PAGE_MEMBERS_MAX;
use crate::web::live::Subject;
use crate::web::text::{Id, Money};
use crate::web::{Site, page};
use askama::Template;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{Response, Result};
use std::collections::HashSet;
use std::sync::Arc;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Weight;

#[derive(Debug, Template)]
#[template(path = "validators.html")]
struct Validators {
    frame: Frame,
    members: Vec<Member>,
    number: usize,
    more: bool,
}

#[derive(Debug)]
struct Member {
    key: Id,
    state: String,
    evidence: Option<String>,
    weight: Money,
    share: String,
    signed: String,
}

pub async fn show(State(site): State<Arc<Site>>, RawQuery(query): RawQuery, headers: HeaderMap) -> Result<Response> {
    site.changed(&Subject::Blocks, &headers).await?;
    let frame = site.live_frame("validators", site.version(&Subject::Blocks));
    let number = parameter(query.as_deref(), "page").and_then(|page| page.parse().ok()).unwrap_or(1_usize).max(1);
    let from = (number - 1).saturating_mul(PAGE_MEMBERS_MAX);
    let view = &site.context.view;
    let all = ranked(view);
    if from >= all.len() && number > 1 {
        return Ok(site.missing("There is no such page", &format!("There are {} validators.", all.len()), ""));
    }
    let members = members(view, all.iter().skip(from).take(PAGE_MEMBERS_MAX));
    let more = from.saturating_add(PAGE_MEMBERS_MAX) < all.len();
    Ok(page(StatusCode::OK, &Validators { frame, members, number, more }))
}

/// Returns the current and upcoming validators, heaviest first.
fn ranked(view: &View) -> Vec<(PublicKey, Weight)> {
    let state = view.state.load_full();
    let (next, later) = (state.set_of_next_epoch(), bonded(&state));
    let mut seen = HashSet::new();
    let sets = [&*state.validators, &*next, &later];
    let members = sets.into_iter().flat_map(|set| set.members()).filter(|member| seen.insert(member.key));
    let mut ranked: Vec<_> = members.map(|member| (member.key, member.weight)).collect();
    ranked
        .sort_by_key(|(key, weight)| (std::cmp::Reverse(state.validators.weight_of(key)), std::cmp::Reverse(*weight)));
    ranked
}

fn members<'a>(view: &View, shown: impl Iterator<Item = &'a (PublicKey, Weight)>) -> Vec<Member> {
    let (state, seen, missing) = (view.state.load_full(), view.participation.load(), Heard::of(view).missing);
    let bonded = bonded(&state);
    let member = |(key, weight): &(PublicKey, Weight)| {
        let place = Standing::of(key, &state, &bonded);
        let mut words = match place {
            Some(Standing { place: Place::Active, .. }) if missing.contains(key) => "offline".to_owned(),
            Some(Standing { place: Place::Active, .. }) => "votes".to_owned(),
            Some(Standing { place: Place::Joining, epoch }) => format!("votes from epoch {epoch} on"),
            Some(Standing { place: Place::Leaving, epoch }) => format!("leaves before epoch {epoch}"),
            Some(Standing { place: Place::Removed, .. }) => "lost its vote".to_owned(),
            None => "has no vote".to_owned(),
        };
        if view.validator == Some(*key) {
            words.push_str(", this node");
        }
        let blocks = seen.iter().find(|seen| seen.key == *key).filter(|seen| seen.blocks > 0);
        Member {
            key: Id::new(key),
            state: words,
            evidence: evidence(view, key),
            weight: Money(Amount(weight.0)),
            share: percent(state.validators.weight_of(key).0, state.validators.total().0),
            signed: blocks.map_or_else(|| "–".to_owned(), |seen| format!("{} of {}", seen.signed, seen.blocks)),
        }
    };
    shown.map(member).collect()
}

/// Describes a validator's equivocation, if any.
fn evidence(view: &View, key: &PublicKey) -> Option<String> {
    if let Some(offender) = view.state.load().offenders.get(key) {
        return Some(format!("contradicted itself: {}, block {}", offender.kind, offender.height));
    }
    view.accused.get(key).map(|kind| format!("contradicted itself: {}", *kind))
}
