//! The results of the JSON-RPC methods.
