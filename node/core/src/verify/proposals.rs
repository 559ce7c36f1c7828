//! Checks, before a proposal is forwarded, that the schedule names its proposer (`SPEC.md` N-13, V-3).

use timecoin_protocol::block::Proposal;
use timecoin_protocol::bounds::{AHEAD_ROUNDS, ROUNDS_AHEAD_MAX};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Round;

/// Number of heights above the tip for which proposals are forwarded: the current one and the next.
const HEIGHTS_AHEAD: u64 = 2;

/// Returns whether a proposal is by the scheduled proposer, at a height and round that peers may be working on.
/// `state` and `round` are this node's current ones.
pub fn is_due(state: &ChainState, round: Round, proposal: &Proposal) -> bool {
    let header = &proposal.block.header;
    let Some(ahead) = header.height.0.checked_sub(state.height.0).filter(|ahead| *ahead <= HEIGHTS_AHEAD) else {
        return false;
    };
    if header.epoch == state.epoch {
        let proposer = state.validators.proposer(state.proposer_schedule(header.height), proposal.round);
        let is_near = proposal.round.0 <= round.0.saturating_add(ROUNDS_AHEAD_MAX);
        return is_near && proposer.is_some_and(|member| member.key == proposal.proposer);
    }
    // The schedule of the next epoch depends on validators that lose their vote with the closing
    // block.
    header.epoch == state.epoch.next() && ahead == HEIGHTS_AHEAD && proposal.round.0 < AHEAD_ROUNDS
}

#[cfg(test)]
mod tests {
    //! Tests of forwarding (N-13) only proposals of the scheduled proposer (V-3).

    use super::*;
    use timecoin_protocol::block::{Closing, CompactBlock, Header};
    use timecoin_protocol::bounds::BOND_UNITS_MIN;
    use timecoin_protocol::hash::{BlockHash, GenesisHash};
    use timecoin_protocol::keys::SecretKey;
    use timecoin_protocol::ledger::genesis_state;
    use timecoin_protocol::transaction::TransactionBody;
    use timecoin_protocol::validator::{Epoch, Height};
    use timecoin_testkit::{bond, devnet, header};

    fn key(byte: u8) -> SecretKey {
        SecretKey::from_seed(&[byte; 32])
    }

    fn state() -> ChainState {
        let bonds = (1..=4).map(|byte| bond(key(byte).public(), BOND_UNITS_MIN));
        genesis_state(&devnet("turns", 600, bonds)).unwrap()
    }

    fn proposal(epoch: u64, height: u64, round: u32, proposer: &SecretKey) -> Proposal {
        let header = Header { epoch: Epoch(epoch), ..header(BlockHash([0; 32]), Height(height)) };
        let coinbase =
            TransactionBody { inputs: Vec::new(), outputs: Vec::new(), memo: Vec::new(), signers: Vec::new() };
        let block =
            CompactBlock { header, parent_commit: None, coinbase, txids: Vec::new(), closing: Closing::default() };
        Proposal::sign(Round(round), None, block, proposer, &GenesisHash([0; 32]))
    }

    #[test]
    fn one_validator_of_four_is_due_in_each_near_round_n_13() {
        let state = state();
        let due = |epoch, height, round| {
            (1..=4).filter(|byte| is_due(&state, Round(5), &proposal(epoch, height, round, &key(*byte)))).count()
        };
        assert_eq!([due(0, 1, 0), due(0, 1, 21), due(0, 2, 3)], [1; 3]);
        assert_eq!([due(0, 1, 22), due(0, 3, 0)], [0; 2], "too far");
    }

    #[test]
    fn after_a_closing_block_any_validator_may_be_due_but_only_in_the_first_rounds_n_13() {
        let state = state();
        let is_due = |epoch, height, round| is_due(&state, Round(0), &proposal(epoch, height, round, &key(1)));
        assert!(is_due(1, 2, 1));
        assert!(!is_due(1, 2, 2) && !is_due(1, 1, 0) && !is_due(2, 2, 0));
    }
}
