//! Many watches of one client that share one registration. The set is woken once per change,
//! however many of its watches that concerns, and receives the list of watches for which something
//! is due. Watches that have received the same events and want the same from then on form a group,
//! which is looked up, woken and served like a single watch.
//!
//! A set works in rounds: it takes over all that is due up to the published revision, and serves
//! what the ring has of it. Groups that have fallen behind the ring catch up beside these rounds,
//! the oldest first, so that they share their reads.
//!
//! Invariants: each watch receives every revision that touches its range exactly once, in order and
//! whole, or it ends with an error. Nothing is read before the client asks for more. No watch
//! receives anything after the revision of the round, so a progress report between two rounds is
//! neither ahead of an event nor behind one.

use super::catch_up::Parts;
use super::page::PART_BYTES;
use super::part::Part;
use super::progress::Asked;
use super::ring::{Ring, SetCursor};
use super::stopped;
use super::watchers::{ById, Due, interest};
use crate::published::Watched;
use futures::FutureExt;
use futures::channel::oneshot;
use quorate_seams::bug;
use quorate_store::{Error as Refusal, WatchBatch, WatchRequest};
use quorate_types::Revision;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

/// Most groups in one turn at the history.
const GROUPS_PER_TURN: usize = 256;
/// Number of watches that are checked for events before other tasks may run.
const CHECKS_PER_YIELD: usize = 64;

/// The next batch or error of a watch in a set, with the id that the client gave the watch. After
/// an error, the watch has ended.
pub type WatchItem = (i64, Result<WatchBatch, Refusal>);

/// What several watches of a set deliver alike: their ids, and a sequence of batches, at least one.
/// After an error, all of these watches have ended.
pub(crate) type SharedDelivery = (VecDeque<i64>, Result<VecDeque<WatchBatch>, Refusal>);

/// The result of a single watch in this form.
fn alone(number: i64, delivery: Result<WatchBatch, Refusal>) -> SharedDelivery {
    ([number].into(), delivery.map(|batch| [batch].into()))
}

/// Many watches of one client, polled together; see [`crate::Mvcc::watch_set`]. Does not keep the state
/// open.
#[derive(Debug)]
pub struct WatchSet {
    mvcc: Weak<dyn Watched>,
    cursor: SetCursor,
    /// Keyed by their ids in the ring.
    groups: ById<Box<Group>>,
    /// The group of each watch.
    numbers: BTreeMap<i64, u64>,
    /// The revision of this round; `None` if a watch was added since it began.
    round: Option<Revision>,
    /// A group for which something is due is in one of these three: to be served from the ring,
    due: VecDeque<u64>,
    /// behind the ring from some revision on,
    behind: BTreeSet<(Revision, u64)>,
    /// or having its turn at the history.
    reading: Option<(Vec<u64>, oneshot::Receiver<Parts>)>,
    /// Batches that were found and not delivered yet.
    ready: VecDeque<SharedDelivery>,
    /// The rest for the first watch of the first entry in `ready`, if it was delivered in part.
    begun: VecDeque<WatchItem>,
    /// Bytes that were read since other tasks could run.
    read_bytes: usize,
    /// Progress requests for single watches, and for the whole set.
    asked: BTreeMap<i64, Asked>,
    asked_all: Option<Asked>,
}

/// Watches that receive the same; a new group has a single one.
#[derive(Debug)]
struct Group {
    numbers: BTreeSet<i64>,
    request: WatchRequest,
    /// What they have not read up to the revision of the round.
    due: Option<Due>,
}

/// Whether two requests receive the same from now on, provided that they have received the same so
/// far. `ProgressRequester`s are ignored.
fn alike(one: &WatchRequest, other: &WatchRequest) -> bool {
    let rest = |it: &WatchRequest| (it.progress, it.prev_kv, it.fragment);
    rest(one) == rest(other) && one.range == other.range && one.without == other.without
}

