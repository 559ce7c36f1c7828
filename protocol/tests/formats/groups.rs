//! Group keys and their entries (`SPEC.md` K-5, K-6), with the vectors in `groups.json`.

use crate::formats::golden_vectors::check_against;
use crate::formats::samples::{GENESIS, key, payment};
use curve25519_dalek::Scalar;
use curve25519_dalek::constants::{ED25519_BASEPOINT_POINT, EIGHT_TORSION};
use curve25519_dalek::edwards::CompressedEdwardsY;
use proptest::prelude::*;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng;
use serde_json::{Map, json};
use sha2::{Digest, Sha512};
use timecoin_protocol::bounds::TRANSACTION_BYTES_MAX;
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::group::{ABSENT, Entry, Group, MEMBERS_MAX, Threshold, member_digest, slot_count};
use timecoin_protocol::keys::{PublicKey, Signature, SignatureCheck, Signed, verify, verify_batch};
use timecoin_protocol::transaction::{Transaction, TransactionBody, spend_digest};
use timecoin_testkit::Team;

const SECRET: u8 = 7;

fn checks(transaction: &Transaction) -> Vec<SignatureCheck> {
    let mut checks = Vec::new();
    transaction.signature_checks(&GENESIS, &mut checks);
    checks
}

/// Returns whether the signatures are valid, on which single and batch checks must agree (K-3).
fn is_signed(transaction: &Transaction) -> bool {
    let mut batch = checks(transaction);
    let alone = batch.iter().all(verify);
    batch.extend(checks(&payment()));
    assert_eq!(verify_batch(&batch, &mut ChaCha20Rng::seed_from_u64(1)), alone);
    alone
}

fn signed_by(team: &Team, who: &[usize]) -> Transaction {
    team.sign(&payment().body, who, &GENESIS)
}

fn changed(transaction: &Transaction, change: impl FnOnce(&mut Vec<Signature>)) -> Transaction {
    let mut slots = transaction.signatures.clone();
    change(&mut slots);
    Transaction::new(transaction.body.clone(), slots)
}

/// Returns the key of K-5 for any list of members, as a program without our checks would compute it.
fn unchecked_key(need: u8, members: &[PublicKey]) -> PublicKey {
    let numbers = [need, members.len() as u8];
    let hashed: Vec<u8> = numbers.into_iter().chain(members.iter().flat_map(|member| member.0)).collect();
    let hash = blake3::derive_key("timecoin 1 group", &hashed);
    PublicKey([&b"timegrp1"[..], &numbers, &hash[..22]].concat().try_into().unwrap())
}

/// Returns a payment of a group of 2 of these 2 members. Every single signature passes K-2.
fn of_unchecked_pair(members: [PublicKey; 2]) -> Transaction {
    let body = TransactionBody { signers: vec![unchecked_key(2, &members)], ..payment().body.clone() };
    let digest = member_digest(&spend_digest(&body.txid(), &GENESIS), &body.signers[0]);
    // The identity as R, with s = 0, is a signature of every key of small order.
    let forged = Signature(std::array::from_fn(|at| u8::from(at == 0)));
    let sign = |member: PublicKey| {
        let signature =
            [key(1), key(2)].iter().find(|key| key.public() == member).map_or(forged, |key| key.sign(&digest));
        assert!(verify(&SignatureCheck { key: member, digest, signature }));
        signature
    };
    let pair = Signature([members[0].0, members[1].0].concat().try_into().unwrap());
    Transaction::new(body, vec![pair, sign(members[0]), sign(members[1])])
}

