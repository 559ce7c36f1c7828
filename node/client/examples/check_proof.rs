//! Checks a receipt without a node. Arguments: `GENESIS_HASH RECEIPT`.

use timecoin_client::protocol::address::address_text;
use timecoin_client::protocol::receipt::{Receipt, ReceiptNetwork};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, hash, text] = &arguments[..] else { return Err("usage: check_proof GENESIS_HASH RECEIPT".into()) };
    let receipt = Receipt::parse(text)?;
    let genesis = match &receipt.network {
        ReceiptNetwork::Description(genesis) if genesis.hash() == hash.parse()? => genesis,
        _ => return Err("the receipt does not describe this network".into()),
    };
    let now_ms = std::time::UNIX_EPOCH.elapsed()?.as_millis().try_into()?;
    println!("{} is final", receipt.check(genesis, &[], now_ms)?.txid);
    for output in &receipt.payment.outputs {
        println!(
            "{} to {} ({})",
            output.amount,
            address_text(output.lock.owner(), genesis.network),
            output.lock.kind()
        );
    }
    Ok(())
}
