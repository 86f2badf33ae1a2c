//! Many watches of one client that share one registration. The set is woken once per change,
//! however many of its watches that concerns, and receives the list of watches for which something
//! is due. Watches that have received the same events and want the same from then on form a group,
//! which is looked up, woken and served like a single watch.
//!
//! This is the counterpart of the single watcher in [`super::stream`], for servers whose clients
//! open many watches on one stream.
//!
//! Invariants: each watch behaves like a single watcher. It receives every revision that touches
//! its range exactly once, in order and whole, or it ends with an error. Nothing is read before the
//! client asks for it, so a slow client costs no more than its cursors. Watches taken over from the
//! ring are served before more are taken over, so those for which the same revisions are due stand
//! at the same revision.

use super::Pulled;
use super::batches::for_each_batch;
use super::ring::{Ring, SetCursor};
use super::stream::{stopped, yield_now};
use super::watchers::{ById, Due, DueWatcher, interest};
use crate::Mvcc;
use quorate_seams::bug;
use quorate_store::{Error as Refusal, WatchBatch, WatchRequest};
use quorate_types::Revision;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Weak};

/// Number of watches that are checked for events before other tasks may run.
const CHECKS_PER_YIELD: usize = 64;

/// The next batch or error of a watch in a set, with the id that the client gave the watch. After
/// an error, the watch has ended.
pub type WatchItem = (i64, Result<WatchBatch, Refusal>);

/// What several watches of a set deliver alike: their ids, and a sequence of batches, at least one
/// of each. After an error, all of these watches have ended.
pub(crate) type SharedDelivery = (VecDeque<i64>, Result<VecDeque<WatchBatch>, Refusal>);

/// The result of a single watch in this form.
fn alone(number: i64, delivery: Result<WatchBatch, Refusal>) -> SharedDelivery {
    ([number].into(), delivery.map(|batch| [batch].into()))
}

/// Many watches of one client, polled together; see [`Mvcc::watch_set`]. Does not keep the state
/// open.
#[derive(Debug)]
pub struct WatchSet {
    mvcc: Weak<Mvcc>,
    cursor: SetCursor,
    /// Keyed by their ids in the ring.
    groups: ById<Group>,
    /// The group of each watch.
    numbers: BTreeMap<i64, u64>,
    /// Groups for which something is due.
    due: VecDeque<DueWatcher>,
    /// Batches that were found and not delivered yet.
    ready: VecDeque<SharedDelivery>,
    /// The rest for the first watch of the first entry in `ready`, if it was delivered in part.
    begun: VecDeque<WatchItem>,
    /// Watches that owe a progress report.
    asked: BTreeSet<i64>,
    /// The part of the history that was read last, and its first revision; often the next group
    /// needs the same.
    read: Option<(Revision, Pulled)>,
}

/// Watches that receive the same; a new group has a single one.
#[derive(Debug)]
struct Group {
    numbers: VecDeque<i64>,
    request: WatchRequest,
    /// The first revision that they have not read.
    next: Revision,
    /// The last revision that they have read.
    read_up_to: Revision,
}

/// Whether two requests receive the same from now on, provided that they have received the same so
/// far. `ProgressRequester`s are ignored.
fn alike(one: &WatchRequest, other: &WatchRequest) -> bool {
    let rest = |it: &WatchRequest| (it.progress, it.prev_kv, it.fragment);
    rest(one) == rest(other) && one.range == other.range && one.without == other.without
}

impl WatchSet {
    pub(crate) fn new(mvcc: &Arc<Mvcc>, ring: &Arc<Ring>) -> Self {
        Self {
            mvcc: Arc::downgrade(mvcc),
            cursor: ring.join_set(),
            groups: ById::default(),
            numbers: BTreeMap::new(),
            due: VecDeque::new(),
            ready: VecDeque::new(),
            begun: VecDeque::new(),
            asked: BTreeSet::new(),
            read: None,
        }
    }

