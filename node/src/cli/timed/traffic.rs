//! `timed traffic`: a light stream of payments, so that the dashboards of the Compose cluster show something.
//!
//! It is a command of `timed` because the image has no shell. The stream has an account of its own, which pays itself.
//! With the funded addresses, it would compete with their user for coins, and bury that user's history.

use crate::cli::devnet::ACCOUNT_TRAFFIC;
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::Output;
use clap::Args;
use serde_json::json;
use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;
use timecoin_client::cli::endpoints::funded_keys;
use timecoin_client::wallet::Phrase;
use timecoin_client::{Chain, Client, Order, Trust, Wallet};
use timecoin_common::exit::Exit;
use timecoin_common::files::read_private_text;
use timecoin_core::platform::StopSignals;
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::keys::SecretKey;

/// Pause between two payments.
const PAUSE: Duration = Duration::from_millis(500);
/// Number of payments after which the wallet is opened anew, since it keeps a temporary file for each.
const PAYMENTS_PER_WALLET: usize = 100;
/// Amount of each payment.
const AMOUNT: Amount = Amount(UNITS_PER_TIME);
/// Amount that the account takes from a funded address whenever fees have used up half of it.
const REFILL: Amount = Amount(10 * UNITS_PER_TIME);

/// Arguments of `traffic`.
#[derive(Clone, Debug, Args)]
pub(super) struct TrafficArgs {
    /// The development network's mnemonic.txt.
    #[arg(long, value_name = "FILE")]
    mnemonic_file: PathBuf,
    /// URL of the JSON-RPC of a node.
    #[arg(long, value_name = "URL")]
    rpc: String,
}

impl TrafficArgs {
    /// Pays until Ctrl-C.
    pub(super) async fn run(self, output: Output) -> Result<Exit, Failure> {
        let mut stop = StopSignals::for_server().map_err(Failure::Runtime)?;
        let phrase = Phrase::parse(&read_private_text(&self.mnemonic_file)?)?;
        let client = Client::new(&self.rpc, None)?;
        tokio::select! {
            () = stop.requested() => Ok(Exit::Ok),
            never = Box::pin(stream(&client, &phrase, output)) => match never {},
        }
    }
}

/// Pays through all outages. Only changes are told, so that the log stays short.
async fn stream(client: &Client, phrase: &Phrase, output: Output) -> Infallible {
    let mut is_working = None;
    loop {
        let series = async {
            let wallet = open(client, phrase.keys(NetworkKind::Devnet, ACCOUNT_TRAFFIC, 0..1)).await?;
            let address = wallet.chain().address(&wallet.home());
            for _ in 0..PAYMENTS_PER_WALLET {
                pay(&wallet, phrase).await?;
                if is_working.replace(true) != Some(true) {
                    output.result(&json!({"paying": address}), || format!("{address} is paying itself"));
                }
                tokio::time::sleep(PAUSE).await;
            }
            Ok::<_, Failure>(())
        };
        if let Err(failure) = series.await {
            if is_working.replace(false) != Some(false) {
                output.warn(&format!("payments fail, and are tried again: {failure}"));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

async fn open(client: &Client, keys: Vec<SecretKey>) -> Result<Wallet, Failure> {
    let chain = Chain::connect(client.clone(), Trust::default()).await?;
    if chain.network().kind != NetworkKind::Devnet {
        return Err(Misuse::Other("the node is not on a development network").into());
    }
    Ok(Wallet::new(chain, keys, None)?)
}

async fn pay(wallet: &Wallet, phrase: &Phrase) -> Result<(), Failure> {
    let balance = wallet.balance().await?;
    if balance.total().saturating_add(balance.pending) < REFILL.units() / 2 {
        send(&sponsor(wallet.chain().client(), phrase).await?, wallet.home(), REFILL).await?;
    }
    send(wallet, wallet.home(), AMOUNT).await
}

/// Returns the wallet of the last funded address that has money. Users begin with the first.
async fn sponsor(client: &Client, phrase: &Phrase) -> Result<Wallet, Failure> {
    for key in funded_keys(phrase).into_iter().rev() {
        let wallet = open(client, vec![key]).await?;
        if wallet.balance().await?.spendable > REFILL.units() {
            return Ok(wallet);
        }
    }
    Err(Failure::input(format!("no funded address of the recovery phrase has more than {REFILL}")))
}

async fn send(wallet: &Wallet, to: Owner, amount: Amount) -> Result<(), Failure> {
    let mut order = Order::new(to, amount).with_memo("traffic");
    order.again = true;
    Box::pin(wallet.pay(&order)).await?;
    Ok(())
}
