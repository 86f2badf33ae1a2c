//! Validates secrets: secrets of a known type must have the keys that programs expect.

use super::small::{data_keys, decoded_size, frozen, size};
use super::{Faults, immutable};
use crate::ByteString;
use crate::json::At;
use quorate_resources::{FieldError, Object, field};
use serde_json::Value;

/// The keys that a type of secret requires: one of them, or all.
struct Rule {
    kind: &'static str,
    keys: &'static [&'static str],
    one_is_enough: bool,
    /// Whether the values must be JSON.
    json: bool,
}

const fn all(kind: &'static str, keys: &'static [&'static str]) -> Rule {
    Rule { kind, keys, one_is_enough: false, json: false }
}

const RULES: &[Rule] = &[
    all("kubernetes.io/tls", &["tls.crt", "tls.key"]),
    all("kubernetes.io/ssh-auth", &["ssh-privatekey"]),
    Rule { json: true, ..all("kubernetes.io/dockercfg", &[".dockercfg"]) },
    Rule { json: true, ..all("kubernetes.io/dockerconfigjson", &[".dockerconfigjson"]) },
    Rule { one_is_enough: true, ..all("kubernetes.io/basic-auth", &["username", "password"]) },
];

const ACCOUNT_TOKEN: &str = "kubernetes.io/service-account-token";
const ACCOUNT_NAME: &str = "kubernetes.io/service-account.name";

pub(crate) fn secret(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let (kind, data) = (At::top(object, "type"), At::top(object, "data"));
    data_keys(object, &["data"], &mut faults);
    size(&data, decoded_size(&data), &mut faults);
    if let Some(rule) = RULES.iter().find(|rule| rule.kind == kind.text()) {
        typed(rule, &data, &mut faults);
    }
    let account = object.metadata.annotations.get(ACCOUNT_NAME);
    if kind.text() == ACCOUNT_TOKEN && account.is_none_or(String::is_empty) {
        let path = field::child("metadata.annotations", ACCOUNT_NAME);
        faults.push(FieldError::required(path, "must name the service account of the token"));
    }
    frozen(object, old, &["data"], &mut faults);
    if let Some(old) = old {
        immutable(&kind, &At::top(old, "type"), &mut faults);
    }
    faults
}

fn typed(rule: &Rule, data: &At<'_>, faults: &mut Faults) {
    let missing: Vec<&str> =
        rule.keys.iter().copied().filter(|key| !data.field(key).is_set()).collect();
    if rule.one_is_enough && missing.len() < rule.keys.len() {
        return;
    }
    for key in missing {
        let message = format!("is required for secrets of type {}", rule.kind);
        faults.push(data.field(key).required(&message));
    }
    for value in rule.keys.iter().map(|key| data.field(key)).filter(|_| rule.json) {
        if value.is_set() && !is_json(value.value) {
            faults.push(value.invalid("must be a Docker configuration in JSON"));
        }
    }
}

/// Whether a base64 text contains JSON.
fn is_json(value: &Value) -> bool {
    let bytes = serde_json::from_value::<ByteString>(value.clone());
    bytes.is_ok_and(|bytes| serde_json::from_slice::<Value>(&bytes.0).is_ok())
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
        assert_eq!(paths(login, json!({ "pass": "x" })), ["data.username", "data.password"]);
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
