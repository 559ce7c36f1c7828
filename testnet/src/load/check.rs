//! The checks after a run, as pure functions of the gathered data.

use crate::rpc::Standing;
use std::collections::HashSet;
use timecoin_api::{OutputSet, StatusName};
use timecoin_protocol::hash::Txid;

/// Time within which a double spend should be settled, in milliseconds.
pub const SETTLE_MS_MAX: u64 = 5_000;
/// Minimum share of double spends that must be settled in time.
pub const SETTLED_SHARE_MIN: f64 = 0.95;
/// Maximum number of violations listed per kind.
const LISTED_MAX: usize = 20;

/// The input of the checks.
#[derive(Clone, Debug, Default)]
pub struct Evidence {
    /// Every node's unspent outputs, at one height.
    pub outputs: Vec<OutputSet>,
    /// Every node's hash and commitment at the lowest of all tips.
    pub headers: Vec<(String, String)>,
    /// Initial supply, in units.
    pub genesis_units: u64,
    /// Maximum amount that a block mints, in units.
    pub reward_units: u64,
    /// Transactions in the blocks of the run.
    pub chain: HashSet<Txid>,
    /// Payments that are not part of a double spend.
    pub payments: Vec<PaymentEvidence>,
    /// Double spends of which at least one half was accepted.
    pub pairs: Vec<PairEvidence>,
    /// Transactions in each node's pool at the end.
    pub pools: Vec<u64>,
}

/// The node's answers about a payment that is not part of a double spend.
#[derive(Clone, Copy, Debug)]
pub struct PaymentEvidence {
    /// Its id.
    pub txid: Txid,
    /// Whether the node accepted it.
    pub accepted: bool,
    /// Whether the node reported it final.
    pub was_final: bool,
}

/// A double spend.
#[derive(Clone, Debug)]
pub struct PairEvidence {
    /// Both halves.
    pub txids: [Txid; 2],
    /// Current status of both halves at each node; `None` if unknown there.
    pub standings: Vec<[Option<Standing>; 2]>,
    /// For each half, whether any node ever reported it final.
    pub was_final: [bool; 2],
    /// Time from sending until one half was final at every node.
    pub settled_ms: Option<u64>,
}

/// A failed check.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// Nodes have different blocks.
    #[error("nodes have different blocks, or different outputs, at one height: {0}")]
    Fork(String),
    /// Nodes have different UTXO sets.
    #[error("at one height, nodes differ in their unspent outputs: {0}")]
    Outputs(String),
    /// The supply is too large.
    #[error("node {node} has {found} units at height {height}; genesis and rewards make at most {most}")]
    Supply {
        /// Node number, starting at 1.
        node: usize,
        /// Height of the node's tip.
        height: u64,
        /// Sum of its outputs.
        found: u64,
        /// Initial supply plus all possible rewards.
        most: u128,
    },
    /// A final payment is missing from the chain.
    #[error("payment {0} was final, but no block holds it")]
    FinalLost(Txid),
    /// An accepted payment did not become final.
    #[error("payment {0} was accepted and has no conflict, but no block holds it")]
    Unfinished(Txid),
    /// Both halves of a double spend were final somewhere.
    #[error("both halves of a double spend were final: {} and {}", .0[0], .0[1])]
    BothFinal([Txid; 2]),
    /// Neither half of a double spend became final.
    #[error("neither half of a double spend became final: {} and {}", .0[0], .0[1])]
    NeitherFinal([Txid; 2]),
    /// The winning half is not final everywhere, or the losing half is not rejected.
    #[error("node {node} does not agree how the double spend {} or {} ended", txids[0], txids[1])]
    Disagreement {
        /// Node number, starting at 1.
        node: usize,
        /// Both halves.
        txids: [Txid; 2],
    },
    /// Too many double spends took too long.
    #[error("only {settled} of {pairs} double spends were settled within {SETTLE_MS_MAX} ms")]
    SlowSettling {
        /// Double spends settled in time.
        settled: usize,
        /// Total number of double spends.
        pairs: usize,
    },
    /// A pool did not drain.
    #[error("the pool of node {node} still holds {size} transactions")]
    PoolNotEmpty {
        /// Node number, starting at 1.
        node: usize,
        /// Number of transactions left.
        size: u64,
    },
    /// The number of further violations of the same kind.
    #[error("and {0} more of this kind")]
    More(usize),
}

