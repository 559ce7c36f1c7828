//! Validators in processes of their own: a payment, a double spend, a kill, discovery, and a node that joins.
#![cfg(unix)]

use serde_json::Value;
use timecoin_client::wallet::Phrase;
use timecoin_core::config::read_genesis;
use timecoin_harness::{NetworkDirectory, Node, Ran, command, poll, run, until};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::codec::encode;
use timecoin_protocol::transaction::{Input, Lock, Output, Transaction, TransactionBody};

const SHOP: Owner = Owner([1; 20]);
const ACCOMPLICE: Owner = Owner([2; 20]);

/// A running node, and the wallet that talks to it.
struct Peer<'a> {
    network: &'a NetworkDirectory,
    name: &'a str,
    node: Node,
}

impl<'a> Peer<'a> {
    fn start(network: &'a NetworkDirectory, name: &'a str, bootstrap: &[&Self]) -> Self {
        let mut timed = network.timed(name);
        timed.args(bootstrap.iter().flat_map(|peer| ["--bootstrap", peer.node.address()]));
        Self { network, name, node: Node::start(&mut timed) }
    }

    fn cli(&self, arguments: &[&str]) -> Ran {
        let mut cli = command(env!("CARGO_BIN_EXE_time-cli"));
        cli.args(["--json", "--rpc", self.node.rpc(), "--cookie=data/rpc.cookie", "--mnemonic-file=../mnemonic.txt"]);
        run(cli.args(arguments).current_dir(self.network.path(self.name)))
    }

    /// Pays the shop. The wallet succeeds only once it has checked the proof of finality.
    fn pay(&self, amount: &str) {
        self.node.await_ready();
        self.cli(&["send", &address_text(&SHOP, NetworkKind::Devnet), amount]).ok();
    }

    fn balance(&self, owner: Owner) -> Value {
        self.cli(&["getbalance", &address_text(&owner, NetworkKind::Devnet)]).ok().json()
    }

    fn await_takings(&self, time: u64) {
        until("the shop's money", || self.balance(SHOP)["spendable"] == time * UNITS_PER_TIME);
    }
}

/// Returns a payment of the first account's whole first coin.
fn spend_first_coin(network: &NetworkDirectory, to: Owner) -> String {
    let genesis = read_genesis(&network.path("genesis.toml")).unwrap();
    let phrase = Phrase::parse(&std::fs::read_to_string(network.path("mnemonic.txt")).unwrap()).unwrap();
    let key = phrase.keys(genesis.network, 0, 0..1).remove(0);
    let lock = Lock::Address(Owner::from(&key.public()));
    let (outpoint, coin) = genesis.utxos().find(|(_, coin)| coin.output.lock == lock).unwrap();
    let inputs = vec![Input { outpoint, amount: coin.output.amount }];
    let outputs = vec![Output { amount: Amount(coin.output.amount.0 - 100_000), lock: Lock::Address(to) }];
    let body = TransactionBody { inputs, outputs, memo: Vec::new(), signers: Vec::new() };
    hex::encode(encode(&Transaction::sign(body, &[&key], &genesis.hash())))
}

#[test]
fn a_final_payment_survives_a_kill_of_all_validators_and_reaches_a_node_that_joins_by_multiaddr() {
    let network = NetworkDirectory::with_epochs(2, 10_000);
    let start = || {
        let first = Peer::start(&network, "node-1", &[]);
        let second = Peer::start(&network, "node-2", &[&first]);
        [first, second]
    };
    let mut validators = start();
    validators[0].pay("3");
    validators.iter_mut().for_each(|validator| validator.node.process.kill());

    let [first, second] = start();
    second.await_takings(3);
    second.pay("4");

    let init = ["init", "--dir", "joined", "--bootstrap", first.node.address()];
    run(command(env!("CARGO_BIN_EXE_timed")).args(init).current_dir(network.path(""))).ok();
    let node = Node::start(&mut Node::command(&network.path("joined")));
    Peer { network: &network, name: "joined", node }.await_takings(7);
}

#[test]
fn validators_that_know_only_a_seed_find_each_other_n_18() {
    let network = NetworkDirectory::with_epochs(2, 10_000);
    let seed = Peer::start(&network, "seed", &[]);
    let [first, second] = ["node-1", "node-2"].map(|name| Peer::start(&network, name, &[&seed]));
    let other = second.node.address().rsplit('/').next().unwrap();
    until("the other validator", || first.cli(&["getpeerinfo"]).ok().out.contains(other));
    drop(seed);
    first.pay("3");
    second.await_takings(3);
}

#[test]
fn of_two_spends_of_one_coin_all_validators_finalize_the_same() {
    let network = NetworkDirectory::with_epochs(3, 10_000);
    // The two are not connected yet, so each accepts its side of the conflict.
    let [first, second] = [("node-1", SHOP), ("node-2", ACCOMPLICE)].map(|(name, to)| {
        let validator = Peer::start(&network, name, &[]);
        validator.cli(&["sendrawtransaction", &spend_first_coin(&network, to)]).ok();
        validator
    });
    let third = Peer::start(&network, "node-3", &[&first, &second]);

    let paid = [&first, &second, &third].map(|validator| {
        poll(|| {
            let pool = validator.cli(&["getrawmempool"]).ok().json();
            let paid = [SHOP, ACCOMPLICE].map(|owner| validator.balance(owner)["spendable"] != 0);
            let is_settled = paid.contains(&true) && pool.as_array().unwrap().is_empty();
            is_settled.then_some(paid).ok_or_else(|| format!("a winner at {}, whose pool is {pool}", validator.name))
        })
    });
    assert!(paid == [[true, false]; 3] || paid == [[false, true]; 3], "{paid:?}");
}
