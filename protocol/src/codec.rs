//! The canonical encoding (`SPEC.md` W-1…W-3): bincode 2 with little-endian, variable-length
//! integers. No other module uses bincode directly.
//!
//! bincode accepts overlong integers and ignores trailing bytes. This module rejects both (W-2), so
//! each value has exactly one encoding and one hash.

use alloc::vec::Vec;
use bincode::enc::EncoderImpl;
use bincode::enc::write::{SizeWriter, Writer};
use bincode::error::EncodeError;
pub use bincode::{Decode, Encode};

/// A decoding error. The sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The message exceeds its size limit.
    #[error("message of {len} bytes is above the limit of {max} bytes")]
    TooLong {
        /// Bytes received.
        len: usize,
        /// Bytes allowed.
        max: usize,
    },
    /// The bytes are not an encoding of the type.
    #[error("malformed message")]
    Malformed,
    /// The bytes decode, but are not in canonical form.
    #[error("message is not in canonical form")]
    NotCanonical,
}

/// Allocation limits in bytes for decoding messages of up to [`SHORT_BYTES_MAX`], up to
/// [`MEDIUM_BYTES_MAX`], and longer (W-3). An element takes at least one byte on the wire and at
/// most a few hundred in memory.
const SHORT_CLAIM_MAX: usize = 1024 * 1024;
const MEDIUM_CLAIM_MAX: usize = 8 * 1024 * 1024;
const LONG_CLAIM_MAX: usize = 32 * 1024 * 1024;
const SHORT_BYTES_MAX: usize = 4 * 1024;
const MEDIUM_BYTES_MAX: usize = 64 * 1024;

/// Returns the canonical bytes of `value`.
#[must_use]
pub fn encode<T: Encode>(value: &T) -> Vec<u8> {
    // Encoding into memory fails only for values that cannot be encoded at all (a poisoned lock,
    // a pre-epoch system time); no type of this crate has one.
    bincode::encode_to_vec(value, bincode::config::standard()).unwrap_or_default()
}

/// Appends the canonical bytes of `value` to `bytes`.
pub fn append<T: Encode>(value: &T, bytes: &mut Vec<u8>) {
    // Fails only for values that cannot be encoded at all, as in [`encode`].
    let _ = value.encode(&mut EncoderImpl::new(Append(bytes), bincode::config::standard()));
}

/// Returns the first `N` of `bytes`, padded with zeros.
pub(crate) fn first_bytes<const N: usize>(bytes: impl IntoIterator<Item = u8>) -> [u8; N] {
    let mut first = [0; N];
    first.iter_mut().zip(bytes).for_each(|(to, from)| *to = from);
    first
}

/// Writes to the end of a vector.
struct Append<'a>(&'a mut Vec<u8>);

impl Writer for Append<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

/// Returns the length of the canonical bytes of `value`.
#[must_use]
pub fn encoded_len<T: Encode>(value: &T) -> usize {
    let mut sizer = EncoderImpl::new(SizeWriter::default(), bincode::config::standard());
    if value.encode(&mut sizer).is_err() {
        return 0;
    }
    sizer.into_writer().bytes_written
}

/// Decodes canonical bytes of at most `max` bytes.
///
/// # Errors
/// [`DecodeError`] if the bytes are too long, malformed, or not canonical (W-2).
pub fn decode<T: Encode + Decode<()>>(bytes: &[u8], max: usize) -> Result<T, DecodeError> {
    if bytes.len() > max {
        return Err(DecodeError::TooLong { len: bytes.len(), max });
    }
    let decoded = match bytes.len() {
        len if len <= SHORT_BYTES_MAX => decode_within::<T, SHORT_CLAIM_MAX>(bytes),
        len if len <= MEDIUM_BYTES_MAX => decode_within::<T, MEDIUM_CLAIM_MAX>(bytes),
        _ => decode_within::<T, LONG_CLAIM_MAX>(bytes),
    }?;
    canonical(decoded, bytes)
}

/// Like [`decode`], for data that is read once and does not come from peers. It uses a single
/// allocation limit, so the receipt verifier that browsers download needs one decoder instead of
/// three.
///
/// # Errors
/// As [`decode`].
pub fn decode_file<T: Encode + Decode<()>>(bytes: &[u8], max: usize) -> Result<T, DecodeError> {
    if bytes.len() > max {
        return Err(DecodeError::TooLong { len: bytes.len(), max });
    }
    canonical(decode_within::<T, LONG_CLAIM_MAX>(bytes)?, bytes)
}

