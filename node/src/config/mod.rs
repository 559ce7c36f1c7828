//! Configuration: TOML file < environment (`TIMED_SECTION__KEY`) < flags.
//!
//! Sources are parsed into layers, merged into [`Settings`] with the origin of each value, and
//! validated into a [`NodeConfig`]. Unknown keys are errors. No setting holds a secret: keys and
//! cookies are referenced by file name.

mod addresses;
mod description;
mod error;
mod genesis;
mod keys;
mod kubernetes;
mod layers;
mod load;
pub(crate) mod log_filter;
mod networks;
mod parse;
mod ports;
mod profile;
mod retention;
mod settings;
mod values;

pub(crate) use addresses::bootstrap_list;
pub use addresses::peer_address;
pub(crate) use description::{Description, faucet_url};
pub use error::{ConfigError, Fault, Origin, Problem};
pub(crate) use genesis::is_json;
pub use genesis::{GenesisFile, read_genesis};
pub use keys::{ENVIRONMENT_PREFIX, KEYS, Key, Kind, nearest_of};
pub use layers::{Override, Value};
pub use load::{Effective, Sources, load, process_environment};
pub(crate) use networks::public_description;
pub use networks::{public_genesis, public_network};
pub use parse::{LogConfig, NodeConfig, RpcConfig, WebConfig, history_beside, parse};
pub(crate) use parse::{PeerPolicy, PublicRpcConfig, RpcAccess, peer_policy, profile, retention, rpc_access};
pub(crate) use ports::implied_ipv6;
pub(crate) use profile::Profile;
pub(crate) use retention::{Retention, SIZE_FORMAT, size_bytes};
pub use settings::{
    ConsensusSection, LogSection, MempoolSection, MetricsSection, NetworkSection, NodeSection, RpcSection, Settings,
    ValidatorSection, WebSection,
};
pub use values::WatchedValidator;
pub(crate) use values::{host_name, web_origin};

/// The commented file with every key at its default: `config/default.toml`. Keys that [`Settings`]
/// lacks are written as `#key = value`, so that the file still parses as one.
pub const DEFAULT_FILE: &str = include_str!("../../../config/default.toml");
