//! Payments of groups under each rule set (`SPEC.md` L-13).

use crate::ledger::support::{BOND, COIN, Chain, FEE, genesis, key, pay};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::INPUTS_MAX;
use timecoin_protocol::group::{ABSENT, MEMBERS_MAX};
use timecoin_protocol::ledger::TransactionError;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, Output, Transaction, TransactionBody};
use timecoin_testkit::{Team, coin, genesis_output};

/// Returns a chain under `rules` in which a group has some coins of twice a bond, and a body that spends them.
fn funded(team: &Team, coins: usize, rules: RuleSet) -> (Chain, TransactionBody) {
    let mut genesis = genesis();
    let first = genesis.outputs.len();
    genesis.outputs.extend(vec![coin(&team.key(), 2 * BOND); coins]);
    let mut chain = Chain::of(genesis);
    chain.state.rules = rules;
    let hash = chain.genesis.hash();
    let inputs = (first..first + coins).map(|index| chain.input(genesis_output(&hash, index))).collect();
    let outputs = vec![pay(1, 2 * BOND * coins as u64 - FEE)];
    (chain, TransactionBody { inputs, outputs, memo: Vec::new(), signers: vec![team.key()] })
}

#[test]
fn the_long_list_is_valid_from_rule_set_4_on_and_the_short_one_until_then_l_13() {
    let team = Team::new(2, 3);
    for rules in (1..).map_while(RuleSet::new) {
        let (chain, body) = funded(&team, 1, rules);
        let long = team.sign(&body, &[0, 1], &chain.genesis.hash());
        // The ledger checks no signatures. This one stands for that of a real key which happens to have the marker.
        let short = Transaction::new(body, vec![ABSENT]);
        let [allowed, refused] = if rules >= RuleSet::GROUPS { [long, short] } else { [short, long] };
        assert_eq!(chain.check(&allowed).unwrap().bytes, allowed.encoded_len());
        let error = chain.check(&refused).unwrap_err();
        assert_eq!((&error, error.code()), (&TransactionError::GroupNotAllowed(team.key()), "signer_superfluous"));
        assert!(error.may_be_valid_later() && error.to_string().contains("rule set 4"), "{error}");
        assert_eq!(chain.build(&[refused, allowed.clone()]).0.transactions, [allowed]);
    }
    assert!(!TransactionError::SignerSuperfluous(key(1).public()).may_be_valid_later());
}

#[test]
fn a_group_spends_only_its_own_coins_l_6() {
    let team = Team::new(2, 3);
    let (chain, body) = funded(&team, 1, RuleSet::GROUPS);
    let hash = chain.genesis.hash();
    let by_member = Transaction::sign(body.clone(), &[&team.keys[0], &team.keys[1]], &hash);
    let by_laxer_group = Team::new(1, 3).sign(&body, &[0], &hash);
    let other = TransactionBody { inputs: vec![chain.input(chain.coin(0))], outputs: vec![pay(1, COIN - FEE)], ..body };
    for transaction in [by_member, by_laxer_group, team.sign(&other, &[0, 1], &hash)] {
        assert!(matches!(chain.check(&transaction), Err(TransactionError::SignerMissing { .. })));
    }
}

#[test]
fn a_group_key_is_no_validator_l_13() {
    let team = Team::new(2, 3);
    let (chain, mut body) = funded(&team, 1, RuleSet::GROUPS);
    let lock = Lock::Bond { validator: team.key(), owner: Owner::from(&team.key()) };
    body.outputs.push(Output { amount: Amount(BOND), lock });
    body.outputs[0] = pay(1, BOND - FEE);
    let error = chain.check(&team.sign(&body, &[0, 1], &chain.genesis.hash())).unwrap_err();
    assert_eq!(error, TransactionError::ValidatorSignerMissing { output: 1, validator: team.key() });
}

#[test]
fn the_largest_group_spends_the_most_inputs_and_pays_for_absent_signatures_l_5() {
    let team = Team::new(1, MEMBERS_MAX);
    let (chain, mut body) = funded(&team, INPUTS_MAX, RuleSet::GROUPS);
    let hash = chain.genesis.hash();
    let bytes = team.sign(&body, &Vec::from_iter(0..MEMBERS_MAX), &hash).encoded_len() as u64;
    for (fee, is_valid) in [(bytes, true), (bytes - 1, false)] {
        body.outputs = vec![pay(1, 2 * BOND * INPUTS_MAX as u64 - fee)];
        assert_eq!(chain.check(&team.sign(&body, &[7], &hash)).is_ok(), is_valid, "{fee}");
    }
}
