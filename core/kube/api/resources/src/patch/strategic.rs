//! Strategic merge patch: a merge patch that knows which lists merge item by item.
//!
//! Directives: `$patch` (`replace`, `delete`, `merge`) in objects and in items of lists,
//! `$deleteFromPrimitiveList/<list>`, `$setElementOrder/<list>` and `$retainKeys`.

use super::PatchError;
use crate::field::excerpt;
use crate::schema::Schema;
use serde_json::{Map, Value};
use std::collections::{BTreeSet, HashMap, HashSet};

type Fields = Map<String, Value>;

const PATCH: &str = "$patch";
const RETAIN: &str = "$retainKeys";
const DELETE_ITEMS: &str = "$deleteFromPrimitiveList/";
const ORDER: &str = "$setElementOrder/";

/// What reading the keys of the merged lists may cost, about in bytes. That is enough to merge every list of the
/// largest object twice. Only a patch that names an item many times merges the lists in it more often.
const BUDGET: usize = 16 << 20;

/// The document after the patch. Without a schema it is a merge patch with directives.
///
/// # Errors
/// The patch is not an object, a directive is malformed, or it merges the same lists too often.
pub fn strategic_patch(
    document: &Value,
    patch: &Value,
    schema: Option<Schema<'_>>,
) -> Result<Value, PatchError> {
    strategic_patch_owned(document.clone(), patch, schema)
}

/// Like [`strategic_patch`], for a caller that no longer needs the document.
#[doc(hidden)]
pub fn strategic_patch_owned(
    document: Value,
    patch: &Value,
    schema: Option<Schema<'_>>,
) -> Result<Value, PatchError> {
    let (Value::Object(fields), Value::Object(patch)) = (document, patch) else {
        return Err(PatchError::malformed("a strategic merge patch must be an object"));
    };
    let mut budget = BUDGET;
    patch_object(fields, patch, schema, &mut budget).map(Value::Object)
}

fn patch_object(
    mut fields: Fields,
    patch: &Fields,
    schema: Option<Schema<'_>>,
    budget: &mut usize,
) -> Result<Fields, PatchError> {
    match directive(patch)? {
        Some("replace") => return Ok(plain(patch)),
        Some("delete") => return Ok(Fields::new()),
        _ => {}
    }
    retain(&mut fields, patch)?;
    for (name, value) in patch.iter().filter(|(name, _)| !name.starts_with('$')) {
        let schema = schema.and_then(|schema| schema.field(name));
        patch_field(&mut fields, name, value, patch, schema, budget)?;
    }
    only_directives(&mut fields, patch, schema, budget)?;
    Ok(fields)
}

fn patch_field(
    fields: &mut Fields,
    name: &str,
    value: &Value,
    patch: &Fields,
    schema: Option<Schema<'_>>,
    budget: &mut usize,
) -> Result<(), PatchError> {
    let next = match (value, fields.remove(name)) {
        (Value::Null, _) => return Ok(()),
        (Value::Object(patch), Some(Value::Object(current))) => {
            Value::Object(patch_object(current, patch, schema, budget)?)
        }
        (Value::Object(patch), _) => {
            Value::Object(patch_object(Fields::new(), patch, schema, budget)?)
        }
        (Value::Array(items), current) => {
            let current = match current {
                Some(Value::Array(current)) => current,
                _ => Vec::new(),
            };
            let order = patch.get(&format!("{ORDER}{name}")).and_then(Value::as_array);
            let dropped = patch.get(&format!("{DELETE_ITEMS}{name}")).and_then(Value::as_array);
            Value::Array(patch_list(current, items, order, dropped, schema, budget)?)
        }
        (value, _) => value.clone(),
    };
    fields.insert(name.to_owned(), next);
    Ok(())
}

