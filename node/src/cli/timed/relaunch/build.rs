//! `timed relaunch build`: makes the new genesis file. The order of the files changes no byte.

use super::{check_vacant, failed, publish, refused};
use crate::cli::devnet::genesis_file;
use crate::cli::failure::Failure;
use crate::cli::failure::launch::{Problem, Problems};
use crate::cli::output::{BOLD, Output, styled, table};
use crate::cli::timed::genesis::{
    Founder, Start, capacity_text, disagreements, fund, payments_per_second, read, short,
};
use clap::Args;
use serde_json::{Value, json};
use std::fs::File;
use std::io::{BufWriter, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use timecoin_common::amount::{format_time, parse_amount};
use timecoin_common::exit::Exit;
use timecoin_common::text::{TEXT_BYTES_MAX, read_text};
use timecoin_core::bounds::DESCRIPTION_BYTES_MAX;
use timecoin_core::clock::date;
use timecoin_core::config::GenesisFile;
use timecoin_core::relaunch::{Bond, Carried, Dust, MAGIC, Outcome, RelaunchError, Survivors};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::RECEIPT_BYTES_MAX;
use timecoin_protocol::codec::encoded_len;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::receipt::Receipt;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::Lock;

/// Number of owners above which the genesis description leaves little room in a receipt (T-7).
const OWNERS_ADVISED_MAX: usize = 20_000;
/// Size of the largest description, in bytes. A newcomer's download (N-44) and a public endpoint's answer to a wallet
/// both hold 4 MiB, with what surrounds the description.
const GENESIS_BYTES_MAX: usize = DESCRIPTION_BYTES_MAX - 64 * 1024;
/// The beginning of every receipt. Its data never has an `i`, so this also separates receipts.
const RECEIPT_PREFIX: &str = "timereceipt1";

/// Arguments of `relaunch build`.
#[derive(Clone, Debug, Args)]
pub struct BuildArgs {
    /// Exports of all survivors, declarations of all new validators, and any files with receipts.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Directory for genesis.toml and carried.json; if they exist, their content must match.
    #[arg(long, value_name = "DIR", default_value = "relaunch")]
    output: PathBuf,
    /// Bond of the validator with this payout address, in TIME, taken from that address's money;
    /// may be repeated [default: the address's old bond for the same key].
    #[arg(long, value_name = "ADDRESS=AMOUNT", value_parser = fund)]
    bond: Vec<(Owner, NetworkKind, Amount)>,
    /// Leave out balances below this amount, in TIME, to keep the genesis small. Their owners lose them; --json
    /// lists them.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    min_balance: Option<Amount>,
    #[command(flatten)]
    start: Start,
    /// Rule set of the first epoch. With the default, the newest, all operators need the same release.
    #[arg(long, value_name = "SET", default_value_t = RuleSet::NEWEST, value_parser = crate::cli::devnet::known_rules)]
    rules: RuleSet,
    /// Build although the exports stand for less than a third of the weight. Final payments may be
    /// lost.
    #[arg(long)]
    accept_loss: bool,
}

/// The files of a relaunch, by kind.
struct Inputs {
    survivors: Survivors,
    receipts: Vec<(PathBuf, Receipt)>,
    declarations: Vec<PathBuf>,
}

impl Inputs {
    /// Adds a file according to its content.
    fn add(&mut self, path: &Path) -> Result<(), Failure> {
        let unreadable = |source| Problems(vec![Problem::Unreadable { path: path.to_owned(), source }]);
        let file = File::open(path).map_err(unreadable)?;
        let mut start = Vec::new();
        (&file).take(MAGIC.len() as u64).read_to_end(&mut start).map_err(unreadable)?;
        if start == MAGIC || path.extension().is_some_and(|suffix| suffix == "export") {
            return self.survivors.add(path.to_owned(), start.chain(file)).map_err(refused);
        }
        // Mail programs break long lines.
        let text = read_text(path).map_err(unreadable)?.to_lowercase().split_whitespace().collect::<String>();
        let Some(receipts) = text.strip_prefix(RECEIPT_PREFIX) else {
            self.declarations.push(path.to_owned());
            return Ok(());
        };
        for data in receipts.split(RECEIPT_PREFIX) {
            let receipt = Receipt::parse(&format!("{RECEIPT_PREFIX}{data}"));
            let receipt =
                receipt.map_err(|source| refused(RelaunchError::Receipt { path: path.to_owned(), source }))?;
            self.receipts.push((path.to_owned(), receipt));
        }
        Ok(())
    }
}

impl BuildArgs {
    pub(super) fn run(&self, output: Output) -> Result<Exit, Failure> {
        // The new directory is made only for a result.
        let scratch = self.output.ancestors().find(|dir| dir.is_dir()).unwrap_or(Path::new("."));
        let mut inputs = Inputs { survivors: Survivors::new(scratch), receipts: Vec::new(), declarations: Vec::new() };
        self.files.iter().try_for_each(|path| inputs.add(path))?;
        let outcome = inputs.survivors.settle(&inputs.receipts).map_err(refused)?;
        if !outcome.coverage.is_enough && !self.accept_loss {
            return Err(refused(RelaunchError::TooLittleWeight(outcome.coverage.percent())));
        }
        let mut founders = read(&inputs.declarations, date().millis())?;
        founders.sort_by_key(|(_, founder)| founder.validator);
        let problems = disagreements(&founders);
        if !problems.is_empty() {
            return Err(Problems(problems).into());
        }
        let name = new_name(&founders, &outcome).map_err(refused)?;
        let bonds = self.bonds(&founders).map_err(refused)?;
        let allotment = outcome.balances.allot(&bonds, self.min_balance.unwrap_or_default()).map_err(refused)?;
        let time_ms = self.start.time_ms(&founders).map_err(|problem| Problems(vec![problem]))?;
        let mut genesis = Genesis { name, time_ms, outputs: allotment.outputs, ..outcome.genesis.clone() };
        genesis.begin_with(self.rules);
        genesis.check().map_err(|error| Problems(vec![error.into()]))?;
        let bootstrap = founders.into_iter().map(|(_, founder)| founder.node).collect();
        let file = GenesisFile { bootstrap, ..GenesisFile::new(genesis) };
        self.write(&file, &outcome.carried)?;
        self.start.warn_if_odd(output);
        self.report(&file.genesis, &outcome, &allotment.dust, output)?;
        Ok(Exit::Ok)
    }

    fn bonds(&self, founders: &[(PathBuf, Founder)]) -> Result<Vec<Bond>, RelaunchError> {
        for (owner, kind, _) in &self.bond {
            let is_declared = founders.iter().any(|(_, founder)| (founder.payout, founder.kind) == (*owner, *kind));
            if !is_declared || self.bond.iter().filter(|(other, ..)| other == owner).count() > 1 {
                return Err(RelaunchError::StrayBond(address_text(owner, *kind)));
            }
        }
        let bond = |(_, founder): &(PathBuf, Founder)| Bond {
            validator: founder.validator,
            owner: founder.payout,
            amount: self.bond.iter().find(|(owner, ..)| *owner == founder.payout).map(|(.., amount)| *amount),
        };
        Ok(founders.iter().map(bond).collect())
    }

    fn write(&self, file: &GenesisFile, carried: &Carried) -> Result<(), Failure> {
        let Carried { old_genesis, old_height, old_block, .. } = carried;
        let text = format!(
            "# Relaunch of the network {old_genesis}\n# after block {old_height}, {old_block}.\n{}",
            file.to_toml()?
        );
        if text.len() > TEXT_BYTES_MAX || encoded_len(&file.genesis) > GENESIS_BYTES_MAX {
            return Err(refused(RelaunchError::TooLarge(owners(&file.genesis))));
        }
        let files = [(self.output.join(Carried::FILE), carried.to_json()), (genesis_file(&self.output), text)];
        files.iter().try_for_each(|(path, text)| check_vacant(path, text.as_bytes()))?;
        std::fs::create_dir_all(&self.output).map_err(failed("create", &self.output))?;
        files.iter().try_for_each(|(path, text)| publish(path, text.as_bytes()))
    }

    fn report(&self, genesis: &Genesis, outcome: &Outcome, dust: &Dust, output: Output) -> Result<(), Failure> {
        let Outcome { carried, coverage, fees, balances, .. } = outcome;
        let address = |owner: &Owner| address_text(owner, genesis.network);
        let hash = genesis.hash();
        let supply = genesis.supply().unwrap_or_default();
        let path = genesis_file(&self.output);
        let warnings = warnings(genesis, outcome);
        let value = json!({
            "genesis": path, "genesis_hash": hash, "network": genesis.name, "time_ms": genesis.time_ms,
            "old_genesis": carried.old_genesis, "old_height": carried.old_height, "old_block": carried.old_block,
            "weight_permille": coverage.permille, "payments": carried.txids.len(), "owners": owners(genesis),
            "rules": self.rules.number(), "supply": supply, "fees": fees, "burned": balances.burned, "dust": [],
            "payments_per_second_max": payments_per_second(&genesis.params), "warnings": warnings,
        });
        if output.json {
            return print_with_dust(&value, dust, genesis.network);
        }
        output.result(&value, || {
            let bonds = genesis.outputs.iter().filter_map(|output| match output.lock {
                Lock::Bond { validator, owner } => {
                    Some(vec![short(&validator), address(&owner), format_time(output.amount)])
                }
                Lock::Address(_) | Lock::Unbonding { .. } => None,
            });
            let dust_text = format!("{} TIME of {} owners (--json lists them)", format_time(dust.sum), dust.owners);
            let facts = [
                ("old network", carried.old_genesis.to_string()),
                ("last block", format!("{}, {}", carried.old_height, carried.old_block)),
                ("exports", format!("{} % of the weight", coverage.percent())),
                (
                    "carried",
                    format!("{} payments above that block; {} owners with coins", carried.txids.len(), owners(genesis)),
                ),
                ("dropped dust", dust_text),
                ("dropped fees", format!("{} TIME", format_time(*fees))),
                ("burned bonds", format!("{} TIME", format_time(balances.burned))),
                ("first rules", format!("set {}; a build with other --rules has another hash", self.rules)),
            ];
            let heading = format!("Network {} ({:?}), {} TIME", genesis.name, genesis.network, format_time(supply));
            format!(
                "{}\n\n{}\n\n{}\n\n{}{}\n{} has the hash {hash}.\nCompare it with the other operators before `timed \
                 relaunch switch`.",
                styled(BOLD, &heading),
                facts.map(|(what, text)| format!("{what:<14}{text}")).join("\n"),
                table(&["VALIDATOR", "PAYOUT", "BOND"], bonds),
                self.start.line(),
                capacity_text(&genesis.params),
                path.display()
            )
        });
        warnings.iter().for_each(|warning| output.note(warning));
        Ok(())
    }
}

/// Prints a result with its empty list `dust` filled. That list can have millions of entries, so it is never in memory.
fn print_with_dust(value: &Value, dust: &Dust, network: NetworkKind) -> Result<(), Failure> {
    const LIST: &str = r#""dust":["#;
    let text = value.to_string();
    let (before, after) = text.split_once(LIST).unwrap_or((&text, ""));
    let mut out = BufWriter::new(std::io::stdout().lock());
    let mut written = write!(out, "{before}{LIST}");
    let mut separator = "";
    dust.balances.for_each(|(owner, amount)| {
        if written.is_ok() {
            let entry = json!({"address": address_text(&owner, network), "amount": amount});
            written = write!(out, "{}{entry}", std::mem::replace(&mut separator, ","));
        }
        Ok::<_, Failure>(())
    })?;
    match written.and_then(|()| writeln!(out, "{after}")).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(failed("write to", Path::new("standard output"))(error))
        }
        _ => Ok(()),
    }
}

