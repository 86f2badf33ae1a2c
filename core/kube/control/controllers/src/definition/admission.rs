//! Sets the conditions of a CustomResourceDefinition in the write that changes them, so that its kind can be used at
//! once, also in a cluster without controllers.

use super::conditions::{self, claims, has_its_names};
use crate::objects::{edit, field};
use quorate_macros::async_impl;
use quorate_resources::custom::definition_kind;
use quorate_resources::derived::Index;
use quorate_resources::{
    Admission, AdmissionRule, Admitted, Change, Claims, Error, Object, ObjectKey, Objects,
    Operation, timestamp,
};
use quorate_types::limits::MAX_OBJECT_BYTES;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

const KIND: &str = "CustomResourceDefinition";
/// The term under which the index has the definitions that wait for a name.
const WAITING: &str = "waiting";
/// The most definitions that get their names in the transaction that frees them. Others do when they are next written.
const MAX_SUCCESSORS: usize = 16;

/// The admission plugin.
#[derive(Debug)]
pub(crate) struct DefinitionConditions;

#[async_impl]
impl Admission for DefinitionConditions {
    fn name(&self) -> &'static str {
        "DefinitionConditions"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![
            AdmissionRule::Create(KIND),
            AdmissionRule::Update(KIND),
            AdmissionRule::Transaction,
        ])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        definition: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        if operation == Operation::Delete || !is_definition(definition) {
            return Ok(Claims::default());
        }
        let before = old.map_or(&Value::Null, field::status);
        if definition.pointer("/spec/names") == before.get("acceptedNames") {
            conditions::update(definition, before, &|_| false, &now(objects));
        } else {
            let holders = holders(objects).await?;
            let key = definition.key();
            let is_taken = |claim: &str| holders.get(claim).any(|(holder, ())| *holder != key);
            conditions::update(definition, before, &is_taken, &now(objects));
        }
        Ok(Claims::default())
    }

    async fn admit_all(
        &self,
        objects: &Objects,
        changes: &[Admitted<'_>],
    ) -> Result<Vec<Change>, Error> {
        let mut written = BTreeSet::new();
        let mut held = BTreeSet::new();
        let mut frees_names = false;
        for change in changes.iter().filter(|change| is_definition(change.object)) {
            let metadata = &change.object.metadata;
            written.insert(metadata.key());
            if !metadata.is_deleting() || !metadata.finalizers.is_empty() {
                held.extend(claims(change.object));
            }
            frees_names |= change.old.into_iter().flat_map(claims).any(|it| !held.contains(&it));
        }
        if !frees_names {
            return Ok(Vec::new());
        }
        Box::pin(successors(objects, written, held)).await
    }
}

/// Gives waiting definitions the names that are free once the `written` ones hold only those in `held`.
async fn successors(
    objects: &Objects,
    written: BTreeSet<ObjectKey>,
    mut held: BTreeSet<String>,
) -> Result<Vec<Change>, Error> {
    let holders = holders(objects).await?;
    let waiting: BTreeSet<ObjectKey> = holders.get(WAITING).map(|(key, ())| key.clone()).collect();
    let mut changes = Vec::new();
    let mut bytes = 0;
    for key in waiting.difference(&written) {
        let old = match objects.get(&definition_kind(), key).await {
            Err(Error::NotFound { .. }) => continue,
            found => Arc::new(found?),
        };
        let is_taken = |claim: &str| {
            held.contains(claim)
                || holders.get(claim).any(|(it, ())| it != key && !written.contains(it))
        };
        let mut object = Object::clone(&old);
        conditions::update(&mut object, field::status(&old), &is_taken, &now(objects));
        if claims(&object) == claims(&old) {
            continue;
        }
        bytes += edit::size(&object);
        if bytes > MAX_OBJECT_BYTES / 2 || changes.len() == MAX_SUCCESSORS {
            break;
        }
        held.extend(claims(&object));
        changes.push(Change::UpdateStatus { object, old: Some(old) });
    }
    Ok(changes)
}

/// The definitions by the names that they hold.
async fn holders(objects: &Objects) -> Result<Arc<Index<()>>, Error> {
    fn terms(definition: &Object) -> Vec<(String, ())> {
        let mut terms = claims(definition);
        if !has_its_names(definition) {
            terms.push(WAITING.to_owned());
        }
        terms.into_iter().map(|term| (term, ())).collect()
    }
    objects.index("names of definitions", &definition_kind(), terms).await
}

fn is_definition(object: &Object) -> bool {
    object.kind == KIND && object.group_kind() == definition_kind()
}

fn now(objects: &Objects) -> String {
    timestamp::format(objects.seams().clock.wall())
}
