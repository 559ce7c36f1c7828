//! Checks at startup that the stored chain can be trusted (`SPEC.md` T-2, T-3).

use super::StartError;
use crate::store::ChainReader;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::trust::{Checkpoint, TrustedSet, trust_period_ms};
use timecoin_protocol::validator::Height;

/// Checks the chain against the checkpoints, and its age against the trust period. Before the first
/// start there is no `chain`.
pub(super) fn check(
    chain: Option<&ChainReader>,
    state: &ChainState,
    genesis: &Genesis,
    checkpoints: &[Checkpoint],
    now_ms: u64,
) -> Result<(), StartError> {
    for checkpoint in checkpoints.iter().filter(|checkpoint| checkpoint.height <= state.height) {
        let found = match (checkpoint.height, chain) {
            (Height(0), _) | (_, None) => Some(genesis.hash().as_block()),
            // The index also knows a block that is damaged.
            (height, Some(chain)) if chain.height_of(&checkpoint.hash)? == Some(height) => continue,
            (height, Some(chain)) => chain.block(height)?.map(|block| block.block.header.hash()),
        };
        if let Some(found) = found.filter(|found| *found != checkpoint.hash) {
            return Err(StartError::OtherHistory { checkpoint: *checkpoint, found });
        }
    }
    if is_outdated(state, genesis, checkpoints, now_ms) {
        let tip = Checkpoint::of(state);
        let hours = now_ms.saturating_sub(tip.time_ms) / 3_600_000;
        let hours_max = trust_period_ms(&genesis.params) / 3_600_000;
        return Err(StartError::Outdated { tip: Checkpoint { time_ms: now_ms, ..tip }, hours, hours_max });
    }
    Ok(())
}

/// Returns whether the last block and all checkpoints from there on are older than the trust
/// period (T-3).
fn is_outdated(state: &ChainState, genesis: &Genesis, checkpoints: &[Checkpoint], now_ms: u64) -> bool {
    let ahead = checkpoints.iter().filter(|checkpoint| checkpoint.height >= state.height);
    let known_ms = ahead.map(|checkpoint| checkpoint.time_ms).fold(state.time_ms, u64::max);
    let set = TrustedSet { time_ms: known_ms, ..TrustedSet::after(state) };
    genesis.network == NetworkKind::Mainnet && !set.is_trusted(&genesis.params, now_ms)
}

#[cfg(test)]
mod tests {
    //! Tests of starting after a long time offline (T-3).

    use super::*;
    use timecoin_protocol::hash::BlockHash;
    use timecoin_protocol::keys::PublicKey;
    use timecoin_protocol::ledger::genesis_state;
    use timecoin_testkit::{bond, devnet};

    const BEGIN_MS: u64 = 1_700_000_000_000;
    /// The trust period: 100 blocks of unbonding minus two epochs of 10.
    const PERIOD_MS: u64 = 80 * 1_000;

    fn genesis(network: NetworkKind) -> Genesis {
        let bonds = [1, 2, 3].map(|byte| bond(PublicKey([byte; 32]), 100_000_000_000));
        let mut genesis = devnet("trust", 10, bonds);
        (genesis.network, genesis.params.unbonding_blocks) = (network, 100);
        genesis
    }

    fn is_outdated_after(network: NetworkKind, age_ms: u64, checkpoints: &[Checkpoint]) -> bool {
        let genesis = genesis(network);
        // Fake a later block. Only its height and time matter.
        let state = ChainState { height: Height(50), ..genesis_state(&genesis).unwrap() };
        is_outdated(&state, &genesis, checkpoints, BEGIN_MS + age_ms)
    }

    fn checkpoint(height: u64, age_ms: u64) -> Checkpoint {
        Checkpoint { height: Height(height), hash: BlockHash([1; 32]), time_ms: BEGIN_MS + age_ms }
    }

    #[test]
    fn a_mainnet_node_that_was_off_for_too_long_needs_a_checkpoint_t_3() {
        assert!(!is_outdated_after(NetworkKind::Mainnet, PERIOD_MS, &[]));
        assert!(is_outdated_after(NetworkKind::Mainnet, PERIOD_MS + 1, &[]));
        for newer in [checkpoint(50, PERIOD_MS), checkpoint(51, 1)] {
            assert!(!is_outdated_after(NetworkKind::Mainnet, PERIOD_MS + 1, &[newer]), "{newer}");
        }
    }

    #[test]
    fn a_checkpoint_below_the_last_block_or_too_old_itself_does_not_help_t_3() {
        for old in [checkpoint(49, PERIOD_MS), checkpoint(60, 0)] {
            assert!(is_outdated_after(NetworkKind::Mainnet, PERIOD_MS + 1, &[old]), "{old}");
        }
    }

    #[test]
    fn the_message_has_the_line_with_which_a_network_that_stood_still_goes_on_t_3() {
        let tip = checkpoint(50, PERIOD_MS);
        let text = StartError::Outdated { tip, hours: 30, hours_max: 23 }.to_string();
        assert!(
            text.contains("the last block here, 50, is 30 hours old") && text.ends_with(&tip.to_string()),
            "{text}"
        );
        assert!(!is_outdated_after(NetworkKind::Mainnet, PERIOD_MS + 1, &[tip.to_string().parse().unwrap()]));
    }

    #[test]
    fn networks_without_real_money_ask_for_none_t_3() {
        for network in [NetworkKind::Testnet, NetworkKind::Devnet] {
            assert!(!is_outdated_after(network, 1_000 * PERIOD_MS, &[]));
        }
    }
}
