//! Renews service account tokens before they expire.

use super::api_access;
use super::token::{self, TokenRequest};
use crate::context::NodeContext;
use crate::context::pod_manager::PodManager;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_reconcile::index;
use quorate_resources::Typed;
use quorate_seams::spawn_blocking;
use quorate_types::Uid;
use std::path::PathBuf;
use std::time::Duration;

/// Time between two checks of the tokens. The shortest-lived tokens still have two minutes left
/// when they are due.
const PERIOD: Duration = Duration::from_secs(60);

/// Makes pods update their volumes when one of their tokens is due, until the future is dropped.
pub(crate) async fn renew_tokens(node: &NodeContext, workers: &PodManager) {
    let cache = node.cache.wait_for_sync().await;
    loop {
        node.seams.clock.tick(PERIOD).await;
        let pods = cache.snapshot().by::<Pod>(index::NODE, &node.options.node_name);
        let pods = pods.into_iter().filter(|pod| !has_ended(pod));
        let held = |pod: Typed<Pod>| {
            let uid = pod.metadata().uid.clone()?;
            Some(PodTokens { pod_dir: node.pod_dir(&uid), uid, pod })
        };
        let held: Vec<PodTokens> = pods.filter_map(held).collect();
        let now = node.seams.clock.wall().as_secs();
        let due = spawn_blocking(move || {
            held.into_iter().filter(|held| held.is_due(now)).map(|held| held.uid).collect()
        });
        let due: Vec<Uid> = due.await.unwrap_or_default();
        due.iter().for_each(|pod| workers.notify_of_sources(pod));
    }
}

/// A pod with the directory that contains its tokens.
struct PodTokens {
    uid: Uid,
    pod_dir: PathBuf,
    pod: Typed<Pod>,
}

impl PodTokens {
    fn is_due(&self, now: i64) -> bool {
        let mut wanted: Vec<TokenRequest> = token::requests(&self.pod);
        wanted.push(api_access::token_request());
        token::any_due(&self.pod_dir, &wanted, now)
    }
}

fn has_ended(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    matches!(phase, Some("Succeeded" | "Failed"))
}
