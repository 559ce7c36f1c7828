//! Requests for a payment, as a URI that fits a link or a QR code:
//! `timecoin:ADDRESS?amount=1.5&reference=order-17&label=Tea%20shop`.
//!
//! It follows BIP 321. The reference becomes the memo of the payment, so one address serves all
//! customers.
//!
//! Chat programs and shells cut links, and most of a link's prefixes are links too, with another amount or
//! reference. So a link may begin with a `checksum` of both. It comes first, because a cut must not remove it.

use crate::amount::{AmountError, format_time, parse_amount};
use crate::text::clean_text;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use sha2::{Digest, Sha256};
use std::fmt;
use std::str::FromStr;
use timecoin_protocol::address::{AddressError, NetworkKind, Owner, address_text, parse_any_address};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::DUST_UNITS;
use timecoin_protocol::rules::RuleSet;

/// Longest reference that any known rules allow. The wallet checks the present ones when it pays.
const MEMO_BYTES_MAX: usize = RuleSet::NEWEST.limits().memo_bytes_max;
/// Maximum length of a wallet page's URL, in bytes.
const URL_BYTES_MAX: usize = 200;
/// The URI scheme.
const SCHEME: &str = "timecoin";
/// Name of the parameter with the checksum. Without `req-`, wallets that do not know it ignore it.
const CHECKSUM: &str = "checksum";
/// Names of all parameters that wallets write.
const PARAMETERS: [&str; 6] = [CHECKSUM, "amount", "reference", "label", "time", "exp"];
/// Characters to percent-encode: all except the unreserved ones of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A request for a payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PaymentRequest {
    /// The payee.
    pub to: Owner,
    /// The network of the address.
    pub network: NetworkKind,
    /// The amount, unless the payer chooses it.
    pub amount: Option<Amount>,
    /// Required memo of the payment; empty to allow any.
    pub reference: String,
    /// Name of the payee or of the goods, for the payer. It is not part of the payment.
    pub label: String,
}

/// An error from parsing a payment request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The scheme is wrong or missing.
    #[error("a payment request begins with {SCHEME}: and an address, as in {SCHEME}:dtime1…?amount=1.5")]
    Scheme,
    /// Invalid address.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// Invalid amount.
    #[error(transparent)]
    Amount(#[from] AmountError),
    /// A parameter occurs twice.
    #[error("the payment request has two values for \"{0}\"; ask for another one")]
    Twice(String),
    /// An unknown required parameter.
    #[error("the payment request needs \"{0}\", which this program does not know; pay with a newer one")]
    Unknown(String),
    /// The reference does not fit a memo.
    #[error("the reference has {0} bytes, a payment can carry {MEMO_BYTES_MAX}")]
    TooLong(usize),
    /// The amount is too small to be paid.
    #[error(
        "the smallest amount that can be paid is {}; leave the amount out to let the payer choose",
        Amount(DUST_UNITS)
    )]
    TooSmall,
    /// A parameter is not valid UTF-8.
    #[error("the payment request is damaged: \"{0}\" is not a text")]
    NotText(String),
    /// The link was cut short, or does not fit its checksum.
    #[error("the payment request is damaged: it does not fit its checksum")]
    Checksum,
}

impl PaymentRequest {
    /// Returns the URI, unless a payer's wallet would refuse it.
    ///
    /// # Errors
    /// The reference is too long, or the amount too small.
    pub fn uri(&self) -> Result<String, RequestError> {
        if self.amount.is_some_and(|amount| amount.units() < DUST_UNITS) {
            return Err(RequestError::TooSmall);
        }
        let uri = self.to_string();
        uri.parse::<Self>().map(|_| uri)
    }

    /// Returns the URI with a checksum, unless it has nothing that a cut could change.
    pub fn link_with_checksum(&self) -> String {
        let uri = self.to_string();
        if self.amount.is_none() && self.reference.is_empty() {
            return uri;
        }
        uri.replacen('?', &format!("?{CHECKSUM}={}&", self.checksum()), 1)
    }

