//! Tests of the search for paths, in a long chain whose headers are made on demand.

use super::*;
use std::cell::Cell;
use timecoin_protocol::block::{CommitSignature, Header};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::keys::{PublicKey, Signature};
use timecoin_protocol::validator::{Epoch, Round, ValidatorIndex};
use timecoin_testkit::{bond, devnet, header};

/// Blocks after which the oldest of seven validators is replaced. So a set vouches for two changes, and not for three.
const TERM_BLOCKS: u64 = 100_000;

fn set_at(height: u64) -> TrustedSet {
    let oldest = u8::try_from(height / TERM_BLOCKS).unwrap();
    let bonds = (oldest..oldest + 7).map(|number| bond(PublicKey([number; 32]), BOND_UNITS_MIN));
    TrustedSet { time_ms: 0, ..TrustedSet::of_genesis(&devnet("long", 600, bonds)) }
}

fn commit(round: u32, signers: impl IntoIterator<Item = ValidatorIndex>) -> Commit {
    let signatures = signers.into_iter().map(|validator| CommitSignature { validator, signature: Signature([0; 64]) });
    Commit { height: Height(1), round: Round(round), block: BlockHash([0; 32]), signatures: signatures.collect() }
}

/// Returns the path from genesis, and the number of blocks that were read for it.
fn search(skips: &Skips, height: u64, stored: &[SignedHeader]) -> (Vec<SignedHeader>, u64) {
    let reads = Cell::new(0);
    let header_at = |height: Height| {
        assert!(stored.last().is_none_or(|first| first.header.height <= height), "block {height} is pruned");
        reads.set(reads.get() + 1);
        let next_validators = set_at(height.0).validators;
        let header = Header {
            epoch: Epoch(height.0 / 500),
            time_ms: height.0,
            next_validators: next_validators.hash(),
            ..header(BlockHash([0; 32]), height)
        };
        Ok(SignedHeader { commit: Commit { height, block: header.hash(), ..commit(0, 0..7) }, header, next_validators })
    };
    let path = skips.search(set_at(0), Height(height), stored, &header_at).unwrap();
    let end = path.iter().try_fold(set_at(0), |set, signed| set.can_skip_to(signed).then(|| signed.names()));
    assert_eq!(end.map(|set| set.height), Some(Height(height)));
    (path, reads.get())
}

/// Regression test: every midpoint of the search stayed in the path, and each receipt repeated the search.
#[test]
fn a_path_has_the_fewest_links_and_is_searched_once_t_5() {
    let skips = Skips::default();
    let (path, reads) = search(&skips, 40 * TERM_BLOCKS, &[]);
    assert_eq!(path.len(), 20);
    assert!(reads > 500);
    for (height, links) in [(40 * TERM_BLOCKS + 1, 20), (12 * TERM_BLOCKS, 6), (5, 1)] {
        let (path, reads) = search(&skips, height, &[]);
        assert_eq!(path.len(), links);
        assert!(reads <= 2, "{reads} reads for block {height}");
    }
}

#[test]
fn a_path_that_grows_with_the_chain_is_as_short_as_a_new_one_t_5() {
    let skips = Skips::default();
    for height in (1..20 * TERM_BLOCKS).step_by(61_111) {
        assert_eq!(search(&skips, height, &[]).0.len(), search(&Skips::default(), height, &[]).0.len());
    }
}

#[test]
fn a_cached_skip_into_pruned_blocks_is_not_taken_d_24() {
    let skips = Skips::default();
    let short = search(&skips, 5, &[]).0.remove(0);
    let (stored, _) = search(&Skips::default(), 9 * TERM_BLOCKS, &[]);
    skips.insert(&set_at(0), short);
    assert_eq!(search(&skips, 12 * TERM_BLOCKS, &stored).0.len(), 6);
}

#[test]
fn only_commits_of_one_round_are_merged_b_3() {
    let cases =
        [(commit(0, 1..4), commit(0, 0..4)), (commit(1, 1..4), commit(0, 0..3)), (commit(1, 1..5), commit(1, 1..5))];
    for (other, expected) in cases {
        let mut own = commit(0, 0..3);
        enlarge(&mut own, &other);
        assert_eq!(own, expected);
    }
}
