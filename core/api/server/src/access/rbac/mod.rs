//! Role-based access control.
//!
//! The policy is rebuilt only when a role or binding has changed. As long as a watch reports no change, requests read
//! nothing. If the watch cannot tell at once, a request first checks when roles and bindings last changed.
//!
//! Invariants: a decision includes every change that this server's member of the store had when the request came.
//! With a remote store, a revoked permission remains valid until the change arrives, as in Kubernetes; but no request
//! is refused because a new role has not arrived yet.

mod bootstrap;
mod defaults;
mod escalation;
mod last_grant;
mod policy;

pub use policy::Policy;

pub(crate) use escalation::may_write;
pub(crate) use last_grant::LastGrant;

use super::{Action, Authorizer, Rule, User, Verdict};
use crate::served::storage::RangeWatcher;
use quorate_macros::async_impl;
use quorate_resources::{Error, Object, Objects, decode_stored};
use quorate_seams::sync::RwLock;
use quorate_store::{Consistency, KeyRange, RangeRequest, Sort, SortTarget};
use quorate_types::Revision;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The group of roles and bindings.
const GROUP: &str = "rbac.authorization.k8s.io";

/// Authorizes by the roles and bindings among the given objects.
#[derive(Debug)]
pub struct Rbac {
    objects: Objects,
    latest: RwLock<Loaded>,
    watcher: RangeWatcher,
    /// Held while a request reads all roles, for all that wait for them.
    reads: Mutex<()>,
    /// Whether the default roles also apply to the group of all nodes.
    with_nodes: bool,
}

/// A policy with the state of the store that it was built from.
#[derive(Clone, Debug, Default)]
struct Loaded {
    seen: Revision,
    count: u64,
    changed: Revision,
    policy: Arc<Policy>,
}

impl Rbac {
    /// Authorizes by the roles and bindings among these objects. A new cluster has none; see
    /// [`Rbac::bootstrap`].
    #[must_use]
    pub fn new(objects: Objects) -> Self {
        let watcher = RangeWatcher::new(keys());
        let (latest, reads) = (RwLock::default(), Mutex::default());
        Self { objects, latest, watcher, reads, with_nodes: true }
    }

    /// Leaves nodes to a [`NodeAuthorizer`](super::NodeAuthorizer). Otherwise, the default roles allow every node to
    /// read every Secret.
    #[must_use]
    pub fn without_node_roles(mut self) -> Self {
        self.with_nodes = false;
        self
    }

    /// Creates the default roles and bindings: `cluster-admin`, `admin`, `edit`, `view`, the `system:` roles of
    /// Kubernetes, and their namespace `kube-system`, all without admission. Adds rules that existing ones lack, unless they have the annotation
    /// `rbac.authorization.kubernetes.io/autoupdate: "false"`. It can run at every start, and in several processes at
    /// once.
    ///
    /// # Errors
    /// The store failed.
    #[quorate_macros::boxed]
    pub async fn bootstrap(&self) -> Result<(), Error> {
        bootstrap::run(&self.objects).await
    }

    /// The current policy.
    pub(crate) async fn policy(&self) -> Result<Arc<Policy>, Error> {
        if !self.watcher.is_remote()
            && let Some(policy) = self.known()
        {
            return Ok(policy);
        }
        let renewed = self.renewed().await?;
        self.watcher.follow(self.objects.store(), renewed.seen);
        Ok(self.keep(renewed))
    }

    /// Like [`Authorizer::allows_now`], for a further request of one user.
    pub(super) fn allows_again(
        &self,
        user: &User,
        action: &Action,
        last: &LastGrant,
    ) -> Option<bool> {
        Some(last.allows(&self.known()?, user, action))
    }

    fn latest(&self) -> Loaded {
        self.latest.read().clone()
    }

    /// The policy, if it is known to be current without waiting.
    fn known(&self) -> Option<Arc<Policy>> {
        let latest = self.latest();
        let seen =
            self.watcher.unchanged_until(latest.seen, self.objects.store().status().revision)?;
        if seen == latest.seen {
            return Some(latest.policy);
        }
        Some(self.keep(Loaded { seen, ..latest }))
    }

    fn keep(&self, renewed: Loaded) -> Arc<Policy> {
        let mut latest = self.latest.write();
        // A slower request must not replace a newer policy.
        if renewed.seen >= latest.seen {
            latest.clone_from(&renewed);
        }
        renewed.policy
    }

    /// The policy from the current state of this server's member of the store.
    async fn renewed(&self) -> Result<Loaded, Error> {
        let mut newest = RangeRequest::new(keys()).keys_only().limit(1);
        newest.sort = Some(Sort { target: SortTarget::ModRevision, descending: true });
        newest.consistency = Consistency::Serializable;
        let store = self.objects.store();
        let found = store.range(newest).await.map_err(Error::Store)?;
        let changed = found.kvs.first().map_or(Revision::NONE, |kv| kv.mod_revision);
        let same = |latest: Loaded| {
            let is_same = (found.count, changed) == (latest.count, latest.changed);
            is_same.then_some(Loaded { seen: found.revision, ..latest })
        };
        if let Some(known) = same(self.latest()) {
            return Ok(known);
        }
        // All requests notice a change at the same time, and one of them reads the roles.
        let _reads = self.reads.lock().await;
        if let Some(known) = same(self.latest()) {
            return Ok(known);
        }
        let mut all = RangeRequest::new(keys());
        all.consistency = Consistency::Serializable;
        let found = store.range(all).await.map_err(Error::Store)?;
        let changed = found.kvs.iter().map(|kv| kv.mod_revision).max().unwrap_or(Revision::NONE);
        let mut objects: Vec<Object> = found.kvs.iter().filter_map(readable).collect();
        if !self.with_nodes {
            objects.iter_mut().for_each(bootstrap::unbind_nodes);
        }
        let policy = Arc::new(Policy::new(&objects));
        let loaded = Loaded { seen: found.revision, count: found.count, changed, policy };
        self.keep(loaded.clone());
        Ok(loaded)
    }
}

/// The keys of all roles and bindings.
pub(super) fn keys() -> KeyRange {
    KeyRange::prefix(format!("/registry/{GROUP}/"))
}

/// Objects that cannot be read grant nothing.
fn readable(kv: &quorate_store::KeyValue) -> Option<Object> {
    let read = decode_stored(kv);
    read.inspect_err(
        |error| tracing::warn!(%error, "ignoring a role or binding that cannot be decoded"),
    )
    .ok()
}

#[async_impl]
impl Authorizer for Rbac {
    async fn authorize(&self, user: &User, action: &Action) -> Result<Verdict, Error> {
        Ok(self.policy().await?.decide(user, action))
    }

    fn allows_now(&self, user: &User, action: &Action) -> Option<bool> {
        Some(self.known()?.allows(user, action))
    }

    async fn rules(&self, user: &User, namespace: &str) -> Result<Option<Vec<Rule>>, Error> {
        Ok(Some(self.policy().await?.rules(user, namespace)))
    }
}
