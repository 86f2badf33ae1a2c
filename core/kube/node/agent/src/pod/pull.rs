//! When a container's image is pulled, and with which credentials.

use crate::lifecycle::env::Sources;
use crate::logins::docker_config::{self, DOCKERCFG};
use quorate_executor::{Login, Pull, PullPolicy};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec};
use std::collections::BTreeSet;

/// The key in Secrets of the type `kubernetes.io/dockerconfigjson`.
const CONFIG: &str = ".dockerconfigjson";
/// Once this much has been read from the pull secrets of a pod, the others are ignored.
const MAX_BYTES: usize = 1 << 20;
/// How many unusable pull secrets a warning names.
const MAX_NAMED: usize = 8;

/// The pull policy and the credentials for a container's image. Secrets that are missing or contain
/// no credentials are skipped, because the registry may not require any. The second value is a
/// warning that names them.
pub(super) fn pull(
    spec: &PodSpec,
    container: &Container,
    sources: &impl Sources,
) -> (Pull, Option<String>) {
    pull_with(spec, container.image_pull_policy.as_deref(), sources)
}

/// The same for any image of a pod with this pull policy.
pub(super) fn pull_with(
    spec: &PodSpec,
    policy: Option<&str>,
    sources: &impl Sources,
) -> (Pull, Option<String>) {
    let policy = match policy {
        Some("Always") => PullPolicy::Always,
        Some("Never") => PullPolicy::Never,
        _ => PullPolicy::IfMissing,
    };
    let (mut found, mut seen, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
    let mut unusable = Vec::new();
    for secret in spec.image_pull_secrets.iter().flatten().filter(|it| seen.insert(&it.name)) {
        if bytes >= MAX_BYTES {
            tracing::warn!(secret = secret.name, "too many logins, ignoring further pull secrets");
            break;
        }
        let before = found.len();
        let mut cause = "is not of the type kubernetes.io/dockerconfigjson";
        for key in [CONFIG, DOCKERCFG] {
            let Some(value) = sources.value("Secret", &secret.name, key) else {
                cause = "does not exist";
                break;
            };
            let Some(text) = value else { continue };
            bytes += text.len();
            match docker_config::parse(&format!("{}/{key}", secret.name), text) {
                Ok(logins) => {
                    cause = "contains no login";
                    found.extend(logins);
                }
                Err(error) => {
                    cause = "is not valid JSON";
                    tracing::warn!(secret = secret.name, %error, "cannot read a pull secret");
                }
            }
        }
        // Kubernetes allows an empty name, which refers to nothing.
        if found.len() == before
            && !secret.name.is_empty()
            && sources.has_synced("Secret", &secret.name)
        {
            unusable.push((secret.name.as_str(), cause));
        }
    }
    Login::sort(&mut found);
    (Pull { policy, logins: found }, warning(&unusable))
}

/// The kubelet's message about these Secrets, followed by what is wrong with each.
fn warning(unusable: &[(&str, &str)]) -> Option<String> {
    if unusable.is_empty() {
        return None;
    }
    let named = &unusable[..unusable.len().min(MAX_NAMED)];
    let names: Vec<&str> = named.iter().map(|(name, _)| *name).collect();
    let causes: Vec<String> =
        named.iter().map(|(name, cause)| format!("Secret {name:?} {cause}.")).collect();
    Some(format!(
        "Unable to retrieve some image pull secrets ({}); attempting to pull the image may not succeed. {}",
        names.join(", "),
        causes.join(" ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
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
            ("old", (DOCKERCFG, json!({ "a/team": { "username": "u", "password": "p" } }))),
            (
                "next",
                (DOCKERCFG, json!({ "*": { "auth": "dTpw" }, "https://a": { "auth": "dTpw" } })),
            ),
            ("odd", (CONFIG, json!(["auths"]))),
        ]));
        pull(&spec, &spec.containers[0], &known).0
    }

    #[test]
    fn credentials_come_from_all_pull_secrets_and_the_most_specific_are_first() {
        let login = |registry: &str, password: &str| Login {
            registry: registry.to_owned(),
            user: "u".to_owned(),
            password: password.to_owned(),
        };
        let found = asked(&["none", "new", "odd", "new", "next", "old"], Value::Null);
        assert_eq!(
            found.logins,
            [login("a/team", "p"), login("a", "p:q"), login("https://a", "p"), login("*", "p")]
        );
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
