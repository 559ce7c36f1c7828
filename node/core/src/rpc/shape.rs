//! Converts transactions, outputs and blocks to the types of the API.

use crate::query::memo_text;
use crate::store::Heights;
use timecoin_api::{self as api, CoinbaseInput, Gap, Inputs, LockKind, NumberedOutput};
use timecoin_protocol::address::{NetworkKind, address_text};
use timecoin_protocol::block::{CommittedBlock, Header};
use timecoin_protocol::codec::{Encode, encode};
use timecoin_protocol::group::{ABSENT, Entry};
use timecoin_protocol::keys::Signature;
use timecoin_protocol::transaction::{Input, Lock, Output, Transaction};

/// Returns the canonical bytes of a value, in hexadecimal.
pub fn hex_of(value: &impl Encode) -> String {
    hex::encode(encode(value))
}

pub fn gaps(gaps: &Heights) -> Vec<Gap> {
    gaps.ranges().map(|range| Gap { first: *range.start(), last: *range.end() }).collect()
}

pub fn output(output: &Output, network: NetworkKind) -> api::Output {
    let address = address_text(output.lock.owner(), network);
    let (kind, validator) = match output.lock {
        Lock::Address(_) => (LockKind::Address, None),
        Lock::Bond { validator, .. } => (LockKind::Bond, Some(validator)),
        Lock::Unbonding { validator, .. } => (LockKind::Unbonding, Some(validator)),
    };
    let lock = api::Lock { kind, address: address.clone(), validator };
    api::Output { amount: output.amount, address, lock }
}

fn input(&Input { outpoint, amount }: &Input) -> api::Input {
    api::Input {
        txid: outpoint.txid,
        vout: outpoint.index,
        amount,
        id: outpoint.is_id().then_some(true),
        address: None,
        lock: None,
    }
}

/// Returns a transaction with one slot for each signer, and zeros in that of a group. Programs from before rule set 4
/// can decode no other, and the txid is the same (L-1).
fn with_short_list(transaction: &Transaction) -> Transaction {
    if !transaction.has_entries() {
        return transaction.clone();
    }
    let one = |(_, slots): (_, &[Signature])| if let [signature] = slots { *signature } else { ABSENT };
    Transaction::new(transaction.body.clone(), transaction.slots_by_signer().map(one).collect())
}

/// Returns a block whose transactions have the short list. Its hash does not cover signatures.
pub(crate) fn with_short_lists(committed: &CommittedBlock) -> CommittedBlock {
    let mut short = committed.clone();
    short.block.transactions = committed.block.transactions.iter().map(with_short_list).collect();
    short
}

fn group(entry: &Entry) -> api::Group {
    let member = |key: &_| api::GroupMember { key: *key, signature: entry.signature_of(key) };
    let group = entry.group();
    let members = group.members().iter().map(member).collect();
    api::Group { key: group.key(), need: group.threshold().need, members }
}

/// Returns the groups among a transaction's signers.
pub fn groups(transaction: &Transaction) -> Vec<api::Group> {
    transaction.entries().map(|entry| group(&entry)).collect()
}

/// Converts a transaction. A coinbase's only input shows its memo instead of an outpoint.
pub fn transaction(transaction: &Transaction, network: NetworkKind, is_coinbase: bool) -> api::Transaction {
    let body = &transaction.body;
    let vin = match is_coinbase {
        true => Inputs::Coinbase(vec![CoinbaseInput { coinbase: hex::encode(&body.memo) }]),
        false => Inputs::Payment(body.inputs.iter().map(input).collect()),
    };
    let numbered = |(n, made)| NumberedOutput { n, output: output(made, network) };
    let short = with_short_list(transaction);
    let signatures = body.signers.iter().zip(&short.signatures);
    api::Transaction {
        txid: transaction.txid(),
        size: transaction.encoded_len(),
        vin,
        vout: (0..).zip(&body.outputs).map(numbered).collect(),
        fee: if is_coinbase { None } else { body.fee() },
        memo: hex::encode(&body.memo),
        memo_text: if is_coinbase { None } else { memo_text(&body.memo).map(str::to_owned) },
        signatures: signatures.map(|(&key, &signature)| api::Signature { key, signature }).collect(),
        hex: hex_of(&short),
    }
}

/// Replaces the bytes of a converted transaction by those with the entries of its groups.
pub(crate) fn with_entries(shaped: api::Transaction, transaction: &Transaction) -> api::Transaction {
    api::Transaction { hex: hex_of(transaction), ..shaped }
}

pub fn header(header: &Header) -> api::Header {
    api::Header {
        hash: header.hash(),
        height: header.height,
        epoch: header.epoch,
        time: header.time_ms / 1_000,
        time_ms: header.time_ms,
        proposer: header.proposer,
        previousblockhash: header.parent,
        merkleroot: header.transactions_root,
        utxo_set: header.utxo_set,
        next_validators: header.next_validators,
        state: header.state,
        parent_commit: header.parent_commit,
        closing: header.closing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
    use timecoin_protocol::address::Owner;
    use timecoin_protocol::amount::Amount;
    use timecoin_protocol::hash::Txid;
    use timecoin_protocol::keys::PublicKey;
    use timecoin_protocol::transaction::{OutPoint, TransactionBody};

    fn sample(memo: &[u8]) -> Transaction {
        let owner = Owner([1; 20]);
        let outputs = vec![
            Output { amount: Amount(u64::MAX), lock: Lock::Address(owner) },
            Output { amount: Amount(5), lock: Lock::Bond { validator: PublicKey([2; 32]), owner } },
        ];
        let inputs = vec![Input { outpoint: OutPoint { txid: Txid([3; 32]), index: 4 }, amount: Amount(7) }];
        Transaction::new(TransactionBody { inputs, outputs, memo: memo.to_vec(), signers: Vec::new() }, Vec::new())
    }

    #[test]
    fn a_transaction_shows_integer_units_addresses_and_its_canonical_bytes() {
        let shape = json!(transaction(&sample(b"rent"), NetworkKind::Devnet, false));
        let address = address_text(&Owner([1; 20]), NetworkKind::Devnet);
        assert_eq!(shape["vin"], json!([{"txid": "03".repeat(32), "vout": 4, "amount": 7}]));
        assert_eq!(
            shape["vout"],
            json!([
                {"n": 0, "amount": u64::MAX, "address": address, "lock": {"type": "address", "address": address}},
                {"n": 1, "amount": 5, "address": address,
                 "lock": {"type": "bond", "address": address, "validator": "02".repeat(32)}},
            ])
        );
        assert_eq!((&shape["memo"], &shape["memo_text"]), (&json!("72656e74"), &json!("rent")));
        assert_eq!(shape["hex"], hex::encode(encode(&sample(b"rent"))));
        assert_eq!(shape["size"].as_u64().unwrap() * 2, shape["hex"].as_str().unwrap().len() as u64);
    }

    #[test]
    fn a_memo_that_is_not_printable_is_shown_as_bytes_only() {
        let shape = json!(transaction(&sample(b"\x1b[2J"), NetworkKind::Devnet, false));
        assert_eq!((&shape["memo"], &shape["memo_text"]), (&json!("1b5b324a"), &Value::Null));
    }

    #[test]
    fn a_coinbase_shows_its_memo_in_the_place_of_an_outpoint() {
        let shape = json!(transaction(&sample(&7_u64.to_le_bytes()), NetworkKind::Devnet, true));
        assert_eq!(shape["vin"], json!([{"coinbase": "0700000000000000"}]));
    }
}
