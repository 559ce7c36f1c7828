//! Pays from account 1 of `timed dev`. Arguments: `URL ADDRESS AMOUNT`.

use timecoin_client::networks::DEV_ENTROPY;
use timecoin_client::wallet::{Phrase, parse_amount, read_address};
use timecoin_client::{Chain, Client, Order, Trust, Wallet};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, url, address, amount] = &arguments[..] else { return Err("usage: pay URL ADDRESS AMOUNT".into()) };
    // With real money, put the genesis hash into `Trust` and give the wallet a state directory.
    let chain = Chain::connect(Client::new(url, None)?, Trust::default()).await?;
    let order = Order::new(chain.owner(read_address(address)?)?, parse_amount(amount)?).with_memo("order-17");
    let keys = Phrase::from_entropy(DEV_ENTROPY)?.keys(chain.network().kind, 0, 0..1);
    let paid = Wallet::new(chain, keys, None)?.pay(&order).await?;
    println!("{} is final", paid.txid);
    Ok(())
}
