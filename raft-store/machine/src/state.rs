//! The state as a command sees it.

use bytes::Bytes;
use quorate_types::Revision;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::ops::Bound;

/// The changes of a command, by key in the store; `None` deletes.
pub(crate) type Writes = BTreeMap<String, Option<Bytes>>;

/// The keys of the store just before a command. If a read fails it returns nothing, and whoever
/// made the source discards the command's effects.
pub(crate) trait Source {
    fn get(&self, key: &str) -> Option<Bytes>;
    /// The first keys with a prefix.
    fn first(&self, prefix: &str, limit: usize) -> Vec<(String, Bytes)>;
    fn revision(&self) -> Revision;
}

/// The state of a machine during a command: a sorted map from strings to values.
///
/// Reads see the command's own writes. The writes take effect together, at one revision, if the
/// command returns a response.
///
/// No method fails. If a value cannot be decoded or encoded, it is left out, and the command is
/// refused with an error that names the key, whatever it returns.
pub struct State<'a, V> {
    draft: Draft<'a>,
    value: PhantomData<fn(V) -> V>,
}

/// A [`State`] without its type.
pub(crate) struct Draft<'a> {
    source: &'a dyn Source,
    prefix: &'a str,
    version: u32,
    writes: Writes,
    /// The first value that could not be decoded or encoded.
    failure: OnceCell<(String, serde_json::Error)>,
}

impl<'a, V: Serialize + DeserializeOwned> State<'a, V> {
    /// The active version of the machine at this command. It rises at the same command on all
    /// members, and is lower than [`crate::StateMachine::VERSION`] during an upgrade and while the
    /// commands from before the upgrade are replayed.
    #[must_use]
    pub fn version(&self) -> u32 {
        self.draft.version
    }

    /// The value of a key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<V> {
        let json = self.draft.get(key)?;
        self.draft.check(key, serde_json::from_slice(&json))
    }

    /// All keys that begin with `prefix`, sorted.
    #[must_use]
    pub fn list(&self, prefix: &str) -> Vec<(String, V)> {
        self.first(prefix, usize::MAX)
    }

    /// The first `limit` keys that begin with `prefix`, sorted. The others are not read.
    #[must_use]
    pub fn first(&self, prefix: &str, limit: usize) -> Vec<(String, V)> {
        let decode = |(key, json): (String, Bytes)| {
            let value = self.draft.check(&key, serde_json::from_slice(&json))?;
            Some((key, value))
        };
        self.draft.first(prefix, limit).into_iter().filter_map(decode).collect()
    }

    /// Writes a key.
    pub fn put(&mut self, key: &str, value: &V) {
        if let Some(json) = self.draft.check(key, serde_json::to_vec(value)) {
            self.draft.writes.insert(self.draft.key(key), Some(json.into()));
        }
    }

    /// Deletes a key, if it exists.
    pub fn delete(&mut self, key: &str) {
        self.draft.writes.insert(self.draft.key(key), None);
    }

    pub(crate) fn new(draft: Draft<'a>) -> Self {
        Self { draft, value: PhantomData }
    }

    /// The writes, or the key whose value could not be decoded or encoded.
    pub(crate) fn finish(self) -> Result<Writes, (String, serde_json::Error)> {
        self.draft.failure.into_inner().map_or(Ok(self.draft.writes), Err)
    }
}

impl<V> fmt::Debug for State<'_, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State").field("version", &self.draft.version).finish_non_exhaustive()
    }
}

impl<'a> Draft<'a> {
    pub(crate) fn new(source: &'a dyn Source, prefix: &'a str, version: u32) -> Self {
        Self { source, prefix, version, writes: Writes::new(), failure: OnceCell::new() }
    }

    fn key(&self, key: &str) -> String {
        [self.prefix, key].concat()
    }

    fn get(&self, key: &str) -> Option<Bytes> {
        let key = self.key(key);
        self.writes.get(&key).cloned().unwrap_or_else(|| self.source.get(&key))
    }

    fn first(&self, prefix: &str, limit: usize) -> Vec<(String, Bytes)> {
        let prefix = self.key(prefix);
        let own = || with_prefix(&self.writes, &prefix);
        // Each deletion may hide one of the stored keys.
        let needed = limit.saturating_add(own().filter(|(_, json)| json.is_none()).count());
        let mut found = BTreeMap::from_iter(self.source.first(&prefix, needed));
        for (key, json) in own() {
            match json {
                Some(json) => found.insert(key.clone(), json.clone()),
                None => found.remove(key),
            };
        }
        let relative = |(mut key, json): (String, _)| (key.split_off(self.prefix.len()), json);
        found.into_iter().take(limit).map(relative).collect()
    }

    fn check<T>(&self, key: &str, coded: serde_json::Result<T>) -> Option<T> {
        coded.map_err(|error| self.failure.get_or_init(|| (self.key(key), error))).ok()
    }
}

/// The entries of a map whose keys begin with a prefix.
pub(crate) fn with_prefix<'m, T>(
    map: &'m BTreeMap<String, T>,
    prefix: &'m str,
) -> impl Iterator<Item = (&'m String, &'m T)> {
    let from = map.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
    from.take_while(move |(key, _)| key.starts_with(prefix))
}
