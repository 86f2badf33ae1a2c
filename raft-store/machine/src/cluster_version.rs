//! The cluster version, as far as machines and instances depend on it.
//!
//! It is published, announced and activated like the version of a machine, so it waits for all voters and all live instances.
//! Once it is active, a process of release 0.5 finds a machine that it lacks, and refuses to run. The leader then commits the
//! same number as the version of the store.

use crate::hold::held_machine;
use crate::keys::INSTANCES;
use crate::source::Source;
use crate::versions;
use quorate_store::{Error, RangeRequest, Store};
use std::collections::BTreeMap;

/// The version from which machines have sessions, idempotency keys with a time, tombstones and checks of indexes.
pub const CLUSTER_VERSION: u32 = 7;

/// What stands for it among the names of machines. Release 0.5 shows this in its refusal.
pub(crate) const NAME: &str = "Quorate 0.6 or later";
/// The key of its active version.
pub(crate) const KEY: &str = "/quorate/machine-versions/active/Quorate 0.6 or later";

/// Whether this process may support it; an operator can keep the cluster at the previous version.
pub(crate) fn is_supported() -> bool {
    #[cfg(feature = "raft")]
    if u32::from(quorate_member::unstable::supported_version()) < CLUSTER_VERSION {
        return false;
    }
    true
}

/// Whether a command may write the records of that version.
pub(crate) fn is_reached(source: &dyn Source) -> bool {
    source.runs_on_leader()
        && source.get(KEY.as_bytes()).is_some_and(|text| versions::parse(&text) >= CLUSTER_VERSION)
}

/// Whether an instance of release 0.5 runs, or an operator keeps the way back to that release open.
pub async fn allows_release_0_5(store: &dyn Store) -> Result<bool, Error> {
    let announced = store.range(RangeRequest::prefix(INSTANCES)).await?.kvs;
    let mut instances = announced.iter().filter(|kv| held_machine(kv).is_none());
    Ok(!is_supported() || instances.any(|kv| is_old(&kv.value)))
}

/// Whether an instance that has announced these versions lacks the cluster version.
pub(crate) fn is_old(announcement: &[u8]) -> bool {
    let versions = serde_json::from_slice::<BTreeMap<String, u32>>(announcement);
    versions.is_ok_and(|it| !it.contains_key(NAME))
}
