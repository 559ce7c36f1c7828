//! Known-answer tests of the cryptography, before a node starts.
//!
//! Hashes and signatures have vector code for several instruction sets, one of which is chosen at run time. The
//! project's tests cover only those of the machines that run them. A node with wrong hashes would take the network's
//! blocks for invalid, and store a ledger that no other node has.
//!
//! The node stops, and does not fall back: two of the three libraries let nobody choose their code, and a processor
//! that miscalculates should not vote. The answers were computed without this project's code, with libsodium and
//! BLAKE3's Python package.

use std::sync::LazyLock;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::{Txid, merkle_root};
use timecoin_protocol::keys::{SecretKey, SignatureCheck, verify_batch};
use timecoin_protocol::ledger::UtxoSetHash;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Utxo};

/// Sizes of batches that take different algorithms: a single check, Straus's method, and Pippenger's from 190 on.
const BATCH_SIZES: [usize; 3] = [1, 4, 192];

/// Fails if this machine gets a known answer wrong. Only the first call of a process computes.
pub(super) fn run() -> Result<(), String> {
    static WRONG: LazyLock<Option<&str>> = LazyLock::new(first_wrong);
    let Some(what) = *WRONG else { return Ok(()) };
    Err(format!(
        "the self-test has failed: this machine computes {what} wrongly, so the node does not start. Its data is \
         untouched. Install the program again. If that does not help, use another machine, and report this with the \
         model of the processor"
    ))
}

fn first_wrong() -> Option<&'static str> {
    // 31 chunks take each width of BLAKE3's code, from 16 lanes down to one.
    let long: Vec<u8> = (0..251).cycle().take(31 * 1_024 + 1).collect();
    // Two full vectors of leaves, and one that is partly filled.
    let txids: Vec<Txid> = (0..21).map(|byte| Txid([byte; 32])).collect();
    // The encoding of the first coin fits one block of BLAKE3, and that of the second takes two.
    let coins = UtxoSetHash::default().after(&[coin(0, 1_000_000), coin(1, 1 << 40)], &[]);
    let signed = [0, 1, 2, 3].map(signed);
    let signatures: Vec<u8> = signed.iter().flat_map(|it| it.key.0.into_iter().chain(it.signature.0)).collect();
    let hash = |bytes: &[u8]| *blake3::hash(bytes).as_bytes();
    let answers = [
        ("hashes", hash(&long), "5c80ce0c3bbe9a6f432a1c6c2ccbde45923d23249386988a30f512d23919eb98"),
        ("Merkle trees", merkle_root(&txids).0, "cf68c91773262fad8002208b8fb40d90818acd31b3d7eda4ad15e0d2f17fe38a"),
        ("hashes of coins", coins.commitment().0, "32d17b715c9eddbfac3d042faf679f91995e47b262fd046405ee17ffcaf183d0"),
        ("signatures", hash(&signatures), "3a20c5894dec47cdc1a7aed0ab6074ab7a97e13075bb30caaab5471290b2796a"),
    ];
    let wrong = answers.into_iter().find(|(_, found, known)| hex::encode(found) != *known);
    let verifies = || BATCH_SIZES.into_iter().all(|size| tells_forgery(&signed, size));
    wrong.map(|(what, ..)| what).or_else(|| (!verifies()).then_some("checks of signatures"))
}

const fn coin(index: u32, units: u64) -> (OutPoint, Utxo) {
    let output = Output { amount: Amount(units), lock: Lock::Address(Owner([0x22; 20])) };
    (OutPoint { txid: Txid([0x11; 32]), index }, Utxo { output, height: 7, coinbase: false })
}

fn signed(byte: u8) -> SignatureCheck {
    let key = SecretKey::from_seed(&[byte; 32]);
    SignatureCheck { key: key.public(), digest: [byte; 32], signature: key.sign(&[byte; 32]) }
}

/// Returns whether a batch of `valid` signatures is accepted, and refused once one of them is forged.
fn tells_forgery(valid: &[SignatureCheck], size: usize) -> bool {
    let mut batch: Vec<SignatureCheck> = valid.iter().copied().cycle().take(size).collect();
    let is_accepted = verify_batch(&batch, &mut rand::rng());
    if let Some(last) = batch.last_mut() {
        last.digest = [0xff; 32];
    }
    is_accepted && !verify_batch(&batch, &mut rand::rng())
}
