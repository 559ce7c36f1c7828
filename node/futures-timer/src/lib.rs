//! A replacement for `futures-timer` that uses tokio's timer.
//!
//! The original runs its own thread and wakes it whenever a timer is created or dropped. gossipsub
//! creates one per message and peer, which cost a sixteenth of a node's CPU time. `Cargo.toml`
//! patches this crate in (`[patch.crates-io]`) with the same [`Delay`] API. A timer costs nothing
//! until it is polled, which gossipsub does when it sends the message.
#![cfg_attr(test, allow(clippy::unwrap_used))]

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tokio::time::Sleep;

/// A future that completes after some time. It has to be polled within a tokio runtime.
pub struct Delay {
    at: Instant,
    /// Created on the first poll.
    sleep: Option<Pin<Box<Sleep>>>,
}

impl Delay {
    /// Returns a future that completes after `duration`.
    #[must_use]
    pub fn new(duration: Duration) -> Self {
        Self { at: after(duration), sleep: None }
    }

    /// Resets the future to complete `duration` from now.
    pub fn reset(&mut self, duration: Duration) {
        self.at = after(duration);
        if let Some(sleep) = &mut self.sleep {
            sleep.as_mut().reset(self.at.into());
        }
    }
}

/// Returns the instant `duration` from now, or a day from now on overflow.
fn after(duration: Duration) -> Instant {
    let now = Instant::now();
    now.checked_add(duration).unwrap_or_else(|| now + Duration::from_secs(86_400))
}

impl Future for Delay {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.at <= Instant::now() {
            return Poll::Ready(());
        }
        let at = self.at.into();
        self.sleep.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(at))).as_mut().poll(cx)
    }
}

impl fmt::Debug for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delay").field("at", &self.at).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runtime() -> tokio::runtime::Runtime {
        tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap()
    }

    #[test]
    fn a_delay_completes_after_its_time_and_stays_complete() {
        runtime().block_on(async {
            let (begin, mut delay) = (Instant::now(), Delay::new(Duration::from_millis(20)));
            for _ in 0..2 {
                (&mut delay).await;
                assert!(begin.elapsed() >= Duration::from_millis(20));
            }
        });
    }

    #[test]
    fn a_delay_that_is_waited_for_can_be_reset() {
        runtime().block_on(async {
            let mut delay = Delay::new(Duration::MAX);
            let waited = tokio::time::timeout(Duration::from_millis(5), &mut delay).await;
            assert!(waited.is_err());
            delay.reset(Duration::from_millis(5));
            delay.await;
        });
    }
}
