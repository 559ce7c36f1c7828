//! Arguments and results in JSON. A `bigint` travels as `{"$units": "5"}`, a `Date` as `{"$date": 5}`.

use crate::Error;
use crate::chain::history::{memo_text, payers};
use crate::chain::watch::Incoming;
use crate::text::{clean_text, in_quotes};
use serde_json::{Map, Value, json};
use std::fmt::Display;
use std::str::FromStr;
use timecoin_protocol::address::{NetworkKind, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::{Output, TransactionBody};

/// The named arguments of a call. Each is taken once, and `null` counts as absent.
pub(super) struct Arguments(Map<String, Value>);

/// Returns the value of an argument that must be given.
pub(super) fn required<T>(name: &str, value: Option<T>) -> Result<T, Error> {
    value.ok_or_else(|| Error::input(format!("`{name}` is missing")))
}

impl Arguments {
    pub(super) fn parse(json: &[u8]) -> Result<Self, Error> {
        match serde_json::from_slice(json) {
            Ok(Value::Object(arguments)) => Ok(Self(arguments)),
            _ => Err(Error::input("an argument is not valid Unicode, or is nested too deeply")),
        }
    }

    fn take<T>(&mut self, name: &str, kind: &str, read: fn(&Value) -> Option<T>) -> Result<Option<T>, Error> {
        let given = self.0.remove(name).filter(|value| !value.is_null());
        given.map(|value| read(&value).ok_or_else(|| Error::input(format!("`{name}` must be {kind}")))).transpose()
    }

    pub(super) fn optional_text(&mut self, name: &str) -> Result<Option<String>, Error> {
        self.take(name, "a string", |value| value.as_str().map(str::to_owned))
    }

    pub(super) fn text(&mut self, name: &str) -> Result<String, Error> {
        required(name, self.optional_text(name)?)
    }

    pub(super) fn texts(&mut self, name: &str) -> Result<Vec<String>, Error> {
        let read = |list: &Value| list.as_array()?.iter().map(|item| item.as_str().map(str::to_owned)).collect();
        Ok(self.take(name, "an array of strings", read)?.unwrap_or_default())
    }

    pub(super) fn flag(&mut self, name: &str) -> Result<bool, Error> {
        Ok(self.take(name, "true or false", Value::as_bool)?.unwrap_or_default())
    }

    pub(super) fn count(&mut self, name: &str) -> Result<Option<u64>, Error> {
        self.take(name, "a whole number, and not negative", Value::as_u64)
    }

    /// Takes a `Date`, as milliseconds since 1970 UTC.
    pub(super) fn time_ms(&mut self, name: &str) -> Result<Option<u64>, Error> {
        self.take(name, "a Date", |value| value.get("$date")?.as_u64())
    }

    /// Takes an amount. A string could mean TIME or units, and a number may have been rounded.
    pub(super) fn amount(&mut self, name: &str) -> Result<Option<Amount>, Error> {
        let kind = "a bigint of units from 0n to 2n ** 64n - 1n, such as 2n * TIME or await parseAmount(\"1.5\")";
        self.take(name, kind, |value| value.get("$units")?.as_str()?.parse().ok().map(Amount))
    }

    /// Takes an argument if it is this word.
    pub(super) fn is_word(&mut self, name: &str, word: &str) -> bool {
        self.0.get(name).is_some_and(|value| value == word) && self.0.remove(name).is_some()
    }

    pub(super) fn optional<T: FromStr<Err: Display + 'static>>(&mut self, name: &str) -> Result<Option<T>, Error> {
        self.optional_text(name)?.map(|text| parsed(name, &text)).transpose()
    }

    pub(super) fn parsed<T: FromStr<Err: Display + 'static>>(&mut self, name: &str) -> Result<T, Error> {
        required(name, self.optional(name)?)
    }

    pub(super) fn list<T: FromStr<Err: Display + 'static>>(&mut self, name: &str) -> Result<Vec<T>, Error> {
        self.texts(name)?.iter().map(|text| parsed(name, text)).collect()
    }

    /// Refuses the arguments that were not taken, since a misspelled one must not pass for absent.
    pub(super) fn finish(self) -> Result<(), Error> {
        self.0.keys().next().map_or(Ok(()), |name| Err(Error::input(format!("there is no option {}", in_quotes(name)))))
    }
}

fn parsed<T: FromStr<Err: Display + 'static>>(name: &str, text: &str) -> Result<T, Error> {
    clean_text(text).parse().map_err(|error: T::Err| {
        let fact = format!("`{name}`: {error}");
        match (&error as &dyn std::any::Any).downcast_ref() {
            Some(&Error::Usage { remedy, .. }) => Error::Usage { fact, remedy },
            _ => Error::input(fact),
        }
    })
}

/// Returns an object. It compiles to much less code than `json!`.
pub(super) fn object<const N: usize>(fields: [(&str, Value); N]) -> Value {
    fn collect(fields: &mut dyn Iterator<Item = (&str, Value)>) -> Value {
        let mut object = Map::new();
        fields.for_each(|(name, value)| drop(object.insert(name.to_owned(), value)));
        object.into()
    }
    collect(&mut fields.into_iter())
}

pub(super) fn text(value: impl Display) -> Value {
    value.to_string().into()
}

pub(super) fn units(units: impl Display) -> Value {
    object([("$units", text(units))])
}

pub(super) fn amount(amount: Amount) -> Value {
    units(amount.units())
}

pub(super) fn date(time_ms: u64) -> Value {
    object([("$date", time_ms.into())])
}

pub(super) fn network(kind: NetworkKind) -> Value {
    json!(kind)
}

pub(super) fn payee(address: String, paid: Amount) -> Value {
    object([("address", address.into()), ("amount", amount(paid))])
}

pub(super) fn payees(outputs: &[Output], kind: NetworkKind) -> Value {
    outputs.iter().map(|output| payee(address_text(output.lock.owner(), kind), output.amount)).collect()
}

pub(super) fn payer_addresses(body: &TransactionBody, kind: NetworkKind) -> Value {
    payers(body).iter().map(|payer| address_text(payer, kind)).collect()
}

pub(super) fn memo(bytes: &[u8]) -> Value {
    memo_text(bytes).into()
}

pub(super) fn incoming(payment: Incoming) -> Value {
    object([
        ("id", payment.id.into()),
        ("txid", text(payment.txid)),
        ("address", payment.address.into()),
        ("amount", amount(payment.amount)),
        ("reference", payment.reference.into()),
        ("payers", payment.payers.into()),
        ("height", payment.height.into()),
        ("receipt", payment.receipt.into()),
        ("checkpoint", payment.checkpoint.into()),
    ])
}
