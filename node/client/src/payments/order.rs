//! Orders: the payees, memo and limits of a payment, before any coin is chosen.

use crate::chain::history::has_split_change;
use crate::chain::sending::{CANCEL_MEMO, is_cancellation};
use crate::codec::digest;
use crate::keys::{OneOrder, Payment};
use crate::safeguard::{Safeguard, is_removed};
use crate::{Error, Invoice, Paid, Remedy};
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::transaction::{Lock, Output, TransactionBody};

/// Maximum length of an id, in bytes.
const ID_BYTES_MAX: usize = 200;
/// The rule for ids. The names that the wallet makes up for coins have a line break, so no id can equal one.
pub(crate) const ID_FORM: &str = "an id has 1 to 200 bytes, and no control characters";
/// Start of the memo of a refund, before the refunded txid.
const REFUND_PREFIX: &str = "refund ";
/// The text between a list's id and the number of a part, in the ids that versions up to 0.7.0 gave its parts.
pub(crate) const PART: &str = " [list part ";
/// Default of [`Order::wait`].
const WAIT: Duration = Duration::from_secs(60);

/// A payment to make with [`Wallet::pay`](crate::Wallet::pay).
#[derive(Clone, Debug)]
pub struct Order {
    pub(crate) outputs: Vec<Output>,
    pub(crate) kind: Kind,
    /// Key of the validator that must sign a bond.
    pub(crate) validator: Option<SecretKey>,
    /// The sum that all payments of this request or refund should reach, if it is known.
    pub(crate) due: Option<Amount>,
    /// The date of the request, or of the refunded payment, in milliseconds since 1970 UTC.
    pub(crate) since_ms: u64,
    /// The date after which no attempt is signed.
    pub(crate) deadline_ms: u64,
    /// The names of the id coins to spend, if the order is one transaction of a list or of a publication.
    pub(crate) part: Option<Vec<String>>,
    /// The caller's name for the payment, of up to 200 bytes. An id pays once, for ever. From rule set 5 on, the payment
    /// spends a coin that is derived from it, so that this holds for all copies of the wallet. That costs as much as an
    /// output.
    pub id: Option<String>,
    /// A public note of at most 80 bytes, or 256 from rule set 2 on.
    pub memo: Vec<u8>,
    /// Fee rate in units per byte. The default is the least that the node asks for.
    pub fee_rate: Option<u64>,
    /// Highest fee. The default is [`fee_limit`](crate::keys::fee_limit).
    pub max_fee: Option<Amount>,
    /// Longest wait for finality, a minute by default. Zero does not wait.
    pub wait: Duration,
    /// Pay even if an equal order was paid before, and accept the wallet's payments that the state directory lacks. An id
    /// that is known to be used still pays nothing.
    pub again: bool,
    /// Pay only what earlier payments of this request or refund have left.
    pub rest: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// May be paid any number of times.
    Plain,
    /// Paid once for these outputs and this memo, and once more for each id.
    List,
    /// The only output takes all that the fee leaves.
    Everything,
    /// Joins coins, for a payment that needs more of them than fit a transaction.
    Merge,
    /// Paid once for these outputs and this memo.
    Once,
    /// Paid once for this memo, whatever the amount.
    Refund,
    /// Some rows of a list with an id.
    Part,
    /// Pays nobody, and only spends ids: a cancellation or a publication.
    Closing,
}

impl Order {
    /// Pays one address.
    #[must_use]
    pub fn new(to: Owner, amount: Amount) -> Self {
        Self { kind: Kind::Plain, ..Self::many([(to, amount)]) }
    }

    /// Pays up to 255 addresses in one transaction. An equal list is paid again only with a new [`id`](Self::id), or
    /// with [`again`](Self::again).
    pub fn many(payees: impl IntoIterator<Item = (Owner, Amount)>) -> Self {
        let outputs = payees.into_iter().map(|(to, amount)| Output { amount, lock: Lock::Address(to) }).collect();
        Self {
            outputs,
            kind: Kind::List,
            validator: None,
            due: None,
            since_ms: 0,
            deadline_ms: u64::MAX,
            part: None,
            id: None,
            memo: Vec::new(),
            fee_rate: None,
            max_fee: None,
            wait: WAIT,
            again: false,
            rest: false,
        }
    }

    /// Pays all spendable money, less the fee. A transaction holds at least 100 coins; if the
    /// wallet has more than fit, it takes the largest, and the order has to be repeated. An order
    /// with an id merges the coins first, and takes all.
    #[must_use]
    pub(crate) fn everything(to: Owner) -> Self {
        Self { kind: Kind::Everything, ..Self::new(to, Amount(u64::MAX)) }
    }

    /// Makes a payment unless the wallet has made the same one before.
    #[must_use]
    pub(crate) fn once(payment: Payment) -> Self {
        Self { kind: Kind::Once, ..Self::new(payment.to, payment.amount).with_memo(payment.memo) }
    }

