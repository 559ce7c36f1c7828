//! The Rust half of the JavaScript package in `js/`. It is no part of this crate's API.
//!
//! The WebAssembly module imports nothing. JavaScript hands [`turn`] one event, such as a new call or
//! the answer of a node. The running calls go on as far as they can, and `turn` returns their effects:
//! requests, storage operations, timers and results. `js/src/core.js` carries those out.
//!
//! | file | job |
//! |---|---|
//! | `host` | the effects, as a [`Host`](crate::host::Host) |
//! | `values`, `failure` | arguments, results and errors in JSON |
//! | `offline` | calls that need no node |
//! | `session`, `receiving`, `paying` | calls on a connection |

mod failure;
mod host;
mod offline;
mod paying;
mod receiving;
mod session;
mod values;

use failure::Failure;
use host::{Event, emit};
use serde_json::{Value, json};
use session::Session;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};
use values::Arguments;

thread_local! {
    /// The running calls, by the numbers that JavaScript gave them.
    static CALLS: RefCell<BTreeMap<u64, Call>> = RefCell::default();
}

struct Call {
    future: Pin<Box<dyn Future<Output = ()>>>,
    woken: Arc<Woken>,
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Handles an event, and returns the effects as a JSON list.
#[must_use]
pub fn turn(message: &[u8]) -> String {
    CALLS.with_borrow_mut(|calls| {
        match host::receive(message) {
            Some(Event::Call { id, method, arguments }) => drop(calls.insert(id, start(id, method, arguments))),
            Some(Event::Abort { id }) => drop(calls.remove(&id)),
            None => {}
        }
        while calls.values().any(|call| call.woken.0.load(Ordering::Relaxed)) {
            calls.retain(|_, call| !call.woken.0.swap(false, Ordering::Relaxed) || is_pending(call));
        }
    });
    host::take_effects().to_string()
}

fn is_pending(call: &mut Call) -> bool {
    let waker = Waker::from(Arc::clone(&call.woken));
    call.future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending()
}

fn start(id: u64, method: String, arguments: Vec<u8>) -> Call {
    let future = Box::pin(async move {
        emit(match dispatch(id, &method, &arguments).await {
            Ok(value) => json!({"kind": "return", "id": id, "value": value}),
            Err(failure) => json!({"kind": "throw", "id": id, "value": failure.to_json()}),
        });
    });
    Call { future, woken: Arc::new(Woken(AtomicBool::new(true))) }
}

async fn dispatch(call: u64, method: &str, arguments: &[u8]) -> Result<Value, Failure> {
    let arguments = Arguments::parse(arguments)?;
    Ok(match method {
        "parseAmount" => offline::amount(arguments)?,
        "createRequest" => offline::create_request(arguments)?,
        "parseRequest" => offline::parse_request(arguments)?,
        "deriveAddresses" => offline::addresses(arguments)?,
        "qrCode" => offline::qr_code(arguments)?,
        "checkReceipt" => offline::check_receipt(arguments)?,
        "checkWebhook" => offline::check_webhook(arguments)?,
        "connect" => Box::pin(Session::connect(arguments)).await?,
        _ => return Box::pin(on_session(&*Session::current()?, call, method, arguments)).await,
    })
}

async fn on_session(session: &Session, call: u64, method: &str, arguments: Arguments) -> Result<Value, Failure> {
    Ok(match method {
        "openWallet" => session.open_wallet(arguments).await?,
        "balance" => receiving::balance(session, arguments).await?,
        "history" => receiving::history(session, arguments).await?,
        "receipt" => receiving::receipt(session, arguments).await?,
        "addresses" => receiving::addresses(session, arguments).await?,
        "newAddress" => receiving::new_address(session, arguments).await?,
        "requestStatus" => receiving::request_status(session, arguments).await?,
        "waitForRequest" => receiving::wait_for_request(session, call, arguments).await?,
        "payments" => receiving::payments(session, call, arguments).await?,
        "estimateFee" => paying::estimate_fee(session, arguments).await?,
        "voucherAmount" => paying::voucher_amount(session, arguments).await?,
        "redeem" => paying::redeem(session, arguments).await?,
        "unfinished" => paying::unfinished(session, arguments).await?,
        "cancel" => paying::cancel(session, arguments).await?,
        "forget" => paying::forget(session, arguments).await?,
        _ => paying::pay(session, method, arguments).await?,
    })
}
