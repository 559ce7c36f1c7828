//! Golden vectors for the ledger (`SPEC.md` H-4, G-1, L-1, B-6 to B-8). Other implementations and
//! later versions must reproduce them, as one in another language has.

use crate::ledger::support::{BOND, COIN, Chain, FEE, key, pay, seals, short_epochs, unbonding};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::UtxoSetHash;
use timecoin_protocol::transaction::{Input, OutPoint, Transaction, TransactionBody, Utxo};

/// Compares one line for each fact with `tests/vectors/ledger.txt`.
#[test]
fn the_golden_vectors_hold() {
    let mut lines = Vec::new();
    utxo_set(&mut lines);
    let mut chain = short_epochs();
    lines.push(format!("genesis hash {}", chain.genesis.hash()));
    lines.push(format!("genesis utxo_set {}", chain.state.utxo_set.commitment()));
    lines.push(format!("genesis validators {}", chain.state.validators.hash()));
    for transactions in [payments(&chain), vec![withdrawal(&chain)], Vec::new(), Vec::new()] {
        // The fourth block closes the epoch.
        chain.seals = seals(&chain, &[]);
        let (block, delta) = chain.build(&transactions);
        for transaction in &block.transactions {
            lines.push(format!("transaction {}", hex::encode(encode(transaction))));
            lines.push(format!("txid {}", transaction.txid()));
        }
        assert_eq!(block.transactions, transactions);
        lines.push(format!("header {}", hex::encode(encode(&block.header))));
        lines.push(format!("coinbase {}", hex::encode(encode(&block.coinbase))));
        lines.push(format!("block {} hash {}", block.header.height, block.header.hash()));
        lines.push(format!("block {} utxo_set {}", block.header.height, block.header.utxo_set));
        lines.push(format!("block {} state {}", block.header.height, hex::encode(encode(&delta.state.carried()))));
        chain.advance(&delta);
    }
    check_against("ledger.txt", &lines);
}

/// Compares lines with a file of `tests/vectors`, or writes it if `TIMECOIN_WRITE_VECTORS` is set.
pub fn check_against(file: &str, lines: &[String]) {
    let found = lines.join("\n") + "\n";
    let path = &format!("{}/tests/vectors/{file}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("TIMECOIN_WRITE_VECTORS").is_some() {
        std::fs::write(path, &found).unwrap();
    }
    let expected = std::fs::read_to_string(path).unwrap();
    let different = expected.lines().zip(found.lines()).find(|(expected, found)| expected != found);
    assert!(expected == found, "the first line that differs: {different:?}");
}

/// Two entries in one part, and one in another.
fn utxo_set(lines: &mut Vec<String>) {
    let mut set = UtxoSetHash::default();
    lines.push(format!("utxo_set empty {}", set.commitment()));
    for (first, index) in [(1, 2), (1, 300), (255, 0)] {
        let outpoint = OutPoint { txid: Txid([first; 32]), index };
        let utxo = Utxo { output: pay(3, 4), height: 5, coinbase: true };
        set = set.after(&[(outpoint, utxo)], &[]);
        lines.push(format!("utxo_set entry {}", hex::encode(encode(&(outpoint, utxo)))));
        lines.push(format!("utxo_set part {first} {}", set.parts()[usize::from(first)]));
        lines.push(format!("utxo_set commitment {}", set.commitment()));
    }
}

/// Returns a payment with a memo, and a payment of its output.
fn payments(chain: &Chain) -> Vec<Transaction> {
    let outputs = vec![pay(1, COIN / 2), pay(0, COIN / 2 - FEE)];
    let body = TransactionBody {
        inputs: vec![chain.input(chain.coin(0))],
        outputs,
        memo: b"rent".to_vec(),
        signers: Vec::new(),
    };
    let rent = Transaction::sign(body, &[&key(0)], &chain.genesis.hash());
    let half = Input { outpoint: OutPoint { txid: rent.txid(), index: 0 }, amount: Amount(COIN / 2) };
    let inputs = vec![half, chain.input(chain.coin(2))];
    let onward = chain.sign_inputs(inputs, &[pay(4, COIN + COIN / 2 - FEE)], &[&key(1), &key(2)]);
    vec![rent, onward]
}

fn withdrawal(chain: &Chain) -> Transaction {
    chain.sign(&[chain.bond(1)], &[unbonding(101, 1, 2 * BOND - FEE)], &[&key(101)])
}
