//! Which indexes the stored state has, and how far their builds and the migrations have come.
//!
//! Invariant: a command reconciles the catalog with its own release before it writes a row. So a
//! release that does not know an index marks it as dropped in the same revision in which the index
//! would first miss a write.

use super::index_check::IndexCheck;
use super::{Declared, DeclaredIndex, DeclaredMigration};
use crate::draft::Draft;
use crate::span::{Direction, Span, successor};
use crate::tables::Keyspace;
use crate::wire::{Kind, Outcome};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::RangeBounds;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Catalog {
    /// By [`DeclaredIndex::path`].
    pub(crate) indexes: BTreeMap<String, IndexRecord>,
    pub(crate) migrations: BTreeMap<String, Phase>,
    /// The indexes that were built again for another type of key. Their records have `unique` inverted, which is how
    /// release 0.5 stores and reads them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) reshaped: BTreeSet<String>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct IndexRecord {
    pub(super) unique: bool,
    pub(crate) phase: Phase,
    /// Of the index keys. A catalog that release 0.4.0 has written lacks it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) shape: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) check: Option<IndexCheck>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    Running(Progress),
    Done,
    /// The entries of an index are being deleted.
    Dropping,
}

/// The rows that a build or a migration has yet to visit. The end is fixed at the start, so that
/// appended rows cannot keep it from finishing.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) start: Vec<u8>,
    pub(crate) end: Vec<u8>,
    pub(crate) obstacle: Option<Obstacle>,
}

/// Why the next row cannot be visited.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Obstacle {
    pub(crate) reason: String,
    /// A write to one of these rows makes the leader try again.
    pub(crate) rows: Vec<Vec<u8>>,
}

impl Catalog {
    pub(crate) fn decode(stored: Option<&[u8]>) -> Result<Self, Outcome> {
        let decoded = stored.map_or_else(|| Ok(Self::default()), quorate_codec::from_slice);
        decoded.map_err(|error| Outcome::refused(format!("its stored schema is invalid: {error}")))
    }

    pub(crate) fn encode(&self) -> Bytes {
        quorate_codec::to_vec(self).expect("a catalog has only strings, bytes and flags").into()
    }

    /// Begins the builds, drops and migrations that the draft's release calls for. Returns whether
    /// there were any.
    pub(crate) fn reconcile(&mut self, draft: &Draft<'_>) -> bool {
        let schema = &draft.machine.schema;
        let mut has_changed = false;
        for (path, record) in &mut self.indexes {
            let is_unique = record.unique != self.reshaped.contains(path);
            let is_wanted = schema
                .indexes_at(draft.version)
                .any(|index| index.path == *path && index.is_unique == is_unique);
            if !is_wanted && record.phase != Phase::Dropping {
                record.phase = Phase::Dropping;
                has_changed = true;
            }
        }
        for index in schema.indexes_at(draft.version) {
            has_changed |= self.reshape(draft, index);
            has_changed |= self.review(draft, index);
            if !self.indexes.contains_key(&index.path) {
                let mut record = IndexRecord {
                    unique: index.is_unique != self.reshaped.contains(&index.path),
                    phase: Phase::begin(draft, &index.rows),
                    shape: index.key_type.admit_checked(None).ok(),
                    check: None,
                };
                record.begin_check(draft, index);
                self.indexes.insert(index.path.clone(), record);
                has_changed = true;
            }
        }
        for migration in schema.migrations_at(draft.version) {
            if !self.migrations.contains_key(migration.name) {
                self.migrations.insert(migration.name.into(), Phase::begin(draft, &migration.rows));
                has_changed = true;
            }
            if self.migrations[migration.name] != Phase::Done {
                break;
            }
        }
        has_changed
    }

    pub(crate) fn phase(&self, index: &DeclaredIndex) -> Option<&Phase> {
        let record = self.indexes.get(&index.path)?;
        let is_unique = record.unique != self.reshaped.contains(&index.path);
        (is_unique == index.is_unique).then_some(&record.phase)
    }

    /// Whether an index has the entries of the row with this key.
    pub(crate) fn covers(&self, index: &DeclaredIndex, key: &[u8]) -> bool {
        match self.phase(index) {
            Some(Phase::Done) => true,
            Some(Phase::Running(progress)) => key < &progress.start[..] || key >= &progress.end[..],
            Some(Phase::Dropping) | None => false,
        }
    }

