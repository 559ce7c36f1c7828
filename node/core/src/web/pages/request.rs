//! The page of a payment request: a link and a QR code that ask for money to an address.

use super::{Frame, parameter};
use crate::web::bounds::QR_CODE_VERSION_MAX;
use crate::web::root::Root;
use crate::web::text::{Id, Money, sentence};
use crate::web::{Site, page};
use askama::Template;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;
use qrcodegen::{DataTooLong, QrCode, QrCodeEcc, QrSegment, Version};
use std::fmt::Write as _;
use std::sync::Arc;
use timecoin_common::amount::read_amount;
use timecoin_common::request::{PaymentRequest, RequestError};
use timecoin_common::text::printable;
use timecoin_protocol::address::{Owner, parse_address};

#[derive(Debug, Template)]
#[template(path = "request.html", whitespace = "minimize")]
struct Request {
    frame: Frame,
    address: Id,
    /// The form's text, as submitted.
    amount: String,
    reference: String,
    label: String,
    made: Result<Made, String>,
}

/// A valid payment request.
#[derive(Debug)]
struct Made {
    amount: Option<Money>,
    uri: String,
    code: Picture,
    /// The same request on the checkout of the network's wallet page.
    checkout: Option<String>,
}

/// A QR code as an SVG path, which is to be drawn as a line one module wide.
#[derive(Debug)]
struct Picture {
    side: i32,
    path: String,
}

/// The reason a request could not be created.
#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("the reference has {0} bytes, a payment can carry {1}")]
    Reference(usize, usize),
    #[error("is {0} meant as thousands, or with decimals? Write {1} or {0}0")]
    Ambiguous(String, String),
    #[error("the texts are too long for a QR code")]
    TooLong(#[from] DataTooLong),
}

pub async fn show(
    State(site): State<Arc<Site>>,
    root: Root,
    Path(text): Path<String>,
    RawQuery(query): RawQuery,
) -> Response {
    let owner = match parse_address(&text, site.context.network()) {
        Ok(owner) => owner,
        Err(error) => return site.no_address(root, &text, &error),
    };
    let field = |name| parameter(query.as_deref(), name).unwrap_or_default();
    let amount = field("amount");
    let reference = field("reference");
    let label = field("label");
    let made = make(&site, owner, amount.trim(), &reference, &label).map_err(|problem| sentence(&problem.to_string()));
    let status = if made.is_ok() { StatusCode::OK } else { StatusCode::BAD_REQUEST };
    let address = Id::new(site.context.address(&owner));
    let [reference, label] = [reference, label].map(|text| printable(&text));
    page(status, &Request { frame: site.frame(root, ""), address, amount, reference, label, made })
}

fn make(site: &Site, to: Owner, amount: &str, reference: &str, label: &str) -> Result<Made, Problem> {
    if may_be_thousands(amount) {
        return Err(Problem::Ambiguous(amount.to_owned(), amount.replace(['.', ','], "")));
    }
    let amount = if amount.is_empty() { None } else { Some(read_amount(amount).map_err(RequestError::from)?) };
    let memo_bytes_max = site.context.view.state.load().rules.limits().memo_bytes_max;
    if reference.len() > memo_bytes_max {
        return Err(Problem::Reference(reference.len(), memo_bytes_max));
    }
    let reference = reference.to_owned();
    let label = label.to_owned();
    let request = PaymentRequest { to, network: site.context.network(), amount, reference, label };
    request.uri()?;
    let uri = request.link_with_checksum();
    let page = site.context.view.invitation.wallet.get();
    // A phone's camera opens only web links.
    let code = Picture::of(&page.map_or_else(|| uri.clone(), |page| format!("{page}#{uri}")))?;
    let checkout = page.map(|page| format!("{page}checkout.html#{uri}"));
    Ok(Made { amount: amount.map(Money), code, uri, checkout })
}

/// Returns whether an amount such as `1.250` means a thousand times as much in some countries as in others.
fn may_be_thousands(amount: &str) -> bool {
    amount.split_once(['.', ',']).is_some_and(|(whole, fraction)| {
        let is_digits = whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit());
        is_digits && (1..=3).contains(&whole.len()) && !whole.starts_with('0') && fraction.len() == 3
    })
}

impl Picture {
    fn of(text: &str) -> Result<Self, DataTooLong> {
        let segments = QrSegment::make_segments(text);
        let versions = (Version::MIN, Version::new(QR_CODE_VERSION_MAX));
        let code = QrCode::encode_segments_advanced(&segments, QrCodeEcc::Low, versions.0, versions.1, None, true)?;
        let mut path = String::new();
        for y in 0..code.size() {
            let mut x = 0;
            while x < code.size() {
                let run = (x..code.size()).take_while(|x| code.get_module(*x, y)).count();
                if run > 0 {
                    let _ = write!(path, "M{x} {y}h{run}");
                }
                x = x.saturating_add(i32::try_from(run).unwrap_or(i32::MAX)).saturating_add(1);
            }
        }
        Ok(Self { side: code.size(), path })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_draws_each_dark_module_once() {
        let text = "timecoin:dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3?amount=1.5";
        let (picture, code) = (Picture::of(text).unwrap(), QrCode::encode_text(text, QrCodeEcc::Low).unwrap());
        let numbers = |run: &str| run.split([' ', 'h']).map(|number| number.parse().unwrap()).collect::<Vec<i32>>();
        let drawn =
            picture.path.split('M').skip(1).map(numbers).flat_map(|run| (0..run[2]).map(move |x| (run[0] + x, run[1])));
        let dark = (0..code.size()).flat_map(|y| (0..code.size()).map(move |x| (x, y)));
        assert!(drawn.eq(dark.filter(|(x, y)| code.get_module(*x, *y))));
        assert_eq!(picture.side, code.size());
    }
}
