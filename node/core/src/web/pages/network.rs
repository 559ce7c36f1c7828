//! The network page: this node and its peers. It shows only the addresses in the genesis file, since
//! others would reveal where people live.

use super::Frame;
use crate::network::PeerInfo;
use crate::query::duration;
use crate::sync::SyncState;
use crate::view::Invitation;
use crate::web::bounds::PAGE_MEMBERS_MAX;
use crate::web::live::Subject;
use crate::web::root::Root;
use crate::web::text::{Id, Moment, Money};
use crate::web::{Site, page};
use askama::Template;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{Response, Result};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum displayed length of a peer's user agent, in characters.
const AGENT_LENGTH_MAX: usize = 40;
/// Maximum number of versions shown.
const VERSIONS_MAX: usize = 20;

const OWN_AGENT: &str = concat!("timed/", env!("CARGO_PKG_VERSION"));

#[derive(Debug, Template)]
#[template(path = "network.html", whitespace = "minimize")]
struct NetworkPage {
    frame: Frame,
    state: String,
    total: usize,
    peers: Vec<Peer>,
    version: &'static str,
    peer_id: Id,
    genesis: Id,
    supply: Money,
    epoch: u64,
    versions: Vec<Version>,
    invitation: Invitation,
}

#[derive(Debug)]
struct Peer {
    id: Id,
    agent: String,
    inbound: bool,
    since: Moment,
    ping: String,
}

#[derive(Debug)]
struct Version {
    agent: String,
    nodes: usize,
}

pub async fn show(State(site): State<Arc<Site>>, root: Root, headers: HeaderMap) -> Result<Response> {
    site.changed(&Subject::Blocks, &headers).await?;
    let frame = site.live_frame(root, "network", site.version(&Subject::Blocks));
    let view = &site.context.view;
    let peers = view.peers.load();
    let state = view.state.load_full();
    let said = match SyncState::of(view) {
        SyncState::FetchingBlocks if peers.is_empty() => {
            format!("This node has no connection; its last block is {}.", state.height)
        }
        SyncState::Following if frame.lag.is_some() => format!("The last block of this node is {}.", state.height),
        sync @ (SyncState::Holding(_) | SyncState::Stuck(_)) => format!("This node is {sync}."),
        sync => format!("This node is {sync}, at block {}.", state.height),
    };
    Ok(page(
        StatusCode::OK,
        &NetworkPage {
            frame,
            state: said,
            total: peers.len(),
            peers: peers.iter().take(PAGE_MEMBERS_MAX).map(peer).collect(),
            version: env!("CARGO_PKG_VERSION"),
            peer_id: Id::new(view.peer_id),
            genesis: Id::new(view.genesis_hash),
            supply: Money(state.supply),
            epoch: state.epoch.0,
            versions: versions(&peers),
            invitation: view.invitation.clone(),
        },
    ))
}

fn peer(info: &PeerInfo) -> Peer {
    Peer {
        id: Id::new(&info.peer_id),
        agent: agent(info),
        inbound: info.inbound,
        since: Moment(info.connected_at.saturating_mul(1_000)),
        ping: info.ping_us.map_or_else(|| "–".to_owned(), duration),
    }
}

fn agent(info: &PeerInfo) -> String {
    let name: String = info
        .agent
        .chars()
        .filter(|letter| !timecoin_common::text::is_steering(*letter))
        .take(AGENT_LENGTH_MAX)
        .collect();
    if name.is_empty() { "unknown version".to_owned() } else { name }
}

/// Counts nodes by version, this one included, the most frequent first.
fn versions(peers: &[PeerInfo]) -> Vec<Version> {
    let mut counts = BTreeMap::from([(OWN_AGENT.to_owned(), 1_usize)]);
    for info in peers {
        *counts.entry(agent(info)).or_default() += 1;
    }
    let mut versions: Vec<Version> = counts.into_iter().map(|(agent, nodes)| Version { agent, nodes }).collect();
    versions.sort_by_key(|version| std::cmp::Reverse(version.nodes));
    versions.truncate(VERSIONS_MAX);
    versions
}
