//! Tests of light clients on a chain with changing validators (T-1, T-5, T-6).

use crate::ledger::epochs::bonding;
use crate::ledger::support::{BOND, Chain, FEE, VALIDATORS, key, seals, short_epochs, unbonding, validator_key};
use std::sync::Arc;
use timecoin_protocol::block::{BlockPhase, BlockVote, Commit, CommitError, CommitSignature, Header};
use timecoin_protocol::finality::{Certificate, CertificateError};
use timecoin_protocol::hash::{Hash, Txid};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::trust::{SignedHeader, TrustError, TrustedSet, trust_period_ms};
use timecoin_protocol::validator::{Epoch, Round, Validator, ValidatorSet, Weight};

/// A chain from genesis, with the data served to light clients.
pub struct History {
    pub chain: Chain,
    /// The headers, starting at height 1.
    pub headers: Vec<SignedHeader>,
    /// The coinbase of each block.
    pub coinbases: Vec<Txid>,
}

impl History {
    fn new() -> Self {
        Self { chain: short_epochs(), headers: Vec::new(), coinbases: Vec::new() }
    }

    /// Adds one epoch, whose first block has these transactions.
    pub fn epoch(&mut self, transactions: &[Transaction]) {
        let ended = self.chain.state.epoch;
        let mut transactions = transactions;
        while self.chain.state.epoch == ended {
            if self.chain.state.is_sealing(&self.chain.genesis.params) {
                self.chain.seals = seals(&self.chain, &[]);
            }
            let signers = Arc::clone(&self.chain.state.validators);
            let (block, delta) = self.chain.build(transactions);
            self.chain.advance(&delta);
            self.coinbases.push(delta.coinbase);
            let next = Arc::clone(&self.chain.state.validators);
            self.headers.push(sign(&self.chain, block.header, &signers, next, &all_keys()));
            transactions = &[];
        }
        self.chain.seals.clear();
    }

    /// Returns the validators of genesis, as a client trusts them at first.
    pub fn genesis(&self) -> TrustedSet {
        TrustedSet::of_genesis(&self.chain.genesis)
    }

    pub fn at(&self, height: usize) -> &SignedHeader {
        &self.headers[height - 1]
    }

    /// Follows a header at the time of its block, so that only `trusted` can have expired.
    fn follow(&self, trusted: &TrustedSet, signed: &SignedHeader) -> Result<TrustedSet, TrustError> {
        self.follow_at(trusted, signed, trusted.time_ms)
    }

    fn follow_at(&self, trusted: &TrustedSet, signed: &SignedHeader, now_ms: u64) -> Result<TrustedSet, TrustError> {
        trusted.follow(signed, &self.chain.genesis.hash(), &self.chain.genesis.params, Some(now_ms))
    }
}

fn all_keys() -> Vec<SecretKey> {
    (0..=VALIDATORS).map(validator_key).collect()
}

/// Returns the header with precommits by the members of `signers` whose keys are given.
fn sign(
    chain: &Chain,
    header: Header,
    signers: &ValidatorSet,
    next_validators: Arc<ValidatorSet>,
    keys: &[SecretKey],
) -> SignedHeader {
    let (height, block, genesis) = (header.height, header.hash(), chain.genesis.hash());
    let mut signatures: Vec<CommitSignature> = keys
        .iter()
        .filter_map(|key| {
            let validator = signers.index_of(&key.public())?;
            let phase = BlockPhase::Precommit;
            let vote = BlockVote::sign(header.epoch, height, Round(0), phase, Some(block), key, &genesis);
            Some(CommitSignature { validator, signature: vote.signature })
        })
        .collect();
    signatures.sort_by_key(|entry| entry.validator);
    SignedHeader { header, commit: Commit { height, round: Round(0), block, signatures }, next_validators }
}

/// Withdraws the bond of genesis validator `n`, which holds `n + 1` sixths of the weight.
fn leave(chain: &Chain, n: u8) -> Transaction {
    let output = unbonding(100 + n, n, BOND * (u64::from(n) + 1) - FEE);
    chain.sign(&[chain.bond(n)], &[output], &[&key(100 + n)])
}

/// Returns three epochs. From the third on, the `leavers` are gone and a new validator has joined.
pub fn changing(leavers: &[u8]) -> History {
    let mut history = History::new();
    let mut transactions: Vec<_> = leavers.iter().map(|n| leave(&history.chain, *n)).collect();
    transactions.push(bonding(&history.chain));
    history.epoch(&transactions);
    history.epoch(&[]);
    history.epoch(&[]);
    history
}

#[test]
fn each_header_leads_to_the_validators_of_the_next_height_t_5() {
    let history = changing(&[0]);
    let mut trusted = history.genesis();
    for signed in &history.headers {
        trusted = history.follow(&trusted, signed).unwrap();
        assert_eq!(trusted.validators, signed.next_validators);
    }
    assert_eq!(trusted, TrustedSet::after(&history.chain.state));
}

#[test]
fn one_step_leads_over_epochs_while_more_than_a_third_still_votes_t_5() {
    let history = changing(&[2]); // half of the weight
    let trusted = history.follow(&history.genesis(), history.at(9)).unwrap();
    assert_eq!(trusted.epoch, Epoch(2));
    assert!(trusted.validators.index_of(&validator_key(VALIDATORS).public()).is_some());
    assert!(trusted.validators.index_of(&validator_key(2).public()).is_none());

    // Without a clock, keys of any age could have signed: half of the weight is not enough then.
    let (genesis, chain) = (history.genesis(), &history.chain.genesis);
    let at_any_age = genesis.follow(history.at(9), &chain.hash(), &chain.params, None);
    let too_few = TrustError::TooFewTrusted { found: Weight(3 * BOND), total: Weight(6 * BOND) };
    assert_eq!(at_any_age, Err(too_few));
}

