//! The same for [tagged](crate::tagged) values, which are mostly JSON.

use super::{keep, merge};
use crate::{Error, tagged, to_vec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// No other type is likely to accept `[[{"": []}]]`. JSON has no value that all refuse.
const UNLIKELY: &[u8] = b"\x91\x91\x81\xa0\x90";

/// As [`keep`]. The result has the form of `old`.
///
/// # Errors
/// As [`keep`].
pub fn keep_tagged<T: Serialize + DeserializeOwned>(
    old: &[u8],
    new: &[u8],
    removed: &[&str],
) -> Result<Option<Vec<u8>>, Error> {
    let new_value = || tagged::from_slice::<T>(new).map_err(Error::decode);
    if let Some(binary) = tagged::strip_tag(old) {
        let kept = match tagged::strip_tag(new) {
            Some(new) => keep::<T>(binary, new, removed)?,
            None => {
                let Ok(new) = to_vec(&new_value()?) else { return Ok(None) };
                keep::<T>(binary, &new, removed)?
            }
        };
        return Ok(kept.map(|kept| [&old[..1], &kept].concat()));
    }
    if tagged::strip_tag(new).is_none() && names(old).eq(names(new)) {
        return Ok(None);
    }
    let Ok(value) = serde_json::from_slice::<T>(old) else { return Ok(None) };
    let known = serde_json::to_vec(&value).map_err(Error::encode)?;
    if known == old {
        return Ok(None);
    }
    let new_value = new_value()?;
    let new = serde_json::to_vec(&new_value).map_err(Error::encode)?;
    let [Some(old), Some(known), Some(new)] = [old, &known, &new].map(to_binary) else {
        return Ok(None);
    };
    let is_unchanged = |binary: &[u8]| json_of(binary, &value).is_some();
    let Some(merged) = merge(&old, &known, &new, removed, UNLIKELY, &is_unchanged) else {
        return Ok(None);
    };
    json_of(&merged.bytes, &new_value).map(Some).ok_or_else(|| merged.refusal())
}

fn to_binary(json: &[u8]) -> Option<Vec<u8>> {
    rmp_serde::to_vec(&serde_json::from_slice::<Value>(json).ok()?).ok()
}

/// The same as JSON, if that is read as `value`.
fn json_of<T: Serialize + DeserializeOwned>(binary: &[u8], value: &T) -> Option<Vec<u8>> {
    let json = serde_json::to_vec(&rmp_serde::from_slice::<Value>(binary).ok()?).ok()?;
    let read: T = serde_json::from_slice(&json).ok()?;
    crate::json::check_read_back(value, &read).ok()?;
    Some(json)
}

/// The names of all fields in compact JSON, without decoding it.
fn names(mut json: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        loop {
            let text = &json[json.iter().position(|byte| *byte == b'"')? + 1..];
            let mut end = 0;
            while *text.get(end)? != b'"' {
                end += if text[end] == b'\\' { 2 } else { 1 };
            }
            json = &text[end + 1..];
            if json.starts_with(b":") {
                return Some(&text[..end]);
            }
        }
    })
}
