//! `time-cli bond` and `time-cli unbond`: joining and leaving the validator set.

use super::NodeArgs;
use super::send::{FeeArgs, amount, announce, report};
use super::source::WalletSource;
use crate::account::{LockShape, fee_rate, unspent};
use crate::cli::output::Output;
use crate::exit::Exit;
use crate::wallet::{Fees, fee_limit, read_key, withdraw};
use crate::{Chain, Error, Order};
use clap::Args;
use serde_json::json;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::bounds::INPUTS_MAX;
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::transaction::Input;

/// Bytes before the ed25519 key in a libp2p peer id.
const PEER_ID_PREFIX: [u8; 6] = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];

/// Arguments of `bond`.
#[derive(Clone, Debug, Args)]
pub struct BondArgs {
    /// At least 1000 TIME. The weight counts from the epoch after the next one.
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
        self.fee.pay(&wallet, Order::bond(validator, wallet.home(), amount), output).await.map(|_| Exit::Ok)
    }

    /// Refuses the node's network key, whose file is easily mistaken for the validator key.
    async fn check_key(&self, validator: &SecretKey, chain: &Chain) -> Result<(), Error> {
        let info = chain.client().call("getnetworkinfo", json!([])).await?;
        let peer_id = bs58::encode([&PEER_ID_PREFIX[..], &validator.public().0].concat()).into_string();
        if info.get("peer_id").is_some_and(|own| *own == peer_id) {
            let (path, url) = (self.validator_key.display(), chain.client().url());
            return Err(Error::input(format!(
                "{path} is the network key of the node at {url}, which never votes; the money would be locked for \
                 nothing. Name its validator key (`timed keys` shows the file)"
            )));
        }
        Ok(())
    }
}

/// Arguments of `unbond`.
#[derive(Clone, Debug, Args)]
pub struct UnbondArgs {
    /// Withdraw only the bonds for this validator public key, instead of all bonds of the wallet.
    #[arg(long, value_name = "KEY")]
    validator: Option<PublicKey>,
    #[command(flatten)]
    fee: FeeArgs,
}

impl UnbondArgs {
    /// Runs the command. Sends one transaction per address and validator, or more if the bonds do
    /// not fit.
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let wallet = source.open(node, output).await?;
        let (chain, FeeArgs { max_fee, wait, .. }) = (wallet.chain(), &self.fee);
        let rate = self.fee.fee_rate.unwrap_or(fee_rate(chain.client()).await?);
        let fees = Fees { rate, max: max_fee.unwrap_or(fee_limit(0, 0)) };
        let mut withdrawn = false;
        for key in &wallet.keys().await? {
            for (validator, bonds) in self.bonds_of(chain, key).await? {
                for bonds in bonds.chunks(INPUTS_MAX) {
                    let genesis = &chain.network().genesis_hash;
                    let transaction = withdraw(bonds.to_vec(), validator, key, &fees, genesis)?;
                    let sent = announce(&transaction, output);
                    report(&chain.send(&transaction, *max_fee, Duration::from_secs(*wait)).await?, Some(sent), output);
                    withdrawn = true;
                }
            }
        }
        if withdrawn {
            Ok(Exit::Ok)
        } else {
            Err(Error::input("the wallet has no bond to withdraw; `time-cli balance` shows what is unbonding"))
        }
    }

    /// Returns the bonds to withdraw, by validator.
    async fn bonds_of(&self, chain: &Chain, key: &SecretKey) -> Result<BTreeMap<PublicKey, Vec<Input>>, Error> {
        let outputs = unspent(chain.client(), &Owner::from(&key.public()), chain.network().kind).await?;
        let mut bonds: BTreeMap<PublicKey, Vec<Input>> = BTreeMap::new();
        for output in &outputs {
            if let LockShape::Bond { validator } = output.lock
                && self.validator.is_none_or(|only| only == validator)
            {
                bonds.entry(validator).or_default().push(output.input());
            }
        }
        Ok(bonds)
    }
}
