//! Authentication and authorization.
//!
//! An [`Authenticator`] determines the [`User`] from the [`Credentials`]; an [`Authorizer`] decides whether that user
//! may perform the [`Action`]. [`Access`] combines several of each; [`Rbac`] is the authorizer for roles and bindings.
//!
//! Invariants: a request with invalid credentials is rejected, never treated as anonymous. An action that no
//! authorizer allows is forbidden. The action is derived from the same route that then handles the request. The body
//! of a request is read only after the request was allowed. No user can grant permissions that they do not have. A
//! node can access only its own objects, its pods, and the objects to which these refer. A request that lasts ends when
//! its credentials or its permission do.
//!
//! ```
//! use quorate_server::access::{Access, Action, Authorizer, Policy, Rule, User, Verdict};
//! use quorate_resources::Object;
//! # fn object(value: serde_json::Value) -> Object { Object::from_value(value).unwrap() }
//! let role = object(serde_json::json!({
//!     "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole",
//!     "metadata": { "name": "reader" },
//!     "rules": [{ "verbs": ["get", "list"], "apiGroups": [""], "resources": ["pods"] }],
//! }));
//! let binding = object(serde_json::json!({
//!     "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
//!     "metadata": { "name": "readers", "namespace": "shop" },
//!     "roleRef": { "kind": "ClusterRole", "name": "reader" },
//!     "subjects": [{ "kind": "User", "name": "alice" }],
//! }));
//! let policy = Policy::new([&role, &binding]);
//! let alice = User::new("alice");
//! let list = Action::resource("list", "", "pods").in_namespace("shop");
//! assert!(matches!(policy.decide(&alice, &list), Verdict::Allow(_)));
//! assert!(matches!(policy.decide(&alice, &list.in_namespace("bank")), Verdict::NoOpinion(_)));
//! ```

mod accounts;
mod authenticate;
mod authorize;
mod caller;
mod certificates;
mod claim_status;
mod credentials;
mod hosts;
mod identity_cache;
mod impersonate;
mod local_read;
mod node;
mod notes;
mod notifier;
mod oidc;
mod parameters;
mod pod_security;
mod rbac;
mod request;
mod revocation;
mod rule;
mod rule_index;
mod session;
mod tokens;
mod validity;
mod write;

pub use crate::protocol::action::{Action, ResourceAction, Target};
pub use crate::protocol::field_selector::FieldSelector;
pub use crate::protocol::user::User;
pub use accounts::{AccountTokens, BoundObject, TokenError};
pub use authenticate::{AuthenticateError, Authenticated, Authenticator};
pub use authorize::{Authorizer, Verdict};
pub use certificates::{CertificateError, Certificates};
pub use credentials::Credentials;
pub use node::{
    JoinTokenInfo, JoinTokens, NewJoinToken, NodeAuthorizer, NodeSigner, is_reserved_label,
    release_node,
};
pub use oidc::{Oidc, OidcError, OidcOptions};
pub use rbac::{Policy, Rbac};
pub use revocation::{Revocation, RevokedCertificate};
pub use rule::Rule;
pub use tokens::{TokenFileError, Tokens};

pub(crate) use accounts::{is_oidc_path, oidc_document};
pub(crate) use caller::Caller;
pub(crate) use certificates::verifier;
pub(crate) use claim_status::may_write_status;
pub(crate) use credentials::PeerCertificates;
pub(crate) use identity_cache::{Identity, IdentityCache};
pub(crate) use impersonate::impersonated;
pub(crate) use node::{
    is_signing_path, is_signing_request, may_report_version, may_request_token, node_name,
    registered, sign,
};
pub(crate) use notes::Notes;
pub(crate) use notifier::Notifier;
pub(crate) use request::{action, attempted, entering};
pub(crate) use revocation::revocations;
pub(crate) use session::{Authentication, Session};
pub(crate) use validity::Validity;
pub(crate) use write::may_write;

use crate::protocol::response::Failure;
use authenticate::AlwaysAdmin;
use authorize::{AlwaysAllow, Masters};
use hosts::Hosts;
use hyper::http::request::Parts;
use quorate_metrics::guard::{Call, Panicked};
use quorate_resources::{Error, GroupKind, ObjectKey};
use rbac::LastGrant;
use std::sync::Arc;
use std::time::Duration;

/// Authenticators and authorizers, in the order in which they decide.
#[derive(Clone, Debug)]
pub struct Access {
    authenticators: Vec<Arc<dyn Authenticator>>,
    authorizers: Vec<Arc<dyn Authorizer>>,
    anonymous: bool,
    accounts: Option<Arc<AccountTokens>>,
    rbac: Option<Arc<Rbac>>,
    nodes: Option<Arc<NodeAuthorizer>>,
    signer: Option<Arc<NodeSigner>>,
    hosts: Option<Arc<Hosts>>,
}

impl Default for Access {
    fn default() -> Self {
        Self::new()
    }
}

