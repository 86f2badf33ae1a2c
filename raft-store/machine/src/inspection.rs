//! What an operator sees of the machines: their versions, and the builds and migrations that have not finished.

use crate::announcement::instance_name;
use crate::hold::held_machine;
use crate::keys::INSTANCES;
use crate::readiness::SchemaStatus;
use crate::requests::{counters_key, key_usage};
use crate::schema::Phase;
use crate::{Error, Machines};
use quorate_store::{Consistency, RangeRequest, Store};
use std::collections::BTreeMap;

/// The stored state of one machine's schema.
#[derive(Debug)]
pub struct Inspection {
    /// The machine's name.
    pub name: &'static str,
    /// The active version; 0 if there is none.
    pub active: u32,
    /// Whether an operator holds that version.
    pub is_held: bool,
    /// The versions that live instances support, by their names.
    pub supported: BTreeMap<String, u32>,
    /// The migrations and builds of indexes that have not finished, each with the reason if it is stuck.
    pub unfinished: Vec<(String, Option<String>)>,
    /// The bytes that the young idempotency keys take, and may take.
    pub key_usage: Option<(u64, u64)>,
}

impl Machines {
    /// The fields for which this process, as the leader, holds cluster version 7 back. Each is `machine/table: field`.
    #[doc(hidden)]
    #[must_use]
    pub fn dropped_fields(&self) -> Vec<String> {
        let mut all = Vec::new();
        for machine in &self.all {
            for (table, fields) in &*machine.dropped_fields.lock() {
                all.extend(fields.iter().map(|field| format!("{}/{table}: {field}", machine.name)));
            }
        }
        all
    }

    /// Reads the state of the schemas of these machines.
    #[doc(hidden)]
    pub async fn inspect(&self, store: &dyn Store) -> Result<Vec<Inspection>, Error> {
        if self.is_empty() {
            return Ok(Vec::new());
        }
        let announcements = store.range(RangeRequest::prefix(INSTANCES)).await?.kvs;
        let (holds, instances): (Vec<_>, Vec<_>) =
            announcements.iter().partition(|kv| held_machine(kv).is_some());
        let instances = instances.into_iter().map(|kv| {
            let versions = serde_json::from_slice(&kv.value).unwrap_or_default();
            (String::from_utf8_lossy(instance_name(kv)).into_owned(), versions)
        });
        let instances: BTreeMap<String, BTreeMap<String, u32>> = instances.collect();
        let mut inspections = Vec::new();
        for machine in &self.all {
            let SchemaStatus { catalog, version, .. } =
                SchemaStatus::read(store, machine, Consistency::Linearizable).await?;
            let migrations =
                catalog.migrations.iter().map(|(name, phase)| (format!("migration {name}"), phase));
            let builds =
                catalog.indexes.iter().map(|(path, index)| (format!("index {path}"), &index.phase));
            let unfinished = migrations.chain(builds).filter_map(|(name, phase)| match phase {
                Phase::Running(it) => {
                    Some((name, it.obstacle.as_ref().map(|it| it.reason.clone())))
                }
                Phase::Done | Phase::Dropping => None,
            });
            let unfinished = unfinished.map(|(task, reason)| {
                let migration =
                    task.strip_prefix("migration ").map(|it| machine.schema.migration(it));
                let table = migration.and_then(Result::ok).map(|it| it.json.name);
                let note = table.map(|name| format!(" (in the table {}/{name})", machine.name));
                (task, reason.map(|reason| reason + &note.unwrap_or_default()))
            });
            let supported = instances.iter().map(|(instance, versions)| {
                (instance.clone(), versions.get(machine.name).copied().unwrap_or(0))
            });
            let counters =
                store.range(RangeRequest::key(counters_key(&machine.keys.root))).await?.kvs.pop();
            let now = self.clock().wall().into();
            inspections.push(Inspection {
                key_usage: counters.and_then(|it| key_usage(&it.value, now, machine.key_retention)),
                name: machine.name,
                active: version,
                is_held: holds.iter().any(|kv| held_machine(kv) == Some(machine.name)),
                supported: supported.collect(),
                unfinished: unfinished.collect(),
            });
        }
        Ok(inspections)
    }
}
