//! The attackers' threads.

use std::io;
use std::thread;
use timecoin_core::platform::{BEHIND_EVERYBODY, lower_priority};
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// Attackers that run until this is dropped. Real attackers have their own machines, so these run
/// at idle priority and slow payments only through the work they cause in nodes.
#[derive(Debug)]
pub struct Strangers {
    _stop: oneshot::Sender<()>,
}

impl Strangers {
    /// Starts the attackers that `begin` spawns.
    ///
    /// # Errors
    /// A thread could not be spawned.
    pub fn start(begin: impl FnOnce(&mut JoinSet<()>) + Send + 'static) -> io::Result<Self> {
        let runtime =
            Builder::new_multi_thread().enable_all().on_thread_start(|| lower_priority(BEHIND_EVERYBODY)).build()?;
        let (stop, stopped) = oneshot::channel::<()>();
        // Dropping a runtime waits for its threads, which an async task may not do.
        thread::Builder::new().name("strangers".to_owned()).spawn(move || {
            runtime.block_on(async {
                let mut attackers = JoinSet::new();
                begin(&mut attackers);
                // An error means that the other end was dropped.
                let _ = stopped.await;
            });
        })?;
        Ok(Self { _stop: stop })
    }
}
