//! Checks the ids of a draft against its coins, and its rows against a signer's own list.
//!
//! A signature on an id coin closes that id for ever. So a file that named one id and spent the coin of another would
//! pay the first twice, and block the second.

use crate::Error;
use crate::chain::ids::{PUBLICATION_MEMO, pays_nobody};
use crate::chain::sending::is_cancellation;
use crate::keys::{Draft, IdKey, format_time, id_coins};
use crate::payments::order::without_change;
use crate::payments::payroll::{Row, row_id};
use crate::text::printable;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::address::{Owner, address_text};
use timecoin_protocol::transaction::{Lock, Transaction};

/// Number of characters of an id in the line for the last screen.
const ID_CHARS_MAX: usize = 40;

/// The meaning of a draft's id coins, as far as the signer can check it.
pub(super) struct DraftIds {
    /// The line for the last screen. It is one line, whatever the file holds.
    pub(super) line: String,
    /// Further lines, which come before that screen.
    pub(super) details: Vec<String>,
    pub(super) value: Value,
}

fn names(draft: &Draft, at: usize) -> &[String] {
    draft.remarks.coins.get(at).map_or(&[], Vec::as_slice)
}

/// Returns the id that a name stands for. That of a numbered row is its list's.
fn id_in(name: &str) -> &str {
    name.split('\n').next().unwrap_or_default()
}

fn shown(id: &str) -> String {
    let plain = |letter: char| if letter.is_ascii_graphic() || letter == ' ' { letter } else { '?' };
    let start: String = id.chars().take(ID_CHARS_MAX).map(plain).collect();
    format!("\"{start}\"{}", if id.chars().count() > ID_CHARS_MAX { "…" } else { "" })
}

impl DraftIds {
    /// Fails if the file names other ids than it spends. `key` comes with the wallet's first address; a validator has
    /// none, and signs for no id.
    pub(super) fn of(draft: &Draft, key: Option<(IdKey, Owner)>) -> Result<Self, Error> {
        let transactions = draft.transactions();
        let count: usize = transactions.iter().map(|one| id_coins(&one.body).count()).sum();
        let all = |is_kind: &dyn Fn(&Transaction) -> bool| transactions.iter().all(is_kind);
        let verb = match () {
            () if all(&|one| is_cancellation(&one.body)) => "cancels",
            () if all(&|one| pays_nobody(&one.body, PUBLICATION_MEMO)) => "publishes",
            () => "pays",
        };
        let value = |ids: &[&str]| json!({"action": verb, "ids": ids, "id_coins": count});
        if count == 0 {
            // A cancellation revokes the payments that have the same first coin.
            let coin = transactions.first().and_then(|one| one.body.outpoints().next());
            let line = format!("no id; coin {}", coin.map(ToString::to_string).unwrap_or_default());
            let claim = draft.remarks.id.iter().map(|id| format!("id {} (unchecked)", shown(id)));
            return Ok(Self { line, details: claim.collect(), value: value(&[]) });
        }
        // A member with version 0.7.0 drops the names.
        let Some((key, home)) = key.filter(|_| !draft.remarks.coins.is_empty()) else {
            let line = format!("{verb} {count} id(s) that CANNOT BE CHECKED here");
            return Ok(Self { line, details: Vec::new(), value: value(&[]) });
        };
        if !transactions.iter().enumerate().all(|(at, one)| key.explains(home, &one.body, names(draft, at))) {
            return Err(Error::input(
                "the file spends the coins of other ids than it names, so it was altered, or drafted with another key of \
                 ids; nothing was signed",
            ));
        }
        let named = (0..transactions.len()).flat_map(|at| names(draft, at)).map(|name| id_in(name));
        let ids = Vec::from_iter(BTreeSet::from_iter(named.filter(|id| !id.is_empty())));
        let details = Vec::from_iter(ids.iter().map(|id| format!("{verb} the id {:?}", printable(id))));
        Ok(match ids[..] {
            [only] => {
                let line = format!("{verb} the id {}", shown(only));
                Self { details: details.into_iter().filter(|whole| *whole != line).collect(), line, value: value(&ids) }
            }
            _ => Self { line: format!("{verb} {} ids, listed above", ids.len()), details, value: value(&ids) },
        })
    }
}

/// Fails unless each payment of a draft is one of the `rows`, with a coin that is that row's. Returns their number.
pub(super) fn compare(draft: &Draft, rows: &[Row], own: &BTreeSet<Owner>) -> Result<usize, Error> {
    let mut left = BTreeMap::new();
    let mut counts: BTreeMap<Owner, usize> = BTreeMap::new();
    for row in rows {
        *counts.entry(row.to).or_default() += 1;
        *left.entry((row.id.as_deref(), row.memo.as_bytes(), row.to, row.amount)).or_insert(0_usize) += 1;
    }
    let has_ids = rows.iter().any(|row| row.id.is_some());
    // With a higher number than the list has, or with no coin, a row that was paid before would be paid again.
    let is_numbered = draft.remarks.coins.iter().flatten().any(|name| id_in(name) != name);
    let has_number = |name: &str, payee: Owner| {
        let number = name.rsplit('\n').next().and_then(|number| number.parse().ok());
        number.is_some_and(|number| Some(&number) < counts.get(&payee) && name == row_id(id_in(name), payee, number))
    };
    let mut count = 0;
    for (at, transaction) in draft.transactions().iter().enumerate() {
        let body = &transaction.body;
        // Any signer may be named in a forged file, so only the signer's own addresses get change.
        let is_own = body.outputs.last().is_some_and(|last| own.contains(last.lock.owner()));
        for (position, output) in if is_own { without_change(body) } else { &body.outputs }.iter().enumerate() {
            let name = names(draft, at).get(position).map(String::as_str);
            let (id, owner) = (name.filter(|_| has_ids), *output.lock.owner());
            let has_coin = !is_numbered || name.is_some_and(|name| has_number(name, owner));
            let row = left.get_mut(&(id, &body.memo[..], owner, output.amount)).filter(|left| **left > 0);
            let Some(left) = row.filter(|_| has_coin && output.lock == Lock::Address(owner)) else {
                return Err(Error::input(format!(
                    "the file pays {} TIME to {}, and the list has no such row, or fewer, or another memo or id for it; \
                     nothing was signed",
                    format_time(output.amount),
                    address_text(&owner, draft.network())
                )));
            };
            *left -= 1;
            count += 1;
        }
    }
    Ok(count)
}
