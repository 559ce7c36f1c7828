//! Keeps the readers of the [bank test](crate::load::bank) and of the [oracle](super::denials) at nodes that stop and start.

use super::denials::Oracle;
use super::fleet::Doors;
use crate::load::bank::{Group, Reader, Readers, Readings};
use crate::rpc::CallError;
use rand::SeedableRng as _;
use rand_chacha::ChaCha12Rng;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Pause before a node is asked again.
const PAUSE: Duration = Duration::from_millis(100);

/// Starts `count` readers, spread over the nodes.
pub(super) fn start(group: Group, oracle: &Arc<Oracle>, doors: &Doors, count: usize, seed: u64) -> Readers {
    let group = Arc::new(group);
    let mut readers = Readers::default();
    for (node, number) in (0..doors.len()).cycle().take(count).zip(0..) {
        let seed = seed.wrapping_add(number);
        readers.spawn(|stop| follow(Arc::clone(&group), Arc::clone(doors), node, seed, stop));
        readers.spawn(|stop| question(Arc::clone(oracle), Arc::clone(doors), node, seed, stop));
    }
    readers
}

/// Reads from a node whenever it runs. Each connection gets a new reader, since a node that was killed
/// may need a moment until it knows of a payment's finality again.
async fn follow(
    group: Arc<Group>,
    doors: Doors,
    node: usize,
    seed: u64,
    stop: CancellationToken,
) -> Result<Readings, CallError> {
    let mut readings = Readings::default();
    while !stop.is_cancelled() {
        if let Some(client) = doors.get(node).and_then(|door| door.borrow().clone()) {
            let mut reader = Reader::new(client, node, Arc::clone(&group), seed.wrapping_add(readings.answers));
            if let Err(error) = reader.run(&stop).await {
                note_failure(&error, &mut readings);
            }
            readings.add(reader.readings);
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(readings)
}

/// Lets the oracle check a node whenever it runs.
async fn question(
    oracle: Arc<Oracle>,
    doors: Doors,
    node: usize,
    seed: u64,
    stop: CancellationToken,
) -> Result<Readings, CallError> {
    let mut readings = Readings::default();
    let mut rng = ChaCha12Rng::seed_from_u64(seed);
    while !stop.is_cancelled() {
        if let Some(client) = doors.get(node).and_then(|door| door.borrow().clone())
            && let Err(error) = oracle.check(&client, 0, &mut rng, &mut readings).await
        {
            note_failure(&error, &mut readings);
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(readings)
}

fn note_failure(error: &CallError, readings: &mut Readings) {
    let is_down = matches!(error.reason(), "unreachable" | "stopping");
    readings.expect(is_down, "a running node answers", || error.to_string());
}
