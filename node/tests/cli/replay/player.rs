//! Plays steps against a `timed` on the stored network.
//!
//! At most two of the four validators run. They have no quorum, so the chain stands still and
//! payments stay in the pool.

use super::compare::differences;
use crate::relaunch::stopped::Stopped;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use timecoin_client::wallet::Phrase;
use timecoin_harness::socket::{FIN, Socket, TEXT};
use timecoin_harness::{Node, WAIT_TIMEOUT, block_on, command, http, text};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Stands for the header with the cookie's password.
pub const PASSWORD: &str = "$password";
/// Stands for the id of the WebSocket's latest subscription.
pub const SUBSCRIPTION: &str = "$subscription";
/// Response headers that are recorded.
const HEADERS: [&str; 3] = ["access-control-allow-origin", "content-type", "www-authenticate"];
/// Time after which a recording takes the node's state as settled. A replay knows what to wait for.
const SETTLED: Duration = Duration::from_secs(3);
/// Silence after which a recording expects no more messages on a WebSocket.
const QUIET: Duration = Duration::from_millis(500);
/// Interval between repetitions of an awaited call.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// An action of the client or the operator.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// Starts or restarts the first node, with values for `--set`.
    Start(Vec<String>),
    /// Starts the second node, without which the first does not know that it is in sync.
    StartPeer,
    /// Sends a body to the plain URL, with the password.
    Post(String),
    /// Repeats a call until it has the recorded answer, for state that the node reaches by itself.
    Await(String),
    /// Sends any HTTP request. `start` is the method and the path.
    Request { start: String, headers: Vec<String>, body: String },
    /// Opens a WebSocket at this path, in place of the last one.
    Connect(String),
    /// Sends a message on the WebSocket, and reads the answer and notifications.
    Send(String),
    /// Reads notifications from the WebSocket.
    Listen,
}

impl Step {
    /// Returns the method of a single call, and otherwise an empty text.
    pub fn method(&self) -> String {
        let (Self::Post(body) | Self::Await(body) | Self::Request { body, .. } | Self::Send(body)) = self else {
            return String::new();
        };
        let call: Value = serde_json::from_str(body).unwrap_or_default();
        call["method"].as_str().unwrap_or_default().to_owned()
    }
}

pub struct Player {
    program: PathBuf,
    nodes: Vec<Node>,
    socket: Option<Socket>,
    subscription: Value,
    /// Time to wait for a recorded answer. It is short after the first timeout, since the test has
    /// failed by then and only collects further differences.
    time_limit: Duration,
    /// Dropped last, after the nodes that use its files.
    network: Stopped,
}

impl Player {
    pub fn new(program: &Path) -> Self {
        let network = Stopped::new();
        Self {
            program: program.to_owned(),
            nodes: Vec::new(),
            socket: None,
            subscription: Value::Null,
            time_limit: WAIT_TIMEOUT,
            network,
        }
    }

    /// Returns the recovery phrase of the funded accounts.
    pub fn phrase(&self) -> Phrase {
        Phrase::parse(&std::fs::read_to_string(self.network.path("net/mnemonic.txt")).unwrap()).unwrap()
    }

    /// Plays a step and returns its answer. `recorded` is `None` while recording.
    pub fn play(&mut self, step: &Step, recorded: Option<&Value>) -> Value {
        match step {
            Step::Start(settings) => {
                for mut node in self.nodes.drain(..) {
                    node.process.signal("-TERM");
                    node.process.wait();
                }
                self.start(&settings.iter().flat_map(|setting| ["--set", setting]).collect::<Vec<_>>());
            }
            Step::StartPeer => {
                let first = self.nodes[0].address().to_owned();
                self.start(&["--bootstrap", &first]);
            }
            Step::Post(body) => return self.post(step, body),
            Step::Await(body) => return self.await_answer(step, body, recorded),
            Step::Request { start, headers, body } => {
                return self.request(start, &headers.iter().map(String::as_str).collect::<Vec<_>>(), body);
            }
            Step::Connect(path) => {
                let stream = Box::new(self.connect());
                self.socket = Some(block_on(Socket::upgrade(stream, path, "localhost", &[&self.password()])).unwrap());
            }
            Step::Send(body) => {
                let body = body.replace(&format!("\"{SUBSCRIPTION}\""), &self.subscription.to_string());
                block_on(self.socket.as_mut().unwrap().send(FIN | TEXT, body.as_bytes()));
                return self.listen(step, recorded);
            }
            Step::Listen => return self.listen(step, recorded),
        }
        Value::Null
    }

