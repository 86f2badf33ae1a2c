//! Passes each change only to the watches that it may concern: every node watches its own pods, and a change of one pod
//! must not wake them all.
//!
//! It serves the watches that require one value of a field or label. One watch of the store for each kind fills their
//! queues.
//!
//! Invariants: a watch receives, in order and once, at least the changes of the objects that have its value before or
//! after. The queues are bounded, and nobody waits for a slow watch: what it has missed, like what happened before it
//! began, it reads from the store's history.

use super::WatchCache;
use crate::protocol::request::Attribute;
use crate::served::Served;
use futures::{StreamExt, stream};
use quorate_resources::{GroupKind, KindInfo, Object, Revision};
use quorate_seams::sync::Mutex;
use quorate_seams::{Task, spawn};
use quorate_store::{
    Error, Event, KeyRange, ProgressRequester, SharedStore, WatchBatch, WatchRequest, WatchStream,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use tokio::sync::{Notify, watch};

/// The most bytes of events that wait for one watch.
const MAX_QUEUE_BYTES: usize = 256 * 1024;

/// The dispatchers of the kinds that have watches.
#[derive(Debug, Default)]
pub(crate) struct WatchIndex(Mutex<BTreeMap<GroupKind, Weak<Dispatcher>>>);

/// Follows one kind for as long as it has watches.
#[derive(Debug)]
struct Dispatcher {
    watchers: Arc<Mutex<Watchers>>,
    info: Arc<KindInfo>,
    _task: Task<()>,
}

#[derive(Debug, Default)]
struct Watchers {
    /// Everything up to here has been dispatched.
    revision: Revision,
    /// Whether the watch of the store has ended.
    has_ended: bool,
    last_id: u64,
    queues: BTreeMap<u64, Queue>,
    by_value: BTreeMap<Attribute, BTreeMap<String, BTreeSet<u64>>>,
}

#[derive(Debug)]
struct Queue {
    range: KeyRange,
    events: Vec<Event>,
    bytes: usize,
    /// The first revision that the watch must read from the store. While it is set, nothing is queued.
    missed: Option<Revision>,
    ready: Arc<Notify>,
}

impl WatchIndex {
    /// Like a watch of the store from a given revision, without the changes of objects that lack the value.
    pub(crate) fn watch(
        &self,
        api: &Served,
        info: &Arc<KindInfo>,
        request: WatchRequest,
        (attribute, value): (Attribute, String),
    ) -> WatchStream {
        let dispatcher = self.dispatcher(api, info, request.from.prev());
        let ready = Arc::new(Notify::new());
        let queue = Queue {
            range: request.range.clone(),
            events: Vec::new(),
            bytes: 0,
            missed: Some(request.from),
            ready: Arc::clone(&ready),
        };
        let id = dispatcher.watchers.lock().add(&attribute, &value, queue);
        let store = SharedStore::clone(api.objects(false).store());
        let progress_requests = request.progress_requester.as_ref().map(ProgressRequester::listen);
        let is_verbatim = !info.evolves() && is_verbatim(&attribute, &value);
        let watcher = Watcher {
            is_verbatim,
            dispatcher,
            id,
            attribute,
            value,
            ready,
            store,
            request,
            progress_requests,
            own: None,
        };
        let step = async |mut watcher: Watcher| Some((watcher.next().await?, watcher));
        stream::unfold(watcher, step).boxed()
    }

    /// The dispatcher of a kind. A new one begins at the present, which is not before the given revision.
    fn dispatcher(&self, api: &Served, info: &Arc<KindInfo>, known: Revision) -> Arc<Dispatcher> {
        let mut kinds = self.0.lock();
        kinds.retain(|_, dispatcher| dispatcher.strong_count() > 0);
        let slot = kinds.entry(info.group_kind()).or_default();
        if let Some(running) = slot.upgrade()
            && Arc::ptr_eq(&running.info, info)
            && !running.watchers.lock().has_ended
        {
            return running;
        }
        let store = SharedStore::clone(api.objects(false).store());
        let revision = store.status().revision.max(known);
        let watchers = Arc::new(Mutex::new(Watchers { revision, ..Watchers::default() }));
        let cache = WatchCache::clone(api.watch_cache());
        let task = spawn(dispatch(store, cache, Arc::clone(info), Arc::clone(&watchers), revision));
        let dispatcher = Arc::new(Dispatcher { watchers, info: Arc::clone(info), _task: task });
        *slot = Arc::downgrade(&dispatcher);
        dispatcher
    }
}

async fn dispatch(
    store: SharedStore,
    cache: WatchCache,
    info: Arc<KindInfo>,
    watchers: Arc<Mutex<Watchers>>,
    after: Revision,
) {
    let request = WatchRequest::new(KeyRange::prefix(info.storage_prefix())).from(after.next());
    let opened = store.watch(request.with_prev_kv().with_progress()).await;
    let mut changes = opened.unwrap_or_else(|_| stream::empty().boxed());
    // After an error each watch turns to the store, and learns there what is wrong.
    while let Some(Ok(batch)) = changes.next().await {
        for events in batch.events.chunk_by(|a, b| a.kv.mod_revision == b.kv.mod_revision) {
            let cached: Vec<_> = events.iter().map(|event| cache.of(event, &info)).collect();
            // Decoded before the lock is taken.
            let states: Vec<_> = cached.iter().map(|it| (it.before(), it.after())).collect();
            let mut watchers = watchers.lock();
            for (event, (before, after)) in events.iter().zip(states) {
                watchers.deliver(event, before, after);
                watchers.revision = event.kv.mod_revision;
            }
        }
        let mut watchers = watchers.lock();
        watchers.revision = watchers.revision.max(batch.revision);
    }
    let mut watchers = watchers.lock();
    watchers.has_ended = true;
    watchers.queues.values().for_each(|queue| queue.ready.notify_one());
}

impl Watchers {
    fn add(&mut self, attribute: &Attribute, value: &str, mut queue: Queue) -> u64 {
        queue.missed = queue.missed.filter(|from| *from <= self.revision);
        self.last_id += 1;
        self.queues.insert(self.last_id, queue);
        let values = self.by_value.entry(attribute.clone()).or_default();
        values.entry(value.to_owned()).or_default().insert(self.last_id);
        self.last_id
    }

    fn remove(&mut self, attribute: &Attribute, value: &str, id: u64) {
        self.queues.remove(&id);
        let Some(values) = self.by_value.get_mut(attribute) else { return };
        if values.get_mut(value).is_some_and(|ids| ids.remove(&id) && ids.is_empty()) {
            values.remove(value);
        }
        if values.is_empty() {
            self.by_value.remove(attribute);
        }
    }

    /// An object that cannot be decoded may concern everybody.
    fn deliver(&mut self, event: &Event, before: Option<&Object>, after: Option<&Object>) {
        if after.is_none() {
            return self.queues.values_mut().for_each(|queue| queue.push(event));
        }
        for (attribute, values) in &self.by_value {
            let [old, new] = [before, after].map(|object| attribute.of(object?));
            let old = old.filter(|old| new.as_ref() != Some(old));
            for id in old.iter().chain(&new).filter_map(|value| values.get(value)).flatten() {
                if let Some(queue) = self.queues.get_mut(id) {
                    queue.push(event);
                }
            }
        }
    }
}

impl Queue {
    fn push(&mut self, event: &Event) {
        if self.missed.is_some() || !self.range.contains(&event.kv.key) {
            return;
        }
        self.bytes += event.bytes();
        self.events.push(event.clone());
        if self.bytes > MAX_QUEUE_BYTES {
            self.missed = self.take().first().map(|first| first.kv.mod_revision);
        }
        self.ready.notify_one();
    }

    fn take(&mut self) -> Vec<Event> {
        self.bytes = 0;
        std::mem::take(&mut self.events)
    }
}

/// The receiving end of a queue.
struct Watcher {
    dispatcher: Arc<Dispatcher>,
    id: u64,
    attribute: Attribute,
    value: String,
    /// Whether the stored text of every object with the value contains it.
    is_verbatim: bool,
    ready: Arc<Notify>,
    store: SharedStore,
    /// Its `from` is the first revision that has not been delivered.
    request: WatchRequest,
    progress_requests: Option<watch::Receiver<u64>>,
    own: Option<OwnWatch>,
}

/// A watcher's own watch of the store.
struct OwnWatch {
    changes: WatchStream,
    /// The revision after which the queue continues, and the handle that asks if it has been reached. `None` if the
    /// dispatcher has ended.
    until: Option<(Revision, ProgressRequester)>,
}

impl Watcher {
    async fn next(&mut self) -> Option<Result<WatchBatch, Error>> {
        let mut is_asked = false;
        loop {
            if let Some(own) = &mut self.own {
                let item = own.changes.next().await;
                let (Some(Ok(batch)), Some((until, progress))) = (&item, &own.until) else {
                    return item;
                };
                let until = *until;
                let events = batch.events.iter().filter(|it| it.kv.mod_revision <= until);
                // Thousands may resume together, and must not each decode all objects.
                let events = events.filter(|it| !self.is_verbatim || mentions(it, &self.value));
                let missed = WatchBatch::new(batch.revision.min(until), events.cloned().collect());
                if batch.revision >= until && !batch.more {
                    (self.own, self.request.from) = (None, until.next());
                } else if batch.events.is_empty() {
                    progress.request();
                }
                if missed.events.is_empty() {
                    continue;
                }
                return Some(Ok(missed));
            }
            let (mut events, missed, revision, has_ended) = {
                let mut watchers = self.dispatcher.watchers.lock();
                let (revision, has_ended) = (watchers.revision, watchers.has_ended);
                let queue = watchers.queues.get_mut(&self.id)?;
                (queue.take(), queue.missed.take(), revision, has_ended)
            };
            let until = missed.map(|_| revision);
            events.retain(|event| event.kv.mod_revision >= self.request.from);
            self.request.from = self.request.from.max(missed.unwrap_or(revision.next()));
            if !events.is_empty() {
                return Some(Ok(WatchBatch::new(revision, events.into())));
            }
            if until.is_some_and(|until| self.request.from <= until) || has_ended {
                // Boxed, so that a waiting watch stays small.
                if let Err(error) = Box::pin(self.open(until.filter(|_| !has_ended))).await {
                    return Some(Err(error));
                }
            } else if is_asked {
                return Some(Ok(WatchBatch::progress(self.request.from.prev())));
            } else {
                tokio::select! {
                    biased;
                    () = self.ready.notified() => {}
                    () = progress_requested(&mut self.progress_requests) => is_asked = true,
                }
            }
        }
    }

    async fn open(&mut self, until: Option<Revision>) -> Result<(), Error> {
        let (mut request, until) =
            (self.request.clone(), until.map(|it| (it, ProgressRequester::new())));
        if let Some((_, progress)) = &until {
            request = request.with_progress_requester(progress);
        }
        let changes = self.store.watch(request).await?;
        until.iter().for_each(|(_, progress)| progress.request());
        self.own = Some(OwnWatch { changes, until });
        Ok(())
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.dispatcher.watchers.lock().remove(&self.attribute, &self.value, self.id);
    }
}

/// Whether JSON has no escapes for a value, and the attribute has no default.
fn is_verbatim(attribute: &Attribute, value: &str) -> bool {
    let is_stored = match attribute {
        Attribute::Label(_) => true,
        Attribute::Field(path) => matches!(path.as_str(), "spec.nodeName" | "metadata.name"),
    };
    is_stored && value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

fn mentions(event: &Event, value: &str) -> bool {
    let mut states = event.prev_kv.iter().chain([&event.kv]);
    states.any(|kv| str::from_utf8(&kv.value).ok().is_none_or(|text| text.contains(value)))
}

/// Waits until progress is requested; for ever without a receiver.
async fn progress_requested(progress_requests: &mut Option<watch::Receiver<u64>>) {
    if let Some(progress_requests) = progress_requests
        && progress_requests.changed().await.is_ok()
    {
        return;
    }
    std::future::pending::<()>().await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_resources::Objects;
    use quorate_seams::Seams;
    use quorate_store::{MemoryStore, Txn};
    use serde_json::json;

    #[tokio::test]
    async fn a_watch_gets_only_its_changes_and_bookmarks_pass_the_others() {
        let seams = Seams::system();
        let store = MemoryStore::new(seams.clock.clone());
        let objects = Objects::new(store, quorate_kinds::registry().into(), seams);
        let (api, store) = (Served::new(&objects, None), objects.store());
        let info = objects.registry().shared(&GroupKind::new("", "Node")).unwrap();
        let put = async |name: &str, zone: &str| {
            let node = json!({ "apiVersion": "v1", "kind": "Node",
                "metadata": { "name": name, "labels": { "zone": zone } } });
            let key = format!("{}{name}", info.storage_prefix());
            store.txn(Txn::put(key, node.to_string())).await.unwrap().revision
        };
        let (start, progress) = (put("first", "a").await, ProgressRequester::new());
        let request = WatchRequest::new(KeyRange::prefix(info.storage_prefix()));
        let request = request.from(start.next()).with_prev_kv().with_progress_requester(&progress);
        let term = (Attribute::Label("zone".to_owned()), "a".to_owned());
        let mut changes = api.watch_index().watch(&api, &info, request, term);
        put("other", "b").await;
        let own = [put("second", "a").await, put("first", "b").await];
        let last = put("other", "c").await;

        let (mut seen, mut reached) = (Vec::new(), start);
        while reached < last {
            progress.request();
            tokio::task::yield_now().await;
            let batch = changes.next().await.unwrap().unwrap();
            seen.extend(batch.events.iter().map(|event| event.kv.mod_revision));
            reached = batch.revision;
        }
        assert_eq!(seen, own);
        drop(changes);
        assert!(api.watch_index().0.lock().values().all(|kind| kind.strong_count() == 0));
    }
}
