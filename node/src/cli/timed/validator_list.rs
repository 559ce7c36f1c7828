//! `timed validator list`: the table of validators in a terminal of 80 columns.

use crate::cli::output::table;
use timecoin_api::{Presence, ValidatorRow, ValidatorTable};
use timecoin_core::query::{coming_sentences, percent, presence_sentences, rules_text};
use timecoin_core::status::quorum::key_and_profile;
use timecoin_protocol::validator::Weight;
use unicode_width::UnicodeWidthStr;

/// Width of the terminal that the table fits.
const COLUMNS: usize = 80;

/// Returns the table, its totals, and the contacts of the validators that the network waits for.
pub(super) fn text(list: &ValidatorTable) -> String {
    let cells = |row: &ValidatorRow| {
        vec![
            key_and_profile(&row.key, None),
            percent(row.weight.0, list.total_weight.0),
            row.presence.words().to_owned(),
            row.version.clone().unwrap_or_else(|| "unknown".to_owned()),
            rules_text(row),
            // Last, so that right-to-left text cannot reorder the columns.
            row.name.clone().unwrap_or_default(),
        ]
    };
    let rows = table(&["KEY", "SHARE", "PRESENCE", "VERSION", "READY", "NAME"], list.validators.iter().map(cells));
    let mut paragraphs = vec![rows.lines().map(fitted).collect(), presence_sentences(list)];
    paragraphs.extend(list.coming.iter().map(|rules| coming_sentences(rules, list.total_weight)));

    let is_late = |set: u32| list.coming.iter().any(|rules| set < rules.set);
    let is_awaited = |row: &&ValidatorRow| {
        let is_missing = matches!(row.presence, Presence::Offline | Presence::NotVoting);
        row.weight > Weight::SEAT && (is_missing || row.rule_set.is_some_and(is_late))
    };
    let contact = |row: &ValidatorRow| Some(format!("{}  {}", key_and_profile(&row.key, None), row.contact.as_ref()?));
    let contacts: Vec<String> = list.validators.iter().filter(is_awaited).filter_map(contact).collect();
    if !contacts.is_empty() {
        paragraphs.push([vec!["Contacts of those that are missing or not ready:".to_owned()], contacts].concat());
    }
    paragraphs.iter().map(|lines: &Vec<String>| lines.join("\n")).collect::<Vec<_>>().join("\n\n")
}

/// Cuts a line to the terminal's width.
fn fitted(line: &str) -> String {
    let mut line = line.to_owned();
    if line.width() > COLUMNS {
        while line.width() >= COLUMNS {
            line.pop();
        }
        line.push('…');
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_api::ComingRules;

    #[test]
    fn the_widest_table_fits_and_names_only_those_known_to_be_late() {
        let row = |number, presence, rule_set| ValidatorRow {
            key: timecoin_protocol::keys::PublicKey([number; 32]),
            name: Some("節".repeat(21)),
            contact: Some(format!("ops-{number}@example.org")),
            weight: Weight(333),
            share_ppm: 0,
            presence,
            version: Some("10.10.10-rc1".to_owned()),
            rule_set,
        };
        let list = ValidatorTable {
            validators: vec![
                row(1, Presence::Online, Some(5)),
                row(2, Presence::Online, Some(4)),
                row(3, Presence::Online, None),
                row(4, Presence::NotVoting, Some(5)),
                row(5, Presence::Unknown, None),
            ],
            total_weight: Weight(1_000),
            quorum_weight: Weight(667),
            online_weight: Weight(333),
            unknown_weight: Weight(333),
            coming: vec![ComingRules {
                set: 5,
                known: true,
                first_date_ms: 1 << 43,
                ready_weight: Weight(333),
                unknown_weight: Weight(333),
            }],
        };
        let text = text(&list);
        assert!(text.lines().all(|line| line.width() <= COLUMNS) && text.contains("節節節節節節節節節…"), "{text}");
        let called: Vec<u8> = (1..=5).filter(|number| text.contains(&format!("ops-{number}@"))).collect();
        assert_eq!(called, [2, 4], "{text}");
    }
}
