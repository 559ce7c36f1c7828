//! Private networks: keys, funded addresses and genesis for `timed dev` and for
//! `timed init --validators`.
//!
//! A directory holds `genesis.toml`, `mnemonic.txt` and, for each node from 1, `node-K/` with
//! `node.key`, `validator.key` and the database in `data/`.

use super::failure::{Failure, Misuse};
use libp2p::Multiaddr;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use timecoin_client::cli::endpoints::{FUNDS, funded_keys};
use timecoin_client::networks::DEV_ENTROPY;
use timecoin_client::wallet::Phrase;
use timecoin_common::files::{create_key, create_private, read_key, read_private_text};
use timecoin_core::clock::date;
use timecoin_core::config::{GenesisFile, history_beside};
use timecoin_core::node::random_key;
use timecoin_core::platform::make_public;
use timecoin_core::store::{HistoryAt, create_history};
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::bounds::UNBONDING_EPOCHS_MIN;
use timecoin_protocol::genesis::{Genesis, Params};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, Output};

/// Bond of each validator.
const BOND: Amount = Amount(10_000 * UNITS_PER_TIME);
/// Reward minted by each block.
const REWARD: Amount = Amount(100 * UNITS_PER_TIME);
/// Default number of blocks per epoch.
pub const EPOCH_BLOCKS: u64 = 60;
/// Account of the addresses that rewards are paid to.
const ACCOUNT_PAYOUT: u32 = 1;
/// Account of `timed traffic`.
pub(super) const ACCOUNT_TRAFFIC: u32 = 2;

/// Returns the recovery phrase of development networks. It is public: never use it for real money.
///
/// # Errors
/// Never; the type is that of [`Phrase::from_entropy`].
pub fn dev_phrase() -> Result<Phrase, Failure> {
    Ok(Phrase::from_entropy(DEV_ENTROPY)?)
}

/// Returns the genesis file of a directory.
pub fn genesis_file(directory: &Path) -> PathBuf {
    directory.join("genesis.toml")
}

/// Returns the file with the recovery phrase of the funded addresses.
pub fn phrase_file(directory: &Path) -> PathBuf {
    directory.join("mnemonic.txt")
}

/// Returns the directory of node `number`, from 1.
pub fn node_directory(directory: &Path, number: usize) -> PathBuf {
    directory.join(format!("node-{number}"))
}

/// The files with secrets in the directory of a node or a network, as patterns of Git. A vote history is among them,
/// since a checkout would restore an old one.
pub const SECRET_FILES: [&str; 7] =
    ["node.key", "validator.key*", "*.history", "rpc.cookie", "rpc.credentials", "mnemonic.txt", "endpoints.json"];

/// Adds the patterns that it lacks to the `.gitignore` of a directory, which may be inside any repository.
pub fn hide_from_git(directory: &Path, patterns: &[&str]) {
    let path = directory.join(".gitignore");
    let present = std::fs::read_to_string(&path).unwrap_or_default();
    let missing: Vec<&str> =
        patterns.iter().copied().filter(|pattern| !present.lines().any(|line| line == *pattern)).collect();
    if missing.is_empty() {
        return;
    }
    let separator = if present.is_empty() { "" } else { "\n" };
    let text = format!("{separator}# Secrets of TimeCoin.\n{}\n", missing.join("\n"));
    // The keys exist by now, so a failure must not look like theirs.
    let _ = File::options().append(true).create(true).open(path).and_then(|mut file| file.write_all(text.as_bytes()));
}

/// The keys of one node.
#[derive(Clone, Debug)]
pub struct NodeKeys {
    /// The network key, which determines the peer id.
    pub node: SecretKey,
    /// The key that votes.
    pub validator: SecretKey,
}

/// Writes a new key and its complete vote history (D-16), by default side by side. The key is
/// written first, since a history without its key proves nothing.
pub fn create_validator_key(file: &Path, history: Option<&Path>, key: &SecretKey) -> Result<(), Failure> {
    create_key(file, key)?;
    let path = history.map_or_else(|| history_beside(file), Path::to_owned);
    Ok(create_history(&HistoryAt { path, key: key.public() })?)
}

impl NodeKeys {
    /// Generates new keys.
    pub fn generate() -> Self {
        Self { node: random_key(), validator: random_key() }
    }

    /// Reads the keys in a node's directory.
    pub fn read(directory: &Path) -> Result<Self, Failure> {
        Ok(Self {
            node: read_key(&directory.join("node.key"))?,
            validator: read_key(&directory.join("validator.key"))?,
        })
    }

    /// Writes the keys to a node's directory. Never overwrites existing ones.
    pub fn create(&self, directory: &Path) -> Result<(), Failure> {
        create_key(&directory.join("node.key"), &self.node)?;
        create_validator_key(&directory.join("validator.key"), None, &self.validator)
    }
}

/// Reads the value of `--rules`.
pub fn known_rules(text: &str) -> Result<RuleSet, String> {
    let rules = text.trim().parse().ok().and_then(RuleSet::new);
    rules.ok_or_else(|| format!("this program knows the rule sets 1 to {}", RuleSet::NEWEST))
}

/// The keys and genesis of a new network.
#[derive(Clone, Debug)]
pub struct Devnet {
    /// Recovery phrase of the funded addresses.
    pub phrase: Phrase,
    /// Keys of the nodes; all of them validate with equal weight.
    pub nodes: Vec<NodeKeys>,
    /// The network.
    pub genesis: Genesis,
    /// Bootstrap peers, if their addresses are known in advance.
    pub bootstrap: Vec<Multiaddr>,
}

