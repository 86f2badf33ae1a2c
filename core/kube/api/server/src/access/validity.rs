//! What accepted credentials depend on.

use crate::pki::Leaf;
use quorate_resources::{GroupKind, ObjectKey, Objects};
use std::sync::Arc;

/// How often credentials are verified again whose end nothing announces, in seconds.
const POLL_INTERVAL: i64 = 60;

/// What credentials depend on. They stay valid for as long as none of it changes.
#[derive(Clone, Debug, Default)]
pub struct Validity {
    /// Keys in the store.
    pub(super) keys: Vec<String>,
    /// The first second in which they may be invalid, since the Unix epoch.
    until: Option<i64>,
    is_polled: bool,
    /// The next request may get another answer, although none of this has changed.
    pub(super) is_provisional: bool,
    /// The client's certificate, if that is what was accepted.
    pub(crate) certificate: Option<Arc<Leaf>>,
}

impl Validity {
    pub(super) fn provisional() -> Self {
        Self { is_provisional: true, ..Self::default() }
    }

    /// The second before which further requests need no verification while the keys stay the same; `None` if each does.
    pub(super) fn reusable_until(&self) -> Option<i64> {
        (!self.is_polled && !self.is_provisional).then(|| self.until.unwrap_or(i64::MAX))
    }

    /// They depend on an object of the core group.
    pub(super) fn needs(&mut self, objects: &Objects, kind: &str, key: &ObjectKey) {
        let info = objects.registry().kind(&GroupKind::new("", kind));
        self.keys.extend(info.map(|info| info.storage_key(key)));
    }

    /// They end at this time, in seconds since the Unix epoch, or earlier.
    pub(super) fn ends(&mut self, time: i64) {
        self.until = Some(self.until.map_or(time, |until| until.min(time)));
    }

    /// They depend on something that cannot be watched.
    pub(super) fn poll(&mut self) {
        self.is_polled = true;
    }

    /// When credentials that are valid now have to be verified again.
    pub(super) fn next_check(&self, now: i64) -> Option<i64> {
        let polled = self.is_polled.then(|| now.saturating_add(POLL_INTERVAL));
        self.until.into_iter().chain(polled).min().map(|time| time.max(now.saturating_add(1)))
    }
}
