//! A connection handler that builds its list of inbound protocols once, instead of in every poll.
//!
//! libp2p ends each poll of a connection by asking the handler for an inbound upgrade, only to see whether the
//! names of its protocols have changed. For a node's twenty protocols, that clones the settings of each and walks
//! a deep chain of iterators. So the upgrade is kept until a stream uses it, or the handler gets an event. No
//! handler of libp2p changes its protocols at any other time.

use crate::mutex::lock;
use libp2p::core::upgrade::{InboundUpgrade, UpgradeInfo};
use libp2p::swarm::handler::{ConnectionEvent, FullyNegotiatedInbound, InboundUpgradeSend, ListenUpgradeError};
use libp2p::swarm::{ConnectionHandler, ConnectionHandlerEvent, Stream, SubstreamProtocol};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

/// An inbound upgrade with the names of its protocols. The handler holds one clone, and the connection at most one.
pub struct CachedUpgrade<U: InboundUpgradeSend>(Arc<Mutex<Listed<U>>>);

struct Listed<U: InboundUpgradeSend> {
    names: Vec<U::Info>,
    /// The upgrade, until a stream uses it.
    upgrade: Option<U>,
}

impl<U: InboundUpgradeSend> CachedUpgrade<U> {
    fn new(upgrade: U) -> Self {
        Self(Arc::new(Mutex::new(Listed { names: upgrade.protocol_info().collect(), upgrade: Some(upgrade) })))
    }

    /// Returns whether no stream has used the upgrade, or is about to.
    fn is_free(&self) -> bool {
        Arc::strong_count(&self.0) == 1 && lock(&self.0).upgrade.is_some()
    }
}

impl<U: InboundUpgradeSend> Clone for CachedUpgrade<U> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<U: InboundUpgradeSend> UpgradeInfo for CachedUpgrade<U> {
    type Info = U::Info;
    type InfoIter = Vec<U::Info>;

    fn protocol_info(&self) -> Vec<U::Info> {
        lock(&self.0).names.clone()
    }
}

impl<U: InboundUpgradeSend> InboundUpgrade<Stream> for CachedUpgrade<U> {
    type Output = U::Output;
    type Error = U::Error;
    type Future = U::Future;

    fn upgrade_inbound(self, stream: Stream, name: U::Info) -> U::Future {
        let Some(upgrade) = lock(&self.0).upgrade.take() else { unreachable!("only a free upgrade is handed out") };
        upgrade.upgrade_inbound(stream, name)
    }
}

type Inbound<H> = SubstreamProtocol<
    CachedUpgrade<<H as ConnectionHandler>::InboundProtocol>,
    <H as ConnectionHandler>::InboundOpenInfo,
>;

/// A handler with its cached upgrade.
pub struct CachingHandler<H: ConnectionHandler> {
    inner: H,
    cached: Mutex<Option<Inbound<H>>>,
}

impl<H: ConnectionHandler> CachingHandler<H> {
    pub(super) const fn new(inner: H) -> Self {
        Self { inner, cached: Mutex::new(None) }
    }

    /// Returns the handler for an event, which may change its protocols.
    fn change(&mut self) -> &mut H {
        *lock(&self.cached) = None;
        &mut self.inner
    }
}

impl<H: ConnectionHandler<InboundOpenInfo: Clone>> ConnectionHandler for CachingHandler<H> {
    type FromBehaviour = H::FromBehaviour;
    type ToBehaviour = H::ToBehaviour;
    type InboundProtocol = CachedUpgrade<H::InboundProtocol>;
    type OutboundProtocol = H::OutboundProtocol;
    type InboundOpenInfo = H::InboundOpenInfo;
    type OutboundOpenInfo = H::OutboundOpenInfo;

    fn listen_protocol(&self) -> Inbound<H> {
        let mut cached = lock(&self.cached);
        cached.take_if(|protocol| !protocol.upgrade().is_free());
        cached.get_or_insert_with(|| self.inner.listen_protocol().map_upgrade(CachedUpgrade::new)).clone()
    }

    fn connection_keep_alive(&self) -> bool {
        self.inner.connection_keep_alive()
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Self::OutboundProtocol, Self::OutboundOpenInfo, Self::ToBehaviour>> {
        self.inner.poll(cx)
    }

    fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<Option<Self::ToBehaviour>> {
        self.inner.poll_close(cx)
    }

    fn on_behaviour_event(&mut self, event: Self::FromBehaviour) {
        self.change().on_behaviour_event(event);
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<'_, Self::InboundProtocol, H::OutboundProtocol, H::InboundOpenInfo, H::OutboundOpenInfo>,
    ) {
        // The inner handler's event type differs from ours in a type parameter, so each variant must be rebuilt.
        let event = match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound { protocol, info }) => {
                ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound { protocol, info })
            }
            ConnectionEvent::ListenUpgradeError(ListenUpgradeError { info, error }) => {
                ConnectionEvent::ListenUpgradeError(ListenUpgradeError { info, error })
            }
            ConnectionEvent::FullyNegotiatedOutbound(event) => ConnectionEvent::FullyNegotiatedOutbound(event),
            ConnectionEvent::DialUpgradeError(event) => ConnectionEvent::DialUpgradeError(event),
            ConnectionEvent::AddressChange(event) => ConnectionEvent::AddressChange(event),
            ConnectionEvent::LocalProtocolsChange(event) => ConnectionEvent::LocalProtocolsChange(event),
            ConnectionEvent::RemoteProtocolsChange(event) => ConnectionEvent::RemoteProtocolsChange(event),
            _ => return tracing::error!("libp2p has a new kind of connection event, which is not passed on"),
        };
        self.change().on_connection_event(event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libp2p::swarm::dummy;
    use libp2p::swarm::handler::AddressChange;

    #[test]
    fn an_upgrade_serves_many_polls_but_only_one_stream_and_does_not_outlive_an_event() {
        let mut handler = CachingHandler::new(dummy::ConnectionHandler);
        // Upgrades are compared by address. A weak pointer keeps the allocation, so a new upgrade cannot reuse it.
        let poll = |handler: &CachingHandler<_>| Arc::downgrade(&handler.listen_protocol().upgrade().0);
        let first = poll(&handler);
        assert!(poll(&handler).ptr_eq(&first));

        let negotiating = handler.listen_protocol();
        let second = poll(&handler);
        assert!(!second.ptr_eq(&Arc::downgrade(&negotiating.upgrade().0)));

        lock(&handler.listen_protocol().upgrade().0).upgrade.take().unwrap();
        let third = poll(&handler);
        assert!(!third.ptr_eq(&second));

        let new_address = &libp2p::Multiaddr::empty();
        handler.on_connection_event(ConnectionEvent::AddressChange(AddressChange { new_address }));
        assert!(!poll(&handler).ptr_eq(&third));
    }
}
