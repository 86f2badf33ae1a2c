//! Finds out whether this build's function for an index gives the entries that are stored.
//!
//! A process compares all rows with all entries at one revision, unless the catalog lists its build. A build that takes over as
//! the leader compares them once more in the background, because another build has written rows since.
//!
//! Invariants: a build neither reads an index nor writes its table before it is known to agree. A leader that disagrees builds
//! the index again, unless another build has done that since this process began, so two leaders never do it in turn.
//! The process is then *superseded*, and leaves the lead to others.

use super::catalog::IndexRecord;
use super::{Catalog, DeclaredIndex, Phase, build_id};
use crate::apply::{Registered, guard};
use crate::draft::Draft;
use crate::note::Note;
use crate::pages::Pages;
use crate::readiness::SchemaStatus;
use crate::source::Source;
use crate::tables::StoredRow;
use crate::wire::{Kind, Outcome};
use crate::{Error, Proposer, cluster_version};
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use quorate_store::{Consistency, Error as StoreError, Store};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::OnceLock;
use tokio::sync::Notify;

/// The most builds that the catalog lists for an index, besides the one that has built it.
const MAX_BUILDS: usize = 16;

/// What the catalog records about the builds that use an index, from cluster version 7 on.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct IndexCheck {
    /// A revision from when the index was begun; 0 if that was before cluster version 7.
    generation: i64,
    /// The build that has begun the index.
    builder: Option<u64>,
    /// The other builds that agree with it.
    builds: Vec<u64>,
    /// The build of the latest leader that agrees.
    writer: u64,
    /// Whether that build has yet to check the rows that its predecessor has written.
    is_audit_due: bool,
}

/// What this process has found out about an index.
pub(super) struct Verdicts {
    function: usize,
    build: OnceLock<u64>,
    first_generation: OnceLock<i64>,
    latest: Mutex<Option<Verdict>>,
    /// Held during a comparison.
    comparing: tokio::sync::Mutex<()>,
    /// Notified when the process is superseded.
    superseded: Notify,
}

struct Verdict {
    generation: i64,
    /// Before cluster version 7, only this shows that the index was built again.
    shape: Option<String>,
    agrees: bool,
}

impl Verdicts {
    pub(super) fn new(function: usize) -> Self {
        Self {
            function,
            build: OnceLock::new(),
            first_generation: OnceLock::new(),
            latest: Mutex::default(),
            comparing: tokio::sync::Mutex::default(),
            superseded: Notify::new(),
        }
    }

    fn build(&self) -> u64 {
        *self.build.get_or_init(|| build_id::of_function(self.function))
    }

    /// `None` if the index has yet to be compared.
    fn agrees(&self, record: &IndexRecord) -> Option<bool> {
        let generation = record.generation();
        self.first_generation.get_or_init(|| generation);
        if let Some(latest) = &*self.latest.lock()
            && latest.generation == generation
            && (generation != 0 || latest.shape == record.shape)
        {
            return Some(latest.agrees);
        }
        record.check.as_ref().is_some_and(|check| check.lists(self.build())).then_some(true)
    }

    fn set(&self, record: &IndexRecord, agrees: bool) {
        let verdict =
            Verdict { generation: record.generation(), shape: record.shape.clone(), agrees };
        *self.latest.lock() = Some(verdict);
    }

    fn may_rebuild(&self, record: &IndexRecord) -> bool {
        self.first_generation.get() == Some(&record.generation())
            || record.check.as_ref().is_some_and(|check| check.builder == Some(self.build()))
    }
}

impl IndexCheck {
    fn lists(&self, build: u64) -> bool {
        self.builder == Some(build) || self.builds.contains(&build)
    }

    fn add(&mut self, build: u64) {
        if !self.lists(build) {
            self.builds.truncate(MAX_BUILDS - 1);
            self.builds.insert(0, build);
        }
    }
}

impl IndexRecord {
    fn generation(&self) -> i64 {
        self.check.as_ref().map_or(0, |check| check.generation)
    }

    /// Notes that the draft's build begins the index.
    pub(super) fn begin_check(&mut self, draft: &Draft<'_>, index: &DeclaredIndex) {
        if cluster_version::is_reached(&draft.overlay) {
            let writer = index.verdicts.build();
            let generation = draft.overlay.revision().next().0;
            self.check = Some(IndexCheck {
                generation,
                builder: Some(writer),
                writer,
                ..IndexCheck::default()
            });
        } else {
            index.verdicts.set(self, true);
        }
    }
}

