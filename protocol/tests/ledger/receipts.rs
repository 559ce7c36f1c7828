//! Tests of receipts on a chain with changing validators (T-7, T-8), also exported as
//! `tests/vectors/receipts.json`.

use crate::ledger::support::{COIN, FEE, validator_key};
use crate::ledger::trust::{History, changing};
use serde_json::{Map, Value};
use std::path::Path;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::codec::encode;
use timecoin_protocol::finality::{CertificateError, CertificateVote, Phase, VoteBatch};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{Txid, merkle_path};
use timecoin_protocol::receipt::{Proven, Receipt, ReceiptError, ReceiptNetwork, ReceiptProof};
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::trust::{Checkpoint, SignedHeader, TrustError, trust_period_ms};
use timecoin_protocol::validator::{Epoch, Height};

impl History {
    /// Returns the headers that lead from genesis to a block.
    fn path(&self, height: usize) -> Vec<SignedHeader> {
        let found = self.genesis().path(height as u64, |number| Ok::<_, ()>(self.at(number as usize).clone()));
        found.unwrap()
    }

    fn receipt(&self, payment: &Transaction, proof: ReceiptProof, path: Vec<SignedHeader>) -> Receipt {
        let network = ReceiptNetwork::Description(self.chain.genesis.clone());
        Receipt::new(network, payment.body.clone(), proof, &self.genesis(), path)
    }

    fn checkpoint(&self, height: usize) -> Checkpoint {
        let header = &self.at(height).header;
        Checkpoint { height: header.height, hash: header.hash(), time_ms: header.time_ms }
    }

    fn validate(&self, receipt: &Receipt) -> Result<Proven, ReceiptError> {
        receipt.check(&self.chain.genesis, &[], self.chain.genesis.time_ms)
    }
}

/// Returns four epochs, in which validators of half of the weight leave, and a payment in the first
/// block of the third.
fn history() -> (History, Transaction) {
    let mut history = changing(&[2]);
    let payment = history.chain.payment(1, 2);
    history.epoch(std::slice::from_ref(&payment));
    (history, payment)
}

/// Height of the payment's block.
const PAID_AT: usize = 13;

fn in_block(history: &History, payment: &Transaction) -> Receipt {
    let coinbase = history.coinbases[PAID_AT - 1];
    let path = merkle_path(&[coinbase, payment.txid()], 1).unwrap();
    history.receipt(payment, ReceiptProof::Block(path), history.path(PAID_AT))
}

/// Returns a receipt with votes by `voters`, in the epoch after the last block's.
fn votes(history: &History, payment: &Transaction, voters: &[u8]) -> Receipt {
    let (epoch, genesis, txid) = (history.chain.state.epoch, history.chain.genesis.hash(), payment.txid());
    let vote = |voter: &u8| {
        let batch =
            VoteBatch::sign(epoch, Phase::Commit.votes(&[Txid([1; 32]), txid]), &validator_key(*voter), &genesis);
        batch.cut_out(Phase::Commit, &txid).unwrap()
    };
    let mut votes: Vec<CertificateVote> = voters.iter().map(vote).collect();
    votes.sort_by_key(|vote| vote.voter);
    history.receipt(payment, ReceiptProof::Votes(votes), history.path(history.headers.len()))
}

#[test]
fn a_payment_in_a_block_proves_itself_t_7() {
    let (history, payment) = history();
    let receipt = in_block(&history, &payment);
    let header = &history.at(PAID_AT).header;
    let proven = Proven { txid: payment.txid(), epoch: Epoch(3), height: Some(Height(13)), time_ms: header.time_ms };
    assert_eq!(history.validate(&receipt), Ok(proven));
    assert_eq!(Receipt::parse(&receipt.text()), Ok(receipt.clone()));
    assert_eq!(Receipt::parse(&receipt.text().to_uppercase()), Ok(receipt));
}

#[test]
fn votes_of_a_quorum_prove_a_payment_before_it_is_in_a_block_t_7() {
    let (history, _) = history();
    let payment = history.chain.payment(3, 4);
    let proven = history.validate(&votes(&history, &payment, &[0, 1, 3])).unwrap();
    assert_eq!((proven.epoch, proven.height), (Epoch(4), None));
    assert_eq!(proven.time_ms, history.chain.state.time_ms);

    let half = history.validate(&votes(&history, &payment, &[0, 1])).unwrap_err();
    assert!(
        matches!(half, ReceiptError::Trust(TrustError::Certificate(CertificateError::NoQuorum { .. }))),
        "{half:?}"
    );
}

#[test]
fn a_receipt_proves_one_payment_of_one_network_t_8() {
    let (history, payment) = history();
    let receipt = in_block(&history, &payment);
    let mut other = receipt.clone();
    other.payment = history.chain.payment(1, 3).body.clone();
    assert_eq!(history.validate(&other), Err(ReceiptError::NotInBlock));

    let mut greater = receipt.clone();
    greater.payment.outputs[0].amount.0 = COIN + FEE;
    assert_eq!(history.validate(&greater), Err(ReceiptError::NotInBlock));

    let mut elsewhere = receipt.clone();
    elsewhere.path.pop();
    assert_eq!(history.validate(&elsewhere), Err(ReceiptError::NotInBlock));

    let network = Genesis { name: "another".to_owned(), ..history.chain.genesis.clone() };
    let hash = history.chain.genesis.hash();
    assert_eq!(receipt.check(&network, &[], 0), Err(ReceiptError::OtherNetwork(hash)));
}

