//! Encryption at rest: values are encrypted before they reach the store, with keys that the store does not have.
//!
//! Values are encrypted before they reach the store, so log, state, snapshots and backups contain only ciphertext. The
//! configuration is Kubernetes' `EncryptionConfiguration`: it lists providers for some resources; the first one
//! encrypts, and all of them can decrypt. Pure; the application reads the files and rewrites old values.
//!
//! ```text
//! quorate:enc:1:aesgcm:key1:<24 bytes of salt><ciphertext><16 bytes of tag>
//!             │ │      └ name of the key
//!             │ └ provider: aesgcm (AES-256-GCM) or secretbox (ChaCha20-Poly1305)
//!             └ number of this format
//! ```
//!
//! Invariants: each value is encrypted with its own key, derived from the named one and the salt (HKDF-SHA-256), so
//! the number of values under one named key is not limited. The store's key is authenticated, so one value cannot
//! stand in for another. A value that cannot be decrypted is an error and never taken for plain text.
//!
//! ```
//! use quorate_auth::encryption::Encryption;
//! use serde_json::json;
//!
//! let encryption = Encryption::parse(&json!({
//!     "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
//!     "resources": [{
//!         "resources": ["secrets"],
//!         "providers": [
//!             { "aesgcm": { "keys": [{ "name": "key1", "secret": "c2VjcmV0IGlzIHNlY3VyZQ==" }] } },
//!             { "identity": {} },
//!         ],
//!     }],
//! }))?;
//! let key = b"/registry/core/secrets/default/door";
//! let sealed = encryption.seal(key, b"sesame", &[7; 24]).unwrap();
//! assert_eq!(encryption.open(key, &sealed)?.unwrap(), b"sesame");
//! assert!(encryption.open(b"/registry/core/secrets/default/other", &sealed).is_err());
//! # Ok::<(), quorate_auth::encryption::EncryptionError>(())
//! ```

mod config;
mod envelope;
mod scopes;

pub use envelope::{SALT_BYTES, is_sealed};
#[doc(hidden)]
pub use scopes::Scopes;

use envelope::{Cipher, Key, name_of};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use thiserror::Error;

/// Why values cannot be encrypted or decrypted.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum EncryptionError {
    /// The configuration is invalid.
    #[error("{path}: {reason}")]
    Config {
        /// The field.
        path: String,
        /// What is wrong with it, and what is allowed.
        reason: String,
    },
    /// No provider has the key.
    #[error(
        "{key} is encrypted with key {provider:?}, which is missing in the encryption configuration: add it"
    )]
    UnknownKey {
        /// The key in the store, as lossy text.
        key: String,
        /// Provider and name of the missing key.
        provider: String,
    },
    /// The value is damaged, belongs to another key in the store, or was encrypted with another secret under the same
    /// name.
    #[error(
        "{key} cannot be decrypted with key {provider:?}: the value is damaged, or was encrypted with another secret"
    )]
    Damaged {
        /// The key in the store, as lossy text.
        key: String,
        /// Provider and name of the key.
        provider: String,
    },
}

/// Which values are encrypted, and with which keys.
#[derive(Clone, Debug)]
pub struct Encryption {
    rules: Vec<Rule>,
    /// Keys in the store that are encrypted like Secrets although they are not objects.
    secrets: Vec<String>,
    /// The provider that writes below each prefix, if the cluster has chosen them in place of the rules' first ones.
    chosen: Option<Vec<(String, Provider)>>,
    /// If present, the keys outside `/quorate/` are encrypted like the rows of machines, from when this is set.
    application: Option<Arc<AtomicBool>>,
}

/// The providers for some resources.
#[derive(Clone, Debug)]
struct Rule {
    resources: Vec<Pattern>,
    /// Prefixes of keys in the store that are not objects.
    prefixes: Vec<String>,
    providers: Vec<Provider>,
}

/// How a value is stored.
#[derive(Clone, Debug)]
enum Provider {
    /// Unencrypted.
    Identity,
    Key(Key),
}

/// The resources of an API group; `*` stands for all.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Pattern {
    group: String,
    resource: String,
}

