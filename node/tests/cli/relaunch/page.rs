//! Runs `node/docs/RELAUNCH.md` verbatim, after half of a busy network was destroyed.

use super::coins;
use super::load::{AMOUNT, Payer};
use crate::page::{Reader, section};
use serde_json::{Value, json};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, UNIX_EPOCH};
use timecoin_client::Client;
use timecoin_core::config::read_genesis;
use timecoin_harness::heavy;
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::receipt::{Receipt, ReceiptProof};
use timecoin_testkit::key;
use tokio::runtime::Runtime;

const PAGE: &str = include_str!("../../../docs/RELAUNCH.md");
/// Time between blocks, which leaves room to destroy nodes while payments wait for the next one.
const BLOCK_TIME_MS: u64 = 8_000;
const PAYERS: u8 = 8;

/// Copies the files with these suffixes from each operator to all others.
fn exchange(operators: &[Reader], suffixes: &[&str]) {
    for from in operators {
        let names = std::fs::read_dir(&from.home).unwrap().map(|entry| entry.unwrap().file_name());
        for name in names.filter(|name| suffixes.iter().any(|suffix| name.to_str().unwrap().ends_with(suffix))) {
            for to in operators.iter().filter(|to| to.home != from.home) {
                std::fs::copy(from.home.join(&name), to.home.join(&name)).unwrap();
            }
        }
    }
}

fn client(operator: &mut Reader) -> Client {
    operator.run("echo $TIME_CLI_RPC # my-node/config.toml");
    Client::new(operator.ran.out.trim(), Some(&operator.home.join("my-node/data/rpc.cookie"))).unwrap()
}

/// Launches and starts a network of four operators, each on a machine of its own.
fn launch(directory: &Path) -> Vec<Reader> {
    let operator = |number: usize| {
        let home = directory.join(format!("operator-{number}"));
        std::fs::create_dir(&home).unwrap();
        let mut operator = Reader::new(home);
        operator.run("timed init --dir my-node; time-cli wallet create --network devnet; time-cli address");
        let payout = operator.ran.out.lines().last().unwrap().to_owned();
        operator.run(&format!("export PAYOUT={payout}\nexport HOST=127.0.0.1"));
        operator
            .run("timed genesis join --config my-node/config.toml --network riverside --payout $PAYOUT --host $HOST");
        operator
    };
    let mut operators: Vec<Reader> = (0..4).map(operator).collect();
    exchange(&operators, &[".toml"]);
    let payers = (0..PAYERS).map(|it| address_text(&Owner::from(&key(it, 0).public()), NetworkKind::Devnet));
    let funded = payers.chain([operators[0].environment["PAYOUT"].clone()]);
    let funds: String = funded.map(|address| format!(" --fund {address}=5000")).collect();
    for operator in &mut operators {
        let flags = format!("--block-time {BLOCK_TIME_MS} --output my-node/genesis.toml{funds}");
        operator.run(&format!("timed genesis build riverside-*.toml {flags}"));
        operator.start("my-node");
    }
    operators
}

