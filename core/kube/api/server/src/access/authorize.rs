//! Authorization.

use super::{Action, FieldSelector, Rule, User};
use async_trait::async_trait;
use quorate_resources::Error;
use std::fmt::Debug;

/// Decides whether users may perform actions.
#[async_trait]
pub trait Authorizer: Send + Sync + Debug + 'static {
    /// Whether a user may perform an action.
    ///
    /// # Errors
    /// Something that the decision depends on cannot be read.
    async fn authorize(&self, user: &User, action: &Action) -> Result<Verdict, Error>;

    /// Like [`Authorizer::authorize`], for a request with a field selector. Only authorizers that allow a part of a
    /// list need it.
    ///
    /// # Errors
    /// As for [`Authorizer::authorize`].
    async fn authorize_selected(
        &self,
        user: &User,
        action: &Action,
        _fields: &FieldSelector,
    ) -> Result<Verdict, Error> {
        self.authorize(user, action).await
    }

    /// Decides without waiting, which must cost no more than a lookup: most requests are allowed this way.
    /// `Some(false)` means no opinion, so the next authorizer decides. `None` means that the decision has to wait;
    /// then, and whenever no authorizer allows the action at once, the server calls
    /// [`Authorizer::authorize_selected`].
    fn allows_now(&self, _user: &User, _action: &Action) -> Option<bool> {
        None
    }

    /// Everything that a user may do in a namespace; `None` if that cannot be expressed as rules.
    ///
    /// # Errors
    /// Something that the decision depends on cannot be read.
    async fn rules(&self, user: &User, namespace: &str) -> Result<Option<Vec<Rule>>, Error>;

    /// Its name in the log and in metrics; by default that of its type.
    fn extension_name(&self) -> &'static str {
        std::any::type_name::<Self>()
    }
}

/// The decision of one authorizer with its reason, which may be empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The action is allowed; later authorizers are not asked.
    Allow(String),
    /// The action is forbidden; later authorizers are not asked.
    Deny(String),
    /// The next authorizer decides. If there is none, the action is forbidden.
    NoOpinion(String),
}

/// Allows members of `system:masters` everything, so that a cluster always remains accessible.
#[derive(Debug)]
pub(super) struct Masters;

#[quorate_macros::async_impl]
impl Authorizer for Masters {
    async fn authorize(&self, user: &User, _: &Action) -> Result<Verdict, Error> {
        Ok(match user.is_master() {
            true => Verdict::Allow(String::new()),
            false => Verdict::NoOpinion(String::new()),
        })
    }

    fn allows_now(&self, user: &User, _: &Action) -> Option<bool> {
        Some(user.is_master())
    }

    async fn rules(&self, user: &User, _: &str) -> Result<Option<Vec<Rule>>, Error> {
        Ok(Some(if user.is_master() { Rule::everything() } else { Vec::new() }))
    }
}

/// Allows every user everything.
#[derive(Debug)]
pub(super) struct AlwaysAllow;

#[quorate_macros::async_impl]
impl Authorizer for AlwaysAllow {
    async fn authorize(&self, _: &User, _: &Action) -> Result<Verdict, Error> {
        Ok(Verdict::Allow(String::new()))
    }

    fn allows_now(&self, _: &User, _: &Action) -> Option<bool> {
        Some(true)
    }

    async fn rules(&self, user: &User, _: &str) -> Result<Option<Vec<Rule>>, Error> {
        // The rules of `system:masters` are reported by its own authorizer.
        Ok(Some(if user.is_master() { Vec::new() } else { Rule::everything() }))
    }
}
