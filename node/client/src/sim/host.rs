//! A simulated process: the host that the wallet's core runs on, until it is killed.

use super::node::Mode;
use super::serving::serve;
use super::world::World;
use crate::host::{Claim, Host, Reply, Task};
use crate::{Client, Error, RpcFailure};
use futures::future::{Either, select};
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

#[derive(Clone)]
pub struct Process {
    pub world: World,
    /// Number of steps until it is killed. Negative once it is dead.
    steps: Arc<AtomicI64>,
    /// The node that is first in its list.
    first_node: usize,
    /// Its requests for the money of several addresses.
    pub surveys: Arc<Mutex<Vec<String>>>,
    counts: Arc<Mutex<Counts>>,
}

/// The work of a process.
#[derive(Debug, Default)]
pub struct Counts {
    pub posts: usize,
    pub appends: usize,
    pub bytes_read: usize,
    pub bytes_received: usize,
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Process")
    }
}

impl Process {
    /// Starts a process that may be killed within its first `steps` steps.
    pub fn start(world: &World, steps: u64) -> Self {
        let mut state = world.state();
        let steps = if state.is_calm || state.one_in(2) { i64::MAX } else { state.below(steps) as i64 };
        let count = state.nodes.len() as u64;
        let first_node = if state.is_calm { 0 } else { state.below(count) as usize };
        let steps = Arc::new(AtomicI64::new(steps));
        Self { world: world.clone(), steps, first_node, surveys: Arc::default(), counts: Arc::default() }
    }

    /// Returns the work since the last call.
    pub fn take_counts(&self) -> Counts {
        std::mem::take(&mut self.counts.lock().unwrap())
    }

    pub fn killed_after(self, steps: u64) -> Self {
        self.steps.store(steps as i64, Relaxed);
        self
    }

    pub fn client(&self) -> Client {
        let count = self.world.state().nodes.len();
        let urls = (0..count).map(|at| format!("node {}", (self.first_node + at) % count)).collect();
        Client::with_host(Arc::new(self.clone()), urls).unwrap()
    }

    /// Takes a step, and returns whether the process is alive to do so.
    pub fn step(&self) -> bool {
        self.steps.fetch_sub(1, Relaxed) > 0
    }

    fn is_dead(&self) -> bool {
        self.steps.load(Relaxed) < 0
    }

    /// Runs the process's work. Returns `None` if it is killed, or drops the work after `timeout_ms`.
    pub async fn run<T>(&self, timeout_ms: u64, work: impl Future<Output = T>) -> Option<T> {
        let mut work = Box::pin(work);
        let living = std::future::poll_fn(|context| match work.as_mut().poll(context) {
            _ if self.is_dead() => Poll::Ready(None),
            polled => polled.map(Some),
        });
        match select(living, Box::pin(self.world.sleep_ms(timeout_ms))).await {
            Either::Left((None, _)) => self.world.state().count("killed"),
            Either::Left((result, _)) => return result,
            Either::Right(_) => self.world.state().count("timed out"),
        }
        None
    }

    /// Does a storage operation at once, and returns its result a moment later.
    fn storage<T: Send + 'static>(&self, operation: impl FnOnce() -> T) -> Task<'static, Result<T, Error>> {
        if !self.step() {
            return Box::pin(std::future::pending());
        }
        let (result, delay) = (operation(), self.world.sleep_ms(self.world.below(3)));
        Box::pin(async {
            delay.await;
            Ok(result)
        })
    }

    /// Returns a node's reply, or `None` if none ever comes.
    async fn exchange(&self, node: usize, request: &str) -> Option<Result<Reply, &'static str>> {
        self.world.sleep_ms(5 + self.world.below(60)).await;
        let mode = self.world.state().nodes[node].mode;
        let reply = match mode {
            Mode::Hanging => return None,
            Mode::Down => Err("connection refused"),
            _ if self.world.state().mishap("request lost", 60) => Err("connection reset"),
            _ => Ok(serve(&self.world, node, request).await),
        };
        self.world.sleep_ms(5 + self.world.below(60)).await;
        // Payments and blocks then arrive between the list of active addresses and the questions about them.
        if request.contains("getactivity") && self.world.state().mishap("slow answer", 3) {
            self.world.sleep_ms(self.world.below(3_000)).await;
        }
        let rarity = if request.contains("\"send") { 5 } else { 60 };
        Some(if self.world.state().mishap("answer lost", rarity) { Err("connection reset") } else { reply })
    }
}

