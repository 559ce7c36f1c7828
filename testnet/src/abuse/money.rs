//! Attacker payments: forged, or valid but as costly for nodes as the rules allow.

use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::load::funding::{fee_rate, fund};
use crate::load::sign::{account_keys, send_params};
use crate::rpc::{NodeClient, Params};
use serde::de::IgnoredAny;
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::TRANSACTION_BYTES_MAX;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::fee_at;
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody};

/// Number of owners that fit in one payment, each with an input and a signature.
pub const SIGNERS: usize = 122;
/// Number of owners that fit in a payment with the minimum fee (L-5).
pub const CHEAP_SIGNERS: usize = 7;

/// Signed payments, in sending order.
pub type Payments = Vec<Params>;

/// Makes payments with `signers` signers each, at the minimum fee rate.
///
/// # Errors
/// A node does not answer, or the funded accounts are too poor.
pub async fn many_signers(
    clients: &[Arc<NodeClient>],
    endpoints: &Endpoints,
    (count, signers): (usize, usize),
    seed: u64,
) -> Result<Payments, Failure> {
    let keys = account_keys(seed, signers);
    let rate = fee_rate(clients).await?;
    let coins = fund(clients, endpoints, &keys, count * signers, rate).await?;
    let payments = coins.chunks(signers).map(|coins| send_params(&gather(coins, &keys, rate, &endpoints.genesis_hash)));
    payments.collect()
}

/// Builds payments that are signed for another network, so that only a full check refuses them.
///
/// # Errors
/// A payment cannot be encoded as a request.
pub fn forged(count: usize, seed: u64) -> Result<Payments, Failure> {
    (0..).take(count).map(|index| send_params(&forgery(index, seed))).collect()
}

/// Returns one payment that is signed for another network. Each `index` gives another.
pub fn forgery(index: u32, seed: u64) -> Transaction {
    let coin = Input { outpoint: OutPoint { txid: Txid([1; 32]), index }, amount: Amount(1_000_000) };
    gather(&[coin], &account_keys(seed, 1), 1, &GenesisHash([0; 32]))
}

/// Returns a payment of one coin from each key to the first key.
fn gather(coins: &[Input], keys: &[SecretKey], fee_rate: u64, genesis: &GenesisHash) -> Transaction {
    let sum: u64 = coins.iter().map(|coin| coin.amount.units()).sum();
    let fee = fee_at(fee_rate, TRANSACTION_BYTES_MAX * coins.len() / SIGNERS, 0).units();
    let lock = Lock::Address(keys.first().map(|key| Owner::from(&key.public())).unwrap_or(Owner([0; 20])));
    let outputs = vec![Output { amount: Amount(sum.saturating_sub(fee)), lock }];
    let body = TransactionBody { inputs: coins.to_vec(), outputs, memo: Vec::new(), signers: Vec::new() };
    Transaction::sign(body, &keys.iter().collect::<Vec<_>>(), genesis)
}

/// Sends payments evenly over `duration`, ignoring the responses.
pub async fn spend(client: Arc<NodeClient>, payments: Payments, duration: Duration) {
    let pause = duration / u32::try_from(payments.len().max(1)).unwrap_or(u32::MAX);
    let mut ticks = tokio::time::interval(pause.max(Duration::from_micros(1)));
    for payment in payments {
        ticks.tick().await;
        let client = Arc::clone(&client);
        tokio::spawn(async move { drop(client.call_prepared::<IgnoredAny>("sendrawtransaction", payment).await) });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_payment_has_more_signers() {
        let bytes = |signers: usize| {
            let coin = |index: usize| Input {
                outpoint: OutPoint { txid: Txid([1; 32]), index: index as u32 },
                amount: Amount(1_000_000),
            };
            let coins: Vec<Input> = (0..signers).map(coin).collect();
            gather(&coins, &account_keys(1, signers), 1, &GenesisHash([9; 32])).encoded_len()
        };
        assert!(bytes(SIGNERS) <= TRANSACTION_BYTES_MAX && bytes(SIGNERS + 1) > TRANSACTION_BYTES_MAX);
        assert!(bytes(CHEAP_SIGNERS) <= 1_000 && bytes(CHEAP_SIGNERS + 1) > 1_000);
    }
}