/// Returns a payment of a group of 1 of 2, signed by `member`, whose scalar is [`SECRET`]. The slot of `absent` is empty.
fn of_one_signer(member: PublicKey, absent: PublicKey) -> Transaction {
    let mut members = [member, absent];
    members.sort();
    let body = TransactionBody { signers: vec![unchecked_key(1, &members)], ..payment().body.clone() };
    let digest = member_digest(&spend_digest(&body.txid(), &GENESIS), &body.signers[0]);
    // This signs by hand, since no seed gives a key of mixed order.
    let (secret, nonce) = (Scalar::from(SECRET), Scalar::from(11_u8));
    let r = (ED25519_BASEPOINT_POINT * nonce).compress().0;
    let k = Scalar::from_bytes_mod_order_wide(&Sha512::digest([r, member.0, digest].concat()).into());
    let signature = Signature([r, (nonce + k * secret).to_bytes()].concat().try_into().unwrap());
    let pair = Signature([members[0].0, members[1].0].concat().try_into().unwrap());
    let slots = members.map(|key| if key == member { signature } else { ABSENT });
    Transaction::new(body, vec![pair, slots[0], slots[1]])
}

#[test]
fn good_and_bad_entries_are_those_of_the_vectors_k_5_k_6() {
    let team = Team::new(2, 3);
    let good = signed_by(&team, &[0, 2]);
    let digest = spend_digest(&good.txid(), &GENESIS);
    let [low, high] = {
        let mut keys = [key(1).public(), key(2).public()];
        keys.sort();
        keys
    };
    let other_members = Team::new(2, 4).entry(&digest, &[0, 1]).slots()[..5].to_vec();
    let of_laxer_group = Team::new(1, 3).entry(&digest, &[0]).slots()[2];
    let point = ED25519_BASEPOINT_POINT * Scalar::from(SECRET);
    let [of_prime_order, of_mixed_order] = [point, point + EIGHT_TORSION[1]].map(|point| PublicKey(point.compress().0));
    let no_point =
        (2..).map(|byte| [byte; 32]).find(|bytes| CompressedEdwardsY(*bytes).decompress().is_none()).unwrap();
    let cases = [
        ("valid: an absent member that is no point", of_one_signer(of_prime_order, PublicKey(no_point))),
        ("valid: a member of mixed order", of_one_signer(of_mixed_order, low)),
        ("valid: 2 of 3", good.clone()),
        ("valid: 3 of 3 where 2 suffice", signed_by(&team, &[0, 1, 2])),
        ("valid: 1 of 2", signed_by(&Team::new(1, 2), &[1])),
        ("valid: 2 of 2", of_unchecked_pair([low, high])),
        ("invalid: too few signatures", signed_by(&team, &[1])),
        ("invalid: one signature in two slots", changed(&good, |slots| slots[4] = slots[2])),
        ("invalid: a damaged surplus signature", changed(&good, |slots| slots[3] = slots[2])),
        ("invalid: a signature of the spend digest", changed(&good, |slots| slots[2] = team.keys[0].sign(&digest))),
        ("invalid: a signature for another group", changed(&good, |slots| slots[2] = of_laxer_group)),
        ("invalid: padding that is not zero", changed(&good, |slots| slots[1].0[63] = 1)),
        ("invalid: other members", changed(&good, |slots| *slots = other_members)),
        ("invalid: the short list", changed(&good, |slots| *slots = vec![ABSENT])),
        ("invalid: the short list with a member's signature", changed(&good, |slots| *slots = vec![slots[2]])),
        ("invalid: members that descend", of_unchecked_pair([high, low])),
        ("invalid: a repeated member", of_unchecked_pair([low, low])),
        ("invalid: a member of small order", of_unchecked_pair([PublicKey([0; 32]), low])),
    ];
    let mut found = Map::new();
    found.insert("genesis hash".into(), json!(GENESIS));
    found.insert("group of 2 of 3".into(), json!({"members": team.group.members(), "key": team.key()}));
    assert_eq!(team.key(), unchecked_key(2, team.group.members()));
    for (name, transaction) in cases {
        let bytes = encode(&transaction);
        let decoded: Transaction = decode(&bytes, TRANSACTION_BYTES_MAX).unwrap();
        assert_eq!(is_signed(&decoded), name.starts_with("valid"), "{name}");
        found.insert(name.into(), hex::encode(bytes).into());
    }
    check_against("groups.json", &found);
}

