//! Limits the request bodies that arrive over HTTP/2 at once.
//!
//! A body that waits for memory already holds up to a stream's window in the server, which `backlog` does not count.
//!
//! Invariant: a user gets a further permit only if more stay free than it holds.

use quorate_http::Http2Limits;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The limit for all users together. One of them can fill the streams of a connection.
const LIMIT: usize = 64 << 20;

/// The bytes that bodies may hold before they are read.
#[derive(Debug, Default)]
pub(super) struct Uploads(Mutex<UploadBytes>);

#[derive(Debug, Default)]
struct UploadBytes {
    bytes: usize,
    users: BTreeMap<Arc<str>, usize>,
}

/// Counts one body until it is dropped.
#[derive(Debug)]
pub(crate) struct UploadPermit<'u> {
    uploads: &'u Uploads,
    user: &'u Arc<str>,
    bytes: usize,
}

impl Uploads {
    /// A permit for a body of this length, if that is known.
    pub(super) fn acquire<'u>(
        &'u self,
        user: &'u Arc<str>,
        length: Option<u64>,
    ) -> Option<UploadPermit<'u>> {
        let window = u64::from(Http2Limits::API_SERVER.stream_window);
        let bytes = usize::try_from(length.unwrap_or(window).min(window)).ok()?;
        let mut held = self.0.lock();
        let own = held.users.get(user).copied().unwrap_or(0);
        if own + held.bytes + bytes > LIMIT {
            return None;
        }
        held.bytes += bytes;
        held.users.insert(Arc::clone(user), own + bytes);
        Some(UploadPermit { uploads: self, user, bytes })
    }
}

impl Drop for UploadPermit<'_> {
    fn drop(&mut self) {
        let mut held = self.uploads.0.lock();
        held.bytes -= self.bytes;
        let Some(own) = held.users.get_mut(self.user) else { return };
        *own -= self.bytes;
        if *own == 0 {
            held.users.remove(self.user);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_gets_half_of_the_permits() {
        let uploads = Uploads::default();
        let [mallory, alice] = ["mallory", "alice"].map(Arc::<str>::from);
        let held: Vec<_> = (0..1000).filter_map(|_| uploads.acquire(&mallory, None)).collect();
        assert_eq!(held.len(), 256);
        assert!(uploads.acquire(&alice, None).is_some());
        drop(held);
        assert!(uploads.acquire(&mallory, None).is_some());
    }
}
