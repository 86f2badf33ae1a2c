//! What admission has to know while nodes run an earlier release.

use crate::admission::local_read;
use crate::objects::field;
use quorate_kinds::Node;
use quorate_resources::{Error, Kind, Object, Objects};
use std::sync::atomic::{AtomicBool, Ordering};

/// Remembers once all agents are upgraded.
#[derive(Debug, Default)]
pub(crate) struct AgentVersions(AtomicBool);

impl AgentVersions {
    /// Whether no node has an agent of an earlier release. Those provide the token without a volume in the spec, and
    /// refuse a pod with one if its executor cannot mount.
    pub(crate) async fn are_current(&self, objects: &Objects) -> Result<bool, Error> {
        if self.0.load(Ordering::Relaxed) {
            return Ok(true);
        }
        let is_former = |node: &Object| {
            field::text(node, "/status/nodeInfo/kubeletVersion").starts_with("quorate-")
        };
        let read = async {
            let nodes = local_read::list_with(objects, Node::group_kind(), "\"quorate-").await?;
            Ok(!nodes.iter().any(is_former))
        };
        let are_current = *objects.read_once("agents are current", read).await?;
        self.0.store(are_current, Ordering::Relaxed);
        Ok(are_current)
    }
}
