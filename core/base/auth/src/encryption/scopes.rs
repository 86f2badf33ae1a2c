//! A configuration without its secrets, in the form in which instances compare and store it.
//!
//! Invariant: `with.writing(&with.scopes())` writes objects and rows as `with` does.

use super::{Encryption, Key, Pattern, Provider};
use std::collections::{BTreeMap, BTreeSet};

/// The id of the key that writes below each prefix; `None` for plain text. The longest prefix that fits counts, and a key of
/// the store that none fits is not encrypted.
pub type Scopes = BTreeMap<String, Option<String>>;

#[doc(hidden)]
impl Encryption {
    /// The ids of all keys that decrypt.
    #[must_use]
    pub fn key_ids(&self) -> BTreeSet<String> {
        self.keys().map(Key::id).collect()
    }

    /// The id of the key that decrypts a stored value.
    #[must_use]
    pub fn key_id_of(&self, key: &[u8], value: &[u8]) -> Option<String> {
        self.keys().find(|with| with.open(key, value).is_some()).map(Key::id)
    }

    /// How the rules would have values written.
    #[must_use]
    pub fn scopes(&self) -> Scopes {
        let objects = self.rules.iter().flat_map(|rule| &rule.resources).map(Pattern::prefix);
        let others = self.rules.iter().flat_map(|rule| &rule.prefixes).cloned();
        let writer = |key: &str| match self.configured(key.as_bytes())? {
            Provider::Identity => None,
            Provider::Key(with) => Some(with.id()),
        };
        let mut scopes = Scopes::new();
        for prefix in objects.chain(others) {
            // Only a wildcard fits `*`, so no rule for a longer prefix matches this key.
            let key = format!("{prefix}*/*");
            scopes.insert(prefix, writer(&key));
        }
        scopes.extend(self.secrets.iter().map(|key| (key.clone(), writer(key))));
        scopes
    }

    /// The same keys, of which those in `scopes` encrypt.
    ///
    /// # Errors
    /// The id of a key that is missing.
    pub fn writing(&self, scopes: &Scopes) -> Result<Self, String> {
        let mut chosen = Vec::new();
        for (scope, id) in scopes {
            let provider = match id {
                None => Provider::Identity,
                Some(id) => {
                    let key = self.keys().find(|key| key.id() == *id);
                    Provider::Key(key.ok_or_else(|| id.clone())?.clone())
                }
            };
            chosen.push((scope.clone(), provider));
        }
        Ok(Self { chosen: Some(chosen), ..self.clone() })
    }

    /// The chosen prefixes below which values are encrypted.
    pub(super) fn sealed_scopes(&self) -> impl Iterator<Item = &str> {
        let chosen = self.chosen.iter().flatten();
        chosen.filter(|(_, with)| matches!(with, Provider::Key(_))).map(|(scope, _)| scope.as_str())
    }

    /// The further secrets are single keys of the store, and not prefixes.
    pub(super) fn is_in_scope(&self, key: &[u8], scope: &str) -> bool {
        key.starts_with(scope.as_bytes())
            && (key.len() == scope.len() || !self.secrets.iter().any(|secret| secret == scope))
    }

    fn keys(&self) -> impl Iterator<Item = &Key> {
        self.rules.iter().flat_map(|rule| &rule.providers).filter_map(|provider| match provider {
            Provider::Identity => None,
            Provider::Key(key) => Some(key),
        })
    }
}