#[test]
fn exactly_a_third_of_the_trusted_weight_vouches_for_nothing_t_5() {
    let history = changing(&[0, 2]);
    let genesis = history.genesis();
    let too_few = TrustError::TooFewTrusted { found: Weight(2 * BOND), total: Weight(6 * BOND) };
    assert_eq!(history.follow(&genesis, history.at(9)), Err(too_few));
    // An intermediate header and the one that closes its epoch bridge the gap.
    let between = history.follow(&genesis, history.at(5)).unwrap();
    let closed = history.follow(&between, history.at(8)).unwrap();
    assert_eq!(closed.epoch, Epoch(2));
    assert!(history.follow(&closed, history.at(9)).is_ok());
}

/// A non-validator names an arbitrary set that includes trusted validators.
#[test]
fn validators_that_are_named_and_did_not_sign_vouch_for_nothing_t_5() {
    let history = changing(&[]);
    let genesis = history.genesis();
    let liar = SecretKey::from_seed(&[0x77; 32]);
    let mut members = genesis.validators.members().to_vec();
    members.push(Validator { key: liar.public(), weight: Weight(100 * BOND), payout: members[0].payout });
    let forged = Arc::new(ValidatorSet::new(members));
    let header = Header { next_validators: forged.hash(), ..history.at(9).header.clone() };
    let signed = sign(&history.chain, header, &forged, Arc::clone(&forged), &[liar]);
    let nobody = TrustError::TooFewTrusted { found: Weight(0), total: Weight(6 * BOND) };
    assert_eq!(history.follow(&genesis, &signed), Err(nobody));
}

#[test]
fn the_trusted_epoch_needs_a_quorum_of_the_trusted_set_t_5() {
    let history = changing(&[]);
    let genesis = history.genesis();
    let SignedHeader { header, next_validators, .. } = history.at(4).clone();
    // Weights of 1 and 3 of 6 are exactly two thirds.
    let keys = [validator_key(0), validator_key(2)];
    let signed = sign(&history.chain, header, &genesis.validators, next_validators, &keys);
    let error = history.follow(&genesis, &signed).unwrap_err();
    assert!(matches!(error, TrustError::Commit(CommitError::NoQuorum { .. })), "{error:?}");
}

/// A closing header names the next epoch's validators, not its signers. Old validators could claim
/// any set as theirs.
#[test]
fn a_closing_header_of_a_later_epoch_is_refused_t_5() {
    let history = changing(&[]);
    let closing = history.at(8);
    assert_ne!(closing.header.closing, Hash([0; 32]));
    assert_eq!(history.follow(&history.genesis(), closing), Err(TrustError::ClosesLaterEpoch));
}

#[test]
fn parts_that_do_not_belong_together_are_refused_t_5() {
    let history = changing(&[0]);
    let genesis = history.genesis();
    let with = |change: fn(&mut SignedHeader, &History)| {
        let mut signed = history.at(2).clone();
        change(&mut signed, &history);
        history.follow(&genesis, &signed)
    };
    assert_eq!(with(|signed, history| signed.commit = history.at(3).commit.clone()), Err(TrustError::OtherBlock));
    assert_eq!(with(|signed, _| signed.header.time_ms += 1), Err(TrustError::OtherBlock));
    let other = with(|signed, history| signed.next_validators = Arc::clone(&history.at(9).next_validators));
    assert_eq!(other, Err(TrustError::OtherValidators));
    let unsigned = with(|signed, _| signed.commit.signatures[0].signature.0[0] ^= 1);
    assert_eq!(unsigned, Err(TrustError::Commit(CommitError::Signature(0))));
}

#[test]
fn nothing_leads_back_t_5() {
    let history = changing(&[]);
    let trusted = history.follow(&history.genesis(), history.at(6)).unwrap();
    for height in [2, 6] {
        assert_eq!(history.follow(&trusted, history.at(height)), Err(TrustError::NotNewer));
    }
}

#[test]
fn an_old_set_vouches_for_nothing_t_1() {
    let history = changing(&[]);
    let genesis = history.genesis();
    let period_ms = trust_period_ms(&history.chain.genesis.params);
    assert_eq!(period_ms, 4_000, "12 blocks of unbonding, less two epochs of 4");
    assert!(history.follow_at(&genesis, history.at(1), genesis.time_ms + period_ms).is_ok());
    let late = history.follow_at(&genesis, history.at(1), genesis.time_ms + period_ms + 1);
    assert_eq!(late, Err(TrustError::Expired));
}

#[test]
fn a_certificate_counts_while_the_validators_of_its_epoch_are_trusted_t_6() {
    let history = changing(&[]);
    let (genesis, params) = (history.chain.genesis.hash(), &history.chain.genesis.params);
    let trusted = history.genesis();
    let validate = |epoch, age_ms| {
        let certificate = Certificate { epoch: Epoch(epoch), txid: Txid([1; 32]), votes: Vec::new() };
        trusted.check_certificate(&certificate, &genesis, params, Some(trusted.time_ms + age_ms)).unwrap_err()
    };
    assert!(
        matches!(validate(0, 4_000), TrustError::Certificate(CertificateError::NoQuorum { .. })),
        "it is looked at"
    );
    assert_eq!(validate(0, 4_001), TrustError::Expired);
    assert_eq!(validate(1, 0), TrustError::OtherEpoch);
}
