//! Orders: the payees, memo and limits of a payment, before any coin is chosen.

use crate::wallet::{Limits, Payment, Target};
use sha2::{Digest, Sha256};
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{Lock, Output, TransactionBody};

/// Default of [`Order::wait`].
const WAIT: Duration = Duration::from_secs(60);

/// A payment to make with [`Wallet::pay`](crate::Wallet::pay).
#[derive(Clone, Debug)]
pub struct Order {
    pub(crate) outputs: Vec<Output>,
    pub(crate) kind: Kind,
    /// Key of the validator that must sign a bond.
    pub(crate) validator: Option<SecretKey>,
    /// A public note of at most 80 bytes, or 256 from rule set 2 on.
    pub memo: Vec<u8>,
    /// Fee rate in units per byte. The default is the least that the node asks for.
    pub fee_rate: Option<u64>,
    /// Highest fee. The default is [`fee_limit`](crate::wallet::fee_limit).
    pub max_fee: Option<Amount>,
    /// Longest wait for finality, a minute by default. Zero does not wait.
    pub wait: Duration,
    /// Pay even if this order was paid before.
    pub again: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// May be paid any number of times.
    Plain,
    /// The only output takes all that the fee leaves.
    Everything,
    /// Paid once for these outputs and this memo.
    Once,
    /// Paid once for this memo, whatever the amount.
    Refund,
}

impl Order {
    /// Pays one address.
    #[must_use]
    pub fn new(to: Owner, amount: Amount) -> Self {
        Self::many([(to, amount)])
    }

    /// Pays up to 255 addresses in one transaction.
    pub fn many(payees: impl IntoIterator<Item = (Owner, Amount)>) -> Self {
        let outputs = payees.into_iter().map(|(to, amount)| Output { amount, lock: Lock::Address(to) }).collect();
        Self {
            outputs,
            kind: Kind::Plain,
            validator: None,
            memo: Vec::new(),
            fee_rate: None,
            max_fee: None,
            wait: WAIT,
            again: false,
        }
    }

    /// Pays all spendable money, less the fee. A transaction holds at least 100 coins; if the
    /// wallet has more than fit, it takes the largest, and the order has to be repeated.
    #[must_use]
    pub fn everything(to: Owner) -> Self {
        Self { kind: Kind::Everything, ..Self::new(to, Amount(u64::MAX)) }
    }

    /// Makes a payment unless the wallet has made the same one before. Use it for payment requests.
    #[must_use]
    pub fn once(payment: Payment) -> Self {
        Self { kind: Kind::Once, ..Self::new(payment.to, payment.amount).with_memo(payment.memo) }
    }

    /// Bonds money of `owner` for a validator.
    #[must_use]
    pub fn bond(validator: SecretKey, owner: Owner, amount: Amount) -> Self {
        let outputs = vec![Output { amount, lock: Lock::Bond { validator: validator.public(), owner } }];
        Self { outputs, validator: Some(validator), ..Self::many([]) }
    }

    pub(crate) fn refund(of: Txid, to: Owner, amount: Amount) -> Self {
        Self { kind: Kind::Refund, ..Self::new(to, amount).with_memo(format!("refund {of}")) }
    }

    /// Sets the memo.
    #[must_use]
    pub fn with_memo(self, memo: impl Into<Vec<u8>>) -> Self {
        Self { memo: memo.into(), ..self }
    }

    pub(crate) fn target(&self, fee_rate: u64, limits: Limits) -> Target<'_> {
        Target { outputs: &self.outputs, memo: &self.memo, more_signers: self.validator.iter().len(), fee_rate, limits }
    }

    pub(crate) const fn is_once(&self) -> bool {
        matches!(self.kind, Kind::Once | Kind::Refund)
    }

    /// Returns the outputs that tell this order from others with the same memo.
    fn identity(&self) -> &[Output] {
        if self.kind == Kind::Refund { &[] } else { &self.outputs }
    }

    /// Returns the name under which the journal recognizes a repetition of this order.
    pub(crate) fn key(&self) -> String {
        hex::encode(Sha256::digest(encode(&(self.identity(), &self.memo))))
    }

    pub(crate) fn is_paid_by(&self, body: &TransactionBody) -> bool {
        body.memo == self.memo && self.identity().iter().all(|output| body.outputs.contains(output))
    }
}
