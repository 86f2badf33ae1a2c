//! Enforces NetworkPolicies for tasks whose executor opens their sockets in the node's network.
//!
//! Invariant: only a static pod uses the network before the policies are known.

use crate::base::pod_spec::on_host_network;
use crate::context::NodeContext;
use quorate_executor::Traffic;
use quorate_kinds::{NetworkPolicy, Pod};
use quorate_network::is_local;
use quorate_network::policy::{SocketPolicies, SocketPolicyWatch};
use quorate_network::table::Protocol;
use quorate_reconcile::{Cache, Snapshot, SyncingCache};
use quorate_resources::Kind;
use quorate_seams::sync::Mutex;
use quorate_seams::timeout;
use quorate_types::{ObjectKey, Uid};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// How long a connection waits until the policies cover its pod.
const POLICY_TIMEOUT: Duration = Duration::from_secs(10);

/// Answers for each connection whether the policies allow it.
#[derive(Debug)]
pub(crate) struct SocketFilter {
    /// `None` if this node does not receive policies.
    policies: Option<SyncingCache>,
    /// It is started by the first connection.
    watch: Mutex<Option<SocketPolicyWatch>>,
}

impl SocketFilter {
    pub(crate) fn new(policies: Option<SyncingCache>) -> Self {
        Self { policies, watch: Mutex::default() }
    }

    pub(crate) async fn allows(
        &self,
        node: &NodeContext,
        uid: &Uid,
        pod: &ObjectKey,
        traffic: Traffic,
    ) -> bool {
        // Only static pods start before the cache has synced, and they do not wait for policies.
        let (Some(policies), Some(own)) = (&self.policies, node.cache.snapshot()) else {
            return true;
        };
        let clock = &node.seams.clock;
        let Some(cache) = timeout(&**clock, POLICY_TIMEOUT, policies.wait_for_sync()).await else {
            return own.by_uid(uid).is_none();
        };
        if !cache.snapshot().has_any(&NetworkPolicy::group_kind())
            || own.get::<Pod>(pod).is_some_and(|it| on_host_network(&it.value))
            || matches!(traffic, Traffic::Accept(from, _) if is_local(from))
        {
            return true;
        }
        // Other pods' policies know a client by the address in its status.
        let published = |all: &Snapshot| {
            all.get::<Pod>(pod)?.status.as_ref()?.pod_ip.as_ref()?.parse::<IpAddr>().ok()
        };
        let Some(address) = cache.until(clock, POLICY_TIMEOUT, published).await else {
            return false;
        };
        let policies = self.current(&cache);
        match traffic {
            Traffic::Connect(to) => policies.may_connect((pod, address), to, Protocol::Tcp, &own),
            Traffic::Send(to) => policies.may_connect((pod, address), to, Protocol::Udp, &own),
            Traffic::Accept(from, port) => policies.may_accept(pod, from, port),
            Traffic::Lookup => policies.may_resolve(pod),
            _ => false,
        }
    }

    fn current(&self, cache: &Cache) -> Arc<SocketPolicies> {
        self.watch.lock().get_or_insert_with(|| SocketPolicyWatch::new(cache)).current()
    }
}
