//! Messages for one peer (`SPEC.md` N-46). They travel in the topic of votes, which keeps them in order with those.

use crate::bounds::{ANNOUNCEMENT_FRESH_MS, ANNOUNCEMENTS_PENDING_MAX};
use crate::mutex::lock;
use crate::network::GossipId;
use crate::network::peers::LinkState;
use bincode::{Decode, Encode};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use timecoin_protocol::bounds::GOSSIP_BYTES_MAX;
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::keys::PublicKey;

/// The start of a note. A bundle of votes is never empty, and so never begins with zero.
const PREFIX: [u8; 2] = [0, 2];
/// Maximum number of stored announcements in a note. They fit a message, and leave room in the recipient's queue.
pub(super) const STORED_MAX: usize = ANNOUNCEMENTS_PENDING_MAX / 2;

/// The id of an announcement that its validator has just signed for its new peers. It awaits no verdict.
pub(super) const OWN_ANNOUNCEMENT: GossipId = GossipId(u64::MAX - 1);
/// The id of an announcement that a peer had stored. It awaits no verdict, and its date says nothing about clocks.
pub(crate) const STORED_ANNOUNCEMENT: GossipId = GossipId(u64::MAX);

#[derive(Debug, Encode, Decode)]
pub(in crate::network) enum Note {
    State(LinkState),
    OwnAnnouncement(Vec<u8>),
    StoredAnnouncements(Vec<Vec<u8>>),
}

impl Note {
    pub(super) fn to_message(&self) -> Vec<u8> {
        encode(&(PREFIX, self))
    }

    pub(super) fn from_message(message: &[u8]) -> Option<Self> {
        decode(message.strip_prefix(&PREFIX)?, GOSSIP_BYTES_MAX).ok()
    }
}

/// The encoded announcements that new peers get, so that their arrival causes no gossip (N-34). Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Greetings(Arc<Mutex<Kept>>);

#[derive(Debug, Default)]
struct Kept {
    own: Option<Vec<u8>>,
    stored: HashMap<PublicKey, (Vec<u8>, Instant)>,
    needs_gossip: bool,
}

impl Greetings {
    pub(crate) fn set_own(&self, announcement: Option<Vec<u8>>) {
        lock(&self.0).own = announcement;
    }

    pub(crate) fn store(&self, validator: PublicKey, announcement: Vec<u8>, now: Instant) {
        lock(&self.0).stored.insert(validator, (announcement, now));
    }

    /// Drops the announcements of nodes that have stopped repeating them.
    pub(crate) fn expire(&self, now: Instant) {
        lock(&self.0).stored.retain(|_, (_, at)| now < *at + Duration::from_millis(ANNOUNCEMENT_FRESH_MS));
    }

    /// Returns whether a peer has arrived since the last call for which a note is not enough.
    pub(crate) fn take_need_for_gossip(&self) -> bool {
        std::mem::take(&mut lock(&self.0).needs_gossip)
    }

    pub(in crate::network) fn need_gossip(&self) {
        lock(&self.0).needs_gossip = true;
    }

    pub(in crate::network) fn own(&self) -> Option<Note> {
        lock(&self.0).own.clone().map(Note::OwnAnnouncement)
    }

    pub(in crate::network) fn stored(&self) -> Note {
        Note::StoredAnnouncements(
            lock(&self.0).stored.values().take(STORED_MAX).map(|(bytes, _)| bytes.clone()).collect(),
        )
    }
}
