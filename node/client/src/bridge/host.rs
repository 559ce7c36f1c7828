//! JavaScript as the wallet's [`Host`]: each operation is an effect, and an event answers it.
//!
//! An event is a line of JSON, followed by a payload such as the body of a response.

use crate::host::{Claim, Host, Reply, Task};
use crate::text::printable;
use crate::{Error, RpcFailure};
use futures::channel::oneshot;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The status of a storage operation whose file is missing, or claimed by another.
const ABSENT: u16 = 404;

thread_local! {
    static WORLD: RefCell<World> = RefCell::default();
}

#[derive(Default)]
struct World {
    now_ms: u64,
    uptime: Duration,
    /// The state of the random numbers, which each event renews.
    seed: u64,
    last_operation: u64,
    /// The operations that await their answers, with their numbers.
    waiting: Vec<(u64, Answerer)>,
    effects: Vec<Value>,
}

type Answerer = oneshot::Sender<Result<Reply, String>>;

impl World {
    fn stop_waiting(&mut self, id: u64) -> Option<Answerer> {
        let at = self.waiting.iter().position(|(known, _)| *known == id)?;
        Some(self.waiting.swap_remove(at).1)
    }
}

/// An event that begins or ends a call.
pub(super) enum Event {
    Call { id: u64, method: String, arguments: Vec<u8> },
    Abort { id: u64 },
}

/// Sets the clocks, and passes an answer to its operation. Returns any other event.
pub(super) fn receive(message: &[u8]) -> Option<Event> {
    let mut parts = message.splitn(2, |byte| *byte == b'\n');
    let head: Value = serde_json::from_slice(parts.next()?).ok()?;
    let payload = parts.next()?.to_vec();
    let number = |name: &str| head.get(name).and_then(Value::as_u64);
    let id = number("id")?;
    let now_ms = number("now")?;
    let uptime_ms = number("uptime")?;
    let seed = number("seed")?;
    WORLD.with_borrow_mut(|world| {
        world.now_ms = now_ms;
        world.uptime = Duration::from_millis(uptime_ms);
        world.seed = seed;
    });
    let answer = match head.get("event")?.as_str()? {
        "call" => {
            return Some(Event::Call { id, method: head.get("method")?.as_str()?.to_owned(), arguments: payload });
        }
        "abort" => return Some(Event::Abort { id }),
        "failed" => Err(printable(&String::from_utf8_lossy(&payload))),
        _ => Ok(Reply {
            status: number("status")?.try_into().ok()?,
            retry_after: number("retryAfter").map(Duration::from_secs),
            body: payload,
        }),
    };
    let _ = WORLD.with_borrow_mut(|world| world.stop_waiting(id))?.send(answer);
    None
}

pub(super) fn emit(effect: Value) {
    WORLD.with_borrow_mut(|world| world.effects.push(effect));
}

pub(super) fn take_effects() -> Value {
    WORLD.with_borrow_mut(|world| std::mem::take(&mut world.effects)).into()
}

/// An effect that awaits its answer. Dropping it stops a request or a timer, and releases a claim.
#[derive(Debug)]
pub(super) struct Operation {
    id: u64,
    answer: oneshot::Receiver<Result<Reply, String>>,
}

impl Operation {
    pub(super) fn start(kind: &str, target: Value, value: Value) -> Self {
        let (sender, answer) = oneshot::channel();
        let id = WORLD.with_borrow_mut(|world| {
            world.last_operation += 1;
            world.waiting.push((world.last_operation, sender));
            world.last_operation
        });
        emit(json!({"kind": kind, "id": id, "target": target, "value": value}));
        Self { id, answer }
    }

    pub(super) async fn answer(&mut self) -> Result<Reply, String> {
        (&mut self.answer).await.unwrap_or_else(|_| Err("there was no answer".to_owned()))
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        WORLD.with_borrow_mut(|world| world.stop_waiting(self.id));
        emit(json!({"kind": "drop", "id": self.id}));
    }
}

/// The message of a failed operation. A `String` as an error would link its `Debug`, with tables of Unicode.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Failed(String);

