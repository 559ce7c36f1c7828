//! The tasks and threads of a node, and the order in which they stop.
//!
//! Servers and tasks end first, so that calls in progress still get their answers. The driver then commits its
//! last turn, and the databases close. That takes several syncs: milliseconds on most disks, but seconds on a
//! slow one. So a step that lasts is reported, and none blocks the task that watches the deadline.

use super::workers::Workers;
use crate::store::{DirectoryLock, StoreError};
use crate::verify::lanes::Lanes;
use crate::verify::{DriverInput, Job, Verifiers};
use crate::view::View;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Time after which a step of a stop is reported.
const SILENCE_MAX: Duration = Duration::from_secs(1);
/// Maximum time for which tasks delay the driver's end: half of the time that a plain `docker stop` allows.
const TASKS_LEAD_MAX: Duration = Duration::from_secs(5);

/// The tasks, threads and queues of a node.
#[derive(Debug)]
pub(super) struct Running {
    pub stop: CancellationToken,
    pub tasks: TaskTracker,
    pub jobs: Arc<Lanes<Job>>,
    pub inputs: Arc<Lanes<DriverInput>>,
    pub verifiers: Option<Verifiers>,
    pub driver: Option<JoinHandle<()>>,
    pub swarm: Workers,
    pub clients: Option<Workers>,
    pub public: Option<Workers>,
}

impl Running {
    /// Stops everything, and closes the files of `view`. Returns whether that was done within `grace`.
    pub async fn end(mut self, view: Arc<View>, grace: Duration, report: impl Fn(&str)) -> bool {
        const TASKS: &str = "unfinished RPC calls or background tasks";
        let begin = Instant::now();
        let deadline = begin + grace;
        view.snapshots.stop();
        self.stop.cancel();
        self.tasks.close();
        // A stalled client must not use up the time that the driver needs to close its files.
        step(TASKS, begin + TASKS_LEAD_MAX.min(grace / 2), &report, self.tasks.wait()).await;

        // Closing the queue ends the driver after its current turn, and unblocks the verifiers.
        self.inputs.close();
        view.chain.release_writer();
        let verifiers = self.verifiers.take();
        let driver = self.driver.take();
        let threads = spawn_blocking(move || {
            if let Some(verifiers) = verifiers {
                verifiers.stop();
            }
            driver.is_none_or(|driver| driver.join().is_ok())
        });
        let threads = step("the disk, to write the journal and the ledger", deadline, &report, threads).await;
        let tasks = step(TASKS, deadline, &report, self.tasks.wait()).await;
        let has_ended = tasks.is_some() && matches!(threads, Some(Ok(true)));

        let runtimes = [Some(&mut self.swarm), self.clients.as_mut(), self.public.as_mut()];
        for workers in runtimes.into_iter().flatten() {
            step("the threads that serve peers and clients", deadline, &report, workers.end(deadline)).await;
        }
        drop(self);

        let dir = view.chain.dir().map(Path::to_owned);
        // The last owner of a database closes it, with syncs.
        let dropped = spawn_blocking(move || drop(view));
        let close = async {
            let is_clean = dropped.await.is_ok() && has_ended;
            if is_clean && let Some(dir) = dir {
                released(&dir).await;
            }
            is_clean
        };
        step("the disk, to close the databases", deadline, &report, close).await == Some(true)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop.cancel();
        self.jobs.close();
        self.inputs.close();
    }
}

/// Awaits `work` until `deadline`, and reports `what` it waits for if it lasts.
async fn step<T>(what: &str, deadline: Instant, report: impl Fn(&str), work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(timeout_at(deadline, work));
    tokio::select! {
        biased;
        done = &mut work => return done.ok(),
        () = sleep(SILENCE_MAX) => report(what),
    }
    work.await.ok()
}

/// Waits until the files in `dir` are closed, which happens shortly after their tasks end.
async fn released(dir: &Path) {
    while matches!(DirectoryLock::of_data(dir), Err(StoreError::InUse { .. })) {
        sleep(Duration::from_millis(1)).await;
    }
}
