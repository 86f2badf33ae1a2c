//! Background tasks of an agent for its pods: it removes the data of deleted local volumes, renews
//! tokens before they expire, and runs the DNS server for Services.

use super::token::{self, TokenRequest};
use super::{api_access, dns, dns_checkpoint, reclaim};
use crate::node::Node;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_reconcile::index;
use quorate_resources::Typed;
use quorate_seams::spawn_blocking;
use quorate_types::Uid;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Time between two checks of the tokens. The shortest-lived tokens still have two minutes left
/// when they are due.
const PERIOD: Duration = Duration::from_secs(60);

/// Runs until the future is dropped. An agent that `starts_unsynced` keeps the DNS names on disk.
pub(crate) async fn upkeep(node: Arc<Node>, starts_unsynced: bool) {
    let checkpoint = async {
        if starts_unsynced {
            dns_checkpoint::keep(&node).await;
        }
    };
    let reclaim = reclaim::reclaim(Arc::clone(&node));
    tokio::join!(reclaim, renew_tokens(&node), dns::serve(&node), checkpoint);
}

/// Makes pods update their volumes when one of their tokens is due.
async fn renew_tokens(node: &Node) {
    let cache = node.cache.wait_for_sync().await;
    loop {
        node.seams.clock.sleep(PERIOD).await;
        let pods = cache.snapshot().by::<Pod>(index::NODE, &node.options.node_name);
        let pods = pods.into_iter().filter(|pod| !has_ended(pod));
        let held = |pod: Typed<Pod>| {
            let uid = pod.metadata().uid.clone()?;
            Some(Held { pod_dir: node.pod_dir(&uid), uid, pod })
        };
        let held: Vec<Held> = pods.filter_map(held).collect();
        let now = node.seams.clock.wall().as_secs();
        let due = spawn_blocking(move || {
            held.into_iter().filter(|held| held.is_due(now)).map(|held| held.uid).collect()
        });
        let due: Vec<Uid> = due.await.unwrap_or_default();
        due.iter().for_each(|pod| node.notify_of_sources(pod));
    }
}

/// A pod with the directory that contains its tokens.
struct Held {
    uid: Uid,
    pod_dir: PathBuf,
    pod: Typed<Pod>,
}

impl Held {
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
