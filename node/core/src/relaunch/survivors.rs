//! Combines the exports of all survivors into the last state of the old network.

use super::balances::{Balances, Tally};
use super::carried::Carried;
use super::error::RelaunchError;
use super::export::{Export, LockedBlock};
use super::payments::{Candidates, Settlement};
use super::receipts::is_unknown;
use crate::store::{LongWork, Sorted, Sorter};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::receipt::Receipt;
use timecoin_protocol::transaction::{OutPoint, Output, TransactionBody};
use timecoin_protocol::validator::{ValidatorSet, Weight};

/// The unspent outputs of an export.
type Outputs = Sorted<(OutPoint, Output), OutPoint>;

/// Exports that have each passed their own check, with their files.
#[derive(Debug)]
pub struct Survivors {
    /// The directory for temporary files.
    dir: PathBuf,
    /// An export with the highest block.
    last: Option<(PathBuf, Export, Outputs)>,
    /// All other exports.
    others: Vec<(PathBuf, Export)>,
}

/// The share of the old validators that complete exports stand for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Coverage {
    /// Whether the other validators are no quorum. Every quorum then has an exporter in it, so it
    /// made nothing final that the exports lack, and never will.
    pub is_enough: bool,
    /// The share, in thousandths of the weight.
    pub permille: u64,
}

impl Coverage {
    fn of(exporters: &BTreeSet<PublicKey>, set: &ValidatorSet) -> Self {
        let weight = set.weight_at(exporters.iter().filter_map(|key| set.index_of(key)));
        let permille = (u128::from(weight.0) * 1_000).checked_div(set.total().0.into()).unwrap_or_default();
        Self {
            is_enough: !set.is_quorum(Weight(set.total().0.saturating_sub(weight.0))),
            permille: u64::try_from(permille).unwrap_or_default(),
        }
    }

    /// Returns the share in percent, rounded down to one decimal.
    pub fn percent(self) -> String {
        format!("{}.{}", self.permille / 10, self.permille % 10)
    }
}

/// The last state of the old network.
#[derive(Debug)]
pub struct Outcome {
    /// The old network.
    pub genesis: Genesis,
    /// The last block, and the payments above it.
    pub carried: Carried,
    /// The money after those payments.
    pub balances: Balances,
    /// The share of the old weight that has exported its state.
    pub coverage: Coverage,
    /// Fees of the carried payments, which no block pays out.
    pub fees: Amount,
    /// Payments with a receipt that lack an input: a block has them, or their parent is missing.
    pub unapplied: BTreeSet<Txid>,
    /// Final payments that were left out because they conflict with a carried one.
    pub defeated: BTreeSet<Txid>,
}

