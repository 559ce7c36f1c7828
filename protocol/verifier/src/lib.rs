//! A WebAssembly module without imports that verifies receipts (`SPEC.md` T-8). Call it through
//! `verifier.mjs`.
//!
//! The caller writes a request to a shared buffer and calls `verify` with its length. The response
//! replaces it, and `verify` returns its length. No state is kept between calls.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicU8, Ordering};
use timecoin_protocol::address::address_text;
use timecoin_protocol::bounds::RECEIPT_BYTES_MAX;
use timecoin_protocol::codec::decode_file;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::receipt::{Receipt, ReceiptNetwork};
use timecoin_protocol::trust::Checkpoint;

/// Size of the buffer, in bytes: the text of the largest receipt is 1.6 times as long as its bytes,
/// and a genesis description of 4 MiB may come with it, in hexadecimal.
const BUFFER_BYTES: usize = 10 * RECEIPT_BYTES_MAX;

static BUFFER: [AtomicU8; BUFFER_BYTES] = [const { AtomicU8::new(0) }; BUFFER_BYTES];

/// Returns the address of the buffer.
#[allow(unsafe_code, reason = "the attribute only names the function for JavaScript")]
#[unsafe(no_mangle)]
pub extern "C" fn buffer() -> *const AtomicU8 {
    BUFFER.as_ptr()
}

/// Returns the size of the buffer, in bytes.
#[allow(unsafe_code, reason = "the attribute only names the function for JavaScript")]
#[unsafe(no_mangle)]
pub extern "C" fn capacity() -> usize {
    BUFFER_BYTES
}

/// Handles the request in the first `length` bytes of the buffer, and returns the length of the
/// response. See [`answer`].
#[allow(unsafe_code, reason = "the attribute only names the function for JavaScript")]
#[unsafe(no_mangle)]
pub extern "C" fn verify(length: usize) -> usize {
    let question: Vec<u8> = BUFFER.iter().take(length).map(|byte| byte.load(Ordering::Relaxed)).collect();
    let answer = match std::str::from_utf8(&question) {
        Ok(question) => answer(question),
        Err(_) => "error\nthe receipt is not a text".to_owned(),
    };
    for (to, from) in BUFFER.iter().zip(answer.bytes()) {
        to.store(from, Ordering::Relaxed);
    }
    answer.len().min(BUFFER_BYTES)
}

/// Handles a verification request. Its lines are the receipt, the genesis hash or description in
/// hexadecimal, the time in milliseconds since 1970 UTC, and any number of checkpoints.
///
/// The response is `error` and a line with the reason, or `final` and these lines: txid, height
/// (empty for a proof by votes), time in milliseconds, genesis hash, network name, memo in
/// hexadecimal, then each output's amount in units, address and kind of lock.
#[must_use]
pub fn answer(question: &str) -> String {
    validate(question).unwrap_or_else(|reason| format!("error\n{reason}"))
}

fn validate(question: &str) -> Result<String, String> {
    let mut lines = question.lines();
    let mut next = || lines.next().unwrap_or_default().trim();
    let receipt = next();
    let network = next();
    let now_ms = next();
    let receipt = Receipt::parse(receipt).map_err(|error| error.to_string())?;
    let genesis = known_genesis(&receipt.network, network)?;
    let now_ms = now_ms.parse().map_err(|_| "the time is not a number of milliseconds")?;
    let checkpoints: Result<Vec<Checkpoint>, _> = lines.map(str::parse).collect();
    let checkpoints = checkpoints.map_err(|error| error.to_string())?;
    let proven = receipt.check(&genesis, &checkpoints, now_ms).map_err(|error| error.to_string())?;

    let height = proven.height.map_or_else(String::new, |height| height.to_string());
    let name: String = genesis.name.chars().filter(|letter| !letter.is_control()).collect();
    let memo = hex::encode(&receipt.payment.memo);
    let mut answer =
        format!("final\n{}\n{height}\n{}\n{}\n{name}\n{memo}", proven.txid, proven.time_ms, genesis.hash());
    for payee in &receipt.payment.outputs {
        let address = address_text(payee.lock.owner(), genesis.network);
        let _ = write!(answer, "\n{} {address} {}", payee.amount.units(), payee.lock.kind());
    }
    Ok(answer)
}

/// Returns the reader's genesis description, or the receipt's if it matches the hash that the
/// reader knows.
fn known_genesis(found: &ReceiptNetwork, known: &str) -> Result<Genesis, String> {
    if let Ok(hash) = known.parse::<GenesisHash>() {
        return match found {
            ReceiptNetwork::Description(genesis) if genesis.hash() == hash => Ok(genesis.clone()),
            ReceiptNetwork::Hash(found) if *found == hash => {
                Err("the receipt does not describe its network; the whole genesis description is needed".to_owned())
            }
            _ => Err(format!("the receipt is of another network, whose genesis hash is {}", found.hash())),
        };
    }
    let bytes = hex::decode(known).map_err(|_| "the network is neither a genesis hash nor a genesis description")?;
    decode_file(&bytes, BUFFER_BYTES).map_err(|error| format!("the genesis description: {error}"))
}