/// An operation on a file. As a claim, it lasts until it is dropped.
#[derive(Debug)]
struct FileOperation {
    operation: Operation,
    action: &'static str,
    path: PathBuf,
}

impl FileOperation {
    fn start(action: &'static str, path: &Path, value: Value) -> Self {
        Self { operation: Operation::start(action, path.to_string_lossy().into(), value), action, path: path.into() }
    }

    /// Returns the answer's text, or `None` if the file is [`ABSENT`].
    async fn text(&mut self) -> Result<Option<String>, Error> {
        match self.operation.answer().await {
            Ok(Reply { status: ABSENT, .. }) => Ok(None),
            Ok(Reply { body, .. }) => Ok(Some(String::from_utf8_lossy(&body).into_owned())),
            Err(why) => Err(Error::Io {
                action: self.action,
                path: self.path.clone(),
                source: std::io::Error::other(Failed(why)),
            }),
        }
    }

    fn change(mut self) -> Task<'static, Result<(), Error>> {
        Box::pin(async move { self.text().await.map(drop) })
    }
}

impl Claim for FileOperation {
    fn append(&self, text: String) -> Task<'static, Result<(), Error>> {
        Self::start("append", &self.path, text.into()).change()
    }
}

/// The host, with the URLs of its nodes.
#[derive(Debug)]
pub(super) struct JavaScript(pub(super) Vec<String>);

pub(super) fn now_ms() -> u64 {
    WORLD.with_borrow(|world| world.now_ms)
}

impl Host for JavaScript {
    fn post(&self, node: usize, request: String, timeout: Duration) -> Task<'_, Result<Reply, RpcFailure>> {
        let mut post = Operation::start("post", json!([node, timeout.as_millis() as u64]), request.into());
        let url = self.0.get(node).cloned().unwrap_or_default();
        Box::pin(async move { post.answer().await.map_err(|why| RpcFailure::Unreachable { url, why }) })
    }

    fn read(&self, file: PathBuf) -> Task<'static, Result<Option<String>, Error>> {
        self.read_from(file, 0)
    }

    fn read_from(&self, file: PathBuf, offset: usize) -> Task<'static, Result<Option<String>, Error>> {
        let mut read = FileOperation::start("read", &file, offset.into());
        Box::pin(async move { read.text().await })
    }

    fn write(&self, file: PathBuf, text: String) -> Task<'static, Result<(), Error>> {
        FileOperation::start("write", &file, text.into()).change()
    }

    fn remove(&self, file: PathBuf) -> Task<'static, Result<(), Error>> {
        FileOperation::start("remove", &file, Value::Null).change()
    }

    fn list(&self, directory: PathBuf) -> Task<'static, Result<Vec<String>, Error>> {
        let mut list = FileOperation::start("list", &directory, Value::Null);
        // No name has a slash in it.
        Box::pin(
            async move { Ok(list.text().await?.unwrap_or_default().split_terminator('/').map(Into::into).collect()) },
        )
    }

    fn claim(&self, file: PathBuf, create: bool) -> Task<'static, Result<Option<Box<dyn Claim>>, Error>> {
        let mut claim = FileOperation::start("claim", &file, create.into());
        Box::pin(async move { Ok(claim.text().await?.map(|_| Box::new(claim) as _)) })
    }

    fn now_ms(&self) -> u64 {
        now_ms()
    }

    fn uptime(&self) -> Duration {
        WORLD.with_borrow(|world| world.uptime)
    }

    fn sleep(&self, duration: Duration) -> Task<'static, ()> {
        // A longer timer would fire at once.
        let milliseconds = i32::try_from(duration.as_millis()).unwrap_or(i32::MAX);
        let mut timer = Operation::start("sleep", Value::Null, milliseconds.into());
        Box::pin(async move { drop(timer.answer().await) })
    }

    /// Returns the next number of SplitMix64.
    fn random(&self) -> u64 {
        let state = WORLD.with_borrow_mut(|world| {
            world.seed = world.seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
            world.seed
        });
        let mixed = (state ^ state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    fn notify(&self, text: &str) {
        emit(json!({"kind": "notice", "value": text}));
    }
}
