//! `time-cli bond` and `time-cli unbond`: joining and leaving the validator set.

mod rewards;
mod weight;

use super::NodeArgs;
use super::send::{FeeArgs, amount, announce, report};
use super::source::WalletSource;
use crate::account::{LockShape, fee_rate, unspent};
use crate::cli::output::Output;
use crate::exit::Exit;
use crate::wallet::{Fees, fee_limit, format_time, read_address, read_key, withdraw};
use crate::{Chain, Error, Order, Wallet};
use clap::Args;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;
use timecoin_api::{Masternode, NetworkInfo};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::INPUTS_MAX;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::transaction::{Input, Lock, Transaction};
use timecoin_protocol::validator::Weight;
use weight::Terms;

/// Bytes before the ed25519 key in a libp2p peer id.
const PEER_ID_PREFIX: [u8; 6] = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];

/// The facts about a validator that decide what a bond does.
struct Listed {
    key: PublicKey,
    /// The receiver of the rewards. It follows a change of the bonds within two epochs.
    payout: String,
    status: Option<String>,
    /// Weight in the next epoch.
    next_weight: Weight,
    /// Projected weight in the epoch after the next.
    bonded: Amount,
    /// Sum of all bonds. Nodes without rule set 3 lack this field and `vote`.
    bond: Option<Amount>,
    vote: Option<String>,
}

impl Listed {
    async fn all(chain: &Chain) -> Result<Vec<Self>, Error> {
        let list: Vec<Masternode> = chain.client().ask("masternodelist", json!([])).await?;
        let listed = |entry: Masternode| Self {
            key: entry.validator.key,
            payout: entry.validator.payout,
            status: entry.status,
            next_weight: entry.next_weight,
            bonded: Amount(entry.bonded.0),
            bond: entry.bond.map(|bond| Amount(bond.0)),
            vote: entry.vote,
        };
        Ok(list.into_iter().map(listed).collect())
    }

    /// Returns the sum of all bonds, which is the projected weight before rule set 3.
    fn bond(&self) -> Amount {
        self.bond.unwrap_or(self.bonded)
    }

    fn is_removed(&self) -> bool {
        self.status.as_deref() == Some("removed")
    }

    /// Returns whether the key is expected to have weight in the epoch after the next.
    fn will_vote(&self) -> bool {
        self.bonded > Amount::ZERO && !self.is_removed()
    }
}

/// Arguments of `bond`.
#[derive(Clone, Debug, Args)]
pub struct BondArgs {
    /// At least 1000 TIME. The key gains this weight over several epochs in which its node signs. All
    /// rewards of a validator go to the owner of its largest single bond.
    amount: String,
    /// Validator key file (see `timed keys`); the validator must sign for its bond.
    #[arg(long, value_name = "FILE")]
    validator_key: PathBuf,
    #[command(flatten)]
    fee: FeeArgs,
}

impl BondArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let amount = amount(&self.amount)?;
        let validator = read_key(&self.validator_key)?;
        let wallet = source.open(node, output).await?;
        self.check_key(&validator, wallet.chain()).await?;
        output.detail(&format!("bonding for validator key {}", validator.public()));
        let key = validator.public();
        let list = warn(&wallet, key, amount, output).await;
        if let Err(error) = &list {
            output.warn(&format!("the effect of this bond on weights and rewards is unknown: {error}"));
        }
        self.fee.pay(&wallet, Order::bond(validator, wallet.home(), amount), output).await?;
        // The epoch may have ended during the payment. The bond is made, so nothing may fail now.
        if let (Ok(list), Ok(terms)) = (list, Terms::of(wallet.chain()).await) {
            output.detail(&terms.prospect(&list, key, amount));
        }
        Ok(Exit::Ok)
    }

    /// Refuses the node's network key, whose file is easily mistaken for the validator key.
    async fn check_key(&self, validator: &SecretKey, chain: &Chain) -> Result<(), Error> {
        let info: NetworkInfo = chain.client().ask("getnetworkinfo", json!([])).await?;
        let peer_id = bs58::encode([&PEER_ID_PREFIX[..], &validator.public().0].concat()).into_string();
        if info.peer_id == peer_id {
            let (path, url) = (self.validator_key.display(), chain.client().url());
            return Err(Error::input(format!(
                "{path} is the network key of the node at {url}, which never votes; the money would be locked for \
                 nothing. Name its validator key (`timed keys` shows the file)"
            )));
        }
        Ok(())
    }
}

