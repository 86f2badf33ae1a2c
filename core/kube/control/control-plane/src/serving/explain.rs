//! Why a pod has no node, over the API: the result of `Cluster::explain` as JSON.
//!
//! ```text
//! GET /scheduler/explain/NAMESPACE/POD
//! ```
//!
//! Invariant: access needs a role, as for any other path. Administrators have it, and so has everybody whose role lists
//! the path in `nonResourceURLs`.

use quorate_macros::async_impl;
use quorate_scheduler::Explanation;
use quorate_seams::spawn_blocking;
use quorate_server::{PathReply, PathRequest, Paths};
use quorate_types::ObjectKey;
use serde_json::{Value, json};
use std::fmt;
use std::sync::Arc;

const ROOT: &str = "/scheduler/explain/";

type Explain = dyn Fn(&ObjectKey) -> Option<Explanation> + Send + Sync;

/// Serves the scheduler's explanations.
pub struct ExplainPaths {
    explain: Arc<Explain>,
}

impl ExplainPaths {
    /// `explain` returns `None` for a pod that no scheduler knows.
    pub fn new(
        explain: impl Fn(&ObjectKey) -> Option<Explanation> + Send + Sync + 'static,
    ) -> Self {
        Self { explain: Arc::new(explain) }
    }
}

impl fmt::Debug for ExplainPaths {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExplainPaths").finish_non_exhaustive()
    }
}

#[async_impl]
impl Paths for ExplainPaths {
    fn contains(&self, path: &str) -> bool {
        path.starts_with(ROOT)
    }

    async fn answer(&self, request: PathRequest<'_>) -> PathReply {
        let pod = request.path.strip_prefix(ROOT).and_then(|pod| pod.split_once('/'));
        let Some((namespace, name)) = pod.filter(|_| request.method == "GET") else {
            return PathReply::refused(404, format!("use GET {ROOT}NAMESPACE/POD"));
        };
        let (explain, pod) = (Arc::clone(&self.explain), ObjectKey::namespaced(namespace, name));
        // On a blocking thread, because this looks at all nodes and their pods.
        let found = spawn_blocking(move || explain(&pod)).await.flatten();
        match found {
            Some(found) => PathReply::value(&value(&found)),
            None => PathReply::refused(404, format!("no scheduler knows a pod {namespace}/{name}")),
        }
    }
}

fn value(found: &Explanation) -> Value {
    let refused = found.refused.iter().map(
        |((plugin, reason), nodes)| json!({ "plugin": plugin, "reason": reason, "nodes": nodes }),
    );
    let best = found
        .best
        .iter()
        .map(|best| json!({ "node": best.node, "points": best.total, "plugins": best.plugins }));
    let preemption = found.preemption.as_ref().map(|(node, victims)| {
        let victims: Vec<String> = victims.iter().map(ToString::to_string).collect();
        json!({ "node": node, "victims": victims })
    });
    json!({
        "nodes": found.nodes, "gated": found.gated, "refused": refused.collect::<Value>(),
        "best": best.collect::<Value>(), "preemption": preemption, "hints": found.hints,
        "text": found.to_string(),
    })
}
