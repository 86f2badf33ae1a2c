//! One object of the cache: decoded ("whole") while it is in use, and packed after a while without
//! use. A packed object consists only of its stored JSON.
//!
//! Invariant: a packed object is decoded again from the same text, so readers see no difference.

use super::stored_json::StoredJson;
use super::working_set::RecentlyDecoded;
use quorate_resources::{Excerpt, Kind, Object, Typed, decode_excerpt};
use quorate_seams::sync::Mutex;
use quorate_store::KeyValue;
use quorate_types::{GroupKind, ObjectKey, Revision};
use std::any::{Any, TypeId};
use std::cmp;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The first type that was requested, and the decoded value if the object fits the type.
type Decoded = (TypeId, Option<Arc<dyn Any + Send + Sync>>);

/// An object with its kind and key, by which it is ordered.
pub(super) struct CachedObject {
    kind: Arc<GroupKind>,
    key: Arc<ObjectKey>,
    version: Option<Revision>,
    /// `None` if the object does not come from a store. Then it is never packed.
    stored: Option<Stored>,
    /// `None` while it is packed.
    whole: Mutex<Option<Whole>>,
    /// Whether it was used since [`CachedObject::pack`] was called last.
    used: AtomicBool,
    /// Whether it was needed after it had been packed.
    missed: AtomicBool,
    /// Whether its text differs from that in the store, because its kind has changed since it was written.
    renewed: AtomicBool,
    /// See [`StoredEntry::attach`](super::StoredEntry::attach).
    pub(super) attachment: Mutex<Option<Arc<dyn Any + Send + Sync>>>,
}

/// The stored form, which is all that is kept of a packed object.
struct Stored {
    json: StoredJson,
    /// Is notified when the object is decoded again.
    woken: Arc<RecentlyDecoded>,
}

/// The result of an attempt to pack an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Packing {
    Done,
    /// It was used since the last attempt.
    Used,
    /// A reader holds the object, so packing it would free no memory.
    Held,
}

struct Whole {
    object: Arc<Object>,
    /// Boxed, so that packed objects stay small.
    decoded: Option<Box<Decoded>>,
}

impl Whole {
    fn new(object: Arc<Object>) -> Self {
        Self { object, decoded: None }
    }
}

impl CachedObject {
    pub(super) fn new(kind: Arc<GroupKind>, key: Arc<ObjectKey>, object: Object) -> Self {
        Self {
            kind,
            key,
            version: object.metadata.resource_version,
            stored: None,
            whole: Mutex::new(Some(Whole::new(Arc::new(object)))),
            used: AtomicBool::new(false),
            missed: AtomicBool::new(false),
            renewed: AtomicBool::new(false),
            attachment: Mutex::new(None),
        }
    }

    /// An object that can be packed, with the text from which it was decoded.
    pub(super) fn of_store(self, json: StoredJson, woken: Arc<RecentlyDecoded>) -> Self {
        Self { stored: Some(Stored { json, woken }), ..self }
    }

    /// A value just below the objects of a kind, in one namespace or all, for range searches.
    pub(super) fn before_all(kind: GroupKind, namespace: Option<String>) -> Self {
        let key = ObjectKey { namespace, name: String::new() };
        Self::new(Arc::new(kind), Arc::new(key), Object::default())
    }

    pub(super) fn kind(&self) -> &GroupKind {
        &self.kind
    }

    pub(super) fn shared_kind(&self) -> &Arc<GroupKind> {
        &self.kind
    }

    pub(super) fn key(&self) -> &ObjectKey {
        &self.key
    }

    pub(super) fn shared_key(&self) -> &Arc<ObjectKey> {
        &self.key
    }

    /// The revision of its last change.
    pub(super) fn version(&self) -> Option<Revision> {
        self.version
    }

    /// The object, which stays decoded for a while.
    pub(super) fn object(self: &Arc<Self>) -> Arc<Object> {
        self.with_whole(|whole| Arc::clone(&whole.object))
    }

    /// The object for a single access, after which it need not stay decoded.
    pub(super) fn once(&self) -> Arc<Object> {
        self.excerpt(Excerpt::Whole)
    }

    /// The same for a caller that needs only some fields. If the object is decoded anyway, it has
    /// all of them.
    pub(super) fn excerpt(&self, wanted: Excerpt) -> Arc<Object> {
        self.if_decoded().unwrap_or_else(|| self.unpacked(wanted))
    }

    pub(super) fn if_decoded(&self) -> Option<Arc<Object>> {
        self.whole.lock().as_ref().map(|whole| Arc::clone(&whole.object))
    }

