//! Reads an `EncryptionConfiguration`, with Kubernetes' fields and rules.

use super::envelope::{Cipher, Key};
use super::{Encryption, EncryptionError, MACHINES_PREFIX, Pattern, Provider, Rule};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value};

const VERSIONS: [&str; 2] = ["apiserver.config.k8s.io/v1", "v1"];
const KIND: &str = "EncryptionConfiguration";
/// The resource that stands for all state machines. No wildcard includes it: as in Kubernetes, a wildcard
/// stands for the resources of the API.
const MACHINES: &str = "statemachines.quorate.dev";

type Read<T> = Result<T, EncryptionError>;

fn fault<T>(path: impl Into<String>, reason: impl Into<String>) -> Read<T> {
    Err(EncryptionError::Config { path: path.into(), reason: reason.into() })
}

impl Encryption {
    /// Reads a configuration.
    ///
    /// # Errors
    /// [`EncryptionError::Config`] names the field. Secrets are not repeated.
    pub fn parse(config: &Value) -> Read<Self> {
        let text = |field: &str| config.get(field).and_then(Value::as_str).unwrap_or_default();
        if text("kind") != KIND {
            return fault("kind", format!("must be {KIND}"));
        }
        if !VERSIONS.contains(&text("apiVersion")) {
            return fault("apiVersion", format!("must be {}", VERSIONS[0]));
        }
        only(config, "", &["apiVersion", "kind", "resources"])?;
        let rules = list(config, "", "resources")?.iter().enumerate();
        let rules = rules.map(|(at, value)| rule(value, &format!("resources[{at}]")));
        Ok(Self {
            rules: rules.collect::<Read<_>>()?,
            secrets: Vec::new(),
            chosen: None,
            application: None,
        })
    }
}

fn join(path: &str, field: &str) -> String {
    if path.is_empty() { field.to_owned() } else { format!("{path}.{field}") }
}

/// A list that must not be empty.
fn list<'v>(value: &'v Value, path: &str, field: &str) -> Read<&'v Vec<Value>> {
    match value.get(field).and_then(Value::as_array) {
        Some(found) if !found.is_empty() => Ok(found),
        _ => fault(join(path, field), "must be a list with at least one item"),
    }
}

/// An object with no fields other than these.
fn only<'v>(value: &'v Value, path: &str, fields: &[&str]) -> Read<&'v Map<String, Value>> {
    let Some(found) = value.as_object() else { return fault(path, "must be an object") };
    match found.keys().find(|name| !fields.contains(&name.as_str())) {
        Some(name) => {
            fault(join(path, name), format!("is unknown: supported are {}", fields.join(", ")))
        }
        None => Ok(found),
    }
}

fn rule(value: &Value, path: &str) -> Read<Rule> {
    only(value, path, &["resources", "providers"])?;
    let mut resources = Vec::new();
    let mut prefixes = Vec::new();
    for (at, name) in list(value, path, "resources")?.iter().enumerate() {
        if name.as_str() == Some(MACHINES) {
            prefixes.push(MACHINES_PREFIX.to_owned());
        } else {
            resources.push(pattern(name, &format!("{path}.resources[{at}]"))?);
        }
    }
    let mut providers = Vec::new();
    for (at, one) in list(value, path, "providers")?.iter().enumerate() {
        providers.extend(provider(one, &format!("{path}.providers[{at}]"))?);
    }
    Ok(Rule { resources, prefixes, providers })
}

/// A resource as in `secrets`, `deployments.apps`, `*.apps`, `*.` for the core group, or `*.*`.
fn pattern(value: &Value, path: &str) -> Read<Pattern> {
    let text = value.as_str().unwrap_or_default();
    let (resource, group) = text.split_once('.').unwrap_or((text, ""));
    let is_plain = |text: &str| !text.contains(['*', '/']) && text == text.to_lowercase();
    let fits = |text: &str| text == "*" || is_plain(text);
    if resource.is_empty() || text == "*" || !fits(resource) || !fits(group) {
        return fault(
            path,
            format!(
                "{text:?} must be a resource such as secrets or deployments.apps, or *.GROUP, or *.*"
            ),
        );
    }
    if group == "*" && resource != "*" {
        return fault(path, format!("{text:?} must name the group, or be *.*"));
    }
    Ok(Pattern { group: group.to_owned(), resource: resource.to_owned() })
}

/// The keys of a provider: all of them can decrypt, and the first key of the first provider
/// encrypts.
fn provider(value: &Value, path: &str) -> Read<Vec<Provider>> {
    let fields = value.as_object().map(|fields| fields.iter().collect::<Vec<_>>());
    let Some([(name, settings)]) = fields.as_deref() else {
        return fault(path, "must have one field: aesgcm, secretbox or identity");
    };
    let path = join(path, name);
    let cipher = match name.as_str() {
        "identity" => return Ok(vec![Provider::Identity]),
        "aesgcm" => Cipher::AesGcm,
        "secretbox" => Cipher::SecretBox,
        "aescbc" => {
            return fault(path, "is not supported: use aesgcm, which accepts the same keys");
        }
        _ => return fault(path, "is not supported: use aesgcm, secretbox or identity"),
    };
    only(settings, &path, &["keys"])?;
    let keys = list(settings, &path, "keys")?.iter().enumerate();
    keys.map(|(at, value)| key(cipher, value, &format!("{path}.keys[{at}]"))).collect()
}

fn key(cipher: Cipher, value: &Value, path: &str) -> Read<Provider> {
    only(value, path, &["name", "secret"])?;
    let text = |field: &str| value.get(field).and_then(Value::as_str).unwrap_or_default().trim();
    let name = text("name");
    if name.is_empty() || name.contains(':') {
        return fault(join(path, "name"), "must be a text without a colon");
    }
    let secret = STANDARD.decode(text("secret")).unwrap_or_default();
    let lengths: &[usize] = match cipher {
        Cipher::AesGcm => &[16, 24, 32],
        Cipher::SecretBox => &[32],
    };
    if !lengths.contains(&secret.len()) {
        let lengths: Vec<String> = lengths.iter().map(ToString::to_string).collect();
        let lengths = lengths.join(" or ");
        return fault(join(path, "secret"), format!("must be {lengths} random bytes in base64"));
    }
    Ok(Provider::Key(Key::new(cipher, name, secret)))
}
