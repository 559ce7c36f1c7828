//! Serves a WebSocket connection.
//!
//! Its requests run concurrently. Each takes one of a few permits until its response is written, so a
//! client that does not read is not read either. All queued messages leave in one write.

use super::dispatch::{Caller, Exchange};
use super::message::Response;
use super::sink::{Held, Queued, Subscriptions};
use super::subscriber::Subscriber;
use crate::bounds::HTTP_LAST_ANSWER_MS_MAX;
use crate::query::{RpcError, code};
use crate::rpc::bounds::{CONNECTION_MESSAGES_MAX, PING_INTERVAL_MS, SOCKET_LINGER_MS, SOCKET_REQUESTS_MAX};
use crate::rpc::limits::Lease;
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::SEC_WEBSOCKET_PROTOCOL;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::Response as HttpResponse;
use futures::future::join_all;
use futures::{FutureExt as _, SinkExt as _, StreamExt as _};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use soketto::handshake;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, interval, timeout, timeout_at};
use tokio_util::task::TaskTracker;
use tokio_websockets::{CloseCode, Config, Error, Limits, Message, ServerBuilder, WebSocketStream};

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Time after which a client that sends nothing, or reads nothing, is disconnected.
const IDLE_TIMEOUT: Duration = Duration::from_millis(2 * PING_INTERVAL_MS);

/// The code and the reason of a Close frame.
type Close = (CloseCode, &'static str);

const NOT_READING: Close = (CloseCode::POLICY_VIOLATION, "the client does not read");

/// Answers the handshake and serves the connection in a new task, which holds `place`.
pub(super) fn accept(
    request: Request,
    caller: Caller,
    place: Lease,
    tasks: &TaskTracker,
) -> Result<HttpResponse, handshake::Error> {
    let mut response = handshake::http::Server::new().receive_request(&request)?.map(|()| Body::empty());
    if let Some(protocol) = subprotocol(request.headers()) {
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, protocol);
    }
    let upgrade = hyper::upgrade::on(request);
    tasks.spawn(async move {
        let Ok(stream) = upgrade.await else { return };
        // Messages are never split, and queuing one never waits.
        let config = Config::default().frame_size(usize::MAX).flush_threshold(usize::MAX);
        let limits = Limits::default().max_payload_len(Some(caller.client.limits.message_bytes));
        let mut socket = ServerBuilder::new().config(config).limits(limits).serve(TokioIo::new(stream));
        let evicted = caller.client.evicted.clone();
        if evicted.run_until_cancelled(serve(&mut socket, caller)).await.is_none() {
            close(&mut socket, (CloseCode::SERVICE_OVERLOAD, "the node needs room for other clients")).now_or_never();
        }
        drop(place);
    });
    Ok(response)
}

/// Returns the first offered subprotocol that names JSON-RPC. Browsers require it to be echoed.
fn subprotocol(headers: &HeaderMap) -> Option<HeaderValue> {
    let lists = headers.get_all(SEC_WEBSOCKET_PROTOCOL).iter().filter_map(|list| list.to_str().ok());
    let is_ours = |name: &&str| name.to_ascii_lowercase().replace(['-', '_'], "").starts_with("jsonrpc");
    lists.flat_map(|list| list.split(',')).map(str::trim).find(is_ours)?.parse().ok()
}

async fn serve(socket: &mut Socket, caller: Caller) {
    let (queue, mut queued) = mpsc::channel(CONNECTION_MESSAGES_MAX as usize);
    let stop = caller.context.stop.clone();
    let caller = Arc::new(Caller { subscriptions: Some(Subscriptions::new(queue.clone())), ..caller });
    if let Some(reason) = stop.run_until_cancelled(converse(socket, caller, queue, &mut queued)).await {
        drop(queued);
        let linger = async {
            close(socket, reason).await;
            let stream = socket.get_mut();
            stream.shutdown().await?;
            tokio::io::copy(stream, &mut tokio::io::sink()).await
        };
        stop.run_until_cancelled(timeout(Duration::from_millis(SOCKET_LINGER_MS), linger)).await;
        return;
    }
    let finish = async {
        // The queue closes once all running calls and subscriptions have answered.
        while let Some(message) = queued.recv().await {
            write(socket, vec![message], &mut queued).await?;
        }
        close(socket, (CloseCode::GOING_AWAY, "the node is stopping")).await;
        Ok::<(), Close>(())
    };
    let _ = timeout(Duration::from_millis(HTTP_LAST_ANSWER_MS_MAX), finish).await;
}

