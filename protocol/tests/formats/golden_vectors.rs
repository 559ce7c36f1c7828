//! Checks every encoding and hash against `tests/vectors/*.json`, which other implementations can
//! use too. Covers H-1, H-2, H-3, K-1, B-1, B-2, F-2, and the messages of S-1 and N-2…N-7.
//!
//! A difference means that two versions are incompatible. Existing vectors never change; this adds
//! new ones:
//!
//! ```text
//! TIMECOIN_WRITE_VECTORS=1 cargo test --workspace --test protocol formats::
//! ```

use crate::formats::samples::{GENESIS, block, bonding, commit, key, owner, payment, samples, validators, vote_batch};
use serde_json::{Map, Value, json};
use std::path::PathBuf;
use timecoin_protocol::address::{NetworkKind, address_text, parse_address};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::hash::Domain;
use timecoin_protocol::hash::{Txid, merkle_path, merkle_root, signing_digest};
use timecoin_protocol::keys::{Signed, verify};
use timecoin_protocol::rules::Rules;
use timecoin_protocol::transaction::spend_digest;
use timecoin_protocol::validator::{Height, ProposerSchedule, Round};

/// Compares with the file. New vectors are added to it if the environment says so; existing ones
/// are never rewritten.
pub fn check_against(file: &str, found: &Map<String, Value>) {
    let path: PathBuf = [env!("CARGO_MANIFEST_DIR"), "tests", "vectors", file].iter().collect();
    let text = std::fs::read_to_string(&path).unwrap_or_else(|_| "{}".to_owned());
    let mut expected: Map<String, Value> = serde_json::from_str(&text).unwrap();
    if std::env::var_os("TIMECOIN_WRITE_VECTORS").is_some() && found.len() > expected.len() {
        expected = found.clone().into_iter().chain(expected).collect();
        std::fs::write(&path, serde_json::to_string_pretty(&expected).unwrap() + "\n").unwrap();
    }
    for (name, value) in found {
        assert_eq!(expected.get(name), Some(value), "{name} in {file}");
    }
    assert_eq!(expected.len(), found.len(), "{file} names what is no longer there");
}

#[test]
fn encodings_are_those_of_the_vectors_w_1() {
    let mut found = Map::new();
    for sample in samples() {
        assert_eq!((sample.reencode)(&sample.bytes).as_ref(), Ok(&sample.bytes), "{} round trips", sample.name);
        assert!(found.insert(sample.name.into(), hex::encode(&sample.bytes).into()).is_none(), "{}", sample.name);
    }
    check_against("encodings.json", &found);
}

#[test]
fn hashes_are_those_of_the_vectors_h_1() {
    let hash = block().header.hash();
    let body = payment().body.clone();
    let mut found = Map::new();
    let mut put = |name: &str, value: String| found.insert(name.into(), value.into());
    put("genesis hash of all", GENESIS.to_string());
    put("txid: payment", payment().txid().to_string());
    put("txid: bond", bonding().txid().to_string());
    put("spend digest: payment", hex::encode(spend_digest(&body.txid(), &GENESIS)));
    put("block hash", hash.to_string());
    put("commit hash", commit(hash).hash().to_string());
    put("closing hash", crate::formats::samples::closing().0.hash().to_string());
    put("seal list hash", crate::formats::samples::seal(&key(11)).list().to_string());
    put("validator set hash", validators().hash().to_string());
    put("state hash", crate::formats::samples::carried_state().hash().to_string());
    put(
        "signing digest of the number 1 as a proposal",
        hex::encode(signing_digest(Domain::Proposal, &GENESIS, &1_u64)),
    );
    check_against("hashes.json", &found);
}

#[test]
fn merkle_trees_are_those_of_the_vectors_h_3() {
    let txids: Vec<Txid> = (1..=9).map(|byte| Txid([byte; 32])).collect();
    let mut found = Map::new();
    for count in 0..=txids.len() {
        found.insert(format!("root of {count}"), merkle_root(&txids[..count]).to_string().into());
    }
    for index in [0, 5, 8] {
        let path = serde_json::to_value(merkle_path(&txids, index).unwrap()).unwrap();
        found.insert(format!("path of {index} among 9"), path);
    }
    check_against("merkle.json", &found);
}

#[test]
fn keys_and_addresses_are_those_of_the_vectors_a_1() {
    let mut found = Map::new();
    for index in [1, 2, 11] {
        let mut entry = json!({ "public key": key(index).public(), "owner": owner(index) });
        entry["signature of 32 bytes 05"] = key(index).sign(&[5; 32]).to_string().into();
        let networks =
            [("Mainnet", NetworkKind::Mainnet), ("Testnet", NetworkKind::Testnet), ("Devnet", NetworkKind::Devnet)];
        for (name, network) in networks {
            let text = address_text(&owner(index), network);
            assert_eq!(parse_address(&text, network), Ok(owner(index)));
            entry[name] = text.into();
        }
        found.insert(format!("seed of 32 bytes {index:02x}"), entry);
    }
    check_against("keys.json", &found);
}