/// Lists for which the patch has only directives, that is, deletions or an order.
fn only_directives(
    fields: &mut Fields,
    patch: &Fields,
    schema: Option<Schema<'_>>,
    budget: &mut usize,
) -> Result<(), PatchError> {
    for directive in patch.keys() {
        let name = directive.strip_prefix(DELETE_ITEMS).or_else(|| directive.strip_prefix(ORDER));
        let Some(name) = name.filter(|name| !patch.contains_key(*name)) else { continue };
        if fields.get(name).is_some_and(Value::is_array) {
            let schema = schema.and_then(|schema| schema.field(name));
            patch_field(fields, name, &Value::Array(Vec::new()), patch, schema, budget)?;
        }
    }
    Ok(())
}

fn patch_list(
    current: Vec<Value>,
    patch: &[Value],
    order: Option<&Vec<Value>>,
    dropped: Option<&Vec<Value>>,
    schema: Option<Schema<'_>>,
    budget: &mut usize,
) -> Result<Vec<Value>, PatchError> {
    let merges = schema.is_some_and(|schema| schema.has_strategy("merge"));
    if !merges && order.is_none() && dropped.is_none() {
        return Ok(patch.iter().map(without_directives).collect());
    }
    let key = schema.and_then(Schema::merge_key);
    let cost: usize = current.iter().map(|item| identity(item, key).map_or(1, weight)).sum();
    *budget = budget.checked_sub(cost).ok_or_else(|| {
        PatchError::malformed("the patch merges the same lists too often: name each item once")
    })?;
    let before: Vec<_> = current.iter().map(|item| identity(item, key).cloned()).collect();
    let merged = match key {
        Some(key) => merge_items(current, patch, key, schema.and_then(Schema::item), budget)?,
        None => merge_values(current, patch, dropped.map_or(&[], Vec::as_slice)),
    };
    let before = places(before.iter().map(Option::as_ref));
    let order = places(order.map_or(patch, Vec::as_slice).iter().map(|item| identity(item, key)));
    Ok(ordered(merged, &before, &order, key))
}

/// What tells an item from the others: its merge key, or in a list without one the item itself.
fn identity<'v>(item: &'v Value, key: Option<&str>) -> Option<&'v Value> {
    key.map_or(Some(item), |key| item.get(key))
}

fn weight(value: &Value) -> usize {
    16 + match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(weight).sum(),
        Value::Object(fields) => fields.iter().map(|(name, it)| name.len() + weight(it)).sum(),
        _ => 0,
    }
}

/// The first position of each identity in a list.
type Places<'v> = HashMap<Option<&'v Value>, usize>;

fn places<'v>(identities: impl Iterator<Item = Option<&'v Value>>) -> Places<'v> {
    let mut places = Places::new();
    for (at, identity) in identities.enumerate() {
        places.entry(identity).or_insert(at);
    }
    places
}

fn merge_values(mut current: Vec<Value>, patch: &[Value], dropped: &[Value]) -> Vec<Value> {
    let dropped: HashSet<&Value> = dropped.iter().collect();
    current.retain(|item| !dropped.contains(item));
    let mut present: HashSet<&Value> = current.iter().collect();
    let added: Vec<Value> = patch.iter().filter(|item| present.insert(*item)).cloned().collect();
    current.extend(added);
    current
}

