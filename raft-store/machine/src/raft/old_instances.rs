//! Holds cluster version 7 back while an instance of release 0.5 restarts.
//!
//! Such an instance withdraws its announcement when it stops. It may have been the leader, so every member takes note of it.

use crate::announcement::{RESTART_GRACE, instance_name};
use crate::cluster_version::{CLUSTER_VERSION, is_old};
use crate::hold::held_machine;
use crate::keys::INSTANCES;
use quorate_member::MemberStore;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use quorate_store::{KeyValue, RangeRequest, Store};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// By name, until when each may return.
#[derive(Clone, Default)]
pub(super) struct OldInstances(Arc<Mutex<BTreeMap<Vec<u8>, Monotonic>>>);

impl OldInstances {
    /// Runs until the cluster has version 7.
    pub(super) async fn observe(self, member: MemberStore, clock: SharedClock) {
        while u32::from(member.cluster_version()) < CLUSTER_VERSION {
            if let Ok(found) = member.range(RangeRequest::prefix(INSTANCES).serializable()).await {
                self.update(&found.kvs, clock.now());
            }
            clock.tick(POLL_INTERVAL).await;
        }
    }

    /// Takes note of the current announcements. Returns until when an instance of release 0.5 may return, if any may.
    pub(super) fn update(&self, announcements: &[KeyValue], now: Monotonic) -> Option<Monotonic> {
        let mut awaited = self.0.lock();
        for kv in announcements.iter().filter(|kv| held_machine(kv).is_none()) {
            if is_old(&kv.value) {
                awaited.insert(instance_name(kv).to_vec(), now + RESTART_GRACE);
            } else {
                awaited.remove(instance_name(kv));
            }
        }
        awaited.retain(|_, until| now < *until);
        awaited.values().max().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster_version::NAME;

    fn announcement(name: &str, machine: &str) -> KeyValue {
        KeyValue {
            key: format!("{INSTANCES}{name}/1").into(),
            value: serde_json::json!({ machine: 7 }).to_string().into(),
            ..KeyValue::default()
        }
    }

    #[test]
    fn an_old_instance_is_awaited_until_it_returns_upgraded_or_its_time_is_over() {
        let instances = OldInstances::default();
        let start = Monotonic::default();
        let until = start + RESTART_GRACE;
        instances.update(&[announcement("a", "shop")], start);
        assert_eq!(instances.update(&[announcement("b", NAME)], start), Some(until));
        assert_eq!(instances.update(&[announcement("a", NAME)], start), None);

        instances.update(&[announcement("a", "shop")], start);
        assert_eq!(instances.update(&[], until), None);
    }
}
