//! The filter of `NodeResourcesFit` for CPU, memory and pods.

use crate::{NodeInfo, PodInfo, Refusal};

pub(crate) const NAME: &str = "NodeResourcesFit";

/// The sum of the requests must not exceed the node's allocatable resources.
#[inline]
pub(crate) fn check(pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
    let after = node.requested.plus(pod.requests);
    let lacks = |what: &str| Err(Refusal(format!("Insufficient {what}")));
    let (asked, have) = (pod.requests, node.allocatable);
    if after.pods > have.pods {
        return Err(Refusal("Too many pods".to_owned()));
    }
    // A pod that requests none of a resource fits even if that resource is over-committed.
    if asked.cpu_milli > 0 && after.cpu_milli > have.cpu_milli {
        return lacks("cpu");
    }
    if asked.memory_bytes > 0 && after.memory_bytes > have.memory_bytes {
        return lacks("memory");
    }
    Ok(())
}