    /// Returns whether `link` has this request's checksum or none, and is not visibly cut.
    pub fn is_intact_in(&self, link: &str) -> bool {
        let values = |wanted| link_parameters(link).filter(move |(name, _)| name.eq_ignore_ascii_case(wanted));
        let has = |name| values(name).next().is_some();
        let is_cut = match link_parameters(link).last() {
            // Hand-made links may end with a spare `&`, which does no harm once they have their reference.
            Some(("", "")) => bare(link).contains('?') && (self.reference.is_empty() || has(CHECKSUM)),
            Some((name, "")) if !bare(link).ends_with('=') => {
                PARAMETERS.iter().any(|known| known.starts_with(&name.to_ascii_lowercase()))
            }
            _ => has(CHECKSUM) && has("time") && !has("exp"),
        };
        !is_cut && values(CHECKSUM).all(|(_, checksum)| checksum.eq_ignore_ascii_case(&self.checksum()))
    }

    /// Returns the checksum. It covers decoded values, since programs on the way may encode a link differently.
    fn checksum(&self) -> String {
        let units = self.amount.map(|amount| amount.units().to_string()).unwrap_or_default();
        let [a, b, c, d, ..]: [u8; 32] = Sha256::digest(format!("{units}:{}", self.reference)).into();
        hex::encode([a, b, c, d])
    }
}

impl fmt::Display for PaymentRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}:{}", address_text(&self.to, self.network))?;
        let amount = self.amount.map(format_time).unwrap_or_default();
        let parameters = [("amount", &amount), ("reference", &self.reference), ("label", &self.label)];
        let given = parameters.into_iter().filter(|(_, value)| !value.is_empty());
        given
            .zip(std::iter::once('?').chain(std::iter::repeat('&')))
            .try_for_each(|((name, value), before)| write!(f, "{before}{name}={}", utf8_percent_encode(value, ESCAPED)))
    }
}

/// Removes the fragment, and the blanks, quotation marks and angle brackets that mail puts around links.
fn bare(link: &str) -> &str {
    let link = clean_text(link);
    let link = link.strip_prefix('<').and_then(|link| link.strip_suffix('>')).unwrap_or(link);
    // A wallet page has the request in its fragment.
    let inner = link.split_once('#').filter(|(page, inner)| page.starts_with("http") && inner.starts_with(SCHEME));
    let link = inner.map_or(link, |(_, inner)| inner);
    let mut cuts = link.match_indices('#').map(|(at, _)| link.split_at(at));
    cuts.find(|(before, after)| !is_character_reference(before, after)).map_or(link, |(before, _)| before)
}

/// Returns whether the `#` that begins `after` is part of an HTML reference such as `&#38;`.
fn is_character_reference(before: &str, after: &str) -> bool {
    let follows_ampersand = ["&", "&amp;", "&#38;", "\\u0026"].iter().any(|ampersand| before.ends_with(ampersand));
    let number = after.strip_prefix('#').unwrap_or(after).trim_start_matches(['x', 'X']);
    let rest = number.trim_start_matches(|c: char| c.is_ascii_hexdigit());
    follows_ampersand && rest.len() < number.len() && rest.starts_with(';')
}

/// Returns the names and encoded values in a link, also if it was copied from HTML or JSON source.
pub fn link_parameters(link: &str) -> impl Iterator<Item = (&str, &str)> {
    let query = bare(link).split_once('?').map_or("", |(_, query)| query);
    query.split('&').flat_map(|part| part.split("\\u0026")).map(|parameter| {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        // A semicolon ends `&amp;` or `&#38;`.
        (name.rsplit(';').next().unwrap_or(name).trim(), value)
    })
}

impl FromStr for PaymentRequest {
    type Err = RequestError;

    fn from_str(text: &str) -> Result<Self, RequestError> {
        let request = Self::parse_unchecked(text)?;
        if request.is_intact_in(text) { Ok(request) } else { Err(RequestError::Checksum) }
    }
}

