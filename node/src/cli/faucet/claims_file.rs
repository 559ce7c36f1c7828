//! The file in which the limits outlast a restart. It is private, since it has visitors' IP addresses.

use super::limits::{Claimant, Limits};
use crate::cli::Failure;
use serde::{Deserialize, Serialize};
use std::io::{Error, ErrorKind};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use timecoin_common::files::replace_private;
use timecoin_common::text::{json_fault, read_text};
use timecoin_core::clock::date;
use timecoin_protocol::hash::GenesisHash;

#[derive(Serialize, Deserialize)]
struct Content {
    genesis: GenesisHash,
    /// Each claim with its date, in seconds since 1970 UTC.
    claims: Vec<(Claimant, u64)>,
}

/// The stored claims on one network.
#[derive(Debug)]
pub(super) struct ClaimsFile {
    pub path: PathBuf,
    pub genesis: GenesisHash,
}

impl ClaimsFile {
    /// Adds the stored claims to `limits`, unless they are of another network.
    pub(super) fn load(&self, limits: &mut Limits) -> Result<(), Failure> {
        let content = match read_text(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            text => text.and_then(|text| {
                serde_json::from_str::<Content>(&text).map_err(|error| Error::other(json_fault(&error)))
            }),
        };
        let content = content.map_err(|error| {
            let path = self.path.display();
            Failure::input(format!("cannot read the claims in {path}: {error}. Move the file away to forget them"))
        })?;
        if content.genesis != self.genesis {
            return Ok(());
        }
        let seconds = date().millis() / 1_000;
        for (claimant, date) in content.claims {
            limits.restore(claimant, Duration::from_secs(seconds.saturating_sub(date)), Instant::now());
        }
        Ok(())
    }

    pub(super) fn save(&self, limits: &Limits) -> Result<(), Failure> {
        let seconds = date().millis() / 1_000;
        let claims =
            limits.ages(Instant::now()).map(|(claimant, age)| (claimant, seconds.saturating_sub(age.as_secs())));
        let content = serde_json::json!(Content { genesis: self.genesis, claims: claims.collect() });
        Ok(replace_private(&self.path, content.to_string().as_bytes())?)
    }
}
