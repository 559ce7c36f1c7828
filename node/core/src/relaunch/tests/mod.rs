mod journal;
mod old_chain;

use super::balances::Tally;
use super::error::Defect;
use super::*;
use old_chain::{COIN, FEE, OldChain, Survivor, settle, user, validator};
use std::collections::BTreeSet;
use std::sync::Arc;
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::finality::Phase::{Commit, Prepare};
use timecoin_protocol::hash::{Txid, merkle_path};
use timecoin_protocol::receipt::ReceiptProof;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Transaction};
use timecoin_testkit::{bond, coin, spend};

const QUORUM: &[usize] = &[0, 2, 3];

fn ids(payments: &[&Transaction]) -> BTreeSet<Txid> {
    payments.iter().map(|payment| payment.txid()).collect()
}

fn carried(survivors: &[Survivor]) -> BTreeSet<Txid> {
    settle(survivors, &[]).unwrap().carried.txids
}

fn defect(bytes: &[u8]) -> Option<Defect> {
    Export::read(bytes, "export".as_ref(), |_| Ok(())).unwrap().err()
}

fn coins(outcome: &Outcome) -> Vec<Output> {
    outcome.balances.allot(&[], Amount::ZERO).unwrap().outputs
}

#[test]
fn survivors_at_any_two_heights_keep_the_whole_supply() {
    let mut chain = OldChain::new();
    let mut earlier = vec![chain.export(1)];
    chain.add_block(&[&chain.newcomer()], false);
    for height in 2..=13 {
        chain.grow_to(height);
        assert_eq!(chain.state.rewards.is_empty(), height % 4 == 0, "every fourth block closes an epoch");
        for lower in &earlier {
            let outcome = settle(&[lower.clone(), chain.export(0)], &[]).unwrap();
            assert_eq!((outcome.carried.old_height.0, outcome.carried.old_block), (height, chain.state.hash));
            assert_eq!(Amount::checked_sum(coins(&outcome).iter().map(|it| it.amount)), Some(chain.state.supply));
        }
        earlier.push(chain.export(1));
    }
}

#[test]
fn a_payment_is_carried_once_if_a_quorum_voted_for_it_in_the_last_epoch() {
    let mut chain = OldChain::new();
    let [in_block, is_final, prepared, weak, outdated] = [0, 1, 2, 3, 4].map(|number| chain.pay(number, 1 + number));
    let before = chain.export(2).heard(Prepare, &outdated, QUORUM);
    chain.grow_to(4);
    let child = chain.pass_on(&is_final, 2, 9);
    let lower = chain.export(1).heard(Commit, &in_block, QUORUM).heard(Prepare, &prepared, &[1]);
    chain.add_block(&[&in_block], false);
    let higher = chain.export(0).heard(Prepare, &prepared, &[0, 2]).heard(Commit, &weak, &[0, 0, 0, 1, 4]);
    // The parent's votes are gone, but the child's certificate proves it final (F-8).
    let higher = higher.heard(Commit, &is_final, &[]).heard(Prepare, &child, QUORUM);
    let outcome = settle(&[before, lower, higher], &[]).unwrap();
    assert_eq!(outcome.carried.txids, ids(&[&is_final, &child, &prepared]));
    assert_eq!(outcome.fees, Amount(3 * FEE));
    let coins = coins(&outcome);
    for (payee, units) in [(0, 3 * COIN), (1, COIN - FEE), (3, COIN - FEE), (9, COIN - 2 * FEE)] {
        assert!(coins.contains(&coin(&user(payee).public(), units)), "{payee}");
    }
    assert_eq!(coins.iter().map(|it| it.amount.0).sum::<u64>(), chain.state.supply.0 - 3 * FEE);
}

#[test]
fn a_final_payment_beats_the_latest_locked_block_which_beats_a_prepare_certificate_b_11() {
    let chain = OldChain::new();
    let [first, second, other] = [chain.pay(0, 1), chain.pay(0, 2), chain.pay(1, 1)];
    for (one, two) in [(&first, &second), (&second, &first)] {
        let locked = chain.export(0).locked(1, &[one, &other]);
        assert_eq!(carried(&[locked.clone(), chain.export(1).heard(Prepare, two, QUORUM)]), ids(&[one, &other]));
        assert_eq!(carried(&[locked.clone(), chain.export(1).heard(Commit, two, QUORUM)]), ids(&[two, &other]));
        assert_eq!(carried(&[locked.clone(), chain.export(1).locked(2, &[two])]), ids(&[two]));
        let child = chain.pass_on(two, 1, 3);
        let parent = chain.export(1).heard(Commit, two, &[]).heard(Prepare, &child, QUORUM);
        assert_eq!(carried(&[locked, parent]), ids(&[two, &child, &other]));
    }
    let twice = settle(&[chain.export(0).heard(Commit, &first, QUORUM).heard(Commit, &second, QUORUM)], &[]).unwrap();
    assert_eq!((twice.carried.txids.len(), twice.defeated.len()), (1, 1));
}