/// Merkle paths alone do not prove position and size, and nothing else covers the padding of the
/// text.
#[test]
#[ignore = "in the full tier"]
fn no_text_with_a_changed_bit_is_a_receipt_t_7() {
    let (history, payment) = history();
    let text = in_block(&history, &payment).text();
    for at in 0..text.len() {
        for bit in 0..7 {
            let mut bytes = text.clone().into_bytes();
            bytes[at] ^= 1 << bit;
            let Ok(changed) = String::from_utf8(bytes) else { continue };
            assert_eq!(Receipt::parse(&changed), Err(ReceiptError::Damaged), "bit {bit} of character {at}");
        }
    }
}

#[test]
fn a_path_is_as_short_as_the_changes_of_the_validators_allow_t_5() {
    let unchanged = changing(&[]);
    assert_eq!(unchanged.path(11).len(), 1, "a quorum of the first validators signed the block");
    assert_eq!(unchanged.path(12).len(), 2, "a closing block of a later epoch needs one before it");
    let (history, payment) = history();
    assert!(history.path(PAID_AT).len() > 1, "half of the first weight has left");
    assert!(in_block(&history, &payment).path.iter().any(|link| link.next_validators.is_some()));
}

#[test]
fn on_a_mainnet_a_checkpoint_takes_the_place_of_validators_that_are_too_old_t_8() {
    let (mut history, payment) = history();
    let receipt = in_block(&history, &payment);
    history.chain.genesis.network = NetworkKind::Mainnet;
    // The signatures are for the devnet, so only the checkpoint can vouch for the header.
    let genesis = history.chain.genesis.clone();
    let own = |mut receipt: Receipt| {
        receipt.network = ReceiptNetwork::Hash(genesis.hash());
        receipt
    };
    let late_ms = genesis.time_ms + trust_period_ms(&genesis.params) + 1;
    let receipt = own(receipt);
    assert_eq!(receipt.check(&genesis, &[], late_ms), Err(ReceiptError::Trust(TrustError::Expired)));

    let known = history.checkpoint(PAID_AT);
    let begun = own(history.receipt(&payment, receipt.proof.clone(), vec![history.at(PAID_AT).clone()]));
    assert_eq!(begun.check(&genesis, &[known], late_ms).unwrap().txid, payment.txid());
    let other = Checkpoint { hash: history.at(1).header.hash(), ..known };
    assert_eq!(begun.check(&genesis, &[other], late_ms), Err(ReceiptError::OtherHistory(other)));
}

/// Exports receipts with their expected results, for other implementations.
#[test]
fn receipts_are_judged_as_the_vectors_say_t_8() {
    let (history, paid) = history();
    let pending = history.chain.payment(3, 4);
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/receipts.json");
    // Many paths are valid. The vectors keep the heights that they were recorded with, whatever the search finds now.
    let recorded: Value = serde_json::from_str(&std::fs::read_to_string(&file).unwrap()).unwrap();
    let path_of = |name: &str| -> Vec<SignedHeader> {
        let links = Receipt::parse(recorded[name].as_str().unwrap()).unwrap().path;
        links.iter().map(|link| history.at(link.header.height.0 as usize).clone()).collect()
    };
    let by_block = history.receipt(&paid, in_block(&history, &paid).proof, path_of("valid: in a block"));
    let by_votes =
        |voters| history.receipt(&pending, votes(&history, &pending, voters).proof, path_of("valid: by votes"));
    let mut forged = by_block.clone();
    forged.payment.outputs[0].amount.0 += 1;
    let mut unsigned = by_block.clone();
    unsigned.path[0].commit.signatures.pop();
    let mut damaged = by_block.text();
    damaged.replace_range(60..61, if damaged.as_bytes()[60] == b'q' { "p" } else { "q" });
    let cases = [
        ("valid: in a block", by_block.text()),
        ("valid: by votes", by_votes(&[0, 1, 3]).text()),
        ("invalid: another amount", forged.text()),
        ("invalid: a commit short of a quorum", unsigned.text()),
        ("invalid: votes short of a quorum", by_votes(&[0, 1]).text()),
        ("invalid: a changed character", damaged),
    ];
    let mut found: Map<String, Value> = cases.into_iter().map(|(name, text)| (name.to_owned(), text.into())).collect();
    found.insert("genesis hash".into(), history.chain.genesis.hash().to_string().into());
    found.insert("genesis".into(), hex::encode(encode(&history.chain.genesis)).into());
    if std::env::var_os("TIMECOIN_WRITE_VECTORS").is_some() {
        std::fs::write(&file, serde_json::to_string_pretty(&found).unwrap() + "\n").unwrap();
    }
    let written: Map<String, Value> = serde_json::from_str(&std::fs::read_to_string(&file).unwrap()).unwrap();
    assert_eq!(written, found);
    for (name, text) in written.iter().filter(|(name, _)| name.contains(": ")) {
        let validated = Receipt::parse(text.as_str().unwrap()).and_then(|receipt| history.validate(&receipt));
        assert_eq!(validated.is_ok(), name.starts_with("valid"), "{name}: {validated:?}");
    }
}
