//! Which objects of a cache are decoded ("whole"), and which are packed.
//!
//! Most objects of a large cluster are read while they are created, and hardly ever again. A
//! decoded pod takes many times the memory of its JSON text, so only the text is kept of objects
//! that have not been used for a while.

use super::cached_object::{CachedObject, Packing};
use super::stored_json::{EventBlocks, StoredJson};
use bytes::Bytes;
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Monotonic};
use quorate_store::KeyValue;
use quorate_types::{GroupKind, ObjectKey};
use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;

/// Interval between two checks of an object. It is packed if it was not used in between.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// Number of objects that may stay decoded for that long. A running pod with managed fields takes some 40 KB.
const MAX_DECODED: usize = 4096;
/// The interval if there are more, because somebody reads all objects of a large cluster.
const FAST_SWEEP_INTERVAL: Duration = Duration::from_millis(250);
/// Most objects in one call, because the next changes wait for it.
const BATCH_SIZE: usize = 2048;

/// Each pod brings several events, and hardly any is read again.
pub(super) fn is_event(kind: &GroupKind) -> bool {
    kind.group.is_empty() && kind.kind == "Event"
}

/// The objects that were decoded since the last call of `take`, each with whether it had been
/// decoded again before.
#[derive(Debug, Default)]
pub(super) struct RecentlyDecoded {
    objects: Mutex<Vec<(Weak<CachedObject>, bool)>>,
    /// Notified when there are many.
    many: Notify,
}

impl RecentlyDecoded {
    pub(super) fn add(&self, object: &Arc<CachedObject>, again: bool) {
        let mut objects = self.objects.lock();
        objects.push((Arc::downgrade(object), again));
        if objects.len() == MAX_DECODED / 4 {
            self.many.notify_one();
        }
    }

    fn take(&self) -> Vec<(Weak<CachedObject>, bool)> {
        std::mem::take(&mut self.objects.lock())
    }
}

/// An object, and when it was checked last.
type Seen = (Monotonic, Weak<CachedObject>);

/// The decoded objects of a cache that is filled from a store.
#[derive(Debug)]
pub(crate) struct WorkingSet {
    /// Number of objects that may stay decoded without being used.
    most: usize,
    woken: Arc<RecentlyDecoded>,
    /// All others, in the order in which they were checked.
    known: VecDeque<Seen>,
    /// Objects that stay decoded however many there are, because packing them would save nothing:
    /// somebody holds them, or they are needed again and again.
    steady: VecDeque<Seen>,
    events: EventBlocks,
}

impl Default for WorkingSet {
    fn default() -> Self {
        let (known, steady) = (VecDeque::new(), VecDeque::new());
        Self {
            most: MAX_DECODED,
            woken: Arc::default(),
            known,
            steady,
            events: EventBlocks::default(),
        }
    }
}

impl WorkingSet {
    /// A decoded object with its stored form, which the working set does not check.
    pub(super) fn stored(
        &self,
        (kind, key): (Arc<GroupKind>, Arc<ObjectKey>),
        object: Object,
        kv: &KeyValue,
    ) -> Arc<CachedObject> {
        let json = match is_event(&kind) && kv.version == 1 {
            true => self.events.append(&kv.value),
            false => StoredJson::Plain(Bytes::copy_from_slice(&kv.value)),
        };
        Arc::new(CachedObject::new(kind, key, object).of_store(json, Arc::clone(&self.woken)))
    }

    /// Has a decoded object packed if it is not used.
    pub(super) fn track(&self, entry: &Arc<CachedObject>) {
        self.woken.add(entry, false);
    }

    /// Packs objects that are not used. To be called after every change, and whenever
    /// [`WorkingSet::crowded`] returns.
    pub(crate) fn pack(&mut self, now: Monotonic) {
        for (object, again) in self.woken.take() {
            let seen = if again { &mut self.steady } else { &mut self.known };
            seen.push_back((now, object));
        }
        let mut looked_at = 0;
        while looked_at < BATCH_SIZE
            && let Some((object, is_steady)) = self.next(now)
        {
            // Most no longer exist, because their objects have changed since.
            let Some(found) = object.upgrade() else { continue };
            looked_at += 1;
            match found.pack() {
                Packing::Done => {}
                Packing::Used if !is_steady => self.known.push_back((now, object)),
                Packing::Used | Packing::Held => self.steady.push_back((now, object)),
            }
        }
        for seen in [&mut self.known, &mut self.steady] {
            if seen.capacity() > 4 * seen.len().max(BATCH_SIZE) {
                seen.shrink_to_fit();
            }
        }
    }