impl PaymentRequest {
    /// Reads a link without regard to its checksum.
    ///
    /// # Errors
    /// The link is no payment request, or has a value that a payer could misunderstand.
    pub fn parse_unchecked(text: &str) -> Result<Self, RequestError> {
        let (scheme, rest) = bare(text).split_once(':').ok_or(RequestError::Scheme)?;
        if !scheme.eq_ignore_ascii_case(SCHEME) {
            return Err(RequestError::Scheme);
        }
        let address = rest.split('?').next().unwrap_or(rest).trim_matches(['/', ' ']);
        let (to, network) = parse_any_address(address)?;
        let mut amount = None;
        let mut reference = None;
        let mut label = None;
        for (name, value) in link_parameters(text) {
            let place = match name.to_ascii_lowercase().as_str() {
                "amount" => &mut amount,
                "reference" => &mut reference,
                "label" => &mut label,
                name if name.starts_with("req-") => return Err(RequestError::Unknown(name.to_owned())),
                _ => continue,
            };
            let value = percent_decode_str(value).decode_utf8().map_err(|_| RequestError::NotText(value.to_owned()))?;
            if place.replace(value.into_owned()).is_some() {
                return Err(RequestError::Twice(name.to_owned()));
            }
        }
        let reference: String = reference.unwrap_or_default();
        if reference.len() > MEMO_BYTES_MAX {
            return Err(RequestError::TooLong(reference.len()));
        }
        let amount = amount.map(|amount: String| parse_amount(&amount)).transpose()?;
        Ok(Self { to, network, amount, reference, label: label.unwrap_or_default() })
    }
}