fn canonical<T: Encode>((value, consumed): (T, usize), bytes: &[u8]) -> Result<T, DecodeError> {
    if consumed == bytes.len() && encodes_to(&value, bytes) { Ok(value) } else { Err(DecodeError::NotCanonical) }
}

/// Decodes checksummed output of [`encode`] or [`append`], without a size limit.
///
/// # Errors
/// [`DecodeError::Malformed`] if they are the encoding of another type.
pub fn decode_trusted<T: Decode<()>>(bytes: &[u8]) -> Result<T, DecodeError> {
    let decoded = bincode::decode_from_slice(bytes, bincode::config::standard());
    decoded.map(|(value, _)| value).map_err(|_| DecodeError::Malformed)
}

/// Decodes with an allocation limit. A length that claims more than `CLAIM_MAX` fails before
/// allocating.
fn decode_within<T: Decode<()>, const CLAIM_MAX: usize>(bytes: &[u8]) -> Result<(T, usize), DecodeError> {
    bincode::decode_from_slice(bytes, bincode::config::standard().with_limit::<CLAIM_MAX>())
        .map_err(|_| DecodeError::Malformed)
}

/// Returns whether `bytes` are the canonical encoding of `value`; allocates nothing.
fn encodes_to<T: Encode>(value: &T, bytes: &[u8]) -> bool {
    let mut encoder = EncoderImpl::new(Expect(bytes), bincode::config::standard());
    value.encode(&mut encoder).is_ok() && encoder.into_writer().0.is_empty()
}

/// A writer that accepts only the expected bytes.
struct Expect<'a>(&'a [u8]);

impl Writer for Expect<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0 = self.0.strip_prefix(bytes).ok_or(EncodeError::UnexpectedEnd)?;
        Ok(())
    }
}

