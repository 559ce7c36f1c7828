//! Refuses a bond that is known to lose money.
//!
//! The ledger accepts a bond for a slashed key, although that key never votes again, and
//! burns a tenth of it like that of any other bond for the key (L-12).

use super::step::unfinished;
use crate::payments::journal::Record;
use crate::{Chain, Error};
use timecoin_protocol::transaction::{Lock, Output};

#[cfg(not(target_family = "wasm"))]
impl Chain {
    /// Fails if an output is a bond for a key that is slashed, or against which the node has evidence.
    /// Other payments cost no call.
    pub(crate) async fn refuse_slashed(&self, outputs: &[Output]) -> Result<(), Error> {
        let bonded =
            |output: &Output| if let Lock::Bond { validator, .. } = output.lock { Some(validator) } else { None };
        let keys: Vec<_> = outputs.iter().filter_map(bonded).collect();
        if keys.is_empty() {
            return Ok(());
        }
        let offenders = self.client().offenders().await?;
        let Some(offender) = offenders.iter().find(|offender| keys.contains(&offender.key)) else { return Ok(()) };
        let state = if offender.height.is_some() { "is slashed" } else { "is about to be slashed" };
        Err(Error::input(format!(
            "the validator key {} {state} for conflicting votes: a tenth of this bond would burn, and only a new key can \
             gain weight",
            offender.key
        )))
    }
}

/// Adds to such a refusal that an earlier attempt can still succeed, so that the user can cancel it.
pub(super) fn naming_attempt(refusal: Error, resumed: Option<&Record>) -> Error {
    match (refusal, resumed) {
        (Error::Input(why) | Error::Usage { fact: why, .. }, Some(record)) if !record.live().is_empty() => {
            unfinished(record, why)
        }
        (refusal, _) => refusal,
    }
}

/// Phones have no room for the checks of stake, so this build sends none.
#[cfg(target_family = "wasm")]
impl Chain {
    pub(crate) async fn refuse_slashed(&self, outputs: &[Output]) -> Result<(), Error> {
        let is_plain = outputs.iter().all(|output| matches!(output.lock, Lock::Address(_)));
        if is_plain { Ok(()) } else { Err(Error::input("send stake with time-cli")) }
    }

    pub(crate) async fn refuse_halt(&self, all: &[timecoin_protocol::transaction::Transaction]) -> Result<(), Error> {
        for transaction in all {
            self.refuse_slashed(&transaction.body.outputs).await?;
        }
        Ok(())
    }
}
