//! A schema without its types.

use super::{
    DeclaredCascade, DeclaredIndex, DeclaredMigration, DeclaredReconciler, DeclaredTimer, Keyed,
};
use crate::tables::{IndexId, JsonTable, OpenTable};
use crate::wire::Outcome;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::{Bound, RangeBounds};

#[derive(Default)]
pub(crate) struct Declared {
    pub(crate) tables: Vec<Keyed>,
    /// The same with their rows, and the map if it is declared.
    pub(crate) json_tables: Vec<JsonTable>,
    /// By table.
    pub(super) removed_fields: BTreeMap<&'static str, Vec<&'static str>>,
    pub(crate) removed_command_fields: Vec<&'static str>,
    pub(crate) reconcilers: Vec<DeclaredReconciler>,
    pub(crate) indexes: Vec<DeclaredIndex>,
    pub(crate) cascades: Vec<DeclaredCascade>,
    pub(crate) open_tables: Vec<OpenTable>,
    pub(crate) timers: Vec<DeclaredTimer>,
    /// In the order in which they run.
    pub(crate) migrations: Vec<DeclaredMigration>,
}

impl Declared {
    pub(crate) fn is_empty(&self) -> bool {
        self.tables.is_empty()
            && self.indexes.is_empty()
            && self.timers.is_empty()
            && self.migrations.is_empty()
    }

    pub(crate) fn removed_fields(&self, table: &str) -> &[&'static str] {
        self.removed_fields.get(table).map_or(&[], Vec::as_slice)
    }

    /// The keys of the declared tables and timers.
    pub(crate) fn keyed(&self) -> impl Iterator<Item = &Keyed> {
        self.tables.iter().chain(self.timers.iter().map(|timer| &timer.keyed))
    }

    /// The declared tables, each with all of its types. Those of migrations come last, since they may be former ones.
    pub(crate) fn all_json_types(&self) -> impl Iterator<Item = &JsonTable> + Clone {
        self.json_tables.iter().chain(self.migrations.iter().map(|migration| &migration.json))
    }

    /// The types of one table.
    pub(crate) fn json_types(&self, table: &str) -> impl Iterator<Item = &JsonTable> + Clone {
        self.all_json_types().filter(move |it| it.name == table)
    }

    /// What is wrong with it for a machine of this version, if anything.
    pub(crate) fn defect(&self, version: u32) -> Option<&'static str> {
        let has_begun =
            |index: &DeclaredIndex| (index.versions.0, Bound::Unbounded).contains(&version);
        if repeats(self.indexes.iter().map(|index| &*index.path)) {
            Some("two indexes of one table have the same name")
        } else if repeats(self.timers.iter().map(|timer| timer.name)) {
            Some("two timers have the same name")
        } else if repeats(self.migrations.iter().map(|migration| migration.name)) {
            Some("two migrations have the same name")
        } else if self.cascades.iter().any(|cascade| self.index(cascade.index).is_err()) {
            Some("`cascade` names an index that is not declared: add it with `index`")
        } else if !self.indexes.iter().all(has_begun) {
            Some("an index begins at a version above the machine's: raise VERSION")
        } else if !self.migrations.iter().all(|it| (2..=version).contains(&it.version)) {
            Some("a migration needs a new version, from 2 to the machine's: raise VERSION")
        } else {
            None
        }
    }

    pub(crate) fn index(&self, id: IndexId) -> Result<&DeclaredIndex, Outcome> {
        self.indexes.iter().find(|index| index.id == id).ok_or_else(|| undeclared(id))
    }

    pub(crate) fn timer(&self, name: &str) -> Result<&DeclaredTimer, Outcome> {
        let found = self.timers.iter().find(|timer| timer.name == name);
        found.ok_or_else(|| undeclared(format_args!("the timer {name:?}")))
    }

    pub(crate) fn migration(&self, name: &str) -> Result<&DeclaredMigration, Outcome> {
        let found = self.migrations.iter().find(|migration| migration.name == name);
        found.ok_or_else(|| undeclared(format_args!("the migration {name:?}")))
    }

    /// The indexes that should exist at an active version.
    pub(crate) fn indexes_at(&self, version: u32) -> impl Iterator<Item = &DeclaredIndex> {
        self.indexes.iter().filter(move |index| index.versions.contains(&version))
    }

    /// The migrations that should have run at an active version.
    pub(crate) fn migrations_at(&self, version: u32) -> impl Iterator<Item = &DeclaredMigration> {
        self.migrations.iter().filter(move |migration| migration.version <= version)
    }

    pub(crate) fn has_blocking_migrations(&self) -> bool {
        self.migrations.iter().any(|migration| !migration.is_online)
    }
}

fn repeats<'a>(mut names: impl Iterator<Item = &'a str>) -> bool {
    let mut seen = BTreeSet::new();
    names.any(|name| !seen.insert(name))
}

fn undeclared(what: impl Display) -> Outcome {
    Outcome::refused(format!("{what} is not declared: add it in the machine's `schema`"))
}
