//! Gets a network's description from bootstrap peers, and says whom the user trusts for it (N-44).

use crate::cli::failure::{Failure, NETWORK};
use futures::future::join_all;
use libp2p::{Multiaddr, PeerId};
use std::fmt;
use std::time::{Duration, Instant};
use timecoin_common::text::{TEXT_BYTES_MAX, clean_text};
use timecoin_core::config::GenesisFile;
use timecoin_core::network::{FetchError, LocalAddresses, Outcome, fetch_descriptions};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::GenesisHash;

/// Maximum number of bootstrap addresses that are taken from a description.
const DESCRIPTION_PEERS_MAX: usize = 16;
/// Time for which peers that hang up or time out are asked again.
const PATIENCE: Duration = Duration::from_secs(60);
/// First and longest pause between these tries.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(8));

const ALTERNATIVES: &str =
    "Try another peer, or get the genesis file from the network's operators and pass it with --genesis";

/// A description that has the pinned hash, or on which all peers that answered agree.
pub(super) struct Fetched {
    pub description: GenesisFile,
    /// The peers that sent it.
    sources: Vec<PeerId>,
    /// Each peer that sent none or another, with the reason.
    pub failures: Vec<String>,
}

/// Parses the value of `--genesis-hash`.
pub(super) fn genesis_hash(text: &str) -> Result<GenesisHash, String> {
    let text = clean_text(text).to_ascii_lowercase();
    let digits = text.strip_prefix("0x").unwrap_or(&text);
    let length = digits.chars().count();
    digits.parse().map_err(|_| format!("a genesis hash has 64 hexadecimal digits; this text has {length} characters"))
}

/// Returns the word for a kind of network, as in files and flags.
pub(super) fn kind_name(kind: NetworkKind) -> String {
    serde_json::json!(kind).as_str().unwrap_or_default().to_owned()
}

/// Returns the kind, name and hash of a network.
pub(super) fn title(genesis: &Genesis) -> String {
    format!("the {} {} with the genesis hash {}", kind_name(genesis.network), genesis.name, genesis.hash())
}

/// Fails if the network that `source` describes is not the pinned one.
pub(super) fn check_pin(source: &str, genesis: &Genesis, pin: Option<GenesisHash>) -> Result<(), Failure> {
    let Some(pin) = pin.filter(|pin| *pin != genesis.hash()) else { return Ok(()) };
    Err(Failure::input(format!(
        "{source} describes {}, but --genesis-hash is {pin}; nothing was written. Ask the network's operators which \
         is right. If the network was replaced, see \"A testnet is reset\" in RECOVERY.md",
        title(genesis)
    )))
}

/// Asks all `peers` at once, and again while none answers and one may only be full. Returns the outcomes for each.
async fn ask_patiently(peers: &[Multiaddr], warn: impl Fn(&str)) -> Vec<Vec<(Multiaddr, Outcome)>> {
    let began = Instant::now();
    let mut pause = PAUSES.0;
    loop {
        let outcomes = join_all(peers.iter().map(fetch_descriptions)).await;
        if began.elapsed() >= PATIENCE || outcomes.iter().flatten().any(|(_, outcome)| outcome.is_ok()) {
            return outcomes;
        }
        let refusal = outcomes.iter().flatten().find(|(_, outcome)| outcome.as_ref().is_err_and(FetchError::may_pass));
        let Some((address, Err(refusal))) = refusal else { return outcomes };
        if pause == PAUSES.0 {
            warn(&format!("{address}: {refusal}; trying again for a minute"));
        }
        // Jitter keeps those who were refused together from returning together.
        tokio::time::sleep(pause.mul_f64(rand::random_range(0.5..1.5)).min(PATIENCE.saturating_sub(began.elapsed())))
            .await;
        pause = (2 * pause).min(PAUSES.1);
    }
}

