//! Reads one metric and calculates the number of replicas from it.

use super::grouped::{by_amount, by_request, float, group, quantity};
use super::metrics::{Metrics, PodSample};
use super::replicas::{self, Groups, Load, Proposal, Tolerance};
use quorate_kinds::{MetricSpec, MetricTarget, Pod, QuantityText};
use quorate_reconcile::Snapshot;
use quorate_resources::Typed;
use quorate_types::{ObjectKey, Quantity, Selector};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Why a metric gives no result: an error of its source, or of its figures.
pub(super) type MetricFailure = Box<dyn std::error::Error + Send + Sync>;

/// The scaled object and the data about it.
#[derive(Debug)]
pub(super) struct ScaleTarget<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) namespace: &'a str,
    pub(super) selector: &'a Selector,
    pub(super) pods: &'a [Typed<Pod>],
    pub(super) current: i32,
    pub(super) now: i64,
    pub(super) tolerance: Tolerance,
}

/// The proposed number of replicas, and the metric's entry in the status.
#[derive(Clone, Debug)]
pub(super) struct Measured {
    pub(super) proposal: Proposal,
    /// The name of the metric in messages.
    pub(super) name: String,
    pub(super) shown: Value,
}

/// The reason that Kubernetes uses if a metric of this type is not available.
pub(super) fn failure(spec: &MetricSpec) -> &'static str {
    match spec {
        MetricSpec { resource: Some(_), .. } => "FailedGetResourceMetric",
        MetricSpec { container_resource: Some(_), .. } => "FailedGetContainerResourceMetric",
        MetricSpec { pods: Some(_), .. } => "FailedGetPodsMetric",
        MetricSpec { object: Some(_), .. } => "FailedGetObjectMetric",
        MetricSpec { external: Some(_), .. } => "FailedGetExternalMetric",
        _ => "InvalidMetricSourceType",
    }
}

/// The name of a resource metric in messages.
fn resource_name(resource: &str, target: &MetricTarget) -> String {
    match target.average_utilization {
        Some(_) => format!("{resource} resource utilization (percentage of request)"),
        None => format!("{resource} resource"),
    }
}

/// Reads a metric and proposes a number of replicas.
pub(super) async fn measure(
    metrics: &dyn Metrics,
    subject: &ScaleTarget<'_>,
    spec: &MetricSpec,
) -> Result<Measured, MetricFailure> {
    let ScaleTarget { snapshot, namespace, selector, .. } = *subject;
    if let Some(source) = &spec.resource {
        let samples = metrics.resource(snapshot, namespace, selector, &source.name, None);
        let samples = samples.await?;
        let figures = subject.usage(&samples, &source.target, (&source.name, None))?;
        let called = resource_name(&source.name, &source.target);
        return Ok(figures.shown(called, "Resource", "resource", json!({ "name": source.name })));
    }
    if let Some(source) = &spec.container_resource {
        let container = Some(source.container.as_str());
        let samples = metrics.resource(snapshot, namespace, selector, &source.name, container);
        let samples = samples.await?;
        let figures = subject.usage(&samples, &source.target, (&source.name, container))?;
        let name = json!({ "name": source.name, "container": source.container });
        let called = resource_name(&source.name, &source.target);
        return Ok(figures.shown(called, "ContainerResource", "containerResource", name));
    }
    if let Some(source) = &spec.pods {
        let samples = metrics.pods(namespace, selector, &source.metric.name).await?;
        let figures = subject.usage(&samples, &source.target, ("", None))?;
        let called = format!("pods metric {}", source.metric.name);
        return Ok(figures.shown(called, "Pods", "pods", json!({ "metric": source.metric })));
    }
    if let Some(source) = &spec.object {
        let described = &source.described_object;
        let key = ObjectKey::namespaced(namespace, described.name.clone());
        let value = metrics.object(&described.kind, &key, &source.metric.name).await?;
        let figures = subject.whole(value, &source.target)?;
        let about = json!({ "metric": source.metric, "describedObject": described });
        let called = format!("{} metric {}", described.kind, source.metric.name);
        return Ok(figures.shown(called, "Object", "object", about));
    }
    if let Some(source) = &spec.external {
        let only = source.metric.selector.as_ref();
        let series = metrics.external(namespace, &source.metric.name, only).await?;
        let sum = series.into_iter().fold(Quantity::ZERO, Quantity::plus);
        let figures = subject.whole(sum, &source.target)?;
        let called = format!("external metric {}", source.metric.name);
        let about = json!({ "metric": source.metric });
        return Ok(figures.shown(called, "External", "external", about));
    }
    Err(format!("unknown metric source type {:?}", spec.type_).into())
}

