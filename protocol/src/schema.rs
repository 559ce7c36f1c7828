//! JSON Schemas of the types that appear in RPC results.

use crate::address::{NetworkKind, Owner};
use crate::amount::Amount;
use crate::block::EvidenceKind;
use crate::hash::{BlockHash, GenesisHash, Hash, MerkleRoot, Txid};
use crate::keys::{PublicKey, Signature};
use crate::validator::{Epoch, Height, Round, Tier, Weight};
use alloc::borrow::Cow;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

/// Gives types the schema of a JSON type. With a name, the schema is a shared component.
macro_rules! schema {
    ($kind:literal, $name:literal: $($type:ty),*) => {$(
        impl JsonSchema for $type {
            fn inline_schema() -> bool {
                $name.is_empty()
            }

            fn schema_name() -> Cow<'static, str> {
                if $name.is_empty() { $kind } else { $name }.into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({"type": $kind})
            }
        }
    )*};
}

schema!("integer", "Units": Amount, Weight);
schema!("integer", "": Epoch, Height, Round);
schema!("string", "": BlockHash, GenesisHash, Hash, MerkleRoot, Owner, PublicKey, Signature, Txid);
schema!("string", "": EvidenceKind, NetworkKind, Tier);
