//! Marks the nodes of a server as those of the control plane. Nodes may not give themselves a role.

use quorate_kinds::Node;
use quorate_reconcile::Cache;
use quorate_resources::{Kind, Object, Objects};
use quorate_types::ObjectKey;
use std::sync::Arc;
use std::time::Duration;

const LABEL: &str = "node-role.kubernetes.io/control-plane";
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Adds the label whenever the node has registered, also after it was deleted. A value that it has already stays.
pub(crate) async fn label(name: String, objects: Objects, cache: Arc<Cache>) {
    let key = ObjectKey::cluster(name.as_str());
    let own = key.clone();
    let mut changes =
        cache.changes().only_if(move |change| change.kind.kind == "Node" && change.key == own);
    drop(cache);
    let mut labelled = None;
    loop {
        let node = changes.seen().object(&Node::group_kind(), &key);
        if let Some(node) = node.filter(|node| node.metadata.uid != labelled) {
            let mut object = Object::clone(&node);
            let is_missing =
                object.metadata.labels.insert(LABEL.to_owned(), String::new()).is_none();
            if is_missing && let Err(error) = objects.update(object).await {
                tracing::debug!(%error, name, "cannot label the node of this server, retrying");
                tokio::select! {
                    () = objects.seams().clock.sleep(RETRY_INTERVAL) => {}
                    update = changes.next_merged() => if update.is_none() { return },
                }
                continue;
            }
            labelled.clone_from(&node.metadata.uid);
        }
        if changes.next_merged().await.is_none() {
            return;
        }
    }
}
