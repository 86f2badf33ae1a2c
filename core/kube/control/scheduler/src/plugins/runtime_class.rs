//! Filter: the node has the executor of the pod's runtime class.

use crate::{NodeInfo, PodInfo, Refusal};
use quorate_kinds::{Node, runtime_class};
use quorate_reconcile::Snapshot;
use quorate_resources::Kind;
use std::ops::Bound;

/// Prefix of the node labels that agents set for their executors: `<prefix><kind>: "true"`.
pub(crate) const RUNTIME_LABEL_PREFIX: &str = runtime_class::LABEL_PREFIX;

/// The node must have the executor that `runtimeClassName` names, and the pod's executor must be healthy.
pub(super) fn check(pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
    let prefix = runtime_class::UNHEALTHY_PREFIX;
    let labels = node.labels.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
    for (kind, value) in labels.map_while(|(key, value)| Some((key.strip_prefix(prefix)?, value))) {
        if pod
            .runtime_class
            .as_ref()
            .map_or(value == runtime_class::UNHEALTHY_DEFAULT, |it| it == kind)
        {
            return Err(Refusal(format!("node(s) had an unhealthy executor {kind:?}")));
        }
    }
    let Some(class) = &pod.runtime_class else { return Ok(()) };
    let label = format!("{RUNTIME_LABEL_PREFIX}{class}");
    if node.labels.get(&label).is_some_and(|value| value == "true") {
        return Ok(());
    }
    Err(Refusal(format!("node(s) had no executor for runtime class {class:?}")))
}

impl PodInfo {
    /// Replaces the name of a RuntimeClass object by the executor that it stands for. A handler that no node offers does
    /// not restrict the pod: as in Kubernetes, that is left to the `scheduling` of the class, and to the node.
    pub(crate) fn with_handler(mut self, snapshot: &Snapshot) -> Self {
        let class = runtime_class::reference(&self.object);
        let Some(class) = class.and_then(|(kind, key)| snapshot.object(&kind, &key)) else {
            return self;
        };
        let (name, executor) = (class.metadata.name.as_str(), runtime_class::executor(&class));
        let is_offered = |executor: &&str| {
            let label = format!("{RUNTIME_LABEL_PREFIX}{executor}");
            snapshot
                .objects(&Node::group_kind())
                .any(|node| node.metadata.labels.contains_key(&label))
        };
        let lacks_engine =
            name != executor && executor == runtime_class::DOCKER && !is_offered(&executor);
        let executor = if lacks_engine && is_offered(&runtime_class::OCI) {
            runtime_class::OCI
        } else {
            executor
        };
        let is_known = name == executor || runtime_class::BUILT_IN.contains(&executor);
        let needed =
            if is_known { Some(executor) } else { [name, executor].into_iter().find(is_offered) };
        self.runtime_class = needed.map(str::to_owned);
        self
    }
}
