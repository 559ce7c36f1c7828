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
use futures::future::{FutureExt, LocalBoxFuture, TryFutureExt, err};
use host::{Event, emit};
use serde_json::{Value, json};
use session::Session;
use std::cell::RefCell;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};
use values::Arguments;

thread_local! {
    /// The running calls, oldest first.
    static CALLS: RefCell<Vec<Call>> = RefCell::default();
}

struct Call {
    /// The number that JavaScript gave it.
    id: u64,
    future: Pin<Box<dyn Future<Output = ()>>>,
    woken: Arc<Woken>,
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Handles an event, and returns the effects as a JSON list. Without `IS_WHOLE`, it has only the calls
/// that the wallet page and the checkout make.
#[must_use]
pub fn turn<const IS_WHOLE: bool>(message: &[u8]) -> String {
    CALLS.with_borrow_mut(|calls| {
        match host::receive(message) {
            Some(Event::Call { id, method, arguments }) => calls.push(start::<IS_WHOLE>(id, method, arguments)),
            Some(Event::Abort { id }) => calls.retain(|call| call.id != id),
            None => {}
        }
        while calls.iter().any(|call| call.woken.0.load(Ordering::Relaxed)) {
            calls.retain_mut(|call| !call.woken.0.swap(false, Ordering::Relaxed) || is_pending(call));
        }
    });
    crate::json::text(&host::take_effects())
}

fn is_pending(call: &mut Call) -> bool {
    let waker = Waker::from(Arc::clone(&call.woken));
    call.future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending()
}

fn start<const IS_WHOLE: bool>(id: u64, method: String, arguments: Vec<u8>) -> Call {
    let future = Box::pin(async move {
        emit(match dispatch::<IS_WHOLE>(id, &method, &arguments).await {
            Ok(value) => json!({"kind": "return", "id": id, "value": value}),
            Err(failure) => json!({"kind": "throw", "id": id, "value": failure.to_json()}),
        });
    });
    Call { id, future, woken: Arc::new(Woken(AtomicBool::new(true))) }
}

async fn dispatch<const IS_WHOLE: bool>(call: u64, method: &str, arguments: &[u8]) -> Result<Value, Failure> {
    let arguments = Arguments::parse(arguments)?;
    Ok(match method {
        "parseAmount" => offline::amount(arguments)?,
        "createRequest" => offline::create_request(arguments)?,
        "parseRequest" => offline::parse_request(arguments)?,
        "deriveAddresses" => offline::addresses(arguments)?,
        "qrCode" => offline::qr_code(arguments)?,
        "connect" => Box::pin(Session::connect(arguments)).await?,
        "checkReceipt" if IS_WHOLE => offline::check_receipt(arguments)?,
        "checkWebhook" if IS_WHOLE => offline::check_webhook(arguments)?,
        _ => on_session::<IS_WHOLE>(&*Session::current()?, call, method, arguments).await?,
    })
}

/// Starts a call on the connection. The box lets the linker drop the code of calls that cannot start.
fn on_session<'a, const IS_WHOLE: bool>(
    session: &'a Session,
    call: u64,
    method: &'a str,
    arguments: Arguments,
) -> LocalBoxFuture<'a, Result<Value, Failure>> {
    match method {
        "openWallet" => session.open_wallet(arguments, IS_WHOLE).err_into().boxed_local(),
        "balance" => receiving::balance(session, arguments).err_into().boxed_local(),
        "history" if IS_WHOLE => receiving::history(session, arguments).err_into().boxed_local(),
        "history" => receiving::transactions(session, arguments).err_into().boxed_local(),
        "receipt" => receiving::receipt(session, arguments).boxed_local(),
        "datedRequest" => receiving::dated_request(session, arguments).err_into().boxed_local(),
        "requestStatus" => receiving::request_status(session, arguments).err_into().boxed_local(),
        "waitForRequest" => receiving::wait_for_request(session, call, arguments).err_into().boxed_local(),
        "estimateFee" => paying::estimate_fee(session, arguments).err_into().boxed_local(),
        "voucherAmount" => paying::voucher_amount(session, arguments).err_into().boxed_local(),
        "redeem" => paying::redeem(session, arguments).boxed_local(),
        "unfinished" => paying::unfinished(session, arguments).err_into().boxed_local(),
        "cancel" => paying::cancel(session, arguments).boxed_local(),
        "forget" => paying::forget(session, arguments).err_into().boxed_local(),
        "payRequest" => paying::pay::<IS_WHOLE>(session, method, arguments).boxed_local(),
        "pay" | "refund" if IS_WHOLE => paying::pay::<IS_WHOLE>(session, method, arguments).boxed_local(),
        "publish" if IS_WHOLE => paying::publish(session, arguments).err_into().boxed_local(),
        "addresses" if IS_WHOLE => receiving::addresses(session, arguments).err_into().boxed_local(),
        "newAddress" if IS_WHOLE => receiving::new_address(session, arguments).err_into().boxed_local(),
        "payments" if IS_WHOLE => receiving::payments(session, call, arguments).err_into().boxed_local(),
        _ => err(Failure::new("module", format!("{method}() needs timecoin.wasm"))).boxed_local(),
    }
}
