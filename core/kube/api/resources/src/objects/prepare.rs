//! Prepares the changes of a group: everything about them that does not depend on other groups, up to the bytes
//! that are stored.

use super::plan::{self, Effect, Generated, PlannedChange};
use super::versions::{has_versions, seen_as};
use super::writer::guard;
use super::{Change, DeleteOptions, Objects, Propagation, remove};
use crate::custom::definition_kind;
use crate::object::storage;
use crate::{
    AdmissionRule, Claims, Error, KindInfo, Object, ObjectKey, Operation, PartRequest, Revision,
    WriteThrough, timestamp,
};
use bytes::Bytes;
use futures::future::try_join_all;
use quorate_store::{KeyValue, Op};
use quorate_types::Uid;
use serde_json::Map;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A change that was admitted and validated.
#[derive(Clone, Debug)]
pub(super) struct PreparedChange<'i> {
    pub(super) planned: PlannedChange<'i>,
    pub(super) effect: Effect,
    /// The object's key in the store.
    pub(super) key: Bytes,
    /// The write; `None` if nothing differs.
    pub(super) write: Option<Op>,
    /// Whether a cache has the new object, so that only its metadata is left here.
    is_passed: bool,
}

/// The changes of a group: they are made together or not at all.
#[derive(Clone, Debug)]
pub(super) struct PreparedGroup<'i> {
    /// The place of the group in the request.
    pub(super) place: usize,
    pub(super) changes: Vec<PreparedChange<'i>>,
    pub(super) claims: Claims,
}

impl<'i> PreparedChange<'i> {
    /// Encodes what a change writes. `stored` is what it replaces, if its kind evolves or has several versions.
    pub(super) fn new(
        mut planned: PlannedChange<'i>,
        mut effect: Effect,
        stored: Option<&KeyValue>,
    ) -> Result<Self, Error> {
        let key = Bytes::from(planned.info.storage_key(&planned.next.key()));
        let value = match effect {
            Effect::Put if planned.info.evolves() => {
                let replaced = stored.and_then(|kv| storage::decode_stored(kv).ok());
                storage::encode(&mut planned.info.to_stored(&planned.next, replaced)?)?
            }
            Effect::Put => storage::encode(&mut planned.next)?,
            Effect::Remove | Effect::Keep => Bytes::new(),
        };
        if effect == Effect::Put && stored.is_some_and(|kv| kv.value == value) {
            effect = Effect::Keep;
        }
        let write = write_of(effect, key.clone(), value);
        Ok(Self { planned, effect, key, write, is_passed: false })
    }

    /// Moves the object to a cache, and keeps a copy of its metadata.
    pub(super) fn pass_to(&mut self, cache: &WriteThrough) {
        let PlannedChange { info, next, .. } = &mut self.planned;
        if let Some(Op::Put(put)) = &self.write
            && !info.evolves()
            && storage::round_trips(next)
        {
            let metadata = next.with_body(Map::new());
            cache.put(self.key.clone(), put.value.clone(), std::mem::replace(next, metadata));
            self.is_passed = true;
        }
    }

    /// Undoes [`PreparedChange::pass_to`].
    pub(super) fn take_back(&mut self, cache: &WriteThrough) -> Result<(), Error> {
        if let (true, Some(Op::Put(put))) = (std::mem::take(&mut self.is_passed), &self.write) {
            let kv =
                KeyValue { key: put.key.clone(), value: put.value.clone(), ..KeyValue::default() };
            let mut object = cache.take_or_decode(&kv)?;
            object.metadata.resource_version = self.planned.next.metadata.resource_version;
            self.planned.next = object;
        }
        Ok(())
    }

    /// The revision that the change is based on; none for a creation.
    pub(super) fn base(&self) -> Revision {
        let old = self.planned.old.as_ref();
        old.and_then(|old| old.metadata.resource_version).unwrap_or(Revision::NONE)
    }
}

/// Inlined, Rust 1.95 copies its result with instructions that need more alignment than it has: see `.ci/misaligned`.
#[inline(never)]
fn write_of(effect: Effect, key: Bytes, value: Bytes) -> Option<Op> {
    match effect {
        Effect::Put => Some(Op::put(key, value)),
        Effect::Remove => Some(Op::delete(key)),
        Effect::Keep => None,
    }
}

/// Fails if two of the changes are of one object.
pub(super) fn distinct<'c, 'i: 'c>(
    changes: impl Iterator<Item = &'c PreparedChange<'i>>,
) -> Result<(), Error> {
    let mut seen = BTreeSet::new();
    for change in changes {
        if !seen.insert(&change.key) {
            let object = &change.planned.next;
            return Err(Error::Twice { kind: object.group_kind(), key: object.key() });
        }
    }
    Ok(())
}

