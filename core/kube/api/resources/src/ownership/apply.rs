//! Server-side apply.

use super::compare::compare;
use super::entry::{self, ManagedFields, Manager};
use super::extract::{child, element, extract, granular, list_type};
use super::write::{ownable, owned_part};
use super::{FieldSet, IN_PROCESS, kubectl, union};
use crate::field::excerpt;
use crate::schema::{ListType, Schema};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

const APPLY: &str = "Apply";
/// The most bytes of the paths of the conflicts that are reported.
const MAX_CONFLICT_BYTES: usize = 16 << 10;

/// A field that the applied configuration would change, and that another manager owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The manager.
    pub manager: String,
    /// `Apply` or `Update`.
    pub operation: String,
    /// The API version in which it has set the field.
    pub api_version: String,
    /// When it has last set the field.
    pub time: Option<String>,
    /// The subresource through which it has set the field.
    pub subresource: String,
    /// The field: `.spec.replicas`.
    pub path: String,
}

/// The object and its managed fields after an apply. `live` is `Null` if the object does not exist.
///
/// # Errors
/// The fields that other managers own and that would change, unless the apply is forced. Of very many,
/// only the first are returned.
pub fn apply(
    entries: Vec<ManagedFields>,
    live: &Value,
    config: &Value,
    schema: Option<Schema<'_>>,
    manager: &Manager,
    force: bool,
) -> Result<(Value, Vec<ManagedFields>), Vec<Conflict>> {
    // Clients need no force to undo what the control plane has changed, such as the replicas of a sleeping workload.
    apply_over(entries, live, config, schema, manager, |other| force || other == IN_PROCESS)
}

/// Whether somebody has applied the object, or a subresource.
pub(crate) fn is_applied(entries: &[ManagedFields], subresource: &str) -> bool {
    entries.iter().any(|entry| entry.operation == APPLY && entry.subresource == subresource)
}

/// Like [`apply()`], with a function that tells which managers yield their fields.
pub(crate) fn apply_over(
    mut entries: Vec<ManagedFields>,
    live: &Value,
    config: &Value,
    schema: Option<Schema<'_>>,
    manager: &Manager,
    yields: impl Fn(&str) -> bool,
) -> Result<(Value, Vec<ManagedFields>), Vec<Conflict>> {
    let wanted = ownable(extract(&owned_part(config.clone(), manager), schema));
    let is_own = |entry: &ManagedFields| entry.is_of(manager, APPLY);
    let others = || entries.iter().filter(|entry| !is_own(entry));
    let remaining = schema.and_then(|schema| union::without_replaced(live, config, schema));
    let mut merged = merge(remaining.as_ref().unwrap_or(live), config, schema);
    // Most applies change values only, and give up no field.
    let own = entries.iter().find(|entry| is_own(entry));
    if let Some(last) = own.filter(|last| !wanted.covers(&last.fields)) {
        let mut kept = wanted.clone();
        others().for_each(|entry| kept.include(entry.set()));
        // Metadata has fields of the system, which have no owner.
        kept.below.entry("f:metadata".to_owned()).or_insert_with(FieldSet::leaf);
        prune(&mut merged, &last.set(), &kept, schema);
    }
    set_nulls(&mut merged, config);
    let [before, after] = [differing(live, &merged), differing(&merged, live)];
    let is_changed = before != after;
    let mut changes = compare(&owned_part(before, manager), &owned_part(after, manager), schema);
    if let Some(remaining) = remaining {
        // The owners of a variant are asked before it is replaced.
        changes.set.include(compare(live, &remaining, schema).removed);
    }
    let mut budget = MAX_CONFLICT_BYTES;
    let contested =
        kubectl::last_applied(live, schema, manager).map(|own| changes.set.difference(&own));
    let contested = contested.as_ref().unwrap_or(&changes.set);
    let affected =
        others().filter(|entry| !yields(&entry.manager) && contested.may_be_in(&entry.fields));
    let conflicts: Vec<Conflict> =
        affected.flat_map(|entry| conflicts(entry, contested, &mut budget)).collect();
    if !conflicts.is_empty() {
        return Err(conflicts);
    }
    for lost in [&changes.set, &changes.removed] {
        entry::take(&mut entries, lost, is_own);
    }
    entry::store(&mut entries, manager, APPLY, wanted, is_changed);
    kubectl::update_last_applied(&mut merged, config, manager);
    Ok((merged, entries))
}

/// An object without the top-level fields that are the same in another.
fn differing(object: &Value, other: &Value) -> Value {
    let Some(fields) = object.as_object() else { return object.clone() };
    let differing = fields.iter().filter(|(name, value)| other.get(*name) != Some(*value));
    Value::Object(differing.map(|(name, value)| (name.clone(), value.clone())).collect())
}

