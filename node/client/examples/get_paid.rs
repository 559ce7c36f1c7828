//! Prints each payment to an address. Arguments: `URL ADDRESS PROGRESS_FILE`.

use timecoin_client::Client;
use timecoin_client::wallet::read_address;
use timecoin_client::watch::{Incoming, Watcher};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, url, address, progress] = &arguments[..] else { return Err("usage: get_paid URL ADDRESS FILE".into()) };
    let watcher = Watcher::new(Client::new(url, None)?, read_address(address)?, progress.as_ref());
    let book = |payment: Incoming| async move {
        // A payment may come twice after a crash: book each id once.
        println!("{}: {} for {:?}", payment.id, payment.amount, payment.reference);
        Ok(())
    };
    match watcher.run(book, |note| eprintln!("{note}")).await? {}
}
