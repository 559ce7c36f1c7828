//! The validators that decided the last block, and who of them has signed in their epoch
//! (`SPEC.md` B-8, V-6).

use crate::bitmap::Bitmap;
use crate::block::Commit;
use crate::bounds::VALIDATORS_MAX;
use crate::codec::{Decode, Encode};
use crate::validator::{Epoch, Validator, ValidatorIndex, ValidatorSet};
use alloc::sync::Arc;
use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};

/// Stands in place of the length of the set when a record of signers comes first. No set is so
/// long, so the encodings of rule sets 1 and 2 keep their meaning.
const RECORD_MARK: u64 = 0xffff;

/// The validators that decided a block.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Signers {
    /// The block's epoch.
    pub epoch: Epoch,
    /// The validators of that epoch.
    pub validators: Arc<ValidatorSet>,
    /// Positions of the members that have signed in the epoch (V-6). Empty before rule set 3.
    signed: Arc<Bitmap>,
}

impl Signers {
    /// Creates the signers of an epoch in which nobody has signed yet.
    #[must_use]
    pub fn new(epoch: Epoch, validators: Arc<ValidatorSet>) -> Self {
        Self { epoch, validators, signed: Arc::default() }
    }

    /// Returns whether the member at `index` has signed in the epoch.
    pub(super) fn has_signed(&self, index: ValidatorIndex) -> bool {
        self.signed.contains(index.into())
    }

    /// Returns these signers with the members of `commit` added to the record.
    pub(super) fn with_commit(&self, commit: Option<&Commit>) -> Self {
        let is_new = |index: &u16| self.validators.at(*index).is_some() && !self.has_signed(*index);
        let mut new = commit.into_iter().flat_map(Commit::signers).filter(is_new).map(usize::from).peekable();
        if new.peek().is_none() {
            return self.clone();
        }
        Self { signed: Arc::new(self.signed.numbers().chain(new).collect()), ..self.clone() }
    }
}

impl Encode for Signers {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.epoch.encode(encoder)?;
        if self.signed.byte_len() > 0 {
            (RECORD_MARK, &*self.signed).encode(encoder)?;
        }
        self.validators.encode(encoder)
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
        Ok(Self { epoch, validators: Arc::new(set), signed: Arc::new(signed) })
    }
}

bincode::impl_borrow_decode!(Signers);
