//! Reads events from the history in the database, for watchers that have fallen behind the ring.
//!
//! Invariant: events that one watcher holds are shared with every other that needs the same.

use super::blocks::{Blocks, Entry};
use super::part::{Part, size};
use super::replaced;
use super::watchers::Due;
use crate::Error;
use crate::db::{Family, View};
use crate::layout::{Change, damaged, decode_kv, rev_key};
use crate::published::Published;
use quorate_seams::bug;
use quorate_store::{Error as Refusal, Event, KeyRange, KeyValue, WatchRequest};
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};

/// Bytes that the watches of one client read at once, completed to a whole revision.
const TURN_BYTES: usize = 256 * 1024;
/// Bytes of events that are kept for watchers that come later.
const CACHED_BYTES: usize = 16 * 1024 * 1024;

/// What has been read lately.
#[derive(Debug, Default)]
pub(super) struct History {
    blocks: Blocks,
    events: EventCache,
}

/// What one client has done since it was another's turn.
#[derive(Debug, Default)]
pub(super) struct Turn {
    pub(super) bytes: usize,
    has_scanned: bool,
}

impl History {
    /// The beginning of what is due for a watcher; `None` if the turn is over.
    pub(super) fn read(
        &mut self,
        now: &Published,
        request: &WatchRequest,
        due: Due,
        turn: &mut Turn,
    ) -> Result<Option<Part>, Refusal> {
        let compacted = now.meta.compacted;
        if due.first < compacted && !bug("watch-passes-over-compaction") {
            return Err(Refusal::Compacted { requested: due.first, compacted });
        }
        if due.last > now.meta.revision {
            return Err(replaced());
        }
        let mut part = Part::default();
        part.complete = if bug("watch-history-skips-one") { due.first } else { due.first.prev() };
        let room = TURN_BYTES.saturating_sub(turn.bytes);
        // A watcher that has advanced leaves the next block for its next turn. This keeps those
        // together that began together, however long the history is.
        let mut may_scan = !turn.has_scanned;
        while part.bytes < room && part.complete < due.last {
            if let KeyRange::Key(key) = &request.range {
                let next = now.next_change(key, part.complete.next());
                part.complete = next.map_or(due.last, |next| next.prev().min(due.last));
            }
            let Some(rest) = due.from(part.complete.next()) else { break };
            if std::mem::take(&mut may_scan) && self.blocks.get(rest.first).is_none() {
                self.blocks.load(&*now.view, rest.first, now.meta.revision)?;
                turn.has_scanned = true;
            }
            let Some(block) = self.blocks.get(rest.first) else { break };
            let mut found = block.find(request, rest).peekable();
            while part.bytes < room {
                let Some(first) = found.next() else {
                    part.complete = block.last.min(due.last);
                    break;
                };
                let (revision, mut entries) = (first.change.main, vec![first]);
                if !bug("watch-splits-a-revision") {
                    entries.extend(std::iter::from_fn(|| {
                        found.next_if(|it| it.change.main == revision)
                    }));
                }
                part.push(revision, self.events.get(now, &entries, request.prev_kv)?);
            }
        }
        turn.bytes += part.bytes;
        Ok((part.complete >= due.first).then_some(part))
    }
}

/// Identifies what a range and a filter select of a revision.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Selection {
    /// The position of the change with the lowest key.
    lowest: (i64, u64),
    changes: usize,
    deletions: usize,
    prev_kv: bool,
}

#[derive(Debug, Default)]
struct EventCache {
    known: HashMap<Selection, Weak<[Event]>>,
    /// Events that nobody holds are removed from `known` when it has grown to this length.
    tidy_at: usize,
    newest: VecDeque<Arc<[Event]>>,
    bytes: usize,
}

impl EventCache {
    /// The events of some changes of one revision.
    fn get(
        &mut self,
        now: &Published,
        entries: &[&Entry],
        prev_kv: bool,
    ) -> Result<Arc<[Event]>, Error> {
        let lowest = entries.iter().min_by_key(|entry| &entry.key);
        let Change { main, sub } = lowest.map(|entry| entry.change).unwrap_or_default();
        let (changes, deletions) =
            (entries.len(), entries.iter().filter(|it| it.tombstone).count());
        let selection = Selection { lowest: (main.0, sub), changes, deletions, prev_kv };
        if let Some(events) = self.known.get(&selection).and_then(Weak::upgrade) {
            return Ok(events);
        }
        while self.bytes > CACHED_BYTES
            && let Some(oldest) = self.newest.pop_front()
        {
            self.bytes -= size(&oldest);
        }
        if self.known.len() >= self.tidy_at {
            self.known.retain(|_, events| events.strong_count() > 0);
            self.tidy_at = 2 * self.known.len();
        }
        let events: Arc<[Event]> = load(now, entries, prev_kv)?.into();
        self.known.insert(selection, Arc::downgrade(&events));
        self.bytes += size(&events);
        self.newest.push_back(Arc::clone(&events));
        Ok(events)
    }
}

fn load(now: &Published, entries: &[&Entry], prev_kv: bool) -> Result<Vec<Event>, Error> {
    let positions = Vec::from_iter(entries.iter().map(|it| rev_key(it.change, it.tombstone)));
    // Old values would displace those that are in use.
    let view = now.view.without_filling();
    let stored = view.values(Family::Rev, &Vec::from_iter(positions.iter().map(|it| &it[..])))?;
    let events = entries.iter().zip(stored).map(|(entry, stored)| {
        let stored = stored.ok_or_else(|| damaged("a change in the history", &entry.key))?;
        // A deletion is stored as the key alone.
        let kv = KeyValue { mod_revision: entry.change.main, ..decode_kv(stored, &entry.key)? };
        let wanted = prev_kv && !bug("watch-forgets-previous-value");
        let prev_kv =
            if wanted { now.previous(&view, &kv, entry.tombstone, entry.change)? } else { None };
        Ok(Event { kind: entry.kind(), kv, prev_kv })
    });
    events.collect()
}