/// Returns the name of the new network. Declarations of the first launch must not pass for new
/// ones: their validators may be gone, and their dates are old.
fn new_name(founders: &[(PathBuf, Founder)], outcome: &Outcome) -> Result<String, RelaunchError> {
    let (_, founder) = founders.first().ok_or(RelaunchError::Missing("a declaration of `timed genesis join`"))?;
    if founder.kind != outcome.genesis.network {
        return Err(RelaunchError::OtherKind(outcome.genesis.network));
    }
    if founder.network == Carried::declared_name(&outcome.genesis) {
        return Err(RelaunchError::OldName(founder.network.clone()));
    }
    Ok(outcome.carried.name(&founder.network))
}

/// Returns the number of owners with a coin.
fn owners(genesis: &Genesis) -> usize {
    genesis.utxos().filter(|(_, coin)| matches!(coin.output.lock, Lock::Address(_))).count()
}

fn warnings(genesis: &Genesis, outcome: &Outcome) -> Vec<String> {
    let mut warnings = Vec::new();
    if !outcome.coverage.is_enough {
        warnings.push("final payments without a receipt may be missing, and the old chain may continue".to_owned());
    }
    if owners(genesis) > OWNERS_ADVISED_MAX {
        warnings.push(format!(
            "with more than {OWNERS_ADVISED_MAX} owners, each new wallet loads a genesis description of {} bytes. Near \
             {RECEIPT_BYTES_MAX}, readers of receipts need the genesis file, and wallets up to 0.4.0 cannot connect; \
             --min-balance leaves out small balances",
            encoded_len(genesis)
        ));
    }
    warnings.extend(outcome.unapplied.iter().map(|txid| {
        format!(
            "payment {txid} has a receipt, but its inputs are not in the ledger: either an old block has it, or the \
             receipt of the payment that it spends is missing"
        )
    }));
    warnings.extend(outcome.defeated.iter().map(|txid| {
        format!("final payment {txid} is left out, since it conflicts with another one: validators have signed twice")
    }));
    warnings
}