impl Survivors {
    /// Creates an empty collection that keeps large ledgers in `dir`.
    pub fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), last: None, others: Vec::new() }
    }

    /// Checks and adds the export in the file `path`.
    pub fn add(&mut self, path: PathBuf, file: impl Read) -> Result<(), RelaunchError> {
        let _work = LongWork::begin(&format!("checking {}", path.display()));
        let mut outputs = Sorter::new(&self.dir, |(outpoint, _): &(OutPoint, Output)| *outpoint);
        let export = Export::read(file, &path, |(outpoint, utxo)| outputs.push((outpoint, utxo.output)))?
            .map_err(|defect| RelaunchError::Export { path: path.clone(), defect })?;
        if self.last.as_ref().is_some_and(|(_, last, _)| export.tip().height <= last.tip().height) {
            self.others.push((path, export));
        } else if let Some((path, lower, _)) = self.last.replace((path, export, outputs.finish())) {
            self.others.push((path, lower));
        }
        Ok(())
    }

    /// Returns the last ledger with all payments that may be final, given these receipts.
    pub fn settle(self, receipts: &[(PathBuf, Receipt)]) -> Result<Outcome, RelaunchError> {
        let Self { dir, last, others } = self;
        let (path, last, ledger) = last.ok_or(RelaunchError::Missing("an export of `timed relaunch export`"))?;
        let tip = last.tip();
        let exports = || others.iter().map(|(_, export)| export).chain([&last]);
        let at_tip = || exports().filter(|export| export.tip() == tip);
        for (other_path, other) in &others {
            if other.genesis != last.genesis {
                return Err(RelaunchError::OtherNetworks(path, other_path.clone()));
            }
            // Keys of past epochs can sign a higher block that follows from genesis (T-1), but not
            // one that follows from the validators of an honest export.
            if other.tip() != tip && !at_tip().any(|export| export.follows_from(other.validators())) {
                return Err(RelaunchError::OtherChains(path, other_path.clone()));
            }
        }
        // No later round has a quorum of prevotes for another block than a decided one.
        let locked = at_tip().filter_map(|export| export.locked.as_ref());
        let locked = locked.max_by_key(|locked| (locked.round, locked.block.header.hash()));
        let mut candidates = Candidates {
            bodies: exports().flat_map(|export| export.bodies.clone()).collect(),
            locked: locked.map(|locked| locked.block.txids.clone()).unwrap_or_default(),
            ..Candidates::default()
        };
        candidates.count(exports().flat_map(|export| &export.votes), &last.validators());
        let mut receipted = BTreeSet::new();
        for (path, receipt) in receipts {
            if is_unknown(receipt, &last).map_err(|source| RelaunchError::Receipt { path: path.clone(), source })? {
                receipted.insert(receipt.payment.txid());
                candidates.bodies.insert(receipt.payment.txid(), receipt.payment.clone());
            }
        }
        candidates.finals.extend(&receipted);
        let offenders = offenders(&last, locked);
        let coverage = coverage(&exports().filter_map(|export| export.validator).collect(), &last, locked, &offenders);

        let _work = LongWork::begin("adding up the balances");
        let mut tally = Tally::new(&dir, offenders);
        let named = set_aside_named(&ledger, &candidates, &mut tally)?;
        let Settlement { mut outputs, carried, fees, defeated, .. } = Settlement::of(named, &candidates);
        outputs.retain(|outpoint, _| !outpoint.is_id());
        let in_ledger: BTreeSet<Txid> =
            outputs.keys().map(|it| it.txid).filter(|txid| receipted.contains(txid)).collect();
        receipted.retain(|txid| ![&carried, &in_ledger, &defeated].iter().any(|known| known.contains(txid)));
        outputs.into_values().try_for_each(|output| tally.add(output))?;
        Ok(Outcome {
            carried: Carried::new(&last.genesis, tip, carried),
            balances: tally.finish(last.genesis.network, &last.state.rewards)?,
            genesis: last.genesis,
            coverage,
            fees,
            unapplied: receipted,
            defeated,
        })
    }
}

/// Returns the outputs that the candidates spend or have made. No payment can change the others, which go to `tally`.
fn set_aside_named(
    ledger: &Outputs,
    candidates: &Candidates,
    tally: &mut Tally,
) -> Result<BTreeMap<OutPoint, Output>, RelaunchError> {
    let inputs: BTreeSet<&OutPoint> = candidates.bodies.values().flat_map(TransactionBody::outpoints).collect();
    // An id coin is unspent unless the ledger has an entry for it, and that entry is no money (L-14).
    let mut named: BTreeMap<_, _> = inputs.iter().filter_map(|input| Some((**input, input.id_output()?))).collect();
    ledger.for_each(|(outpoint, output)| {
        if outpoint.is_id() {
            named.remove(&outpoint);
            return Ok(());
        }
        if !inputs.contains(&outpoint) && !candidates.bodies.contains_key(&outpoint.txid) {
            return tally.add(output);
        }
        named.insert(outpoint, output);
        Ok(())
    })?;
    Ok(named)
}

/// Returns the keys that lost their vote, also by the locked block.
fn offenders(last: &Export, locked: Option<&LockedBlock>) -> BTreeSet<PublicKey> {
    let evidence = locked.into_iter().flat_map(|locked| &locked.block.closing.evidence);
    last.state.offenders.keys().copied().chain(evidence.map(|evidence| evidence.offender())).collect()
}

/// Returns the coverage of the present validators. If the locked block closes their epoch, the next
/// ones may have voted too, and the lower coverage counts.
fn coverage(
    exporters: &BTreeSet<PublicKey>,
    last: &Export,
    locked: Option<&LockedBlock>,
    offenders: &BTreeSet<PublicKey>,
) -> Coverage {
    let present = Coverage::of(exporters, &last.validators().validators);
    if !locked.is_some_and(|locked| locked.block.closing.closes()) {
        return present;
    }
    // Offenders leave the next set, unless none would remain (E-6).
    let named = &last.state.next_validators;
    let next = ValidatorSet::new(named.members().iter().filter(|it| !offenders.contains(&it.key)).cloned().collect());
    present.min(Coverage::of(exporters, if next.is_empty() { named } else { &next }))
}
