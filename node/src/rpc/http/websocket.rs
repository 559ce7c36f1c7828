//! Serves a WebSocket connection. Its calls run concurrently, and all queued responses and
//! notifications leave in one write.

use super::{HttpResponse, plain};
use crate::bounds::HTTP_LAST_ANSWER_MS_MAX;
use crate::rpc::bounds::{CONNECTION_MESSAGES_MAX, PING_INTERVAL_MS, REQUEST_BYTES_MAX};
use crate::rpc::dispatch::Caller;
use crate::rpc::error::{RpcError, code};
use crate::rpc::message::Response;
use crate::rpc::subscriptions::{Subscriber, Subscriptions};
use axum::body::Body;
use axum::http::header::SEC_WEBSOCKET_PROTOCOL;
use axum::http::{HeaderMap, HeaderValue, Request, StatusCode};
use futures::future::join_all;
use futures::io::{BufReader, BufWriter};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use soketto::Incoming;
use soketto::connection::{Builder, Error, Receiver, Sender};
use soketto::handshake::http::Server;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::{interval, timeout};
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt};

type Socket = BufReader<BufWriter<Compat<TokioIo<Upgraded>>>>;

/// Answers the handshake and serves the connection in a new task, which holds `place`.
pub(super) fn accept<B>(request: Request<B>, caller: Caller, place: OwnedSemaphorePermit) -> HttpResponse {
    let mut server = Server::new();
    let mut response = match server.receive_request(&request) {
        Ok(response) => response.map(|()| Body::empty()),
        Err(error) => return plain(StatusCode::BAD_REQUEST, format!("not a WebSocket handshake: {error}\n")),
    };
    if let Some(protocol) = subprotocol(request.headers()) {
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, protocol);
    }
    let upgrade = hyper::upgrade::on(request);
    tokio::spawn(async move {
        let Ok(socket) = upgrade.await else { return };
        let socket = BufReader::new(BufWriter::new(TokioIo::new(socket).compat()));
        serve(server.into_builder(socket), caller).await;
        drop(place);
    });
    response
}

/// Returns the first offered subprotocol that names JSON-RPC. Browsers require it to be echoed.
fn subprotocol(headers: &HeaderMap) -> Option<HeaderValue> {
    let lists = headers.get_all(SEC_WEBSOCKET_PROTOCOL).iter().filter_map(|list| list.to_str().ok());
    let is_ours = |name: &&str| name.to_ascii_lowercase().replace(['-', '_'], "").starts_with("jsonrpc");
    lists.flat_map(|list| list.split(',')).map(str::trim).find(is_ours)?.parse().ok()
}

async fn serve(mut builder: Builder<Socket>, caller: Caller) {
    builder.set_max_message_size(REQUEST_BYTES_MAX as usize);
    let (sender, receiver) = builder.finish();
    let (queue, queued) = mpsc::channel(CONNECTION_MESSAGES_MAX as usize);
    let stop = caller.context.stop.clone();
    let caller = Arc::new(Caller { subscriptions: Some(Subscriptions::new(queue.clone())), ..caller });
    let mut writing = pin!(write(sender, queued));
    tokio::select! {
        () = read(receiver, caller, queue) => return,
        _ = writing.as_mut() => return,
        () = stop.cancelled() => {}
    }
    // The queue closes once all running calls and subscriptions have answered.
    let _ = timeout(Duration::from_millis(HTTP_LAST_ANSWER_MS_MAX), writing).await;
}

/// Starts a task for each message, until the client leaves or misses a ping.
async fn read(mut receiver: Receiver<Socket>, caller: Arc<Caller>, queue: mpsc::Sender<String>) {
    loop {
        let mut body = Vec::new();
        match timeout(Duration::from_millis(2 * PING_INTERVAL_MS), receiver.receive(&mut body)).await {
            Ok(Ok(Incoming::Data(_))) => drop(tokio::spawn(answer(body, Arc::clone(&caller), queue.clone()))),
            Ok(Ok(Incoming::Pong(_))) => {}
            Ok(Err(Error::MessageTooLarge { .. })) => {
                let error = RpcError::over_limit(code::REQUEST_TOO_LARGE, REQUEST_BYTES_MAX, "bytes in a request");
                let _ = queue.try_send(Response::failure(StatusCode::PAYLOAD_TOO_LARGE, &error).text);
            }
            Ok(Ok(Incoming::Closed(_)) | Err(_)) | Err(_) => return,
        }
    }
}

/// Answers a message and runs the subscriptions that it opens, while the connection lasts.
async fn answer(body: Vec<u8>, caller: Arc<Caller>, queue: mpsc::Sender<String>) {
    let work = async {
        let mut opened = Vec::new();
        let Some(response) = caller.answer(&body, &mut opened).await else { return };
        drop(body);
        if queue.send(response.text).await.is_ok() {
            join_all(opened.into_iter().map(Subscriber::run)).await;
        }
    };
    tokio::select! {
        biased;
        () = work => {}
        () = queue.closed() => {}
    }
}

async fn write(mut sender: Sender<Socket>, mut queued: mpsc::Receiver<String>) -> Result<(), Error> {
    let mut pings = interval(Duration::from_millis(PING_INTERVAL_MS));
    pings.reset();
    let mut texts = Vec::new();
    loop {
        tokio::select! {
            count = queued.recv_many(&mut texts, CONNECTION_MESSAGES_MAX as usize) => {
                if count == 0 {
                    return sender.close().await;
                }
            }
            _ = pings.tick() => sender.send_ping(b"".as_slice().try_into().map_err(|_| Error::Closed)?).await?,
        }
        for text in texts.drain(..) {
            sender.send_text_owned(text).await?;
        }
        sender.flush().await?;
    }
}
