//! Valid and invalid certificates (F-5) in `tests/vectors/certificates.json`, for testing wallets
//! and explorers in other languages.

use crate::formats::golden_vectors::check_against;
use crate::formats::samples::{BYTES_MAX, GENESIS, payment, validator_keys, validators};
use serde_json::{Map, Value, json};
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::finality::{Certificate, Phase, VoteBatch};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::validator::{Epoch, ValidatorSet};

/// Returns a certificate for [`payment`] from the validators at `positions`.
fn certificate(phase: Phase, epoch: Epoch, positions: &[usize]) -> Certificate {
    let txid = payment().txid();
    let vote = |at: &usize| {
        let txids = vec![Txid([0xd1; 32]), txid];
        VoteBatch::sign(epoch, phase.votes(&txids), &validator_keys()[*at], &GENESIS).cut_out(phase, &txid).unwrap()
    };
    Certificate { epoch, txid, votes: positions.iter().map(vote).collect() }
}

/// Regression test: certificates used to carry a phase, so a quorum of Prepare votes was accepted
/// as proof.
#[test]
fn certificates_are_judged_as_the_vectors_say_f_5() {
    let (commit, epoch) = (Phase::Commit, Epoch(1));
    // Weights are 1,000 to 4,000 TIME; a quorum is more than 6,666.
    let mut of_another_epoch = certificate(commit, Epoch(2), &[0, 1, 2, 3]);
    of_another_epoch.epoch = epoch;
    let cases = [
        ("valid: Commit votes of a quorum", certificate(commit, epoch, &[1, 2, 3])),
        ("invalid: Prepare votes of everybody", certificate(Phase::Prepare, epoch, &[0, 1, 2, 3])),
        ("invalid: Commit votes of another epoch", of_another_epoch),
        ("invalid: Commit votes short of a quorum", certificate(commit, epoch, &[0, 1, 2])),
    ];
    let mut found = Map::new();
    found.insert("genesis hash".into(), GENESIS.to_string().into());
    found.insert("validators of epoch 1".into(), hex::encode(encode(&validators())).into());
    let shown = |certificate: &Certificate| json!({"bytes": hex::encode(encode(certificate)), "json": certificate});
    found.extend(cases.iter().map(|(name, certificate)| ((*name).to_owned(), shown(certificate))));
    check_against("certificates.json", &found);

    // From here on, use only the data in the file.
    let bytes = |value: &Value| hex::decode(value.as_str().unwrap()).unwrap();
    let set: ValidatorSet = decode(&bytes(&found["validators of epoch 1"]), BYTES_MAX).unwrap();
    for (name, _) in &cases {
        let certificate: Certificate = decode(&bytes(&found[*name]["bytes"]), BYTES_MAX).unwrap();
        assert_eq!(serde_json::from_value::<Certificate>(found[*name]["json"].clone()).unwrap(), certificate);
        assert_eq!(certificate.verify(&set, &GENESIS).is_ok(), name.starts_with("valid"), "{name}");
    }
}
