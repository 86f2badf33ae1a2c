//! Refuses the start of a release that declares keys with another type than the stored ones.
//!
//! Invariant: it only reads, and comes before the release tells the cluster of its versions.

use super::{Fit, Keyed};
use crate::apply::Registered;
use crate::readiness::SchemaStatus;
use crate::{Error, Machines};
use quorate_store::{Consistency, Store};

impl Machines {
    /// `store` must decrypt.
    pub(crate) async fn check_keys(&self, store: &dyn Store) -> Result<(), Error> {
        for machine in &self.all {
            check_keys(store, machine).await?;
        }
        Ok(())
    }
}

pub(crate) async fn check_keys(store: &dyn Store, machine: &Registered) -> Result<(), Error> {
    let schema = &machine.schema;
    let mut to_migrate: Vec<&Keyed> = Vec::new();
    if !schema.migrations.is_empty() {
        let catalog = SchemaStatus::read(store, machine, Consistency::Linearizable).await?.catalog;
        let pending = schema.migrations.iter().filter(|it| catalog.check_migration(it).is_err());
        for keyed in pending.filter_map(|migration| migration.keyed.as_ref()) {
            if to_migrate.iter().all(|earlier| earlier.name != keyed.name) {
                to_migrate.push(keyed);
            }
        }
    }
    // A migration may empty a table, whose name then takes another type.
    let others =
        schema.keyed().filter(|keyed| to_migrate.iter().all(|it| it.record != keyed.record));
    let all: Vec<&Keyed> = others.chain(to_migrate.iter().copied()).collect();
    for keyed in all {
        if let Fit::Differs(reason) = keyed.read_fit(store, Consistency::Linearizable).await? {
            return Err(Error::Incompatible { machine: machine.name, reason });
        }
    }
    Ok(())
}
