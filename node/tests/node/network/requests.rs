//! Requests and responses between two nodes.

use crate::network::cluster::{Node, QUIC, TCP, pair};
use std::sync::Arc;
use timecoin_core::bounds::{REQUESTS_PER_PEER_MAX, STRANGER_TXIDS_PER_SECOND_MAX};
use timecoin_core::network::{Command, Event, InboundId, OutboundId, RequestFailure, RequestKind};
use timecoin_protocol::bounds::{REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX};
use timecoin_protocol::codec::encode;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::BlocksRequest;

async fn ask(node: &Node, id: u64, peer: &Node, kind: RequestKind, body: Vec<u8>) {
    node.tell(Command::Request { id: OutboundId(id), peer: peer.network.peer_id, kind, body }).await;
}

async fn asked(node: &mut Node) -> (InboundId, RequestKind, Vec<u8>) {
    node.expect("request", |event| match event {
        Event::Request { id, kind, body, .. } => Some((*id, *kind, body.clone())),
        _ => None,
    })
    .await
}

/// Waits for a request's response or failure.
async fn outcome(node: &mut Node, wanted: u64) -> Result<Vec<u8>, RequestFailure> {
    node.expect("outcome", |event| match event {
        Event::Response { id, body, .. } if id.0 == wanted => Some(Ok(body.clone())),
        Event::RequestFailed { id, failure } if id.0 == wanted => Some(Err(*failure)),
        _ => None,
    })
    .await
}

/// Checks the connection by echoing one request.
async fn echo(one: &mut Node, two: &mut Node, kind: RequestKind, body: Vec<u8>) {
    ask(one, 99, two, kind, body.clone()).await;
    let (id, by, received) = asked(two).await;
    assert_eq!((by, &received), (kind, &body));
    two.tell(Command::Respond(id, received)).await;
    assert_eq!(outcome(one, 99).await, Ok(body));
}

#[tokio::test]
async fn every_protocol_carries_requests_and_answers_over_tcp_and_quic() {
    // Covers request framing and limits (N-14).
    for listen in [TCP, QUIC] {
        let (mut one, mut two) = pair(listen).await;
        for node in [&one, &two] {
            node.validators.store(Arc::new([one.network.peer_id, two.network.peer_id].into()));
        }
        for kind in RequestKind::ALL {
            echo(&mut one, &mut two, kind, vec![1, 2, 3]).await;
            echo(&mut two, &mut one, kind, Vec::new()).await;
        }
    }
}

#[tokio::test]
async fn the_largest_bodies_pass_and_larger_ones_are_refused_on_a_connection_that_stays() {
    // Covers request framing and limits (N-14).
    let (mut one, mut two) = pair(TCP).await;
    ask(&one, 1, &two, RequestKind::Blocks, vec![1; REQUEST_BYTES_MAX + 1]).await;
    assert_eq!(outcome(&mut one, 1).await, Err(RequestFailure::Refused));

    ask(&one, 2, &two, RequestKind::Blocks, vec![1; REQUEST_BYTES_MAX]).await;
    let (id, _, body) = asked(&mut two).await;
    assert_eq!(body.len(), REQUEST_BYTES_MAX);
    two.tell(Command::Respond(id, vec![2; RESPONSE_BYTES_MAX + 1])).await;
    assert_eq!(outcome(&mut one, 2).await, Err(RequestFailure::Refused));

    ask(&one, 3, &two, RequestKind::Blocks, vec![3]).await;
    let (id, ..) = asked(&mut two).await;
    two.tell(Command::Respond(id, vec![4; RESPONSE_BYTES_MAX])).await;
    assert_eq!(outcome(&mut one, 3).await.map(|body| body.len()), Ok(RESPONSE_BYTES_MAX));
    assert!(!one.has_seen(|event| matches!(event, Event::PeerGone(_))));
}

/// Regression test: only the first was answered, so a distant node got one answer in each round trip.
#[tokio::test]
async fn requests_for_blocks_that_arrive_together_are_all_served_n_16() {
    let (mut one, mut two) = pair(TCP).await;
    // A refusal, a short answer and one that must be read first each release the next request.
    let sizes = [None, Some(1), Some(8 << 20), Some(2)];
    for id in 0..4 {
        ask(&one, id.into(), &two, RequestKind::Blocks, vec![id]).await;
    }
    for size in sizes {
        let (id, _, body) = asked(&mut two).await;
        two.tell(size.map_or(Command::Refuse(id), |size| Command::Respond(id, vec![0; size]))).await;
        assert_eq!(outcome(&mut one, body[0].into()).await.ok().map(|body| body.len()), size);
    }
}

