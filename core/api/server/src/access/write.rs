//! Checks a write once its object is known. Whether the user may write objects of the kind at all was decided before.

use super::{Caller, node, pod_security, rbac};
use crate::response::Failure;
use quorate_resources::{KindInfo, Object};

/// Rejects an object that the caller may not write, and collects warnings about it. `old` is the object before the
/// change.
pub(crate) async fn may_write(
    caller: &Caller,
    info: &KindInfo,
    new: &Object,
    old: Option<&Object>,
) -> Result<(), Failure> {
    rbac::may_write(caller, info, new, old).await?;
    node::may_write(caller, new, old).await?;
    pod_security::review(caller, new, old).await
}
