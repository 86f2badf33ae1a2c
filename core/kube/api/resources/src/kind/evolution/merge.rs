//! Keeps what a writer could not see.
//!
//! The writer saw `seen` of `whole`, and wrote `written`. What it has not changed is taken from `whole`.

use crate::{Error, Object};
use serde_json::{Map, Value};
use std::collections::{HashMap, VecDeque};

type Fields = Map<String, Value>;

/// The fields that identify an item of a list after it was changed. Conditions have a `type`.
const ITEM_KEYS: [&str; 2] = ["name", "type"];

/// Merges for a writer that sees objects in another version. `None` if the result would not look to the writer
/// like what it wrote.
pub(super) fn across(
    written: &Object,
    whole: &Object,
    to_writer: impl Fn(&Object) -> Result<Object, Error>,
    from_writer: impl Fn(&Object) -> Result<Object, Error>,
) -> Option<Object> {
    let seen = from_writer(&to_writer(whole).ok()?).ok()?;
    let mut merged = written.clone();
    fields(&seen.body, &mut merged.body, &whole.body);
    (to_writer(&merged).ok()?.body == to_writer(written).ok()?.body).then_some(merged)
}

pub(crate) fn fields(seen: &Fields, written: &mut Fields, whole: &Fields) {
    written.retain(|name, value| whole.contains_key(name) || seen.get(name) != Some(&*value));
    for (name, whole) in whole {
        match (seen.get(name), written.get_mut(name)) {
            (Some(seen), Some(written)) => value(seen, written, whole),
            (None, None) => drop(written.insert(name.clone(), whole.clone())),
            _ => {}
        }
    }
}

fn value(seen: &Value, written: &mut Value, whole: &Value) {
    if seen == whole {
        return;
    }
    if written == seen {
        return written.clone_from(whole);
    }
    match (seen, written, whole) {
        (Value::Object(seen), Value::Object(written), Value::Object(whole)) => {
            fields(seen, written, whole);
        }
        (Value::Array(seen), Value::Array(written), Value::Array(whole))
            if seen.len() == whole.len() =>
        {
            items(seen, written, whole);
        }
        _ => {}
    }
}

/// An item is never identified by its position: it would get the fields of another one.
fn items(seen: &[Value], written: &mut [Value], whole: &[Value]) {
    let mut equal: HashMap<&Value, VecDeque<usize>> = HashMap::new();
    seen.iter().enumerate().for_each(|(at, item)| equal.entry(item).or_default().push_back(at));
    let (mut is_taken, mut changed) = (vec![false; seen.len()], Vec::new());
    for item in written {
        match equal.get_mut(&*item).and_then(VecDeque::pop_front) {
            Some(at) => {
                is_taken[at] = true;
                item.clone_from(&whole[at]);
            }
            None => changed.push(item),
        }
    }
    let mut named: HashMap<(&str, Value), VecDeque<usize>> = HashMap::new();
    for (at, item) in seen.iter().enumerate() {
        for id in ITEM_KEYS.into_iter().filter_map(|key| Some((key, item.get(key)?.clone()))) {
            named.entry(id).or_default().push_back(at);
        }
    }
    for item in changed {
        let id = ITEM_KEYS.into_iter().find_map(|key| Some((key, item.get(key)?.clone())));
        let Some(places) = id.and_then(|id| named.get_mut(&id)) else { continue };
        if let Some(at) = std::iter::from_fn(|| places.pop_front()).find(|at| !is_taken[*at]) {
            is_taken[at] = true;
            value(&seen[at], item, &whole[at]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn unseen_fields_follow_their_item() {
        let seen = json!([{ "name": "a", "run": 1 }, { "run": 2 }, { "run": 3 }]);
        let whole =
            json!([{ "name": "a", "run": 1, "x": 1 }, { "run": 2, "x": 2 }, { "run": 3, "x": 3 }]);
        let mut written = json!([{ "run": 3 }, { "run": 4 }, { "name": "a", "run": 5 }]);
        value(&seen, &mut written, &whole);
        assert_eq!(
            written,
            json!([{ "run": 3, "x": 3 }, { "run": 4 }, { "name": "a", "run": 5, "x": 1 }])
        );
    }

    #[test]
    fn unseen_fields_go_with_their_parent() {
        let seen = json!({ "gone": { "a": 1 }, "kept": { "a": 1 } });
        let whole = json!({ "gone": { "a": 1, "x": 1 }, "kept": { "a": 1, "x": 2 } });
        let mut written = json!({ "kept": {} });
        value(&seen, &mut written, &whole);
        assert_eq!(written, json!({ "kept": { "x": 2 } }));
    }
}
