//! Continue tokens: the position and revision of a list.

use crate::protocol::response::Failure;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use quorate_resources::Revision;
use serde::{Deserialize, Serialize};

/// A continue token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Token {
    v: String,
    /// The revision of the list; -1 for the current one.
    rv: i64,
    /// The first key of the next page.
    start: String,
    /// The number of objects from there on, if it is known: counting them again for every page would take longer than
    /// reading them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    left: Option<u64>,
}

const VERSION: &str = "meta.k8s.io/v1";

impl Token {
    pub(super) fn new(revision: Revision, start: &[u8]) -> Self {
        let start = String::from_utf8_lossy(start).into_owned();
        Self { v: VERSION.to_owned(), rv: revision.0, start, left: None }
    }

    /// Adds the number of objects from there on.
    pub(super) fn with_left(self, left: u64) -> Self {
        Self { left: Some(left), ..self }
    }

    /// The number of objects from there on, if it is known.
    pub(super) fn left(&self) -> Option<u64> {
        self.left
    }

    /// The same position at the current revision.
    pub(super) fn fresh(&self) -> Self {
        Self { rv: -1, left: None, ..self.clone() }
    }

    pub(super) fn revision(&self) -> Revision {
        if self.rv < 0 { Revision::NONE } else { Revision(self.rv) }
    }

    pub(super) fn start(&self) -> Bytes {
        self.start.clone().into()
    }

    pub(super) fn to_text(&self) -> String {
        URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).unwrap_or_default())
    }

    /// Parses a token, and rejects one of another list.
    pub(super) fn parse(text: &str, prefix: &str) -> Result<Self, Failure> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok();
        let token = bytes.and_then(|bytes| serde_json::from_slice::<Self>(&bytes).ok());
        token
            .filter(|token| token.v == VERSION && token.rv != 0 && token.start.starts_with(prefix))
            .ok_or_else(|| {
                Failure::bad("continue key is not valid: it was not issued for this list")
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_read_back_and_foreign_ones_are_refused() {
        let token = Token::new(Revision(7), b"/registry/core/pods/a/x\0").with_left(3);
        let text = token.to_text();
        assert_eq!(Token::parse(&text, "/registry/core/pods/a/").unwrap(), token);
        assert!(Token::parse(&text, "/registry/core/secrets/").is_err());
        assert!(Token::parse("nonsense!", "").is_err());
        assert_eq!((token.fresh().revision(), token.fresh().left()), (Revision::NONE, None));
    }
}