/// Encodes a type as one of its fields. Decoding uses a function that returns `None` for values
/// that violate the type's invariants (W-2).
macro_rules! encode_as_field {
    ($name:ty, $field:ident: $inner:ty, $check:expr) => {
        impl bincode::Encode for $name {
            fn encode<E: bincode::enc::Encoder>(&self, encoder: &mut E) -> Result<(), bincode::error::EncodeError> {
                self.$field.encode(encoder)
            }
        }

        impl<C> bincode::Decode<C> for $name {
            fn decode<D: bincode::de::Decoder<Context = C>>(
                decoder: &mut D,
            ) -> Result<Self, bincode::error::DecodeError> {
                let inner: $inner = bincode::Decode::decode(decoder)?;
                $check(inner).ok_or(bincode::error::DecodeError::Other("breaks a rule of its type"))
            }
        }

        bincode::impl_borrow_decode!($name);
    };
}
pub(crate) use encode_as_field;

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::String;
    use alloc::vec;
    use bincode::de::Decoder;
    use proptest::prelude::*;

    #[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
    enum Kind {
        Nothing,
        Number(u32),
        Pair { left: u16, right: bool },
    }

    #[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
    struct Everything {
        small: u8,
        number: u64,
        wide: u128,
        signed: i32,
        kinds: Vec<Kind>,
        maybe: Option<u16>,
        bytes: [u8; 3],
        text: String,
    }

    /// The expected bytes are written out from the encoding table in W-1.
    #[test]
    fn the_encoding_is_the_one_of_w_1() {
        let value = Everything {
            small: 255,
            number: 250,
            wide: 1 << 64,
            signed: -2,
            kinds: vec![Kind::Nothing, Kind::Number(251), Kind::Pair { left: 65_535, right: true }],
            maybe: Some(7),
            bytes: [1, 2, 3],
            text: "é".into(),
        };
        let mut expected = vec![255, 250];
        expected.extend([254, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]);
        expected.extend([3]); // -2 in zigzag
        expected.extend([3, 0, 1, 251, 251, 0, 2, 251, 255, 255, 1]);
        expected.extend([1, 7, 1, 2, 3, 2, 0xc3, 0xa9]);
        assert_eq!(encode(&value), expected);
        let mut appended = vec![9];
        append(&value, &mut appended);
        assert_eq!(appended, [&[9], expected.as_slice()].concat());
        assert_eq!(encoded_len(&value), expected.len());
        assert_eq!(decode(&expected, 100), Ok(value));
    }

    #[test]
    fn integers_take_the_fewest_bytes_w_1() {
        let edges: [(u64, &[u8]); 7] = [
            (0, &[0]),
            (250, &[250]),
            (251, &[251, 251, 0]),
            (65_535, &[251, 255, 255]),
            (65_536, &[252, 0, 0, 1, 0]),
            (u64::from(u32::MAX), &[252, 255, 255, 255, 255]),
            (1 << 32, &[253, 0, 0, 0, 0, 1, 0, 0, 0]),
        ];
        for (number, bytes) in edges {
            assert_eq!(encode(&number), bytes);
            assert_eq!(decode::<u64>(bytes, 16), Ok(number));
        }
    }

    #[test]
    fn integers_that_are_longer_than_need_be_are_refused_w_2() {
        let long: [&[u8]; 4] = [
            &[251, 250, 0],
            &[252, 255, 255, 0, 0],
            &[253, 1, 0, 0, 0, 0, 0, 0, 0],
            &[253, 255, 255, 255, 255, 0, 0, 0, 0],
        ];
        for bytes in long {
            assert_eq!(decode::<u64>(bytes, 16), Err(DecodeError::NotCanonical), "{bytes:?}");
        }
        // An overlong length, then an overlong enum tag.
        assert_eq!(decode::<Vec<u8>>(&[251, 1, 0, 9], 16), Err(DecodeError::NotCanonical));
        assert_eq!(decode::<Kind>(&[251, 0, 0], 16), Err(DecodeError::NotCanonical));
    }

    #[test]
    fn trailing_and_missing_bytes_are_refused_w_2() {
        assert_eq!(decode::<u64>(&[1, 0], 16), Err(DecodeError::NotCanonical));
        assert_eq!(decode::<u64>(&[], 16), Err(DecodeError::Malformed));
        assert_eq!(decode::<[u8; 4]>(&[1, 2, 3], 16), Err(DecodeError::Malformed));
    }

    #[test]
    fn values_that_the_type_does_not_have_are_refused_w_1() {
        assert_eq!(decode::<bool>(&[2], 16), Err(DecodeError::Malformed));
        assert_eq!(decode::<Option<u8>>(&[2, 0], 16), Err(DecodeError::Malformed));
        assert_eq!(decode::<Kind>(&[3], 16), Err(DecodeError::Malformed));
        assert_eq!(decode::<u16>(&[252, 0, 0, 1, 0], 16), Err(DecodeError::Malformed));
        assert_eq!(decode::<u64>(&[255], 16), Err(DecodeError::Malformed));
        assert_eq!(decode::<String>(&[1, 0xff], 16), Err(DecodeError::Malformed));
    }

    #[test]
    fn a_message_above_its_limit_is_not_looked_at_w_3() {
        assert_eq!(decode::<u64>(&[0; 17], 16), Err(DecodeError::TooLong { len: 17, max: 16 }));
    }

    /// Takes a kilobyte in memory but one byte on the wire. Decoding one fails the test.
    struct Huge(#[allow(dead_code)] [u8; 1024]);

    impl Encode for Huge {
        fn encode<E: bincode::enc::Encoder>(&self, _: &mut E) -> Result<(), EncodeError> {
            Ok(())
        }
    }

    impl<C> Decode<C> for Huge {
        fn decode<D: Decoder<Context = C>>(_: &mut D) -> Result<Self, bincode::error::DecodeError> {
            panic!("an element was decoded, so memory for the container had been taken");
        }
    }

    #[test]
    fn an_absurd_length_fails_before_memory_is_taken_w_3() {
        for length in [1 << 11, 1 << 20, 1 << 40, u64::MAX] {
            assert_eq!(decode::<Vec<Huge>>(&encode(&length), 16).err(), Some(DecodeError::Malformed), "{length}");
            assert_eq!(decode::<Vec<Vec<u8>>>(&encode(&length), 16), Err(DecodeError::Malformed), "{length}");
        }
    }

    proptest! {
        #[test]
        fn every_number_round_trips(number: u64, other: u16) {
            prop_assert_eq!(decode(&encode(&(number, other)), 16), Ok((number, other)));
            prop_assert_eq!(encoded_len(&(number, other)), encode(&(number, other)).len());
        }

        #[test]
        fn what_decodes_encodes_to_the_same_bytes(bytes in prop::collection::vec(prop_oneof![0_u8..5, any::<u8>()], 0..60)) {
            if let Ok(value) = decode::<Everything>(&bytes, 100) {
                prop_assert_eq!(encode(&value), bytes);
            }
        }
    }
}
