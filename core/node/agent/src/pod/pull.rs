//! When a container's image is pulled, and with which credentials.

use crate::env::Sources;
use quorate_executor::{Login, Pull, PullPolicy};
use quorate_kinds::k8s_openapi::ByteString;
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec};
use quorate_resources::manifest;
use quorate_seams::disk::{self, Disk};
use quorate_types::ContextError;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use std::env;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The keys in Secrets of the types `kubernetes.io/dockerconfigjson` and `kubernetes.io/dockercfg`.
/// In the first type, the credentials are under `auths`.
const CONFIG: &str = ".dockerconfigjson";
const OLD_CONFIG: &str = ".dockercfg";
/// Once this much has been read from the pull secrets of a pod, the others are ignored.
const MAX_BYTES: usize = 1 << 20;

/// The pull policy and the credentials for a container's image. Secrets that are missing or contain
/// no credentials are ignored, because the registry may not require any.
pub(super) fn pull(spec: &PodSpec, container: &Container, sources: &impl Sources) -> Pull {
    let policy = match container.image_pull_policy.as_deref() {
        Some("Always") => PullPolicy::Always,
        Some("Never") => PullPolicy::Never,
        _ => PullPolicy::IfMissing,
    };
    let (mut found, mut seen, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
    for secret in spec.image_pull_secrets.iter().flatten().filter(|it| seen.insert(&it.name)) {
        if bytes >= MAX_BYTES {
            tracing::warn!(secret = secret.name, "too many logins, ignoring further pull secrets");
            break;
        }
        let mut parsed = |key: &str| {
            let text = sources.value("Secret", &secret.name, key)??;
            bytes += text.len();
            parse(text).ok()
        };
        let config = parsed(CONFIG).and_then(|config| config.get("auths").cloned());
        found.extend(config.or_else(|| parsed(OLD_CONFIG)).iter().flat_map(logins));
    }
    Pull { policy, logins: found }
}

/// The credentials of the node itself, which come after those of a pod, as with a kubelet: from `config.json` in the
/// node's directory, then from the file that `docker login` writes. They are read for each pull.
pub(super) fn node_logins(disk: &dyn Disk, node_dir: &Path) -> Vec<Login> {
    let chosen = env::var_os("DOCKER_CONFIG").filter(|dir| !dir.is_empty()).map(PathBuf::from);
    let of_user = chosen.or_else(|| Some(env::home_dir()?.join(".docker")));
    let dirs = [node_dir].into_iter().chain(of_user.as_deref());
    dirs.flat_map(|dir| logins_in(disk, &dir.join("config.json"))).collect()
}

fn logins_in(disk: &dyn Disk, file: &Path) -> Vec<Login> {
    let (path, read) = (file.display(), disk::read(disk, file));
    let config = match read {
        Err(error) if error.kind() == ErrorKind::NotFound => return Vec::new(),
        Ok(bytes) if bytes.trim_ascii().is_empty() => return Vec::new(),
        read => read.map_err(ContextError::wrap).and_then(parse),
    };
    let config = config.unwrap_or_else(|error| {
        tracing::warn!(%path, error = error.message(), "cannot read the node's logins: pulling without them");
        Value::Null
    });
    let found = logins(&config["auths"]);
    let has_helper = config["credsStore"].is_string() || config["credHelpers"].is_object();
    if has_helper && config["auths"].as_object().is_some_and(|all| all.len() > found.len()) {
        tracing::warn!(
            %path,
            "logins that a credential helper keeps are not used: remove credsStore and credHelpers from the file and \
             run `docker login` again, or give the pod a pull secret"
        );
    }
    found
}

/// Parses JSON, also with a byte order mark or in UTF-16.
fn parse(bytes: Vec<u8>) -> Result<Value, ContextError> {
    let text = manifest::text("config.json", bytes).map_err(ContextError::wrap)?;
    serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(ContextError::wrap)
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
        let found = asked(&["none", "new", "odd", "new", "old"], Value::Null);
        assert_eq!(found.logins, [login("a", "p:q"), login("c", "p")]);
    }

    #[test]
    fn the_logins_of_a_node_are_read_as_docker_and_editors_write_them() {
        let dir = tempfile::tempdir().unwrap();
        let config = "{\r\n\t\"auths\": {\"a.test\": {\"auth\": \"dTpw\"}, \"b.test\": {}}}";
        let marked = format!("\u{feff}{config}");
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let forms = [(config.as_bytes(), 1), (marked.as_bytes(), 1), (&utf16[..], 1)];
        for (bytes, count) in forms.into_iter().chain([(&b""[..], 0), (&b"{"[..], 0)]) {
            std::fs::write(dir.path().join("config.json"), bytes).unwrap();
            let found = node_logins(&quorate_seams::OsDisk, dir.path());
            let found = found.iter().filter(|login| login.registry.ends_with(".test"));
            assert_eq!(found.filter(|login| login.password == "p").count(), count);
        }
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