    /// Pays a request once. `amount` is for requests that name none.
    ///
    /// # Errors
    /// Both or neither name an amount.
    pub fn for_request(invoice: &Invoice, amount: Option<Amount>) -> Result<Self, Error> {
        let request = &invoice.request;
        let amount = match (request.amount, amount) {
            (Some(amount), None) | (None, Some(amount)) => amount,
            (None, None) => return Err(Error::usage("the request names no amount", Remedy::GiveAmount)),
            (Some(_), Some(_)) => return Err(Error::input("the request names the amount; leave yours out")),
        };
        let once = Self::once(Payment { to: request.to, amount, memo: request.reference.clone().into() });
        Ok(Self { due: request.amount, since_ms: invoice.issued_ms(), deadline_ms: invoice.deadline_ms(), ..once })
    }

    /// Bonds money of `owner` for a validator.
    #[must_use]
    pub fn bond(validator: SecretKey, owner: Owner, amount: Amount) -> Self {
        let order = Self::bond_for(validator.public(), owner, amount);
        Self { validator: Some(validator), ..order }
    }

    /// Bonds money for a validator whose key is elsewhere, and signs the
    /// [draft](crate::Wallet::draft) there.
    #[must_use]
    pub(crate) fn bond_for(validator: PublicKey, owner: Owner, amount: Amount) -> Self {
        Self { outputs: vec![Output { amount, lock: Lock::Bond { validator, owner } }], ..Self::new(owner, amount) }
    }

    /// Pays back a part of the payment `of`, which brought `received` at the time `since_ms`.
    pub(crate) fn refund(of: Txid, to: Owner, amount: Amount, received: Amount, since_ms: u64) -> Self {
        let order = Self::new(to, amount).with_memo(format!("{REFUND_PREFIX}{of}"));
        Self { kind: Kind::Refund, due: Some(received), since_ms, ..order }
    }

    /// Cancels an id, with the fees and the waiting time of `options`.
    pub(crate) fn cancellation(id: &str, options: &Self) -> Self {
        Self { outputs: Vec::new(), kind: Kind::Closing, ..options.clone() }.with_id(id).with_memo(CANCEL_MEMO)
    }

    /// Sets the [`id`](Self::id).
    #[must_use]
    pub fn with_id(self, id: impl Into<String>) -> Self {
        Self { id: Some(id.into()), ..self }
    }

    /// Sets the memo.
    #[must_use]
    pub fn with_memo(self, memo: impl Into<Vec<u8>>) -> Self {
        Self { memo: memo.into(), ..self }
    }

    /// Refuses an order that contradicts itself.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let problem = match () {
            () if !self.id.as_deref().is_none_or(is_id) => ID_FORM,
            () if self.rest && self.again => "the rest cannot be paid again",
            () if self.rest && (self.due.is_none() || self.memo.is_empty()) => {
                "only a refund, or a request with an amount and a reference, has a rest"
            }
            () => return Ok(()),
        };
        Err(Error::input(problem))
    }

    /// Returns the names of the coins that the order spends from rule set 5 on.
    pub(crate) fn names(&self) -> &[String] {
        self.part.as_deref().unwrap_or(self.id.as_slice())
    }

    pub(crate) const fn is_once(&self) -> bool {
        matches!(self.kind, Kind::Once | Kind::Refund)
    }

    /// Returns the request, if it is for one order. One that lacks an amount, a reference or a deadline may be a printed
    /// code for many payers.
    pub(crate) fn one_order(&self) -> Option<OneOrder> {
        let is_one = self.kind == Kind::Once && !self.memo.is_empty() && self.deadline_ms < u64::MAX;
        is_one.then_some(OneOrder { due: self.due?, since_ms: self.since_ms })
    }

    /// Returns the first payee and its amount.
    pub(crate) fn payee(&self) -> (Owner, Amount) {
        self.outputs.first().map_or((Owner([0; 20]), Amount::ZERO), |output| (*output.lock.owner(), output.amount))
    }

    /// Returns the validator that must sign the order's bond.
    pub(crate) fn cosigner(&self) -> Option<PublicKey> {
        if let Lock::Bond { validator, .. } = self.outputs.first()?.lock { Some(validator) } else { None }
    }

    /// Returns the name under which the journal recognizes a repetition of this order. It does not
    /// depend on the order of payees, or on how a payee's sum is divided into rows.
    pub(crate) fn key(&self) -> String {
        match self.kind {
            Kind::Merge => digest(&"merge"),
            Kind::Closing => closing_key(),
            _ if self.rest => digest(&("rest", self.topic())),
            Kind::Refund if is_removed(Safeguard::RefundAmount) => self.released_key(),
            _ if is_removed(Safeguard::SortedPayees) => digest(&(&self.outputs, &self.memo)),
            _ => key_of(&self.outputs, &self.memo),
        }
    }

    /// Returns the key that versions up to 0.2.0 gave the order.
    pub(crate) fn released_key(&self) -> String {
        let outputs = if self.kind == Kind::Refund { &[][..] } else { &self.outputs };
        digest(&(outputs, &self.memo))
    }

    /// Returns the name under which the journal remembers a payment of this order for good.
    pub(crate) fn topic(&self) -> Option<String> {
        match self.kind {
            Kind::Once | Kind::Refund => Some(self.released_key()),
            Kind::List => Some(format!("list-{}", self.key())),
            Kind::Plain | Kind::Everything | Kind::Merge | Kind::Part | Kind::Closing => None,
        }
    }

    /// Returns whether a transaction does what this order asks for.
    pub(crate) fn fits(&self, body: &TransactionBody) -> bool {
        let has_payee = || body.outputs.first().map(|paid| paid.lock) == self.outputs.first().map(|due| due.lock);
        match self.kind {
            Kind::Everything | Kind::Merge => body.memo == self.memo && body.outputs.len() == 1 && has_payee(),
            _ if self.rest => body.memo == self.memo && has_payee(),
            _ => self.is_paid_by(body),
        }
    }

    /// Returns whether a transaction has this order's memo and outputs, and at most change besides.
    pub(crate) fn is_paid_by(&self, body: &TransactionBody) -> bool {
        let is_equal = |paid: &&[Output]| sums(paid) == sums(&self.outputs);
        body.memo == self.memo && [&body.outputs, without_change(body)].iter().any(is_equal)
    }

    /// Fails unless the transaction that has used the order's id is its result. A list judges its parts itself.
    pub(crate) fn judge(&self, used_by: &Paid) -> Result<(), Error> {
        match &self.id {
            Some(id) if self.part.is_none() && !self.fits(&used_by.body) => Err(match self.kind {
                Kind::Closing => Error::AlreadyPaid(used_by.txid),
                _ if is_cancellation(&used_by.body) => Error::Cancelled(used_by.txid),
                _ => Error::IdInUse(id.clone()),
            }),
            _ => Ok(()),
        }
    }
}