impl Objects {
    /// Builds, admits, validates and encodes the changes of a group.
    pub(super) async fn prepare(
        &self,
        place: usize,
        changes: Vec<Change>,
    ) -> Result<PreparedGroup<'_>, Error> {
        let mut planned = try_join_all(changes.into_iter().map(|change| self.form(change))).await?;
        let mut claims = Claims::default();
        for change in &mut planned {
            self.admit(change, &mut claims).await?;
        }
        let mut changes = Vec::with_capacity(planned.len());
        for change in planned {
            changes.push(self.encode(change).await?);
        }
        distinct(changes.iter())?;
        Ok(PreparedGroup { place, changes, claims })
    }

    /// Validates and encodes a change. If its kind evolves, the stored object may have fields of other releases,
    /// which have to be kept.
    pub(super) async fn encode<'i>(
        &self,
        mut planned: PlannedChange<'i>,
    ) -> Result<PreparedChange<'i>, Error> {
        let stored = match planned.old.as_deref() {
            Some(old) if planned.info.evolves() && *old != planned.next => {
                Box::pin(self.find_version(planned.info, old)).await?
            }
            _ => None,
        };
        let finished =
            guard(planned.info, &planned.next, "validate")(|| plan::finish(&mut planned));
        let effect = match finished {
            Err(error) if Box::pin(self.is_inherited(&planned, &error)).await => Effect::Put,
            finished => finished?,
        };
        if has_versions(planned.info) {
            return Box::pin(self.encode_converted(planned, effect)).await;
        }
        PreparedChange::new(planned, effect, stored.as_ref())
    }

    /// Runs admission for a request to a subresource.
    ///
    /// # Errors
    /// A plugin rejects it.
    pub async fn admit_part(&self, request: &PartRequest) -> Result<(), Error> {
        for plugin in &self.inner.plugins.all {
            plugin.admit_part(self, request).await?;
        }
        Ok(())
    }

    /// Builds the object after a change.
    pub(super) async fn form(&self, change: Change) -> Result<PlannedChange<'_>, Error> {
        match change {
            Change::Create(object) => {
                let info = self.info_of(&object)?;
                self.plan(info, object, None, |it| {
                    plan::create(info, it, self.draw(), self.request().is_some())
                })
            }
            Change::Update { object, old } => {
                let info = self.info_of(&object)?;
                let (old, given) = self.old(info, &object.key(), old.as_ref()).await?;
                let old = seen_as(info, old);
                self.plan(info, object, Some(&old), |it| plan::update(info, it, old.clone(), given))
            }
            Change::UpdateStatus { object, old } => {
                let info = self.info_of(&object)?;
                let (old, given) = self.old(info, &object.key(), old.as_ref()).await?;
                let old = seen_as(info, old);
                let part = self.request().map(|request| request.subresource.as_str());
                let is_requested = matches!(part, Some("status" | "approval"));
                self.plan(info, object, Some(&old), |it| {
                    plan::status(info, it, old.clone(), given, is_requested)
                })
            }
            Change::Delete { kind, key, options, old } => {
                let info = self.registry().require(&kind)?;
                let now = || self.seams().clock.wall();
                let mut planned = match self.old(info, &key, old.as_ref()).await {
                    Ok((old, given)) => remove::delete(info, &options, old, given, now())?,
                    Err(Error::Malformed { .. }) if !info.is_built_in() => {
                        let old = Arc::new(Box::pin(self.find_damaged(info, &key)).await?);
                        // Without its uid, its dependents cannot be found.
                        let propagation = Propagation::Background;
                        let options =
                            DeleteOptions { propagation, names_propagation: false, ..options };
                        remove::delete(info, &options, old, false, now())?
                    }
                    Err(error) => return Err(error),
                };
                if kind == definition_kind() {
                    self.hold(&mut planned.next).await?;
                }
                Ok(planned)
            }
        }
    }

    fn draw(&self) -> Generated {
        let seams = self.seams();
        Generated {
            uid: Uid::from_random(seams.random.next_u128()),
            suffix: seams.random.name_suffix(),
            now: timestamp::format(seams.clock.wall()),
        }
    }

    /// The object before the change, and whether the caller has provided it.
    async fn old(
        &self,
        info: &KindInfo,
        key: &ObjectKey,
        given: Option<&Arc<Object>>,
    ) -> Result<(Arc<Object>, bool), Error> {
        let usable =
            |old: &&Arc<Object>| old.metadata.resource_version.is_some() && old.key() == *key;
        if let Some(old) = given.filter(usable) {
            return Ok((old.clone(), true));
        }
        match self.find(info, key).await? {
            Some(old) => Ok((Arc::new(old), false)),
            None => Err(Error::NotFound { kind: info.group_kind(), key: key.clone() }),
        }
    }

    async fn admit(
        &self,
        change: &mut PlannedChange<'_>,
        claims: &mut Claims,
    ) -> Result<(), Error> {
        let kind = change.info.kind.as_str();
        let Some(operation) = change.operation else {
            if let Some(old) = change.old.as_deref().filter(|_| self.request().is_some()) {
                for plugin in self.inner.plugins.of(AdmissionRule::Status(kind)) {
                    plugin.admit_status(self, &mut change.next, old).await?;
                }
            }
            return Ok(());
        };
        let rule = match operation {
            Operation::Create => AdmissionRule::Create(kind),
            Operation::Update => AdmissionRule::Update(kind),
            Operation::Delete => AdmissionRule::Delete(kind),
        };
        for plugin in self.inner.plugins.of(rule) {
            let old = change.old.as_deref();
            let added = if operation == Operation::Delete {
                plugin.admit(self, operation, &mut change.next.clone(), old).await?
            } else {
                plugin.admit(self, operation, &mut change.next, old).await?
            };
            claims.compares.extend(added.compares);
            claims.ops.extend(added.ops);
        }
        Ok(())
    }
}
