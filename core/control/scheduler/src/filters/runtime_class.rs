//! Filter: the node has the executor of the pod's runtime class.

use crate::{Filter, NodeInfo, PodInfo, Refusal};

/// Prefix of the node labels that agents set for their executors: `<prefix><kind>: "true"`.
pub const RUNTIME_LABEL_PREFIX: &str = "quorate.dev/runtime-";

/// The node must have the executor that `runtimeClassName` names. A pod without one can run anywhere.
#[derive(Clone, Copy, Debug)]
pub struct RuntimeClass;

impl Filter for RuntimeClass {
    fn name(&self) -> &'static str {
        "RuntimeClass"
    }

    fn filter(&self, pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
        let Some(class) = &pod.runtime_class else { return Ok(()) };
        let label = format!("{RUNTIME_LABEL_PREFIX}{class}");
        if node.labels.get(&label).is_some_and(|value| value == "true") {
            return Ok(());
        }
        Err(Refusal(format!("node(s) had no executor for runtime class {class:?}")))
    }
}
