//! Tells a program that is no instance where to send a call. Only instances have the policy, and a view of the owners.

use super::route::Target;
use super::wire::{self, Request, Role};
use super::{CallError, CallErrorKind};
use crate::instance::Instance;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The answer to a [`wire::Kind::Locate`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Location {
    /// The item's key as it is stored, which may differ from an equal one.
    pub(super) key: Vec<u8>,
    /// Whether the call is for the item's primary.
    pub(super) is_for_primary: bool,
    /// Names and addresses, of which there is at least one.
    pub(super) callees: Vec<(String, String)>,
}

impl Instance {
    pub(super) async fn answer_locate(
        self: Arc<Self>,
        request: Request,
    ) -> Result<Bytes, CallError> {
        self.endpoint.check_open()?;
        let target = self.target_of(&request)?;
        let callees = target.callees(request.timeout).await?;
        let callees = callees.iter().map(|it| (it.name.clone(), it.address.clone())).collect();
        let (key, is_for_primary) = match target {
            Target::Item { key, role, .. } => (key.into(), role == Role::Primary),
            Target::Instance { .. } => (Vec::new(), false),
        };
        wire::encode_request(&Location { key, is_for_primary, callees })
    }

    fn target_of(self: &Arc<Self>, request: &Request) -> Result<Target, CallError> {
        let Request { role, scope, key, body: key_type, .. } = request;
        if *role == Role::Instance {
            let name = String::from_utf8_lossy(scope).into_owned();
            return Ok(Target::Instance { instance: self.clone(), name });
        }
        let context = self.endpoint.placement(scope);
        let context = context.ok_or_else(|| CallError::unavailable("the placement is not open"))?;
        let invalid = |reason| {
            let reason = format!("the keys of the placement have another type: {reason}");
            CallError::refused(CallErrorKind::Invalid, reason)
        };
        if let Some(difference) = context.item_type.key_type.difference(key_type) {
            return Err(invalid(difference));
        }
        context.item_type.check_key(key).map_err(invalid)?;
        let key = key.clone();
        let role = if *role == Role::AnyReplica { *role } else { Role::of_owner(&context) };
        Ok(Target::Item { context, key, role })
    }
}
