//! The blocks that a pruning node keeps: by age, or by size (`SPEC.md` D-24).

use timecoin_common::text::clean_text;

/// The description of a size, for messages.
pub const SIZE_FORMAT: &str = "a size with a unit, such as 500MB, 5GB or 1.5TB";

/// The limit on the blocks of a pruning node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// The blocks of this many epochs (`node.keep_epochs`).
    Epochs(u64),
    /// As many blocks as fit into this many bytes, together with their index rows (`node.prune`).
    Bytes(u64),
}

/// Parses a size of at least a megabyte into bytes.
///
/// A bare number is refused, since other programs read it as bytes or as megabytes. So is a comma, which may separate
/// thousands or decimals.
pub fn size_bytes(text: &str) -> Option<u64> {
    let text = clean_text(text).to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit() && letter != '.')?);
    let unit = unit.trim_start();
    let unit_bytes: u64 = match unit.strip_suffix('b').unwrap_or(unit) {
        "m" => 1_000_000,
        "g" => 1_000_000_000,
        "t" => 1_000_000_000_000,
        "mi" => 1 << 20,
        "gi" => 1 << 30,
        "ti" => 1 << 40,
        _ => return None,
    };
    let bytes = (number.parse::<f64>().ok()? * unit_bytes as f64).round();
    (1e6..1e18).contains(&bytes).then_some(bytes as u64)
}

#[cfg(test)]
mod tests {
    use super::size_bytes;

    #[test]
    fn a_size_is_read_as_people_write_it() {
        for text in ["5GB", "5 GB", " 5gb ", "5G", "5000MB", "0.005 TB", "5\u{a0}GB"] {
            assert_eq!(size_bytes(text), Some(5_000_000_000), "{text}");
        }
        assert_eq!([size_bytes("20Gi"), size_bytes("1.5 MiB")], [Some(20 << 30), Some(3 << 19)]);
    }

    #[test]
    fn an_ambiguous_or_absurd_size_is_refused() {
        for text in ["", "5000", "5,5 GB", "5,000MB", "GB", "-5GB", "0GB", "5kB", "5 GB 5", "1.2.3GB", "9999999999TB"] {
            assert_eq!(size_bytes(text), None, "{text}");
        }
    }
}
