//! One test for each rule of a single transaction (`SPEC.md` L-1…L-6) and each way to break it.

use crate::ledger::support::{COIN, Chain, FEE, key, owner, pay};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{
    DUST_UNITS, INPUTS_MAX, MEMO_BYTES_MAX, OUTPUTS_MAX, PRICED_BYTES_MIN, TRANSACTION_BYTES_MAX,
};
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::{
    COINBASE_INPUT, HEIGHT_UNCOMMITTED, TransactionError, Unavailable, check_transfer, fee_at,
};
use timecoin_protocol::transaction::{Input, OutPoint, Transaction, TransactionBody, Utxo};

fn outpoint(n: u32) -> OutPoint {
    OutPoint { txid: Txid([7; 32]), index: n }
}

fn refusal(chain: &Chain, transaction: &Transaction) -> TransactionError {
    chain.check(transaction).unwrap_err()
}

/// Covers the definition of a txid (L-1).
#[test]
fn signatures_do_not_change_the_txid() {
    let chain = Chain::new();
    let signed = chain.payment(0, 1);
    let mut signatures = signed.signatures.clone();
    signatures[0].0[0] ^= 1;
    assert_eq!(Transaction::new(signed.body.clone(), signatures).txid(), signed.txid());
    let mut other = signed.body.clone();
    other.memo.push(0);
    assert_ne!(other.txid(), signed.txid());
}

#[test]
fn a_payment_is_valid_and_its_fee_and_size_are_known() {
    let chain = Chain::new();
    let payment = chain.payment(0, 1);
    let transfer = chain.check(&payment).unwrap();
    assert_eq!(transfer.txid, payment.txid());
    assert_eq!(transfer.fee, Amount(FEE));
    assert_eq!(transfer.bytes, encode(&payment).len());
    assert_eq!(transfer.spent, [(chain.coin(0), chain.utxos[&chain.coin(0)])]);
}

/// Covers transaction form and size (L-2).
#[test]
fn a_transaction_without_inputs_is_refused() {
    let chain = Chain::new();
    let empty = chain.sign(&[], &[pay(1, COIN)], &[]);
    assert_eq!(refusal(&chain, &empty), TransactionError::InputCount(0));
}

/// Covers transaction form and size (L-2).
#[test]
fn one_input_too_many_is_refused() {
    let chain = Chain::new();
    let inputs: Vec<_> = (0..=INPUTS_MAX as u32).map(outpoint).collect();
    let most = chain.sign(&inputs[1..], &[pay(1, COIN)], &[&key(0)]);
    assert_eq!(refusal(&chain, &most), TransactionError::MissingInput(outpoint(1)));
    let more = chain.sign(&inputs, &[pay(1, COIN)], &[&key(0)]);
    assert_eq!(refusal(&chain, &more), TransactionError::InputCount(INPUTS_MAX + 1));
}

/// Covers transaction form and size (L-2).
#[test]
fn the_number_of_outputs_is_bounded() {
    let chain = Chain::new();
    let with = |count: usize| chain.sign(&[chain.coin(0)], &vec![pay(1, DUST_UNITS); count], &[&key(0)]);
    assert_eq!(refusal(&chain, &with(0)), TransactionError::OutputCount(0));
    assert!(chain.check(&with(OUTPUTS_MAX)).is_ok());
    assert_eq!(refusal(&chain, &with(OUTPUTS_MAX + 1)), TransactionError::OutputCount(OUTPUTS_MAX + 1));
}

/// Covers transaction form and size (L-2).
#[test]
fn a_memo_longer_than_its_bound_is_refused() {
    let chain = Chain::new();
    let with = |bytes: usize| {
        let body = TransactionBody {
            inputs: vec![chain.input(chain.coin(0))],
            outputs: vec![pay(1, COIN - FEE)],
            memo: vec![b'm'; bytes],
            signers: Vec::new(),
        };
        Transaction::sign(body, &[&key(0)], &chain.genesis.hash())
    };
    assert!(chain.check(&with(MEMO_BYTES_MAX)).is_ok());
    assert_eq!(refusal(&chain, &with(MEMO_BYTES_MAX + 1)), TransactionError::MemoTooLong(MEMO_BYTES_MAX + 1));
}

