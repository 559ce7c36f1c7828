//! Id coins (`SPEC.md` L-14), and networks that begin at a later rule set (G-4).

use crate::ledger::support::{BOND, COIN, Chain, FEE, first_output, genesis, key, owner, pay, unbonding};
use crate::ledger::vectors::check_against;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::genesis::GenesisError;
use timecoin_protocol::ledger::{BlockError, TransactionError, Unavailable, UtxoSet, unspent};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, Utxo};

fn chain_under(rules: RuleSet) -> Chain {
    let mut genesis = genesis();
    genesis.begin_with(rules);
    Chain::of(genesis)
}

/// Returns an id coin of `key(n)`.
fn id(tag: u8, n: u8) -> Input {
    Input { outpoint: OutPoint::id([tag; 12], &owner(n)), amount: Amount::ZERO }
}

/// Returns a payment of coin `n` with an id, signed by `signers`.
fn paying(chain: &Chain, id: Input, n: u8, signers: &[u8]) -> Transaction {
    let keys: Vec<_> = signers.iter().copied().map(key).collect();
    chain.sign_inputs(vec![id, chain.input(chain.coin(n))], &[pay(9, COIN - FEE)], &Vec::from_iter(&keys))
}

#[test]
fn an_id_is_paid_once_within_a_block_and_after_it_l_14() {
    let mut chain = chain_under(RuleSet::IDS);
    let [first, rival] = [1, 2].map(|n| paying(&chain, id(7, 0), n, &[0, n]));
    // A block with an output that it spends itself must still keep the id's entry.
    let child = chain.sign_inputs(vec![first_output(&first)], &[pay(8, COIN - 2 * FEE)], &[&key(9)]);
    let (mut block, _) = chain.build(&[first.clone(), rival.clone(), child.clone()]);
    assert_eq!(block.transactions, [first.clone(), child.clone()]);
    block.transactions.push(rival.clone());
    let twice = BlockError::DoubleSpend { txid: rival.txid(), outpoint: id(7, 0).outpoint, by: first.txid() };
    assert_eq!(chain.validate(&block), Err(twice));

    let delta = chain.grow(&[first.clone(), child]);
    assert_eq!(chain.check(&rival), Err(TransactionError::MissingInput(id(7, 0).outpoint)));
    let entry = chain.utxos[&id(7, 0).outpoint];
    assert_eq!((entry.output.amount, entry.height), (Amount::ZERO, 1));
    assert!(first.txid().0.starts_with(&entry.output.lock.owner().0));
    assert!(delta.spent.iter().chain(&delta.ephemeral).all(|(outpoint, _)| !outpoint.is_id()));
    assert_eq!((chain.total(), chain.utxo_set_from_scratch()), (chain.state.supply, chain.state.utxo_set.clone()));
    assert_eq!(chain.state.utxo_count, chain.utxos.len() as u64);
    for other in [paying(&chain, id(8, 0), 2, &[0, 2]), paying(&chain, id(7, 2), 2, &[2])] {
        chain.check(&other).unwrap();
    }
}

#[test]
fn only_its_owner_spends_an_id_coin_and_gets_no_money_from_it_l_14() {
    let chain = chain_under(RuleSet::IDS);
    let stolen = chain.check(&paying(&chain, id(7, 0), 1, &[1]));
    assert_eq!(stolen, Err(TransactionError::SignerMissing { input: 0, owner: owner(0) }));
    let valued = chain.check(&paying(&chain, Input { amount: Amount(1), ..id(7, 0) }, 0, &[0]));
    assert!(matches!(valued, Err(TransactionError::WrongAmount { .. })), "{valued:?}");
    let inputs = vec![id(7, 0), id(7, 0), chain.input(chain.coin(0))];
    let repeated = chain.sign_inputs(inputs, &[pay(9, COIN - FEE)], &[&key(0)]);
    assert_eq!(chain.check(&repeated), Err(TransactionError::RepeatedInput(id(7, 0).outpoint)));
    let inputs = vec![chain.input(chain.bond(0)), id(7, 100)];
    let withdrawal = chain.sign_inputs(inputs, &[unbonding(100, 0, BOND - FEE)], &[&key(100)]);
    assert_eq!(chain.check(&withdrawal), Err(TransactionError::WithdrawalInput { input: 1 }));
}