    /// Waits until too many objects are decoded, and some of them can be packed.
    pub(crate) async fn crowded(&self, clock: &dyn Clock) {
        match self.known.front().filter(|_| self.known.len() > self.most) {
            Some((looked, _)) => clock.sleep_until(*looked + FAST_SWEEP_INTERVAL).await,
            None => self.woken.many.notified().await,
        }
    }

    /// Takes out an object that is due for a check, and returns whether it is one of the steady ones.
    fn next(&mut self, now: Monotonic) -> Option<(Weak<CachedObject>, bool)> {
        let rest = if self.known.len() > self.most { FAST_SWEEP_INTERVAL } else { SWEEP_INTERVAL };
        for (seen, rest, is_steady) in
            [(&mut self.known, rest, false), (&mut self.steady, SWEEP_INTERVAL, true)]
        {
            if seen.front().is_some_and(|(looked, _)| now - *looked >= rest) {
                return seen.pop_front().map(|(_, object)| (object, is_steady));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Snapshot;
    use crate::testing::{Parent, child, child_kind, parent, parent_kind};
    use futures::FutureExt;
    use quorate_resources::{Excerpt, decode_stored};
    use quorate_seams::ManualClock;
    use quorate_types::{Revision, Uid};

    fn at(seconds: u64) -> Monotonic {
        Monotonic(Duration::from_secs(seconds))
    }

    fn empty() -> (Snapshot, WorkingSet) {
        (Snapshot::empty(Vec::new().into(), Arc::default()), WorkingSet::default())
    }

    /// Adds an object as it comes from a store.
    fn put(snapshot: &mut Snapshot, set: &WorkingSet, object: &Object, revision: i64) {
        let value = serde_json::to_vec(object).unwrap().into();
        let kv = KeyValue { value, mod_revision: Revision(revision), ..KeyValue::default() };
        let stored = decode_stored(&kv).unwrap();
        let change = snapshot.put_stored(&object.group_kind(), object.key(), stored, &kv, set);
        assert_eq!(change.revision, Revision(revision));
    }

    #[test]
    fn only_unused_and_unreferenced_objects_are_packed() {
        let (mut snapshot, mut set) = empty();
        for name in ["used", "held", "unused"] {
            put(&mut snapshot, &set, &parent(name, 1), 2);
        }
        let get = |name: &str| snapshot.object(&parent_kind(), &ObjectKey::cluster(name)).unwrap();
        let used = Arc::downgrade(&get("used"));
        let unused = Arc::downgrade(&get("unused"));
        let held = get("held");
        set.pack(at(0));
        set.pack(at(10));
        assert!(unused.upgrade().is_some(), "it was used before the first look");
        drop(get("used"));
        set.pack(at(20));
        assert!(used.upgrade().is_some() && unused.upgrade().is_none());
        assert!(Arc::ptr_eq(&held, &get("held")));
        let scan = || snapshot.scan(&parent_kind()).nth(1).unwrap();
        assert!(scan().metadata.name == "unused" && !Arc::ptr_eq(&scan(), &scan()));
        let again = Arc::downgrade(&get("unused"));
        assert!(again.upgrade().is_some(), "it stays whole for a while");
        for look in 3..6 {
            set.pack(at(look * 10));
        }
        assert!(again.upgrade().is_none());
    }

    #[test]
    fn an_event_is_packed_at_once() {
        let (mut snapshot, set) = empty();
        let event = Object { api_version: "v1".into(), kind: "Event".into(), ..parent("e", 1) };
        put(&mut snapshot, &set, &event, 2);
        let read = snapshot.scan(&event.group_kind()).next().unwrap();
        assert_eq!((Arc::strong_count(&read), &read.body), (1, &event.body));
    }

    #[test]
    fn above_the_limit_only_used_objects_stay_decoded() {
        let (mut snapshot, set) = empty();
        let mut set = WorkingSet { most: 4, ..set };
        for number in 0..12 {
            put(&mut snapshot, &set, &parent(&format!("p{number:02}"), 1), 2);
        }
        let now = |looks: u32| Monotonic(FAST_SWEEP_INTERVAL * looks);
        let mut all: Vec<_> = snapshot.objects(&parent_kind()).collect();
        let whole: Vec<_> = all.iter().map(Arc::downgrade).collect();
        let held = all.remove(0);
        drop(all);
        for look in 0..3 {
            set.pack(now(look));
        }
        let is_whole: Vec<bool> = whole.iter().map(|object| object.strong_count() > 0).collect();
        assert!(is_whole[0], "somebody has it");
        assert_eq!(is_whole[1..8], [false; 7]);
        assert_eq!(is_whole[8..], [true; 4], "so many stay for a while");
        assert!(set.crowded(&*ManualClock::new()).now_or_never().is_none());
        drop(held);
        for look in 0..3 {
            set.pack(now(2) + SWEEP_INTERVAL * look);
        }
        assert!(whole.iter().all(|object| object.strong_count() == 0));
    }

    #[test]
    fn hot_objects_stay_decoded_above_the_limit() {
        let (mut snapshot, set) = empty();
        let mut set = WorkingSet { most: 0, ..set };
        put(&mut snapshot, &set, &parent("p", 1), 2);
        let mut look = 0;
        let mut whole_after_a_while = || {
            let key = ObjectKey::cluster("p");
            let whole = Arc::downgrade(&snapshot.object(&parent_kind(), &key).unwrap());
            for _ in 0..3 {
                set.pack(Monotonic(FAST_SWEEP_INTERVAL * look));
                look += 1;
            }
            whole.strong_count() > 0
        };
        let first_looks = [whole_after_a_while(), whole_after_a_while()];
        assert_eq!((first_looks, whole_after_a_while()), ([false; 2], true));
    }

    #[test]
    fn a_scan_leaves_no_object_decoded() {
        let (mut snapshot, set) = empty();
        for number in 0..3 {
            let object = parent(&format!("p{number}"), 1);
            let value = serde_json::to_vec(&object).unwrap().into();
            let kv = KeyValue { value, mod_revision: Revision(2), ..KeyValue::default() };
            let stored = decode_stored(&kv).unwrap();
            snapshot.put_packed(&object.group_kind(), object.key(), stored, &kv, &set);
        }
        let mut portions = snapshot.existing();
        let portion = portions.next().unwrap();
        assert!(portions.next().is_none());
        assert_eq!(
            snapshot.portions(&parent_kind()).map(|portion| portion.len()).sum::<usize>(),
            3
        );
        let part = snapshot.excerpts(&parent_kind(), Excerpt::Nothing).next().unwrap();
        assert!(
            part.iter().all(|object| object.body.is_empty() && object.metadata.name.len() == 2)
        );
        let seen = |change: &crate::CacheChange| {
            let object = change.new.clone().unwrap();
            (object.metadata.name.clone(), Arc::strong_count(&object), change.revision)
        };
        let expected = ["p0", "p1", "p2"].map(|name| (name.to_owned(), 2, Revision(2)));
        assert_eq!(portion.iter().map(seen).collect::<Vec<_>>(), expected);
        assert!(set.woken.take().is_empty());
    }

    #[test]
    fn packing_is_transparent() {
        let (mut snapshot, mut set) = empty();
        let mut owner = parent("p", 3);
        owner.metadata.uid = Some(Uid::from_stored("u1"));
        put(&mut snapshot, &set, &owner, 2);
        put(&mut snapshot, &set, &child("c", Some(&owner)), 3);
        let key = ObjectKey::cluster("p");
        let before = (snapshot.object(&parent_kind(), &key).unwrap(), snapshot.clone());
        let copy = Object::clone(&before.0);
        drop(before.0);
        for look in 0..3 {
            set.pack(at(look * 10));
        }
        assert!(before.1.changes_to(&snapshot).is_empty());
        let typed = snapshot.get::<Parent>(&key).unwrap();
        assert_eq!((typed.spec.children, &*typed.object), (3, &copy));
        assert!(Arc::ptr_eq(&typed.value, &snapshot.get::<Parent>(&key).unwrap().value));
        drop(typed);
        for look in 3..6 {
            set.pack(at(look * 10));
        }
        let uid = Uid::from_stored("u1");
        assert_eq!(snapshot.owned_objects(&uid).len(), 1);
        let gone = snapshot.remove(&child_kind(), ObjectKey::cluster("c"), Revision(4)).unwrap();
        assert_eq!(gone.old.unwrap().metadata.owner_references[0].uid, uid);
        assert!(snapshot.owned_objects(&uid).is_empty());
        let changed = parent("p", 4);
        put(&mut snapshot, &set, &changed, 5);
        let changes = before.1.changes_to(&snapshot);
        let old =
            changes.iter().find_map(|change| change.old.as_ref().filter(|_| change.new.is_some()));
        assert_eq!(**old.unwrap(), copy);
    }
}