impl WatchSet {
    pub(crate) fn new(mvcc: Weak<dyn Watched>, ring: &Arc<Ring>) -> Self {
        Self {
            mvcc,
            cursor: ring.join_set(),
            groups: ById::default(),
            numbers: BTreeMap::new(),
            round: None,
            due: VecDeque::new(),
            behind: BTreeSet::new(),
            reading: None,
            ready: VecDeque::new(),
            begun: VecDeque::new(),
            read_bytes: 0,
            asked: BTreeMap::new(),
            asked_all: None,
        }
    }

    /// Adds a watch under an id that no other watch of the set uses. A request that [`crate::Mvcc::watch`]
    /// would refuse ends with an error. A `ProgressRequester` in the request is ignored: use
    /// [`WatchSet::ask`].
    pub fn add(&mut self, number: i64, request: WatchRequest) {
        let state = self.mvcc.upgrade().ok_or_else(stopped);
        let joined = state.and_then(|state| {
            let from = state.first_watched(&request)?;
            Ok((self.cursor.join(&interest(&request), from)?, from))
        });
        let (id, from) = match joined {
            Ok(joined) => joined,
            Err(refusal) => return self.ready.push_back(alone(number, Err(refusal))),
        };
        let request = WatchRequest { from, progress_requester: None, ..request };
        self.numbers.insert(number, id);
        self.groups.insert(id, Box::new(Group { numbers: [number].into(), request, due: None }));
        self.round = None;
        // A report for the whole set has to cover this watch, too.
        let reported = self.ready.iter().position(|(numbers, _)| numbers.is_empty());
        let withdrawn = reported.and_then(|at| self.ready.remove(at));
        if self.asked_all.take().is_some() || withdrawn.is_some() {
            self.ask_all();
        }
    }

    /// Cancels a watch; it delivers nothing more.
    pub fn remove(&mut self, number: i64) {
        self.begun.retain(|(of, _)| *of != number);
        self.ready.retain_mut(|(numbers, _)| {
            let is_for_all = numbers.is_empty();
            numbers.retain(|of| *of != number);
            is_for_all || !numbers.is_empty()
        });
        self.asked.remove(&number);
        let Some(id) = self.numbers.remove(&number) else { return };
        let Some(group) = self.groups.get_mut(&id) else { return };
        if group.numbers.len() > 1 {
            group.numbers.remove(&number);
            self.cursor.remove_watch(id);
        } else if let Some(group) = self.groups.remove(&id) {
            self.cursor.leave(id, &interest(&group.request));
        }
    }

    /// Requests progress from a watch: it delivers one batch without events once it has delivered
    /// everything up to that batch's revision. If it starts in the future, the answer waits for the
    /// revision before its start, because a client resumes after what was reported.
    pub fn ask(&mut self, number: i64) {
        let Some(group) = self.numbers.get(&number).and_then(|id| self.groups.get(id)) else {
            return;
        };
        let mut expected = self.revision();
        if !bug("watch-reports-before-its-start") {
            expected = expected.max(group.request.from.prev());
        }
        self.asked.insert(number, Asked::new(self.asked.get(&number).copied(), expected));
    }

    /// Requests one progress report for all watches, at a cost that does not depend on their
    /// number. Only [`WatchSet::next_alike`] and [`WatchSet::next_alike_now`] deliver it, without
    /// any id. It may be before the start of a watch that starts in the future.
    pub fn ask_all(&mut self) {
        self.asked_all = Some(Asked::new(self.asked_all, self.revision()));
    }

    /// The revision that writers have seen, which may not be published to watchers yet.
    fn revision(&self) -> Revision {
        self.mvcc.upgrade().map_or(Revision::NONE, |state| state.current_revision())
    }

    /// Waits for the next batch or error of any watch. Cancel safe.
    pub async fn next(&mut self) -> WatchItem {
        loop {
            poll_fn(|cx| self.poll_ready(cx)).await;
            if let Some(delivery) = self.next_now() {
                return delivery;
            }
        }
    }

    /// As [`WatchSet::next`], for all watches at once that deliver the same: their ids, and a
    /// sequence of batches.
    pub async fn next_alike(&mut self) -> SharedDelivery {
        poll_fn(|cx| self.poll_alike(cx)).await
    }

