//! Addresses as people paste them.

use crate::Error;
use crate::text::{clean_text, is_blank};
use timecoin_protocol::address::{AddressError, NetworkKind, Owner, parse_any_address};

/// Reads an address, ignoring blanks and quotation marks around it.
///
/// # Errors
/// The message names what the text is instead, such as a link or an address of another currency.
pub fn read_address(text: &str) -> Result<(Owner, NetworkKind), Error> {
    let text = clean_text(text);
    let lower = text.to_ascii_lowercase();
    let begins = |prefixes: &[&str]| prefixes.iter().any(|prefix| lower.starts_with(prefix));
    parse_any_address(text).map_err(|error| {
        Error::input(match () {
            () if begins(&["timecoin:"]) => "this is a payment request, not an address; pay it with `time-cli pay`",
            () if begins(&["http:", "https:"]) => "this is a web link, not an address; copy only the address",
            () if begins(&["bc1", "tb1", "bitcoin:"]) => "this is a Bitcoin address, not a TimeCoin address",
            () if begins(&["0x", "ethereum:"]) => "this is an Ethereum address, not a TimeCoin address",
            () if !begins(&["time1", "ttime1", "dtime1"]) => return AddressError::Prefix.into(),
            () if text.contains('…') || text.contains("..") => "the address is abbreviated; copy all of it",
            () if text.contains(is_blank) => "the address has a blank or a line break in it",
            () if parse_any_address(&lower).is_ok() => "the address mixes upper and lower case; write it in lower case",
            () => return error.into(),
        })
    })
}
