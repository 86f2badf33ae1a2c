//! What a rejected command has read, and how the leader records it.

use crate::keys::Keys;
use crate::pace::MachineTime;
use crate::source::Source;
use crate::span::{Direction, Span, prefixed, successor};
use crate::wire::{Kind, Outcome};
use bytes::Bytes;
use quorate_seams::WallTime;
use quorate_types::Revision;
use rangemap::RangeSet;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};

/// Each span takes a watch, so more than these are replaced by one that covers them.
const MAX_SPANS: usize = 16;

/// The changes after which a command may no longer be rejected.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Interest {
    /// The start and the end of each span.
    pub(super) spans: Vec<(Vec<u8>, Vec<u8>)>,
    /// Whether the passing of time is one of them.
    pub(super) time: bool,
}

/// The body of a [`Kind::Blocked`].
#[derive(Serialize, Deserialize)]
pub(super) struct Blocked {
    pub(super) interest: Interest,
    /// A hash of all reads and their results, if they are known.
    pub(super) digest: Option<Vec<u8>>,
    /// The command has seen all changes up to this revision.
    pub(super) revision: i64,
    pub(super) rejection: Vec<u8>,
}

impl Blocked {
    /// A rejection that does not tell what the command has read.
    pub(super) fn by_anything(keys: &Keys, revision: Revision, rejection: &Outcome) -> Self {
        let spans = [&keys.state, &keys.tables].map(|prefix| prefixed(prefix.clone().into()));
        Self {
            interest: Interest::new(spans, true),
            digest: None,
            revision: revision.0,
            rejection: rejection.body().to_vec(),
        }
    }
}

impl Interest {
    fn new(spans: impl IntoIterator<Item = Span>, time: bool) -> Self {
        let spans = spans.into_iter().map(|span| (span.start.into(), span.end.into())).collect();
        Self { spans, time }
    }
}

/// A source that notes which of a machine's keys are read.
pub(crate) struct Recording<'a> {
    source: &'a dyn Source,
    keys: &'a Keys,
    /// The spans that were read, each with all keys and values in it.
    reads: RefCell<Vec<Read>>,
    has_read_time: Cell<bool>,
}

struct Read {
    span: Span,
    found: Vec<(Bytes, Bytes)>,
}

impl<'a> Recording<'a> {
    pub(crate) fn new(source: &'a dyn Source, keys: &'a Keys) -> Self {
        Self { source, keys, reads: RefCell::default(), has_read_time: Cell::new(false) }
    }

    /// Adds the reads to an outcome, if that is a rejection.
    pub(crate) fn annotate(self, outcome: Outcome) -> Outcome {
        if outcome.kind() != Kind::Rejection {
            return outcome;
        }
        let mut spans = RangeSet::new();
        let mut digest = Context::new(&SHA256);
        for Read { span, found } in self.reads.into_inner() {
            digest.update(&(found.len() as u64).to_be_bytes());
            let entries = found.iter().flat_map(|(key, value)| [key, value]);
            for part in [&span.start, &span.end].into_iter().chain(entries) {
                digest.update(&(part.len() as u64).to_be_bytes());
                digest.update(part);
            }
            spans.insert(span);
        }
        if spans.len() > MAX_SPANS
            && let (Some(first), Some(last)) = (spans.first(), spans.last())
        {
            spans.insert(first.start.clone()..last.end.clone());
        }
        // A new version may accept what this one rejects.
        let active = Bytes::from(self.keys.active.clone());
        spans.insert(active.clone()..successor(&active));
        if let Some(version) = self.source.get(&active) {
            digest.update(&version);
        }
        let blocked = Blocked {
            interest: Interest::new(spans, self.has_read_time.get()),
            digest: Some(digest.finish().as_ref().to_vec()),
            revision: self.source.revision().0,
            rejection: outcome.body().to_vec(),
        };
        let body = quorate_codec::to_vec(&blocked).expect("it has only bytes, numbers and flags");
        Outcome::new(Kind::Blocked, body)
    }

    /// The stored time is left out, because the rejections of other commands write it. So are shapes,
    /// which change no rejection.
    fn record(&self, span: Span, found: Vec<(Bytes, Bytes)>) {
        let is_left_out = span.start == self.keys.time || self.keys.is_shape(&span.start);
        if span.start.starts_with(self.keys.root.as_bytes()) && !is_left_out {
            self.reads.borrow_mut().push(Read { span, found });
        }
    }
}

impl Source for Recording<'_> {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        let value = self.source.get(key);
        let key = Bytes::copy_from_slice(key);
        let found = value.iter().map(|value| (key.clone(), value.clone())).collect();
        self.record(key.clone()..successor(&key), found);
        value
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Vec<(Bytes, Bytes)> {
        let found = self.source.scan(span, direction, limit);
        let seen = match found.last() {
            Some((last, _)) if found.len() == limit => direction.through(span, last),
            _ => span.clone(),
        };
        self.record(seen, found.clone());
        found
    }

    fn mod_revision(&self, key: &[u8]) -> Revision {
        self.source.mod_revision(key)
    }

    fn wall_time(&self) -> Option<WallTime> {
        self.source.wall_time()
    }

    fn time_after(&self, key: &[u8], stored: MachineTime) -> MachineTime {
        self.has_read_time.set(true);
        self.source.time_after(key, stored)
    }

    fn revision(&self) -> Revision {
        self.source.revision()
    }

    fn use_reserve(&self) {
        self.source.use_reserve();
    }
}
