//! Looks up host names with the system's resolver, `getaddrinfo`.
//!
//! The call blocks, for half a minute if the name is silent, and cannot be cancelled. So each name gets a thread that
//! nobody joins. In tokio's pool, silent names would hold up the node's other blocking work, and the runtime's end.

use crate::mutex::lock;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::Shared;
use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Mutex;

/// Maximum number of threads, since peers choose names too. It is enough for a whole list.
const THREADS_MAX: usize = super::LOOKUPS_MAX;
/// Number of threads that must stay available to the rest of the node, if the system limits them.
const THREADS_SPARED: usize = 8;

type Answer = Shared<oneshot::Receiver<Vec<IpAddr>>>;

/// The names that have a thread. Repeated dials share it.
static RUNNING: Mutex<BTreeMap<String, Answer>> = Mutex::new(BTreeMap::new());

/// Starts or joins the lookup of `name`. Returns `None` if no host can have that name, or no thread is free.
pub(super) fn look_up(name: &str) -> Option<Answer> {
    let mut running = lock(&RUNNING);
    if !running.contains_key(name) && running.len() < THREADS_MAX && can_exist(name) {
        timecoin_common::threads::check(1 + THREADS_SPARED).ok()?;
        let (sender, answer) = oneshot::channel();
        let asked = name.to_owned();
        let ask = move || {
            let found = (asked.as_str(), 0).to_socket_addrs().into_iter().flatten();
            lock(&RUNNING).remove(&asked);
            let _ = sender.send(found.map(|address| address.ip()).collect());
        };
        std::thread::Builder::new().name("lookup".to_owned()).spawn(ask).ok()?;
        running.insert(name.to_owned(), answer.shared());
    }
    running.get(name).cloned()
}

/// Keeps arbitrary text from the C library, which would also send the reserved domains of
/// RFC 6761 and RFC 7686 to a server.
fn can_exist(name: &str) -> bool {
    let top = name.trim_end_matches('.').rsplit('.').next().unwrap_or_default().to_ascii_lowercase();
    name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
        && !matches!(top.as_str(), "invalid" | "onion")
}