impl Access {
    /// No authenticator, and only members of `system:masters` are authorized.
    #[must_use]
    pub fn new() -> Self {
        Self {
            authenticators: Vec::new(),
            authorizers: vec![Arc::new(Masters)],
            anonymous: false,
            accounts: None,
            rbac: None,
            nodes: None,
            signer: None,
            hosts: None,
        }
    }

    /// Every request has the permissions of the administrator, whatever its credentials: for loopback and
    /// tests.
    #[must_use]
    pub fn open() -> Self {
        Self::new().with_authenticator(Arc::new(AlwaysAdmin)).with_always_allow()
    }

    /// Allows whatever no earlier authorizer has denied, like Kubernetes' mode `AlwaysAllow`.
    #[must_use]
    pub fn with_always_allow(self) -> Self {
        self.with_authorizer(Arc::new(AlwaysAllow))
    }

    /// Adds an authenticator.
    #[must_use]
    pub fn with_authenticator(mut self, authenticator: Arc<dyn Authenticator>) -> Self {
        self.authenticators.push(authenticator);
        self
    }

    /// Adds an authorizer. The first one that allows or denies an action decides.
    #[must_use]
    pub fn with_authorizer(mut self, authorizer: Arc<dyn Authorizer>) -> Self {
        self.authorizers.push(authorizer);
        self
    }

    /// Treats requests without credentials as those of `system:anonymous` instead of rejecting them.
    #[must_use]
    pub fn with_anonymous(mut self) -> Self {
        self.anonymous = true;
        self
    }

    /// Issues and accepts service account tokens.
    #[must_use]
    pub fn with_accounts(mut self, accounts: Arc<AccountTokens>) -> Self {
        self.accounts = Some(Arc::clone(&accounts));
        self.with_authenticator(accounts)
    }

    /// Authorizes by roles and bindings, and prevents users from granting permissions that they do not have.
    #[must_use]
    pub fn with_rbac(mut self, rbac: Arc<Rbac>) -> Self {
        self.rbac = Some(Arc::clone(&rbac));
        self.with_authorizer(rbac)
    }

    /// Authorizes nodes by the pods that are bound to them, and prevents them from writing objects that are not
    /// theirs. Add it before roles.
    #[must_use]
    pub fn with_nodes(mut self, nodes: Arc<NodeAuthorizer>) -> Self {
        self.nodes = Some(Arc::clone(&nodes));
        self.with_authorizer(nodes)
    }

    /// Issues certificates to nodes, and ends them with their Nodes. Client certificates can then be
    /// [revoked](Revocation), too.
    #[must_use]
    pub fn with_node_signer(mut self, signer: NodeSigner) -> Self {
        self.signer = Some(Arc::new(signer));
        self
    }

    /// Accepts only requests to these names, to `localhost` and to IP addresses, and rejects those from web pages of
    /// other sites. This protects servers that require no credentials: otherwise every web page that a user of the
    /// machine opens could use the API.
    #[must_use]
    pub fn only_hosts<S: Into<String>>(mut self, names: impl IntoIterator<Item = S>) -> Self {
        self.hosts = Some(Arc::new(Hosts::new(names)));
        self
    }

    /// Rejects requests that a page of another site may have sent.
    pub(crate) fn check_host(&self, head: &Parts) -> Result<(), Failure> {
        self.hosts.as_ref().map_or(Ok(()), |hosts| hosts.check(head))
    }

    pub(crate) fn nodes(&self) -> Option<&NodeAuthorizer> {
        self.nodes.as_deref()
    }

    pub(crate) fn signer(&self) -> Option<&NodeSigner> {
        self.signer.as_deref()
    }

    pub(crate) fn accounts(&self) -> Option<&Arc<AccountTokens>> {
        self.accounts.as_ref()
    }

    fn rbac(&self) -> Option<&Arc<Rbac>> {
        self.rbac.as_ref()
    }

    /// Authenticates with the first authenticator that handles the credentials; `None` without credentials.
    pub(crate) async fn known(
        &self,
        credentials: &Credentials,
    ) -> Result<Option<(Authenticated, Validity)>, AuthenticateError> {
        let (mut refused, mut is_provisional) = (None, false);
        for authenticator in &self.authenticators {
            let mut validity = Validity::default();
            match self.ask(&**authenticator, credentials, &mut validity).await {
                Ok(None) => is_provisional |= validity.reusable_until().is_none(),
                // The agent has to learn of it, and not become the user of its join token.
                Err(error @ AuthenticateError::NodeDeleted { .. }) => return Err(error),
                Err(error) if !error.is_refusal() => return Err(error),
                Err(error) => refused = refused.or(Some(error)),
                Ok(Some(known)) => {
                    // An earlier authenticator may accept the next request, as another user.
                    validity.is_provisional |= is_provisional || refused.is_some();
                    return Ok(Some((known, validity)));
                }
            }
        }
        match refused {
            Some(error) => Err(error),
            None if credentials.token.is_some() => Err(AuthenticateError::UnknownToken),
            None => Ok(None),
        }
    }