    fn start(&mut self, arguments: &[&str]) {
        let config = self.network.path(&format!("net/node-{}/config.toml", self.nodes.len() + 1));
        let mut timed = Node::run(command(text(&self.program)));
        timed.args(["--config", text(&config), "--no-metrics", "--no-web"]);
        // The stored chain is under this set. A later program would otherwise announce sets that the release lacks.
        timed.args(["--set", "consensus.rules_max=2"]);
        self.nodes.push(Node::start(timed.args(arguments)));
    }

    fn connect(&self) -> TcpStream {
        block_on(TcpStream::connect(self.nodes[0].rpc().trim_start_matches("http://"))).unwrap()
    }

    fn password(&self) -> String {
        let cookie = std::fs::read_to_string(self.network.path("net/node-1/data/rpc.cookie")).unwrap();
        format!("Authorization: Basic {}", BASE64_STANDARD.encode(cookie.trim()))
    }

    fn request(&self, start: &str, headers: &[&str], body: &str) -> Value {
        let password = self.password();
        let headers: Vec<&str> = headers.iter().map(|line| if *line == PASSWORD { &password } else { *line }).collect();
        let head = format!("{start} HTTP/1.1\r\n{}\r\nContent-Length: {}", headers.join("\r\n"), body.len());
        let reply = block_on(http::exchange(&mut self.connect(), &format!("{head}\r\n\r\n{body}")));
        let kept = HEADERS.iter().filter_map(|name| Some(((*name).to_owned(), json!(reply.header(name)?))));
        // A body that is not JSON is prose or empty.
        let body: Value = serde_json::from_str(&reply.body).unwrap_or_default();
        json!({"status": reply.status, "headers": kept.collect::<Map<_, _>>(), "body": body})
    }

    fn post(&self, step: &Step, body: &str) -> Value {
        let mut answer = self.request("POST /", &["Host: localhost", PASSWORD, "Content-Type: application/json"], body);
        if let Some(description) = answer.pointer_mut("/body/result").filter(|_| step.method() == "rpc.discover") {
            *description = signatures(description);
        }
        answer
    }

    fn await_answer(&mut self, step: &Step, body: &str, recorded: Option<&Value>) -> Value {
        let Some(recorded) = recorded else {
            std::thread::sleep(SETTLED);
            return self.post(step, body);
        };
        let deadline = Instant::now() + self.time_limit;
        loop {
            let answer = self.post(step, body);
            if differences(&step.method(), recorded, &answer).is_empty() {
                return answer;
            }
            if Instant::now() > deadline {
                self.time_limit = SETTLED;
                return answer;
            }
            std::thread::sleep(RETRY_DELAY);
        }
    }

    /// Reads as many messages as were recorded. The random id of a subscription is replaced.
    fn listen(&mut self, step: &Step, recorded: Option<&Value>) -> Value {
        let socket = self.socket.as_mut().unwrap();
        let limit = recorded.map_or(QUIET, |_| self.time_limit);
        let mut receive = async || serde_json::from_slice(&timeout(limit, socket.receive(TEXT)).await.ok()?.ok()?).ok();
        let count = recorded.map_or(usize::MAX, |messages| messages.as_array().unwrap().len());
        let mut messages: Vec<Value> = std::iter::from_fn(|| block_on(receive())).take(count).collect();
        if recorded.is_some() && messages.len() < count {
            self.time_limit = SETTLED;
        }
        for message in &mut messages {
            if step.method().starts_with("subscribe") && message["result"].is_u64() {
                self.subscription = std::mem::replace(&mut message["result"], json!(SUBSCRIPTION));
            }
            if let Some(id) = message.pointer_mut("/params/subscription").filter(|id| **id == self.subscription) {
                *id = json!(SUBSCRIPTION);
            }
        }
        Value::Array(messages)
    }
}

/// Reduces an OpenRPC description to the signatures of its methods. Lists become objects, so that
/// methods and trailing parameters can be added. The other calls cover the results.
fn signatures(description: &Value) -> Value {
    let parameter = |(position, parameter): (usize, &Value)| {
        (position.to_string(), json!({"name": parameter["name"], "required": parameter["required"] == true}))
    };
    let method = |method: &Value| {
        let params: Map<_, _> = method["params"].as_array().unwrap().iter().enumerate().map(parameter).collect();
        let signature = json!({"params": params, "x-unsubscribe": method["x-unsubscribe"]});
        (method["name"].as_str().unwrap().to_owned(), signature)
    };
    let methods: Map<_, _> = description["methods"].as_array().unwrap().iter().map(method).collect();
    json!({"openrpc": description["openrpc"], "methods": methods})
}