impl Violation {
    /// Returns whether the violation is only about speed, as expected at an excessive rate.
    #[must_use]
    pub const fn is_slowness(&self) -> bool {
        matches!(self, Self::SlowSettling { .. })
    }
}

/// Returns all violations.
#[must_use]
pub fn judge(evidence: &Evidence) -> Vec<Violation> {
    let mut violations = judge_outcome(evidence);
    violations.extend(settling(&evidence.pairs));
    violations
}

/// Returns all violations except those about speed.
#[must_use]
pub fn judge_outcome(evidence: &Evidence) -> Vec<Violation> {
    let kinds = [
        agreement(evidence),
        supply(evidence),
        payments(evidence),
        evidence.pairs.iter().flat_map(|pair| pair_violations(pair, &evidence.chain)).collect(),
        pools(&evidence.pools),
    ];
    kinds.into_iter().flat_map(shortened).collect()
}

/// Returns the number of violations that overload cannot explain. A full pool may evict an accepted
/// payment that is not final (P-5), if the node reports it.
pub(super) fn unexplained(mut evidence: Evidence, evicted: &HashSet<Txid>) -> usize {
    evidence.payments.retain(|payment| payment.was_final || !evicted.contains(&payment.txid));
    judge_outcome(&evidence).len()
}

fn shortened(mut violations: Vec<Violation>) -> Vec<Violation> {
    let more = violations.len().saturating_sub(LISTED_MAX);
    violations.truncate(LISTED_MAX);
    if more > 0 {
        violations.push(Violation::More(more));
    }
    violations
}

fn all_same<T: PartialEq>(values: &[T]) -> bool {
    values.windows(2).all(|two| matches!(two, [a, b] if a == b))
}

fn agreement(evidence: &Evidence) -> Vec<Violation> {
    let fork = (!all_same(&evidence.headers)).then(|| Violation::Fork(format!("{:?}", evidence.headers)));
    let outputs = (!all_same(&evidence.outputs)).then(|| Violation::Outputs(format!("{:?}", evidence.outputs)));
    fork.into_iter().chain(outputs).collect()
}

fn supply(evidence: &Evidence) -> Vec<Violation> {
    let checks = evidence.outputs.iter().zip(1..).map(|(outputs, node)| {
        let minted = u128::from(evidence.reward_units) * u128::from(outputs.height.0);
        // Less if precommits were missing (B-6).
        let most = u128::from(evidence.genesis_units) + minted;
        let height = outputs.height.0;
        let found = outputs.total_amount.0.saturating_add(outputs.rewards_due.0);
        (u128::from(found) > most).then_some(Violation::Supply { node, height, found, most })
    });
    checks.flatten().collect()
}

fn payments(evidence: &Evidence) -> Vec<Violation> {
    let missing = evidence.payments.iter().filter(|payment| !evidence.chain.contains(&payment.txid));
    let broken = missing.filter_map(|payment| match (payment.was_final, payment.accepted) {
        (true, _) => Some(Violation::FinalLost(payment.txid)),
        (false, true) => Some(Violation::Unfinished(payment.txid)),
        (false, false) => None,
    });
    broken.collect()
}

