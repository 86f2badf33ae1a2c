//! Watchers receive everything at every pace, from the ring and from the history.

mod delivery;
mod interruptions;
mod properties;
mod sets;
mod sharing;
mod waking;

use super::set::SharedDelivery;
use super::waking::yield_now;
use crate::{ApplyEntry, Command, MemoryDb, Mvcc, Options, WatchItem, WatchSet};
use futures::{FutureExt, StreamExt};
use proptest::collection::vec;
use proptest::prelude::*;
use quorate_seams::spawn_detached;
use quorate_store::{
    Error as Refusal, Event, EventKind, KeyRange, Op, ProgressRequester, Txn, WatchBatch,
    WatchRequest, WatchStream,
};
use quorate_types::Revision;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Wake, Waker};

fn open(ring_events: usize) -> Arc<Mvcc> {
    let options = Options { ring_events, compaction_step: 4, ..Options::default() };
    Mvcc::open(Arc::new(MemoryDb::new()), options).unwrap()
}

fn apply(mvcc: &Mvcc, commands: &[Command]) {
    let next = mvcc.applied().index.map_or(1, |index| index.0 + 1);
    let entries = (next..).zip(commands).map(|(index, command)| ApplyEntry::of(index, command));
    mvcc.apply(entries.collect()).unwrap();
}

fn put(key: &'static str, value: &'static str) -> Command {
    Command::Txn(Txn::put(key, value))
}

/// Everything that is available already.
fn drain(stream: &mut WatchStream) -> Vec<Result<WatchBatch, Refusal>> {
    let mut items = Vec::new();
    let mut silent = 0;
    // A watcher that yields is not ready once, although it has more.
    while silent < 3 {
        match stream.next().now_or_never() {
            Some(Some(item)) => {
                silent = 0;
                items.push(item);
            }
            Some(None) => break,
            None => silent += 1,
        }
    }
    items
}

fn batches(stream: &mut WatchStream) -> Vec<WatchBatch> {
    drain(stream).into_iter().map(Result::unwrap).collect()
}

fn all_from(revision: i64) -> WatchRequest {
    WatchRequest::new(KeyRange::all()).from(Revision(revision)).with_prev_kv()
}

/// Everything that the watches of a set can deliver already.
fn drain_set(set: &mut WatchSet) -> Vec<WatchItem> {
    drain_by(|| set.next().now_or_never().map(|one| vec![one]))
}

/// As [`drain_set`], taken with `next_alike`.
fn drain_alike(set: &mut WatchSet) -> Vec<WatchItem> {
    let each = |(numbers, told): SharedDelivery| -> Vec<WatchItem> {
        let told: Vec<_> = match told {
            Ok(batches) => batches.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error)],
        };
        numbers.iter().flat_map(|number| told.iter().map(|one| (*number, one.clone()))).collect()
    };
    drain_by(|| set.next_alike().now_or_never().map(each))
}

fn drain_by(mut take: impl FnMut() -> Option<Vec<WatchItem>>) -> Vec<WatchItem> {
    let mut told = Vec::new();
    let mut silent = 0;
    // A set that yields is not ready once, although it has more.
    while silent < 3 {
        match take() {
            Some(more) => {
                silent = 0;
                told.extend(more);
            }
            None => silent += 1,
        }
    }
    told
}

#[derive(Default)]
struct Wakes(AtomicUsize);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}