impl Pattern {
    fn fits(&self, group: &str, resource: &str) -> bool {
        let fits = |pattern: &str, text: &str| pattern == "*" || pattern == text;
        fits(&self.group, group) && fits(&self.resource, resource)
    }

    /// The common prefix of the matching keys in the store.
    fn prefix(&self) -> String {
        let group = if self.group.is_empty() { "core" } else { &self.group };
        match (self.group.as_str(), self.resource.as_str()) {
            ("*", _) => ROOT.to_owned(),
            (_, "*") => format!("{ROOT}{group}/"),
            (_, resource) => format!("{ROOT}{group}/{resource}/"),
        }
    }
}

/// The prefix of the keys of all objects.
const ROOT: &str = "/registry/";
/// The keys outside this prefix are those of the application.
const RUNTIME_PREFIX: &[u8] = b"/quorate/";
/// Stands for the rows of all machines.
const ANY_ROW: &[u8] = b"/quorate/machines//tables/";
/// The prefix of the keys of all state machines.
pub const MACHINES_PREFIX: &str = "/quorate/machines/";

impl Encryption {
    /// Encrypts the values below some prefixes with AES-256-GCM. The first of the named keys encrypts, and all decrypt;
    /// `None` stands for no encryption.
    ///
    /// # Panics
    /// If a name has a colon.
    #[must_use]
    pub fn of_prefixes(prefixes: &[&str], keys: &[Option<(&str, &[u8; 32])>]) -> Self {
        let provider = |key: &Option<(&str, &[u8; 32])>| {
            let Some((name, secret)) = key else { return Provider::Identity };
            assert!(!name.contains(':'), "the name of a key has a colon");
            Provider::Key(Key::new(Cipher::AesGcm, name, secret.to_vec()))
        };
        let rule = Rule {
            resources: Vec::new(),
            prefixes: prefixes.iter().map(|prefix| (*prefix).to_owned()).collect(),
            providers: keys.iter().map(provider).collect(),
        };
        Self { rules: vec![rule], secrets: Vec::new(), chosen: None, application: None }
    }

    /// Also encrypts the values of all keys outside `/quorate/`, once [`Self::cover_application`] is called on any clone.
    #[doc(hidden)]
    #[must_use]
    pub fn with_application(self) -> Self {
        Self { application: Some(Arc::default()), ..self }
    }

    /// See [`Self::with_application`].
    #[doc(hidden)]
    pub fn cover_application(&self) {
        if let Some(is_covered) = &self.application {
            is_covered.store(true, Ordering::Relaxed);
        }
    }

    /// See [`Self::with_application`].
    #[doc(hidden)]
    #[must_use]
    pub fn covers_application(&self) -> bool {
        self.application.as_ref().is_some_and(|it| it.load(Ordering::Relaxed))
    }

    /// Whether new values of this key of the store are encrypted.
    #[must_use]
    pub fn seals_key(&self, key: &[u8]) -> bool {
        matches!(self.first(key), Some(Provider::Key(_)))
    }

    /// Encrypts these further keys of the store like Secrets.
    #[must_use]
    pub fn with_secrets<S: Into<String>>(mut self, keys: impl IntoIterator<Item = S>) -> Self {
        self.secrets.extend(keys.into_iter().map(Into::into));
        self
    }

    /// Encrypts a value; `None` if it is to be stored unencrypted. Generate a new salt for each value.
    #[must_use]
    pub fn seal(&self, key: &[u8], value: &[u8], salt: &[u8; SALT_BYTES]) -> Option<Vec<u8>> {
        match self.first(key)? {
            Provider::Identity => None,
            Provider::Key(with) => Some(with.seal(key, value, salt)),
        }
    }