    /// Fails unless an index is complete.
    pub(crate) fn check_index(&self, index: &DeclaredIndex, version: u32) -> Result<(), Outcome> {
        if !index.versions.contains(&version) {
            let reason = format!("{} does not exist at the active version, {version}", index.id);
            return Err(Outcome::new(Kind::NotReady, reason));
        }
        let shape = self.indexes.get(&index.path).and_then(|record| record.shape.as_ref());
        if let Some(difference) = shape.and_then(|it| index.key_type.difference(it.as_bytes())) {
            let reason = format!(
                "{} is built again while this release leads, because its keys have another type: \
                 {difference}",
                index.id
            );
            return Err(Outcome::new(Kind::NotReady, reason));
        }
        self.check_function(index)?;
        check(self.phase(index), format_args!("the build of {}", index.id))
    }

    /// Fails unless a migration has finished.
    pub(crate) fn check_migration(&self, migration: &DeclaredMigration) -> Result<(), Outcome> {
        let name = migration.name;
        check(self.migrations.get(name), format_args!("the migration {name:?}"))
    }

    /// Fails while commands and queries have to wait for a migration. The failure names the one
    /// that runs, which may be an earlier, online one.
    pub(crate) fn check_blocking_migrations(
        &self,
        schema: &Declared,
        version: u32,
    ) -> Result<(), Outcome> {
        let mut blocking = schema.migrations_at(version).filter(|migration| !migration.is_online);
        if blocking.all(|migration| self.check_migration(migration).is_ok()) {
            return Ok(());
        }
        schema.migrations_at(version).try_for_each(|migration| self.check_migration(migration))
    }

    /// Fails unless all migrations and builds of a version have finished.
    pub(crate) fn check_all(&self, schema: &Declared, version: u32) -> Result<(), Outcome> {
        schema.migrations_at(version).try_for_each(|migration| self.check_migration(migration))?;
        schema.indexes_at(version).try_for_each(|index| self.check_index(index, version))
    }

    /// Describes the migrations and builds of a version that have not finished. An index without a shape may yet be built again.
    pub(crate) fn due(&self, schema: &Declared, version: u32) -> Vec<String> {
        let migrations = schema
            .migrations_at(version)
            .filter(|migration| self.check_migration(migration).is_err())
            .map(|migration| format!("the migration {:?}", migration.name));
        let is_settled = |index: &DeclaredIndex| {
            self.check_index(index, version).is_ok() && self.indexes[&index.path].shape.is_some()
        };
        let indexes = schema.indexes_at(version).filter(|index| !is_settled(index));
        migrations.chain(indexes.map(|index| index.id.to_string())).collect()
    }

    /// Whether a build or a migration cannot get past the row with this key.
    pub(crate) fn is_stuck_at(&self, key: &[u8]) -> bool {
        let builds = self.indexes.values().map(|record| &record.phase);
        builds
            .chain(self.migrations.values())
            .any(|phase| matches!(phase, Phase::Running(progress) if progress.is_stuck_at(key)))
    }

    pub(crate) fn resume_at(&mut self, key: &[u8]) {
        let builds = self.indexes.values_mut().map(|record| &mut record.phase);
        for phase in builds.chain(self.migrations.values_mut()) {
            if let Phase::Running(progress) = phase
                && progress.is_stuck_at(key)
            {
                progress.obstacle = None;
            }
        }
    }
}

impl Phase {
    fn begin(draft: &Draft<'_>, rows: &Keyspace) -> Self {
        match draft.overlay.range(rows.all()).advance(Direction::Descending) {
            Some((last, _)) => Self::Running(Progress {
                start: rows.prefix.to_vec(),
                end: successor(&last).into(),
                obstacle: None,
            }),
            None => Self::Done,
        }
    }
}

impl Progress {
    pub(crate) fn remaining(&self) -> Span {
        self.start.clone().into()..self.end.clone().into()
    }

    fn is_stuck_at(&self, key: &[u8]) -> bool {
        self.obstacle.iter().flat_map(|obstacle| &obstacle.rows).any(|row| row == key)
    }
}

fn check(phase: Option<&Phase>, task: impl Display) -> Result<(), Outcome> {
    match phase {
        Some(Phase::Done) => Ok(()),
        Some(Phase::Running(Progress { obstacle: Some(obstacle), .. })) => {
            Err(Outcome::new(Kind::Stuck, obstacle.reason.clone()))
        }
        _ => Err(Outcome::new(Kind::NotReady, format!("{task} has not finished"))),
    }
}
