//! Tells a restored cluster that this node runs no pods that it does not know: see [`quorate_kinds::restore`].
//!
//! Invariant: the Node is read before the pods, and written only if it is unchanged, so that the pods of one incarnation
//! never confirm another.

use super::Message;
use crate::base::error::BoxError;
use crate::context::NodeContext;
use quorate_kinds::restore::UNCONFIRMED;
use quorate_seams::bug;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// The wait for pods that are ending, or for a server.
const RETRY: Duration = Duration::from_secs(1);

/// Runs until the node is confirmed.
pub(super) async fn confirm(node: Arc<NodeContext>, supervisor: mpsc::Sender<Message>) {
    while let Err(error) = attempt(&node, &supervisor).await {
        tracing::debug!(%error, "cannot confirm the node's pods after a restore, trying again");
        node.seams.clock.sleep(RETRY).await;
    }
}

async fn attempt(node: &NodeContext, supervisor: &mpsc::Sender<Message>) -> Result<(), BoxError> {
    let (kind, key) = node.identity();
    let mut object = node.objects.get(&kind, &key).await?;
    if object.metadata.annotations.remove(UNCONFIRMED).is_none() {
        return Ok(());
    }
    let (pods, (reply, has_others)) = (node.objects.pods(&key.name).await?, oneshot::channel());
    supervisor.send(Message::Restored { pods, reply }).await?;
    if has_others.await? && !bug("agent-confirms-a-restore-at-once") {
        return Err("pods that the cluster does not know may still run".into());
    }
    node.objects.update(object).await?;
    Ok(())
}