fn pair_violations(pair: &PairEvidence, chain: &HashSet<Txid>) -> Vec<Violation> {
    let in_chain = pair.txids.map(|txid| chain.contains(&txid));
    let was_final = [in_chain[0] || pair.was_final[0], in_chain[1] || pair.was_final[1]];
    match was_final {
        [true, true] => return vec![Violation::BothFinal(pair.txids)],
        [false, false] => return vec![Violation::NeitherFinal(pair.txids)],
        _ => {}
    }
    let winner = usize::from(was_final[1]);
    if !in_chain.contains(&true) {
        return pair.txids.get(winner).map(|txid| Violation::FinalLost(*txid)).into_iter().collect();
    }
    let disagree = pair.standings.iter().zip(1..).filter(|([first, second], _)| {
        let (won, lost) = if winner == 0 { (first, second) } else { (second, first) };
        !won.as_ref().is_some_and(|standing| standing.status.is_final())
            || lost.as_ref().is_some_and(|standing| standing.status != StatusName::Rejected)
    });
    disagree.map(|(_, node)| Violation::Disagreement { node, txids: pair.txids }).collect()
}

fn settling(pairs: &[PairEvidence]) -> Option<Violation> {
    let in_time = |pair: &&PairEvidence| pair.settled_ms.is_some_and(|ms| ms <= SETTLE_MS_MAX);
    let settled = pairs.iter().filter(in_time).count();
    let enough = settled as f64 >= SETTLED_SHARE_MIN * pairs.len() as f64;
    (!enough).then_some(Violation::SlowSettling { settled, pairs: pairs.len() })
}