impl Catalog {
    /// The record of an index that is in use, with the type of key that this release has.
    fn comparable(&self, index: &DeclaredIndex) -> Option<&IndexRecord> {
        self.phase(index).filter(|phase| **phase != Phase::Dropping)?;
        let record = self.indexes.get(&index.path)?;
        let difference =
            record.shape.as_ref().and_then(|it| index.key_type.difference(it.as_bytes()));
        difference.is_none().then_some(record)
    }

    /// Whether an index is in use, and this process has yet to compare it.
    pub(crate) fn is_unchecked(&self, index: &DeclaredIndex) -> bool {
        self.comparable(index).is_some_and(|record| index.verdicts.agrees(record).is_none())
    }

    /// Fails if an index is in use, and this build is not known to agree with it.
    pub(crate) fn check_function(&self, index: &DeclaredIndex) -> Result<(), Outcome> {
        let Some(record) = self.comparable(index) else { return Ok(()) };
        let reason = match index.verdicts.agrees(record) {
            Some(true) => return Ok(()),
            None => "is still being compared with the function of this release",
            Some(false) if record.check.is_none() => {
                "has other entries than the function of this release gives, and is built again once this release leads at \
                 cluster version 7. To have that done now, rename the index"
            }
            Some(false) if index.verdicts.may_rebuild(record) => {
                "has other entries than the function of this release gives, and is built again once this release leads"
            }
            Some(false) => {
                index.verdicts.superseded.notify_one();
                "was built again by a release with another function: upgrade the processes that run the former release"
            }
        };
        Err(Outcome::new(Kind::NotReady, format!("{} {reason}", index.id)))
    }

    /// Records that the draft's build maintains an index, or has the index built again. Returns whether the catalog has changed.
    pub(super) fn review(&mut self, draft: &Draft<'_>, index: &DeclaredIndex) -> bool {
        let Some(record) = self.comparable(index) else { return false };
        let verdicts = &index.verdicts;
        // The test kit has no background.
        if draft.machine.table_types.is_strict && verdicts.agrees(record).is_none() {
            let mut comparison = Comparison::new(draft.machine, self, index);
            draft
                .overlay
                .range(index.rows.all())
                .for_each(|(key, row)| comparison.add_row(&key, &row));
            draft
                .overlay
                .range(index.entries.all())
                .for_each(|(key, value)| comparison.add_entry(&key, &value));
            verdicts.set(record, comparison.agrees());
        }
        let agrees = verdicts.agrees(record);
        let is_writer = record.check.as_ref().is_some_and(|check| check.writer == verdicts.build());
        if agrees == Some(true) && is_writer || !cluster_version::is_reached(&draft.overlay) {
            return false;
        }
        let is_rebuilt = agrees == Some(false) && verdicts.may_rebuild(record);
        let Some(record) = self.indexes.get_mut(&index.path) else { return false };
        if is_rebuilt {
            record.phase = Phase::Dropping;
            return true;
        }
        let is_new = record.check.is_none();
        let check = record.check.get_or_insert_default();
        if agrees == Some(true) {
            check.add(verdicts.build());
            check.writer = verdicts.build();
            check.is_audit_due = true;
        }
        is_new || agrees == Some(true)
    }

    pub(crate) fn note_agreement(&mut self, path: &str, generation: i64, build: u64) {
        let check = self.indexes.get_mut(path).and_then(|record| record.check.as_mut());
        if let Some(check) = check.filter(|check| check.generation == generation) {
            check.add(build);
            check.is_audit_due &= check.writer != build;
        }
    }
}

/// Returns once another build has rebuilt one of the indexes, so that this process cannot write its table.
#[cfg(feature = "raft")]
pub(crate) async fn superseded(machines: &crate::Machines) {
    use futures::stream::{FuturesUnordered, StreamExt};
    let indexes = machines.all.iter().flat_map(|machine| &machine.schema.indexes);
    let mut signals: FuturesUnordered<_> =
        indexes.map(|index| index.verdicts.superseded.notified()).collect();
    if signals.next().await.is_none() {
        std::future::pending::<()>().await;
    }
}

