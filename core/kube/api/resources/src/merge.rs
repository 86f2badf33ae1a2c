//! Three-way merge of the new manifest, the last applied one and the live object.
//!
//! Fields of the new manifest are set; fields that only the last applied manifest had are removed; all other
//! fields are kept. Lists are replaced as a whole, unless the table of merge keys says how their items are
//! identified.
//!
//! Properties (checked by property tests): without a last applied manifest nothing is removed; a second merge
//! changes nothing; the result contains every field of the new manifest.

use serde_json::{Map, Value};
use std::collections::HashMap;

/// How list items are identified when manifests are merged, by the name of the list.
///
/// The first field that every item has is used. Lists without an entry are replaced as a whole.
pub type MergeKeys = &'static [(&'static str, &'static [&'static str])];

/// Merges three values as the module describes.
#[must_use]
pub fn three_way(last: &Value, new: &Value, live: &Value, keys: MergeKeys) -> Value {
    match (new, live) {
        (Value::Object(new), Value::Object(live)) => {
            Value::Object(merge_maps(last.as_object(), new, live, keys))
        }
        _ => new.clone(),
    }
}

fn merge_maps(
    last: Option<&Map<String, Value>>,
    new: &Map<String, Value>,
    live: &Map<String, Value>,
    keys: MergeKeys,
) -> Map<String, Value> {
    let mut result = live.clone();
    for key in last.into_iter().flat_map(Map::keys).filter(|key| !new.contains_key(*key)) {
        result.remove(key);
    }
    for (key, value) in new {
        let before = last.and_then(|last| last.get(key)).unwrap_or(&Value::Null);
        let merged = match (value, live.get(key)) {
            // Null is a value there.
            (Value::Null, Some(Value::Null)) => continue,
            (Value::Null, _) => {
                result.remove(key);
                continue;
            }
            (Value::Object(_), Some(current @ Value::Object(_))) => {
                three_way(before, value, current, keys)
            }
            (Value::Array(items), Some(Value::Array(current))) => {
                let before = before.as_array().map_or(&[][..], Vec::as_slice);
                merge_lists(key, before, items, current, keys)
            }
            _ => value.clone(),
        };
        result.insert(key.clone(), merged);
    }
    result
}

fn merge_lists(
    name: &str,
    last: &[Value],
    new: &[Value],
    live: &[Value],
    keys: MergeKeys,
) -> Value {
    let candidates = keys.iter().find(|(list, _)| *list == name).map_or(&[][..], |(_, all)| *all);
    let indexed = |field: &&'static str| Some((*field, unique(field, new)?, unique(field, live)?));
    let Some((field, in_new, in_live)) = candidates.iter().find_map(indexed) else {
        return Value::Array(new.to_vec());
    };
    let in_last: HashMap<&Value, &Value> =
        last.iter().rev().filter_map(|item| Some((item.get(field)?, item))).collect();
    let merge = |item: &Value| match in_live.get(&item[field]) {
        Some(at) => {
            let before = in_last.get(&item[field]).copied().unwrap_or(&Value::Null);
            three_way(before, item, &live[*at], keys)
        }
        None => item.clone(),
    };
    let is_foreign =
        |item: &Value| !in_new.contains_key(&item[field]) && !in_last.contains_key(&item[field]);
    // If the live list has all new items in the same order, the live order is kept.
    let places: Option<Vec<_>> = new.iter().map(|item| in_live.get(&item[field])).collect();
    if places.is_some_and(|places| places.is_sorted()) {
        let kept = |item: &Value| match in_new.get(&item[field]) {
            Some(at) => Some(merge(&new[*at])),
            None => is_foreign(item).then(|| item.clone()),
        };
        return live.iter().filter_map(kept).collect();
    }
    new.iter().map(merge).chain(live.iter().filter(|item| is_foreign(item)).cloned()).collect()
}

/// The positions of the items by the value of a field; `None` unless each has a value of its own.
fn unique<'v>(field: &str, items: &'v [Value]) -> Option<HashMap<&'v Value, usize>> {
    let ids = items.iter().map(|item| &item[field]).zip(0..).filter(|(id, _)| !id.is_null());
    Some(ids.collect::<HashMap<_, _>>()).filter(|places| places.len() == items.len())
}

#[cfg(test)]
mod tests;
