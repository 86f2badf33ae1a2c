//! When a container's image is pulled, and with which credentials.

use crate::env::Sources;
use quorate_executor::{Login, Pull, PullPolicy};
use quorate_kinds::k8s_openapi::ByteString;
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec};
use serde_json::{Map, Value};

/// The keys in Secrets of the types `kubernetes.io/dockerconfigjson` and `kubernetes.io/dockercfg`.
/// In the first type, the credentials are under `auths`.
const CONFIG: &str = ".dockerconfigjson";
const OLD_CONFIG: &str = ".dockercfg";

/// The pull policy and the credentials for a container's image. Secrets that are missing or contain
/// no credentials are ignored, because the registry may not require any.
pub(super) fn pull(spec: &PodSpec, container: &Container, sources: &impl Sources) -> Pull {
    let policy = match container.image_pull_policy.as_deref() {
        Some("Always") => PullPolicy::Always,
        Some("Never") => PullPolicy::Never,
        _ => PullPolicy::IfMissing,
    };
    let secrets = spec.image_pull_secrets.iter().flatten();
    let logins = secrets.filter_map(|secret| sources.secret(&secret.name)).flat_map(|data| {
        let parsed = |key| serde_json::from_slice::<Value>(data.get(key)?).ok();
        let config = parsed(CONFIG).and_then(|config| config.get("auths").cloned());
        config.or_else(|| parsed(OLD_CONFIG)).map(|auths| logins(&auths)).unwrap_or_default()
    });
    Pull { policy, logins: logins.collect() }
}

/// Parses `{registry: {username, password}}` or `{registry: {auth}}`, where `auth` is
/// `username:password` in base64.
fn logins(auths: &Value) -> Vec<Login> {
    let all = auths.as_object().into_iter().flatten();
    all.filter_map(|(registry, entry)| {
        let (user, password) = pair(entry.as_object()?)?;
        Some(Login { registry: registry.clone(), user, password })
    })
    .collect()
}

fn pair(entry: &Map<String, Value>) -> Option<(String, String)> {
    let text = |name: &str| entry.get(name)?.as_str().map(str::to_owned);
    if let (Some(user), Some(password)) = (text("username"), text("password")) {
        return Some((user, password));
    }
    let ByteString(bytes) = serde_json::from_value(entry.get("auth")?.clone()).ok()?;
    let both = String::from_utf8(bytes).ok()?;
    let (user, password) = both.split_once(':')?;
    Some((user.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::collections::BTreeMap;

    struct Secrets(BTreeMap<&'static str, (&'static str, Value)>);

    impl Sources for Secrets {
        fn config_map(&self, _: &str) -> Option<BTreeMap<String, Vec<u8>>> {
            None
        }

        fn secret(&self, name: &str) -> Option<BTreeMap<String, Vec<u8>>> {
            let (key, value) = self.0.get(name)?;
            Some(BTreeMap::from([((*key).to_owned(), value.to_string().into_bytes())]))
        }
    }

    fn asked(secrets: &[&str], policy: Value) -> Pull {
        let names: Vec<Value> = secrets.iter().map(|name| json!({ "name": name })).collect();
        let container = json!({ "name": "main", "imagePullPolicy": policy });
        let spec = json!({ "containers": [container], "imagePullSecrets": names });
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        let known = Secrets(BTreeMap::from([
            ("new", (CONFIG, json!({ "auths": { "a": { "auth": "dTpwOnE=" }, "b": {} } }))),
            ("old", (OLD_CONFIG, json!({ "c": { "username": "u", "password": "p" } }))),
            ("odd", (CONFIG, json!(["auths"]))),
        ]));
        pull(&spec, &spec.containers[0], &known)
    }

    #[test]
    fn credentials_come_from_all_pull_secrets() {
        let login = |registry: &str, password: &str| Login {
            registry: registry.to_owned(),
            user: "u".to_owned(),
            password: password.to_owned(),
        };
        let found = asked(&["none", "new", "odd", "old"], Value::Null);
        assert_eq!(found.logins, [login("a", "p:q"), login("c", "p")]);
    }

    #[test]
    fn pull_policies_match_kubernetes() {
        for (given, policy) in [
            (json!("Always"), PullPolicy::Always),
            (json!("IfNotPresent"), PullPolicy::IfMissing),
            (json!("Never"), PullPolicy::Never),
            (Value::Null, PullPolicy::IfMissing),
        ] {
            assert_eq!(asked(&[], given).policy, policy);
        }
    }
}
