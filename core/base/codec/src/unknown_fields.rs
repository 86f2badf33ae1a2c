//! Finds the fields of an encoded value that a type does not know, and would therefore drop.
//!
//! A field is unknown if the type does not write it again, and reads the same value whatever the field holds. So a field that
//! the type reads under an alias is known. A field that is nil holds nothing that could be lost, and never counts.
//!
//! Unstable: only for Quorate's own crates.

mod kept;
#[cfg(test)]
mod tests;
mod tree;

pub use kept::UnknownFields;
pub use tree::has_same_fields;

use crate::json::check_read_back;
use crate::{from_slice, tagged, value};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use tree::{Content, Value};

/// A value of an extension type, which only code that ignores it accepts.
const UNREADABLE: &[u8] = b"\xd4\x7f\x00";
/// JSON has no value that all types refuse, but none is likely to accept `[[{"": []}]]`.
const UNLIKELY: &[u8] = b"\x91\x91\x81\xa0\x90";
/// The most kinds of fields that are tested in one value. Each test decodes the whole value.
const MAX_TESTS: usize = 256;

/// The paths, such as `address.zip`, of the fields of `bytes` that were lost when `value` was decoded from them. A field is
/// left out if its path ends with one of `removed`.
pub fn find<T: Serialize + DeserializeOwned>(
    value: &T,
    bytes: &[u8],
    removed: &[&str],
) -> Vec<String> {
    let Ok(known) = value::to_vec_unchecked(value) else { return Vec::new() };
    let is_unchanged =
        |bytes: &[u8]| from_slice::<T>(bytes).is_ok_and(|it| check_read_back(value, &it).is_ok());
    ignored(bytes, &known, removed, UNREADABLE, &is_unchanged).unwrap_or_default()
}

/// As [`find`], for a [tagged] value or JSON.
pub fn find_tagged<T: Serialize + DeserializeOwned>(
    value: &T,
    bytes: &[u8],
    removed: &[&str],
) -> Vec<String> {
    if let Some(binary) = tagged::strip_tag(bytes) {
        return find(value, binary, removed);
    }
    let to_binary =
        |json| rmp_serde::to_vec(&serde_json::from_slice::<serde_json::Value>(json).ok()?).ok();
    let read = |binary: &[u8]| -> Option<T> {
        let json = serde_json::to_vec(&rmp_serde::from_slice::<serde_json::Value>(binary).ok()?);
        serde_json::from_slice(&json.ok()?).ok()
    };
    let is_unchanged =
        |binary: &[u8]| read(binary).is_some_and(|it| check_read_back(value, &it).is_ok());
    let known = serde_json::to_vec(value).ok().filter(|known| known != bytes);
    let paths = known.as_deref().and_then(|known| {
        ignored(&to_binary(bytes)?, &to_binary(known)?, removed, UNLIKELY, &is_unchanged)
    });
    paths.unwrap_or_default()
}

/// The names of the fields that hold something in `old`, and occur nowhere in `new`. This needs no type.
#[must_use]
pub fn missing_names(old: &[u8], new: &[u8]) -> BTreeSet<String> {
    if has_same_fields(old, new) {
        return BTreeSet::new();
    }
    let Some((old, new)) = Value::parse(old).zip(Value::parse(new)) else { return BTreeSet::new() };
    let mut before = BTreeSet::new();
    let mut after = BTreeSet::new();
    old.visit_fields(&mut |name, value| before.extend((!value.is_nil()).then_some(name)));
    new.visit_fields(&mut |name, _| after.extend([name]));
    before.difference(&after).map(|name| tree::text(name).to_owned()).collect()
}

/// The fields that the type did not write again. Those with the same name, in maps that the type has written with the same
/// fields, count as one kind.
type Candidates<'a> = BTreeMap<(&'a [u8], Vec<&'a [u8]>), Candidate<'a>>;

struct Candidate<'a> {
    path: String,
    values: Vec<&'a [u8]>,
}

/// `known` is what the type makes of `old`, and `is_unchanged` tells whether it reads some bytes as the same value.
fn ignored(
    old: &[u8],
    known: &[u8],
    removed: &[&str],
    unreadable: &[u8],
    is_unchanged: &dyn Fn(&[u8]) -> bool,
) -> Option<Vec<String>> {
    if old == known {
        return None;
    }
    let old = Value::parse(old)?;
    let known = Value::parse(known)?;
    let mut candidates = Candidates::new();
    collect(&old, Some(&known), "", removed, &mut candidates);
    let tested = candidates.into_values().take(MAX_TESTS);
    let ignored = tested.filter(|it| is_unchanged(&old.with_replaced(&it.values, unreadable)));
    let paths: BTreeSet<_> = ignored.map(|it| it.path[1..].to_owned()).collect();
    let is_outermost =
        |path: &&String| !path.match_indices('.').any(|(at, _)| paths.contains(&path[..at]));
    Some(paths.iter().filter(is_outermost).cloned().collect())
}

/// Without `known`, as below a field that is read under an alias, every field of `old` is a candidate.
fn collect<'a>(
    old: &Value<'a>,
    known: Option<&Value<'a>>,
    path: &str,
    removed: &[&str],
    candidates: &mut Candidates<'a>,
) {
    if known.is_some_and(|known| known.bytes == old.bytes) {
        return;
    }
    match &old.content {
        Content::Scalar => {}
        Content::List(items) => {
            for (at, item) in items.iter().enumerate() {
                collect(item, known.and_then(|it| it.item(at)), path, removed, candidates);
            }
        }
        Content::Map(entries) => {
            let written = known.map(Value::entries).unwrap_or_default();
            for (name, value) in entries.iter().filter(|(_, value)| !value.is_nil()) {
                let path = format!("{path}.{}", tree::text(name));
                let counterpart = written.get(name).copied();
                if counterpart.is_none() {
                    let is_named =
                        |it: &&str| path.strip_suffix(it).is_some_and(|it| it.ends_with('.'));
                    if removed.iter().any(is_named) {
                        continue;
                    }
                    let kind = (*name, written.keys().copied().take(MAX_TESTS).collect());
                    let first = || Candidate { path: path.clone(), values: Vec::new() };
                    // A type that contains itself may have the field within the same field.
                    let values = &mut candidates.entry(kind).or_insert_with(first).values;
                    if values
                        .last()
                        .is_none_or(|last| last.as_ptr_range().end <= value.bytes.as_ptr())
                    {
                        values.push(value.bytes);
                    }
                }
                collect(value, counterpart, &path, removed, candidates);
            }
        }
    }
}
