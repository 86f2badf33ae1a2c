//! The node's side of attaching: it waits for a VolumeAttachment, and reports `status.volumesInUse`.
//!
//! Invariant: a volume is mounted only if it was seen attached *after* it was reported as in use, and is reported until
//! it is unstaged. So whoever sees the attachment gone also sees whether this node may still write.

use super::Drivers;
use super::node_info::RETRY;
use super::records::{Data, Paths};
use crate::base::error::BoxError;
use quorate_kinds::VolumeAttachment;
use quorate_kinds::csi::{attachments, volumes_in_use};
use quorate_reconcile::Backoff;
use quorate_resources::Object;
use quorate_seams::timeout;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const POLL: Backoff = Backoff { base: Duration::from_millis(50), limit: Duration::from_secs(2) };
/// Ten minutes, after which the pod's status says what it waits for.
const MAX_POLLS: u32 = 300;
/// The most attempts of a write that conflicts with others.
const MAX_WRITES: u32 = 8;
const NOT_ATTACHED: &str = "it is not attached to this node, see kubectl get volumeattachments";

impl Drivers {
    /// The publish context of a volume, if it is attached to this node.
    async fn attachment(&self, data: &Data) -> Result<Option<BTreeMap<String, String>>, BoxError> {
        let node = &self.node.options.node_name;
        for key in attachments(&data.unique_name(), node) {
            let Some(found) = self.find::<VolumeAttachment>(&key).await? else { continue };
            let VolumeAttachment { spec, status, .. } = found.decode()?;
            let is_ours = spec.node_name == *node && !found.metadata.is_deleting();
            if let Some(status) = status.filter(|it| it.attached && is_ours) {
                return Ok(Some(status.attachment_metadata.unwrap_or_default()));
            }
        }
        Ok(None)
    }

    pub(super) async fn await_attachment(&self, data: &Data) -> Result<(), BoxError> {
        for poll in 1..=MAX_POLLS {
            if self.attachment(data).await?.is_some() {
                return Ok(());
            }
            self.node.seams.clock.sleep(POLL.ceiling(poll)).await;
        }
        Err(NOT_ATTACHED.into())
    }

    /// Keeps a volume from being detached. Returns its publish context.
    pub(super) async fn hold(
        &self,
        data: &Data,
        paths: &Paths,
    ) -> Result<BTreeMap<String, String>, BoxError> {
        if !data.attached {
            return Ok(BTreeMap::new());
        }
        self.in_use.send_modify(|all| drop(all.insert(paths.volume.clone(), data.unique_name())));
        self.report_in_use().await?;
        Ok(self.attachment(data).await?.ok_or(NOT_ATTACHED)?)
    }

    /// The volumes in use, unless the Node object shows them.
    fn unreported(&self, node: &Object) -> Option<BTreeSet<String>> {
        let own: BTreeSet<String> = self.in_use.borrow().values().cloned().collect();
        volumes_in_use(node).ne(own.iter().map(String::as_str)).then_some(own)
    }

    async fn report_in_use(&self) -> Result<(), BoxError> {
        let (kind, key) = self.node.identity();
        // Otherwise a write that removes a volume could land after a read that has still found it.
        let _turn = self.reporting.lock().await;
        for _ in 0..MAX_WRITES {
            let mut node = self.node.objects.get(&kind, &key).await?;
            let Some(own) = self.unreported(&node) else { return Ok(()) };
            node.body.entry("status").or_insert_with(|| json!({}))["volumesInUse"] = json!(own);
            match self.node.objects.update_status(node).await {
                Err(error) if error.is_conflict() => {}
                written => return Ok(written.map(drop)?),
            }
        }
        Err("the Node object keeps changing".into())
    }

    /// Keeps the report up to date until the future is dropped.
    pub(crate) async fn sync_volumes_in_use(self: Arc<Self>) {
        let (cache, (kind, key)) = (self.node.cache.wait_for_sync().await, self.node.identity());
        let (mut changes, mut failures, mut has_changed) = (self.in_use.subscribe(), 0, false);
        loop {
            let shown = cache.snapshot().object(&kind, &key);
            let mut wait = RETRY.limit;
            if (has_changed || shown.is_some_and(|node| self.unreported(&node).is_some()))
                && let Err(error) = self.report_in_use().await
            {
                tracing::info!(%error, "cannot report the volumes in use, trying again");
                failures += 1;
                wait = RETRY.ceiling(failures);
            } else {
                failures = 0;
            }
            has_changed = timeout(&*self.node.seams.clock, wait, changes.changed()).await.is_some();
        }
    }
}