fn merge_items(
    current: Vec<Value>,
    patch: &[Value],
    key: &str,
    schema: Option<Schema<'_>>,
    budget: &mut usize,
) -> Result<Vec<Value>, PatchError> {
    let replaces = |item: &Value| {
        let only = item.as_object().is_some_and(|fields| fields.len() == 1);
        only && item.get(PATCH).and_then(Value::as_str) == Some("replace")
    };
    if patch.iter().any(replaces) {
        let items = patch.iter().filter(|item| !replaces(item));
        return Ok(items.map(without_directives).collect());
    }
    let mut positions: HashMap<Value, BTreeSet<usize>> = HashMap::new();
    for (at, item) in current.iter().enumerate() {
        if let Some(id) = item.get(key) {
            positions.entry(id.clone()).or_default().insert(at);
        }
    }
    // A deleted item leaves a gap, so that the positions of the others stay.
    let mut merged: Vec<Option<Value>> = current.into_iter().map(Some).collect();
    for item in patch {
        let shown = || excerpt(&item.to_string()).into_owned();
        let fields = item.as_object().ok_or_else(|| {
            PatchError::malformed(format!("items of the list must be objects: {}", shown()))
        })?;
        let id = fields.get(key).ok_or_else(|| {
            let item = shown();
            PatchError::malformed(format!("map: {item} does not contain declared merge key: {key}"))
        })?;
        if directive(fields)? == Some("delete") {
            positions.remove(id).into_iter().flatten().for_each(|at| merged[at] = None);
            continue;
        }
        let at = positions.get_mut(id).and_then(BTreeSet::pop_first).unwrap_or_else(|| {
            merged.push(None);
            merged.len() - 1
        });
        let before = match merged[at].take() {
            Some(Value::Object(before)) => before,
            _ => Fields::new(),
        };
        let after = patch_object(before, fields, schema, budget)?;
        if let Some(id) = after.get(key) {
            positions.entry(id.clone()).or_default().insert(at);
        }
        merged[at] = Some(Value::Object(after));
    }
    Ok(merged.into_iter().flatten().collect())
}

/// Sorts a merged list. Items that the patch mentions have its order, or the order that it sets;
/// every other item stays before the items that it preceded.
fn ordered(
    merged: Vec<Value>,
    before: &Places<'_>,
    order: &Places<'_>,
    key: Option<&str>,
) -> Vec<Value> {
    let (mut named, mut others) = (Vec::new(), Vec::new());
    for item in merged {
        let id = identity(&item, key);
        let (former, wanted) = (before.get(&id).copied(), order.get(&id).copied());
        match wanted {
            Some(wanted) => named.push((wanted, former, item)),
            None => others.push((former, item)),
        }
    }
    named.sort_by_key(|(wanted, ..)| *wanted);
    let mut result = Vec::with_capacity(named.len() + others.len());
    let mut others = others.into_iter().peekable();
    for (_, here, item) in named {
        while let Some((_, other)) = others.next_if(|(former, _)| *former < here) {
            result.push(other);
        }
        result.push(item);
    }
    result.extend(others.map(|(_, item)| item));
    result
}

fn retain(fields: &mut Fields, patch: &Fields) -> Result<(), PatchError> {
    let Some(keys) = patch.get(RETAIN) else { return Ok(()) };
    let keys =
        keys.as_array().ok_or_else(|| PatchError::malformed("$retainKeys must be a list"))?;
    let keys: HashSet<&str> = keys.iter().filter_map(Value::as_str).collect();
    fields.retain(|name, _| keys.contains(name.as_str()));
    Ok(())
}

fn directive(patch: &Fields) -> Result<Option<&str>, PatchError> {
    match patch.get(PATCH).map(|value| value.as_str()) {
        None => Ok(None),
        Some(Some(text @ ("replace" | "delete" | "merge"))) => Ok(Some(text)),
        Some(_) => {
            let found = patch[PATCH].to_string();
            Err(PatchError::malformed(format!("unknown patch type found: {}", excerpt(&found))))
        }
    }
}

/// The fields of a patch that replaces an object, without directives and nulls.
fn plain(patch: &Fields) -> Fields {
    let own = patch.iter().filter(|(name, value)| !name.starts_with('$') && !value.is_null());
    own.map(|(name, value)| (name.clone(), without_directives(value))).collect()
}

fn without_directives(value: &Value) -> Value {
    match value {
        Value::Object(fields) => Value::Object(plain(fields)),
        Value::Array(items) => Value::Array(items.iter().map(without_directives).collect()),
        other => other.clone(),
    }
}
