//! `time-cli bond` and `time-cli unbond`: joining and leaving the validator set.

mod leaving;
mod listed;
mod network_key;
mod rewards;
mod weight;

pub(super) use leaving::{tell_of_withdrawals, warn_of_burning};
pub(super) use network_key::read_validator_key;

use super::draft_file::DraftFile;
use super::node_args::NodeArgs;
use super::paying::{FeeArgs, Printer, amount};
use super::source::WalletSource;
use crate::chain::halt_forecast::{Changes, Forecast, Listed};
use crate::cli::output::Output;
use crate::exit::Exit;
use crate::keys::{BuildError, check_fee, fee_limit, format_time, read_address, read_key, unsigned, withdrawal};
use crate::rpc::unproven::{fee_rate, limits};
use crate::{Chain, Error, Order, Wallet};
use clap::Args;
use listed::{bonds_of, holders};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::transaction::{Input, Lock, Transaction};
use weight::Terms;

/// Arguments of `bond`.
#[derive(Clone, Debug, Args)]
pub struct BondArgs {
    /// At least 1000 TIME. The key gains this weight over several epochs in which its node signs. All
    /// rewards of a validator go to the owner of its largest single bond.
    amount: String,
    /// Validator key file (see `timed keys`); the validator must sign for its bond.
    #[arg(long, value_name = "FILE", required_unless_present = "validator")]
    validator_key: Option<PathBuf>,
    /// The validator's public key, if its key file is on another machine. It signs the file of
    /// --unsigned there.
    #[arg(long, value_name = "KEY", conflicts_with = "validator_key", requires = "unsigned")]
    validator: Option<PublicKey>,
    #[command(flatten)]
    fee: FeeArgs,
}

impl BondArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let amount = amount(&self.amount)?;
        let secret = self.validator_key.as_deref().map(read_validator_key).transpose()?;
        let key = secret
            .as_ref()
            .map(SecretKey::public)
            .or(self.validator)
            .ok_or_else(|| Error::input("name the validator"))?;
        let wallet = self.fee.open(source, node, output).await?;
        let name = self.validator_key.as_ref().map_or_else(|| key.to_string(), |path| path.display().to_string());
        network_key::check(key, &name, wallet.chain()).await?;
        output.detail(&format!("bonding for validator key {key}"));
        let list = warn(&wallet, key, amount, output).await;
        if let Err(error) = &list {
            output.warn(&format!("the effect of this bond on weights and rewards is unknown: {error}"));
        }
        let order = Order { validator: secret, ..Order::bond_for(key, wallet.home(), amount) };
        if self.fee.pay(&wallet, order, &mut Printer::new(output)).await?.is_none() {
            return Ok(Exit::Ok);
        }
        // The epoch may have ended during the payment. The bond is made, so nothing may fail now.
        if let (Ok(list), Ok(terms)) = (list, Terms::of(wallet.chain()).await) {
            output.detail(&terms.prospect(&list, key, amount));
        }
        Ok(Exit::Ok)
    }
}

/// Prints the warnings about a new bond, and returns the validators before it.
async fn warn(wallet: &Wallet, key: PublicKey, amount: Amount, output: Output) -> Result<Vec<Listed>, Error> {
    let list = Listed::all(wallet.chain()).await?;
    let mut warnings = Vec::from_iter(weight::concentration(&list, key, amount));
    warnings.extend(rewards::note(wallet, &list, key, amount).await?);
    warnings.iter().for_each(|warning| output.warn(warning));
    Ok(list)
}

/// Arguments of `unbond`.
#[derive(Clone, Debug, Args)]
pub struct UnbondArgs {
    /// Withdraw only the bonds for this validator public key, instead of all bonds of the wallet.
    #[arg(long, value_name = "KEY")]
    validator: Option<PublicKey>,
    /// Withdraw only the bonds for the validator key in this file.
    #[arg(long, value_name = "FILE", conflicts_with = "validator")]
    validator_key: Option<PathBuf>,
    /// Give the withdrawn money to this address, instead of the one that owns the bond.
    #[arg(long, value_name = "ADDRESS")]
    to: Option<String>,
    /// Withdraw even if absent validators would then hold a third of the weight, which halts the chain.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    fee: FeeArgs,
}

/// The bonds of one address for one validator.
struct Holding {
    key: PublicKey,
    validator: PublicKey,
    bonds: Vec<Input>,
}

