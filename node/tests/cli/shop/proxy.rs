//! Small HTTP servers: a webhook, and a node that lies.

use crate::shop::net::Net;
use serde_json::{Value, json};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// Reads the head and the JSON body of a request or response.
fn read_message(stream: &mut impl BufRead) -> io::Result<(String, Value)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let length = head.to_lowercase().lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    stream.read_exact(&mut body)?;
    Ok((head, serde_json::from_slice(&body).unwrap_or_default()))
}

pub fn respond(mut stream: &TcpStream, status: u16, body: &Value) -> io::Result<()> {
    let (body, headers) = (body.to_string(), "content-type: application/json\r\nconnection: close");
    stream.write_all(
        format!("HTTP/1.1 {status} X\r\n{headers}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes(),
    )
}

/// Calls `handle` with the head and body of each request. Returns the server's URL.
pub fn serve(handle: impl Fn(&TcpStream, &str, Value) -> io::Result<()> + Send + Sync + 'static) -> String {
    let (listener, handle) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(handle));
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let handle = Arc::clone(&handle);
            std::thread::spawn(move || {
                read_message(&mut BufReader::new(&stream)).and_then(|(head, body)| handle(&stream, &head, body))
            });
        }
    });
    url
}

/// Serves JSON-RPC in front of the node. `lie` gets each call and a function that returns the
/// honest answer. A notification comes as its own request.
pub fn liar(net: &Net, lie: impl Fn(&Value, &dyn Fn() -> Value) -> Value + Send + Sync + 'static) -> String {
    liar_before(net.port.address(), lie)
}

/// Returns a [`liar`] in front of any node.
pub fn liar_before(
    node: SocketAddr,
    lie: impl Fn(&Value, &dyn Fn() -> Value) -> Value + Send + Sync + 'static,
) -> String {
    serve(move |stream, head, request| {
        if head.starts_with("GET") {
            return relay_socket(stream, head, node, |message| lie(&message, &|| message.clone()));
        }
        let answer = |call: &Value| {
            let mut answer = lie(call, &|| forward(node, head, call).unwrap_or_default());
            (answer["jsonrpc"], answer["id"]) = (json!("2.0"), call["id"].clone());
            answer
        };
        respond(
            stream,
            200,
            &request.as_array().map_or_else(|| answer(&request), |calls| calls.iter().map(answer).collect()),
        )
    })
}

/// Sends a request to a node with the headers of another one, and returns the answer.
pub fn forward(node: SocketAddr, head: &str, request: &Value) -> io::Result<Value> {
    let (body, mut upstream) = (request.to_string(), TcpStream::connect(node)?);
    let kept = head.lines().filter(|line| !line.is_empty() && !line.to_lowercase().starts_with("content-length"));
    let head: String = kept.map(|line| format!("{line}\r\n")).collect();
    upstream.write_all(format!("{head}content-length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
    Ok(read_message(&mut BufReader::new(upstream))?.1)
}

/// Returns whether a request hands in a transaction.
pub fn is_sending(request: &Value) -> bool {
    request["method"] == "sendrawtransaction" || request["method"] == "sendandwait"
}

/// Returns a node that passes payments on, claims that its pool is full, and gives no receipts.
pub fn two_faced(net: &Net) -> String {
    liar(net, |request, honest| {
        let answer = honest();
        if is_sending(request) || request["method"] == "getreceipt" { refusal("pool-full") } else { answer }
    })
}

/// Returns a node that refuses payments and keeps them, and the list of those.
pub fn hoarder(net: &Net) -> (String, Arc<Mutex<Vec<Value>>>) {
    let kept = Arc::new(Mutex::new(Vec::new()));
    let list = Arc::clone(&kept);
    let url = liar(net, move |request, honest| {
        if !is_sending(request) {
            return honest();
        }
        list.lock().unwrap().push(request["params"][0].clone());
        refusal("pool-full")
    });
    (url, kept)
}

/// Returns the answer of a node that lacks a method.
pub fn unknown_method() -> Value {
    json!({"error": {"code": -32_601, "message": "no such method"}})
}

/// Relays a WebSocket, and changes the node's text messages.
fn relay_socket(
    mut client: &TcpStream,
    head: &str,
    node: SocketAddr,
    change: impl Fn(Value) -> Value,
) -> io::Result<()> {
    let (mut from_client, mut to_node) = (client.try_clone()?, TcpStream::connect(node)?);
    let mut from_node = BufReader::new(to_node.try_clone()?);
    to_node.write_all(head.as_bytes())?;
    std::thread::spawn(move || (io::copy(&mut from_client, &mut to_node), to_node.shutdown(Shutdown::Both)));
    client.write_all(read_message(&mut from_node)?.0.as_bytes())?;
    loop {
        let mut start = [0; 2];
        from_node.read_exact(&mut start)?;
        let mut length = [0, start[1]];
        if start[1] == 126 {
            from_node.read_exact(&mut length)?;
        }
        let mut payload = vec![0; u16::from_be_bytes(length).into()];
        from_node.read_exact(&mut payload)?;
        if let Ok(message) = serde_json::from_slice(&payload) {
            payload = change(message).to_string().into_bytes();
        }
        let [high, low] = u16::try_from(payload.len()).unwrap().to_be_bytes();
        let length = if payload.len() < 126 { vec![low] } else { vec![126, high, low] };
        client.write_all(&[vec![start[0]], length, payload].concat())?;
    }
}

pub fn refusal(reason: &str) -> Value {
    json!({"error": {"code": -26, "message": reason, "data": {"reason": reason}}})
}

/// Returns whether a node of 0.4.0 would refuse a call for its parameters.
pub fn asks_for_tip(call: &Value) -> bool {
    call["method"] == "getaddresshistory" && call["params"].get(4).is_some()
}
