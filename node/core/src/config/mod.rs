//! Configuration: TOML file < environment (`TIMED_SECTION__KEY`) < flags.
//!
//! Each source is parsed into a layer. [`load()`] merges the layers over `config/default.toml`, and keeps the origin of
//! each value. [`parse()`] checks the result into a [`NodeConfig`], whose sections the components take as they are.
//! Unknown keys are errors. No setting holds a secret: keys and cookies are referenced by file name.

mod addresses;
mod checked;
mod description;
mod error;
mod genesis;
mod keys;
mod kubernetes;
mod layers;
mod load;
pub mod log_filter;
mod networks;
mod parse;
mod ports;
mod profile;
mod retention;
mod settings;
mod values;

pub use addresses::bootstrap_list;
pub use addresses::peer_address;
pub use checked::{LogConfig, NodeConfig, PublicRpcConfig, RpcConfig, WebConfig, history_beside};
pub use description::faucet_url;
pub use error::{ConfigError, Fault, Origin, Problem};
pub use genesis::is_json;
pub use genesis::{GenesisFile, read_genesis};
pub(crate) use keys::nearest_of;
pub use keys::{Key, Kind};
pub use layers::CONFIG_VARIABLE;
pub use layers::{Override, Value};
pub use load::{Effective, Sources, load, process_environment};
pub use networks::public_network;
pub use parse::parse;
pub use ports::implied_ipv6;
pub use profile::Profile;
pub use retention::Retention;
pub use retention::{SIZE_FORMAT, size_bytes};
pub use settings::KEYS;
pub use values::WatchedValidator;
pub use values::{host_name, web_origin};

/// The commented file with every key at its default: `config/default.toml`.
pub const DEFAULT_FILE: &str = include_str!("../../../../config/default.toml");
