//! Remembers the tokens whose signatures are valid: a client sends the same one with each request.
//!
//! Invariant: nothing else is remembered, so expiry and revocation take effect at once.

use quorate_seams::sync::Mutex;
use ring::digest::{SHA256, digest};
use std::collections::BTreeSet;
use std::{fmt, mem};

/// The size of each of the two generations.
const MAX_TOKENS: usize = 16_384;

/// The digests of tokens: the recently used ones, and those before.
#[derive(Default)]
pub(super) struct Verified(Mutex<[BTreeSet<[u8; 32]>; 2]>);

impl Verified {
    /// Whether a token was valid before, or `verify` finds it so.
    pub(super) fn check(&self, token: &str, verify: impl FnOnce() -> bool) -> bool {
        let mut id = [0; 32];
        id.copy_from_slice(digest(&SHA256, token.as_bytes()).as_ref());
        let is_known = self.0.lock().iter().any(|all| all.contains(&id));
        if !is_known && !verify() {
            return false;
        }
        let [recent, older] = &mut *self.0.lock();
        if recent.insert(id) && recent.len() >= MAX_TOKENS {
            *older = mem::take(recent);
        }
        true
    }
}

impl fmt::Debug for Verified {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Verified")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_tokens_in_use_are_remembered() {
        let verified = Verified::default();
        let knows = |token| verified.check(token, || false);
        assert!(verified.check("used", || true) && verified.check("unused", || true));
        assert_eq!([knows("forged"), knows("forged"), knows("unused")], [false, false, true]);
        for number in 0..2 * MAX_TOKENS {
            assert!(verified.check(&number.to_string(), || true) && knows("used"));
        }
        assert!(!knows("unused"));
    }
}
