//! The warning that the validator key runs on another node, which is the first sign of a leak.

use crate::clock::span_text;
use crate::view::View;
use std::time::Duration;

/// Time for which the warning outlasts the other node's last announcement. A node announces itself twice a minute.
const WARNING_TIME: Duration = Duration::from_secs(600);

/// Returns the other node's addresses and the remedy, if there has been such a node lately.
pub(crate) fn warning(view: &View) -> Option<String> {
    let last = view.key_elsewhere.load();
    let (other, arrival) = last.as_deref().filter(|(_, arrival)| arrival.elapsed() < WARNING_TIME)?;
    // A thief chooses the host names, which must not pass for advice or for lines of the log.
    let is_plain = |address: &String| address.chars().all(|it| it.is_ascii_alphanumeric() || "/.:-_".contains(it));
    let addresses: Vec<String> = other.addresses.iter().map(ToString::to_string).filter(is_plain).collect();
    let addresses = if addresses.is_empty() { "no address".to_owned() } else { addresses.join(", ") };
    Some(format!(
        "another node runs with this validator's key: {} announced itself {} ago, with {addresses}. If both are \
         yours, stop the copy now, or the bond may be slashed. Otherwise follow \"A leaked validator key\" in KEYS.md",
        other.peer,
        span_text(arrival.elapsed().as_secs().saturating_mul(1_000))
    ))
}