    pub(super) fn is_renewed(&self) -> bool {
        self.renewed.load(Ordering::Relaxed)
    }

    pub(super) fn mark_renewed(&self) {
        self.renewed.store(true, Ordering::Relaxed);
    }

    /// The object as a Rust type. The value is kept for the first type that is requested.
    pub(super) fn typed<K: Kind>(self: &Arc<Self>) -> Option<Typed<K>> {
        let own = TypeId::of::<K>();
        let (object, memo) = self.with_whole(|Whole { object, decoded }| {
            let erase = |value: Arc<K>| -> Arc<dyn Any + Send + Sync> { value };
            let decode = || Box::new((own, self.decode::<K>(object).map(erase)));
            let (of, memo) = &**decoded.get_or_insert_with(decode);
            let memo = (*of == own).then(|| memo.clone());
            (Arc::clone(object), memo)
        });
        let value = match memo {
            Some(memo) => memo?.downcast::<K>().ok()?,
            // Other types for the same kind work too, but are decoded each time.
            None => self.decode::<K>(&object)?,
        };
        Some(Typed { object, value })
    }

    /// Drops everything but the stored form, unless the object is in use.
    pub(super) fn pack(&self) -> Packing {
        if self.used.swap(false, Ordering::Relaxed) {
            return Packing::Used;
        }
        let mut whole = self.whole.lock();
        if whole.as_ref().is_some_and(|whole| Arc::strong_count(&whole.object) > 1) {
            return Packing::Held;
        }
        let unused = whole.take();
        // Unlock first: readers need not wait until all parts of the object are freed.
        drop(whole);
        drop(unused);
        Packing::Done
    }

    /// The same whoever uses it.
    pub(super) fn pack_now(&self) {
        *self.whole.lock() = None;
    }

    /// Passes the whole object to a function; decodes it first if it is packed.
    fn with_whole<T>(self: &Arc<Self>, f: impl FnOnce(&mut Whole) -> T) -> T {
        // Many threads read the same object at the same time, and most find the flag set already.
        if !self.used.load(Ordering::Relaxed) {
            self.used.store(true, Ordering::Relaxed);
        }
        let mut whole = self.whole.lock();
        if whole.is_none()
            && let Some(stored) = &self.stored
        {
            stored.woken.add(self, self.missed.swap(true, Ordering::Relaxed));
        }
        f(whole.get_or_insert_with(|| Whole::new(self.unpacked(Excerpt::Whole))))
    }

    /// The value and revision in the store; `None` if the object does not come from one.
    pub(super) fn stored(&self) -> Option<KeyValue> {
        Some(KeyValue {
            value: self.stored.as_ref()?.json.to_bytes(),
            mod_revision: self.version.unwrap_or_default(),
            ..KeyValue::default()
        })
    }

    pub(super) fn is_of(&self, kv: &KeyValue) -> bool {
        self.version == Some(kv.mod_revision)
            && self.stored.as_ref().is_some_and(|it| it.json.is(&kv.value))
    }

    fn unpacked(&self, wanted: Excerpt) -> Arc<Object> {
        let kv = self.stored().expect("only what has a stored form is packed");
        Arc::new(decode_excerpt(&kv, wanted).expect("it was decoded from this text before"))
    }

    fn decode<K: Kind>(&self, object: &Object) -> Option<Arc<K>> {
        match object.decode::<K>() {
            Ok(value) => Some(Arc::new(value)),
            Err(error) => {
                self.log_skipped(&error);
                None
            }
        }
    }

    fn log_skipped(&self, error: &dyn fmt::Display) {
        tracing::warn!(kind = %self.kind, key = %self.key, %error, "object skipped");
    }

    fn id(&self) -> (&GroupKind, &ObjectKey) {
        (&self.kind, &self.key)
    }
}

impl PartialEq for CachedObject {
    fn eq(&self, other: &Self) -> bool {
        self.id() == other.id()
    }
}

impl Eq for CachedObject {}

impl PartialOrd for CachedObject {
    fn partial_cmp(&self, other: &Self) -> Option<cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for CachedObject {
    fn cmp(&self, other: &Self) -> cmp::Ordering {
        // The objects of a kind share one `GroupKind`, and most groups have objects of one kind only.
        let same = Arc::ptr_eq(&self.kind, &other.kind);
        let kinds = if same { cmp::Ordering::Equal } else { self.kind.cmp(&other.kind) };
        kinds.then_with(|| self.key.cmp(&other.key))
    }
}

impl fmt::Debug for CachedObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.key)
    }
}