/// As [`check_index`], for all indexes of a machine. Returns whether it has compared any.
pub(crate) async fn check_indexes(
    store: &dyn Store,
    proposer: Option<&dyn Proposer>,
    machine: &Registered,
) -> Result<bool, Error> {
    if machine.schema.indexes.is_empty() {
        return Ok(false);
    }
    let catalog = SchemaStatus::read(store, machine, Consistency::Linearizable).await?.catalog;
    let mut has_compared = false;
    for index in machine.schema.indexes.iter().filter(|index| is_due(&catalog, index)) {
        check_index(store, proposer, machine, index, Consistency::Linearizable).await?;
        has_compared = true;
    }
    Ok(has_compared)
}

fn is_due(catalog: &Catalog, index: &DeclaredIndex) -> bool {
    let is_audit_due =
        |check: &IndexCheck| check.is_audit_due && check.writer == index.verdicts.build();
    catalog.comparable(index).is_some_and(|record| match index.verdicts.agrees(record) {
        Some(agrees) => agrees && record.check.as_ref().is_some_and(is_audit_due),
        None => true,
    })
}

/// Compares an index with its rows if that is due, and tells the machine if this build agrees. `store` decrypts.
pub(crate) async fn check_index(
    store: &dyn Store,
    proposer: Option<&dyn Proposer>,
    machine: &Registered,
    index: &DeclaredIndex,
    consistency: Consistency,
) -> Result<(), Error> {
    let _comparing = index.verdicts.comparing.lock().await;
    let status = SchemaStatus::read(store, machine, consistency).await?;
    let record = status.catalog.comparable(index).filter(|_| is_due(&status.catalog, index));
    let Some(record) = record else { return Ok(()) };
    let agrees = match compare(store, machine, &status, index).await {
        // A row that cannot be decrypted tells nothing, and must not keep anybody from the other rows.
        Err(StoreError::Invalid { .. }) => true,
        compared => compared?,
    };
    index.verdicts.set(record, agrees);
    if !agrees && let Err(failure) = status.catalog.check_function(index) {
        tracing::warn!(machine = machine.name, "{}", failure.text());
    }
    if let Some(proposer) = proposer
        && agrees
        && record.check.is_some()
    {
        let generation = record.generation();
        let build = index.verdicts.build();
        Note::IndexAgrees { path: index.path.clone(), generation, build }
            .send(machine, proposer)
            .await?;
    }
    Ok(())
}

async fn compare(
    store: &dyn Store,
    machine: &Registered,
    status: &SchemaStatus,
    index: &DeclaredIndex,
) -> Result<bool, StoreError> {
    let mut comparison = Comparison::new(machine, &status.catalog, index);
    let mut rows = Pages::new(store, index.rows.all(), Some(status.revision));
    while let Some(page) = rows.next().await? {
        page.iter().for_each(|row| comparison.add_row(&row.key, &row.value));
    }
    let mut entries = Pages::new(store, index.entries.all(), Some(status.revision));
    while let Some(page) = entries.next().await? {
        page.iter().for_each(|entry| comparison.add_entry(&entry.key, &entry.value));
    }
    Ok(comparison.agrees())
}

/// Takes all rows, and then all entries.
struct Comparison<'a> {
    machine: &'a Registered,
    catalog: &'a Catalog,
    index: &'a DeclaredIndex,
    /// The sum of the hashes of the entries that the rows should have, less those of the stored entries.
    difference: u64,
    /// The values of the entries whose rows this release cannot read. They tell nothing.
    unreadable: BTreeSet<Bytes>,
}

impl<'a> Comparison<'a> {
    fn new(machine: &'a Registered, catalog: &'a Catalog, index: &'a DeclaredIndex) -> Self {
        Self { machine, catalog, index, difference: 0, unreadable: BTreeSet::new() }
    }

    fn add_row(&mut self, key: &[u8], row: &[u8]) {
        if !self.catalog.covers(self.index, key) {
            return;
        }
        let value = self.index.entry_value(key);
        match guard(self.machine.name).run(|| self.index.entry_keys(key, &StoredRow::new(row))) {
            Ok(Ok(entries)) => {
                for entry in entries {
                    self.difference = self.difference.wrapping_add(hash(&entry, &value));
                }
            }
            _ => self.unreadable.extend([value]),
        }
    }

    fn add_entry(&mut self, key: &[u8], value: &[u8]) {
        if !self.unreadable.contains(value) {
            self.difference = self.difference.wrapping_sub(hash(key, value));
        }
    }

    fn agrees(&self) -> bool {
        self.difference == 0
    }
}

fn hash(key: &[u8], value: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((key, value))
}
