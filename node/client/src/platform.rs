//! Files and terminals: the functions that the node shares, and the wallet's own.

pub(crate) use timecoin_common::platform::*;

/// Creates the state directory of a wallet that was given none. It is removed when it is dropped.
pub(crate) fn temporary_state() -> Result<tempfile::TempDir, crate::Error> {
    tempfile::tempdir().map_err(crate::Error::io("write to", std::env::temp_dir()))
}
