//! Wallets that are missing, and payments that do not finish.

use super::site::{LONG, Site, command_in, time, word_after};
use timecoin_harness::Process;

const PAYEE: &str = "dtime1qr8fs9lhha2wensjh2fs6shayhssfm70kc9c8vla";

#[test]
fn the_command_in_the_message_makes_the_missing_wallet() {
    let mut site = Site::of(&[]);
    let said = site.refused("time-cli address", 2, &[]);
    site.run(&command_in(&said, "time-cli").replace("NETWORK", "testnet"));
    assert!(site.output("time-cli address").starts_with("ttime1"));
}

#[test]
fn a_stuck_payment_is_explained_and_paid_once_unless_it_is_given_up() {
    let mut site = Site::with_wallet(LONG);
    site.run("export TIME_CLI_COOKIE=my-node/data/rpc.cookie");
    let send = format!("time-cli send {PAYEE} 1");
    for (gives_up, total) in [(false, 1), (true, 3)] {
        site.stop("founder");
        let said = site.refused(&format!("{send} --wait 1"), 1, &["next: repeat this command"]);
        let txid = word_after(&said, "sending ");
        assert_ne!(site.ask("my-node", &format!("explaintransaction {txid}"))["causes"], serde_json::json!([]));
        site.start("founder");
        site.until(&format!("time-cli receipt {txid}"), |receipt| receipt.contains("timereceipt1"));
        site.run(&if gives_up { format!("{send} --forget {txid}") } else { send.clone() });
        assert_eq!(site.ask("my-node", &format!("balance {PAYEE}"))["spendable"], time(total));
    }
}

#[test]
fn a_watcher_gives_a_refused_payment_up_when_its_file_is_deleted() {
    let mut site = Site::with_wallet(LONG);
    site.run("export TIME_CLI_COOKIE=my-node/data/rpc.cookie");
    let watch = |receiver| format!("exec time-cli watch {PAYEE} --progress shop.progress --from 1 --exec {receiver}");
    let refusing = Process::start(&mut site.shell(&watch("false")));
    let [given_up, kept] = [1, 2].map(|amount| site.ask("my-node", &format!("send {PAYEE} {amount}"))["txid"].clone());
    let [given_up, kept] = [given_up.as_str().unwrap(), kept.as_str().unwrap()];
    site.until("ls shop.progress.state/refused", |files| files.contains(given_up) && files.contains(kept));
    drop(refusing);

    site.run(&format!("rm shop.progress.state/refused/{given_up}.json"));
    let _booking = Process::start(&mut site.shell(&watch("tee -a booked")));
    let later = site.ask("my-node", &format!("send {PAYEE} 3"))["txid"].as_str().unwrap().to_owned();
    site.until("cat booked", |booked| booked.contains(kept) && booked.contains(&later));
    assert!(!site.output("cat booked").contains(given_up), "{}", site.ran.out);
}
