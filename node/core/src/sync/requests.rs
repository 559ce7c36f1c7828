//! Requests that bypass the engine: for snapshots, and for copies of damaged blocks.

use crate::bounds::SNAPSHOT_SILENCE_MS_MAX;
use crate::mutex::lock;
use crate::network::{Command, RequestKind, outbound};
use libp2p::PeerId;
use std::collections::HashMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::RequestId;
use timecoin_protocol::wire::SnapshotRequest;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

/// First id of these requests. The engine counts its own from 0.
const FIRST_ID: u64 = 1 << 60;

/// Requests for snapshots and for copies of damaged blocks that wait for an answer.
#[derive(Debug)]
pub struct SnapshotRequests {
    commands: mpsc::Sender<Command>,
    waiting: Mutex<HashMap<RequestId, oneshot::Sender<Vec<u8>>>>,
    next: AtomicU64,
}

impl SnapshotRequests {
    /// Creates an empty request table that sends to the swarm through `commands`.
    #[must_use]
    pub fn new(commands: mpsc::Sender<Command>) -> Self {
        Self { commands, waiting: Mutex::default(), next: AtomicU64::new(FIRST_ID) }
    }

    /// Sends a request and returns the response body, or `None` on refusal or timeout.
    pub async fn ask(&self, peer: PeerId, request: SnapshotRequest) -> Option<Vec<u8>> {
        self.send(peer, RequestKind::Snapshot, encode(&request)).await
    }

    /// Returns whether a request is one of these, and not the engine's.
    pub(crate) fn is_own(id: RequestId, kind: Option<RequestKind>) -> bool {
        id.0 >= FIRST_ID || kind == Some(RequestKind::Snapshot)
    }

    /// Sends a request of any kind, like [`ask`](Self::ask).
    pub(super) async fn send(&self, peer: PeerId, kind: RequestKind, body: Vec<u8>) -> Option<Vec<u8>> {
        let id = RequestId(self.next.fetch_add(1, Ordering::Relaxed));
        let (reply, answer) = oneshot::channel();
        lock(&self.waiting).insert(id, reply);
        let command = Command::Request { id: outbound(id, kind), peer, kind, body };
        if self.commands.try_send(command).is_err() {
            self.failed(id);
        }
        // The network layer keeps a request alive for up to half an hour while its answer trickles in (N-14). A slow
        // peer must not hold up a download that long, so use a shorter timeout.
        timeout(Duration::from_millis(SNAPSHOT_SILENCE_MS_MAX), answer).await.ok()?.ok()
    }

    /// Completes a request with its response.
    pub fn answered(&self, id: RequestId, body: Vec<u8>) {
        if let Some(reply) = lock(&self.waiting).remove(&id) {
            let _ = reply.send(body);
        }
    }

    /// Fails a request.
    pub fn failed(&self, id: RequestId) {
        lock(&self.waiting).remove(&id);
    }
}