/// A proposal, and the values that it is based on.
#[derive(Clone, Debug)]
struct MetricValues {
    proposal: Proposal,
    current: Value,
}

impl MetricValues {
    fn shown(self, name: String, kind: &str, field: &str, mut source: Value) -> Measured {
        source["current"] = self.current;
        Measured { proposal: self.proposal, name, shown: json!({ "type": kind, field: source }) }
    }
}

impl ScaleTarget<'_> {
    /// For metrics that have a value for each pod.
    fn usage(
        &self,
        samples: &BTreeMap<String, PodSample>,
        target: &MetricTarget,
        (resource, container): (&str, Option<&str>),
    ) -> Result<MetricValues, MetricFailure> {
        let groups = group(self.pods, samples, resource == "cpu", self.now);
        let load = match target.average_utilization {
            Some(percent) => by_request(self.pods, samples, (resource, container), percent)?,
            None => by_amount(self.pods, samples, parsed(target.average_value.as_ref())?),
        };
        let none = "did not receive metrics for targeted pods (pods might be unready)";
        let proposal =
            replicas::by_pods(self.current, &load, &groups, self.tolerance).ok_or(none)?;
        let mut current = json!({ "averageValue": average(&load, &groups).to_string() });
        if let Some(percent) = target.average_utilization {
            let share = proposal.ratio * f64::from(percent);
            current["averageUtilization"] = json!(replicas::rounded(share));
        }
        Ok(MetricValues { proposal, current })
    }

    /// For metrics that have one value for all pods.
    fn whole(&self, value: Quantity, target: &MetricTarget) -> Result<MetricValues, MetricFailure> {
        if target.average_value.is_some() {
            let each = parsed(target.average_value.as_ref())?;
            let proposal =
                replicas::by_share(self.current, float(value), float(each), self.tolerance);
            let average = quantity(float(value) / f64::from(self.current.max(1)));
            let current = json!({ "averageValue": average.to_string() });
            return Ok(MetricValues { proposal, current });
        }
        let wanted = float(parsed(target.value.as_ref())?);
        let ready =
            self.pods.iter().filter(|pod| crate::objects::pods::says_ready(&pod.object)).count();
        let proposal =
            replicas::by_value(self.current, ready, float(value), wanted, self.tolerance);
        Ok(MetricValues { proposal, current: json!({ "value": value.to_string() }) })
    }
}

fn parsed(text: Option<&QuantityText>) -> Result<Quantity, MetricFailure> {
    let parsed = text.and_then(|text| text.0.parse::<Quantity>().ok());
    let positive = parsed.filter(|amount| *amount > Quantity::ZERO);
    Ok(positive.ok_or("the target of the metric must be a quantity greater than 0")?)
}

/// The average usage of the pods whose metrics are used.
fn average(load: &Load, groups: &Groups) -> Quantity {
    let used: Vec<f64> =
        groups.ready.iter().filter_map(|name| load.used.get(name)).copied().collect();
    let count = f64::from(i32::try_from(used.len()).unwrap_or(i32::MAX));
    quantity(used.iter().sum::<f64>() / count.max(1.0))
}
