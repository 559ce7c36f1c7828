//! Watch-only wallets, signing on another machine, and the library's signer.

use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, key, owner, time_cli};
use std::sync::Arc;
use timecoin_client::wallet::Phrase;
use timecoin_client::{Chain, Order, Trust, Wallet};
use timecoin_common::files::read_key;
use timecoin_harness::{Ran, block_on, run};
use timecoin_protocol::amount::Amount;

/// Creates the keystore `cold` and its watch-only file `public`, with money on a later address.
/// Returns a machine that has the keystore and no node.
pub fn cold_wallet(net: &Net) -> impl Fn(&str) -> Ran {
    let cold = |line: &str| {
        run(&mut time_cli(net.home.path(), &format!("--keystore cold --passphrase-file passphrase {line}")))
    };
    cold("wallet create --network devnet").ok();
    cold("wallet export public").ok();
    let addresses = hot(net, "address new --count 150").ok().out;
    net.send(RICH, addresses.lines().last().unwrap(), "5000");
    cold
}

/// Runs a command of the watch-only wallet, which has no passphrase.
pub fn hot(net: &Net, line: &str) -> Ran {
    run(net.command(&format!("--keystore public {line}")).env_remove("TIME_CLI_PASSPHRASE_FILE"))
}

#[test]
fn a_watch_only_wallet_pays_through_a_signer_without_a_node() {
    let net = Net::new();
    let (cold, shop) = (cold_wallet(&net), net.address(SHOP));
    assert_eq!(hot(&net, "--json balance").json()["spendable"], 5_000 * TIME);
    hot(&net, &format!("send {shop} 5")).fails_with("--unsigned");
    hot(&net, &format!("send {shop} 5 --unsigned cold")).fails_with("not overwritten");
    let line = format!("send {shop} 5 --memo rent --id a --unsigned pay.json");
    let txid = hot(&net, &line).first_line();
    assert_eq!(hot(&net, &line).first_line(), txid);
    hot(&net, &format!("send {shop} 6 --unsigned other.json")).fails_with("holds the coins");
    hot(&net, "submit pay.json").fails_with("lacks the signature");

    let asked = cold("sign pay.json");
    assert!(
        asked.err.contains(&shop)
            && ["5 TIME to others, fee 0.00021", r#"pays the id "a""#, r#"memo "rent" (unchecked)"#, ", a devnet"]
                .iter()
                .all(|part| asked.err.contains(part)),
        "{}",
        asked.err
    );
    asked.fails_with("nothing was signed");
    cold("sign pay.json --yes --max-fee 0.0001").fails_with("the limit is");
    cold("sign pay.json --yes").ok();
    // Regression tests: the signed file was overwritten, by the same payment and by another.
    assert!(hot(&net, &line).ok().out.contains("\nsigned"));
    net.send(RICH, &hot(&net, "address").first_line(), "2");
    hot(&net, &format!("send {shop} 1 --id b --unsigned pay.json")).fails_with("another file");
    hot(&net, &format!("send {shop} 1 --id b --unsigned other.json")).ok();
    hot(&net, "cancel --id b --forget").ok();
    assert_eq!([hot(&net, "submit pay.json"), net.cli("submit pay.json")].map(Ran::first_line), [txid.clone(), txid]);
    hot(&net, &line).fails_with("already paid");
    assert_eq!((net.money(&shop), net.records()), (5 * TIME, Vec::new()));

    // A signed file is revoked by a signed cancellation.
    let txid = hot(&net, &format!("send {shop} 7 --unsigned pay.json")).first_line();
    hot(&net, &format!("cancel {txid} --unsigned cancel.json")).ok();
    ["pay.json", "cancel.json"].iter().for_each(|file| drop(cold(&format!("sign {file} --yes")).ok()));
    hot(&net, "submit cancel.json").ok();
    hot(&net, "submit pay.json").fails_with("was rejected");
    assert_eq!((net.money(&shop), net.records()), (5 * TIME, Vec::new()));
}

#[test]
fn a_cold_wallet_bonds_for_a_validator_key_that_it_never_meets() {
    let net = Net::new();
    let (cold, file) = (cold_wallet(&net), "net/node-2/validator.key");
    let validator = read_key(&net.path(file)).unwrap().public();
    hot(&net, &format!("bond 1000 --validator {validator} --unsigned bond.json")).ok();
    let shown = cold("sign bond.json --yes").ok().err;
    assert!(shown.contains(&format!("{:48}1000\n bond for key {validator}\n", "this wallet")), "{shown}");
    assert!(shown.contains("\n0 TIME to others") && shown.contains("\nbonds 1000 TIME\n"), "{shown}");
    hot(&net, "submit bond.json").fails_with(&validator.to_string());
    let consent =
        |file: &str| run(&mut time_cli(net.home.path(), &format!("sign bond.json --yes --validator-key {file}")));
    consent("net/node-3/validator.key").fails_with("no bond for the key");
    consent(file).ok();
    hot(&net, "submit bond.json").ok();
    assert_eq!(hot(&net, "--json balance").json()["bonded"], 1_000 * TIME);

    hot(&net, "unbond --unsigned back.json").ok();
    cold("sign back.json --yes").ok();
    hot(&net, "submit back.json").ok();
    assert_eq!(hot(&net, "--json balance").json()["bonded"], 0);
    let table = hot(&net, "history").ok().out;
    assert_eq!(["bond: 1000 TIME", "withdrawal: 999.9"].map(|remark| table.matches(remark).count()), [1, 1], "{table}");
}

#[test]
fn a_changed_passphrase_opens_the_same_wallet() {
    let home = tempfile::tempdir().unwrap();
    ["old", "new"].iter().for_each(|name| std::fs::write(home.path().join(name), name).unwrap());
    let cli = |line: &str| run(&mut time_cli(home.path(), &format!("--json {line}")));
    let phrase = cli("--passphrase-file old wallet create --network devnet").json()["mnemonic"].take();
    cli("--passphrase-file new wallet passphrase --new-passphrase-file new").fails_with("wrong passphrase");
    cli("--passphrase-file old wallet passphrase").fails_with("--new-passphrase-file");
    cli("--passphrase-file old wallet passphrase --new-passphrase-file new").ok();
    cli("--passphrase-file old wallet show --phrase").fails_with("wrong passphrase");
    assert_eq!(cli("--passphrase-file new wallet show --phrase").json()["mnemonic"], phrase);
}

#[test]
fn a_program_shows_money_without_secrets_and_pays_with_a_signer() {
    let net = Net::new();
    block_on(async {
        let chain = async || Chain::connect(net.client(&net.url()), Trust::default()).await.unwrap();
        let wallet = Wallet::watch_only(chain().await, vec![key(ANN).public()], 1, None).unwrap();
        assert_eq!((wallet.balance().await.unwrap().spendable, wallet.coins().await.unwrap().len()), (300 * TIME, 3));
        let order = Order::new(owner(SHOP), Amount(TIME));
        assert!(wallet.pay(&order).await.is_err());
        let wallet = wallet.with_signer(Arc::new(vec![key(SHOP)]));
        assert!(wallet.pay(&order).await.unwrap_err().to_string().contains("lacks the signature"));
        let payer = wallet.with_signer(Arc::new(vec![key(ANN)]));
        payer.pay(&order).await.unwrap();

        let phrase = Phrase::generate().unwrap();
        let open = async || Wallet::from_phrase(chain().await, phrase.clone(), Some(&net.path("state"))).unwrap();
        let made = [open().await.new_address().await.unwrap(), open().await.new_address().await.unwrap()];
        payer.pay(&Order::new(made[1].on(net.genesis.network).unwrap(), Amount(TIME))).await.unwrap();
        assert_eq!(open().await.addresses().await.unwrap()[1..], made);
        assert_eq!(open().await.balance().await.unwrap().spendable, TIME);
    });
}