#[test]
fn a_lock_at_a_height_that_was_decided_otherwise_carries_nothing() {
    let mut chain = OldChain::new();
    let lower = chain.export(1).locked(0, &[&chain.pay(0, 1)]);
    chain.grow_to(1);
    assert_eq!(carried(&[lower, chain.export(0)]), ids(&[]));
}

#[test]
fn a_survivor_that_signs_a_forged_export_is_refused() {
    let mut chain = OldChain::new();
    let at_genesis = chain.export(0);
    chain.grow_to(2);
    let honest = chain.export(0).heard(Prepare, &chain.pay(0, 1), QUORUM).locked(0, &[&chain.pay(1, 1)]);
    let validate = |survivor: &Survivor, forge: &dyn Fn(&mut Export)| {
        let mut forged = survivor.clone();
        forge(&mut forged.export);
        defect(&forged.bytes())
    };
    assert_eq!(validate(&honest, &|_| {}), None);
    for survivor in [&at_genesis, &honest] {
        let mut forgeries = [(); 3].map(|()| survivor.clone());
        forgeries[0].outputs[0].1.output.amount.0 += 1;
        forgeries[1].outputs.pop();
        forgeries[2].outputs.extend(vec![survivor.outputs[0]; 65_536]);
        assert_eq!(forgeries.map(|forged| defect(&forged.bytes())), [Some(Defect::Ledger("unspent outputs")); 3]);
        let enrich = |it: &mut Export| _ = Arc::make_mut(&mut it.state.rewards).insert(Owner([1; 20]), Amount(COIN));
        assert_eq!(validate(survivor, &enrich), Some(Defect::Ledger("rewards or validators")));
    }
    assert_eq!(validate(&honest, &|it| it.headers[1].commit.signatures.truncate(2)), Some(Defect::Unproven));
    assert_eq!(validate(&honest, &|it| it.headers[1].header.utxo_set.0[0] ^= 1), Some(Defect::Unproven));
    assert_eq!(validate(&honest, &|it| it.votes[0].votes[0].0 = Commit), Some(Defect::Vote));
    let forgeries: [&dyn Fn(&mut Export); 5] = [
        &|it| it.locked.as_mut().unwrap().prevotes.truncate(2),
        &|it| it.locked.as_mut().unwrap().round.0 += 1,
        &|it| it.locked.as_mut().unwrap().block.txids.clear(),
        &|it| it.bodies.clear(),
        &|it| it.locked = at_genesis.clone().locked(0, &[]).export.locked,
    ];
    for forge in forgeries {
        assert_eq!(validate(&honest, forge), Some(Defect::Locked));
    }
}

#[test]
fn an_export_that_was_changed_or_cut_is_refused() {
    let bytes = OldChain::new().export(0).bytes();
    for at in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[at] ^= 1;
        assert_eq!(defect(&changed), Some(Defect::Damaged), "{at}");
        assert_eq!(defect(&bytes[..at]), Some(Defect::Damaged), "{at}");
    }
}

#[test]
fn keys_of_a_past_epoch_cannot_pass_off_a_higher_block_t_1() {
    let (mut real, mut forged) = (OldChain::new(), OldChain::new());
    real.add_block(&[&real.newcomer()], false);
    real.grow_to(9);
    for height in [9, 20] {
        forged.grow_to(height);
        assert!(settle(&[forged.export(0)], &[]).is_ok(), "it follows from genesis");
        let refused = settle(&[forged.export(0), real.export(4)], &[]);
        assert!(matches!(refused, Err(RelaunchError::OtherChains(..))), "{refused:?}");
    }
    let mut other = OldChain::new().export(1);
    other.export.genesis.name = "other".into();
    let state = timecoin_protocol::ledger::genesis_state(&other.export.genesis).unwrap();
    (other.export.state, other.outputs) = (state.carried(), other.export.genesis.utxos().collect());
    assert!(matches!(settle(&[other, real.export(4)], &[]), Err(RelaunchError::OtherNetworks(..))));
}