#[test]
fn exactly_the_subsets_that_reach_the_threshold_can_sign_and_all_have_one_size_k_6() {
    for (need, members) in (2..=4).flat_map(|members| (1..=members).map(move |need| (need, members))) {
        let team = Team::new(need, members);
        let blank = signed_by(&team, &[]);
        for subset in 0..1 << members {
            let who: Vec<usize> = (0..members).filter(|member| subset & (1 << member) != 0).collect();
            let transaction = signed_by(&team, &who);
            assert_eq!(is_signed(&transaction), who.len() >= need, "{need} of {members}: {who:?}");
            assert_eq!((transaction.txid(), transaction.encoded_len()), (blank.txid(), blank.encoded_len()));
        }
    }
}

#[test]
fn a_list_of_another_length_neither_decodes_nor_passes_for_signed_l_1() {
    let good = signed_by(&Team::new(2, 3), &[0, 1]);
    for (transaction, lengths) in [(good, &[0, 2, 3, 4, 6, 10][..]), (payment(), &[0, 1, 3, 5])] {
        for length in lengths {
            let other = changed(&transaction, |slots| slots.resize(*length, ABSENT));
            assert!(decode::<Transaction>(&encode(&other), TRANSACTION_BYTES_MAX).is_err(), "{length}");
            assert!(!is_signed(&other), "{length}");
        }
    }
}

#[test]
fn numbers_out_of_range_make_an_ordinary_key_k_5() {
    for (need, members) in (0..=18).flat_map(|need| (0..=18).map(move |members| (need, members))) {
        let key = unchecked_key(need, &vec![key(1).public(); members]);
        let is_group = (1..=members).contains(&need.into()) && (2..=16).contains(&members);
        assert_eq!(Threshold::of(&key).is_some(), is_group, "{need} of {members}");
        assert_eq!(slot_count(&key) > 1, is_group);
    }
    assert_eq!(Group::new(1, vec![key(1).public()]), None);
}

/// Quotas and fees count bytes, and were chosen for 96 bytes per check.
#[test]
fn an_entry_takes_more_bytes_for_each_check_than_an_ordinary_signer_k_6() {
    for members in 2..=MEMBERS_MAX {
        let team = Team::new(1, members);
        let all = signed_by(&team, &Vec::from_iter(0..members));
        assert_eq!(checks(&all).len(), members);
        assert!(32 + 64 * all.signatures.len() > 96 * members);
        assert_eq!(checks(&changed(&all, |slots| slots[0].0[0] ^= 1)).len(), 1, "a malformed entry");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn beside_other_signers_no_changed_bit_of_an_entry_passes_k_6(members in 2_usize..6, bit: prop::sample::Index) {
        let [first, second] = [Team::new(1, members), Team::new(2, members)];
        let signers = vec![key(1).public(), first.key(), second.key(), key(2).public()];
        let body = TransactionBody { signers, ..payment().body.clone() };
        let digest = spend_digest(&body.txid(), &GENESIS);
        let entries = [first.entry(&digest, &[1]), second.entry(&digest, &[0, 1])];
        let slots = [vec![key(1).sign(&digest)], entries[0].slots(), entries[1].slots(), vec![key(2).sign(&digest)]];
        let transaction = Transaction::new(body, slots.concat());
        prop_assert!(is_signed(&transaction));
        prop_assert_eq!(transaction.entries().collect::<Vec<Entry>>(), entries);

        let bit = bit.index(512 * transaction.signatures.len());
        let damaged = changed(&transaction, |slots| slots[bit / 512].0[bit / 8 % 64] ^= 1 << (bit % 8));
        prop_assert!(!is_signed(&damaged));
    }
}
