//! Publishes this member's name and client URLs to the cluster.

use quorate_member::Member;
use quorate_seams::SharedClock;
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Retries until it succeeds or this member turns out to be removed.
pub(crate) async fn publish(
    member: &Member,
    clock: &SharedClock,
    name: &str,
    client_urls: &[String],
) {
    while let Err(error) = member.core().publish(name, client_urls.to_vec()).await {
        tracing::debug!(%error, "failed to publish local member to cluster through raft");
        clock.sleep(RETRY_INTERVAL).await;
    }
    tracing::info!(
        "published {{Name:{name} ClientURLs:[{}]}} to cluster {:x}",
        client_urls.join(" "),
        member.cluster().0
    );
}
