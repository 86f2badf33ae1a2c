//! Role-based access control.
//!
//! A change of a role or binding replaces only that part of the policy. As long as a watch reports no change, requests
//! read nothing.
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
use policy::Part;
use quorate_macros::async_impl;
use quorate_resources::derived::{Aggregate, Followed};
use quorate_resources::{Error, Object, Objects};
use quorate_store::KeyRange;
use std::sync::Arc;

/// The group of roles and bindings.
const GROUP: &str = "rbac.authorization.k8s.io";

/// Authorizes by the roles and bindings among the given objects.
#[derive(Debug)]
pub struct Rbac {
    objects: Objects,
    roles: Followed<Roles>,
}

#[derive(Clone, Debug)]
struct Roles {
    policy: Arc<Policy>,
    /// Whether the default roles also apply to the group of all nodes.
    with_nodes: bool,
}

impl Roles {
    fn followed(with_nodes: bool) -> Followed<Self> {
        Followed::new(keys(), Self { policy: Arc::default(), with_nodes })
    }
}

impl Aggregate for Roles {
    type Part = Part;

    fn derive(&self, object: &Object, _: Option<&Part>) -> Option<Part> {
        if self.with_nodes || object.kind != "ClusterRoleBinding" {
            return Part::of(object);
        }
        let mut binding = object.clone();
        bootstrap::unbind_nodes(&mut binding);
        Part::of(&binding)
    }

    fn replace(&mut self, old: Option<&Part>, new: Option<&Part>) {
        Arc::make_mut(&mut self.policy).replace(old, new);
    }
}

impl Rbac {
    /// Authorizes by the roles and bindings among these objects. A new cluster has none; see
    /// [`Rbac::bootstrap`].
    #[must_use]
    pub fn new(objects: Objects) -> Self {
        Self { objects, roles: Roles::followed(true) }
    }

    /// Leaves nodes to a [`NodeAuthorizer`](super::NodeAuthorizer). Otherwise, the default roles allow every node to
    /// read every Secret.
    #[must_use]
    pub fn without_node_roles(mut self) -> Self {
        self.roles = Roles::followed(false);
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
        Ok(Arc::clone(&self.roles.checked(self.objects.store()).await?.policy))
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

    /// The policy, if it is known to be current without waiting.
    fn known(&self) -> Option<Arc<Policy>> {
        Some(Arc::clone(&self.roles.known(self.objects.store())?.policy))
    }
}

/// The keys of all roles and bindings.
pub(super) fn keys() -> KeyRange {
    KeyRange::prefix(format!("/registry/{GROUP}/"))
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
