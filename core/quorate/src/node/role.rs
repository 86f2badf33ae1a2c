//! Marks the nodes of a server as those of the control plane. Nodes may not give themselves a role.

use quorate_kinds::Node;
use quorate_reconcile::{Cache, Snapshot};
use quorate_resources::{Kind, Object, Objects};
use quorate_types::ObjectKey;
use std::sync::Arc;
use std::time::Duration;

const LABEL: &str = "node-role.kubernetes.io/control-plane";
const WAIT: Duration = Duration::from_secs(3600);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Adds the label once the node has registered. A value that it has already stays.
pub(crate) async fn label(name: String, objects: Objects, cache: Arc<Cache>) {
    let (key, clock) = (ObjectKey::cluster(name.as_str()), &objects.seams().clock);
    loop {
        let registered = |all: &Snapshot| all.object(&Node::group_kind(), &key);
        if let Some(node) = cache.until(clock, WAIT, registered).await {
            let mut node = Object::clone(&node);
            if node.metadata.labels.insert(LABEL.to_owned(), String::new()).is_some() {
                return;
            }
            let Err(error) = objects.update(node).await else { return };
            tracing::debug!(%error, name, "cannot label the node of this server, retrying");
        }
        clock.sleep(RETRY_INTERVAL).await;
    }
}
