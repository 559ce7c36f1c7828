//! The keys of the configuration file, with their types. `config/default.toml` has their meanings and defaults, and
//! [`NodeConfig`](super::NodeConfig) is their checked form.

use super::keys::{Key, Kind};
use super::layers::Value;
use crate::bounds::{PEERS_SETTING_MAX, PEERS_WANTED};

type Text = String;
type List = Vec<String>;
type Switch = bool;
type Number = u64;

/// Defines [`Settings`] and [`KEYS`] from one list, so that a field and its key cannot differ.
macro_rules! settings {
    ($($section:ident: $Section:ident { $($key:ident: $kind:ident $(($min:expr, $max:expr))?,)* })*) => {
        /// The value of each key, by section.
        #[derive(Clone, Debug, Default)]
        pub struct Settings {
            $(pub $section: $Section,)*
        }

        $(
            #[derive(Clone, Debug, Default)]
            pub struct $Section {
                $(pub $key: $kind,)*
            }
        )*

        /// All keys, in the order of the default file.
        pub const KEYS: &[Key] = &[$($(Key {
            name: concat!(stringify!($section), ".", stringify!($key)),
            kind: Kind::$kind $({ min: $min, max: $max })?,
        },)*)*];

        impl Settings {
            /// Sets a key to a value of its kind.
            pub(super) fn set(&mut self, key: &Key, value: Value) {
                match (key.name, value) {
                    $($((concat!(stringify!($section), ".", stringify!($key)), Value::$kind(value)) => {
                        self.$section.$key = value;
                    })*)*
                    (name, value) => unreachable!("the layers have let {value:?} pass for {name}"),
                }
            }
        }
    };
}

settings! {
    node: NodeSection {
        data_dir: Text,
        genesis: Text,
        key_file: Text,
        archive: Switch,
        keep_epochs: Number(0, 1_000_000_000),
        prune: Text,
    }
    network: NetworkSection {
        listen: List,
        bootstrap: List,
        external: List,
        reserved: List,
        reserved_only: Switch,
        peers_max: Number(PEERS_WANTED as u64, PEERS_SETTING_MAX as u64),
        checkpoints: List,
    }
    validator: ValidatorSection {
        key_file: Text,
        history_file: Text,
        name: Text,
        contact: Text,
    }
    rpc: RpcSection {
        enabled: Switch,
        listen: Text,
        cookie_file: Text,
        credentials_file: Text,
        unsafe_methods: Switch,
        allowed_hosts: List,
        allowed_origins: List,
        origins_may_send: Switch,
        public_listen: Text,
        public_proxies: List,
        public_points_per_second: Number(10, 1_000_000),
    }
    metrics: MetricsSection {
        enabled: Switch,
        listen: Text,
        watch: List,
    }
    web: WebSection {
        enabled: Switch,
        listen: Text,
        allowed_hosts: List,
    }
    consensus: ConsensusSection {
        vote_interval_ms: Number(1, 1_000),
        propose_timeout_ms: Number(50, 60_000),
        vote_timeout_ms: Number(50, 60_000),
        rules_max: Number(0, 1_000_000),
    }
    mempool: MempoolSection {
        transactions_max: Number(100, 10_000_000),
        bytes_max: Number(1_000_000, 64_000_000_000),
    }
    log: LogSection {
        level: Text,
        format: Text,
    }
}
