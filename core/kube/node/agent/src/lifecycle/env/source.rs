//! Sources of environment variables: ConfigMaps, Secrets and Services.

use quorate_types::{ContextError, Quantity};
use std::collections::BTreeMap;

/// The data of a ConfigMap or Secret.
pub(crate) type Data = BTreeMap<String, Vec<u8>>;

/// Looks up sources in the pod's namespace.
pub(crate) trait Sources {
    /// The data of a ConfigMap; `None` if it does not exist.
    fn config_map(&self, name: &str) -> Option<Data>;
    /// The data of a Secret; `None` if it does not exist.
    fn secret(&self, name: &str) -> Option<Data>;

    /// The value of a key in the `ConfigMap` or `Secret` of this name; `None` if there is no such
    /// object, and `Some(None)` if it lacks the key. By default it is taken from a copy of all data.
    fn value(&self, kind: &str, name: &str, key: &str) -> Option<Option<Vec<u8>>> {
        let data = if kind == "Secret" { self.secret(name) } else { self.config_map(name) };
        Some(data?.remove(key))
    }

    /// Whether it is known if the object of this kind and name exists. By default it is.
    fn has_synced(&self, _kind: &str, _name: &str) -> bool {
        true
    }

    /// The variables with the addresses of Services, in order: with `links`, of all Services in the
    /// namespace, otherwise only of the API. By default there are none.
    fn service_variables(&self, _links: bool) -> Vec<(String, String)> {
        Vec::new()
    }

    /// The node's allocatable ephemeral storage, for containers without a limit.
    fn storage(&self) -> Quantity {
        Quantity::ZERO
    }
}

/// Fails while it is not known whether an object exists.
pub(crate) fn check_synced(
    sources: &dyn Sources,
    kind: &str,
    name: &str,
) -> Result<(), ContextError> {
    match sources.has_synced(kind, name) {
        true => Ok(()),
        false => {
            Err(format!("{kind} {name:?} is not known yet, the node's cache has not synced").into())
        }
    }
}

/// The data of a ConfigMap or Secret; `None` if it is known not to exist and the reference is optional.
pub(crate) fn optional(
    sources: &dyn Sources,
    optional: Option<bool>,
    kind: &str,
    name: &str,
) -> Result<Option<Data>, ContextError> {
    check_synced(sources, kind, name)?;
    let data = if kind == "Secret" { sources.secret(name) } else { sources.config_map(name) };
    existing(data, optional, kind, name)
}

/// Fails if an object that is not optional was not found.
fn existing<T>(
    found: Option<T>,
    optional: Option<bool>,
    kind: &str,
    name: &str,
) -> Result<Option<T>, ContextError> {
    if found.is_none() && optional != Some(true) {
        return Err(format!("{kind} {name:?} does not exist, create it or mark it optional").into());
    }
    Ok(found)
}

/// The value of one key; `None` if it is missing and optional.
pub(super) fn key(
    sources: &dyn Sources,
    is_optional: Option<bool>,
    kind: &str,
    name: &str,
    key: &str,
) -> Result<Option<String>, ContextError> {
    check_synced(sources, kind, name)?;
    let found = existing(sources.value(kind, name, key), is_optional, kind, name)?;
    let Some(value) = found else { return Ok(None) };
    match value {
        Some(value) => text(key, value).map(Some),
        None if is_optional == Some(true) => Ok(None),
        None => {
            Err(format!("{kind} {name:?} has no key {key:?}, add it or mark it optional").into())
        }
    }
}

/// Checks that a value can be an environment variable.
pub(super) fn text(key: &str, value: Vec<u8>) -> Result<String, ContextError> {
    let text = String::from_utf8(value)
        .map_err(|_| format!("the value of key {key:?} is not UTF-8, mount it as a file"))?;
    if text.contains('\0') {
        return Err(
            format!("the value of key {key:?} contains a NUL byte, mount it as a file").into()
        );
    }
    Ok(text)
}
