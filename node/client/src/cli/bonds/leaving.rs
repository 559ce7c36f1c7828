//! Says what follows a withdrawal: what burns, when the money is free, and how long the node is needed.
//!
//! Nothing here fails a command, since a withdrawal may be urgent, or made already.

use super::weight::last_validator;
use crate::chain::halt_forecast::Listed;
use crate::cli::output::Output;
use crate::keys::format_time;
use crate::text::date;
use crate::{Chain, Error, Paid};
use serde_json::json;
use std::collections::BTreeMap;
use timecoin_api::ConsensusInfo;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, Transaction, TransactionBody};

/// Returns the money that a transaction withdraws, by output.
fn withdrawn(body: &TransactionBody) -> impl Iterator<Item = (PublicKey, Amount)> {
    body.outputs.iter().filter_map(|output| match output.lock {
        Lock::Unbonding { validator, .. } => Some((validator, output.amount)),
        Lock::Address(_) | Lock::Bond { .. } => None,
    })
}

/// Warns of each withdrawal from a slashed key (L-12).
pub(in crate::cli) async fn warn_of_burning(chain: &Chain, transactions: &[Transaction], output: Output) {
    let all: Vec<_> = transactions.iter().flat_map(|transaction| withdrawn(&transaction.body)).collect();
    if all.is_empty() {
        return;
    }
    let offenders = match chain.client().offenders().await {
        Ok(offenders) => offenders,
        Err(error) => return output.warn(&format!("whether a bond is slashed is unknown: {error}")),
    };
    for (key, amount) in all.into_iter().filter(|(key, _)| offenders.iter().any(|offender| offender.key == *key)) {
        let burns = Amount(amount.0.div_ceil(RuleSet::NEWEST.limits().burn_divisor));
        output.warn(&format!(
            "key {key} has signed conflicting votes, so {} of these {} TIME burn when they are spent; keeping the bond \
             would save nothing",
            format_time(burns),
            format_time(amount)
        ));
    }
}

/// Says when the money of an unsigned withdrawal can be free.
pub(super) async fn tell_of_draft(chain: &Chain, output: Output) {
    let Ok(schedule) = Schedule::of(chain).await else { return };
    let free = schedule.time_ms(schedule.info.height.0.saturating_add(schedule.info.unbonding_blocks));
    output.detail(&format!(
        "if this is submitted now, the money is free at about {}; keep the node running, `submit` says until when",
        date(free)
    ));
}

/// Prints the dates that follow from the withdrawals among `payments`.
pub(in crate::cli) async fn tell_of_withdrawals(chain: &Chain, payments: &[Paid], output: Output) {
    if let Err(error) = tell(chain, payments, output).await {
        output.warn(&format!("the dates of this withdrawal are unknown; `timed validator status` has them: {error}"));
    }
}

async fn tell(chain: &Chain, payments: &[Paid], output: Output) -> Result<(), Error> {
    // The last withdrawal from a key decides its dates.
    let mut by_key = BTreeMap::new();
    for paid in payments {
        for (key, amount) in withdrawn(&paid.body) {
            let before = by_key.get(&key).map_or(0, |(sum, _): &(Amount, _)| sum.0);
            by_key.insert(key, (Amount(before.saturating_add(amount.0)), paid.proven));
        }
    }
    if by_key.is_empty() {
        return Ok(());
    }
    let schedule = Schedule::of(chain).await?;
    let list = Listed::all(chain).await?;
    let info = &schedule.info;
    for (key, (amount, proven)) in by_key {
        let height = proven.and_then(|proven| proven.height).unwrap_or(info.height);
        let free_from = height.0.saturating_add(info.unbonding_blocks);
        let free_ms = (free_from > info.height.0).then(|| schedule.time_ms(free_from));
        let proviso = if proven.is_none() { "if this becomes final now, " } else { "" };
        let when = free_ms.map_or_else(|| format!("since block {free_from}"), |ms| format!("at about {}", date(ms)));
        // A payment that arrives while an epoch closes belongs to the next.
        let epoch = proven.map_or(info.epoch.0.saturating_add(info.sealing.into()), |proven| proven.epoch.0);
        let duty = schedule.duty(&list, key, epoch);
        let value = json!({"unbonding": amount, "validator": key, "free_ms": free_ms, "node": duty});
        output.announce(&value, &format!("{proviso}{} TIME are free {when}\n{duty}", format_time(amount)));
    }
    Ok(())
}

/// The dates of coming blocks, if they keep their interval.
struct Schedule {
    info: ConsensusInfo,
    now_ms: u64,
}

impl Schedule {
    async fn of(chain: &Chain) -> Result<Self, Error> {
        Ok(Self { info: chain.client().consensus_info().await?, now_ms: chain.client().network_time_ms() })
    }

    /// Estimates when the chain will begin to decide block `height`, in milliseconds since 1970 UTC.
    const fn time_ms(&self, height: u64) -> u64 {
        let blocks = height.saturating_sub(self.info.height.0);
        self.now_ms.saturating_add(blocks.saturating_mul(self.info.block_interval_ms))
    }

    /// Says how long the node of `key` is needed after a withdrawal in `epoch` (E-6). `list` follows the withdrawal.
    fn duty(&self, list: &[Listed], key: PublicKey, epoch: u64) -> String {
        let Some(listed) = list.iter().find(|listed| listed.key == key && (listed.is_member || !listed.is_removed()))
        else {
            return format!("key {key} has no vote, so its node may stop");
        };
        let last = epoch.saturating_add(1);
        let is_only = last_validator(list, &[(key, Amount::ZERO)].into()).is_some();
        let until = match last.checked_sub(self.info.epoch.0) {
            _ if is_only => "until another key has weight".to_owned(),
            Some(further) if !listed.is_removed() => {
                let blocks = further.saturating_add(1).saturating_mul(self.info.epoch_blocks);
                let end = date(self.time_ms(self.info.epoch_start.0.saturating_add(blocks)));
                // Older nodes still count the withdrawn bond here, so other bonds are not certain.
                let longer =
                    if listed.bond() > listed.withdrawing { ", and for as long as it has other bonds" } else { "" };
                format!("to the end of epoch {last}, at about {end}{longer}")
            }
            _ => "while it votes".to_owned(),
        };
        format!(
            "keep the node of key {key} running {until}; `timed validator status` there says when it no longer votes"
        )
    }
}
