//! Wakes the sessions that a change in the store, or the passing of time, concerns.
//!
//! One set of watches serves all sessions of an API. It starts with the first one, and does not see updates of pods and
//! nodes, which are most writes.
//!
//! Invariant: a listener is woken by every change of its topics that comes after the [`Generation`] that it names.

use super::node::RECORDS;
use super::rbac::keys as role_keys;
use super::revocation::PREFIX as REVOKED;
use futures::StreamExt;
use futures::future::{join_all, pending};
use quorate_resources::{Excerpt, GroupKind, Objects, decode_excerpt};
use quorate_seams::sync::Mutex;
use quorate_seams::{Task, spawn};
use quorate_store::{Event, EventKind, KeyRange, WatchRequest};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// How long to wait before a watch that has ended is started again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How often the wall clock is read while a listener waits for a time, because it may be set.
const CLOCK_INTERVAL: Duration = Duration::from_secs(10);
const NODE_NAME: Excerpt =
    Excerpt::Fields(&[("spec", Excerpt::Fields(&[("nodeName", Excerpt::Whole)]))]);

/// What a listener waits for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    /// A time, in seconds since the Unix epoch. Times come first in the order of topics.
    Time(i64),
    /// A change of a key in the store. For pods and nodes, only the deletion counts.
    Key(String),
    /// A change of the roles and bindings in a namespace; with an empty name, of those of the cluster.
    Roles(String),
    /// The deletion of a pod of this node.
    PodsOf(String),
}

/// How many changes a notifier has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Generation(u64);

/// Watches what credentials and permissions depend on.
#[derive(Debug)]
pub(crate) struct Notifier {
    objects: Objects,
    table: Arc<Table>,
    task: Mutex<Option<Task<()>>>,
}

#[derive(Debug, Default)]
struct Table {
    /// The listeners of each topic, by their ids.
    listeners: Mutex<BTreeMap<(Topic, u64), watch::Sender<()>>>,
    next_id: AtomicU64,
    /// Changes only while `listeners` is locked.
    generation: AtomicU64,
    /// Tells that a listener waits for an earlier time than all others.
    earlier: Notify,
}

/// Waits for some topics. Clones are woken independently.
#[derive(Clone, Debug)]
pub(super) struct Listener {
    woken: watch::Receiver<()>,
    _entry: Arc<Entry>,
}

/// A listener's place in the table.
#[derive(Debug)]
struct Entry {
    table: Arc<Table>,
    id: u64,
    topics: Vec<Topic>,
    /// Keeps the channel open when the last topic has passed.
    _sender: watch::Sender<()>,
}

impl Notifier {
    pub(crate) fn new(objects: Objects) -> Self {
        Self { objects, table: Arc::default(), task: Mutex::default() }
    }

    pub(crate) fn generation(&self) -> Generation {
        Generation(self.table.generation.load(Ordering::SeqCst))
    }

    /// Starts to listen. If anything has changed since the given generation, the listener is woken at once.
    pub(super) fn listen(&self, topics: Vec<Topic>, since: Option<Generation>) -> Listener {
        let (table, (sender, mut woken)) = (Arc::clone(&self.table), watch::channel(()));
        let id = table.next_id.fetch_add(1, Ordering::Relaxed);
        {
            let mut listeners = table.listeners.lock();
            listeners.extend(topics.iter().map(|topic| ((topic.clone(), id), sender.clone())));
            if matches!(listeners.keys().next(), Some((Topic::Time(_), first)) if *first == id) {
                table.earlier.notify_one();
            }
            if since.is_some_and(|since| since != self.generation()) {
                woken.mark_changed();
            }
        }
        let mut task = self.task.lock();
        if !topics.is_empty() && task.as_ref().is_none_or(Task::is_finished) {
            *task = Some(spawn(Arc::clone(&table).run(self.objects.clone())));
        }
        Listener { woken, _entry: Arc::new(Entry { table, id, topics, _sender: sender }) }
    }
}

impl Listener {
    /// Waits until one of the topics has occurred since the last call. Cancel safe.
    pub(super) async fn woken(&mut self) {
        if self.woken.changed().await.is_err() {
            pending::<()>().await;
        }
    }

    /// Replaces the listener, and keeps a wake-up that it has not reported yet.
    pub(super) fn replace(&mut self, mut next: Self) {
        if self.woken.has_changed().unwrap_or(true) {
            next.woken.mark_changed();
        }
        *self = next;
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let mut listeners = self.table.listeners.lock();
        for topic in self.topics.drain(..) {
            listeners.remove(&(topic, self.id));
        }
    }
}

