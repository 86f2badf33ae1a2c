//! Renews service account tokens before they expire.

use super::{api_access, token};
use crate::context::NodeContext;
use crate::context::pod_manager::PodManager;
use crate::lifecycle::status::is_terminal;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_reconcile::index;
use quorate_resources::Typed;
use quorate_seams::spawn_blocking;
use quorate_types::Uid;
use std::path::Path;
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
        let pods = pods.into_iter().filter(|pod| !pod.status.as_ref().is_some_and(is_terminal));
        let with_dir = |pod: Typed<Pod>| Some((node.pod_dir(pod.metadata().uid.as_ref()?), pod));
        let held: Vec<_> = pods.filter_map(with_dir).collect();
        let now = node.seams.clock.wall().as_secs();
        let due = spawn_blocking(move || {
            let due = held.iter().filter(|(dir, pod)| is_due(dir, pod, now));
            due.filter_map(|(_, pod)| pod.metadata().uid.clone()).collect()
        });
        let due: Vec<Uid> = due.await.unwrap_or_default();
        due.iter().for_each(|pod| workers.notify_of_sources(pod));
    }
}

/// Whether one of the tokens in a pod's directory has to be renewed.
fn is_due(pod_dir: &Path, pod: &Pod, now: i64) -> bool {
    let mut wanted = token::requests(pod);
    wanted.push(api_access::token_request());
    token::any_due(pod_dir, &wanted, now)
}