#[test]
fn an_id_coin_is_priced_as_an_output_l_5() {
    let chain = chain_under(RuleSet::IDS);
    let with_fee = |fee| {
        let outputs = [pay(9, COIN / 2), pay(0, COIN / 2 - fee)];
        chain.check(&chain.sign_inputs(vec![id(7, 0), chain.input(chain.coin(0))], &outputs, &[&key(0)]))
    };
    with_fee(21_000).unwrap();
    assert!(matches!(with_fee(20_999), Err(TransactionError::FeeTooLow { new_outputs: 2, .. })));
}

#[test]
fn before_rule_set_5_an_id_coin_is_refused_without_blame_l_14_u_6() {
    for rules in (1..).map_while(RuleSet::new) {
        let chain = chain_under(rules);
        let checked = chain.check(&paying(&chain, id(7, 0), 0, &[0]));
        assert_eq!(checked.is_ok(), rules >= RuleSet::IDS);
        assert!(checked.err().is_none_or(|error| error.code() == "id_not_allowed" && error.may_be_valid_later()));
    }
}

#[test]
fn a_failed_read_leaves_no_id_unspent_l_14() {
    struct Broken;
    impl UtxoSet for Broken {
        fn utxo(&self, _: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
            Err(Unavailable)
        }
    }
    assert_eq!(unspent(&Broken, &id(7, 0).outpoint), Err(Unavailable));
}

#[test]
fn a_description_names_its_first_rules_by_one_mark_at_any_position_g_4() {
    let plain = genesis();
    assert_eq!(plain.first_rules(), Ok(RuleSet::FIRST));
    for number in [0, 1, 2, RuleSet::NEWEST.number(), RuleSet::NEWEST.number() + 1, u32::MAX] {
        let owner = Owner([&b"timecoin 1 rules"[..], &number.to_le_bytes()].concat().try_into().unwrap());
        let mark = Output { amount: Amount::ZERO, lock: Lock::Address(owner) };
        let rules = RuleSet::new(number).ok_or(GenesisError::UnknownRules(number));
        for at in 0..=plain.outputs.len() {
            let mut named = plain.clone();
            named.outputs.insert(at, mark);
            assert_eq!((named.first_rules(), named.check()), (rules.clone(), rules.clone().and(plain.check())));
            assert!(named.utxos().map(|(_, coin)| coin.output).eq(plain.outputs.iter().copied()));
            assert!(named.utxos().all(|(place, coin)| named.outputs[place.index as usize] == coin.output));

            named.outputs.push(mark);
            assert!(named.check().is_err());
            named.begin_with(RuleSet::FIRST);
            assert_eq!(named, plain);
            // With money, it is an ordinary output, as it was before this rule.
            named.outputs.insert(at, Output { amount: Amount(COIN), ..mark });
            assert_eq!((named.first_rules(), named.utxos().count()), (Ok(RuleSet::FIRST), named.outputs.len()));
        }
    }
}

#[test]
fn the_golden_vectors_of_ids_hold_l_14_g_4() {
    let mut chain = chain_under(RuleSet::IDS);
    let payment = paying(&chain, id(7, 0), 1, &[0, 1]);
    let (block, delta) = chain.build(std::slice::from_ref(&payment));
    chain.advance(&delta);
    let coin = id(7, 0).outpoint;
    let lines = [
        format!("genesis {}", hex::encode(encode(&chain.genesis))),
        format!("genesis hash {}", chain.genesis.hash()),
        format!("id coin {}", hex::encode(encode(&coin))),
        format!("transaction {}", hex::encode(encode(&payment))),
        format!("txid {}", payment.txid()),
        format!("entry {}", hex::encode(encode(&(coin, chain.utxos[&coin])))),
        format!("header {}", hex::encode(encode(&block.header))),
        format!("coinbase {}", hex::encode(encode(&block.coinbase))),
        format!("block 1 utxo_set {}", block.header.utxo_set),
    ];
    check_against("ids.txt", &lines);
}
