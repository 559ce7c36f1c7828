//! Shows a draft to the person who signs it.

use super::draft_file::is_bonded;
use super::output::table;
use crate::Error;
use crate::history::memo_text;
use crate::text::printable;
use crate::wallet::{Draft, format_time};
use serde_json::{Value, json};
use timecoin_protocol::address::{Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::group::{Group, Threshold};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::transaction::{Lock, Output as Payee, Transaction, TransactionBody};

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

/// Describes a transaction to its signer, from the transaction alone.
pub(super) fn summary(transaction: &Transaction, draft: &Draft, own: &[Owner]) -> (Value, String) {
    let body = &transaction.body;
    let address = |payee: &Payee| address_text(payee.lock.owner(), draft.network());
    let is_own = |payee: &Payee| own.contains(payee.lock.owner());
    let entry = transaction.entries().next();
    let own_name = if entry.is_some() { "this group" } else { "this wallet" };
    let remark = |payee: &Payee| {
        let purpose = match payee.lock {
            Lock::Address(_) => None,
            Lock::Bond { validator, .. } => Some(format!("bond for the validator {validator}")),
            Lock::Unbonding { validator, .. } => Some(format!("withdrawn from the validator {validator}")),
        };
        Vec::from_iter(is_own(payee).then(|| own_name.to_owned()).into_iter().chain(purpose)).join(", ")
    };
    let foreign = body.outputs.iter().filter(|payee| !is_own(payee)).map(|payee| payee.amount);
    let total = Amount::checked_sum(foreign).unwrap_or_default();
    let fee = body.fee().unwrap_or_default();
    let memo = memo_text(&body.memo);
    let payee = |payee| json!({"address": address(payee), "amount": payee.amount, "lock": payee.lock.kind(), "own": is_own(payee)});
    let payees: Vec<Value> = body.outputs.iter().map(payee).collect();
    let mut value = json!({"txid": transaction.txid(), "genesis_hash": draft.genesis(), "payees": payees, "total": total, "fee": fee, "memo": memo});
    let rows = body.outputs.iter().map(|payee| vec![address(payee), format_time(payee.amount), remark(payee)]);
    let memo = if memo.is_empty() { memo } else { format!(", memo {:?}", printable(&memo)) };
    // A validator cannot tell change from a payment.
    let sum = if own.is_empty() { String::new() } else { format!("{} TIME to others, ", format_time(total)) };
    let rows = table(&["PAYEE", "TIME", ""], rows);
    let name = draft.remarks.name.as_ref().map(|name| format!(", which the file calls {:?}", printable(name)));
    let name = name.unwrap_or_default();
    let mut text = format!("{rows}\n{sum}fee {} TIME{memo}\nnetwork {}{name}", format_time(fee), draft.genesis());
    if let (Some(entry), Some(fields)) = (entry, value.as_object_mut()) {
        let group = entry.group();
        let address = address_text(&Owner::from(&group.key()), draft.network());
        let signed: Vec<PublicKey> = entry.signed().map(|(member, _)| member).collect();
        text.push_str(&format!("\nfrom {address}, a group of {}", group.threshold()));
        text.extend(signed.iter().map(|member| format!("\nsigned by {member}")));
        let need = group.threshold().need;
        let facts = json!({"address": address, "need": need, "members": group.members(), "signed": signed});
        fields.insert("group".to_owned(), facts);
    }
    (value, text)
}

/// Sums up the transactions of a draft, which may be too many to read.
pub(super) fn sums(draft: &Draft, own: &[Owner]) -> String {
    let bodies = || draft.transactions().iter().map(|transaction| &transaction.body);
    let foreign = bodies().flat_map(|body| &body.outputs).filter(|payee| !own.contains(payee.lock.owner()));
    let total = Amount::checked_sum(foreign.map(|payee| payee.amount)).unwrap_or(Amount(u64::MAX));
    let fee = Amount::checked_sum(bodies().filter_map(TransactionBody::fee)).unwrap_or(Amount(u64::MAX));
    format!("{} transactions: {} TIME to others, fee {} TIME", bodies().count(), format_time(total), format_time(fee))
}