    async fn ask(
        &self,
        authenticator: &dyn Authenticator,
        credentials: &Credentials,
        validity: &mut Validity,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        let call = async { authenticator.authenticate_with_validity(credentials, validity).await };
        let guard = Call::new("authenticator", authenticator.extension_name(), "authenticate");
        let known = guard.run_async(call).await.map_err(internal)??;
        let Some(mut known) = known else { return Ok(None) };
        if let Some(signer) = self.signer() {
            // Boxed, so that the futures of all requests stay small.
            Box::pin(signer.verify(&known.user, validity)).await?;
        }
        known.user.authenticated();
        Ok(Some(known))
    }

    /// The user of a request, and what its credentials depend on.
    pub(crate) async fn identify(
        &self,
        credentials: &Credentials,
    ) -> Result<(User, Validity), Failure> {
        match self.known(credentials).await {
            Ok(Some((known, validity))) => Ok((known.user, validity)),
            Ok(None) if self.anonymous => Ok((User::anonymous(), Validity::provisional())),
            Ok(None) => Err(Failure::Unauthorized),
            Err(AuthenticateError::Objects(error)) => Err(Failure::Objects(error)),
            Err(error) => {
                tracing::info!(%error, "authentication failed");
                let message = error.to_string();
                let AuthenticateError::NodeDeleted { name } = error else {
                    return Err(Failure::Unauthorized);
                };
                Err(Failure::NodeDeleted { name, message })
            }
        }
    }

    /// Whether the user of a bearer token may perform an action; `None` if the token is not valid.
    #[doc(hidden)]
    pub async fn review(&self, token: &str, action: &Action) -> Result<Option<bool>, Error> {
        match self.known(&Credentials::token(token)).await {
            Ok(Some((known, _))) => {
                Ok(Some(matches!(self.judge(&known.user, action).await?, Verdict::Allow(_))))
            }
            Err(AuthenticateError::Objects(error)) => Err(error),
            _ => Ok(None),
        }
    }

    /// Whether an action is certainly allowed, without waiting for anything. If not, [`Access::judge`] decides.
    pub(crate) fn allows_now(
        &self,
        user: &User,
        action: &Action,
        last: Option<&LastGrant>,
    ) -> bool {
        let mut opinions = self.authorizers.iter().map(|it| {
            if let (Some(rbac), Some(last)) = (self.rbac(), last)
                && std::ptr::addr_eq(Arc::as_ptr(rbac), Arc::as_ptr(it))
            {
                return rbac.allows_again(user, action, last);
            }
            let guard = Call::new("authorizer", it.extension_name(), "allows_now")
                .stuck_after(Duration::MAX);
            guard.run(|| it.allows_now(user, action)).ok()?
        });
        opinions.find(|opinion| *opinion != Some(false)) == Some(Some(true))
    }

    /// The decision of the first authorizer that has an opinion, or the reasons of all of them.
    pub(crate) async fn judge(&self, user: &User, action: &Action) -> Result<Verdict, Error> {
        self.judge_selected(user, action, &FieldSelector::default()).await
    }

    /// The same for a request with a field selector.
    pub(crate) async fn judge_selected(
        &self,
        user: &User,
        action: &Action,
        fields: &FieldSelector,
    ) -> Result<Verdict, Error> {
        let mut reasons = Vec::new();
        for authorizer in &self.authorizers {
            let call = async { authorizer.authorize_selected(user, action, fields).await };
            let guard = Call::new("authorizer", authorizer.extension_name(), "authorize");
            match guard.run_async(call).await.map_err(internal)?? {
                Verdict::NoOpinion(reason) if reason.is_empty() => {}
                Verdict::NoOpinion(reason) => reasons.push(reason),
                decided => return Ok(decided),
            }
        }
        Ok(Verdict::NoOpinion(reasons.join("\n")))
    }

    /// Everything that a user may do in a namespace, and whether the list is complete.
    pub(crate) async fn rules(
        &self,
        user: &User,
        namespace: &str,
    ) -> Result<(Vec<Rule>, bool), Error> {
        let (mut all, mut complete) = (Vec::new(), true);
        for authorizer in &self.authorizers {
            let call = async { authorizer.rules(user, namespace).await };
            let guard = Call::new("authorizer", authorizer.extension_name(), "rules");
            match guard.run_async(call).await.map_err(internal)?? {
                Some(rules) => all.extend(rules),
                None => complete = false,
            }
        }
        Ok((all, complete))
    }
}

/// The message of the panic is only logged: the caller may be anybody.
fn internal(_: Panicked) -> Error {
    let message = "the server failed to check access: see its log".to_owned();
    Error::Rejected {
        kind: GroupKind::new("", ""),
        key: ObjectKey::cluster(""),
        code: 500,
        message,
    }
}

#[cfg(test)]
pub(crate) mod tests;
