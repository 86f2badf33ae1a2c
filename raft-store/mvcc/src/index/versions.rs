//! The changes of one key. Cloning them and adding one take constant time, however many there are.

use super::LATEST;
use super::tree::Summary;
use crate::layout::{Change, Head};
use quorate_seams::sync::Mutex;
use quorate_types::{LeaseId, Revision};
use std::ops::Range;
use std::sync::Arc;

/// Most keys have one change, and its numbers are small. That case takes 32 bytes.
#[derive(Clone)]
pub(super) enum Versions {
    One {
        main: Revision,
        lease: LeaseId,
        /// How many revisions earlier the key was created; 0 for a deletion.
        age: u32,
        version: u32,
        value_bytes: u32,
        sub: u16,
        tombstone: bool,
    },
    Any(Arc<History>),
}

#[derive(Clone)]
pub(super) struct History {
    last: Head,
    earlier: Option<Earlier>,
}

/// The changes before the last one; at least one.
#[derive(Clone)]
struct Earlier {
    /// Shared between clones. It only grows at its end, so no clone sees its own part change.
    shared: Arc<Mutex<Vec<Head>>>,
    own: Range<usize>,
    /// As in [`Summary`].
    first: Revision,
    outdated: Revision,
}

impl Earlier {
    fn new(shared: Arc<Mutex<Vec<Head>>>, own: Range<usize>, last: Head) -> Self {
        let (first, second) = {
            let heads = &shared.lock()[own.clone()];
            (heads[0], *heads.get(1).unwrap_or(&last))
        };
        let outdated = if first.tombstone { first } else { second }.change.main;
        Self { shared, own, first: first.change.main, outdated }
    }

    fn of(heads: Vec<Head>, last: Head) -> Self {
        let own = 0..heads.len();
        Self::new(Arc::new(Mutex::new(heads)), own, last)
    }

    /// Adds a change, unless a clone has put another one in its place.
    fn with(mut self, head: Head) -> Option<Self> {
        let mut heads = self.shared.lock();
        match heads.get(self.own.end) {
            None => heads.push(head),
            Some(taken) if *taken == head => {}
            Some(_) => return None,
        }
        drop(heads);
        self.own.end += 1;
        Some(self)
    }
}

impl Versions {
    pub(super) fn new(last: Head) -> Self {
        Self::one(last).unwrap_or_else(|| Self::Any(Arc::new(History { last, earlier: None })))
    }

    /// `None` if the numbers of the change do not fit.
    fn one(head: Head) -> Option<Self> {
        let Head { change: Change { main, sub }, created, version, lease, value_bytes, tombstone } =
            head;
        let age = if tombstone { 0 } else { main.0.checked_sub(created.0)?.try_into().ok()? };
        let version = version.try_into().ok()?;
        let sub = sub.try_into().ok()?;
        let one = Self::One { main, lease, age, version, value_bytes, sub, tombstone };
        (one.last() == head).then_some(one)
    }

    pub(super) fn last(&self) -> Head {
        match *self {
            Self::One { main, lease, age, version, value_bytes, sub, tombstone } => Head {
                change: Change { main, sub: sub.into() },
                created: if tombstone { Revision::NONE } else { Revision(main.0 - i64::from(age)) },
                version: version.into(),
                lease,
                value_bytes,
                tombstone,
            },
            Self::Any(ref history) => history.last,
        }
    }

    fn earlier(&self) -> Option<&Earlier> {
        match self {
            Self::One { .. } => None,
            Self::Any(history) => history.earlier.as_ref(),
        }
    }

    fn set(&mut self, last: Head, earlier: Earlier) {
        let history = History { last, earlier: Some(earlier) };
        if let Self::Any(shared) = self
            && let Some(own) = Arc::get_mut(shared)
        {
            *own = history;
        } else {
            *self = Self::Any(Arc::new(history));
        }
    }

    pub(super) fn push(&mut self, head: Head) {
        let before = self.last();
        let extended = self.earlier().cloned().and_then(|earlier| earlier.with(before));
        let copied = || Earlier::of(self.read_earlier(|heads| [heads, &[before]].concat()), head);
        self.set(head, extended.unwrap_or_else(copied));
    }

    /// The last change up to a revision, unless that is a deletion.
    pub(super) fn at(&self, at: Revision) -> Option<Head> {
        let last = self.last();
        let head = if last.change.main <= at {
            last
        } else {
            self.read_earlier(|heads| heads[..count_before(heads, at.next())].last().copied())?
        };
        (!head.tombstone).then_some(head)
    }

    pub(super) fn next_change(&self, from: Revision) -> Option<Revision> {
        let earlier = self.read_earlier(|heads| heads.get(count_before(heads, from)).copied());
        Some(earlier.unwrap_or(self.last()).change.main).filter(|next| *next >= from)
    }

    pub(super) fn summary(&self) -> Summary {
        let Head { tombstone, created, change, .. } = self.last();
        let (first, outdated) = match self.earlier() {
            Some(earlier) => (earlier.first, earlier.outdated),
            None => (change.main, if tombstone { change.main } else { LATEST }),
        };
        let settled = if tombstone { change.main } else { created.max(first) };
        Summary { live: u64::from(!tombstone), first, last: change.main, settled, outdated }
    }

    /// As [`super::Index::sweep`]; takes what it removes off `budget`. Returns whether a change is
    /// left.
    pub(super) fn sweep(
        &mut self,
        compacted: Revision,
        budget: &mut usize,
        mut removed: impl FnMut(Head),
    ) -> bool {
        if *budget == 0 || self.summary().outdated >= compacted {
            return true;
        }
        let last = self.last();
        let gone = self.read_earlier(|heads| {
            let before = count_before(heads, compacted) + usize::from(last.change.main < compacted);
            let existed = !heads.get(before - 1).unwrap_or(&last).tombstone;
            let gone = (before - usize::from(existed)).min(*budget);
            heads.iter().chain([&last]).take(gone).for_each(|head| removed(*head));
            gone
        });
        *budget -= gone;
        let Some(Earlier { shared, own, .. }) = self.earlier().cloned() else { return gone == 0 };
        if gone < own.len() {
            let left = own.start + gone..own.end;
            // Copying frees memory, but must not cost more than the removals did.
            let earlier = if left.start >= left.len() {
                Earlier::of(shared.lock()[left].to_vec(), last)
            } else {
                Earlier::new(shared, left, last)
            };
            self.set(last, earlier);
        } else {
            *self = Self::new(last);
        }
        gone <= own.len()
    }

    fn read_earlier<T>(&self, read: impl FnOnce(&[Head]) -> T) -> T {
        match self.earlier() {
            Some(Earlier { shared, own, .. }) => read(&shared.lock()[own.clone()]),
            None => read(&[]),
        }
    }
}

fn count_before(heads: &[Head], revision: Revision) -> usize {
    heads.partition_point(|head| head.change.main < revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_comes_back_as_it_was_whatever_its_numbers_are() {
        assert_eq!(size_of::<Versions>(), 32);
        let numbers = [0, 1, 70_000, 1 << 33, i64::MAX];
        for main in numbers.map(Revision) {
            for number in numbers {
                let change = Change { main, sub: 0 };
                let put = Head { change, created: main, version: 1, ..Head::default() };
                for head in [
                    Head { created: Revision(number), ..put },
                    Head { version: number, lease: LeaseId(-number), ..put },
                    Head { change: Change { main, sub: number.unsigned_abs() }, ..put },
                    Head { change, tombstone: true, created: Revision(number), ..Head::default() },
                ] {
                    assert_eq!(Versions::new(head).last(), head);
                }
            }
        }
    }
}
