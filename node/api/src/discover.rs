//! The description of the methods.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

results! {
    /// An OpenRPC document.
    #[schemars(inline)]
    pub struct OpenRpc {
        /// The version of OpenRPC.
        pub openrpc: String,
        /// The title and the node's version.
        pub info: Map<String, Value>,
        /// The methods, each with its parameters, errors and the schema of its result.
        pub methods: Vec<Map<String, Value>>,
        /// The shared schemas, under `schemas`.
        #[serde(default)]
        pub components: Map<String, Value>,
    }
}