impl Table {
    async fn run(self: Arc<Self>, objects: Objects) {
        let of = |kind: &str| objects.key_range(&GroupKind::new("", kind), None).ok();
        let deletions = |kind| of(kind).map(|keys| WatchRequest::new(keys).without(EventKind::Put));
        let watches: [(Option<WatchRequest>, Topics); 7] = [
            (deletions("Pod").map(WatchRequest::with_prev_kv), of_pod),
            (deletions("Node"), of_key),
            (of("Secret").map(WatchRequest::new), of_key),
            (of("ServiceAccount").map(WatchRequest::new), of_key),
            (Some(WatchRequest::new(KeyRange::prefix(RECORDS))), of_key),
            (Some(WatchRequest::new(KeyRange::prefix(REVOKED))), of_key),
            (Some(WatchRequest::new(role_keys())), of_role),
        ];
        let mut following = Vec::new();
        for (request, topics) in watches {
            following.extend(request.map(|request| self.follow(&objects, request, topics)));
        }
        tokio::join!(join_all(following), self.follow_clock(&objects));
    }

    async fn follow(&self, objects: &Objects, request: WatchRequest, topics: Topics) {
        let mut has_failed = false;
        loop {
            let watch = objects.store().watch(request.clone()).await;
            let had_failed = std::mem::replace(&mut has_failed, watch.is_err());
            match watch {
                Ok(mut changes) => {
                    // Whatever has changed before was not seen.
                    self.wake_all();
                    while let Some(Ok(batch)) = changes.next().await {
                        batch.events.iter().flat_map(topics).for_each(|topic| self.wake(topic));
                    }
                }
                Err(_) if had_failed => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot watch for the end of credentials, retrying");
                }
            }
            objects.seams().clock.sleep(RETRY_INTERVAL).await;
        }
    }

    async fn follow_clock(&self, objects: &Objects) {
        let clock = &objects.seams().clock;
        loop {
            let (started, now) = (clock.now(), clock.wall());
            let Some(next) = self.wake_until(now.as_secs()) else {
                self.earlier.notified().await;
                continue;
            };
            let left = Duration::from_secs(next.unsigned_abs()).saturating_sub(now.0);
            let wait = match left < CLOCK_INTERVAL {
                true => clock.sleep_until(started + left),
                false => clock.tick(CLOCK_INTERVAL),
            };
            tokio::select! {
                () = wait => {}
                () = self.earlier.notified() => {}
            }
        }
    }

    fn wake(&self, topic: Topic) {
        let listeners = self.listeners.lock();
        self.generation.fetch_add(1, Ordering::SeqCst);
        for (_, listener) in listeners.range((topic.clone(), 0)..=(topic, u64::MAX)) {
            listener.send_replace(());
        }
    }

    /// Wakes all that wait for a change in the store.
    fn wake_all(&self) {
        let listeners = self.listeners.lock();
        self.generation.fetch_add(1, Ordering::SeqCst);
        for (_, listener) in listeners.range((Topic::Key(String::new()), 0)..) {
            listener.send_replace(());
        }
    }

    /// Wakes those whose time has come. Returns the next time for which somebody waits.
    fn wake_until(&self, now: i64) -> Option<i64> {
        let mut listeners = self.listeners.lock();
        loop {
            let first = listeners.first_entry()?;
            match first.key().0 {
                Topic::Time(time) if time <= now => first.remove().send_replace(()),
                Topic::Time(time) => return Some(time),
                _ => return None,
            }
        }
    }
}

/// The topics of a change.
type Topics = fn(&Event) -> Vec<Topic>;

fn of_key(event: &Event) -> Vec<Topic> {
    vec![Topic::Key(String::from_utf8_lossy(&event.kv.key).into_owned())]
}

fn of_pod(event: &Event) -> Vec<Topic> {
    let pod = event.prev_kv.as_ref().and_then(|kv| decode_excerpt(kv, NODE_NAME).ok());
    let node = pod.as_ref().and_then(|pod| pod.pointer("/spec/nodeName")?.as_str());
    let mut topics = of_key(event);
    topics.extend(node.map(|node| Topic::PodsOf(node.to_owned())));
    topics
}

fn of_role(event: &Event) -> Vec<Topic> {
    let key = String::from_utf8_lossy(&event.kv.key);
    let namespace = match key.split('/').collect::<Vec<_>>()[..] {
        ["", _registry, _group, _resource, namespace, _name] => namespace,
        _ => "",
    };
    vec![Topic::Roles(namespace.to_owned())]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::tests::objects;
    use futures::FutureExt;

    #[tokio::test]
    async fn a_change_wakes_only_those_whom_it_concerns_and_a_listener_leaves_nothing() {
        let notifier = Notifier::new(objects().1);
        let topic = |key: &str| Topic::Key(key.to_owned());
        let before = notifier.generation();
        let [mut a, mut b] = ["a", "b"].map(|key| notifier.listen(vec![topic(key)], Some(before)));
        notifier.table.wake(topic("a"));
        let mut late = notifier.listen(vec![topic("a"), Topic::Time(7)], Some(before));
        let woken = [&mut a, &mut b, &mut late].map(|it| it.woken().now_or_never().is_some());
        assert_eq!(woken, [true, false, true]);
        drop((a, b, late));
        assert!(notifier.table.listeners.lock().is_empty());
    }
}
