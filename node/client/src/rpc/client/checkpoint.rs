//! Keeps a client away from nodes whose chain lacks the user's checkpoint (`SPEC.md` T-2).
//!
//! Two chains can have the same genesis and validators, as after the reset of a testnet. The receipts of both are then
//! valid, and only a block's hash tells them apart. Any call may fail over to another node, so the check precedes the
//! requests themselves, and a node that fails it is passed over like one that is down.

use super::{Answer, Backoff, Client, outcome, request};
use crate::host::Reply;
use crate::locks::locked;
use crate::rpc::blocks::HEADERS;
use crate::rpc::{CommittedHeader, Refusal};
use crate::{Cause, Error, RpcFailure};
use serde_json::json;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use timecoin_api::SignedHeader;
use timecoin_protocol::trust::Checkpoint;

/// Time for which a check holds. A node can be replaced between two calls without failing either.
const CHECK_LIFETIME: Duration = Duration::from_secs(60);

/// A checkpoint that nodes must have, and the last check of it.
#[derive(Debug)]
pub(crate) struct Required {
    checkpoint: Checkpoint,
    /// The position of the node that has passed, and the host's uptime at which that expires.
    passed: Mutex<Option<(usize, Duration)>>,
    has_warned: AtomicBool,
}

impl Required {
    /// Returns the checkpoint's header from a node's answer, or `None` if the node has pruned it.
    /// The error says why the node must not be used.
    fn check(&self, client: &Client, turn: usize, answer: Answer) -> Result<Option<CommittedHeader>, String> {
        let fault = |what: &str| format!("{what} the checkpoint {}", self.checkpoint);
        if answer.may_lag() {
            return Err(fault("it may be catching up, since its chain ends below"));
        }
        // Nodes prune by default. They give this reason only for heights up to their tip.
        let entry = if answer.refusal() == Some(Refusal::MissingBlock) {
            if !self.has_warned.swap(true, Ordering::Relaxed) {
                client.host.warn(&format!(
                    "the checkpoint was not checked: the node at {} lacks its block; give a newer one",
                    client.url_at(turn)
                ));
            }
            None
        } else {
            let [entry]: [SignedHeader; 1] = answer.parse().map_err(|_| fault("it does not show the block of"))?;
            let entry = CommittedHeader::of(entry).ok().filter(|entry| entry.header.hash() == self.checkpoint.hash);
            if entry.is_none() {
                let why = fault("its chain contradicts");
                // The next node may lack the block, and would hide that the checkpoint is in dispute.
                if client.node_count() > 1 {
                    client.host.notify(&format!("the node at {} is not used: {why}", client.url_at(turn)));
                }
                return Err(why);
            }
            entry
        };
        *locked(&self.passed) = Some((turn % client.node_count(), client.host.uptime() + CHECK_LIFETIME));
        Ok(entry)
    }
}

impl Client {
    /// Checks the present node as [`Required::check`] does, and from now on every node that this client or a later
    /// clone turns to.
    pub(crate) async fn require(&mut self, checkpoint: Checkpoint) -> Result<Option<CommittedHeader>, Error> {
        let answer = self.answer_expecting(HEADERS, json!([checkpoint.height, 1])).await?;
        let required = Required { checkpoint, passed: Mutex::default(), has_warned: AtomicBool::new(false) };
        let unproven = |why| Error::Unproven { url: self.distrust(), why, is_at_checkpoint: true };
        let entry = required.check(self, self.turn(), answer).map_err(unproven)?;
        self.required = Some(Arc::new(required));
        Ok(entry)
    }

    /// Posts a request once the node has passed the check, if a checkpoint is required.
    pub(super) async fn post_checked(
        &self,
        turn: usize,
        body: &str,
        has_alternative: bool,
    ) -> Result<Reply, RpcFailure> {
        let mut backoff = Backoff::new(self.host());
        let holds = |(node, expiry)| node == turn % self.node_count() && self.host.uptime() < expiry;
        while let Some(required) =
            self.required.as_ref().filter(|required| !locked(&required.passed).is_some_and(holds))
        {
            let question = request(0, HEADERS, &json!([required.checkpoint.height, 1]));
            let reply = self.post(turn, &question, has_alternative).await?;
            if reply.status != 200 {
                // The caller knows how to wait for a rate limit or a gateway.
                return Ok(reply);
            }
            let result = outcome(self.response(turn, &reply)?).unwrap_or(Ok(json!(null)));
            let answer = Answer { method: HEADERS, result };
            if !answer.may_lag() || !backoff.pause().await {
                let url = self.url_at(turn).to_owned();
                let unusable = |why| RpcFailure::Unusable { url, why, cause: Cause::Checkpoint };
                required.check(self, turn, answer).map_err(unusable)?;
                break;
            }
        }
        let reply = self.post(turn, body, has_alternative).await;
        if let Some(required) = &self.required
            && !reply.as_ref().is_ok_and(|reply| matches!(reply.status, 200 | 429))
        {
            // The node may come back with other data.
            *locked(&required.passed) = None;
        }
        reply
    }
}
