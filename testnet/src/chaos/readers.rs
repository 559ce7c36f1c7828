//! Keeps the readers of the [bank test](crate::load::bank) at nodes that stop and start.

use super::fleet::Doors;
use crate::load::bank::{Group, Reader, Readers, Readings};
use crate::rpc::CallError;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Pause before a node is asked again.
const PAUSE: Duration = Duration::from_millis(100);

/// Starts `count` readers, spread over the nodes.
pub(super) fn start(group: Group, doors: &Doors, count: usize, seed: u64) -> Readers {
    let group = Arc::new(group);
    let mut readers = Readers::default();
    for (node, number) in (0..doors.len()).cycle().take(count).zip(0..) {
        readers.spawn(|stop| follow(Arc::clone(&group), Arc::clone(doors), node, seed.wrapping_add(number), stop));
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
            match reader.run(&stop).await {
                Ok(()) | Err(CallError::Unreachable { .. }) => {}
                Err(error) => {
                    reader.readings.expect(error.reason() == "stopping", "a running node answers", || error.to_string())
                }
            }
            readings.add(reader.readings);
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(readings)
}
