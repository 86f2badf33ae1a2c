//! Holds cluster version 7 back while rows have fields that this release neither knows nor declares as removed.
//!
//! Release 0.5 carried such fields along. This release refuses to rewrite their rows, and after version 7 there is no way back.

use super::activation::Activation;
use crate::apply::{Registered, guard};
use crate::pages::Pages;
use crate::readiness::SchemaStatus;
use crate::tables::JsonTable;
use crate::{Error, Machines};
use quorate_metrics::printable;
use quorate_seams::{Monotonic, SharedClock};
use quorate_store::{Consistency, Error as StoreError, SharedStore, Store};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How long a finding holds before the rows are read again. Commands may delete or replace them meanwhile.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The most fields that are named for one table.
const MAX_FIELDS: usize = 32;

pub(super) struct DroppedFields {
    machines: Machines,
    store: SharedStore,
    clock: SharedClock,
    held_until: Option<Monotonic>,
}

impl DroppedFields {
    pub(super) fn new(Activation { machines, member, clock, .. }: &Activation) -> Self {
        let store = machines.decrypting(Arc::new(member.clone()));
        Self { machines: machines.clone(), store, clock: Arc::clone(clock), held_until: None }
    }

    /// Whether any declared table has such fields. The log and the status name them.
    pub(super) async fn holds_back(&mut self) -> Result<bool, StoreError> {
        if self.held_until.is_some_and(|until| self.clock.now() < until) {
            return Ok(true);
        }
        for machine in &self.machines.all {
            let found = find(&*self.store, machine)
                .await
                .map_err(|it| StoreError::unavailable(it.to_string()))?;
            for (table, fields) in &found {
                tracing::warn!(
                    machine = machine.name,
                    "cluster version 7 is held back: rows of the table {table:?} have the fields {}, which this release \
                     does not know. Declare them with `Schema::removed_fields`",
                    printable(format_args!("{fields:?}"))
                );
            }
            *machine.dropped_fields.lock() = found;
        }
        let is_held = self.machines.all.iter().any(|it| !it.dropped_fields.lock().is_empty());
        self.held_until = is_held.then(|| self.clock.now() + RECHECK_INTERVAL);
        Ok(is_held)
    }

    /// Waits until the rows have to be read again.
    pub(super) async fn expired(&self) {
        self.clock.sleep_until(self.held_until.unwrap_or_default()).await;
    }
}

/// Another leader makes its own findings.
impl Drop for DroppedFields {
    fn drop(&mut self) {
        for machine in &self.machines.all {
            machine.dropped_fields.lock().clear();
        }
    }
}

async fn find(
    store: &dyn Store,
    machine: &Registered,
) -> Result<BTreeMap<&'static str, BTreeSet<String>>, Error> {
    let schema = &machine.schema;
    let mut found = BTreeMap::new();
    if schema.json_tables.is_empty() {
        return Ok(found);
    }
    let status = SchemaStatus::read(store, machine, Consistency::Linearizable).await?;
    // A migration may drop fields.
    let is_migrated = |table| {
        schema
            .migrations
            .iter()
            .any(|it| it.json.name == table && status.catalog.check_migration(it).is_err())
    };
    let tables: BTreeMap<_, _> =
        schema.json_tables.iter().map(|table| (table.name, table)).collect();
    for (name, table) in tables.into_iter().filter(|(name, _)| !is_migrated(*name)) {
        let fields = in_table(store, machine, table).await?;
        found.extend((!fields.is_empty()).then_some((name, fields)));
    }
    Ok(found)
}

async fn in_table(
    store: &dyn Store,
    machine: &Registered,
    table: &JsonTable,
) -> Result<BTreeSet<String>, StoreError> {
    let removed = machine.schema.removed_fields(table.name);
    let mut fields = BTreeSet::new();
    let mut pages = Pages::new(store, table.rows.all(), None);
    while fields.len() < MAX_FIELDS
        && let Some(rows) = pages.next().await?
    {
        let unknown = |row: &[u8]| guard(machine.name).run(|| table.unknown_fields(row, removed));
        fields.extend(rows.iter().flat_map(|row| unknown(&row.value).unwrap_or_default()));
    }
    Ok(fields.into_iter().take(MAX_FIELDS).collect())
}