/// Covers transaction form and size (L-2).
#[test]
fn a_transaction_larger_than_its_bound_is_refused() {
    let chain = Chain::new();
    let inputs: Vec<_> = (0..INPUTS_MAX as u32).map(outpoint).collect();
    let outputs = vec![pay(1, COIN); OUTPUTS_MAX];
    let keys: Vec<_> = (0..16).map(key).collect();
    let large = chain.sign(&inputs, &outputs, &keys.iter().collect::<Vec<_>>());
    let bytes = encode(&large).len();
    assert!(bytes > TRANSACTION_BYTES_MAX);
    assert_eq!(refusal(&chain, &large), TransactionError::TooLong(bytes));
}

/// Covers transaction form and size (L-2).
#[test]
fn the_input_of_a_coinbase_is_refused() {
    let chain = Chain::new();
    let forged = chain.sign(&[chain.coin(0), COINBASE_INPUT.outpoint], &[pay(1, COIN)], &[&key(0)]);
    assert_eq!(refusal(&chain, &forged), TransactionError::CoinbaseInput { input: 1 });
}

/// Covers transaction form and size (L-2).
#[test]
fn spending_an_output_twice_in_one_transaction_is_refused() {
    let chain = Chain::new();
    let inputs = [chain.coin(0), chain.coin(1), chain.coin(0)];
    let twice = chain.sign(&inputs, &[pay(1, 3 * COIN - FEE)], &[&key(0), &key(1)]);
    assert_eq!(refusal(&chain, &twice), TransactionError::RepeatedInput(chain.coin(0)));
}

/// Covers amount overflow (L-3).
#[test]
fn outputs_that_overflow_together_are_refused() {
    let chain = Chain::new();
    let huge = chain.sign(&[chain.coin(0)], &[pay(1, u64::MAX), pay(1, DUST_UNITS)], &[&key(0)]);
    assert_eq!(refusal(&chain, &huge), TransactionError::AmountOverflow);
}

/// Covers amount overflow (L-3).
#[test]
fn inputs_that_overflow_together_are_refused() {
    let mut chain = Chain::new();
    chain.utxos.insert(outpoint(0), Utxo { output: pay(0, u64::MAX), height: 0, coinbase: false });
    let huge = chain.sign(&[chain.coin(0), outpoint(0)], &[pay(1, COIN)], &[&key(0)]);
    assert_eq!(refusal(&chain, &huge), TransactionError::AmountOverflow);
}

/// Covers the dust limit (L-4).
#[test]
fn dust_is_refused() {
    let chain = Chain::new();
    let with = |units| chain.sign(&[chain.coin(0)], &[pay(1, COIN / 2), pay(1, units)], &[&key(0)]);
    assert!(chain.check(&with(DUST_UNITS)).is_ok());
    let error = TransactionError::Dust { output: 1, found: DUST_UNITS - 1 };
    assert_eq!(refusal(&chain, &with(DUST_UNITS - 1)), error);
}

/// Covers fees (L-5).
#[test]
fn spending_more_than_there_is_is_refused() {
    let chain = Chain::new();
    let greedy = chain.sign(&[chain.coin(0)], &[pay(1, COIN + 1)], &[&key(0)]);
    let error = TransactionError::OutputsAboveInputs { inputs: Amount(COIN), outputs: Amount(COIN + 1) };
    assert_eq!(refusal(&chain, &greedy), error);
}

/// L-5: the fee is known without the outputs that are spent.
#[test]
fn a_fee_that_is_too_low_is_found_without_the_utxo_set() {
    let chain = Chain::new();
    let cheap = chain.sign(&[outpoint(0)], &[pay(1, COIN - PRICED_BYTES_MIN + 1)], &[&key(0)]);
    assert_eq!(cheap.body.fee(), Some(Amount(PRICED_BYTES_MIN - 1)));
    assert!(matches!(refusal(&chain, &cheap), TransactionError::FeeTooLow { .. }));
    let greedy = chain.sign(&[outpoint(0)], &[pay(1, COIN + 1)], &[&key(0)]);
    assert_eq!(greedy.body.fee(), None);
}

