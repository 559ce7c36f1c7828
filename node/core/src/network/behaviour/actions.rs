//! Takes the steps that the peer manager has decided on.

use super::Behaviour;
use crate::network::gossip::{Gossip, Note, application_score};
use crate::network::names::relay_topic;
use crate::network::peers::Action;
use libp2p::swarm::{CloseConnection, ToSwarm};

impl Behaviour {
    pub(super) fn act(&mut self) {
        while let Some(action) = self.manager.actions.pop_front() {
            self.take(action);
        }
    }

    fn take(&mut self, action: Action) {
        let Self { protocols, manager, gossip, to_swarm, .. } = self;
        let mut close = |peer_id, connection| to_swarm.push_back(ToSwarm::CloseConnection { peer_id, connection });
        let mut send = |peer, note| Gossip::send_note(&mut protocols.votes, peer, &note);
        match action {
            Action::Disconnect(peer) => close(peer, CloseConnection::All),
            Action::Close(peer, links) => close(peer, links),
            Action::Dial(opts) => to_swarm.push_back(ToSwarm::Dial { opts }),
            Action::DialBack(peer, addresses) => self.dial_backs.start(peer, &addresses),
            Action::Block(peer) => _ = protocols.blocked.block_peer(peer),
            Action::Unblock(peer) => _ = protocols.blocked.unblock_peer(peer),
            Action::Score(peer, penalty) => {
                protocols.gossip.set_application_score(&peer, application_score(penalty, manager.shares_mesh(&peer)));
            }
            Action::Route(peer, addresses) => protocols.background.change().kademlia.set_addresses(&peer, &addresses),
            Action::Search => protocols.background.change().kademlia.search(),
            Action::Subscribe(peer, true) => {
                if let Err(error) = protocols.votes.subscribe(&relay_topic(&peer)) {
                    tracing::error!(%peer, %error, "cannot request relayed votes from a peer");
                }
            }
            Action::Subscribe(peer, false) => _ = protocols.votes.unsubscribe(&relay_topic(&peer)),
            Action::Tell(peer, state) => {
                if !send(peer, Note::State(state)) {
                    manager.peers.entry(peer).and_modify(|peer| peer.told = None);
                }
            }
            // The next two arms send the signed addresses of validators: our own, or all that we know. A failed send
            // needs no retry, since validators also repeat these announcements through gossip.
            Action::Greet(peer) => _ = gossip.greetings.own().map(|note| send(peer, note)),
            Action::SendAnnouncements(peer) => _ = send(peer, gossip.greetings.stored()),
            Action::Report(event) => self.report(event),
        }
    }
}
