//! Without the feature `worker` all nodes run in this process: none can join, and there are no remote nodes to reach.

use super::Cause;
use super::certificate::ServerCertificate;
use super::keys::NodeKeys;
use crate::Cluster;
use quorate_kubelet_api::RemoteNodes;

/// Never created.
pub(super) type JoinToken = String;

#[allow(clippy::unnecessary_wraps, reason = "as with nodes in other processes")]
pub(super) fn token(_: &str, _: &ServerCertificate) -> Result<Option<JoinToken>, Cause> {
    Ok(None)
}

#[allow(clippy::unnecessary_wraps, reason = "as with nodes in other processes")]
pub(super) fn nodes(_: &Cluster, _: &NodeKeys) -> Result<Option<RemoteNodes>, Cause> {
    Ok(None)
}