fn pools(pools: &[u64]) -> Vec<Violation> {
    let filled = pools.iter().zip(1..).filter(|(size, _)| **size > 0);
    filled.map(|(size, node)| Violation::PoolNotEmpty { node, size: *size }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::amount::Amount;
    use timecoin_protocol::hash::{BlockHash, Hash};
    use timecoin_protocol::validator::Height;

    fn txid(at: u8) -> Txid {
        Txid([at; 32])
    }

    fn standing(at: u8, status: StatusName) -> Option<Standing> {
        Some(Standing { txid: txid(at), status, reason: None })
    }

    fn outputs() -> OutputSet {
        OutputSet {
            height: Height(10),
            bestblock: BlockHash([1; 32]),
            utxo_set: Hash([2; 32]),
            txouts: 4,
            total_amount: Amount(1_000 + 7 * 100),
            rewards_due: Amount(3 * 100),
        }
    }

    /// Returns passing evidence from two nodes, with payment 1 and side 2 of the double spend
    /// (2, 3) in the chain.
    fn good() -> Evidence {
        Evidence {
            outputs: vec![outputs(); 2],
            headers: vec![("h".into(), "u".into()); 2],
            genesis_units: 1_000,
            reward_units: 100,
            chain: [txid(1), txid(2)].into(),
            payments: vec![
                PaymentEvidence { txid: txid(1), accepted: true, was_final: true },
                PaymentEvidence { txid: txid(9), accepted: false, was_final: false },
            ],
            pairs: vec![PairEvidence {
                txids: [txid(2), txid(3)],
                standings: vec![
                    [standing(2, StatusName::Committed), standing(3, StatusName::Rejected)],
                    [standing(2, StatusName::Committed), None],
                ],
                was_final: [true, false],
                settled_ms: Some(300),
            }],
            pools: vec![0, 0],
        }
    }

    #[test]
    fn a_good_run_passes() {
        assert_eq!(judge(&good()), []);
    }

    /// Regression test: evictions at an excessive rate ended the search for the highest one.
    #[test]
    fn a_reported_eviction_fails_a_run_as_overload_unless_the_payment_was_final_p_5() {
        for (evicted, was_final, expected) in [(7, false, 0), (8, false, 1), (7, true, 1)] {
            let mut evidence = good();
            evidence.payments.push(PaymentEvidence { txid: txid(7), accepted: true, was_final });
            assert_eq!(judge(&evidence).len(), 1);
            assert_eq!(unexplained(evidence, &[txid(evicted)].into()), expected);
        }
    }

    #[test]
    fn nodes_with_different_blocks_or_outputs_are_found() {
        let mut evidence = good();
        evidence.headers[1].0 = "other".into();
        evidence.outputs[1].utxo_set = Hash([3; 32]);
        assert!(matches!(judge(&evidence)[..], [Violation::Fork(_), Violation::Outputs(_)]));
    }

    #[test]
    fn one_unit_too_many_is_found() {
        let with = |units: u64| {
            let mut evidence = good();
            evidence
                .outputs
                .iter_mut()
                .for_each(|outputs| outputs.total_amount = Amount(units - outputs.rewards_due.0));
            judge(&evidence)
        };
        assert_eq!(with(1_999), []);
        let violations = with(2_001);
        assert_eq!(violations.len(), 2, "{violations:?}");
        assert_eq!(violations[0], Violation::Supply { node: 1, height: 10, found: 2_001, most: 2_000 });
    }

    #[test]
    fn a_final_payment_that_no_block_holds_is_found() {
        let mut evidence = good();
        evidence.chain.remove(&txid(1));
        assert_eq!(judge(&evidence), [Violation::FinalLost(txid(1))]);
        evidence.payments[0].was_final = false;
        assert_eq!(judge(&evidence), [Violation::Unfinished(txid(1))]);
    }

    #[test]
    fn two_final_halves_are_found_even_if_only_one_is_in_the_chain() {
        let mut evidence = good();
        evidence.pairs[0].was_final = [true, true];
        assert_eq!(judge(&evidence), [Violation::BothFinal([txid(2), txid(3)])]);
        let mut evidence = good();
        evidence.chain.insert(txid(3));
        assert_eq!(judge(&evidence), [Violation::BothFinal([txid(2), txid(3)])]);
    }

    #[test]
    fn a_pair_without_winner_and_one_whose_winner_is_lost_are_found() {
        let mut evidence = good();
        evidence.chain.remove(&txid(2));
        assert_eq!(judge(&evidence), [Violation::FinalLost(txid(2))]);
        evidence.pairs[0].was_final = [false, false];
        assert_eq!(judge(&evidence), [Violation::NeitherFinal([txid(2), txid(3)])]);
    }

    #[test]
    fn a_node_that_does_not_know_the_winner_or_does_not_reject_the_loser_is_found() {
        let wrong = [
            [standing(2, StatusName::Contested), standing(3, StatusName::Rejected)],
            [None, None],
            [standing(2, StatusName::Committed), standing(3, StatusName::Contested)],
            [standing(2, StatusName::Rejected), standing(3, StatusName::Committed)],
        ];
        for standings in wrong {
            let mut evidence = good();
            evidence.pairs[0].standings[1] = standings;
            assert_eq!(judge(&evidence), [Violation::Disagreement { node: 2, txids: [txid(2), txid(3)] }]);
        }
    }

    #[test]
    fn one_slow_pair_of_twenty_is_allowed_two_are_not() {
        let mut evidence = good();
        evidence.pairs = vec![evidence.pairs[0].clone(); 20];
        evidence.pairs[0].settled_ms = Some(SETTLE_MS_MAX + 1);
        assert_eq!(judge(&evidence), []);
        evidence.pairs[1].settled_ms = None;
        assert_eq!(judge(&evidence), [Violation::SlowSettling { settled: 18, pairs: 20 }]);
    }

    #[test]
    fn a_pool_that_keeps_something_is_found() {
        let mut evidence = good();
        evidence.pools[1] = 3;
        assert_eq!(judge(&evidence), [Violation::PoolNotEmpty { node: 2, size: 3 }]);
    }

    #[test]
    fn many_violations_of_one_kind_are_counted_not_listed() {
        let mut evidence = good();
        evidence.payments = vec![PaymentEvidence { txid: txid(8), accepted: true, was_final: true }; 100];
        let violations = judge(&evidence);
        assert_eq!((violations.len(), violations.last()), (LISTED_MAX + 1, Some(&Violation::More(80))));
    }
}