/// Starts a task for each request and writes the queued messages, until the connection must end.
async fn converse(
    socket: &mut Socket,
    caller: Arc<Caller>,
    queue: mpsc::Sender<Queued>,
    queued: &mut mpsc::Receiver<Queued>,
) -> Close {
    let permits = Arc::new(Semaphore::new(SOCKET_REQUESTS_MAX));
    let mut pings = interval(Duration::from_millis(PING_INTERVAL_MS));
    pings.reset();
    let mut heard_at = Instant::now();
    loop {
        let mut messages = Vec::new();
        let request = async {
            let permit = Arc::clone(&permits).acquire_owned().await.ok();
            (permit, timeout_at(heard_at + IDLE_TIMEOUT, socket.next()).await)
        };
        tokio::select! {
            _ = queued.recv_many(&mut messages, CONNECTION_MESSAGES_MAX as usize) => {}
            _ = pings.tick() => drop(socket.feed(Message::ping("")).await),
            (permit, received) = request => match received {
                Ok(Some(Ok(message))) if !message.is_close() => {
                    heard_at = Instant::now();
                    if message.is_text() || message.is_binary() {
                        let exchange = Exchange { held: Held { permit, memory: Vec::new() }, opened: Vec::new() };
                        tokio::spawn(answer(message, exchange, Arc::clone(&caller), queue.clone()));
                        continue;
                    }
                    // A ping has queued a pong, which is written before the next message is read.
                }
                Ok(Some(Err(Error::PayloadTooLong { .. }))) => {
                    return (CloseCode::MESSAGE_TOO_BIG, "the request is too long");
                }
                Ok(Some(Err(_))) => return (CloseCode::PROTOCOL_ERROR, "the message is malformed"),
                Ok(_) => return (CloseCode::NORMAL_CLOSURE, ""),
                Err(_) => return (CloseCode::POLICY_VIOLATION, "the client does not answer pings"),
            },
        }
        if let Err(reason) = write(socket, messages, queued).await {
            return reason;
        }
    }
}

/// Answers a message and runs the subscriptions that it opens, while the connection lasts.
async fn answer(message: Message, mut exchange: Exchange, caller: Arc<Caller>, queue: mpsc::Sender<Queued>) {
    let work = async {
        let body = message.into_payload();
        let response = if body.len() > caller.client.limits.request_bytes {
            Some(too_large(&caller))
        } else {
            exchange.held.memory.extend(caller.client.hold_request(body.len()));
            caller.answer(&body, &mut exchange).await
        };
        drop(body);
        if let Some(response) = response
            && queue.send((response.text, exchange.held)).await.is_ok()
            && !exchange.opened.is_empty()
        {
            join_all(exchange.opened.into_iter().map(Subscriber::run)).await;
        }
    };
    tokio::select! {
        biased;
        () = work => {}
        () = queue.closed() => {}
    }
}

fn too_large(caller: &Caller) -> Response {
    let error = RpcError::over_limit(code::REQUEST_TOO_LARGE, caller.client.limits.request_bytes, "bytes in a request");
    Response::failure(StatusCode::PAYLOAD_TOO_LARGE, &error)
}

/// Writes messages together with those that are about to be queued, and then releases what they hold.
async fn write(socket: &mut Socket, mut first: Vec<Queued>, queued: &mut mpsc::Receiver<Queued>) -> Result<(), Close> {
    // A stop of the node can cancel this function at any wait, so dequeued messages are buffered first.
    feed(socket, &mut first).await?;
    // A turn answers many calls at once, but tokio runs this task as soon as the first has queued its
    // response. Letting the others finish saves a system call and a packet for each.
    tokio::task::yield_now().await;
    let room = (CONNECTION_MESSAGES_MAX as usize).saturating_sub(first.len());
    let mut rest: Vec<Queued> = std::iter::from_fn(|| queued.try_recv().ok()).take(room).collect();
    feed(socket, &mut rest).await?;
    timeout(IDLE_TIMEOUT, socket.flush()).await.ok().and_then(Result::ok).ok_or(NOT_READING)
}

/// Moves the texts of messages to the socket's buffer, which never waits.
async fn feed(socket: &mut Socket, messages: &mut [Queued]) -> Result<(), Close> {
    for (text, _) in messages {
        socket.feed(Message::text(std::mem::take(text))).await.map_err(|_| NOT_READING)?;
    }
    Ok(())
}

/// Sends a Close frame, unless the library has queued its own, and flushes.
async fn close(socket: &mut Socket, (code, reason): Close) {
    let _ = socket.feed(Message::close(Some(code), reason)).await;
    let _ = socket.flush().await;
}
