//! A node as a system service: it waits for addresses that come late in a boot, and keeps a status line.

use crate::cli::failure::Failure;
use std::convert::Infallible;
use std::io::ErrorKind;
use std::time::Duration;
use timecoin_core::node::{Node, NodeBuilder, StartError};
use timecoin_core::platform::{ServiceState, notify_service};
use timecoin_core::status::health::why_not_current;
use timecoin_core::status::signing;
use timecoin_core::view::View;
use tokio::time::{Instant, sleep};

/// Time after which a listening address that this machine lacks counts as mistyped. Systemd gives the service that
/// brings it up, such as a VPN, as long.
const ADDRESS_WAIT_MAX: Duration = Duration::from_secs(90);
/// Interval between two starts while an address is missing.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between updates of the status line.
const STATUS_INTERVAL: Duration = Duration::from_secs(2);

/// Starts a node, and waits for listening addresses that this machine does not have yet. The exit code of that error
/// means a wrong configuration, after which a service stays down.
pub(super) async fn start(builder: &NodeBuilder) -> Result<Node, Failure> {
    let deadline = Instant::now() + ADDRESS_WAIT_MAX;
    let mut awaited = None;
    notify_service(ServiceState::Status("starting"));
    loop {
        let failure = match builder.start().await {
            Ok(node) => return Ok(node),
            Err(error) => Failure::from(error),
        };
        if Instant::now() >= deadline {
            return Err(failure);
        }
        let Some(missing) = missing_address(&failure) else { return Err(failure) };
        if awaited.as_ref() != Some(&missing) {
            let seconds = deadline.saturating_duration_since(Instant::now()).as_secs_f64().ceil();
            let hint = failure.hint().unwrap_or_default();
            tracing::warn!("waiting up to {seconds} s for {missing}; if it is mistyped, {hint}");
            notify_service(ServiceState::Status(&format!("waiting for {missing}")));
            awaited = Some(missing);
        }
        // The wait must not use up the time that a unit allows for the start.
        notify_service(ServiceState::Delayed(ADDRESS_WAIT_MAX));
        sleep(RETRY_INTERVAL).await;
    }
}

/// Describes the address whose absence is the cause of `failure`.
fn missing_address(failure: &Failure) -> Option<String> {
    match failure {
        Failure::Start(StartError::Listen { address, purpose, source })
            if source.kind() == ErrorKind::AddrNotAvailable =>
        {
            Some(format!("the address {address} for {purpose}, which this machine does not have yet"))
        }
        _ => None,
    }
}

/// Updates the line that `systemctl status` shows, for as long as it is polled.
pub(super) async fn show_status(view: &View) -> Infallible {
    loop {
        notify_service(ServiceState::Status(&status(view)));
        sleep(STATUS_INTERVAL).await;
    }
}

fn status(view: &View) -> String {
    let state = view.state.load();
    let weight = view.validator.map(|key| state.validators.weight_of(&key)).filter(|weight| weight.0 > 0);
    let activity = match (why_not_current(view), weight, signing::Outlook::of(view).reason()) {
        (Some(reason), ..) => format!("not current: {reason}"),
        (None, Some(_), Some(reason)) => format!("not signing: {reason}"),
        (None, Some(weight), None) if !weight.is_seat() => "voting".to_owned(),
        _ => "following".to_owned(),
    };
    format!("block {}, peers {}, {activity}", state.height.0, view.peers.load().len())
}
