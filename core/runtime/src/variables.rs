//! Reads environment variables as people write them.

use crate::{Error, Result};
use std::ffi::OsString;

/// Sets what a variable says in a builder.
pub(crate) type Apply<B> = fn(B, &str) -> Result<B>;

/// Applies the variables that are set and not empty. Also returns their names.
pub(crate) fn apply<B>(
    mut builder: B,
    variables: &[(&'static str, Apply<B>)],
    lookup: &dyn Fn(&str) -> Option<OsString>,
) -> Result<(B, Vec<&'static str>)> {
    let mut found = Vec::new();
    for &(name, apply) in variables {
        let value = lookup(name).unwrap_or_default();
        let text = value.to_str().ok_or_else(|| Error::setting(name, "is not UTF-8"))?;
        let text = text.trim();
        if !text.is_empty() {
            let applied = unquoted(text).and_then(|text| apply(builder, text));
            builder = applied.map_err(|error| Error::setting(name, error.to_string()))?;
            found.push(name);
        }
    }
    if found.contains(&"QUORATE_SECRET") && found.contains(&"QUORATE_SECRET_FILE") {
        return Err(Error::setting("QUORATE_SECRET", "cannot be set beside QUORATE_SECRET_FILE"));
    }
    Ok((builder, found))
}

/// Refuses a text in quotes. Removing them would move the data directory of an instance that has run with them.
pub(crate) fn unquoted(text: &str) -> Result<&str> {
    if text.starts_with(['"', '\'']) {
        return Err(Error::other(
            "has quotes around a value, which files for `--env-file` must not have: remove them",
        ));
    }
    Ok(text)
}

pub(crate) fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', '\n']).map(str::trim).filter(|item| !item.is_empty())
}

pub(crate) fn addresses(text: &str) -> impl Iterator<Item = &str> {
    list(text).flat_map(str::split_whitespace)
}