    /// Decrypts a stored value; `None` if it is not encrypted.
    ///
    /// # Errors
    /// The key is unknown, or the value was not encrypted for this key of the store.
    pub fn open(&self, key: &[u8], value: &[u8]) -> Result<Option<Vec<u8>>, EncryptionError> {
        if !is_sealed(value) {
            return Ok(None);
        }
        let text = || String::from_utf8_lossy(key).into_owned();
        let Some((name, _)) = name_of(value) else {
            return Err(EncryptionError::Damaged { key: text(), provider: String::new() });
        };
        let providers = self.rules.iter().flat_map(|rule| &rule.providers);
        let mut known = providers.filter_map(|provider| match provider {
            Provider::Key(with) if with.name() == name => Some(with),
            _ => None,
        });
        let provider = String::from_utf8_lossy(name).into_owned();
        let mut is_known = false;
        // Two rules may have different secrets with the same name.
        let opened = known.find_map(|with| {
            is_known = true;
            with.open(key, value)
        });
        match (opened, is_known) {
            (Some(opened), _) => Ok(Some(opened)),
            (None, true) => Err(EncryptionError::Damaged { key: text(), provider }),
            (None, false) => Err(EncryptionError::UnknownKey { key: text(), provider }),
        }
    }

    /// Whether a stored value has the form in which it would be written now. If not, rewrite it after a change of
    /// keys.
    #[must_use]
    pub fn is_current(&self, key: &[u8], value: &[u8]) -> bool {
        match self.first(key) {
            None | Some(Provider::Identity) => !is_sealed(value),
            Some(Provider::Key(with)) => {
                name_of(value).is_some_and(|(name, _)| name == with.name())
            }
        }
    }

    /// The prefixes of all keys in the store that have a provider.
    #[must_use]
    pub fn prefixes(&self) -> Vec<String> {
        let objects = self.rules.iter().flat_map(|rule| &rule.resources).map(Pattern::prefix);
        let mut all: Vec<String> = objects.chain(self.secrets.iter().cloned()).collect();
        all.extend(self.rules.iter().flat_map(|rule| &rule.prefixes).cloned());
        all.extend(self.sealed_scopes().map(str::to_owned));
        all.sort_unstable();
        // A longer prefix is already covered by a shorter one.
        all.dedup_by(|later, before| later.starts_with(before.as_str()));
        all
    }

    /// Whether new values of any resource are encrypted.
    #[must_use]
    pub fn seals(&self) -> bool {
        if self.chosen.is_some() {
            return self.sealed_scopes().next().is_some();
        }
        self.rules.iter().any(|rule| matches!(rule.providers.first(), Some(Provider::Key(_))))
    }

    /// The provider that writes the value of a key; `None` if no rule matches.
    fn first(&self, key: &[u8]) -> Option<&Provider> {
        if self.covers_application() && !key.starts_with(RUNTIME_PREFIX) {
            return self.first(ANY_ROW);
        }
        if is_machine_metadata(key) {
            return None;
        }
        let Some(chosen) = &self.chosen else { return self.configured(key) };
        // They are sorted, so the last that fits is the longest.
        chosen.iter().rfind(|(scope, _)| self.is_in_scope(key, scope)).map(|(_, provider)| provider)
    }

    /// The first provider of the first rule that matches a key.
    fn configured(&self, key: &[u8]) -> Option<&Provider> {
        let covers = |rule: &&Rule| rule.prefixes.iter().any(|it| key.starts_with(it.as_bytes()));
        if let Some(rule) = self.rules.iter().find(covers) {
            return rule.providers.first();
        }
        let key = std::str::from_utf8(key).ok()?;
        let (group, resource) = match key.strip_prefix(ROOT) {
            Some(path) => {
                let mut parts = path.split('/');
                let group = parts.next().map(|group| if group == "core" { "" } else { group })?;
                (group, parts.next()?)
            }
            None if self.secrets.iter().any(|secret| secret == key) => ("", "secrets"),
            None => return None,
        };
        let fits = |rule: &&Rule| rule.resources.iter().any(|one| one.fits(group, resource));
        self.rules.iter().find(fits)?.providers.first()
    }
}

/// Whether a key belongs to a state machine, but has no value of the application: an index entry, a timer, a counter.
fn is_machine_metadata(key: &[u8]) -> bool {
    let Some(path) = key.strip_prefix(MACHINES_PREFIX.as_bytes()) else { return false };
    let after_name = path.splitn(2, |byte| *byte == b'/').nth(1).unwrap_or_default();
    !["state/", "tables/", "requests/ids/", "requests/sessions/", "requests/answers/"]
        .iter()
        .any(|it| after_name.starts_with(it.as_bytes()))
}

#[cfg(test)]
mod tests;
