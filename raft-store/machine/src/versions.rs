//! The active versions of machines, and those that members support.
//!
//! Invariant: an active version never falls, and rises only to what every member has published and
//! every live instance has announced. Publishing and raising are conditional on each other's keys.

use crate::Error;
use crate::keys::{ACTIVE, MEMBERS, VERSIONS};
use futures::StreamExt;
use quorate_store::{
    Compare, CompareOp, CompareTarget, KeyRange, KeyValue, RangeRequest, SharedStore, Store,
    WatchRequest,
};
use quorate_types::Revision;
use std::collections::BTreeMap;

/// Published among the versions of a member that refuses values which cannot be read back. No machine can have this name,
/// and its version is 0, so it never becomes active and does not prevent a rollback. Leaders of release 0.5 look for it.
pub(crate) const READ_BACK: &str = "/read-back";
/// The same for values and answers that would be read back as others, and for refusals that name the field.
pub(crate) const EXACT: &str = "/exact";

/// Checks that a server with these versions of machines, by name, can run in the cluster; see
/// [`crate::Machines::versions`].
///
/// # Errors
/// [`Error::Unsupported`], or the store failed.
pub async fn check_versions(
    store: &SharedStore,
    versions: &BTreeMap<String, u32>,
) -> Result<(), Error> {
    Versions::read(&**store).await?.check(versions)
}

/// All keys about versions at one revision.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    pub(crate) revision: Revision,
    pub(crate) kvs: Vec<KeyValue>,
}

impl Versions {
    pub(crate) async fn read(store: &dyn Store) -> Result<Self, quorate_store::Error> {
        let found = store.range(RangeRequest::prefix(VERSIONS)).await?;
        Ok(Self { revision: found.revision, kvs: found.kvs })
    }

    /// Waits until they may have changed.
    pub(crate) async fn changed(&self, store: &dyn Store) -> Result<(), quorate_store::Error> {
        let request = WatchRequest::new(KeyRange::prefix(VERSIONS)).from(self.revision.next());
        store.watch(request).await?.next().await.transpose().map(drop)
    }

    /// The active version of a machine; 0 if there is none.
    pub(crate) fn active(&self, name: &str) -> u32 {
        self.below(ACTIVE).find(|(own, _)| *own == name).map_or(0, |(_, kv)| parse(&kv.value))
    }

    /// What members have published, by the text of their ids.
    #[cfg_attr(not(feature = "raft"), expect(dead_code, reason = "only members publish"))]
    pub(crate) fn members(&self) -> impl Iterator<Item = (&str, &KeyValue)> {
        self.below(MEMBERS)
    }

    pub(crate) fn check(&self, supported: &BTreeMap<String, u32>) -> Result<(), Error> {
        for (name, kv) in self.below(ACTIVE) {
            let (active, supported) = (parse(&kv.value), supported.get(name).copied().unwrap_or(0));
            if active > supported {
                return Err(Error::Unsupported { machine: name.to_owned(), active, supported });
            }
        }
        Ok(())
    }

    /// The condition that no version has become active since they were read.
    pub(crate) fn none_raised(&self) -> Compare {
        let target = CompareTarget::ModRevision(self.revision.next());
        Compare { range: KeyRange::prefix(ACTIVE), op: CompareOp::Less, target }
    }

    fn below(&self, prefix: &'static str) -> impl Iterator<Item = (&str, &KeyValue)> {
        self.kvs
            .iter()
            .filter_map(move |kv| Some((str::from_utf8(&kv.key).ok()?.strip_prefix(prefix)?, kv)))
    }
}

/// The value of an active version; 0 if it is no number.
pub(crate) fn parse(text: &[u8]) -> u32 {
    str::from_utf8(text).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}