impl UnbondArgs {
    /// Runs the command. Names all bonds first, then sends one transaction per address and
    /// validator, or more if the bonds do not fit.
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let only = self.validator_key.as_deref().map(read_key).transpose()?.map(|key| key.public()).or(self.validator);
        let to = self.to.as_deref().map(read_address).transpose()?;
        if self.fee.id.is_some() {
            return Err(Error::input("unbond takes no --id: a bond can be withdrawn only once"));
        }
        let file = self.fee.unsigned.as_deref().map(DraftFile::new).transpose()?;
        let wallet = source.open(node, output).await?;
        if file.is_none() {
            wallet.ensure_can_sign()?;
        }
        let (chain, FeeArgs { max_fee, wait, .. }) = (wallet.chain(), &self.fee);
        let to = to.map(|address| chain.owner(address)).transpose()?;
        let rate = self.fee.fee_rate.unwrap_or(fee_rate(chain.client()).await?);
        let info = chain.client().chain_info().await?;
        let limits = limits(&info);
        let entry_slots = wallet.entry_slots(&info)?;
        let mut holdings = Vec::new();
        for owner in holders(&wallet).await? {
            let key = wallet.public_key(&owner).ok_or(BuildError::KeyMissing(owner))?;
            let found = bonds_of(chain, &owner).await?;
            holdings.extend(found.into_iter().map(|(validator, bonds)| Holding { key, validator, bonds }));
        }
        let holdings = select(holdings, only)?;
        let mut transactions = Vec::new();
        for &Holding { key, validator, ref bonds } in &holdings {
            let lock = Lock::Unbonding { validator, owner: to.unwrap_or(Owner::from(&key)) };
            for bonds in bonds.chunks(limits.inputs_max.max(1)) {
                let mut body = withdrawal(bonds.to_vec(), lock, entry_slots, rate, &limits)?;
                body.signers = vec![key];
                check_fee(&body, max_fee.unwrap_or(fee_limit(0, 0)))?;
                transactions.push(unsigned(body));
            }
        }
        // Sending checks this again. But nobody should be asked to sign what would be refused.
        if !self.force {
            Box::pin(chain.refuse_halt(&transactions)).await?;
        }
        warn_of_weights(chain, &transactions, output).await;
        holdings.iter().for_each(|holding| holding.announce(to, chain, output));
        warn_of_burning(chain, &transactions, output).await;
        if let Some(file) = file {
            file.export(&wallet, &wallet.draft_of(transactions), output).await?;
            leaving::tell_of_draft(chain, output).await;
            return Ok(Exit::Ok);
        }
        let mut signed = Vec::new();
        for transaction in &transactions {
            signed.push(wallet.signed(transaction, None).await?);
        }
        let mut draft = wallet.draft_of(signed);
        draft.may_halt = self.force;
        let payments = chain.submit(&draft, Duration::from_secs(*wait), &mut Printer::new(output)).await?;
        tell_of_withdrawals(chain, &payments, output).await;
        Ok(Exit::Ok)
    }
}

impl Holding {
    /// Prints a line for each bond.
    fn announce(&self, to: Option<Owner>, chain: &Chain, output: Output) {
        let to = chain.address(&to.unwrap_or(Owner::from(&self.key)));
        let validator = self.validator;
        for &Input { amount, .. } in &self.bonds {
            let value = json!({"withdrawing": amount, "validator": validator, "to": to});
            let text = format!("withdrawing {} TIME from validator key {validator} to {to}", format_time(amount));
            output.announce(&value, &text);
        }
    }
}

/// Warns of the weights after some withdrawals.
async fn warn_of_weights(chain: &Chain, transactions: &[Transaction], output: Output) {
    let Ok(list) = Listed::all(chain).await else { return };
    let changes = Changes::of(transactions);
    let forecast = Forecast::after(&list, &changes, None);
    forecast.halt().or_else(|| forecast.concentration()).iter().for_each(|text| output.warn(text));
    weight::last_validator(&list, &changes.withdrawn).into_iter().for_each(|text| output.warn(text));
}

/// Returns the holdings for the validator `only`, or all. Fails if there are none.
fn select(holdings: Vec<Holding>, only: Option<PublicKey>) -> Result<Vec<Holding>, Error> {
    let is_chosen = |holding: &Holding| only.is_none_or(|only| only == holding.validator);
    let (chosen, others): (Vec<_>, Vec<_>) = holdings.into_iter().partition(is_chosen);
    if !chosen.is_empty() {
        return Ok(chosen);
    }
    let others: BTreeSet<String> = others.iter().map(|holding| holding.validator.to_string()).collect();
    let advice = match others.is_empty() {
        true => "; `time-cli balance` shows what is unbonding".to_owned(),
        false => format!(" for this key; --validator takes one of {}", Vec::from_iter(others).join(", ")),
    };
    Err(Error::input(format!("the wallet has no bond to withdraw{advice}")))
}