impl Devnet {
    /// Creates a network of `validators` nodes.
    pub fn found(name: &str, phrase: Phrase, validators: usize, block_interval_ms: u64, epoch_blocks: u64) -> Self {
        let nodes: Vec<NodeKeys> = (0..validators).map(|_| NodeKeys::generate()).collect();
        let count = u32::try_from(validators).unwrap_or(u32::MAX);
        let payouts = phrase.keys(NetworkKind::Devnet, ACCOUNT_PAYOUT, 0..count);
        let bonds = nodes.iter().zip(&payouts).map(|(keys, payout)| Output {
            amount: BOND,
            lock: Lock::Bond { validator: keys.validator.public(), owner: Owner::from(&payout.public()) },
        });
        let funded = funded_keys(&phrase);
        let funds = funded.iter().map(|key| Output { amount: FUNDS, lock: Lock::Address(Owner::from(&key.public())) });
        let mut genesis = Genesis {
            name: name.to_owned(),
            network: NetworkKind::Devnet,
            time_ms: date().millis(),
            params: Params {
                block_interval_ms,
                block_reward_units: REWARD.units(),
                unbonding_blocks: UNBONDING_EPOCHS_MIN.saturating_mul(epoch_blocks),
                epoch_blocks,
            },
            outputs: bonds.chain(funds).collect(),
        };
        genesis.begin_with(RuleSet::NEWEST);
        Self { phrase, nodes, genesis, bootstrap: Vec::new() }
    }

    /// Returns everything that a node needs to join the network.
    pub fn genesis_file(&self) -> GenesisFile {
        GenesisFile { bootstrap: self.bootstrap.clone(), ..GenesisFile::new(self.genesis.clone()) }
    }

    /// Writes genesis, phrase and keys into a directory.
    pub fn create(&self, directory: &Path) -> Result<(), Failure> {
        for (keys, number) in self.nodes.iter().zip(1..) {
            keys.create(&node_directory(directory, number))?;
        }
        create_private(&phrase_file(directory), format!("{}\n", self.phrase.words().as_str()).as_bytes())?;
        write_genesis(&genesis_file(directory), &self.genesis_file())
    }

    /// Reads what [`create`](Self::create) wrote; `None` if there is no genesis.
    pub fn read(directory: &Path) -> Result<Option<Self>, Failure> {
        if !genesis_file(directory).exists() {
            return Ok(None);
        }
        let GenesisFile { genesis, bootstrap, .. } = GenesisFile::read(&genesis_file(directory))?;
        let words = read_private_text(&phrase_file(directory))?;
        let phrase = Phrase::parse(&words)?;
        let numbers = (1..).take_while(|number| node_directory(directory, *number).exists());
        let nodes =
            numbers.map(|number| NodeKeys::read(&node_directory(directory, number))).collect::<Result<_, _>>()?;
        Ok(Some(Self { phrase, nodes, genesis, bootstrap }))
    }

    /// Checks that flags agree with the genesis of this network, which was read from `directory`.
    /// `None` stands for a flag that was not given.
    ///
    /// # Errors
    /// [`Misuse::Fixed`] names the first flag that differs.
    pub fn check_flags(
        &self,
        directory: &Path,
        validators: Option<u8>,
        block_time_ms: Option<u64>,
        epoch_blocks: Option<u64>,
        rules: Option<RuleSet>,
    ) -> Result<(), Misuse> {
        let nodes = u64::try_from(self.nodes.len()).unwrap_or(u64::MAX);
        let number = |rules: RuleSet| u64::from(rules.number());
        let fixed = [
            ("--validators", validators.map(u64::from), nodes),
            ("--block-time", block_time_ms, self.genesis.params.block_interval_ms),
            ("--epoch-blocks", epoch_blocks, self.genesis.params.epoch_blocks),
            ("--rules", rules.map(number), self.genesis.first_rules().map_or(0, number)),
        ];
        for (flag, wanted, found) in fixed {
            if let Some(wanted) = wanted.filter(|wanted| *wanted != found) {
                return Err(Misuse::Fixed { flag, wanted, found, directory: directory.to_owned() });
            }
        }
        Ok(())
    }
}

/// Writes a genesis file without overwriting an existing one. Unlike keys, it is world-readable,
/// since it is meant to be shared.
pub fn write_genesis(path: &Path, file: &GenesisFile) -> Result<(), Failure> {
    create_private(path, file.to_toml()?.as_bytes())?;
    make_public(path).map_err(|source| Failure::Io { action: "share", path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn devnet() -> Devnet {
        Devnet::found("test", dev_phrase().unwrap(), 4, 1_000, 60)
    }

    #[test]
    fn the_ledger_accepts_the_genesis_and_all_validators_weigh_the_same() {
        let devnet = devnet();
        let state = timecoin_protocol::ledger::genesis_state(&devnet.genesis).unwrap();
        assert_eq!(state.validators.len(), 4);
        for keys in &devnet.nodes {
            assert_eq!(state.validators.weight_of(&keys.validator.public()).0, BOND.units());
        }
    }

    #[test]
    fn a_network_is_read_back_from_its_directory() {
        let directory = tempfile::tempdir().unwrap();
        assert!(Devnet::read(directory.path()).unwrap().is_none());
        let founded = devnet();
        founded.create(directory.path()).unwrap();
        let read = Devnet::read(directory.path()).unwrap().unwrap();
        assert_eq!(read.genesis, founded.genesis);
        assert_eq!(read.phrase.words(), founded.phrase.words());
        let public = |devnet: &Devnet| devnet.nodes.iter().map(|keys| keys.validator.public()).collect::<Vec<_>>();
        assert_eq!(public(&read), public(&founded));
        assert!(founded.create(directory.path()).is_err(), "keys are never overwritten");
    }
}
