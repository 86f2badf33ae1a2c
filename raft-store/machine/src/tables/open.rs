//! The write of one row by a client, and how the leader applies it to an open table.
//!
//! Invariant: a row is stored as its sender has encoded it, so a leader of an earlier release drops
//! none of its fields.

use crate::apply::{Effects, Registered};
use crate::draft::Draft;
use crate::source::{Source, Writes};
use crate::wire::{Kind, Outcome};
use crate::{State, Table};
use quorate_codec::Key;
use quorate_codec::unknown_fields::missing_names;
use ring::digest::{SHA256, digest};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The body of a command in [`crate::wire::Mode::Row`].
///
/// Its response is a byte that is 1 if there was a row. If the condition does not hold, it is
/// rejected with the stored row, or with no bytes if there is none.
#[derive(Serialize, Deserialize)]
pub(crate) struct RowWrite {
    pub(crate) table: String,
    /// Encoded as a value, with the names of its fields and variants.
    pub(crate) key: Vec<u8>,
    pub(crate) condition: Condition,
    /// `None` removes the row.
    pub(crate) row: Option<Vec<u8>>,
}

/// What has to be stored under the key.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Condition {
    Any,
    Absent,
    /// A row with this SHA-256.
    Digest(Vec<u8>),
    /// No row, or one that the new row lacks no field of, but for fields with these names. It needs cluster version 7.
    Dropping(BTreeSet<String>),
}

impl Condition {
    fn holds(&self, stored: Option<&[u8]>, new: Option<&[u8]>) -> bool {
        match self {
            Self::Any => true,
            Self::Dropping(names) => stored
                .zip(new)
                .is_none_or(|(stored, new)| missing_names(stored, new).is_subset(names)),
            exact => *exact == Self::of(stored),
        }
    }

    /// The condition that exactly this is stored.
    pub(crate) fn of(stored: Option<&[u8]>) -> Self {
        stored.map_or(Self::Absent, |row| Self::Digest(digest(&SHA256, row).as_ref().to_vec()))
    }
}

/// A table that clients may write, without its types.
pub(crate) struct OpenTable {
    name: &'static str,
    write: Box<Write>,
}

type Write = dyn Fn(&Draft<'_>, RowWrite) -> serde_json::Result<Outcome> + Send + Sync;

impl OpenTable {
    pub(crate) fn new<K: Key, V: Serialize + DeserializeOwned + 'static>(
        table: Table<K, V>,
    ) -> Self {
        Self {
            name: table.name(),
            write: Box::new(move |draft, write| write.apply_to(draft, table)),
        }
    }

    pub(crate) fn find<'a>(machine: &'a Registered, name: &str) -> Option<&'a Self> {
        machine.schema.open_tables.iter().find(|table| table.name == name)
    }
}

impl RowWrite {
    /// Decodes and applies one; fails if it cannot be decoded.
    pub(crate) fn apply(draft: Draft<'_>, body: &[u8]) -> serde_json::Result<Effects> {
        let write: Self =
            quorate_codec::from_slice(body).map_err(quorate_codec::Error::into_serde)?;
        let outcome = if let Err(outcome) = draft.check_blocking_migrations() {
            outcome
        } else if let Some(table) = OpenTable::find(draft.machine, &write.table) {
            (table.write)(&draft, write)?
        } else {
            let reason = format!("the leader's release has not opened the table {:?}", write.table);
            Outcome::new(Kind::NotReady, reason)
        };
        Ok(match draft.finish() {
            Ok(writes) if outcome.kind() == Kind::Response => Effects { outcome, writes },
            Ok(_) => Effects { outcome, writes: Writes::new() },
            Err(outcome) => Effects { outcome, writes: Writes::new() },
        })
    }

    fn apply_to<K: Key, V: Serialize + DeserializeOwned>(
        self,
        draft: &Draft<'_>,
        table: Table<K, V>,
    ) -> serde_json::Result<Outcome> {
        let key: K =
            quorate_codec::from_slice(&self.key).map_err(quorate_codec::Error::into_serde)?;
        let rows = State::<()>::new(draft).table(table);
        let stored = rows.locate(&key).and_then(|key| draft.overlay.get(&key));
        if !self.condition.holds(stored.as_deref(), self.row.as_deref()) {
            return Ok(Outcome::new(Kind::Rejection, stored.unwrap_or_default()));
        }
        if let Some(row) = self.row {
            let decoded = table.decode(&row)?;
            if table.is_map() {
                // The map chooses its encoding on the leader.
                rows.insert(&key, &decoded);
            } else {
                // With any other condition, the sender has checked the stored row by its own type.
                rows.insert_encoded(&key, row.into(), self.condition == Condition::Any);
            }
        } else {
            rows.delete(&key);
        }
        Ok(Outcome::new(Kind::Response, [u8::from(stored.is_some())]))
    }
}