#[test]
fn exports_are_enough_if_the_other_validators_are_no_quorum_v_2() {
    let coverage = |survivors: &[Survivor]| {
        let coverage = settle(survivors, &[]).unwrap().coverage;
        (coverage.is_enough, coverage.percent())
    };
    let mut chain = OldChain::new();
    assert_eq!(coverage(&[chain.export(0), chain.export(0), chain.export(4)]), (false, "25.0".into()));
    assert_eq!(coverage(&[chain.export(0), chain.export(1)]), (true, "50.0".into()));
    chain.add_block(&[&chain.newcomer()], false);
    chain.grow_to(7);
    assert_eq!(coverage(&[chain.export(0), chain.export(1)]), (true, "50.0".into()));
    // If lost validators decided the closing block, the newcomer could go on alone.
    assert_eq!(coverage(&[chain.export(0).locked(0, &[]), chain.export(1)]), (false, "1.9".into()));
}

#[test]
fn receipts_add_payments_that_no_export_has_t_8() {
    let mut chain = OldChain::new();
    let [settled, by_votes, by_block, later, unknown] = [0, 1, 2, 3, 4].map(|number| chain.pay(number, 1));
    chain.grow_to(1);
    let mut receipts = vec![chain.receipt(&settled, QUORUM)];
    chain.add_block(&[&settled], false);
    let survivor = [chain.export(0)];
    let orphan = chain.pass_on(&unknown, 1, 2);
    receipts.extend([chain.receipt(&by_votes, QUORUM), chain.receipt(&orphan, QUORUM)]);
    let weak = settle(&survivor, &[chain.receipt(&by_votes, &[0, 1])]);
    assert!(matches!(weak, Err(RelaunchError::Receipt { .. })), "{weak:?}");
    let block = chain.add_block(&[&by_block], false);
    let path = ReceiptProof::Block(merkle_path(&[block.coinbase.txid(), by_block.txid()], 1).unwrap());
    assert!(settle(&survivor, &[chain.receipt_by(&later, path.clone())]).is_err());
    receipts.push(chain.receipt_by(&by_block, path));
    chain.grow_to(5);
    receipts.push(chain.receipt(&later, QUORUM));
    let outcome = settle(&survivor, &receipts).unwrap();
    assert_eq!(outcome.carried.txids, ids(&[&by_votes, &by_block, &later]));
    assert_eq!(outcome.unapplied, ids(&[&orphan]));
}

#[test]
fn a_receipt_by_keys_of_a_past_epoch_adds_nothing() {
    let (mut real, mut forged) = (OldChain::new(), OldChain::new());
    let payment = real.pay(0, 1);
    real.add_block(&[&real.newcomer()], false);
    real.grow_to(9);
    assert_eq!(settle(&[real.export(4)], &[forged.receipt(&payment, QUORUM)]).unwrap().carried.txids, ids(&[]));
    for height in [9, 20] {
        forged.grow_to(height);
        assert!(settle(&[real.export(4)], &[forged.receipt(&payment, QUORUM)]).is_err());
    }
}

#[test]
fn bonds_come_out_of_their_owners_money_and_dust_is_reported_g_3() {
    const BOND: u64 = BOND_UNITS_MIN;
    let [staying, offender, newcomer, rich] = [validator(0), validator(1), validator(2), user(0)].map(|it| it.public());
    let [owner, offending, richest] = [staying, offender, rich].map(|key| Owner::from(&key));
    let leaving = Output { amount: Amount(BOND + 1), lock: Lock::Unbonding { validator: offender, owner: offending } };
    let outputs = [bond(staying, BOND), bond(staying, BOND), bond(offender, BOND), leaving, coin(&rich, 3 * BOND)];
    let rewards = [(owner, Amount(545)), (richest, Amount(7))].into();
    let mut tally = Tally::new(&std::env::temp_dir(), [offender].into());
    outputs.into_iter().for_each(|output| tally.add(output).unwrap());
    let balances = tally.finish(NetworkKind::Devnet, &rewards).unwrap();
    assert_eq!(balances.burned, Amount(BOND / 5 + 1));

    let declare = |validator, owner, units: Option<u64>| Bond { validator, owner, amount: units.map(Amount) };
    let allotment =
        balances.allot(&[declare(staying, owner, None), declare(newcomer, richest, Some(BOND))], Amount::ZERO).unwrap();
    let added = Output { amount: Amount(BOND), lock: Lock::Bond { validator: newcomer, owner: richest } };
    let mut coins = [coin(&offender, 2 * BOND - BOND / 5), coin(&rich, 2 * BOND + 7)];
    coins.sort_by_key(|coin| *coin.lock.owner());
    assert_eq!(allotment.outputs, [[bond(staying, 2 * BOND), added], coins].concat());
    assert_eq!(allotment.dust.balances.to_vec().unwrap(), [(owner, Amount(545))]);

    let refused = |bonds: &[Bond]| balances.allot(bonds, Amount::ZERO).unwrap_err();
    assert!(matches!(refused(&[declare(newcomer, richest, None)]), RelaunchError::NoBond { .. }));
    assert!(matches!(refused(&[declare(newcomer, owner, None)]), RelaunchError::NoBond { .. }));
    assert!(matches!(refused(&[declare(offender, offending, Some(BOND))]), RelaunchError::Offender(_)));
    let both = [staying, newcomer].map(|key| declare(key, richest, Some(2 * BOND)));
    assert!(matches!(refused(&both), RelaunchError::TooPoor { .. }));
}