/// Waits until a block has many payments, and later ones are final long before the next block.
async fn wait_for_payments_above_a_block(node: &Client, receipts: &Mutex<Vec<Receipt>>) {
    let deadline = Instant::now() + Duration::from_secs(180);
    loop {
        let tip = node.call("getblockchaininfo", json!([])).await.unwrap();
        let height = tip["blocks"].as_u64().unwrap();
        let is_above = |receipt: &&Receipt| {
            matches!(receipt.proof, ReceiptProof::Votes(_))
                && receipt.path.last().is_some_and(|link| link.header.height.0 == height)
        };
        let (first, above, all) = {
            let receipts = receipts.lock().unwrap();
            (
                receipts.first().map(|first| first.payment.txid()),
                receipts.iter().filter(is_above).count(),
                receipts.len(),
            )
        };
        // Each payer's first receipt above a block may be for a payment in that block.
        if let Some(first) = first.filter(|_| above > 2 * usize::from(PAYERS) && all - above >= 100) {
            let status = node.call("gettransactionfinality", json!([first])).await.unwrap();
            let age_ms =
                UNIX_EPOCH.elapsed().unwrap().as_millis().saturating_sub(tip["time_ms"].as_u64().unwrap().into());
            if status["status"] == "committed" && age_ms < (BLOCK_TIME_MS / 2).into() {
                return;
            }
        }
        assert!(Instant::now() < deadline, "too few payments: {}", receipts.lock().unwrap().len());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Destroys the last two operators under load, and returns the receipts that all four nodes issued.
fn destroy_half(operators: &mut Vec<Reader>, genesis: &Genesis, runtime: &Runtime) -> Vec<Receipt> {
    let nodes: Vec<Client> = operators.iter_mut().map(client).collect();
    let receipts = Arc::new(Mutex::new(Vec::new()));
    let start = |number: u8| {
        let key = key(number, 0);
        let (outpoint, utxo) =
            genesis.utxos().find(|(_, it)| *it.output.lock.owner() == Owner::from(&key.public())).unwrap();
        let node = nodes[usize::from(number) % 4].clone();
        let payer = Payer { number, key, coin: (outpoint, utxo.output.amount.0), node };
        runtime.spawn(payer.run(genesis.hash(), Arc::clone(&receipts)))
    };
    let payers: Vec<_> = (0..PAYERS).map(start).collect();
    runtime.block_on(wait_for_payments_above_a_block(&nodes[0], &receipts));
    let mut lost = operators.split_off(2);
    lost.iter_mut().for_each(|operator| operator.kill("my-node"));
    lost.iter().for_each(|operator| std::fs::remove_dir_all(&operator.home).unwrap());
    payers.into_iter().for_each(|payer| runtime.block_on(payer).unwrap());
    receipts.lock().unwrap().clone()
}

fn follow(operators: &mut [Reader], text: &str) {
    operators.iter_mut().for_each(|operator| operator.follow(text, |_, step| panic!("{step}")));
}

#[test]
fn after_two_of_four_validators_are_destroyed_under_load_every_receipt_is_in_the_new_balances() {
    let _permit = heavy();
    let (directory, runtime) = (tempfile::tempdir().unwrap(), Runtime::new().unwrap());
    let mut operators = launch(directory.path());
    let node = operators[0].home.join("my-node");
    let old = read_genesis(&node.join("genesis.toml")).unwrap();
    operators[0].run("time-cli --cookie my-node/data/rpc.cookie balance"); // the wallet remembers this network
    let receipts = destroy_half(&mut operators, &old, &runtime);

    let sections = ["Export", "Build", "Switch", "Wallets", "The old chain"].map(|heading| section(PAGE, heading));
    assert_eq!(sections.concat().matches("```sh").count(), PAGE.matches("```sh").count());
    let [export, build, switch, wallets, old_chain] = sections;
    // No terminal answers the question here.
    follow(&mut operators, &export.replace("timed relaunch export", "timed relaunch export --chain-has-stopped"));
    exchange(&operators, &[".export", ".toml"]);
    follow(&mut operators, build);
    assert!(operators[0].ran.out.contains("50.0 % of the weight"), "{}", operators[0].ran.out);
    let built = |operator: &Reader| std::fs::read(operator.home.join("relaunch/genesis.toml")).unwrap();
    assert_eq!(built(&operators[0]), built(&operators[1]));
    follow(&mut operators, switch);

    let coins = coins(&node.join("genesis.toml"));
    let carried: Value = serde_json::from_slice(&std::fs::read(node.join("carried.json")).unwrap()).unwrap();
    let txids = receipts.iter().map(|receipt| receipt.check(&old, &[], 0).unwrap().txid);
    let (in_no_block, in_blocks): (Vec<_>, Vec<_>) =
        txids.partition(|txid| carried["txids"].as_array().unwrap().contains(&json!(txid)));
    println!("{} receipts of payments in blocks, {} in none", in_blocks.len(), in_no_block.len());
    assert!(in_no_block.len() >= usize::from(PAYERS) && !in_blocks.is_empty());
    let new_node = client(&mut operators[1]);
    for receipt in &receipts {
        let payee = receipt.payment.outputs[0].lock.owner();
        assert_eq!(coins.get(payee), Some(&AMOUNT), "{}", receipt.payment.txid());
        let balance = runtime.block_on(new_node.call("getbalance", json!([address_text(payee, old.network)])));
        assert_eq!(balance.unwrap()["spendable"], AMOUNT);
    }

    let init = format!("timed init --dir newcomer --bootstrap {}", operators[1].address("my-node"));
    operators[1].run(&init);
    let fetched = read_genesis(&operators[1].home.join("newcomer/genesis.toml")).unwrap();
    assert_eq!(fetched, read_genesis(&node.join("genesis.toml")).unwrap());

    let reader = &mut operators[..1];
    reader[0].run(&format!("export TXID={}", in_no_block[0]));
    let (moving, publishing) = wallets.split_at(wallets.rfind("```sh").unwrap());
    follow(reader, moving);
    assert_eq!(reader[0].ran.out, "1\n");
    reader[0].run("time-cli --json send $PAYOUT 4000 --wait 100");
    assert!(reader[0].ran.json()["final_in_ms"].is_u64(), "{}", reader[0].ran.out);
    follow(reader, &publishing.replace("wallet publish", "wallet publish --yes"));
    assert!(reader[0].ran.out.starts_with("published"), "{}", reader[0].ran.out);

    let config = std::fs::read_to_string(node.join("data/old-chain/config.toml")).unwrap();
    assert!(config.contains("\"127.0.0.1:24111\"") && config.contains("\"127.0.0.1:24113\""));
    reader[0].run(&format!("export TXID={}", in_blocks[0]));
    follow(reader, &old_chain.replace("http://127.0.0.1:24111", "$TIME_CLI_RPC"));
    assert_eq!(reader[0].ran.json()["status"], "committed");
}
