//! The state as a command sees it.

use crate::encode;
use bytes::Bytes;
use quorate_types::Revision;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::{OnceCell, RefCell};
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
    /// Whether other writes may come between [`Source::revision`] and the command.
    fn revision_is_lower_bound(&self) -> bool {
        false
    }
    /// Notes that this release cannot decode something that an earlier one may have.
    fn report_unreadable(&self, _reason: &str) {}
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
    pub(crate) source: &'a dyn Source,
    prefix: &'a str,
    version: u32,
    writes: Writes,
    listed: RefCell<Listed>,
    /// The first value that could not be decoded or encoded.
    failure: OnceCell<(String, serde_json::Error)>,
}

/// What a command knows of the order of keys, so that it does not step over its own deletions again
/// in each call.
#[derive(Default)]
struct Listed {
    /// The keys that it has listed or written, and not deleted.
    keys: BTreeMap<String, Bytes>,
    /// For each prefix, how many stored keys were read, and the last one if there may be more.
    read: BTreeMap<String, (usize, Option<String>)>,
}

impl<'a, V: Serialize + DeserializeOwned> State<'a, V> {
    /// The active version of the machine at this command. It is lower than
    /// [`crate::StateMachine::VERSION`] while some member runs an earlier release.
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

    /// The first `limit` keys that begin with `prefix`, sorted. Later keys and deleted ones cost nothing.
    #[must_use]
    pub fn first(&self, prefix: &str, limit: usize) -> Vec<(String, V)> {
        let decode = |(key, json): (String, Bytes)| {
            let value = self.draft.check(&key, serde_json::from_slice(&json))?;
            Some((key, value))
        };
        self.draft.first(prefix, limit).into_iter().filter_map(decode).collect()
    }

    /// Writes a key. A value that would not be read back, such as `Some(f64::NAN)`, counts as one that cannot be encoded.
    pub fn put(&mut self, key: &str, value: &V) {
        if let Some(json) = self.draft.check(key, encode::value(self.draft.source, value)) {
            self.draft.write(key, Some(json.into()));
        }
    }

    /// Deletes a key, if it exists.
    pub fn delete(&mut self, key: &str) {
        self.draft.write(key, None);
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
        Self {
            source,
            prefix,
            version,
            writes: Writes::new(),
            listed: RefCell::default(),
            failure: OnceCell::new(),
        }
    }

    fn key(&self, key: &str) -> String {
        [self.prefix, key].concat()
    }

    fn get(&self, key: &str) -> Option<Bytes> {
        let key = self.key(key);
        self.writes.get(&key).cloned().unwrap_or_else(|| self.source.get(&key))
    }

    fn write(&mut self, key: &str, json: Option<Bytes>) {
        let (key, listed) = (self.key(key), &mut self.listed.get_mut().keys);
        match &json {
            Some(json) => listed.insert(key.clone(), json.clone()),
            None => listed.remove(&key),
        };
        self.writes.insert(key, json);
    }

    fn first(&self, prefix: &str, limit: usize) -> Vec<(String, Bytes)> {
        let (prefix, mut listed) = (self.key(prefix), self.listed.borrow_mut());
        loop {
            let mut needed = limit.max(1);
            if let Some((count, last)) = listed.read.get(&prefix) {
                let known = with_prefix(&listed.keys, &prefix)
                    .take_while(|(key, _)| last.as_ref().is_none_or(|last| *key <= last));
                let relative =
                    known.map(|(key, json)| (key[self.prefix.len()..].to_owned(), json.clone()));
                let found: Vec<_> = relative.take(limit).collect();
                if found.len() == limit || last.is_none() {
                    return found;
                }
                needed = limit.max(count.saturating_mul(2));
            }
            let stored = self.source.first(&prefix, needed);
            let last = stored.get(needed - 1).map(|(key, _)| key.clone());
            listed.read.insert(prefix.clone(), (needed, last));
            listed
                .keys
                .extend(stored.into_iter().filter(|(key, _)| !self.writes.contains_key(key)));
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::{Random, SeededRandom};
    use std::cell::Cell;

    /// Counts the keys that it lists.
    struct Counting(BTreeMap<String, Bytes>, Cell<usize>);

    fn first_of(
        keys: &BTreeMap<String, Bytes>,
        prefix: &str,
        limit: usize,
    ) -> Vec<(String, Bytes)> {
        with_prefix(keys, prefix)
            .take(limit)
            .map(|(key, json)| (key.clone(), json.clone()))
            .collect()
    }

    impl Source for Counting {
        fn get(&self, key: &str) -> Option<Bytes> {
            self.0.get(key).cloned()
        }

        fn first(&self, prefix: &str, limit: usize) -> Vec<(String, Bytes)> {
            let found = first_of(&self.0, prefix, limit);
            self.1.set(self.1.get() + found.len());
            found
        }

        fn revision(&self) -> Revision {
            Revision(1)
        }
    }

    fn even_numbers(count: usize) -> Counting {
        Counting(
            (0..count).map(|at| ((2 * at).to_string(), Bytes::from("0"))).collect(),
            Cell::new(0),
        )
    }

    #[test]
    fn draining_a_queue_reads_each_key_a_few_times() {
        let source = even_numbers(4000);
        let mut draft = Draft::new(&source, "", 0);
        while let Some((key, _)) = draft.first("", 1).pop() {
            draft.write(&key, None);
        }
        assert_eq!(draft.writes.len(), 4000);
        assert!(source.1.get() <= 3 * 4000, "{} keys were read", source.1.get());
    }

    #[test]
    fn lists_see_the_writes_of_their_command_as_a_map_does() {
        for seed in 0..200 {
            let (random, source) = (SeededRandom::new(seed), even_numbers(15));
            let below = |end: u64| usize::try_from(random.next_u64() % end).unwrap();
            let (mut draft, mut model) = (Draft::new(&source, "", 0), source.0.clone());
            for step in 0..60 {
                let (key, json) =
                    (below(30).to_string(), (below(3) == 0).then(|| Bytes::from(step.to_string())));
                draft.write(&key, json.clone());
                model.remove(&key);
                model.extend(json.map(|json| (key, json)));
                let (prefix, limit) = (["", "1", "2", "12"][below(4)], below(4));
                assert_eq!(
                    draft.first(prefix, limit),
                    first_of(&model, prefix, limit),
                    "seed {seed}"
                );
            }
        }
    }
}
