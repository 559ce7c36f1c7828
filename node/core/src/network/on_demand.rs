//! A wrapper that polls a behaviour, and its connection handlers, only when they have work.
//!
//! libp2p polls all protocols whenever one of them wakes. Votes do that thousands of times a second,
//! while pings, Kademlia and relays are almost always idle.

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::handler::ConnectionEvent;
use libp2p::swarm::{
    ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm, NetworkBehaviour,
    SubstreamProtocol, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// A waker that notes its use, and passes it on to a task.
struct Alarm {
    has_rung: AtomicBool,
    task: Waker,
}

impl Alarm {
    fn rung(task: Waker) -> Arc<Self> {
        Arc::new(Self { has_rung: AtomicBool::new(true), task })
    }
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.has_rung.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

/// A value that is polled only after it has woken, was changed, or has returned an event.
pub struct OnDemand<T> {
    inner: T,
    alarm: Arc<Alarm>,
}

impl<T> OnDemand<T> {
    pub(super) fn new(inner: T) -> Self {
        Self { inner, alarm: Alarm::rung(Waker::noop().clone()) }
    }

    pub(super) const fn get(&self) -> &T {
        &self.inner
    }

    /// Returns the value for a change, after which it is polled again.
    pub(super) fn change(&mut self) -> &mut T {
        self.alarm.has_rung.store(true, Ordering::Release);
        &mut self.inner
    }

    fn poll_with<R>(&mut self, cx: &Context<'_>, poll: impl FnOnce(&mut T, &mut Context<'_>) -> Poll<R>) -> Poll<R> {
        if !self.alarm.task.will_wake(cx.waker()) {
            self.alarm = Alarm::rung(cx.waker().clone());
        }
        if !self.alarm.has_rung.swap(false, Ordering::AcqRel) {
            return Poll::Pending;
        }
        let waker = Waker::from(Arc::clone(&self.alarm));
        let outcome = poll(&mut self.inner, &mut Context::from_waker(&waker));
        if outcome.is_ready() {
            // After `Ready`, no waker is registered and more events may wait, so poll the value next time too.
            self.change();
        }
        outcome
    }
}

impl<B: NetworkBehaviour> NetworkBehaviour for OnDemand<B> {
    type ConnectionHandler = OnDemand<THandler<B>>;
    type ToSwarm = B::ToSwarm;

    fn handle_pending_inbound_connection(
        &mut self,
        id: ConnectionId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        self.change().handle_pending_inbound_connection(id, local, remote)
    }

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.change().handle_established_inbound_connection(id, peer, local, remote).map(OnDemand::new)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: Option<PeerId>,
        addresses: &[Multiaddr],
        role: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        self.change().handle_pending_outbound_connection(id, peer, addresses, role)
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.change().handle_established_outbound_connection(id, peer, address, role, port).map(OnDemand::new)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        self.change().on_swarm_event(event);
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, id: ConnectionId, event: THandlerOutEvent<Self>) {
        self.change().on_connection_handler_event(peer, id, event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        self.poll_with(cx, B::poll)
    }
}

impl<H: ConnectionHandler> ConnectionHandler for OnDemand<H> {
    type FromBehaviour = H::FromBehaviour;
    type ToBehaviour = H::ToBehaviour;
    type InboundProtocol = H::InboundProtocol;
    type OutboundProtocol = H::OutboundProtocol;
    type InboundOpenInfo = H::InboundOpenInfo;
    type OutboundOpenInfo = H::OutboundOpenInfo;

    fn listen_protocol(&self) -> SubstreamProtocol<Self::InboundProtocol, Self::InboundOpenInfo> {
        self.inner.listen_protocol()
    }

    fn connection_keep_alive(&self) -> bool {
        self.inner.connection_keep_alive()
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<Self::OutboundProtocol, Self::OutboundOpenInfo, Self::ToBehaviour>> {
        // Poll twice. libp2p's relay client can return `Pending` after passing on a new circuit without registering a
        // waker, which it does only in the next poll. With a single poll, further circuits would stall.
        self.poll_with(cx, |handler, cx| match handler.poll(cx) {
            Poll::Pending => handler.poll(cx),
            event @ Poll::Ready(_) => event,
        })
    }

    fn poll_close(&mut self, cx: &mut Context<'_>) -> Poll<Option<Self::ToBehaviour>> {
        self.inner.poll_close(cx)
    }

    fn on_behaviour_event(&mut self, event: Self::FromBehaviour) {
        self.change().on_behaviour_event(event);
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<'_, H::InboundProtocol, H::OutboundProtocol, H::InboundOpenInfo, H::OutboundOpenInfo>,
    ) {
        self.change().on_connection_event(event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::StreamExt;
    use futures::channel::mpsc::unbounded;

    #[test]
    fn a_value_is_polled_after_a_wake_a_change_an_event_or_a_move_to_another_task() {
        let (sender, receiver) = unbounded();
        let mut value = OnDemand::new((0, receiver));
        // This closure returns the outcome of a poll, and the number of polls that have reached the wrapped value.
        let poll = |value: &mut OnDemand<(u32, futures::channel::mpsc::UnboundedReceiver<u8>)>, task: &Waker| {
            let outcome = value.poll_with(&Context::from_waker(task), |(polls, receiver), cx| {
                *polls += 1;
                receiver.poll_next_unpin(cx)
            });
            (outcome, value.get().0)
        };
        let alarm = Alarm::rung(Waker::noop().clone());
        alarm.has_rung.store(false, Ordering::Relaxed);
        let task = Waker::from(Arc::clone(&alarm));
        assert_eq!([poll(&mut value, &task), poll(&mut value, &task)], [(Poll::Pending, 1); 2]);

        sender.unbounded_send(7).unwrap();
        assert!(alarm.has_rung.load(Ordering::Relaxed), "the task is woken");
        assert_eq!(poll(&mut value, &task), (Poll::Ready(Some(7)), 2));
        assert_eq!([poll(&mut value, &task), poll(&mut value, &task)], [(Poll::Pending, 3); 2]);

        value.change();
        assert_eq!(poll(&mut value, &task), (Poll::Pending, 4));
        assert_eq!(poll(&mut value, Waker::noop()), (Poll::Pending, 5));
    }
}
