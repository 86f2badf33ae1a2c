//! Tells a mirror whether its rows are those of an unfinished migration.
//!
//! Invariant: the catalog is followed at the same revisions as the rows. A migration enters the catalog no later than it
//! writes its first row.

use crate::Error;
use crate::apply::Registered;
use crate::schema::Catalog;
use crate::versions;
use quorate_coordination::Changes;
use quorate_coordination::retry::retry;
use quorate_store::{EventKind, KeyRange, RangeRequest, SharedStore};
use std::sync::Arc;

/// The migrations of one machine that commands and queries wait for.
pub(super) struct Migrations {
    machine: Arc<Registered>,
    /// The active version is at least this.
    active: u32,
    /// What a query would fail with.
    pub(super) unfinished: Option<Arc<Error>>,
}

impl Migrations {
    /// `None` if all such migrations of this release have finished, so that the catalog need not be followed.
    pub(super) async fn pending(
        store: &SharedStore,
        machine: &Arc<Registered>,
    ) -> Result<Option<Self>, Error> {
        if !machine.schema.has_blocking_migrations() {
            return Ok(None);
        }
        let Registered { keys, schema, version, name, .. } = &**machine;
        let active = retry(|| store.range(RangeRequest::key(keys.active.clone()))).await?.kvs;
        let stored = retry(|| store.range(RangeRequest::key(keys.catalog.clone()))).await?.kvs;
        let catalog =
            Catalog::decode(stored.first().map(|kv| &kv.value[..])).map_err(|it| it.error(name))?;
        if catalog.check_blocking_migrations(schema, *version).is_ok() {
            return Ok(None);
        }
        let active = active.first().map_or(0, |kv| versions::parse(&kv.value));
        let mut migrations = Self { machine: Arc::clone(machine), active, unfinished: None };
        migrations.unfinished = migrations.check(&catalog).err().map(Arc::new);
        Ok(Some(migrations))
    }

    pub(super) fn range(&self) -> KeyRange {
        KeyRange::Key(self.machine.keys.catalog.clone())
    }

    /// Takes the catalog out of `changes`. Returns whether the migrations have begun, finished, or got stuck or going.
    pub(super) fn take_from(&mut self, changes: &mut Changes) -> bool {
        let key = &self.machine.keys.catalog;
        let Some((kind, kv)) = changes.events.extract_if(.., |(_, kv)| kv.key == key).last() else {
            return false;
        };
        let catalog = Catalog::decode((kind == EventKind::Put).then_some(&kv.value[..]));
        let unfinished =
            catalog.map_err(|it| it.error(self.machine.name)).and_then(|it| self.check(&it)).err();
        let is_news = unfinished.as_ref().map(Error::to_string)
            != self.unfinished.as_deref().map(Error::to_string);
        if is_news {
            self.unfinished = unfinished.map(Arc::new);
        }
        is_news
    }

    fn check(&mut self, catalog: &Catalog) -> Result<(), Error> {
        let schema = &self.machine.schema;
        let begun = schema.migrations.iter().filter(|it| catalog.migrations.contains_key(it.name));
        self.active = begun.map(|migration| migration.version).fold(self.active, u32::max);
        catalog
            .check_blocking_migrations(schema, self.active)
            .map_err(|it| it.error(self.machine.name))
    }
}