    /// Adds a watch under an id that no other watch of the set uses. A request that [`Mvcc::watch`]
    /// would refuse ends with an error. A `ProgressRequester` in the request is ignored: use
    /// [`WatchSet::ask`].
    pub fn add(&mut self, number: i64, request: WatchRequest) {
        let state = self.mvcc.upgrade().ok_or_else(stopped);
        let next = match state.and_then(|state| state.first_watched(&request)) {
            Ok(next) => next,
            Err(refusal) => return self.ready.push_back(alone(number, Err(refusal))),
        };
        // This watch may need previous key-value pairs, which the cached part may not have.
        self.read = None;
        let id = self.cursor.join(&interest(&request), next);
        let numbers = [number].into();
        self.numbers.insert(number, id);
        self.groups.insert(id, Group { numbers, request, next, read_up_to: Revision::NONE });
    }

    /// Cancels a watch; it delivers nothing more.
    pub fn remove(&mut self, number: i64) {
        self.begun.retain(|(of, _)| *of != number);
        self.ready.retain_mut(|(numbers, _)| {
            numbers.retain(|of| *of != number);
            !numbers.is_empty()
        });
        self.asked.remove(&number);
        let Some(id) = self.numbers.remove(&number) else { return };
        let Some(group) = self.groups.get_mut(&id) else { return };
        if group.numbers.len() > 1 {
            group.numbers.retain(|of| *of != number);
            self.cursor.remove_watch(id);
        } else if let Some(group) = self.groups.remove(&id) {
            self.cursor.leave(id, &interest(&group.request));
        }
    }

    /// Requests progress from a watch: it delivers one batch without events once it has delivered
    /// everything up to that batch's revision.
    pub fn ask(&mut self, number: i64) {
        if self.numbers.contains_key(&number) {
            self.asked.insert(number);
        }
    }

    /// Waits for the next batch or error of any watch. Cancel safe.
    pub async fn next(&mut self) -> WatchItem {
        loop {
            if let Some(delivery) = self.next_now() {
                return delivery;
            }
            self.wait().await;
        }
    }

    /// As [`WatchSet::next`], for all watches at once that deliver the same: their ids, and a
    /// sequence of batches.
    pub async fn next_alike(&mut self) -> SharedDelivery {
        loop {
            if let Some(delivery) = self.next_alike_now() {
                return delivery;
            }
            self.wait().await;
        }
    }

    /// The next batch or error of any watch, if it is available without waiting.
    pub fn next_now(&mut self) -> Option<WatchItem> {
        if self.begun.is_empty() {
            self.find();
            let (numbers, delivery) = self.ready.front_mut()?;
            let number = numbers.pop_front()?;
            match delivery {
                Ok(batches) => {
                    self.begun.extend(batches.iter().map(|batch| (number, Ok(batch.clone()))));
                }
                Err(error) => self.begun.push_back((number, Err(error.clone()))),
            }
            if numbers.is_empty() {
                self.ready.pop_front();
            }
        }
        self.begun.pop_front()
    }

    /// As [`WatchSet::next_now`], for all watches at once that deliver the same.
    pub fn next_alike_now(&mut self) -> Option<SharedDelivery> {
        if let Some((number, delivery)) = self.begun.pop_front() {
            return Some(alone(number, delivery));
        }
        self.find();
        self.ready.pop_front()
    }

    /// Waits until there may be something to deliver.
    async fn wait(&mut self) {
        if self.due.is_empty() && self.asked.is_empty() {
            let due_watchers = self.cursor.due().await;
            self.take_over(due_watchers);
        } else {
            // The last look found nothing for any watch, or a revision is about to be published:
            // let other tasks run.
            yield_now().await;
        }
    }

    /// Looks for something to deliver, unless there is something already.
    fn find(&mut self) {
        for _ in 0..CHECKS_PER_YIELD {
            if !self.ready.is_empty() {
                return;
            }
            if let Some((id, due)) = self.due.pop_front() {
                self.look(id, due);
                continue;
            }
            self.read = None;
            let answered = self.answered();
            let (due_watchers, published) = self.cursor.due_now();
            if !due_watchers.is_empty() {
                self.take_over(due_watchers);
            } else if self.asked.is_empty() || answered > Some(published) {
                return;
            } else {
                self.report(published);
            }
        }
    }

    /// If there are progress requests, the revision that writers have seen, which may be ahead of
    /// what watchers have received. A client that knows this revision expects a progress report for
    /// at least this one.
    fn answered(&self) -> Option<Revision> {
        if self.asked.is_empty() { None } else { Some(self.mvcc.upgrade()?.revision()) }
    }

