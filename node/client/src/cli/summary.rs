//! Shows a draft to the person who signs it.

use super::output::table;
use crate::history::memo_text;
use crate::text::printable;
use crate::wallet::{Draft, format_time};
use serde_json::{Value, json};
use timecoin_protocol::address::{Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::{Lock, Output as Payee, Transaction, TransactionBody};

/// Describes a transaction to its signer, from its body alone.
pub(super) fn summary(transaction: &Transaction, draft: &Draft, own: &[Owner]) -> (Value, String) {
    let body = &transaction.body;
    let address = |payee: &Payee| address_text(payee.lock.owner(), draft.network());
    let is_own = |payee: &Payee| own.contains(payee.lock.owner());
    let remark = |payee: &Payee| {
        let purpose = match payee.lock {
            Lock::Address(_) => None,
            Lock::Bond { validator, .. } => Some(format!("bond for the validator {validator}")),
            Lock::Unbonding { validator, .. } => Some(format!("withdrawn from the validator {validator}")),
        };
        Vec::from_iter(is_own(payee).then(|| "this wallet".to_owned()).into_iter().chain(purpose)).join(", ")
    };
    let foreign = body.outputs.iter().filter(|payee| !is_own(payee)).map(|payee| payee.amount);
    let (total, fee) = (Amount::checked_sum(foreign).unwrap_or_default(), body.fee().unwrap_or_default());
    let memo = memo_text(&body.memo);
    let payee = |payee| json!({"address": address(payee), "amount": payee.amount, "lock": payee.lock.kind(), "own": is_own(payee)});
    let payees: Vec<Value> = body.outputs.iter().map(payee).collect();
    let value = json!({"txid": transaction.txid(), "genesis_hash": draft.genesis(), "payees": payees, "total": total, "fee": fee, "memo": memo});
    let rows = body.outputs.iter().map(|payee| vec![address(payee), format_time(payee.amount), remark(payee)]);
    let memo = if memo.is_empty() { memo } else { format!(", memo {:?}", printable(&memo)) };
    // A validator cannot tell change from a payment.
    let sum = if own.is_empty() { String::new() } else { format!("{} TIME to others, ", format_time(total)) };
    let rows = table(&["PAYEE", "TIME", ""], rows);
    let name = draft.remarks.name.as_ref().map(|name| format!(", which the file calls {:?}", printable(name)));
    let name = name.unwrap_or_default();
    let text = format!("{rows}\n{sum}fee {} TIME{memo}\nnetwork {}{name}", format_time(fee), draft.genesis());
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
