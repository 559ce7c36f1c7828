//! Builds a genesis file from declarations. The result does not depend on their order.

use super::declaration::{Declaration, Founder};
use super::start::Start;
use crate::cli::failure::launch::{DeclarationError, Problem, Problems};
use libp2p::multiaddr::Protocol;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use timecoin_common::text::{parse_toml, read_text};
use timecoin_core::config::GenesisFile;
use timecoin_protocol::address::{AddressError, NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::genesis::{Genesis, Params};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, Output};

/// The network settings that do not come from declarations.
#[derive(Clone, Debug)]
pub struct Terms {
    /// Bond of each validator.
    pub bond: Amount,
    /// Addresses funded at genesis.
    pub funds: Vec<(Owner, NetworkKind, Amount)>,
    /// The genesis time.
    pub start: Start,
    /// The rule set of the first epoch.
    pub rules: RuleSet,
    /// Fixed rules.
    pub params: Params,
}

/// Reads and checks the declarations in these files.
///
/// # Errors
/// [`Problems`] lists every unusable file.
pub fn read(paths: &[PathBuf], now_ms: u64) -> Result<Vec<(PathBuf, Founder)>, Problems> {
    let mut founders = Vec::new();
    let mut problems = Vec::new();
    for path in paths {
        match read_one(path, now_ms) {
            Ok(founder) => founders.push((path.clone(), founder)),
            Err(problem) => problems.push(problem),
        }
    }
    if problems.is_empty() { Ok(founders) } else { Err(Problems(problems)) }
}

fn read_one(path: &Path, now_ms: u64) -> Result<Founder, Problem> {
    let text = read_text(path).map_err(|source| Problem::Unreadable { path: path.to_owned(), source })?;
    let refused = |why| Problem::Declaration { path: path.to_owned(), why };
    let declaration: Declaration = parse_toml(&text).map_err(|why| refused(DeclarationError::Malformed(why)))?;
    declaration.check(now_ms).map_err(refused)
}

/// Builds the genesis file for these validators. The same declarations and terms always produce the
/// same file.
///
/// # Errors
/// [`Problems`]: they are for different networks, share a key or address, or are too few.
pub fn assemble(mut founders: Vec<(PathBuf, Founder)>, terms: &Terms) -> Result<GenesisFile, Problems> {
    founders.sort_by_key(|(_, founder)| founder.validator);
    let mut problems = disagreements(&founders);
    let kind = founders.first().map_or(NetworkKind::Devnet, |(_, founder)| founder.kind);
    let strays = terms.funds.iter().filter(|(_, found, _)| *found != kind);
    problems.extend(strays.map(|(_, found, _)| Problem::Fund(AddressError::Network { found: *found, expected: kind })));
    if !problems.is_empty() {
        return Err(Problems(problems));
    }
    let bonds = founders.iter().map(|(_, founder)| Output {
        amount: terms.bond,
        lock: Lock::Bond { validator: founder.validator, owner: founder.payout },
    });
    let mut funds = terms.funds.clone();
    funds.sort_by_key(|(owner, _, amount)| (*owner, *amount));
    let funds = funds.into_iter().map(|(owner, _, amount)| Output { amount, lock: Lock::Address(owner) });
    let mut genesis = Genesis {
        name: founders.first().map(|(_, founder)| founder.network.clone()).unwrap_or_default(),
        network: kind,
        time_ms: terms.start.time_ms(&founders).map_err(|problem| Problems(vec![problem]))?,
        params: terms.params.clone(),
        outputs: bonds.chain(funds).collect(),
    };
    genesis.begin_with(terms.rules);
    genesis.check().map_err(|error| Problems(vec![error.into()]))?;
    let bootstrap = founders.into_iter().map(|(_, founder)| founder.node).collect();
    Ok(GenesisFile { bootstrap, ..GenesisFile::new(genesis) })
}

/// Returns the reasons why these validators cannot be in one network.
pub fn disagreements(founders: &[(PathBuf, Founder)]) -> Vec<Problem> {
    let mut problems = duplicates(founders);
    problems.extend(other_networks(founders));
    problems
}

fn other_networks(founders: &[(PathBuf, Founder)]) -> Vec<Problem> {
    let shown = |founder: &Founder| format!("\"{}\" ({:?})", founder.network, founder.kind);
    let Some((first, expected)) = founders.first() else { return Vec::new() };
    let others = founders.iter().filter(|(_, founder)| shown(founder) != shown(expected));
    let problem = |(path, founder): &(PathBuf, Founder)| Problem::OtherNetwork {
        path: path.clone(),
        found: shown(founder),
        first: first.clone(),
        expected: shown(expected),
    };
    others.map(problem).collect()
}

fn duplicates(founders: &[(PathBuf, Founder)]) -> Vec<Problem> {
    // Compare positions instead of paths, so that a file named twice is a duplicate.
    let mut seen: BTreeMap<(&'static str, String), (usize, &Path)> = BTreeMap::new();
    let mut problems = Vec::new();
    for (at, (path, founder)) in founders.iter().enumerate() {
        // The address need not be unique, since hidden founders may share a sentry.
        let peer = founder.node.iter().last().filter(|part| matches!(part, Protocol::P2p(_)));
        let unique = [
            ("validator key", founder.validator.to_string()),
            ("peer id", peer.map(|part| part.to_string()).unwrap_or_default()),
        ];
        // Report one problem per file, since a copy duplicates every value.
        let mut first = None;
        for (what, value) in unique {
            let (before, file) = *seen.entry((what, value)).or_insert((at, path));
            if before != at {
                first = first.or(Some((what, file)));
            }
        }
        if let Some((what, first)) = first {
            problems.push(Problem::Duplicate { what, first: first.to_owned(), path: path.clone() });
        }
    }
    problems
}
