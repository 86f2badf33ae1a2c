//! Ranges of the store's keys, and the directions in which they are read.

use bytes::Bytes;
use quorate_store::{KeyRange, RangeRequest, SortTarget};
use std::ops::Range;

/// The keys from `start` up to, but without, `end`.
pub(crate) type Span = Range<Bytes>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Ascending,
    Descending,
}

impl Direction {
    pub(crate) fn reversed(self) -> Self {
        match self {
            Self::Ascending => Self::Descending,
            Self::Descending => Self::Ascending,
        }
    }

    /// The next of some sorted items.
    pub(crate) fn next<T>(self, items: &mut impl DoubleEndedIterator<Item = T>) -> Option<T> {
        match self {
            Self::Ascending => items.next(),
            Self::Descending => items.next_back(),
        }
    }

    pub(crate) fn precedes(self, key: &[u8], other: &[u8]) -> bool {
        match self {
            Self::Ascending => key < other,
            Self::Descending => key > other,
        }
    }

    /// The part of a span that a reader has passed once it has read a key.
    pub(crate) fn through(self, span: &Span, key: &Bytes) -> Span {
        match self {
            Self::Ascending => span.start.clone()..successor(key),
            Self::Descending => key.clone()..span.end.clone(),
        }
    }

    /// Shortens a span to what lies beyond `passed`. It never grows.
    pub(crate) fn skip(self, span: &mut Span, passed: Span) {
        match self {
            Self::Ascending if passed.end > span.start => span.start = passed.end,
            Self::Descending if passed.start < span.end => span.end = passed.start,
            _ => {}
        }
    }

    /// Shortens a span to what lies beyond a key.
    pub(crate) fn skip_key(self, span: &mut Span, key: &Bytes) {
        match self {
            Self::Ascending if *key >= span.start => span.start = successor(key),
            Self::Descending if *key < span.end => span.end = key.clone(),
            _ => {}
        }
    }

    /// The request that reads a span from a store.
    pub(crate) fn request(self, span: &Span) -> RangeRequest {
        let request = RangeRequest::new(KeyRange::Span(span.start.clone(), span.end.clone()));
        match self {
            Self::Ascending => request,
            Self::Descending => request.sorted(SortTarget::Key, true),
        }
    }
}

/// The keys that begin with a prefix.
pub(crate) fn prefixed(prefix: Bytes) -> Span {
    let end = KeyRange::prefix(prefix.clone()).end().expect("the keys of machines begin with '/'");
    prefix..end
}

/// The smallest key above this one.
pub(crate) fn successor(key: &[u8]) -> Bytes {
    join(key, &[0])
}

pub(crate) fn join(prefix: &[u8], rest: &[u8]) -> Bytes {
    [prefix, rest].concat().into()
}
