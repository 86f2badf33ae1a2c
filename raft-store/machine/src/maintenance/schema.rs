//! Advances a migration, builds or drops a part of an index, or deletes tombstones that no reconciler needs.

use super::Report;
use super::step::{Attempt, Step, reason};
use crate::draft::Draft;
use crate::growth::{EXHAUSTED, Room};
use crate::schema::{Access, Catalog, DeclaredIndex, DeclaredMigration, Obstacle, Phase, Progress};
use crate::span::{Direction, prefixed};
use crate::tables::StoredRow;
use crate::time::Timestamp;
use crate::wire::{Kind, Outcome};
use std::time::Duration;

/// How often unfinished work is tried again while the store is full.
const RETRY_WHEN_FULL: Duration = Duration::from_secs(5);

/// Work that visits each row of a table.
#[derive(Clone, Copy)]
enum Task<'a> {
    Migrate(&'a DeclaredMigration),
    Build(&'a DeclaredIndex),
}

/// What became of a row.
enum Visit {
    Done,
    /// It has to wait for the next step, for an index, or for room.
    Later,
    Stuck(Obstacle),
}

/// Takes a step of the first task that can make progress. Those that are stuck come last, so they are
/// tried again once all else is done, and by each new leader, whose release may have a fix.
pub(super) fn advance(draft: &Draft<'_>) -> Report {
    // Records the shapes of keys that no command has used yet. Those that differ fail where they are used.
    for keyed in draft.machine.schema.keyed() {
        drop(keyed.check(draft, Access::Read));
    }
    let catalog = draft.catalog();
    let (stuck, running): (Vec<_>, Vec<_>) =
        tasks(draft, &catalog).partition(|(_, progress)| progress.obstacle.is_some());
    let advances = |(task, progress): &(Task<'_>, &Progress)| task.advance(draft, progress);
    if running.iter().any(advances)
        || drop_entries(draft, &catalog)
        || drop_tombstones(draft)
        || stuck.iter().any(advances)
    {
        return Report { next: Some(Timestamp::EPOCH), ..Report::default() };
    }
    let obstacles = stuck.iter().filter_map(|(_, progress)| progress.obstacle.as_ref());
    let waits_for_room = draft.overlay.source.is_full() && !running.is_empty()
        || obstacles.clone().any(|obstacle| obstacle.reason == EXHAUSTED);
    let next = waits_for_room.then(|| draft.time() + RETRY_WHEN_FULL);
    let failures = obstacles.map(|obstacle| obstacle.reason.clone()).collect();
    Report { next, failures, ..Report::default() }
}

/// The unfinished tasks. Migrations come first, because they may prepare the rows for an index.
fn tasks<'a>(
    draft: &'a Draft<'_>,
    catalog: &'a Catalog,
) -> impl Iterator<Item = (Task<'a>, &'a Progress)> {
    let schema = &draft.machine.schema;
    let migrations = schema
        .migrations_at(draft.version)
        .map(|migration| (Task::Migrate(migration), catalog.migrations.get(migration.name)));
    let builds = schema.indexes.iter().map(|index| (Task::Build(index), catalog.phase(index)));
    migrations.chain(builds).filter_map(|(task, phase)| match phase {
        Some(Phase::Running(progress)) => Some((task, progress)),
        _ => None,
    })
}

/// Deletes some entries of a dropped index. Returns whether there is such an index.
fn drop_entries(draft: &Draft<'_>, catalog: &Catalog) -> bool {
    let dropped = catalog.indexes.iter().find(|(_, record)| record.phase == Phase::Dropping);
    let Some((path, _)) = dropped else { return false };
    let mut step = Step::new(draft);
    for (key, value) in draft.overlay.range(prefixed(draft.machine.keys.index(path))) {
        if !step.admit(value.len()) {
            return true;
        }
        draft.overlay.write(key, None);
    }
    draft.update_catalog(|catalog| drop(catalog.indexes.remove(path)));
    true
}

/// Deletes some tombstones of reconcilers that the schema does not name. Returns whether there were any.
fn drop_tombstones(draft: &Draft<'_>) -> bool {
    let mut rest = prefixed(draft.machine.keys.tombstones.clone());
    let mut step = Step::new(draft);
    let mut has_deleted = false;
    while let Some((key, _)) = draft.overlay.range(rest.clone()).next() {
        let mut declared = draft.machine.schema.reconcilers.iter();
        if let Some(reconciler) = declared.find(|it| key.starts_with(&it.prefix)) {
            rest.start = prefixed(reconciler.prefix.clone()).end;
        } else if step.admit(key.len()) {
            Direction::Ascending.skip_key(&mut rest, &key);
            draft.overlay.write(key, None);
            has_deleted = true;
        } else {
            break;
        }
    }
    has_deleted
}

impl Task<'_> {
    /// Visits the next rows, and records how far it got. Returns whether that is news.
    fn advance(self, draft: &Draft<'_>, before: &Progress) -> bool {
        let phase = self.visit_rows(draft, before);
        // Reasons are not compared: the message of a panic may differ each time.
        if let Phase::Running(after) = &phase
            && after.start == before.start
            && after.obstacle.as_ref().map(|it| &it.rows)
                == before.obstacle.as_ref().map(|it| &it.rows)
        {
            return false;
        }
        draft.update_catalog(|catalog| match self {
            Self::Migrate(migration) => {
                catalog.migrations.insert(migration.name.to_owned(), phase);
            }
            Self::Build(index) => {
                catalog.indexes.entry(index.path.clone()).and_modify(|record| record.phase = phase);
            }
        });
        true
    }

    fn visit_rows(self, draft: &Draft<'_>, progress: &Progress) -> Phase {
        let mut step = Step::new(draft);
        for (key, row) in draft.overlay.range(progress.remaining()) {
            let obstacle = match self.visit(&mut step, &key, &row) {
                Visit::Done => continue,
                Visit::Later => None,
                Visit::Stuck(obstacle) => Some(obstacle),
            };
            return Phase::Running(Progress {
                start: key.into(),
                end: progress.end.clone(),
                obstacle,
            });
        }
        Phase::Done
    }

    fn visit(self, step: &mut Step<'_>, key: &[u8], row: &[u8]) -> Visit {
        if !step.admit(row.len()) {
            return Visit::Later;
        }
        let mut duplicate = None;
        let attempt = step.attempt(|draft| match self {
            Self::Migrate(migration) => migration.visit(draft, key, row),
            Self::Build(index) => {
                duplicate = draft.update_index(index, key, None, Some(&StoredRow::new(row)));
                let Some(other) = &duplicate else { return Ok(()) };
                Err(Outcome::refused(format!(
                    "the index is unique, but the row {} has the same key; change or remove one of \
                     the two",
                    index.describe(other)
                )))
            }
        });
        match attempt {
            Attempt::Done => Visit::Done,
            Attempt::NoSpace if step.draft.overlay.source.room() == Room::Exhausted => {
                Visit::Stuck(Obstacle { reason: EXHAUSTED.to_owned(), rows: Vec::new() })
            }
            Attempt::Deferred | Attempt::NoSpace => Visit::Later,
            Attempt::Failed(failure) if Self::waits_for_build(step.draft, &failure) => Visit::Later,
            Attempt::Failed(failure) => Visit::Stuck(Obstacle {
                reason: format!("{}: {}", step.describe(|| self.stuck_at(key)), reason(&failure)),
                rows: duplicate.into_iter().map(Vec::from).chain([key.to_vec()]).collect(),
            }),
        }
    }

    /// Whether a migration has failed only because it reads an index that will be complete later.
    fn waits_for_build(draft: &Draft<'_>, failure: &Outcome) -> bool {
        failure.kind() == Kind::NotReady
            && draft.catalog().indexes.values().any(|record| record.phase != Phase::Done)
    }

    fn stuck_at(self, key: &[u8]) -> String {
        match self {
            Self::Migrate(migration) => {
                let row = migration.describe(key);
                format!("the migration {:?} is stuck at the row {row}", migration.name)
            }
            Self::Build(index) => {
                format!("the build of {} is stuck at the row {}", index.id, index.describe(key))
            }
        }
    }
}
