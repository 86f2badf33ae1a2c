//! Sets of indexes: the completion indexes of a job, in the notation of its status (`0-3,5`), or
//! the ordinals of a stateful set.
//!
//! Invariant: the memory that a set takes depends on its number of ranges, not of indexes: a short
//! text can name two billion indexes.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

/// A set of indexes: the first and the last one of each range. Ranges neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Indexes(BTreeMap<i32, i32>);

impl Indexes {
    /// Parses a set. Invalid parts are ignored.
    pub(crate) fn parse(text: &str) -> Self {
        let mut all = Self::default();
        for part in text.split(',').filter(|part| !part.is_empty()) {
            let (from, to) = part.split_once('-').unwrap_or((part, part));
            if let (Ok(from), Ok(to)) = (from.parse(), to.parse())
                && from <= to
            {
                all.add(from, to);
            }
        }
        all
    }

    pub(crate) fn insert(&mut self, index: i32) {
        self.add(index, index);
    }

    fn add(&mut self, mut first: i32, mut last: i32) {
        for (from, to) in self.near(first.saturating_sub(1), last.saturating_add(1)) {
            self.0.remove(&from);
            (first, last) = (first.min(from), last.max(to));
        }
        self.0.insert(first, last);
    }

    pub(crate) fn remove(&mut self, index: i32) {
        self.cut(index, index);
    }

    /// Removes the indexes of another set.
    pub(crate) fn subtract(&mut self, other: &Self) {
        other.0.iter().for_each(|(first, last)| self.cut(*first, *last));
    }

    fn cut(&mut self, first: i32, last: i32) {
        for (from, to) in self.near(first, last) {
            self.0.remove(&from);
            if from < first {
                self.0.insert(from, first - 1);
            }
            if to > last {
                self.0.insert(last + 1, to);
            }
        }
    }

    /// The ranges that overlap with this one.
    fn near(&self, first: i32, last: i32) -> Vec<(i32, i32)> {
        let before = self.0.range(..=last).rev();
        before.take_while(|(_, to)| **to >= first).map(|(from, to)| (*from, *to)).collect()
    }

    /// Adds the indexes of another set.
    pub(crate) fn merge(&mut self, other: &Self) {
        other.0.iter().for_each(|(first, last)| self.add(*first, *last));
    }

    /// The indexes that are not in another set.
    pub(crate) fn without(&self, other: &Self) -> Self {
        let mut left = self.clone();
        left.subtract(other);
        left
    }

    /// The indexes that are in both sets.
    pub(crate) fn within(&self, other: &Self) -> Self {
        self.without(&self.without(other))
    }

    /// The indexes in ascending order.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = i32> {
        self.0.iter().flat_map(|(first, last)| *first..=*last)
    }

    pub(crate) fn contains(&self, index: i32) -> bool {
        self.run(index).is_some()
    }

    /// The last index of the range that contains this one.
    pub(crate) fn run(&self, index: i32) -> Option<i32> {
        let (_, last) = self.0.range(..=index).next_back()?;
        Some(*last).filter(|last| *last >= index)
    }

    /// The lowest index.
    pub(crate) fn first(&self) -> Option<i32> {
        self.0.first_key_value().map(|(first, _)| *first)
    }

    /// The highest index.
    pub(crate) fn last(&self) -> Option<i32> {
        self.0.last_key_value().map(|(_, last)| *last)
    }

    /// Whether the sets have an index in common.
    pub(crate) fn meets(&self, other: &Self) -> bool {
        let (few, many) = if self.0.len() < other.0.len() { (self, other) } else { (other, self) };
        few.0.iter().any(|(first, last)| {
            many.0.range(..=*last).next_back().is_some_and(|(_, end)| end >= first)
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of indexes.
    pub(crate) fn len(&self) -> i64 {
        self.0.iter().map(|(first, last)| i64::from(*last) - i64::from(*first) + 1).sum()
    }

    /// The number of indexes that are in both sets.
    pub(crate) fn common(&self, other: &Self) -> i64 {
        self.len() - self.without(other).len()
    }
}

impl From<Range<i32>> for Indexes {
    fn from(range: Range<i32>) -> Self {
        let mut all = Self::default();
        if !range.is_empty() {
            all.add(range.start, range.end - 1);
        }
        all
    }
}

impl Extend<i32> for Indexes {
    fn extend<I: IntoIterator<Item = i32>>(&mut self, indexes: I) {
        indexes.into_iter().for_each(|index| self.insert(index));
    }
}

/// Two consecutive indexes are separated by a comma, more are written as a range.
impl fmt::Display for Indexes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for (first, last) in &self.0 {
            match i64::from(*last) - i64::from(*first) {
                0 => write!(f, "{separator}{first}")?,
                1 => write!(f, "{separator}{first},{last}")?,
                _ => write!(f, "{separator}{first}-{last}")?,
            }
            separator = ",";
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    #[test]
    fn sets_of_indexes_read_back() {
        for text in ["", "0", "0,1", "0-2", "0-3,5,7,8,10-12"] {
            assert_eq!(Indexes::parse(text).to_string(), text);
        }
        assert_eq!(Indexes::parse("3,x,1-,9-7").to_string(), "3");
    }

    proptest! {
        #[test]
        fn a_set_of_ranges_is_a_set(
            own in prop::collection::btree_set(0i32..40, 0..40),
            other in prop::collection::btree_set(0i32..40, 0..40),
        ) {
            let set = |all: &BTreeSet<i32>| {
                let mut set = Indexes::default();
                set.extend(all.iter().copied().rev());
                set
            };
            let mut left = set(&own);
            let all = |set: &Indexes| set.iter().collect::<BTreeSet<i32>>();
            prop_assert_eq!(&all(&left), &own);
            prop_assert!(left.iter().rev().eq(own.iter().rev().copied()));
            prop_assert_eq!(all(&left.without(&set(&other))), &own - &other);
            prop_assert_eq!(all(&left.within(&set(&other))), &own & &other);
            let mut both = left.clone();
            both.merge(&set(&other));
            prop_assert_eq!(all(&both), &own | &other);
            let common = i64::try_from(own.intersection(&other).count());
            prop_assert_eq!(Ok(left.common(&set(&other))), common);
            left.subtract(&set(&other));
            let difference: BTreeSet<i32> = own.difference(&other).copied().collect();
            prop_assert_eq!(&left, &set(&difference));
            prop_assert_eq!(Ok(left.len()), i64::try_from(difference.len()));
            prop_assert!((0..40).all(|index| left.contains(index) == difference.contains(&index)));
            prop_assert_eq!(left.first(), difference.first().copied());
            prop_assert_eq!(left.last(), difference.last().copied());
            prop_assert!(!left.meets(&set(&other)));
            let meets = own.intersection(&other).next().is_some();
            prop_assert_eq!(set(&own).meets(&set(&other)), meets);
            for index in difference {
                let end = (index..).find(|next| !left.contains(*next)).map(|next| next - 1);
                prop_assert_eq!(left.run(index), end);
                left.remove(index);
                prop_assert!(!left.contains(index));
            }
            prop_assert!(left.is_empty());
        }
    }

    #[test]
    fn two_billion_indexes_take_no_room() {
        let all = Indexes::parse("0-2147483647");
        assert_eq!((all.len(), all.common(&Indexes::parse("7,9-11"))), (1 << 31, 4));
        assert_eq!(Indexes::from(0..i32::MAX).to_string(), "0-2147483646");
        assert!(Indexes::from(3..3).is_empty());
    }
}
