//! The validators that decided the last block, and who of them has signed in their epoch
//! (`SPEC.md` B-8, V-6).

use crate::bitmap::Bitmap;
use crate::block::Commit;
use crate::bounds::VALIDATORS_MAX;
use crate::codec::{Decode, Encode};
use crate::validator::{Epoch, Validator, ValidatorSet};
use alloc::sync::Arc;
use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use core::hash::{Hash, Hasher};

/// Stands in place of the length of the set when a record of signers comes first. No set is so
/// long, so the encodings of rule sets 1 and 2 keep their meaning.
const RECORD_MARK: u64 = 0xffff;

/// The validators that decided a block.
///
/// From rule set 3 on, `validators` also records the members that have signed in the epoch. The
/// record counts in the encoding and comparison of this type, and not in those of the set.
#[derive(Clone, Debug, Eq)]
pub struct Signers {
    /// The block's epoch.
    pub epoch: Epoch,
    /// The validators of that epoch.
    pub validators: Arc<ValidatorSet>,
}

impl Signers {
    /// Returns these signers with the members of `commit` added to the record.
    pub(super) fn with_commit(&self, commit: Option<&Commit>) -> Self {
        let set = &self.validators;
        let is_new = |index: &u16| set.at(*index).is_some() && !set.has_signed(*index);
        let mut new = commit.into_iter().flat_map(Commit::signers).filter(is_new).map(usize::from).peekable();
        if new.peek().is_none() {
            return self.clone();
        }
        let signed = set.signed().numbers().chain(new).collect();
        Self { epoch: self.epoch, validators: Arc::new(ValidatorSet::clone(set).with_signed(signed)) }
    }

    fn parts(&self) -> (Epoch, &ValidatorSet, &Bitmap) {
        (self.epoch, &self.validators, self.validators.signed())
    }
}

impl PartialEq for Signers {
    fn eq(&self, other: &Self) -> bool {
        self.parts() == other.parts()
    }
}

impl Hash for Signers {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.parts().hash(state);
    }
}

impl Encode for Signers {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let (epoch, set, signed) = self.parts();
        epoch.encode(encoder)?;
        if signed.byte_len() > 0 {
            (RECORD_MARK, signed).encode(encoder)?;
        }
        set.encode(encoder)
    }
}

impl<C> Decode<C> for Signers {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        const MALFORMED: DecodeError = DecodeError::Other("breaks a rule of its type");
        let epoch = Epoch::decode(decoder)?;
        let (signed, length) = match u64::decode(decoder)? {
            RECORD_MARK => Decode::decode(decoder)?,
            length => (Bitmap::default(), length),
        };
        let length = usize::try_from(length).ok().filter(|length| *length <= VALIDATORS_MAX).ok_or(MALFORMED)?;
        if signed.numbers().any(|index| index >= length) {
            return Err(MALFORMED);
        }
        let members = (0..length).map(|_| Validator::decode(decoder)).collect::<Result<_, _>>()?;
        let set = ValidatorSet::in_form(members).ok_or(MALFORMED)?;
        Ok(Self { epoch, validators: Arc::new(set.with_signed(signed)) })
    }
}

bincode::impl_borrow_decode!(Signers);
