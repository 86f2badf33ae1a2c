//! Refuses agents that are too old for this server.
//!
//! An agent reports its release in the status of its Node. An old agent can neither write that status nor renew its
//! lease, so the node becomes `NotReady` and gets no pods. An upgraded agent writes its status before its lease.

use super::joined::NodeName;
use super::node_name;
use crate::access::User;
use quorate_resources::{Error, Object, Objects};
use quorate_store::Consistency;

/// The major and minor version of the oldest supported agent.
const OLDEST: (u32, u32) = (0, 5);

/// The ways to upgrade an agent that is refused.
pub(super) const ADVICE: &str = "upgrade the agent. To upgrade a cluster from a release before 0.5, stop all its \
                                 processes first, or go through 0.5";

/// Rejects a node's write to the status of its Node, if the new status names an old agent. Other writes to the Node are
/// allowed, because an upgraded agent changes its labels while the status still names the old agent.
pub(crate) fn may_report_version(user: &User, new: &Object) -> Result<(), Error> {
    match node_name(user).and_then(|_| refusal(new)) {
        Some(fault) => Err(Error::denied(new, format!("{} {fault}", user.name))),
        None => Ok(()),
    }
}

/// Why a node may not write its Lease, if the stored Node names an old agent.
pub(super) async fn lease_fault(objects: &Objects, node: &str) -> Result<Option<String>, Error> {
    let local = NodeName::read(objects, node, Consistency::Serializable).await?;
    if local.node().and_then(refusal).is_none() {
        return Ok(None);
    }
    // This server's member may not have the status of an upgraded agent yet.
    let latest = NodeName::read(objects, node, Consistency::Linearizable).await?;
    Ok(latest.node().and_then(refusal))
}

/// `None` if a Node names a supported release of Quorate, or none at all.
fn refusal(node: &Object) -> Option<String> {
    let version = node.pointer("/status/nodeInfo/kubeletVersion")?.as_str()?;
    let (_, release) = version.split_once("quorate-")?;
    let mut numbers = release.split('.').map(|number| number.parse::<u32>().ok());
    let major = numbers.next()??;
    let minor = numbers.next()??;
    ((major, minor) < OLDEST)
        .then(|| format!("runs Quorate {release}, which this server does not support: {ADVICE}"))
}