/// Regression test (L-10): a node reports a 50 TIME coin as 2 or 90 TIME. Before inputs stated
/// amounts, a payment built on the first lie was valid and lost 48 TIME as a fee.
#[test]
fn an_input_that_states_another_amount_than_its_output_holds_is_refused() {
    let chain = Chain::new();
    for units in [2 * COIN / 50, COIN - 1, COIN + 1, 90 * COIN / 50] {
        let outpoint = chain.coin(0);
        let (stated, actual) = (Amount(units), Amount(COIN));
        let change = pay(0, units - COIN / 50 - FEE);
        let input = Input { outpoint, amount: stated };
        let misled = chain.sign_inputs(vec![input], &[pay(1, COIN / 50), change], &[&key(0)]);
        let error = TransactionError::WrongAmount { outpoint, stated, actual };
        assert_eq!(refusal(&chain, &misled), error);
        let text = format!("input {outpoint} is said to hold {stated}, but it holds {actual}");
        assert_eq!((error.code(), error.to_string()), ("wrong_amount", text));
        assert!(chain.build(&[misled]).0.transactions.is_empty());
    }
}

/// Covers fees (L-5).
#[test]
fn a_small_transaction_pays_the_flat_fee() {
    let chain = Chain::new();
    let with = |fee: u64| chain.sign(&[chain.coin(0)], &[pay(1, COIN - fee)], &[&key(0)]);
    assert!(chain.check(&with(PRICED_BYTES_MIN)).is_ok());
    let cheap = with(PRICED_BYTES_MIN - 1);
    let bytes = encode(&cheap).len();
    let error = TransactionError::FeeTooLow {
        found: Amount(PRICED_BYTES_MIN - 1),
        needed: Amount(PRICED_BYTES_MIN),
        bytes,
        new_outputs: 0,
        rate: 1,
    };
    assert_eq!(refusal(&chain, &cheap), error);
}

/// Covers fees (L-5).
#[test]
fn a_large_transaction_pays_for_its_bytes() {
    let mut chain = Chain::new();
    let coins: Vec<OutPoint> = (0..100).map(outpoint).collect();
    chain.utxos.extend(coins.iter().map(|at| (*at, Utxo { output: pay(0, COIN), height: 0, coinbase: false })));
    let with = |fee: u64| chain.sign(&coins, &[pay(2, 100 * COIN - fee)], &[&key(0)]);
    let bytes = encode(&with(FEE)).len();
    assert!(bytes as u64 > PRICED_BYTES_MIN);
    assert_eq!(fee_at(1, bytes, 0), Amount(bytes as u64));
    assert!(chain.check(&with(bytes as u64)).is_ok());
    let (found, needed) = (Amount(bytes as u64 - 1), Amount(bytes as u64));
    assert_eq!(
        refusal(&chain, &with(found.0)),
        TransactionError::FeeTooLow { found, needed, bytes, new_outputs: 0, rate: 1 }
    );
}

/// Covers fees (L-5).
#[test]
fn fees_follow_the_prices_of_the_given_limits() {
    let mut limits = *timecoin_protocol::rules::RuleSet::FIRST.limits();
    assert_eq!(limits.fee_at(3, 250, 1), fee_at(3, 250, 1));
    (limits.priced_bytes_min, limits.priced_bytes_per_new_output) = (300, 50);
    assert_eq!([250, 400].map(|bytes| limits.fee_at(3, bytes, 2)), [Amount(1_200), Amount(1_500)]);
    assert_eq!(limits.fee_rate_milli(Amount(1_000), 250, 2), 2_500);
}

/// Regression test (L-5): 0.17 TIME bought half a million dust outputs, which every node must keep.
#[test]
fn outputs_beyond_the_number_of_inputs_have_a_price() {
    let chain = Chain::new();
    let with = |outputs: usize, fee: u64| {
        let mut all = vec![pay(1, DUST_UNITS); outputs - 1];
        all.push(pay(2, 2 * COIN - (outputs as u64 - 1) * DUST_UNITS - fee));
        chain.sign(&[chain.coin(0), chain.coin(1)], &all, &[&key(0), &key(1)])
    };
    for (outputs, new_outputs) in [(1, 0), (2, 0), (3, 1), (256, 254)] {
        let bytes = encode(&with(outputs, 3_000_000)).len();
        let needed = (bytes as u64).max(1_000) + 10_000 * new_outputs as u64;
        assert_eq!(fee_at(1, bytes, new_outputs), Amount(needed));
        assert!(chain.check(&with(outputs, needed)).is_ok());
        let (found, needed) = (Amount(needed - 1), Amount(needed));
        let error = TransactionError::FeeTooLow { found, needed, bytes, new_outputs, rate: 1 };
        assert_eq!(refusal(&chain, &with(outputs, found.0)), error);
    }
}