    pub(super) fn poll_alike(&mut self, cx: &mut Context<'_>) -> Poll<SharedDelivery> {
        self.poll_ready(cx).map(|()| self.next_alike_now().expect("something is ready"))
    }

    /// The next batch or error of any watch, if it is available without waiting.
    pub fn next_now(&mut self) -> Option<WatchItem> {
        if self.begun.is_empty() {
            self.find();
            let (numbers, delivery) = self.ready.front_mut()?;
            let Some(number) = numbers.pop_front() else {
                self.ready.pop_front();
                return self.next_now();
            };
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

    /// Waits until there is something to deliver.
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            let has_finished = self.read_bytes < PART_BYTES && self.find();
            if !self.ready.is_empty() || !self.begun.is_empty() {
                return Poll::Ready(());
            }
            self.read_bytes = 0;
            if !has_finished {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            if let Some((_, answer)) = &mut self.reading
                && let Poll::Ready(parts) = answer.poll_unpin(cx)
            {
                self.receive(parts.ok());
                continue;
            }
            let expected = self.asked.values().chain(&self.asked_all).map(|asked| asked.oldest);
            let alarm = expected.filter(|expected| Some(*expected) > self.round).min();
            if self.cursor.park(cx.waker(), alarm) {
                return Poll::Pending;
            }
        }
    }

    /// Looks for something to deliver, unless there is something already. Returns `false` if it
    /// stopped to let other tasks run.
    fn find(&mut self) -> bool {
        for _ in 0..CHECKS_PER_YIELD {
            if !self.ready.is_empty() {
                return true;
            }
            if let Some(id) = self.due.pop_front() {
                self.read_ring(id);
                continue;
            }
            self.report();
            self.begin_round();
            let has_read = self.read_history();
            if self.due.is_empty() && !has_read {
                if self.ready.is_empty() {
                    self.report();
                }
                return true;
            }
        }
        false
    }

    fn begin_round(&mut self) {
        let (mut due_watchers, published) = self.cursor.take_due();
        if bug("watch-set-skips-one") && due_watchers.len() > 1 {
            due_watchers.remove(1);
        }
        self.round = Some(published);
        for (id, due) in due_watchers {
            match (self.groups.get_mut(&id).map(|group| &mut group.due), due) {
                (Some(Some(known)), Some(due)) => *known = known.and(due),
                (Some(known), Some(due)) => {
                    *known = Some(due);
                    self.due.push_back(id);
                }
                _ => self.end(id, self.cursor.end()),
            }
        }
    }

    /// Answers the progress requests that can be answered; call it between two rounds.
    fn report(&mut self) {
        let Some(round) = self.round else { return };
        let overtakes = bug("watch-progress-overtakes-events");
        let mut reports: BTreeMap<Revision, VecDeque<i64>> = BTreeMap::new();
        self.asked.retain(|number, asked| {
            let due = self.numbers.get(number).and_then(|id| self.groups.get(id)?.due);
            let reached = due.filter(|_| !overtakes).map_or(round, |due| due.first.prev());
            if reached < asked.oldest {
                return true;
            }
            reports.entry(reached).or_default().push_back(*number);
            asked.after(reached).inspect(|rest| *asked = *rest).is_some()
        });
        let report = |revision| Ok(VecDeque::from([WatchBatch::progress(revision)]));
        self.ready.extend(reports.into_iter().map(|(reached, numbers)| (numbers, report(reached))));
        if let Some(asked) = self.asked_all.filter(|asked| asked.oldest <= round)
            && (overtakes || self.behind.is_empty() && self.reading.is_none())
        {
            self.asked_all = asked.after(round);
            self.ready.push_back((VecDeque::new(), report(round)));
        }
    }

    /// Reads what is due for a group, or a part of it, unless it has fallen behind.
    fn read_ring(&mut self, id: u64) {
        while let Some(&next) = self.due.front()
            && self.merge(next, id)
        {
            self.due.pop_front();
        }
        let Some((request, due)) = self.wanted(id) else { return };
        match self.cursor.ring.read(request, due) {
            Some(part) => self.deliver(id, part),
            None if bug("watch-drops-what-a-slow-client-missed") => {
                let mut nothing = Part::default();
                nothing.complete = due.last;
                self.deliver(id, nothing);
            }
            None => self.behind.extend([(due.first, id)]),
        }
    }

    /// Takes a turn at the history if one is needed; returns whether one has ended.
    fn read_history(&mut self) -> bool {
        if self.reading.is_none() {
            let (mut ids, mut watchers) = (Vec::new(), Vec::new());
            while ids.len() < GROUPS_PER_TURN
                && let Some((_, id)) = self.behind.pop_first()
            {
                if !ids.last().is_some_and(|last| self.merge(id, *last))
                    && let Some((request, due)) = self.wanted(id)
                {
                    ids.push(id);
                    watchers.push((request.clone(), due));
                }
            }
            if !ids.is_empty() {
                let answer = self.cursor.ring.catch_up.submit(self.mvcc.clone(), watchers);
                self.reading = Some((ids, answer));
            }
        }
        let parts = self.reading.as_mut().and_then(|(_, answer)| answer.try_recv().transpose());
        let Some(parts) = parts else { return false };
        self.receive(parts.ok());
        true
    }

    /// Ends the turn at the history; without parts if the member has stopped.
    fn receive(&mut self, parts: Option<Parts>) {
        let Some((ids, _)) = self.reading.take() else { return };
        let mut parts = parts.map(Vec::into_iter);
        for id in ids {
            match parts.as_mut().map_or_else(|| Some(Err(stopped())), Iterator::next) {
                Some(Ok(part)) => self.deliver(id, part),
                Some(Err(error)) => self.end(id, error),
                None => self.behind.extend(self.wanted(id).map(|(_, due)| (due.first, id))),
            }
        }
    }

    /// The request of a group and what is due for it; `None` if it has ended.
    fn wanted(&self, id: u64) -> Option<(&WatchRequest, Due)> {
        let group = self.groups.get(&id)?;
        Some((&group.request, group.due?))
    }

    fn deliver(&mut self, id: u64, part: Part) {
        let Some(group) = self.groups.get_mut(&id) else { return };
        group.due = group.due.and_then(|due| due.from(part.complete.next()));
        if group.due.is_some() {
            // The rest is due again, after the other groups.
            self.due.push_back(id);
            self.read_bytes += part.bytes;
        }
        let mut batches = part.batches(&group.request);
        if bug("watch-repeats-a-revision") && batches.len() > 1 {
            batches.extend(batches.back().cloned());
        }
        if !batches.is_empty() {
            self.ready.push_back((group.numbers.iter().copied().collect(), Ok(batches)));
        }
    }

    /// Ends all watches of a group.
    fn end(&mut self, id: u64, error: Refusal) {
        let Some(group) = self.groups.remove(&id) else { return };
        self.cursor.leave(id, &interest(&group.request));
        for number in &group.numbers {
            self.numbers.remove(number);
            self.asked.remove(number);
        }
        self.ready.push_back((group.numbers.into_iter().collect(), Err(error)));
    }

    /// Merges a group into another if they stand at the same revision and want the same.
    fn merge(&mut self, id: u64, into: u64) -> bool {
        let (Some(one), Some(other)) = (self.wanted(id), self.wanted(into)) else { return false };
        if one.1.first != other.1.first || !alike(one.0, other.0) {
            return false;
        }
        let due = one.1.and(other.1);
        if let (Some(merged), Some(group)) = (self.groups.remove(&id), self.groups.get_mut(&into)) {
            self.cursor.merge(id, &interest(&merged.request), into);
            self.numbers.extend(merged.numbers.iter().map(|number| (*number, into)));
            group.numbers.extend(merged.numbers);
            group.due = Some(due);
        }
        true
    }
}

impl Drop for WatchSet {
    fn drop(&mut self) {
        for (id, group) in &self.groups {
            self.cursor.leave(*id, &interest(&group.request));
        }
    }
}
