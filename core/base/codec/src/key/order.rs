//! Finds out how the bytes of a type's keys relate to its `Ord`.
//!
//! Serde does not show `Ord`, so only the standard library's types are known by name. Any other is tested with
//! [made-up keys](super::samples) at its first use, and from then on with the real keys that pass through here.
//!
//! Invariant: a type counts as [`Order::Ambiguous`], which assumes nothing, while there are too few samples of it, and for
//! good once a real key has contradicted them.

use super::samples::{self, Sample};
use super::{Key, to_vec};
use serde_json::Value;
use std::any::{Any, TypeId, type_name};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, OnceLock, RwLock};

/// How many real keys are kept to compare later ones with.
const MAX_REAL_KEYS: usize = 256;
const MAX_OBSERVED_READS: usize = 16_384;
/// How many real keys are tried as patterns for a type that accepts too few made-up ones.
const MAX_PATTERNS: usize = 12;
const UNPOISONED: &str = "the application's code does not run under this lock";

/// The types whose keys sort as their bytes, if their parameters do.
const SORTED_TYPES: &str = "u8 u16 u32 u64 u128 usize i8 i16 i32 i64 i128 isize bool char str \
    alloc::string::String alloc::vec::Vec alloc::boxed::Box alloc::sync::Arc core::option::Option \
    core::time::Duration std::time::SystemTime quorate_codec::key::Descending";

/// How the bytes of a type's keys relate to its `Ord`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// They sort as the keys do.
    Sorted,
    /// They sort differently, but equal keys have the same bytes.
    Unsorted,
    /// Equal keys may have different bytes.
    Ambiguous,
}

/// What this process knows of a type.
struct Profile<K> {
    is_known_by_name: bool,
    /// What the samples have shown; unset while there are too few.
    tested: OnceLock<Order>,
    is_contradicted: AtomicBool,
    reads: AtomicUsize,
    /// Sorted by their bytes. Empty unless the type is tested as [`Order::Sorted`].
    samples: RwLock<Samples<K>>,
    /// Real keys, by the places of their strings.
    patterns: Mutex<BTreeMap<BTreeSet<String>, Value>>,
}

struct Samples<K> {
    keys: Vec<Sample<K>>,
    real: usize,
}

type Profiles = BTreeMap<TypeId, &'static (dyn Any + Send + Sync)>;

static PROFILES: Mutex<Profiles> = Mutex::new(BTreeMap::new());
static WARNED: Mutex<BTreeSet<(TypeId, Vec<u8>)>> = Mutex::new(BTreeSet::new());

thread_local! {
    /// Spares each lookup the lock of [`PROFILES`].
    static CACHE: RefCell<Profiles> = const { RefCell::new(BTreeMap::new()) };
}

impl Order {
    /// The order of a type.
    #[must_use]
    pub fn of<K: Key>() -> Self {
        Profile::<K>::get().map_or(Self::Sorted, Profile::order)
    }

    /// The order of a type, after it has been tested with a key that is looked up.
    #[must_use]
    pub fn with<K: Key>(key: &(impl ToOwned<Owned = K> + ?Sized)) -> Self {
        let Some(profile) = Profile::<K>::get() else { return Self::Sorted };
        let key = key.to_owned();
        if let Ok(bytes) = to_vec(&key) {
            profile.observe(&key, &bytes);
        }
        profile.order()
    }

    /// Tests a type with a key that is written.
    pub fn observe<K: Key>(key: &K, bytes: &[u8]) {
        if let Some(profile) = Profile::get() {
            profile.observe(key, bytes);
        }
    }

    /// Tests a type with a key that is read, if it is among the first. To test all would slow down scans.
    pub fn observe_read<K: Key>(key: &K, bytes: &[u8]) {
        if let Some(profile) = Profile::get()
            && profile.reads.load(Relaxed) < MAX_OBSERVED_READS
        {
            profile.reads.fetch_add(1, Relaxed);
            profile.observe(key, bytes);
        }
    }

    /// Warns once for each prefix of the store that the keys below it take a scan, if they do.
    ///
    /// # Panics
    /// Never: its lock cannot be poisoned.
    pub fn warn<K: Key>(prefix: &[u8]) {
        let slow = match Self::of::<K>() {
            Self::Sorted => return,
            Self::Unsorted => "each range",
            Self::Ambiguous => "each range, and each search for a key that is not stored as it is,",
        };
        if WARNED.lock().expect(UNPOISONED).insert((TypeId::of::<K>(), prefix.to_vec())) {
            tracing::warn!(
                "the keys below {} are of the type `{}`, whose stored form is not known to sort as \
                 its `Ord`, so {slow} reads all of them. To make that fast, wrap times and decimals \
                 in `Sortable`, and use integers, strings or tuples in place of other types; then \
                 rename the index, or move the rows to a new table",
                prefix.escape_ascii(),
                type_name::<K>(),
            );
        }
    }
}

