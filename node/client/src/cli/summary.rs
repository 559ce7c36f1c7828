//! Shows a draft to the person who signs it.
//!
//! The file may come from a thief, who would like to scroll the truth off the screen and print something else. So memos
//! and long lists come first. The last lines are computed from all transactions, and fit a screen whatever the file holds.

use super::draft_file::is_bonded;
use super::draft_ids::DraftIds;
use super::output::{Output, table};
use crate::Error;
use crate::chain::history::memo_text;
use crate::keys::{Draft, format_time};
use crate::text::printable;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::group::{Group, Threshold};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::transaction::{Lock, OutPoint, Output as Payee, Transaction};

/// Number of lines for payees in the totals. With the eleven others and the question, they fit a screen of 24.
const PAYEE_LINES_MAX: usize = 11;
/// Number of characters of a memo that are shown. No valid memo has more.
const MEMO_CHARS_MAX: usize = 256;
/// Number of characters of a network's name that are shown.
const NAME_CHARS_MAX: usize = 32;
/// Number of characters of an address's checksum, which depends on the kind of network.
const CHECKSUM_CHARS: usize = 6;

/// Returns the group that pays in a draft, if there is one. Fails unless it pays alone.
///
/// `sign` shows one paying address, and then signs wherever the key is wanted. A forged file could also want it for a second
/// group, or for the member's own coins. The wallet drafts no such payment.
pub(super) fn paying_group(draft: &Draft) -> Result<Option<Group>, Error> {
    let mut signers = draft.transactions().iter().flat_map(|transaction| &transaction.body.signers);
    if !signers.any(|signer| Threshold::of(signer).is_some()) {
        return Ok(None);
    }
    let refusal = |why: &str| Error::input(format!("{why}; nothing was signed"));
    let unnamed = || refusal("a group pays, but the file does not name its members");
    let group = draft.transactions().iter().flat_map(Transaction::entries).next().ok_or_else(unnamed)?.group().clone();
    let key = group.key();
    for transaction in draft.transactions() {
        let is_only_group = transaction.entries().map(|entry| entry.group().key()).eq([key]);
        let mut others = transaction.body.signers.iter().filter(|signer| **signer != key);
        if !is_only_group || !others.clone().all(|signer| is_bonded(transaction, signer)) {
            return Err(refusal("the file spends other money than that of one group"));
        }
        if others.any(|validator| group.members().contains(validator)) {
            return Err(refusal("the bond's validator key is a member of the group, so it would sign for both"));
        }
    }
    Ok(Some(group))
}

/// Returns the members that have signed all transactions of a group's draft.
pub(super) fn signed_members(draft: &Draft, group: &Group) -> Vec<PublicKey> {
    let entries: Vec<_> = draft.transactions().iter().flat_map(Transaction::entries).collect();
    let has_signed = |member: &&PublicKey| entries.iter().all(|entry| entry.signature_of(member).is_some());
    group.members().iter().filter(has_signed).copied().collect()
}

fn sum(amounts: impl IntoIterator<Item = Amount>) -> Amount {
    Amount::checked_sum(amounts).unwrap_or(Amount(u64::MAX))
}

/// Returns a memo without runs of blanks, with which it could imitate a table.
fn memo_line(transaction: &Transaction) -> Option<String> {
    let memo = printable(&memo_text(&transaction.body.memo));
    let words = Vec::from_iter(memo.split_whitespace()).join(" ");
    let shown: String = words.chars().take(MEMO_CHARS_MAX).collect();
    let ellipsis = if shown.len() < words.len() { "…" } else { "" };
    (!memo.is_empty()).then(|| format!("memo {shown:?}{ellipsis} (unchecked)"))
}

/// A draft as its signer sees it.
pub(super) struct Summary<'a> {
    pub(super) draft: &'a Draft,
    /// The kind of network, unless only the file claims it.
    pub(super) kind: Option<NetworkKind>,
    /// The addresses of the signer. A validator has none, and cannot tell change from a payment.
    pub(super) own: &'a BTreeSet<Owner>,
    /// The ids, unless the command itself has named them.
    pub(super) ids: Option<&'a DraftIds>,
    /// Whether the rows were compared with a list, so that nobody has to read them.
    pub(super) is_compared: bool,
}