#[test]
fn the_name_of_the_new_network_covers_the_old_block_and_the_carried_txids() {
    let chain = OldChain::new();
    let carried = settle(&[chain.export(0).heard(Commit, &chain.pay(0, 1), QUORUM)], &[]).unwrap().carried;
    let genesis = timecoin_testkit::devnet(&carried.name("new"), 4, []);
    assert!(serde_json::from_str::<Carried>(&carried.to_json()).unwrap().is_of(&genesis));
    assert!(!Carried { txids: BTreeSet::new(), ..carried.clone() }.is_of(&genesis));
    assert!(!Carried { old_height: carried.old_height.next(), ..carried.clone() }.is_of(&genesis));
    // The encoding that RELAUNCH.md gives wallets.
    let txid = carried.txids.first().unwrap();
    let bytes = [&carried.old_genesis.0[..], &[0], &carried.old_block.0, &[1], &txid.0].concat();
    assert_eq!(genesis.name, format!("new+{}", hex::encode(&blake3::derive_key("timecoin 1 relaunch", &bytes)[..16])));
}

/// Regression test: the headers before a gap led to validators that had left, and the export failed.
#[test]
fn a_survivor_with_a_gap_exports_after_its_earlier_validators_have_left_d_28() {
    let mut chain = OldChain::new();
    let bond = chain.newcomer();
    chain.add_block(&[&bond], false);
    chain.grow_to(9);
    let input = (OutPoint { txid: bond.txid(), index: 0 }, COIN - FEE);
    let lock = Lock::Unbonding { validator: validator(4).public(), owner: *bond.body.outputs[0].lock.owner() };
    let output = Output { amount: Amount(COIN - 2 * FEE), lock };
    chain.add_block(&[&spend([input], [output], "", &[&validator(4)], &chain.genesis.hash())], false);
    chain.grow_to(21);
    assert_eq!(chain.state.validators.len(), 4);
    let mut survivor = chain.export(0);
    survivor.export.headers.drain(9..20);
    settle(&[survivor], &[]).unwrap();
}

#[test]
fn an_id_is_carried_once_and_is_nobodys_balance_l_14() {
    let mut chain = OldChain::under(timecoin_protocol::rules::RuleSet::IDS);
    let network = chain.genesis.hash();
    let pay = |tag, number| {
        let id = OutPoint::id([tag; 12], &Owner::from(&user(0).public()));
        let inputs = [(id, 0), (timecoin_testkit::genesis_output(&network, number), COIN)];
        spend(inputs, [coin(&user(1).public(), COIN - FEE)], "", &[&user(0)], &network)
    };
    let [in_block, again, won, lost, unnamed] = [pay(1, 0), pay(1, 1), pay(2, 2), pay(2, 3), pay(3, 4)];
    chain.add_block(&[&in_block, &unnamed], false);
    let survivor = chain.export(0).heard(Commit, &won, QUORUM).heard(Prepare, &lost, QUORUM);
    let survivor = survivor.heard(Prepare, &again, QUORUM);

    // The file has such an export as it was first written. It is never rewritten.
    let stored = include_bytes!("../../../../tests/data/ids.export");
    let read = Export::read(&stored[..], "export".as_ref(), |_| Ok(())).unwrap().unwrap();
    assert_eq!(BTreeSet::from_iter(read.bodies.into_keys()), ids(&[&won, &lost, &again]));
    // Variant 6 of the pieces, which 0.7.0 refuses.
    let piece = timecoin_protocol::codec::encode(&(6_u8, &won.body));
    assert!(survivor.bytes().windows(piece.len()).any(|bytes| bytes == piece));

    let outcome = settle(&[survivor], &[]).unwrap();
    assert_eq!(outcome.carried.txids, ids(&[&won]));
    let allotment = outcome.balances.allot(&[], Amount::ZERO).unwrap();
    assert!(allotment.outputs.contains(&coin(&user(1).public(), 3 * (COIN - FEE))));
    assert_eq!(allotment.dust.owners, 0);
}