/// Lists each message's signer and digest, to help locate errors in signed bytes.
#[test]
fn signed_digests_are_those_of_the_vectors_k_1() {
    let mut found = Map::new();
    let mut put = |name: &str, signed: &dyn Signed| {
        let mut checks = Vec::new();
        signed.signature_checks(&GENESIS, &mut checks);
        let entry = |check: &timecoin_protocol::keys::SignatureCheck| {
            assert!(verify(check), "{name}");
            json!({ "key": check.key, "digest": hex::encode(check.digest), "signature": check.signature })
        };
        found.insert(name.into(), checks.iter().map(entry).collect());
    };
    put("Transaction: payment", &payment());
    put("VoteBatch: prepare", &vote_batch(Phase::Prepare, &key(11)));
    put("VoteBatch: commit", &vote_batch(Phase::Commit, &key(12)));
    put("VoteBatch: both phases", &crate::formats::samples::mixed_vote_batch());
    put("Announcement", &crate::formats::samples::announcement());
    put("BlockVote: prevote nil", &crate::formats::samples::nil_prevote());
    put("BlockVote: precommit", &crate::formats::samples::precommit());
    put("Seal", &crate::formats::samples::seal(&key(11)));
    for (name, evidence) in ["prevotes", "precommits", "proposals", "prepare votes", "commit votes", "seals"]
        .iter()
        .zip(crate::formats::samples::evidence())
    {
        put(&format!("Evidence: {name}"), &evidence);
    }
    put("Proposal: first", &crate::formats::samples::proposal(0, None));
    put("Proposal: again", &crate::formats::samples::proposal(3, Some(Round(1))));
    check_against("signatures.json", &found);
}

#[test]
fn proposers_are_those_of_the_vectors_v_3() {
    let set = validators();
    let mut found = Map::new();
    for height in [1, 2, 3, 4, 5, 6, 7, 8, 1_000_000] {
        let turns = ProposerSchedule { seed: GENESIS.as_block(), height: Height(height) };
        let position = |round| set.index_of(&set.proposer(turns, Round(round)).unwrap().key).unwrap();
        let positions: Vec<u16> = (0..5).map(position).collect();
        found.insert(format!("height {height}, rounds 0 to 4"), json!(positions));
    }
    check_against("proposers.json", &found);
}

/// The sample proofs are valid, so the vectors can be used to test a verifier.
#[test]
fn the_samples_are_valid_proofs() {
    let validators = validators();
    let block = crate::formats::samples::block();
    let commit = block.parent_commit.as_ref().unwrap();
    assert_eq!(commit.verify(block.header.epoch, &validators, &GENESIS), Ok(()));
    assert_eq!(crate::formats::samples::certificate().verify(&validators, &GENESIS), Ok(()));
    assert!(crate::formats::samples::compact_block().matches_header());
    let closing = crate::formats::samples::closing().0;
    assert_eq!(closing.verify_except(block.header.epoch, &validators, &GENESIS, |_| false), Ok(()));
}

/// Released programs depend on each vector, so a digest of each is kept apart from it.
#[test]
fn vectors_are_added_and_never_rewritten_u_2() {
    let mut digests = Map::new();
    for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors")).unwrap() {
        let path = entry.unwrap().path();
        let (file, text) = (path.file_name().unwrap().to_str().unwrap(), std::fs::read_to_string(&path).unwrap());
        let whole = |_| Map::from_iter([(String::new(), json!(text))]);
        for (name, value) in serde_json::from_str(&text).unwrap_or_else(whole).iter().filter(|_| file != "digests.json")
        {
            digests.insert(format!("{file}/{name}"), json!(blake3::hash(value.to_string().as_bytes()).to_hex()[..16]));
        }
    }
    check_against("digests.json", &digests);
}

/// The fingerprint of each released set is fixed (U-1).
#[test]
fn released_rule_sets_are_never_edited_u_1() {
    let genesis = timecoin_testkit::devnet("rules", 60, []);
    let describe = |rules: Rules| {
        let dates =
            [NetworkKind::Devnet, NetworkKind::Testnet, NetworkKind::Mainnet].map(|kind| rules.set.first_date_ms(kind));
        assert!(!dates.contains(&u64::MAX), "rule set {} needs dates of its own", rules.set);
        (
            rules.set.to_string(),
            json!({"fingerprint": format!("{:016x}", rules.fingerprint()), "first_dates_ms": dates}),
        )
    };
    check_against("rules.json", &(1..).map_while(|number| Rules::of(number, &genesis)).map(describe).collect());
}