impl Summary<'_> {
    /// Prints each transaction, and then the totals.
    pub(super) fn show(&self, output: Output) {
        let transactions = self.draft.transactions();
        let outputs = self.outputs();
        let (totals, is_whole) = self.totals(&outputs);
        let is_one = transactions.len() == 1;
        for transaction in transactions {
            if output.json {
                output.announce(&self.value(transaction), "");
                continue;
            }
            if self.is_compared {
                continue;
            }
            if !(is_one && is_whole) {
                output.detail(&self.rows(transaction));
            }
            memo_line(transaction).iter().for_each(|line| output.detail(line));
        }
        self.ids.iter().flat_map(|ids| &ids.details).for_each(|line| output.detail(line));
        if let Ok(Some(group)) = paying_group(self.draft) {
            signed_members(self.draft, &group).iter().for_each(|member| output.detail(&format!("signed by {member}")));
        }
        // The value of a single transaction has its totals.
        if !(is_one && output.json) {
            let total = self.to_others(&outputs);
            output.announce(
                &json!({"transactions": transactions.len(), "total": total, "fee": self.draft.fee(), "ids": self.ids.map(|ids| &ids.value)}),
                &totals,
            );
        }
    }

    fn is_own(&self, payee: &Payee) -> bool {
        self.own.contains(payee.lock.owner())
    }

    fn to_others(&self, outputs: &[Payee]) -> Amount {
        sum(outputs.iter().filter(|payee| !self.is_own(payee)).map(|payee| payee.amount))
    }

    fn own_name(&self) -> &'static str {
        if self.draft.transactions().iter().any(Transaction::has_entries) { "this group" } else { "this wallet" }
    }

    /// Returns an address. Without a kind, it has only the part that is the same on all networks.
    fn address(&self, owner: &Owner) -> String {
        let text = address_text(owner, self.kind.unwrap_or(NetworkKind::Mainnet));
        if self.kind.is_some() {
            return text;
        }
        let shared = text.get(NetworkKind::Mainnet.prefix().len()..text.len().saturating_sub(CHECKSUM_CHARS));
        format!("…{}…", shared.unwrap_or_default())
    }

    /// Returns the sum of all outputs for each lock: first those to others, and the largest first.
    fn outputs(&self) -> Vec<Payee> {
        let transactions = self.draft.transactions();
        let spent: BTreeSet<&OutPoint> = transactions.iter().flat_map(|one| one.body.outpoints()).collect();
        let mut places = HashMap::new();
        let mut sums: Vec<Payee> = Vec::new();
        for transaction in transactions {
            let txid = transaction.txid();
            for (index, payee) in (0..).zip(&transaction.body.outputs) {
                // Change that pays the next transaction is the same money again. Any other output may be left unspent.
                if self.is_change(payee) && spent.contains(&OutPoint { txid, index }) {
                    continue;
                }
                let place = *places.entry(payee.lock).or_insert(sums.len());
                match sums.get_mut(place) {
                    Some(known) => known.amount = sum([known.amount, payee.amount]),
                    None => sums.push(*payee),
                }
            }
        }
        sums.sort_by_cached_key(|payee| (self.is_own(payee), Reverse(payee.amount)));
        sums
    }

    fn is_change(&self, payee: &Payee) -> bool {
        matches!(payee.lock, Lock::Address(_)) && self.is_own(payee)
    }

    /// Returns the last lines, and whether they name every payee.
    fn totals(&self, outputs: &[Payee]) -> (String, bool) {
        let (change, payees): (Vec<Payee>, Vec<Payee>) = outputs.iter().partition(|payee| self.is_change(payee));
        let (mut lines, is_whole) = self.payee_lines(if payees.is_empty() { &change } else { &payees });
        let count = self.draft.transactions().len();
        let count = if count > 1 { format!("{count} transactions: ") } else { String::new() };
        let whom = if self.own.is_empty() { "with any change" } else { "to others" };
        let [total, fee] = [self.to_others(outputs), self.draft.fee()].map(format_time);
        lines.push(format!("{count}{total} TIME {whom}, fee {fee} TIME"));

        let of_kind = |kind: fn(&Lock) -> bool| Vec::from_iter(payees.iter().filter(|it| kind(&it.lock)).copied());
        let bonds = of_kind(|lock| matches!(lock, Lock::Bond { .. }));
        let withdrawals = of_kind(|lock| matches!(lock, Lock::Unbonding { .. }));
        for (verb, stakes) in [("bonds", bonds), ("withdraws", withdrawals)] {
            let all = sum(stakes.iter().map(|stake| stake.amount));
            let foreign = self.to_others(&stakes);
            let is_given_away = foreign > Amount::ZERO && !self.own.is_empty();
            let part =
                if is_given_away { format!(", of which {} to others", format_time(foreign)) } else { String::new() };
            if !stakes.is_empty() {
                lines.push(format!("{verb} {} TIME{part}", format_time(all)));
            }
        }
        if !change.is_empty() {
            let amount = format_time(sum(change.iter().map(|payee| payee.amount)));
            lines.push(format!("{amount} TIME of change to {}", self.own_name()));
        }
        if let Ok(Some(group)) = paying_group(self.draft) {
            lines.push(format!("from {}, a group of {}", self.address(&Owner::from(&group.key())), group.threshold()));
        }
        lines.extend(self.ids.map(|ids| ids.line.clone()));
        lines.push(format!("network {}", self.draft.genesis()));
        lines.push(self.network_line());
        (lines.join("\n"), is_whole)
    }

    /// Returns the table of as many payees as fit, and whether these are all.
    fn payee_lines(&self, payees: &[Payee]) -> (Vec<String>, bool) {
        let mut lines = Vec::from_iter(payees.first().map(|_| format!("{:48}TIME", "PAYEE")));
        for (shown, payee) in payees.iter().enumerate() {
            let owner = if self.is_own(payee) { self.own_name().to_owned() } else { self.address(payee.lock.owner()) };
            let mut entry = vec![format!("{owner:48}{}", format_time(payee.amount))];
            match payee.lock {
                Lock::Address(_) => {}
                Lock::Bond { validator, .. } => entry.push(format!(" bond for key {validator}")),
                Lock::Unbonding { validator, .. } => entry.push(format!(" withdrawn from {validator}")),
            }
            if lines.len() + entry.len() > PAYEE_LINES_MAX {
                let place = if self.is_compared { "as in the list" } else { "listed above" };
                let rest = format_time(sum(payees.iter().skip(shown).map(|payee| payee.amount)));
                lines.push(format!("{:48}{rest}", format!("and {} more, {place}", payees.len() - shown)));
                return (lines, false);
            }
            lines.extend(entry);
        }
        (lines, true)
    }

    fn network_line(&self) -> String {
        let kind = match self.kind {
            Some(NetworkKind::Mainnet) => "a mainnet: REAL MONEY",
            Some(NetworkKind::Testnet) => "a testnet",
            Some(NetworkKind::Devnet) => "a devnet",
            None => return "of unknown kind, so this may be REAL MONEY".to_owned(),
        };
        let Some(description) = self.draft.description() else { return kind.to_owned() };
        // The hash covers the name, but anybody can found a network.
        let plain = |letter: char| if letter.is_ascii_graphic() { letter } else { '?' };
        let name: String = description.name.chars().take(NAME_CHARS_MAX).map(plain).collect();
        format!("\"{name}\", {kind}")
    }

    /// Returns the table of all outputs of a transaction.
    fn rows(&self, transaction: &Transaction) -> String {
        let row = |payee: &Payee| {
            let purpose = match payee.lock {
                Lock::Address(_) => None,
                Lock::Bond { validator, .. } => Some(format!("bond for key {validator}")),
                Lock::Unbonding { validator, .. } => Some(format!("withdrawn from {validator}")),
            };
            let own = self.is_own(payee).then(|| self.own_name().to_owned());
            let remark = Vec::from_iter(own.into_iter().chain(purpose)).join(", ");
            vec![self.address(payee.lock.owner()), format_time(payee.amount), remark]
        };
        table(&["PAYEE", "TIME", ""], transaction.body.outputs.iter().map(row))
    }

    fn value(&self, transaction: &Transaction) -> Value {
        let body = &transaction.body;
        let payee = |payee: &Payee| {
            let address = self.address(payee.lock.owner());
            json!({"address": address, "amount": payee.amount, "lock": payee.lock.kind(), "own": self.is_own(payee)})
        };
        let memo: String = memo_text(&body.memo).chars().take(2 * MEMO_CHARS_MAX + 2).collect(); // or as 0x…
        let mut value = json!({
            "txid": transaction.txid(), "genesis_hash": self.draft.genesis(), "network": self.kind,
            "payees": Vec::from_iter(body.outputs.iter().map(payee)), "total": self.to_others(&body.outputs),
            "fee": body.fee().unwrap_or_default(), "memo": memo,
        });
        if let (Some(fields), [_]) = (value.as_object_mut(), self.draft.transactions()) {
            fields.insert("ids".to_owned(), json!(self.ids.map(|ids| &ids.value)));
        }
        if let (Some(entry), Some(fields)) = (transaction.entries().next(), value.as_object_mut()) {
            let group = entry.group();
            let address = self.address(&Owner::from(&group.key()));
            let signed: Vec<PublicKey> = entry.signed().map(|(member, _)| member).collect();
            let need = group.threshold().need;
            let facts = json!({"address": address, "need": need, "members": group.members(), "signed": signed});
            fields.insert("group".to_owned(), facts);
        }
        value
    }
}
