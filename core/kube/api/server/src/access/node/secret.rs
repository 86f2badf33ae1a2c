//! Join tokens as objects: Secrets of Kubernetes' type for bootstrap tokens. Pure.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_resources::{Metadata, Object, ObjectKey, timestamp};
use quorate_seams::Seams;
use serde_json::{Map, Value, json};
use std::time::Duration;
use subtle::ConstantTimeEq;

/// The namespace of all join tokens.
pub(super) const NAMESPACE: &str = "kube-system";
const TYPE: &str = "bootstrap.kubernetes.io/token";
/// The prefix of the names of their Secrets, before the id.
const PREFIX: &str = "bootstrap-token-";
/// The default lifetime of a token.
const DEFAULT_TTL: Duration = Duration::from_secs(86_400);
pub(super) const ID_LENGTH: usize = 6;
const SECRET_LENGTH: usize = 16;
/// The field with the name of the node for which a token is valid.
const NODE: &str = "node";

/// A new join token: create the Secret, and give the text to a node.
///
/// ```
/// use quorate_server::access::{JoinTokenInfo, NewJoinToken};
/// use quorate_seams::Seams;
///
/// let (secret, text) = NewJoinToken::new().node("edge-7").make(&Seams::system());
/// let info = JoinTokenInfo::of(&secret).unwrap();
/// assert!(text.starts_with(&format!("{}-", info.id)));
/// assert_eq!(info.node.as_deref(), Some("edge-7"));
/// ```
#[derive(Clone, Debug)]
pub struct NewJoinToken {
    life: Duration,
    description: String,
    node: Option<String>,
}

impl Default for NewJoinToken {
    fn default() -> Self {
        Self { life: DEFAULT_TTL, description: String::new(), node: None }
    }
}

impl NewJoinToken {
    /// A token that is valid for a day, for the first node that uses it.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets how long the token is valid.
    #[must_use]
    pub fn life(mut self, life: Duration) -> Self {
        self.life = life;
        self
    }

    /// Sets a description for people who list tokens.
    #[must_use]
    pub fn description(mut self, text: impl Into<String>) -> Self {
        self.description = text.into();
        self
    }

    /// Limits the token to one node.
    #[must_use]
    pub fn node(mut self, name: impl Into<String>) -> Self {
        self.node = Some(name.into());
        self
    }

    /// Generates the token: its Secret, and the text with which a node joins.
    #[must_use]
    pub fn make(self, seams: &Seams) -> (Object, String) {
        let id = letters(seams.random.next_u128(), ID_LENGTH);
        let secret = letters(seams.random.next_u128(), SECRET_LENGTH);
        let life = i64::try_from(self.life.as_secs()).unwrap_or(i64::MAX);
        let ends = seams.clock.wall().as_secs().saturating_add(life);
        let mut token = object(&id, &secret, &self.description);
        set(&mut token, "expiration", &timestamp::from_unix(ends));
        if let Some(node) = &self.node {
            set(&mut token, NODE, node);
        }
        (token, format!("{id}-{secret}"))
    }
}

/// Lower-case letters and digits.
fn letters(mut random: u128, length: usize) -> String {
    let mut next = || {
        let digit = u32::try_from(random % 36).unwrap_or_default();
        random /= 36;
        char::from_digit(digit, 36).unwrap_or('0')
    };
    (0..length).map(|_| next()).collect()
}

/// The Secret of a token without an expiration.
pub(super) fn object(id: &str, secret: &str, description: &str) -> Object {
    let key = key(id);
    let metadata = Metadata { name: key.name, namespace: key.namespace, ..Metadata::default() };
    let body = Map::from_iter([("type".to_owned(), json!(TYPE)), ("data".to_owned(), json!({}))]);
    let (api_version, kind) = ("v1".to_owned(), "Secret".to_owned());
    let mut token = Object { api_version, kind, metadata, body };
    set(&mut token, "token-id", id);
    set(&mut token, "token-secret", secret);
    set(&mut token, "usage-bootstrap-authentication", "true");
    if !description.is_empty() {
        set(&mut token, "description", description);
    }
    token
}

/// The key of a token's Secret.
pub(super) fn key(id: &str) -> ObjectKey {
    ObjectKey::namespaced(NAMESPACE, format!("{PREFIX}{id}"))
}

fn set(token: &mut Object, name: &str, text: &str) {
    if let Some(Value::Object(data)) = token.body.get_mut("data") {
        data.insert(name.to_owned(), json!(STANDARD.encode(text)));
    }
}

fn field(token: &Object, name: &str) -> Option<String> {
    let text = token.pointer("/data")?.get(name)?.as_str()?;
    String::from_utf8(STANDARD.decode(text).ok()?).ok()
}

/// The properties of a join token, without its secret part.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JoinTokenInfo {
    /// The id by which it is listed and deleted.
    pub id: String,
    /// When it expires, in seconds since the Unix epoch; `None` for never.
    pub ends: Option<i64>,
    /// The only node that can use it. Without one, it is for the first node that does.
    pub node: Option<String>,
    /// The description.
    pub description: String,
}

impl JoinTokenInfo {
    /// Reads the Secret of a join token; `None` for other Secrets.
    #[must_use]
    pub fn of(secret: &Object) -> Option<Self> {
        let id = secret.metadata.name.strip_prefix(PREFIX)?.to_owned();
        let is_token = secret.body.get("type").and_then(Value::as_str) == Some(TYPE);
        // An unreadable time counts as expired.
        let ends = field(secret, "expiration").map(|text| timestamp::parse(&text).unwrap_or(0));
        let description = field(secret, "description").unwrap_or_default();
        is_token.then(|| Self { id, ends, node: field(secret, NODE), description })
    }

    /// Whether the token is valid at a time, in seconds since the Unix epoch.
    #[must_use]
    pub fn holds_at(&self, now: i64) -> bool {
        self.ends.is_none_or(|ends| now < ends)
    }
}

/// Whether the Secret accepts this text as its token.
pub(super) fn admits(token: &Object, shown: &str) -> bool {
    let usable = field(token, "usage-bootstrap-authentication").as_deref() == Some("true");
    usable
        && field(token, "token-secret")
            .is_some_and(|secret| secret.as_bytes().ct_eq(shown.as_bytes()).into())
}

/// The same token, limited to one node.
pub(super) fn bound_to(mut token: Object, node: &str) -> Object {
    set(&mut token, NODE, node);
    token
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_join_token_has_a_default_ttl_and_usages() {
        let seams = Seams::system();
        let (secret, text) = NewJoinToken::new().description("edge").make(&seams);
        let info = JoinTokenInfo::of(&secret).unwrap();
        let (id, shown) = text.split_once('-').unwrap();
        assert_eq!((id.len(), shown.len(), info.description.as_str()), (6, 16, "edge"));
        assert!(admits(&secret, shown) && !admits(&secret, "") && !admits(&secret, id));
        let now = seams.clock.wall().as_secs();
        assert!(info.holds_at(now + 86_000) && !info.holds_at(now + 86_500));
        let bound = JoinTokenInfo::of(&bound_to(secret.clone(), "a")).unwrap();
        assert_eq!((info.node, bound.node.as_deref()), (None, Some("a")));
        let other = Object { metadata: Metadata::default(), ..secret };
        assert_eq!(JoinTokenInfo::of(&other), None);
    }
}