impl Host for Process {
    fn post(&self, node: usize, request: String, timeout: Duration) -> Task<'_, Result<Reply, RpcFailure>> {
        Box::pin(async move {
            if !self.step() {
                std::future::pending::<()>().await;
            }
            let node = (self.first_node + node) % self.world.state().nodes.len();
            self.counts.lock().unwrap().posts += 1;
            if request.contains("sumbalances") {
                self.surveys.lock().unwrap().push(request.clone());
            }
            let timer = self.sleep(timeout);
            let reply = match self.exchange(node, &request).await {
                Some(reply) => reply,
                None => {
                    timer.await;
                    Err("timeout")
                }
            };
            self.counts.lock().unwrap().bytes_received += reply.as_ref().map_or(0, |reply| reply.body.len());
            reply.map_err(|why| RpcFailure::Unreachable { url: format!("node {node}"), why: why.to_owned() })
        })
    }

    fn read(&self, file: PathBuf) -> Task<'static, Result<Option<String>, Error>> {
        self.read_from(file, 0)
    }

    fn read_from(&self, file: PathBuf, offset: usize) -> Task<'static, Result<Option<String>, Error>> {
        let text = self.world.state().files.get(&file).map(|text| text.get(offset..).unwrap_or_default().to_owned());
        self.counts.lock().unwrap().bytes_read += text.as_ref().map_or(0, String::len);
        self.storage(|| text)
    }

    fn write(&self, file: PathBuf, text: String) -> Task<'static, Result<(), Error>> {
        self.storage(|| drop(self.world.state().files.insert(file, text)))
    }

    fn remove(&self, file: PathBuf) -> Task<'static, Result<(), Error>> {
        self.storage(|| drop(self.world.state().files.remove(&file)))
    }

    fn list(&self, directory: PathBuf) -> Task<'static, Result<Vec<String>, Error>> {
        self.storage(|| {
            let state = self.world.state();
            let inside =
                state.files.range(directory.clone()..).map_while(|(path, _)| path.strip_prefix(&directory).ok());
            let mut names = Vec::from_iter(inside.filter_map(|path| Some(path.iter().next()?.to_str()?.to_owned())));
            names.dedup();
            names
        })
    }

    fn claim(&self, file: PathBuf, create: bool) -> Task<'static, Result<Option<Box<dyn Claim>>, Error>> {
        self.storage(|| {
            let mut state = self.world.state();
            if create {
                state.files.entry(file.clone()).or_default();
            }
            let is_won = state.files.contains_key(&file) && state.claims.insert(file.clone());
            is_won.then(|| Box::new(Claimed { process: self.clone(), file }) as _)
        })
    }

    fn now_ms(&self) -> u64 {
        self.world.state().now_ms()
    }

    fn uptime(&self) -> Duration {
        Duration::from_millis(self.world.state().uptime_ms)
    }

    fn sleep(&self, duration: Duration) -> Task<'static, ()> {
        // Timers are late, which also keeps polling cheap.
        Box::pin(self.world.sleep_ms(duration.as_millis().min(u32::MAX.into()) as u64 + self.world.below(100)))
    }

    fn random(&self) -> u64 {
        self.world.below(u64::MAX)
    }
}

#[derive(Debug)]
struct Claimed {
    process: Process,
    file: PathBuf,
}

impl Claim for Claimed {
    fn append(&self, text: String) -> Task<'static, Result<(), Error>> {
        let world = &self.process.world;
        let append =
            |text: &str| world.state().files.get_mut(&self.file).into_iter().for_each(|content| *content += text);
        self.process.counts.lock().unwrap().appends += 1;
        let was_alive = !self.process.is_dead();
        let appended = self.process.storage(|| append(&text));
        if was_alive && self.process.is_dead() {
            append(&text[..world.below(text.len() as u64) as usize]);
        }
        appended
    }
}

impl Drop for Claimed {
    fn drop(&mut self) {
        self.process.world.state().claims.remove(&self.file);
    }
}
