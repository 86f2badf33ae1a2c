//! Lists the node's images in its Node object, so that the scheduler prefers the node for pods that
//! need them.

use crate::context::NodeContext;
use quorate_kinds::k8s_openapi::api::core::v1::ContainerImage;
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Time between two updates.
const PERIOD: Duration = Duration::from_secs(60);
/// Maximum number of listed images. The largest are listed, as by a kubelet.
const MAX_IMAGES: usize = 50;

/// The images that the executors have.
#[derive(Debug)]
pub(crate) struct ImageManager {
    node: Arc<NodeContext>,
    /// `None` until they are known.
    images: Mutex<Option<Vec<ContainerImage>>>,
}

impl ImageManager {
    pub(crate) fn new(node: Arc<NodeContext>) -> Self {
        Self { node, images: Mutex::default() }
    }

    /// Asks the executors for their images until the future is dropped. The next heartbeat
    /// publishes changes.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut known = BTreeMap::new();
        let mut is_first = true;
        loop {
            for executor in &self.node.options.executors {
                // An executor that does not respond keeps its last list.
                if let Ok(images) = executor.images().await {
                    known.insert(executor.kind(), images);
                }
            }
            // In the first round, an executor may not be ready yet. Until the next round, the
            // images in the Node object stay.
            if !is_first || known.len() == self.node.options.executors.len() {
                let all = known.values().flatten().map(|(name, bytes)| (name.clone(), *bytes));
                *self.images.lock() = Some(largest(all.collect()));
            }
            is_first = false;
            self.node.seams.clock.tick(PERIOD).await;
        }
    }

    /// The images for the Node object. As long as none are known, the previous ones stay.
    pub(crate) fn for_status(
        &self,
        before: Option<&Vec<ContainerImage>>,
    ) -> Option<Vec<ContainerImage>> {
        let known = self.images.lock().clone();
        known.or_else(|| before.cloned()).filter(|images| !images.is_empty())
    }

    /// Whether the Node object lists the current images.
    pub(crate) fn are_shown(&self, object: &Object) -> bool {
        let shown = object.pointer("/status/images").cloned();
        let shown = shown.and_then(|shown: Value| serde_json::from_value(shown).ok());
        self.for_status(shown.as_ref()) == shown
    }
}

fn largest(found: BTreeMap<String, u64>) -> Vec<ContainerImage> {
    let mut found: Vec<(String, u64)> = found.into_iter().collect();
    found.sort_by_key(|(_, bytes)| Reverse(*bytes));
    let image = |(name, bytes)| ContainerImage {
        names: Some(vec![name]),
        size_bytes: Some(i64::try_from(bytes).unwrap_or(i64::MAX)),
    };
    found.into_iter().take(MAX_IMAGES).map(image).collect()
}
