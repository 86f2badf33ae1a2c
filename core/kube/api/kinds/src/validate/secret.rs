//! Validates ConfigMaps and secrets. Secrets of a known type must have the keys that programs expect.

use super::common::{MAX_DATA, decoded, size};
use super::{Faults, formats, table};
use crate::json::{At, Fields};
use quorate_resources::{FieldError, Object, field};

pub(crate) fn config_map(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Faults::default();
    let (data, binary) = (At::top(object, "data"), At::top(object, "binaryData"));
    let mut bytes = encoded_data(&binary, &mut faults);
    for (key, at) in table::entries(&data) {
        table::format(&at, key, formats::data_key, &mut faults);
        if binary.value.get(key).is_some() {
            faults.push(at.invalid("duplicate of key present in binaryData"));
        }
        bytes += at.text().len();
    }
    size(&data, bytes, MAX_DATA, &mut faults);
    frozen(object, old, &["data", "binaryData", "immutable"], &mut faults);
    faults
}

/// Checks the keys of a map of base64 texts, and returns the number of bytes in it.
fn encoded_data(data: &At<'_>, faults: &mut Faults) -> usize {
    let mut bytes = 0;
    for (key, at) in table::entries(data) {
        table::format(&at, key, formats::data_key, faults);
        bytes += at.text().trim_end_matches('=').len() * 3 / 4;
    }
    bytes
}

/// Checks that an object with `immutable: true` has not changed.
fn frozen(object: &Object, old: Option<&Object>, fields: &[&str], faults: &mut Faults) {
    let Some(old) = old.filter(|old| *At::top(old, "immutable").value == true) else { return };
    for name in fields {
        let (new, old) = (At::top(object, name), At::top(old, name));
        if new.value != old.value && !(new.is_empty() && old.is_empty()) {
            faults.push(new.forbidden("field is immutable when `immutable` is set"));
        }
    }
}

/// What a type of secret requires of its keys.
#[derive(Clone, Copy, PartialEq)]
enum RequiredKeys {
    All,
    Any,
    Content,
    Json,
}

const TYPES: &[(&str, RequiredKeys, &[&str])] = &[
    ("kubernetes.io/tls", RequiredKeys::All, &["tls.crt", "tls.key"]),
    ("kubernetes.io/ssh-auth", RequiredKeys::Content, &["ssh-privatekey"]),
    ("kubernetes.io/dockercfg", RequiredKeys::Json, &[".dockercfg"]),
    ("kubernetes.io/dockerconfigjson", RequiredKeys::Json, &[".dockerconfigjson"]),
    ("kubernetes.io/basic-auth", RequiredKeys::Any, &["username", "password"]),
];

const ACCOUNT_TOKEN: &str = "kubernetes.io/service-account-token";
const ACCOUNT_NAME: &str = "kubernetes.io/service-account.name";

pub(crate) fn secret(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Faults::default();
    let (kind, data) = (At::top(object, "type").text(), At::top(object, "data"));
    let bytes = encoded_data(&data, &mut faults);
    size(&data, bytes, MAX_DATA, &mut faults);
    if let Some((_, needs, keys)) = TYPES.iter().find(|(name, ..)| *name == kind) {
        typed(kind, *needs, keys, &data, &mut faults);
    }
    let account = object.metadata.annotations.get(ACCOUNT_NAME);
    if kind == ACCOUNT_TOKEN && account.is_none_or(String::is_empty) {
        let path = field::child("metadata.annotations", ACCOUNT_NAME);
        faults.push(FieldError::required(path, "must name the service account of the token"));
    }
    frozen(object, old, &["data", "immutable"], &mut faults);
    table::unchanged(object, old, &["type"], &mut faults);
    faults
}

fn typed(kind: &str, needs: RequiredKeys, keys: &[&str], data: &At<'_>, faults: &mut Faults) {
    if needs == RequiredKeys::Any && keys.iter().any(|key| data.field(key).is_set()) {
        return;
    }
    for key in keys {
        let at = table::renamed(&data.field(key), format!("data[{key}]"));
        if !at.is_set() || needs == RequiredKeys::Content && at.is_empty() {
            faults.push(at.required(&format!("is required for secrets of type {kind}")));
        } else if needs == RequiredKeys::Json
            && serde_json::from_slice::<Option<Fields>>(&decoded(&at)).is_err()
        {
            faults.push(at.invalid("must be a Docker configuration in JSON"));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::validate::tests::faults;
    use serde_json::{Value, json};

    #[test]
    fn typed_secrets_require_their_keys() {
        let paths = |kind: &str, plain: Value| -> Vec<String> {
            let secret = json!({ "apiVersion": "v1", "kind": "Secret", "type": kind,
                "metadata": { "name": "s", "namespace": "shop" }, "stringData": plain });
            faults(secret, None).into_iter().map(|fault| fault.path).collect()
        };
        let tls = "kubernetes.io/tls";
        assert_eq!(paths(tls, json!({ "tls.crt": "", "tls.key": "" })), [""; 0]);
        assert_eq!(paths(tls, json!({ "a": "b" })), ["data[tls.crt]", "data[tls.key]"]);
        let login = "kubernetes.io/basic-auth";
        assert_eq!(paths(login, json!({ "password": "x" })), [""; 0]);
        assert_eq!(paths(login, json!({ "pass": "x" })), ["data[username]", "data[password]"]);
        let docker = "kubernetes.io/dockerconfigjson";
        assert_eq!(paths(docker, json!({ ".dockerconfigjson": "{\"auths\":{}}" })), [""; 0]);
        assert_eq!(
            paths(docker, json!({ ".dockerconfigjson": "auths" })),
            ["data[.dockerconfigjson]"]
        );
        let token = "kubernetes.io/service-account-token";
        assert_eq!(
            paths(token, json!({})),
            ["metadata.annotations[kubernetes.io/service-account.name]"]
        );
        assert_eq!(paths("Opaque", json!({ "a": "b" })), [""; 0]);
        assert_eq!(paths("example.com/own", json!({})), [""; 0]);
    }

    #[test]
    fn data_beyond_a_mebibyte_is_refused() {
        let object = |kind: &str, size: usize| {
            let field = if kind == "Secret" { "stringData" } else { "data" };
            json!({ "apiVersion": "v1", "kind": kind, "metadata": { "name": "big" },
                field: { "a": "x".repeat(size) } })
        };
        for kind in ["Secret", "ConfigMap"] {
            assert_eq!(faults(object(kind, 1024 * 1024), None), [], "{kind}");
            let fault = &faults(object(kind, 1024 * 1024 + 1), None)[0];
            assert_eq!(fault.path, "data");
            assert!(fault.message.starts_with("may not be more than 1048576 bytes"), "{fault}");
        }
    }
}
