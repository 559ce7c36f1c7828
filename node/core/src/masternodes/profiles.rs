//! Gives validators the profiles that their nodes claim, and keeps those in `profiles.json` (`SPEC.md` N-47).
//!
//! A name is needed most while its validator is offline, so it outlasts the connection and a restart of this node. The
//! file is only a hint: without it, a name is missing until that validator connects again.

use crate::config::Profile;
use crate::view::View;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};
use timecoin_protocol::keys::PublicKey;

const FILE: &str = "profiles.json";
const NEW_FILE: &str = "profiles.json.new";

pub(super) type Profiles = BTreeMap<PublicKey, Profile>;

/// Updates the view from the claims of connected nodes. Returns the profiles if they have changed.
pub(super) fn learn(view: &View) -> Option<Arc<Profiles>> {
    let known = view.profiles.load_full();
    let state = view.state.load();
    let nodes = view.masternodes.iter().filter(|node| view.validator != Some(*node.key()));
    let others = nodes.filter_map(|node| Some((*node.key(), view.swarm.profiles.of(&node.peer)?)));
    let own = view.validator.map(|key| (key, view.swarm.profiles.own().cloned()));
    // Anyone can announce a key, so only a stake earns a place. That bounds the file.
    let has_place = |key: &PublicKey| state.is_accusable(key) || state.offenders.contains_key(key);
    let changes: Vec<_> =
        others.chain(own).filter(|(key, claim)| known.get(key) != claim.as_ref() && has_place(key)).collect();
    if changes.is_empty() {
        return None;
    }
    let mut profiles = Profiles::clone(&known);
    for (key, claim) in changes {
        match claim {
            Some(profile) => profiles.insert(key, profile),
            None => profiles.remove(&key),
        };
    }
    profiles.retain(|key, _| has_place(key));
    view.profiles.store(Arc::new(profiles));
    Some(view.profiles.load_full())
}

/// Reads the profiles of the last run. Blocks the thread.
pub(super) fn read(dir: &Path) -> Profiles {
    let bytes = fs::read(dir.join(FILE)).unwrap_or_default();
    let profiles: Profiles = serde_json::from_slice(&bytes).unwrap_or_default();
    profiles.into_iter().filter_map(|(key, profile)| Some((key, profile.checked()?))).collect()
}

/// Replaces the file. Blocks the thread.
pub(super) fn write(dir: &Path, profiles: &Profiles) -> io::Result<()> {
    fs::write(dir.join(NEW_FILE), serde_json::to_string_pretty(profiles)? + "\n")?;
    fs::rename(dir.join(NEW_FILE), dir.join(FILE))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::validators::tests::{Chain, key};
    use crate::store::Store;
    use crate::view::MasternodeEntry;
    use libp2p::{PeerId, StreamProtocol};
    use timecoin_protocol::engine::Time;
    use timecoin_protocol::rules::RuleSet;

    #[test]
    fn a_name_counts_only_from_the_announced_node_of_a_bonded_key_and_outlasts_it_n_47() {
        let chain = Chain::under(RuleSet::PRESENCE);
        let dir = tempfile::tempdir().unwrap();
        let reader = Store::open(dir.path(), &chain.genesis).unwrap().reader;
        let calls = tokio::sync::mpsc::channel(1).0;
        let view = View::new(Arc::new(chain.genesis), None, PeerId::random(), chain.state, reader, Time(0), calls);
        let connect = |name: &str, announced_by: Option<PublicKey>| {
            let peer = PeerId::random();
            let protocol = StreamProtocol::try_from_owned(format!("/timecoin/profile/1/{name}\t")).unwrap();
            view.swarm.profiles.identified(peer, &[protocol]);
            if let Some(key) = announced_by {
                view.masternodes.insert(key, MasternodeEntry { peer, addresses: Vec::new(), announced_ms: 1 });
            }
            peer
        };

        connect("no validator", None);
        connect("no bond", Some(key(99)));
        connect("\u{1b}[2J", Some(key(2)));
        assert_eq!(learn(&view), None);

        let peer = connect("Riverside", Some(key(1)));
        let learned = learn(&view).unwrap();
        assert_eq!(learned.iter().map(|(key, it)| (*key, &*it.name)).collect::<Vec<_>>(), [(key(1), "Riverside")]);
        view.swarm.profiles.forget(&peer);
        assert_eq!(learn(&view), None);
        write(dir.path(), &learned).unwrap();
        assert_eq!(read(dir.path()), *learned);

        // The validator has moved to a node without a name.
        connect("", Some(key(1)));
        assert!(learn(&view).unwrap().is_empty());
    }

    #[test]
    fn a_damaged_file_gives_no_names() {
        let dir = tempfile::tempdir().unwrap();
        for text in ["{\"".to_owned(), format!(r#"{{"{}": {{"name": "a\nb", "contact": ""}}}}"#, key(1))] {
            fs::write(dir.path().join(FILE), text).unwrap();
            assert!(read(dir.path()).is_empty());
        }
    }
}