#[tokio::test]
async fn a_peer_is_not_asked_again_for_a_block_that_it_may_be_sending_n_22() {
    let (mut one, mut two) = pair(TCP).await;
    let blocks = |from| encode(&BlocksRequest { from: Height(from), count: 8 });
    for from in [1, 8] {
        ask(&one, from, &two, RequestKind::Blocks, blocks(from)).await;
    }
    assert_eq!(outcome(&mut one, 8).await, Err(RequestFailure::Busy));
    let (id, ..) = asked(&mut two).await;
    two.tell(Command::Respond(id, Vec::new())).await;
    assert_eq!(outcome(&mut one, 1).await, Ok(Vec::new()));
    echo(&mut one, &mut two, RequestKind::Blocks, blocks(8)).await;
}

#[tokio::test]
async fn a_refused_request_fails_at_once_and_the_next_one_works() {
    let (mut one, mut two) = pair(TCP).await;
    ask(&one, 1, &two, RequestKind::Status, vec![1]).await;
    let (id, ..) = asked(&mut two).await;
    two.tell(Command::Refuse(id)).await;
    assert_eq!(outcome(&mut one, 1).await, Err(RequestFailure::Refused));
    echo(&mut one, &mut two, RequestKind::Status, vec![2]).await;
}

/// Regression test: large queries from 256 non-validators took all of the driver's time (S-12).
#[tokio::test]
async fn only_nodes_of_validators_are_answered_queries() {
    let (mut one, mut two) = pair(TCP).await;
    ask(&one, 1, &two, RequestKind::Query, vec![1]).await;
    assert_eq!(outcome(&mut one, 1).await, Err(RequestFailure::Refused));
    two.validators.store(Arc::new([one.network.peer_id].into()));
    echo(&mut one, &mut two, RequestKind::Query, vec![2]).await;
}

#[tokio::test]
#[ignore = "in the full tier"]
async fn a_request_without_an_answer_times_out() {
    let (mut one, two) = pair(TCP).await;
    ask(&one, 1, &two, RequestKind::Transactions, vec![1]).await;
    // The responder times out at the same moment and closes the stream, which a busy machine may
    // see first.
    let outcome = outcome(&mut one, 1).await;
    assert!(matches!(outcome, Err(RequestFailure::Timeout | RequestFailure::Refused)), "{outcome:?}");
}

#[tokio::test]
async fn requests_beyond_the_limit_for_one_peer_are_busy() {
    let (mut one, mut two) = pair(TCP).await;
    let max = u64::try_from(REQUESTS_PER_PEER_MAX).unwrap();
    for id in 0..=max {
        ask(&one, id, &two, RequestKind::Status, vec![1]).await;
    }
    assert_eq!(outcome(&mut one, max).await, Err(RequestFailure::Busy));
    let (id, ..) = asked(&mut two).await;
    two.tell(Command::Respond(id, vec![2])).await;
    one.expect("an answer that makes room", |event| matches!(event, Event::Response { .. }).then_some(())).await;
    ask(&one, max + 1, &two, RequestKind::Status, vec![1]).await;
    for _ in 0..REQUESTS_PER_PEER_MAX {
        let (id, ..) = asked(&mut two).await;
        two.tell(Command::Respond(id, vec![3])).await;
    }
    assert_eq!(outcome(&mut one, max + 1).await, Ok(vec![3]));
}

#[tokio::test]
async fn a_node_does_not_ask_itself_nor_somebody_unknown() {
    let (mut one, _two) = pair(TCP).await;
    let own =
        Command::Request { id: OutboundId(1), peer: one.network.peer_id, kind: RequestKind::Status, body: Vec::new() };
    one.tell(own).await;
    assert_eq!(outcome(&mut one, 1).await, Err(RequestFailure::Refused));
    let unknown = Command::Request {
        id: OutboundId(2),
        peer: libp2p::PeerId::random(),
        kind: RequestKind::Status,
        body: Vec::new(),
    };
    one.tell(unknown).await;
    assert_eq!(outcome(&mut one, 2).await, Err(RequestFailure::Unreachable));
}

#[tokio::test]
async fn a_peer_that_asks_too_often_is_refused_but_not_disconnected() {
    // Covers request quotas (N-16).
    let (mut one, mut two) = pair(TCP).await;
    let mut refused = 0;
    // Each request uses up the quota of a whole second. A slow machine could not send small ones fast enough.
    let txids = vec![1; 32 * STRANGER_TXIDS_PER_SECOND_MAX as usize];
    for id in 0..1_000 {
        ask(&one, id, &two, RequestKind::Certificates, txids.clone()).await;
        let answered = tokio::select! {
            (request, ..) = asked(&mut two) => Some(request),
            end = outcome(&mut one, id) => { assert_eq!(end, Err(RequestFailure::Refused)); None }
        };
        match answered {
            Some(request) => {
                two.tell(Command::Respond(request, vec![2])).await;
                assert_eq!(outcome(&mut one, id).await, Ok(vec![2]));
            }
            None => refused += 1,
        }
        if refused > 10 {
            break;
        }
    }
    assert!(refused > 10, "only {refused} requests were refused");
    assert!(two.network.counters.requests_over_quota.get() > 0);
    echo(&mut one, &mut two, RequestKind::Transactions, vec![3]).await;
    assert!(!one.has_seen(|event| matches!(event, Event::PeerGone(_))));
}