pub(crate) fn is_id(id: &str) -> bool {
    (1..=ID_BYTES_MAX).contains(&id.len()) && !id.contains(char::is_control)
}

/// Returns the [key](Order::key) of all orders that pay nobody.
pub(crate) fn closing_key() -> String {
    digest(&"closing")
}

/// Returns the outputs of a transaction of the wallet, without the last or its pieces if that returns to a payer.
pub(crate) fn without_change(body: &TransactionBody) -> &[Output] {
    let is_change = |last: &Output| body.signers.iter().any(|key| last.lock == Lock::Address(Owner::from(key)));
    match body.outputs.as_slice() {
        [first, .., last] if is_change(last) && has_split_change(body) => std::slice::from_ref(first),
        [others @ .., last] if is_change(last) => others,
        all => all,
    }
}

/// Returns the id of the list to which the id of a [`PART`] belongs. Any other id is returned as it is.
pub(crate) fn list_id(id: &str) -> &str {
    let is_number = |text: &str| text.parse::<usize>().is_ok();
    let is_count =
        |text: &str| text.split_once(" of ").is_some_and(|(part, parts)| is_number(part) && is_number(parts));
    match id.strip_suffix(']').and_then(|rest| rest.rsplit_once(PART)) {
        Some((list, count)) if is_count(count) => list,
        _ => id,
    }
}

/// Returns the payment that the memo of a refund names.
pub(crate) fn refunded_by(memo: &[u8]) -> Option<Txid> {
    str::from_utf8(memo).ok()?.strip_prefix(REFUND_PREFIX)?.parse().ok()
}

/// Returns the [key](Order::key) of an order with these outputs and this memo.
pub(crate) fn key_of(outputs: &[Output], memo: &[u8]) -> String {
    digest(&(sums(outputs), memo.to_vec()))
}

/// Returns one output per lock with the sum of its amounts, in a fixed order.
fn sums(outputs: &[Output]) -> Vec<Output> {
    let mut sorted = outputs.to_vec();
    sorted.sort_by_key(|output| encode(&output.lock));
    let mut sums: Vec<Output> = Vec::new();
    for output in sorted {
        let before = sums.pop_if(|last| last.lock == output.lock).map_or(0, |last| last.amount.units());
        sums.push(Output { amount: Amount(before.saturating_add(output.amount.units())), ..output });
    }
    sums
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_an_old_part_names_its_list() {
        let ids =
            ["wages [list part 2 of 40]", "wages", "wages (part 1 of 2)", "a [list part 1 of 2] [list part 2 of 3]"];
        assert_eq!(ids.map(list_id), ["wages", "wages", "wages (part 1 of 2)", "a [list part 1 of 2]"]);
    }

    /// Stored keys depend on this order.
    #[test]
    fn outputs_are_summed_per_lock_in_the_order_of_the_locks() {
        let output = |(owner, units)| Output { amount: Amount(units), lock: Lock::Address(Owner([owner; 20])) };
        let given = [(9, 1), (2, u64::MAX), (9, 4), (5, 7), (2, 8)].map(output);
        assert_eq!(sums(&given), [(2, u64::MAX), (5, 7), (9, 5)].map(output));
    }
}
