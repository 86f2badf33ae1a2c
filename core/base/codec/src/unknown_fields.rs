//! Carries the fields that a type does not know from a stored value over to the one that replaces it.
//!
//! A field is unknown if the type reads the same value whatever the field holds. So one that it reads under an alias, or reads
//! without writing it again, is not carried over.
//!
//! Invariant: the type reads the result as it reads the new value.
//!
//! Unstable: only for Quorate's own crates.

mod json;
mod pairing;
#[cfg(test)]
mod tests;
mod tree;

pub use json::keep_tagged;

use crate::{Error, from_slice, to_vec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use tree::{Content, Value};

/// A value of an extension type, which only code that ignores it accepts.
const UNREADABLE: &[u8] = b"\xd4\x7f\x00";

/// `new` with the fields of `old` that `T` does not know; `None` if there are none, or `old` is no `T`. A field is left out if its
/// path, such as `address.zip`, ends with one of `removed`.
///
/// # Errors
/// With these fields, `T` would read another value.
pub fn keep<T: Serialize + DeserializeOwned>(
    old: &[u8],
    new: &[u8],
    removed: &[&str],
) -> Result<Option<Vec<u8>>, Error> {
    if tree::has_same_fields(old, new) {
        return Ok(None);
    }
    let Ok(value) = from_slice::<T>(old) else { return Ok(None) };
    let Ok(known) = to_vec(&value) else { return Ok(None) };
    if known == old {
        return Ok(None);
    }
    let Some(merged) =
        merge(old, &known, new, removed, UNREADABLE, &|bytes| reads_as(bytes, &value))
    else {
        return Ok(None);
    };
    if !reads_as(&merged.bytes, &from_slice::<T>(new)?) {
        return Err(merged.refusal());
    }
    Ok(Some(merged.bytes))
}

fn reads_as<T: Serialize + DeserializeOwned>(bytes: &[u8], value: &T) -> bool {
    from_slice::<T>(bytes).is_ok_and(|read| crate::json::check_read_back(value, &read).is_ok())
}

struct Merged {
    bytes: Vec<u8>,
    /// The fields that were added.
    paths: Vec<String>,
}

impl Merged {
    fn refusal(&self) -> Error {
        let paths = self.paths.join("`, `");
        Error::encode(format_args!("it cannot keep `{paths}`, which this release does not know"))
    }
}

/// A field that the type did not write again.
struct Field<'a> {
    path: String,
    name: &'a [u8],
    value: &'a [u8],
    /// The map of the new value that it belongs into.
    target: &'a [u8],
}

/// `known` is what the type makes of `old`, and `is_unchanged` tells whether it reads some bytes as that.
fn merge(
    old: &[u8],
    known: &[u8],
    new: &[u8],
    removed: &[&str],
    unreadable: &[u8],
    is_unchanged: &dyn Fn(&[u8]) -> bool,
) -> Option<Merged> {
    let old = Value::parse(old)?;
    let known = Value::parse(known)?;
    let new = Value::parse(new)?;
    let mut fields = Vec::new();
    collect(&old, &known, &new, "", &mut fields);
    fields.retain(|field| !removed.iter().any(|it| field.path.ends_with(&format!(".{it}"))));
    // The items of a list have one type, so each path is tried once.
    let mut by_path: BTreeMap<&str, Vec<&Field<'_>>> = BTreeMap::new();
    for field in &fields {
        by_path.entry(&field.path).or_default().push(field);
    }
    let are_ignored = |fields: &[&Field<'_>]| {
        let values: Vec<_> = fields.iter().map(|field| field.value).collect();
        is_unchanged(&old.with_replaced(&values, unreadable))
    };
    if !fields.is_empty() && !are_ignored(&fields.iter().collect::<Vec<_>>()) {
        by_path.retain(|_, fields| are_ignored(fields));
    }
    if by_path.is_empty() {
        return None;
    }
    let added = by_path.values().flatten().map(|field| (field.target, field.name, field.value));
    let bytes = new.with_entries(added);
    Some(Merged { bytes, paths: by_path.keys().map(|path| path[1..].to_owned()).collect() })
}

/// Finds the fields of `old` that neither of the others has, where `new` still has a place for them.
fn collect<'a>(
    old: &Value<'a>,
    known: &Value<'a>,
    new: &Value<'a>,
    path: &str,
    fields: &mut Vec<Field<'a>>,
) {
    if old.bytes == known.bytes {
        return;
    }
    match (&old.content, &known.content, &new.content) {
        (Content::Map(entries), Content::Map(known_entries), Content::Map(new_entries)) => {
            let known_entries: BTreeMap<_, _> =
                known_entries.iter().map(|(k, v)| (*k, v)).collect();
            let new_entries: BTreeMap<_, _> = new_entries.iter().map(|(k, v)| (*k, v)).collect();
            for (name, value) in entries {
                let path = format!("{path}.{}", tree::text(name));
                match (known_entries.get(name), new_entries.get(name)) {
                    (Some(known), Some(new)) => collect(value, known, new, &path, fields),
                    (None, None) => {
                        fields.push(Field { path, name, value: value.bytes, target: new.bytes });
                    }
                    _ => {}
                }
            }
        }
        (Content::List(items), Content::List(known_items), Content::List(new_items)) => {
            // A set may be written in another order than it was read.
            let origins = pairing::pair(items, known_items);
            let pairs = pairing::pair(known_items, new_items);
            for (new, at) in new_items.iter().zip(pairs) {
                if let Some(at) = at
                    && let Some(origin) = origins[at]
                {
                    collect(&items[origin], &known_items[at], new, path, fields);
                }
            }
        }
        _ => {}
    }
}