    fn take_over(&mut self, mut due_watchers: Vec<DueWatcher>) {
        if bug("watch-set-skips-one") && due_watchers.len() > 1 {
            due_watchers.remove(1);
        }
        self.due.extend(due_watchers);
    }

    /// Reports progress: every watch has delivered everything up to `published`.
    fn report(&mut self, published: Revision) {
        for number in std::mem::take(&mut self.asked) {
            let group = self.numbers.get(&number).and_then(|id| self.groups.get(id));
            if let Some(Group { read_up_to, .. }) = group {
                // What a group has read from the history may not have been published yet.
                let reached = published.max(*read_up_to);
                self.ready.push_back(alone(number, Ok(WatchBatch::progress(reached))));
            }
        }
    }

    /// Reads what is due for a group, or a part of it.
    fn look(&mut self, id: u64, due: Option<Due>) {
        let Some(Group { next, .. }) = self.groups.get(&id) else { return };
        let found = match due.map(|due| due.from(*next)) {
            // The group has received that already, with an earlier part.
            Some(None) => return,
            Some(Some(due)) => self.read(due.first).map(|read| (due, read)),
            None => Err(self.cursor.end()),
        };
        match found {
            Ok((due, read)) => self.queue_batches(id, due, read),
            Err(error) => self.end(id, error),
        }
    }

    /// Ends all watches of a group.
    fn end(&mut self, id: u64, error: Refusal) {
        if let Some(Group { numbers, request, .. }) = self.groups.remove(&id) {
            self.cursor.leave(id, &interest(&request));
            for number in &numbers {
                self.numbers.remove(number);
                self.asked.remove(number);
            }
            self.ready.push_back((numbers, Err(error)));
        }
    }

    /// Queues the batches of a group for what is due in a part of the history.
    fn queue_batches(&mut self, id: u64, due: Due, read: (Revision, Pulled)) {
        self.merge_groups(id, due);
        if let Some(group) = self.groups.get_mut(&id) {
            let complete = read.1.complete;
            let mut batches = VecDeque::new();
            for_each_batch(&read.1, due.first, &group.request, |batch| batches.push_back(batch));
            (group.read_up_to, group.next) = (complete, complete.next());
            if !batches.is_empty() {
                self.ready.push_back((group.numbers.clone(), Ok(batches)));
            }
            if let Some(rest) = due.from(complete.next()) {
                // The rest is due again, after the other groups.
                self.due.push_back((id, Some(rest)));
            }
        }
        self.read = Some(read);
    }

    /// Merges the next groups into this one if the same is due for them and they want the same:
    /// from now on all of them receive the same.
    fn merge_groups(&mut self, into: u64, due: Due) {
        while let Some((id, Some(theirs))) = self.due.front()
            && let (Some(other), Some(group)) = (self.groups.get(id), self.groups.get(&into))
            && theirs.from(other.next) == Some(due)
            && alike(&other.request, &group.request)
        {
            let id = *id;
            self.due.pop_front();
            let Some(Group { numbers, request, .. }) = self.groups.remove(&id) else { return };
            self.cursor.merge(id, &interest(&request), into);
            self.numbers.extend(numbers.iter().map(|number| (*number, into)));
            if let Some(group) = self.groups.get_mut(&into) {
                group.numbers.extend(numbers);
            }
        }
    }

    /// The history from a revision on; the returned part may start earlier.
    fn read(&mut self, from: Revision) -> Result<(Revision, Pulled), Refusal> {
        let covers = |(first, read): &(Revision, Pulled)| (*first..=read.complete).contains(&from);
        if let Some(read) = self.read.take().filter(covers) {
            return Ok(read);
        }
        let state = self.mvcc.upgrade().ok_or_else(stopped)?;
        let previous = self.groups.values().any(|group| group.request.prev_kv);
        Ok((from, state.since(from, previous)?))
    }
}

impl Drop for WatchSet {
    fn drop(&mut self) {
        for (id, group) in &self.groups {
            self.cursor.leave(*id, &interest(&group.request));
        }
    }
}