/// Reads the URL of a wallet page, and ends it with a slash.
///
/// # Errors
/// It is no web URL, or has characters that are unsafe in commands and pages.
pub fn read_page_url(text: &str) -> Result<String, String> {
    let url = clean_text(text).trim_end_matches("index.html").trim_end_matches('/');
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://")).unwrap_or_default();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:/%[]".contains(&byte);
    if rest.is_empty() || url.len() >= URL_BYTES_MAX || !rest.bytes().all(is_plain) {
        return Err(format!(
            "write a URL like https://wallet.example.org/wallet/, of up to {URL_BYTES_MAX} letters, digits and -._:/%"
        ));
    }
    Ok(format!("{url}/"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const ADDRESS: &str = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";

    fn read(rest: &str) -> Result<PaymentRequest, RequestError> {
        format!("timecoin:{ADDRESS}{rest}").parse()
    }

    #[test]
    fn a_request_says_who_is_paid_how_much_and_for_what() {
        let text = format!("timecoin:{ADDRESS}?amount=1.5&reference=order%2017&label=T%C3%A9%20%26%20more");
        let request: PaymentRequest = text.parse().unwrap();
        assert_eq!((request.amount, request.reference.as_str()), (Some(Amount(150_000_000)), "order 17"));
        assert_eq!((request.label.as_str(), request.network), ("Té & more", NetworkKind::Devnet));
        assert_eq!(request.to_string(), text);
        let bare = read("").unwrap();
        assert_eq!((bare.amount, bare.to_string()), (None, format!("timecoin:{ADDRESS}")));
        assert_eq!(format!("TIMECOIN:{}", ADDRESS.to_uppercase()).parse(), Ok(bare), "as QR codes have it");
    }

    #[test]
    fn what_a_payer_could_misunderstand_is_refused() {
        assert_eq!(read("?amount=1&amount=2"), Err(RequestError::Twice("amount".to_owned())));
        assert_eq!(read("?req-expires=1"), Err(RequestError::Unknown("req-expires".to_owned())));
        assert_eq!(read(&format!("?reference={}", "x".repeat(257))), Err(RequestError::TooLong(257)));
        assert_eq!(read("?label=%ff"), Err(RequestError::NotText("%ff".to_owned())));
        assert!(matches!(read("?amount=-1"), Err(RequestError::Amount(_))));
        assert!(matches!(read("x"), Err(RequestError::Address(_))));
        assert_eq!("bitcoin:x".parse::<PaymentRequest>(), Err(RequestError::Scheme));
        assert!(read("?color=red").is_ok(), "what need not be understood is ignored");
    }

    #[test]
    fn links_copied_from_html_json_or_mail_keep_their_reference() {
        for and in ["&amp;", "&amp;amp;", "&#38;", "&#038;", "&#x26;", "&amp;#38;", "\\u0026"] {
            let link = format!(" <timecoin://{ADDRESS}?amount=1{and}reference=a>\r\n");
            assert_eq!(link.parse(), read("?amount=1&reference=a"), "{link}");
        }
    }

    #[test]
    fn a_fragment_is_no_part_of_the_request() {
        for rest in ["", "?amount=1", "?reference=a", "?amount=1&#38;reference=a", "?reference=a&"] {
            for fragment in ["#", "#top", "#top?amount=2&label=b"] {
                assert_eq!(read(&format!("{rest}{fragment}")).unwrap(), read(rest).unwrap(), "{rest}{fragment}");
            }
        }
        assert_eq!(read("?reference=a%2317#38;").unwrap().reference, "a#17");
        assert_eq!(link_parameters("x?time=1&exp=60#top").collect::<Vec<_>>(), [("time", "1"), ("exp", "60")]);
    }

    #[test]
    fn the_link_of_a_wallet_page_or_checkout_is_its_request() {
        for page in ["https://wallet.example.org/wallet/", "http://127.0.0.1:1/wallet/checkout.html?back=/a"] {
            assert_eq!(
                format!("{page}#timecoin:{ADDRESS}?amount=1&reference=a").parse(),
                read("?amount=1&reference=a")
            );
        }
    }

    /// Other wallets compute it too: `printf '1250000000:order 17' | sha256sum`.
    #[test]
    fn the_checksum_comes_first_and_covers_the_decoded_values() {
        let request = read("?amount=12.5&reference=order%2017").unwrap();
        assert_eq!(
            request.link_with_checksum(),
            format!("timecoin:{ADDRESS}?checksum=d7868db8&amount=12.5&reference=order%2017")
        );
        assert_eq!(read("?CHECKSUM=D7868DB8&amp;reference=%6Frder 17&amp;amount=12.50"), Ok(request));
        assert!(read("?checksum=d7868db8&amount=12.5&reference=order%2017.").is_err());
    }

    /// Regression test: a link that was cut within `?checksum` was paid without its reference.
    #[test]
    fn a_link_that_is_visibly_cut_is_refused() {
        let whole = "?checksum=d7868db8&amount=12.5&reference=order%2017";
        let late = ["&", "&lab", "&time=17", "&time=17&ex"].map(|end| format!("{whole}{end}"));
        let early = ["?", "?c", "?CHECKSU", "?checksum", "?amount=1&", "?amount=1&amp;ref", "?amount=1&reference"];
        for cut in early.into_iter().chain(late.iter().map(String::as_str)) {
            assert!(read(cut).is_err(), "{cut}");
        }
        assert!(read("?amount=1&reference=").is_ok() && read("?amount=1&flag").is_ok());
    }

    #[test]
    fn an_amount_may_begin_with_its_point() {
        assert_eq!(read("?amount=.5").unwrap().amount, Some(Amount(50_000_000)));
    }

    proptest! {
        #[test]
        fn a_request_reads_as_it_was_written(units in 1..u64::MAX, reference in "\\PC{0,20}", label in "\\PC{0,40}") {
            let (to, network) = parse_any_address(ADDRESS).unwrap();
            let request = PaymentRequest { to, network, amount: Some(Amount(units)), reference, label };
            prop_assert_eq!(request.to_string().parse(), Ok(request));
        }

        /// Regression test: 22 prefixes of one link asked for another amount or reference.
        #[test]
        fn no_cut_of_a_link_changes_its_amount_or_reference(
            units in proptest::option::of(1..u64::MAX),
            reference in "\\PC{0,20}",
        ) {
            let (to, network) = parse_any_address(ADDRESS).unwrap();
            let request = PaymentRequest { to, network, amount: units.map(Amount), reference, label: "Tea".to_owned() };
            let link = request.link_with_checksum();
            prop_assert_eq!(link.parse(), Ok(request.clone()));
            for cut in (link.find('?').unwrap() + 1..link.len()).filter_map(|length| link[..length].parse::<PaymentRequest>().ok()) {
                let asked = (cut.amount, cut.reference.as_str());
                prop_assert!(asked == (request.amount, request.reference.as_str()), "{cut}");
            }
        }
    }
}
