//! The keys of a table or a timer, and the stored record of their shape.
//!
//! Invariant: no key is read or written with a type that differs from the record. A record is replaced by one that differs only
//! while there is no key, and in the same revision in which the first new one is written.

use crate::Table;
use crate::draft::Draft;
use crate::keys::Keys;
use crate::source::Source;
use crate::span::{Direction, Span, prefixed};
use crate::wire::Outcome;
use bytes::Bytes;
use quorate_codec::Key;
use quorate_codec::shape::{KeyType, SAMPLE_KEYS};
use quorate_store::{Consistency, Error as StoreError, Op, OpResponse, RangeRequest, Store, Txn};

pub(crate) struct Keyed {
    pub(crate) name: &'static str,
    role: Role,
    /// The key of the record.
    pub(crate) record: Bytes,
    prefix: Bytes,
    key_type: KeyType,
}

#[derive(Clone, Copy)]
enum Role {
    Table,
    Timer,
}

/// What a command is about to do with the keys.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// Removing a key counts as this.
    Read,
    Insert,
}

/// Whether this release's type fits the stored keys.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Fit {
    Fits,
    /// There is no key, and another type may write the first.
    Open,
    /// With the difference and its remedy.
    Differs(String),
}

impl Keyed {
    /// `None` for the map, whose keys are always strings.
    pub(crate) fn table<K: Key, V>(keys: &Keys, table: Table<K, V>) -> Option<Self> {
        let name = table.name();
        (!table.is_map()).then(|| Self {
            name,
            role: Role::Table,
            record: keys.table_shape(name),
            prefix: keys.table(name),
            key_type: KeyType::of::<K>(),
        })
    }

    pub(super) fn timer<K: Key>(keys: &Keys, name: &'static str) -> Self {
        Self {
            name,
            role: Role::Timer,
            record: keys.timer_shape(name),
            prefix: keys.deadlines(name),
            key_type: KeyType::of::<K>(),
        }
    }

    /// Checks the type for a command, and brings the record up to date. Returns whether the answer holds for the rest of it.
    pub(crate) fn check(&self, draft: &Draft<'_>, access: Access) -> Result<bool, Outcome> {
        let overlay = &draft.overlay;
        let record = overlay.get(&self.record);
        if record.as_ref().is_some_and(|record| self.key_type.is_current(record)) {
            return Ok(true);
        }
        let sample: Vec<_> = sample(overlay, &self.span()).map(|(key, _)| key).collect();
        if sample.is_empty() && access == Access::Read {
            return Ok(false);
        }
        let admitted = self.admit(record.as_deref(), &sample).map_err(Outcome::refused)?;
        if record.as_deref() != Some(admitted.as_bytes()) {
            overlay.write(self.record.clone(), Some(admitted.into()));
            draft.accessed.forget_types(self.name);
        }
        Ok(true)
    }

    /// Checks the type outside of commands, mostly with one request.
    pub(crate) async fn read_fit(
        &self,
        store: &dyn Store,
        consistency: Consistency,
    ) -> Result<Fit, StoreError> {
        let end =
            |direction: Direction| direction.request(&self.span()).limit(SAMPLE_KEYS).keys_only();
        let requests = [RangeRequest::key(self.record.clone()), end(Direction::Ascending)];
        let reads = requests.map(|request| Op::Range(RangeRequest { consistency, ..request }));
        let responses = match store.txn(Txn::ops(reads)).await {
            Ok(done) => done.responses,
            // A record that cannot be decrypted must not keep anybody from the rows that can.
            Err(StoreError::Invalid { .. }) => return Ok(Fit::Open),
            Err(error) => return Err(error),
        };
        let [OpResponse::Range(record), OpResponse::Range(first)] = &responses[..] else {
            return Ok(Fit::Open);
        };
        let record = record.kvs.first().map(|kv| &kv.value[..]);
        if record.is_some_and(|record| self.key_type.is_current(record)) {
            return Ok(Fit::Fits);
        }
        let mut sample: Vec<_> = first.kvs.iter().map(|kv| kv.key.clone()).collect();
        if sample.is_empty() {
            return Ok(Fit::Open);
        }
        if first.more {
            let last = store.range(RangeRequest { consistency, ..end(Direction::Descending) });
            sample.extend(last.await?.kvs.into_iter().map(|kv| kv.key));
        }
        Ok(self.admit(record, &sample).map_or_else(Fit::Differs, |_| Fit::Fits))
    }

    /// Whether a record is the one that this release would write.
    pub(crate) fn is_current(&self, record: &[u8]) -> bool {
        self.key_type.is_current(record)
    }

    /// Why this release would misread keys with this record, if so.
    pub(crate) fn difference(&self, record: &[u8]) -> Option<String> {
        self.key_type.difference(record).map(|difference| self.explain(&difference))
    }

    fn admit(&self, record: Option<&[u8]>, sample: &[Bytes]) -> Result<String, String> {
        let sample: Vec<_> = sample.iter().map(|key| &key[self.prefix.len()..]).collect();
        self.key_type.admit(record, &sample).map_err(|difference| self.explain(&difference))
    }

    fn explain(&self, difference: &str) -> String {
        let name = self.name;
        match self.role {
            Role::Table => format!(
                "the keys of the table {name:?} have another type: {difference}. Keep the former \
                 type for this table, and move its rows to one with a new name in a `Migration`"
            ),
            Role::Timer => format!(
                "the keys of the timer {name:?} have another type: {difference}. Keep this timer \
                 with the former type until its deadlines have passed, and declare one with a new name"
            ),
        }
    }

    fn span(&self) -> Span {
        prefixed(self.prefix.clone())
    }
}

/// Some keys from each end of a span, with their values.
pub(super) fn sample(
    source: &dyn Source,
    span: &Span,
) -> impl Iterator<Item = (Bytes, Bytes)> + use<> {
    let mut found = source.scan(span, Direction::Ascending, SAMPLE_KEYS);
    if found.len() == SAMPLE_KEYS {
        found.extend(source.scan(span, Direction::Descending, SAMPLE_KEYS));
    }
    found.into_iter()
}
