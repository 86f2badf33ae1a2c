//! Removes programs that have ended. They have no worker any more, so one task does that for all.

use super::node::Node;
use super::slot::Slot;
use super::worker::{persist, publish};
use crate::logs::on_disk;
use futures::StreamExt;
use futures::stream::poll_fn;
use quorate_executor::Uid;
use std::io;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Runs for as long as the supervisor.
pub(super) async fn attend(node: Arc<Node>, mut removals: mpsc::UnboundedReceiver<Arc<Slot>>) {
    let slots = poll_fn(|context| removals.poll_recv(context));
    slots.for_each_concurrent(None, |slot| remove(&node, slot)).await;
}

async fn remove(node: &Arc<Node>, slot: Arc<Slot>) {
    slot.until(|view| view.is_finished).await;
    persist(node, &slot, || erase(node, &slot.record.uid)).await;
    node.slots.lock().remove(&slot);
    publish(node, &slot, |view| view.is_removed = true);
}

/// Removes all files of a program that has no tasks. The journal goes last: without it, the program would run again.
pub(super) async fn erase(node: &Arc<Node>, uid: &Uid) -> io::Result<()> {
    let own = (Arc::clone(node), uid.clone());
    on_disk(move || own.0.directory.remove(&own.1)).await?;
    node.journal.remove(uid).await
}