/// Gets the description from `peers`. Calls `warn` if that will take a while.
pub(super) async fn fetch(
    peers: &[Multiaddr],
    pin: Option<GenesisHash>,
    warn: impl Fn(&str),
) -> Result<Fetched, Failure> {
    if !(1..=DESCRIPTION_PEERS_MAX).contains(&peers.len()) {
        let count = peers.len();
        let text =
            format!("fetching a genesis file takes 1 to {DESCRIPTION_PEERS_MAX} peers, and --bootstrap names {count}");
        return Err(Failure::input(text));
    }
    let mut answers = Vec::new();
    let mut failures = Vec::new();
    let mut are_unreachable = true;
    for (given, outcomes) in peers.iter().zip(ask_patiently(peers, warn).await) {
        for (address, outcome) in outcomes {
            are_unreachable &=
                matches!(outcome, Err(FetchError::Unreachable(_) | FetchError::Refused(_) | FetchError::Silent));
            let read = |(peer, bytes): (PeerId, Vec<u8>)| Ok((peer, usable(given, &bytes)?));
            match outcome.map_err(|error| error.to_string()).and_then(read) {
                Ok((peer, description)) => answers.push(Answer { address, peer, description }),
                Err(reason) => failures.push(format!("{address}: {reason}")),
            }
        }
    }
    // The pin decides, so seeds that still run an earlier network cannot spoil the answer of a current one.
    let has_pin = |answer: &Answer| Some(answer.description.genesis.hash()) == pin;
    let is_decided = answers.iter().any(has_pin);
    let stale: Vec<Answer> = answers.extract_if(.., |answer| is_decided && !has_pin(answer)).collect();
    failures.extend(stale.iter().map(|answer| format!("{answer}, not the pinned one, so it is left out")));
    let Some(mut description) = answers.first().map(|first| first.description.clone()) else {
        let text = format!(
            "no peer has sent a description, so nothing was written.\n  {}\n{ALTERNATIVES}",
            failures.join("\n  ")
        );
        return Err(if are_unreachable { no_peer(text) } else { Failure::input(text) });
    };
    check_answers(&description.genesis, &answers, pin, &failures)?;
    let listed = std::mem::take(&mut description.bootstrap);
    let is_stale = |address: &Multiaddr| stale.iter().any(|answer| answer.address == *address);
    description.add_peers(peers.iter().cloned().chain(listed).filter(|address| !is_stale(address)));
    let mut sources: Vec<PeerId> = answers.iter().map(|answer| answer.peer).collect();
    sources.sort_unstable();
    sources.dedup();
    Ok(Fetched { description, sources, failures })
}

/// Returns an error with the exit code for an unreachable node.
fn no_peer(text: String) -> Failure {
    Failure::Unreachable { url: NETWORK.to_owned(), source: std::io::Error::other(text) }
}

/// The description from one peer.
struct Answer {
    address: Multiaddr,
    peer: PeerId,
    description: GenesisFile,
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.address, title(&self.description.genesis))
    }
}

/// Decodes the description from the peer at `source`, and keeps the addresses that are believed.
fn usable(source: &Multiaddr, bytes: &[u8]) -> Result<GenesisFile, String> {
    let mut description = GenesisFile::decode(bytes)?;
    description.bootstrap.retain(|address| LocalAddresses::believes_bootstrap(source, address));
    description.bootstrap.truncate(DESCRIPTION_PEERS_MAX);
    if !description.to_toml().is_ok_and(|text| text.len() < TEXT_BYTES_MAX) {
        return Err("its network does not fit a genesis file".to_owned());
    }
    Ok(description)
}

/// Fails unless all answers have `genesis`, and it is trusted.
fn check_answers(
    genesis: &Genesis,
    answers: &[Answer],
    pin: Option<GenesisHash>,
    failures: &[String],
) -> Result<(), Failure> {
    let lines =
        || answers.iter().map(ToString::to_string).chain(failures.iter().cloned()).collect::<Vec<_>>().join("\n  ");
    // The right peer may be among those that failed, so all are listed.
    if let Some(pin) = pin.filter(|pin| *pin != genesis.hash()) {
        return Err(Failure::input(format!(
            "the peers describe another network, but --genesis-hash is {pin}; nothing was written.\n  {}\nAsk the \
             network's operators for a current peer and hash",
            lines()
        )));
    }
    if answers.iter().any(|answer| answer.description.genesis != *genesis) {
        return Err(Failure::input(format!(
            "the peers disagree about the network, so nothing was written.\n  {}\nAsk the network's operators for \
             its hash, and add --genesis-hash HASH",
            lines()
        )));
    }
    if pin.is_none() && genesis.network == NetworkKind::Mainnet {
        // The message omits the hash, which would only be pasted.
        return Err(Failure::input(format!(
            "{} is a mainnet, for which a peer's word is not enough; nothing was written. Get its genesis hash from a \
             source that you trust, and add --genesis-hash HASH",
            genesis.name
        )));
    }
    Ok(())
}

impl Fetched {
    /// Returns a sentence about whom the user has trusted.
    pub(super) fn trust(&self, is_pinned: bool) -> String {
        let names = self.sources.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
        if is_pinned {
            format!(
                "The network has the pinned hash. Only its list of peers, its faucet and its wallet page rest on the word of {names}."
            )
        } else {
            format!(
                "You have trusted {names} to name the right network. Compare the genesis hash with the one that its \
                 operators publish, or pin it with --genesis-hash."
            )
        }
    }
}