/// Prints the warnings about a new bond, and returns the validators before it.
async fn warn(wallet: &Wallet, key: PublicKey, amount: Amount, output: Output) -> Result<Vec<Listed>, Error> {
    let list = Listed::all(wallet.chain()).await?;
    let mut warnings = Terms::of(wallet.chain()).await?.warnings(&list, key, amount);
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
    #[command(flatten)]
    fee: FeeArgs,
}

/// The bonds of one address for one validator.
struct Holding {
    key: SecretKey,
    validator: PublicKey,
    bonds: Vec<Input>,
}

impl UnbondArgs {
    /// Runs the command. Names all bonds first, then sends one transaction per address and
    /// validator, or more if the bonds do not fit.
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let only = self.validator_key.as_deref().map(read_key).transpose()?.map(|key| key.public()).or(self.validator);
        let to = self.to.as_deref().map(read_address).transpose()?;
        let wallet = source.open(node, output).await?;
        let (chain, FeeArgs { max_fee, wait, .. }) = (wallet.chain(), &self.fee);
        let to = to.map(|address| chain.owner(address)).transpose()?;
        let rate = self.fee.fee_rate.unwrap_or(fee_rate(chain.client()).await?);
        let fees = Fees { rate, max: max_fee.unwrap_or(fee_limit(0, 0)) };
        let mut holdings = Vec::new();
        for key in wallet.keys().await? {
            let found = bonds_of(chain, &Owner::from(&key.public())).await?;
            holdings.extend(found.into_iter().map(|(validator, bonds)| Holding { key: key.clone(), validator, bonds }));
        }
        let holdings = select(holdings, only)?;
        holdings.iter().for_each(|holding| holding.announce(to, chain, output));
        match Listed::all(chain).await {
            Ok(list) => weight::last_validator(&list, &sums(&holdings)).into_iter().for_each(|text| output.warn(text)),
            Err(error) => output.warn(&format!("whether another key has voting weight is unknown: {error}")),
        }
        for holding in &holdings {
            for bonds in holding.bonds.chunks(INPUTS_MAX) {
                let transaction = holding.withdrawal(bonds, to, &fees, &chain.network().genesis_hash)?;
                let sent = announce(&transaction, output);
                report(&chain.send(&transaction, *max_fee, Duration::from_secs(*wait)).await?, Some(sent), output);
            }
        }
        Ok(Exit::Ok)
    }
}

impl Holding {
    /// Prints a line for each bond.
    fn announce(&self, to: Option<Owner>, chain: &Chain, output: Output) {
        let to = chain.address(&to.unwrap_or(Owner::from(&self.key.public())));
        let validator = self.validator;
        for &Input { amount, .. } in &self.bonds {
            let value = json!({"withdrawing": amount, "validator": validator, "to": to});
            let text = format!("withdrawing {} TIME from validator key {validator} to {to}", format_time(amount));
            output.announce(&value, &text);
        }
    }

    /// Returns the signed withdrawal of some of the bonds.
    fn withdrawal(
        &self,
        bonds: &[Input],
        to: Option<Owner>,
        fees: &Fees,
        genesis: &GenesisHash,
    ) -> Result<Transaction, Error> {
        let transaction = withdraw(bonds.to_vec(), self.validator, &self.key, fees, genesis)?;
        let Some(owner) = to else { return Ok(transaction) };
        // Another owner changes neither size nor fee.
        let mut body = transaction.body.clone();
        for output in &mut body.outputs {
            output.lock = Lock::Unbonding { validator: self.validator, owner };
        }
        Ok(Transaction::sign(body, &[&self.key], genesis))
    }
}

/// Returns the sum of the holdings for each validator.
fn sums(holdings: &[Holding]) -> BTreeMap<PublicKey, Amount> {
    let mut sums: BTreeMap<PublicKey, Amount> = BTreeMap::new();
    for holding in holdings {
        let sum = sums.entry(holding.validator).or_default();
        *sum = holding.bonds.iter().fold(*sum, |sum, bond| Amount(sum.0.saturating_add(bond.amount.0)));
    }
    sums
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

/// Returns the bonds of an owner, by validator.
async fn bonds_of(chain: &Chain, owner: &Owner) -> Result<BTreeMap<PublicKey, Vec<Input>>, Error> {
    let mut bonds: BTreeMap<PublicKey, Vec<Input>> = BTreeMap::new();
    for output in unspent(chain.client(), owner, chain.network().kind).await? {
        if let LockShape::Bond { validator } = output.lock {
            bonds.entry(validator).or_default().push(output.input());
        }
    }
    Ok(bonds)
}