fn conflicts(entry: &ManagedFields, changed: &FieldSet, budget: &mut usize) -> Vec<Conflict> {
    let paths = entry.set().intersection(changed).first_paths(budget).into_iter();
    let short = |text: &str| excerpt(text).into_owned();
    let conflict = |path| Conflict {
        manager: short(&entry.manager),
        operation: short(&entry.operation),
        api_version: short(&entry.api_version),
        time: entry.time.as_deref().map(short),
        subresource: short(&entry.subresource),
        path,
    };
    paths.map(conflict).collect()
}

/// The live value with the configuration merged into it, whoever owns the fields. Null does not remove an object or a
/// list whose parts have separate owners.
#[must_use]
pub fn merge(live: &Value, config: &Value, schema: Option<Schema<'_>>) -> Value {
    match (live, config) {
        _ if live == config => live.clone(),
        (Value::Object(live), Value::Object(config)) if granular(schema) => {
            let mut result = Map::new();
            for (name, before) in live {
                let merged = |value| merge(before, value, child(schema, name));
                result
                    .insert(name.clone(), config.get(name).map_or_else(|| before.clone(), merged));
            }
            let added = config.iter().filter(|(name, _)| !live.contains_key(*name));
            result.extend(added.map(|(name, value)| (name.clone(), value.clone())));
            Value::Object(result)
        }
        (Value::Array(live), Value::Array(config)) => match list_type(schema) {
            ListType::Atomic => Value::Array(config.clone()),
            list => Value::Array(merge_lists(list, live, config, schema.and_then(Schema::item))),
        },
        (Value::Object(_), Value::Null) if granular(schema) => live.clone(),
        (Value::Array(_), Value::Null) if *list_type(schema) != ListType::Atomic => live.clone(),
        _ => config.clone(),
    }
}

/// Sets the nulls of the configuration where no manager has left anything.
fn set_nulls(merged: &mut Value, config: &Value) {
    let (Some(fields), Some(config)) = (merged.as_object_mut(), config.as_object()) else { return };
    for (name, config) in config {
        let Some(value) = fields.get_mut(name) else { continue };
        if config.is_null() && is_empty(value) {
            *value = Value::Null;
        }
        set_nulls(value, config);
    }
}

fn is_empty(value: &Value) -> bool {
    value.as_object().is_some_and(Map::is_empty) || value.as_array().is_some_and(Vec::is_empty)
}

/// Merges the items of two lists, in the order of the configuration: init containers start in this
/// order, and a variable can only refer to earlier ones. Items that the configuration does not have
/// stay before the next one that both lists have.
fn merge_lists(
    list: &ListType,
    live: &[Value],
    config: &[Value],
    item: Option<Schema<'_>>,
) -> Vec<Value> {
    let named = |value| (element(list, item, value), value);
    let live: Vec<(String, &Value)> = live.iter().map(named).collect();
    let config: Vec<(String, &Value)> = config.iter().map(named).collect();
    let wanted: BTreeSet<&String> = config.iter().map(|(id, _)| id).collect();
    // Of items with the same keys, the first counts.
    let present: BTreeMap<&String, &Value> = live.iter().rev().map(|(id, it)| (id, *it)).collect();
    let is_other = |(id, _): &&(String, &Value)| !wanted.contains(id);
    let (mut result, mut added) = (Vec::new(), Vec::new());
    let mut rest = live.iter();
    for (id, value) in &config {
        let Some(before) = present.get(id) else {
            added.push((*value).clone());
            continue;
        };
        let passed = rest.by_ref().take_while(|(other, _)| other != id);
        result.extend(passed.filter(is_other).map(|(_, value)| (*value).clone()));
        result.append(&mut added);
        result.push(merge(before, value, item));
    }
    result.extend(rest.filter(is_other).map(|(_, value)| (*value).clone()));
    result.append(&mut added);
    result
}

/// Removes fields that the manager has applied before and that nobody owns any more. A field that
/// the schema declares is removed with everything in it: defaults that the server has set have no
/// owner, and no meaning without their parent.
fn prune(value: &mut Value, last: &FieldSet, kept: &FieldSet, schema: Option<Schema<'_>>) {
    let nobody = FieldSet::default();
    match value {
        Value::Object(fields) => {
            for (place, last) in &last.below {
                let Some(name) = place.strip_prefix("f:") else { continue };
                let Some(value) = fields.get_mut(name) else { continue };
                let kept = kept.below.get(place).unwrap_or(&nobody);
                let is_named = schema.is_some_and(|schema| schema.declares(name));
                if kept.is_empty() && (last.here || is_named) {
                    fields.remove(name);
                    continue;
                }
                prune(value, last, kept, child(schema, name));
                if is_empty(value) && kept.is_empty() {
                    fields.remove(name);
                }
            }
        }
        Value::Array(items) => {
            let (list, item) = (list_type(schema), schema.and_then(Schema::item));
            items.retain_mut(|value| {
                let place = element(list, item, value);
                let Some(last) = last.below.get(&place) else { return true };
                let kept = kept.below.get(&place).unwrap_or(&nobody);
                // Fields that others have only updated do not keep an item: it would lose its keys.
                if last.here && !kept.here {
                    return false;
                }
                prune(value, last, kept, item);
                true
            });
        }
        _ => {}
    }
}
