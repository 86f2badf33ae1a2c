//! The user of a request, with access to authorization.

use super::node::is_hidden;
use super::notes::Notes;
use super::{Access, Action, FieldSelector, User, Verdict};
use crate::pki::Leaf;
use crate::protocol::response::Failure;
use quorate_resources::{Error, Objects};
use std::sync::Arc;

/// The user of a request, with access to authorization.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) user: Arc<User>,
    /// The authenticated user, if it impersonates another one.
    pub(crate) original: Option<Arc<User>>,
    /// The certificate by which the request was authenticated, if any.
    pub(crate) certificate: Option<Arc<Leaf>>,
    pub(crate) access: Arc<Access>,
    pub(super) objects: Objects,
    pub(crate) notes: Notes,
}

impl Caller {
    pub(crate) fn new(user: Arc<User>, access: Arc<Access>, objects: Objects) -> Self {
        Self { user, original: None, certificate: None, access, objects, notes: Notes::default() }
    }

    /// Fails if the user may not perform the action.
    pub(crate) async fn may(&self, action: &Action) -> Result<(), Failure> {
        self.may_select(action, &FieldSelector::default()).await
    }

    /// Fails if the user may not perform the action on objects with these fields.
    pub(crate) async fn may_select(
        &self,
        action: &Action,
        fields: &FieldSelector,
    ) -> Result<(), Failure> {
        if self.access.allows_now(&self.user, action, None) {
            return Ok(());
        }
        let reason = match self.access.judge_selected(&self.user, action, fields).await? {
            Verdict::Allow(_) => return Ok(()),
            Verdict::Deny(reason) | Verdict::NoOpinion(reason) => reason,
        };
        if let Some((kind, key)) = is_hidden(&self.user, action) {
            return Err(Error::NotFound { kind, key }.into());
        }
        Err(Failure::Forbidden { user: self.user.name.clone(), action: action.clone(), reason })
    }

    /// Whether the user may perform the action.
    pub(crate) async fn can(&self, action: &Action) -> Result<bool, Failure> {
        if self.access.allows_now(&self.user, action, None) {
            return Ok(true);
        }
        Ok(matches!(self.access.judge(&self.user, action).await?, Verdict::Allow(_)))
    }

    /// Adds a warning to the response.
    pub(super) fn warn(&self, text: String) {
        self.notes.warn(text);
    }

    /// The warnings for the response.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.notes.warnings()
    }
}
