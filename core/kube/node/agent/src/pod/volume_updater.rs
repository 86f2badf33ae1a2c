//! Updates the volumes of running containers when their sources change.
//!
//! An update may wait for the API and for volume drivers. The pod does not wait for it: meanwhile,
//! its containers can be stopped and restarted.

use super::pod_volumes::PodVolumes;
use crate::base::error::BoxError;
use futures::future::{BoxFuture, pending};
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_reconcile::Backoff;
use quorate_seams::Monotonic;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The wait after failed updates.
const RETRY: Backoff = Backoff { base: Duration::from_secs(10), limit: Duration::from_secs(300) };

/// The update in progress, and the next one.
pub(super) struct VolumeUpdater {
    volumes: PodVolumes,
    under_way: Option<BoxFuture<'static, Result<(), BoxError>>>,
    /// The pod and its address, if sources have changed since the current update began.
    next: Option<(Arc<Pod>, IpAddr)>,
    /// Number of consecutive failures, and when to retry.
    failures: u32,
    retry: Option<Monotonic>,
    /// Whether the pod has terminated, which cancels updates.
    ended: watch::Sender<bool>,
}

impl fmt::Debug for VolumeUpdater {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("VolumeUpdater").field("retry", &self.retry).finish_non_exhaustive()
    }
}

impl VolumeUpdater {
    pub(super) fn new(volumes: PodVolumes) -> Self {
        let ended = watch::Sender::new(false);
        Self { volumes, under_way: None, next: None, failures: 0, retry: None, ended }
    }

    /// Begins an update. If one is in progress, another follows it.
    pub(super) fn update(&mut self, pod: Arc<Pod>, pod_ip: IpAddr) {
        self.retry = None;
        if self.under_way.is_some() {
            self.next = Some((pod, pod_ip));
            return;
        }
        let (volumes, ended) = (self.volumes.clone(), self.ended.subscribe());
        self.under_way = Some(Box::pin(async move { volumes.sync(&pod, pod_ip, ended).await }));
    }

    /// When to retry a failed update, if there is one.
    pub(super) fn retry_at(&self) -> Option<Monotonic> {
        self.retry
    }

    /// Whether a retry is due. It is then no longer scheduled.
    pub(super) fn take_due(&mut self, now: Monotonic) -> bool {
        self.retry.take_if(|at| *at <= now).is_some()
    }

    /// Waits for the end of the update in progress; forever if there is none. Cancel-safe.
    pub(super) async fn finished(&mut self) {
        let Some(update) = &mut self.under_way else { return pending().await };
        let outcome = update.await;
        self.under_way = None;
        match outcome {
            Ok(()) => self.failures = 0,
            Err(error) => {
                // The containers keep the old contents.
                tracing::info!(pod = %self.volumes.pod(), %error, "cannot update volumes, trying again");
                self.failures = self.failures.saturating_add(1);
                self.retry = Some(self.volumes.now() + RETRY.ceiling(self.failures));
            }
        }
        if let Some((pod, pod_ip)) = self.next.take() {
            self.update(pod, pod_ip);
        }
    }

    /// Waits until nothing is being written any more, because the pod has terminated.
    pub(super) async fn end(&mut self) {
        (self.next, self.retry) = (None, None);
        self.ended.send_replace(true);
        if let Some(update) = self.under_way.take() {
            // Nobody needs the new contents any more.
            let _ = update.await;
        }
    }

    /// Abandons the update in progress, because the agent is stopping.
    pub(super) fn give_up(&mut self) {
        (self.next, self.retry, self.under_way) = (None, None, None);
    }
}