/// Covers required signers (L-6).
#[test]
fn every_owner_must_sign_once() {
    let chain = Chain::new();
    let inputs = [chain.coin(0), chain.coin(1), chain.coin(2)];
    let outputs = [pay(3, 3 * COIN - FEE)];
    assert!(chain.check(&chain.sign(&inputs, &outputs, &[&key(0), &key(1), &key(2)])).is_ok());
    let missing = chain.sign(&inputs, &outputs, &[&key(0), &key(2)]);
    assert_eq!(refusal(&chain, &missing), TransactionError::SignerMissing { input: 1, owner: owner(1) });
}

/// Covers required signers (L-6).
#[test]
fn one_signature_is_enough_for_all_inputs_of_an_owner() {
    let mut chain = Chain::new();
    chain.utxos.insert(outpoint(0), Utxo { output: pay(0, COIN), height: 0, coinbase: false });
    let both = chain.sign(&[chain.coin(0), outpoint(0)], &[pay(1, 2 * COIN - FEE)], &[&key(0)]);
    assert_eq!(chain.check(&both).unwrap().spent.len(), 2);
}

/// Covers required signers (L-6).
#[test]
fn a_signature_that_nobody_needs_is_refused() {
    let chain = Chain::new();
    let guest = chain.sign(&[chain.coin(0)], &[pay(1, COIN - FEE)], &[&key(0), &key(1)]);
    assert_eq!(refusal(&chain, &guest), TransactionError::SignerSuperfluous(key(1).public()));
}

/// Covers required signers (L-6).
#[test]
fn signers_out_of_order_or_repeated_are_refused() {
    let chain = Chain::new();
    let good = chain.sign(&[chain.coin(0), chain.coin(1)], &[pay(2, 2 * COIN - FEE)], &[&key(0), &key(1)]);
    let [first, second] = [good.body.signers[0], good.body.signers[1]];
    for signers in [vec![second, first], vec![first, first, second]] {
        let signatures = vec![good.signatures[0]; signers.len()];
        let misplaced = Transaction::new(TransactionBody { signers, ..good.body.clone() }, signatures);
        assert_eq!(refusal(&chain, &misplaced), TransactionError::SignerOrder(first));
    }
}

/// Regression test (L-1): a payment stripped of its signatures kept its txid. A validator that
/// received it rejected the block, so one faulty proposer could halt the chain.
#[test]
fn a_transaction_with_other_signatures_than_those_of_its_signers_is_no_transaction() {
    let chain = Chain::new();
    let signed = chain.payment(0, 1);
    let read = |signatures| {
        decode::<Transaction>(&encode(&Transaction::new(signed.body.clone(), signatures)), TRANSACTION_BYTES_MAX)
    };
    assert_eq!(read(signed.signatures.clone()), Ok(signed.clone()));
    for signatures in [vec![], vec![signed.signatures[0]; 2]] {
        assert!(read(signatures).is_err());
    }
}

#[test]
fn money_that_is_final_but_not_in_a_block_can_be_spent() {
    let mut chain = Chain::new();
    chain.utxos.get_mut(&chain.coin(0)).unwrap().height = HEIGHT_UNCOMMITTED;
    assert!(chain.check(&chain.payment(0, 1)).is_ok());
}

#[test]
fn an_unknown_input_is_named() {
    let chain = Chain::new();
    let orphan = chain.sign(&[chain.coin(0), outpoint(9)], &[pay(1, COIN)], &[&key(0)]);
    assert_eq!(refusal(&chain, &orphan), TransactionError::MissingInput(outpoint(9)));
}

#[test]
fn a_failure_of_storage_is_not_blamed_on_the_transaction() {
    let chain = Chain::new();
    let failed = check_transfer(&chain.payment(0, 1), &chain.state, &chain.genesis.params, |_| Err(Unavailable));
    assert_eq!(failed, Err(Unavailable));
}

#[test]
fn refusals_say_what_was_found_and_what_is_needed() {
    let error =
        TransactionError::FeeTooLow { found: Amount(999), needed: Amount(1_000), bytes: 200, new_outputs: 0, rate: 1 };
    assert_eq!(
        error.to_string(),
        "the fee is 999 units, at least 1000 are needed for 200 bytes and 0 outputs more than inputs, at a rate of 1"
    );
    let error = TransactionError::Dust { output: 2, found: 545 };
    assert_eq!(error.to_string(), "output 2 holds 545 units, at least 546 are needed");
    assert_eq!(error.code(), "dust");
    let error = TransactionError::InputCount(300);
    assert_eq!(error.to_string(), "300 inputs; there must be 1 to 256");
}
