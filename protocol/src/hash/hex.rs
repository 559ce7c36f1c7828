//! Byte arrays displayed as hexadecimal text.

/// An error from parsing a hexadecimal string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected} hexadecimal digits")]
pub struct HexError {
    /// Expected number of digits.
    pub expected: usize,
}

/// Parses exactly `2 * N` hexadecimal digits of either case.
pub(crate) fn parse_hex<const N: usize>(text: &str) -> Result<[u8; N], HexError> {
    let mut bytes = [0; N];
    hex::decode_to_slice(text, &mut bytes).map(|()| bytes).map_err(|_| HexError { expected: N * 2 })
}

/// Defines a newtype of `N` bytes that is shown, parsed and serialized as hexadecimal text.
macro_rules! hex_newtype {
    ($(#[$doc:meta])* $name:ident, $n:expr) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, $crate::codec::Encode, $crate::codec::Decode)]
        pub struct $name(pub [u8; $n]);

        /// Lexicographic order. Maps compare hashes constantly, so the first 8 bytes, which nearly
        /// always differ, are compared first.
        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &Self) -> core::cmp::Ordering {
                let first = |bytes: &[u8]| bytes.first_chunk().map(|first| u64::from_be_bytes(*first));
                first(&self.0).cmp(&first(&other.0)).then_with(|| self.0.cmp(&other.0))
            }
        }

        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<core::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }

        /// Feeds all bytes as integers, which hashers mix much faster than a slice with its length.
        impl core::hash::Hash for $name {
            #[inline]
            fn hash<H: core::hash::Hasher>(&self, state: &mut H) {
                let (wide, rest) = self.0.as_chunks();
                wide.iter().for_each(|bytes| state.write_u128(u128::from_le_bytes(*bytes)));
                if !rest.is_empty() {
                    state.write(rest);
                }
            }
        }

        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                let mut digits = [0; $n * 2];
                ::hex::encode_to_slice(self.0, &mut digits).map_err(|_| core::fmt::Error)?;
                f.write_str(core::str::from_utf8(&digits).unwrap_or_default())
            }
        }

        impl core::fmt::Debug for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self)
            }
        }

        impl core::str::FromStr for $name {
            type Err = $crate::hash::HexError;
            fn from_str(text: &str) -> Result<Self, Self::Err> {
                $crate::hash::parse_hex(text).map(Self)
            }
        }

        impl AsRef<[u8]> for $name {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = <alloc::borrow::Cow<'de, str>>::deserialize(deserializer)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}
pub(crate) use hex_newtype;

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    hex_newtype!(
        /// Two bytes.
        Pair, 2
    );

    #[test]
    fn bytes_are_shown_and_read_as_lowercase_hexadecimal() {
        assert_eq!(Pair([0x0a, 0xff]).to_string(), "0aff");
        assert_eq!("0aff".parse(), Ok(Pair([0x0a, 0xff])));
        assert_eq!("0AfF".parse(), Ok(Pair([0x0a, 0xff])));
        assert_eq!(serde_json::to_string(&Pair([1, 2])).unwrap(), "\"0102\"");
        assert_eq!(serde_json::from_str::<Pair>("\"0102\"").unwrap(), Pair([1, 2]));
    }

    #[test]
    fn the_order_is_that_of_the_bytes() {
        hex_newtype!(
            /// Nine bytes.
            Nine, 9
        );
        let ordered = [
            [0; 9],
            [0, 0, 0, 0, 0, 0, 0, 0, 1],
            [0, 0, 0, 0, 0, 0, 0, 1, 0],
            [0, 1, 0, 0, 0, 0, 0, 0, 0],
            [1; 9],
            [255; 9],
        ];
        assert!(ordered.map(Nine).is_sorted_by(|one, next| one < next));
        assert!(Pair([0, 2]) < Pair([1, 0]) && Pair([1, 0]) < Pair([1, 1]));
    }

    #[test]
    fn anything_but_the_right_number_of_digits_is_refused() {
        for text in ["", "0", "0af", "0aff0", "0aff00", "0x0a", "0agf", "+a+f", " aff", "é0f", "éé"] {
            assert_eq!(text.parse::<Pair>(), Err(HexError { expected: 4 }), "{text}");
        }
    }
}
