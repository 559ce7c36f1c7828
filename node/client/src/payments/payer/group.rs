//! The wallet of a group: its members, and whether the network lets it pay.

use super::wallet::Wallet;
use crate::Error;
use crate::rpc::ChainInfo;
use crate::text::date;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::group::{Group, Threshold, slot_count};
use timecoin_protocol::rules::RuleSet;

/// Returns the rule set that a group needs, and when a kind of network gets it.
pub(crate) fn group_rules(network: NetworkKind) -> String {
    let when = match RuleSet::GROUPS.first_date_ms(network) {
        0 => "a new devnet has from its start".to_owned(),
        date_ms => format!("the validators can adopt from {} on", date(date_ms)),
    };
    format!("rule set {}, which {when}", RuleSet::GROUPS)
}

/// Returns the reason why no group can pay on a node's network, if there is one.
pub(crate) fn groups_frozen(info: &ChainInfo) -> Option<String> {
    let present = info.rules.set;
    if present >= RuleSet::GROUPS.number() {
        return None;
    }
    let needed = group_rules(info.chain);
    Some(format!(
        "this group cannot pay yet, and money sent to it is frozen: it needs {needed}; the node has set {present}"
    ))
}

impl Wallet {
    /// Names the members behind the wallet's key, if that is a group's.
    pub(crate) fn with_group(mut self, group: Option<Group>) -> Self {
        self.keys.group = group;
        self
    }

    /// Returns the number of signature slots that the wallet's transactions have beyond one for each signer.
    ///
    /// Every payment needs this for its fee. So it is also the place that refuses a group's payment which no node would
    /// take, before coins are reserved and members are asked to sign.
    pub(crate) fn entry_slots(&self, info: &ChainInfo) -> Result<usize, Error> {
        let Some(key) = self.keys.public(&self.home()).filter(|key| Threshold::of(key).is_some()) else { return Ok(0) };
        if self.keys.group.is_none() {
            return Err(Error::input("this wallet has a group's key without its members; use `time-cli wallet group`"));
        }
        match groups_frozen(info) {
            Some(reason) => Err(Error::Limit(reason)),
            None => Ok(slot_count(&key) - 1),
        }
    }
}
