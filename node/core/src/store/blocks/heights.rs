//! A set of heights, kept as ranges.

use super::segment::number_of;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use timecoin_protocol::validator::Height;

/// Number of ranges that a text for people names.
const SHOWN_RANGES_MAX: usize = 5;

/// A set of heights: the first height of each range, with its last one. Ranges never touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heights(BTreeMap<u64, u64>);

impl Heights {
    /// Parses the output of [`lines`](Self::lines), and skips what is no range.
    pub(crate) fn parse(text: &str) -> Self {
        let range = |line: &str| {
            let (first, last) = line.split_once('-')?;
            Some(Height(first.parse().ok()?)..=Height(last.parse().ok()?))
        };
        text.lines().filter_map(range).collect()
    }

    /// Returns one line `FIRST-LAST` for each range.
    pub(crate) fn lines(&self) -> String {
        self.0.iter().map(|(first, last)| format!("{first}-{last}\n")).collect()
    }

    pub(crate) fn insert(&mut self, range: RangeInclusive<Height>) {
        let (mut first, mut last) = (range.start().0, range.end().0);
        if first > last {
            return;
        }
        while let Some((&start, &end)) = self.0.range(..=last.saturating_add(1)).next_back()
            && end.saturating_add(1) >= first
        {
            self.0.remove(&start);
            (first, last) = (first.min(start), last.max(end));
        }
        self.0.insert(first, last);
    }

    pub(crate) fn remove(&mut self, height: Height) {
        let Some((first, last)) = self.range_with(height).map(RangeInclusive::into_inner) else { return };
        self.0.remove(&first.0);
        if first < height {
            self.0.insert(first.0, height.0 - 1);
        }
        if height < last {
            self.0.insert(height.0 + 1, last.0);
        }
    }

    /// Returns the range that contains a height.
    pub(crate) fn range_with(&self, height: Height) -> Option<RangeInclusive<Height>> {
        let (first, last) = self.0.range(..=height.0).next_back()?;
        (*last >= height.0).then_some(Height(*first)..=Height(*last))
    }

    /// Returns the heights that are in both sets.
    pub(crate) fn within(&self, other: &Self) -> Self {
        let pairs = self.ranges().flat_map(|own| other.ranges().map(move |other| (own.clone(), other)));
        pairs.map(|(a, b)| *a.start().max(b.start())..=*a.end().min(b.end())).collect()
    }

    /// Returns the heights that are not in `other`.
    pub(crate) fn without(&self, other: &Self) -> Self {
        let starts = std::iter::once(Height(0)).chain(other.ranges().map(|range| range.end().next()));
        let ends = other.0.keys().map(|first| first.checked_sub(1)).chain([Some(u64::MAX)]);
        self.within(&starts.zip(ends).filter_map(|(start, end)| Some(start..=Height(end?))).collect())
    }

    /// Returns the ranges in ascending order.
    pub fn ranges(&self) -> impl Iterator<Item = RangeInclusive<Height>> + '_ {
        self.0.iter().map(|(first, last)| Height(*first)..=Height(*last))
    }

    /// Returns the numbers of the segments with these heights.
    pub(crate) fn segments(&self) -> BTreeSet<u64> {
        self.ranges().flat_map(|range| number_of(*range.start())..=number_of(*range.end())).collect()
    }

    /// Returns the heights in ascending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Height> + '_ {
        self.0.iter().flat_map(|(first, last)| *first..=*last).map(Height)
    }

    /// Returns the number of heights.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.0.iter().fold(0, |sum, (first, last)| sum.saturating_add(last - first).saturating_add(1))
    }

    /// Returns whether the set has no height.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl FromIterator<RangeInclusive<Height>> for Heights {
    fn from_iter<I: IntoIterator<Item = RangeInclusive<Height>>>(ranges: I) -> Self {
        let mut heights = Self::default();
        ranges.into_iter().for_each(|range| heights.insert(range));
        heights
    }
}

/// Names the blocks, as in "block 7" or "blocks 7, 20 to 25".
impl fmt::Display for Heights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |(first, last)| if first == last { format!("{first}") } else { format!("{first} to {last}") };
        let shown: Vec<String> = self.0.iter().take(SHOWN_RANGES_MAX).map(text).collect();
        write!(f, "{} {}", if self.len() == 1 { "block" } else { "blocks" }, shown.join(", "))?;
        if self.0.len() > SHOWN_RANGES_MAX {
            write!(f, " and others, {} in all", self.len())?;
        }
        Ok(())
    }
}

impl serde::Serialize for Heights {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|(first, last)| serde_json::json!({"first": first, "last": last})))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn ranges_hold_the_same_heights_as_a_set(steps in prop::collection::vec((0_u64..40, 0_u64..6, any::<bool>()), 0..40)) {
            let (mut heights, mut model) = (Heights::default(), BTreeSet::new());
            for (first, more, is_added) in steps {
                if is_added {
                    heights.insert(Height(first)..=Height(first + more));
                    model.extend((first..=first + more).map(Height));
                } else {
                    heights.remove(Height(first));
                    model.remove(&Height(first));
                }
                prop_assert!(heights.iter().eq(model.iter().copied()) && heights.len() == model.len() as u64);
                prop_assert_eq!(&heights, &model.iter().map(|height| *height..=*height).collect());
                prop_assert_eq!(&Heights::parse(&heights.lines()), &heights);
            }
        }
    }
}