impl<K: Key> Profile<K> {
    /// `None` if the type is known to be sorted.
    fn get() -> Option<&'static Self> {
        let id = TypeId::of::<K>();
        // The compiler decides this, so the most common keys cost nothing.
        if id == TypeId::of::<u64>() || id == TypeId::of::<String>() {
            return None;
        }
        let profile = CACHE.with_borrow(|cache| cache.get(&id).copied()).unwrap_or_else(|| {
            let profile = Self::shared();
            CACHE.with_borrow_mut(|cache| cache.insert(id, profile));
            profile
        });
        profile.downcast_ref::<Self>().filter(|profile| !profile.is_known_by_name)
    }

    #[cold]
    fn shared() -> &'static (dyn Any + Send + Sync) {
        let id = TypeId::of::<K>();
        if let Some(profile) = PROFILES.lock().expect(UNPOISONED).get(&id) {
            return *profile;
        }
        let profile = Self {
            is_known_by_name: is_sorted_by_name(type_name::<K>()),
            tested: OnceLock::new(),
            is_contradicted: AtomicBool::new(false),
            reads: AtomicUsize::new(0),
            samples: RwLock::new(Samples { keys: Vec::new(), real: 0 }),
            patterns: Mutex::default(),
        };
        if !profile.is_known_by_name {
            profile.test(&[]);
        }
        let mut profiles = PROFILES.lock().expect(UNPOISONED);
        *profiles.entry(id).or_insert_with(|| Box::leak(Box::new(profile)))
    }

    fn order(&self) -> Order {
        match self.tested.get() {
            Some(order) if !self.is_contradicted.load(Relaxed) => *order,
            _ => Order::Ambiguous,
        }
    }

    /// A type that panics at a made-up key has code written by hand, of which nothing is assumed.
    fn test(&self, patterns: &[Value]) {
        let test = || {
            let keys = samples::of::<K>(patterns)?;
            Some((order_of(&keys), keys))
        };
        let outcome = catch_unwind(AssertUnwindSafe(test));
        let Some((order, keys)) = outcome.unwrap_or(Some((Order::Ambiguous, Vec::new()))) else {
            return;
        };
        if order == Order::Sorted {
            self.samples.write().expect(UNPOISONED).keys = keys;
        }
        self.tested.get_or_init(|| order);
    }

    fn observe(&self, key: &K, bytes: &[u8]) {
        if self.tested.get().is_none()
            && let Some(patterns) = self.add_pattern(key)
        {
            self.test(&patterns);
        }
        if self.order() != Order::Sorted {
            return;
        }
        let samples = self.samples.read().expect(UNPOISONED);
        let Err(at) = samples.position(bytes) else { return };
        let follows = samples.keys[..at].last().is_none_or(|before| before.key.cmp(key).is_lt());
        let precedes = samples.keys.get(at).is_none_or(|after| key.cmp(&after.key).is_lt());
        let has_room = samples.real < MAX_REAL_KEYS;
        drop(samples);
        if !follows || !precedes {
            self.is_contradicted.store(true, Relaxed);
        } else if has_room {
            let sample = Sample { bytes: bytes.to_vec(), key: key.clone() };
            let mut samples = self.samples.write().expect(UNPOISONED);
            if let Err(at) = samples.position(bytes) {
                samples.keys.insert(at, sample);
                samples.real += 1;
            }
        }
    }

    /// Returns all patterns, if the key is a new one: it has strings in other places than those before it.
    fn add_pattern(&self, key: &K) -> Option<Vec<Value>> {
        let pattern = serde_json::to_value(key).ok()?;
        let places = string_places(&pattern);
        let mut patterns = self.patterns.lock().expect(UNPOISONED);
        if patterns.len() == MAX_PATTERNS || patterns.contains_key(&places) {
            return None;
        }
        patterns.insert(places, pattern);
        Some(patterns.values().cloned().collect())
    }
}

impl<K> Samples<K> {
    fn position(&self, bytes: &[u8]) -> Result<usize, usize> {
        self.keys.binary_search_by(|sample| sample.bytes[..].cmp(bytes))
    }
}

/// The samples are sorted by their bytes, of which no two are the same.
fn order_of<K: Key>(samples: &[Sample<K>]) -> Order {
    let mut keys: Vec<&K> = samples.iter().map(|sample| &sample.key).collect();
    let ascends = |keys: &[&K]| keys.is_sorted_by(|a, b| a.cmp(b).is_lt());
    if ascends(&keys) {
        return Order::Sorted;
    }
    // `sort` would ask `PartialOrd`, which may differ.
    keys.sort_by(Ord::cmp);
    if ascends(&keys) { Order::Unsorted } else { Order::Ambiguous }
}

/// The paths to the strings in a value.
fn string_places(value: &Value) -> BTreeSet<String> {
    let below = |name: &str, value| {
        Vec::from_iter(string_places(value).iter().map(|path| format!("{name}/{path}")))
    };
    match value {
        Value::String(_) => BTreeSet::from([String::new()]),
        Value::Array(items) => {
            items.iter().enumerate().flat_map(|(at, item)| below(&at.to_string(), item)).collect()
        }
        Value::Object(fields) => fields.iter().flat_map(|(name, it)| below(name, it)).collect(),
        _ => BTreeSet::new(),
    }
}

fn is_sorted_by_name(name: &str) -> bool {
    let mut paths = name.split(['<', '>', '(', ')', '[', ']', ',', ';', ' ']);
    // What has only digits is the length of an array.
    paths.all(|path| {
        path.bytes().all(|byte| byte.is_ascii_digit())
            || SORTED_TYPES.split_whitespace().any(|known| known == path)
    })
}

#[cfg(test)]
mod tests;
