//! Small HTTP servers: a webhook, and a node that lies.

use crate::net::Net;
use serde_json::{Value, json};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;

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

/// Serves JSON-RPC in front of the node. `lie` gets each request and a function that returns the
/// honest answer. A notification comes as its own request.
pub fn liar(net: &Net, lie: impl Fn(&Value, &dyn Fn() -> Value) -> Value + Send + Sync + 'static) -> String {
    let node = net.port.address();
    serve(move |stream, head, request| {
        if head.starts_with("GET") {
            return relay_socket(stream, head, node, |message| lie(&message, &|| message.clone()));
        }
        let ask = || {
            let mut upstream = TcpStream::connect(node)?;
            upstream.write_all(format!("{head}{request}").as_bytes())?;
            read_message(&mut BufReader::new(upstream))
        };
        let mut answer = lie(&request, &|| ask().unwrap_or_default().1);
        (answer["jsonrpc"], answer["id"]) = (json!("2.0"), request["id"].clone());
        respond(stream, 200, &answer)
    })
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
