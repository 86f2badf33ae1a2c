//! The HorizontalPodAutoscaler controller: adapts the number of replicas to the load.
//!
//! Guarantees: the number stays between `minReplicas` and `maxReplicas`. The metric that needs the
//! most replicas decides; while a metric is not available, replicas are never removed. Policies and
//! stabilization windows limit how fast the number changes. Metrics are read every 15 s, or as
//! often as their source specifies. Recent proposals and changes are kept in memory only, so the
//! windows restart after a change of leader.

mod behavior;
mod grouped;
mod measure;
mod metrics;
mod replicas;
mod status;

pub use metrics::{AgentMetrics, Metrics, MetricsError, PodSample};

use crate::objects::{edit, select};
use behavior::{Normalized, ScaleHistory, limit};
use measure::{Measured, MetricFailure, ScaleTarget, measure};
use quorate_kinds::{HorizontalPodAutoscaler, LabelSelector, Pod};
use quorate_macros::async_impl;
use quorate_reconcile::{CacheChange, Context, Error, EventType, Next, Reconciler, Watch};
use quorate_resources::{Change, Object, Typed};
use quorate_seams::sync::Mutex;
use quorate_types::{ContextError, GroupKind, ObjectKey, Selector};
use serde_json::{Value, json};
use status::StatusBuilder;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

/// The shortest time between two evaluations, whatever the source of metrics specifies.
const MIN_SYNC_PERIOD: Duration = Duration::from_secs(1);

/// The autoscaler controller with its source of metrics.
pub(crate) fn autoscaler(metrics: Arc<dyn Metrics>) -> Arc<dyn Reconciler> {
    Arc::new(Autoscalers { metrics, memories: Mutex::default() })
}

#[derive(Debug)]
struct Autoscalers {
    metrics: Arc<dyn Metrics>,
    memories: Mutex<BTreeMap<ObjectKey, ScaleHistory>>,
}

/// The scaled object.
struct Target {
    object: Arc<Object>,
    /// The path of the field with the number of replicas.
    path: Vec<String>,
    current: i32,
    selector: Selector,
    pods: Vec<Typed<Pod>>,
}

/// One evaluation of an autoscaler.
struct Evaluation<'a> {
    cx: &'a Context,
    key: &'a ObjectKey,
    scaler: &'a Typed<HorizontalPodAutoscaler>,
    target: &'a Target,
}

/// The number of replicas that the target should have, and why it changes.
struct Decision {
    replicas: i32,
    reason: String,
}

#[async_impl]
impl Reconciler for Autoscalers {
    fn name(&self) -> &'static str {
        "horizontalpodautoscaler"
    }

    fn watches(&self) -> Vec<Watch> {
        // The controller's own status updates are no reason to read the metrics again.
        vec![Watch::map(GroupKind::new("autoscaling", "HorizontalPodAutoscaler"), |_, change| {
            wants_something_else(change).then(|| change.key.clone()).into_iter().collect()
        })]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let Some(scaler) = cx.snapshot().get::<HorizontalPodAutoscaler>(key) else {
            self.memories.lock().remove(key);
            return Ok(Next::Done);
        };
        if scaler.object.metadata.is_deleting() {
            return Ok(Next::Done);
        }
        let mut report = StatusBuilder::new(&scaler.object, cx.now());
        match target(cx, &scaler) {
            Ok(target) => {
                let evaluation = Evaluation { cx, key, scaler: &scaler, target: &target };
                self.step(&evaluation, &mut report).await?;
            }
            Err(error) => {
                let message = error.to_string();
                let unable = "the HPA controller was unable to get the target's current scale";
                report.able(false, "FailedGetScale", format!("{unable}: {message}"));
                cx.commit(report.change(&scaler.object).into_iter().collect()).await?;
                cx.event(&scaler.object, EventType::Warning, "FailedGetScale", message).await;
            }
        }
        Ok(Next::After(self.metrics.period().max(MIN_SYNC_PERIOD)))
    }
}

impl Autoscalers {
    async fn step(&self, this: &Evaluation<'_>, report: &mut StatusBuilder) -> Result<(), Error> {
        let able = "the HPA controller was able to get the target's current scale";
        report.able(true, "SucceededGetScale", able);
        let decision = self.decide(this, report).await;
        report.replicas(this.target.current, decision.replicas);
        if decision.replicas != this.target.current {
            return self.rescale(this, report, &decision).await;
        }
        this.cx.commit(report.change(&this.scaler.object).into_iter().collect()).await.map(drop)
    }

    /// Scales the target, and writes the autoscaler's status in the same transaction.
    async fn rescale(
        &self,
        this: &Evaluation<'_>,
        report: &mut StatusBuilder,
        decision: &Decision,
    ) -> Result<(), Error> {
        let Evaluation { cx, key, scaler, target } = this;
        let Decision { replicas, reason } = decision;
        let object = &scaler.object;
        let done = report.rescaled(cx.now(), *replicas).change(object);
        let size = format!("New size: {replicas}; reason: {reason}");
        let changes = std::iter::once(scale(target, *replicas)).chain(done).collect();
        match cx.commit(changes).await {
            Ok(_) => {
                let (by, now) = (replicas - target.current, cx.clock().now());
                self.memories.lock().entry((*key).clone()).or_default().changed(by, now);
                cx.event(object, EventType::Normal, "SuccessfulRescale", size).await;
                Ok(())
            }
            Err(error) if error.is_stale() || error.is_unavailable() || error.is_fenced() => {
                Err(error)
            }
            Err(error) => {
                let unable = "the HPA controller was unable to update the target scale";
                report.able(false, "FailedUpdateScale", format!("{unable}: {error}"));
                report.replicas(target.current, target.current);
                cx.commit(report.change(object).into_iter().collect()).await?;
                let message = format!("{size}; error: {error}");
                cx.event(object, EventType::Warning, "FailedRescale", message).await;
                Ok(())
            }
        }
    }

    /// The number of replicas that the target should have now.
    async fn decide(&self, this: &Evaluation<'_>, report: &mut StatusBuilder) -> Decision {
        let (spec, current) = (&this.scaler.spec, this.target.current);
        let (least, most) = (spec.min_replicas.unwrap_or(1), spec.max_replicas);
        let stay = |replicas| Decision { replicas, reason: String::new() };
        if current == 0 && least != 0 {
            let off = "scaling is disabled since the replica count of the target is zero";
            report.active(false, "ScalingDisabled", off);
            return stay(0);
        }
        if current > most || current < least {
            let side =
                if current > most { "above Spec.MaxReplicas" } else { "below Spec.MinReplicas" };
            let reason = format!("Current number of replicas {side}");
            return Decision { replicas: current.clamp(least, most.max(least)), reason };
        }
        let Some(proposed) = self.proposed(this, report).await else { return stay(current) };
        let now = this.cx.clock().now();
        let mut memories = self.memories.lock();
        let memory = memories.entry(this.key.clone()).or_default();
        let paced = limit(memory, spec.behavior.as_ref(), current, proposed.replicas, now);
        drop(memories);
        let replicas = bounded(paced, current, least..=most.max(least), report);
        let below = || "All metrics below target".to_owned();
        Decision { replicas, reason: if replicas > current { proposed.reason } else { below() } }
    }

    /// The number of replicas that the metrics require; `None` if it cannot be determined.
    async fn proposed(
        &self,
        this: &Evaluation<'_>,
        report: &mut StatusBuilder,
    ) -> Option<Decision> {
        let Evaluation { cx, key, scaler, target } = this;
        let subject = ScaleTarget {
            snapshot: cx.snapshot(),
            namespace: key.namespace.as_deref().unwrap_or_default(),
            selector: &target.selector,
            pods: &target.pods,
            current: target.current,
            now: cx.now().as_secs(),
            tolerance: behavior::tolerance(scaler.spec.behavior.as_ref()),
        };
        let (mut found, mut failed) = (Vec::<Measured>::new(), None::<(&str, MetricFailure)>);
        for metric in scaler.spec.metrics.iter().flatten() {
            match measure(&*self.metrics, &subject, metric).await {
                Ok(measured) => found.push(measured),
                Err(error) => {
                    failed.get_or_insert((measure::failure(metric), error));
                }
            }
        }
        let highest = found.iter().max_by_key(|one| one.proposal.replicas);
        // If a metric is not available, scaling up is still safe, but scaling down may be wrong.
        let highest =
            highest.filter(|most| failed.is_none() || most.proposal.replicas >= target.current);
        let proposed = highest.map(|one| Decision {
            replicas: one.proposal.replicas,
            reason: format!("{} above target", one.name),
        });
        if let Some(one) = highest {
            let able = "the HPA was able to successfully calculate a replica count from";
            report.active(true, "ValidMetricFound", format!("{able} {}", one.name));
        } else {
            let (reason, error) = match &failed {
                Some((reason, error)) => (*reason, error.to_string()),
                None => ("InvalidMetricSourceType", "no metrics in spec.metrics".to_owned()),
            };
            let unable = "the HPA was unable to compute the replica count";
            report.active(false, reason, format!("{unable}: {error}"));
        }
        report.metrics(found.into_iter().map(|one| one.shown).collect());
        if let Some((reason, error)) = failed {
            cx.event(&scaler.object, EventType::Warning, reason, error.to_string()).await;
        }
        proposed
    }
}

/// Whether the desired state of the autoscaler has changed.
fn wants_something_else(change: &CacheChange) -> bool {
    let [old, new] = [&change.old, &change.new].map(|it| it.as_ref().map(|it| it.body.get("spec")));
    old != new
}

/// Limits the result of the scaling behavior to the bounds, and reports what has limited it.
fn bounded(
    paced: Normalized,
    current: i32,
    bounds: RangeInclusive<i32>,
    report: &mut StatusBuilder,
) -> i32 {
    if paced.stabilised {
        let (reason, others, applied) = match paced.proposed >= current {
            true => ("ScaleUpStabilized", "lower", "lowest"),
            false => ("ScaleDownStabilized", "higher", "highest"),
        };
        let message = format!(
            "recent recommendations were {others} than current one, applying the {applied} recent \
             recommendation"
        );
        report.able(true, reason, message);
    } else {
        report.able(true, "ReadyForNewScale", "recommended size matches current size");
    }
    let replicas = paced.replicas.clamp(*bounds.start(), *bounds.end());
    let limit = match replicas.cmp(&paced.replicas) {
        Ordering::Less => Some(("TooManyReplicas", "more than the maximum replica count")),
        Ordering::Greater => Some(("TooFewReplicas", "less than the minimum replica count")),
        Ordering::Equal if !paced.limited => None,
        Ordering::Equal if paced.proposed >= current => {
            Some(("ScaleUpLimit", "increasing faster than the maximum scale rate"))
        }
        Ordering::Equal => {
            Some(("ScaleDownLimit", "decreasing faster than the maximum scale rate"))
        }
    };
    if let Some((reason, why)) = limit {
        report.limited(true, reason, format!("the desired replica count is {why}"));
    } else {
        let message = "the desired count is within the acceptable range";
        report.limited(false, "DesiredWithinRange", message);
    }
    replicas
}

/// Finds the object that an autoscaler scales.
fn target(cx: &Context, scaler: &Typed<HorizontalPodAutoscaler>) -> Result<Target, ContextError> {
    let reference = &scaler.spec.scale_target_ref;
    let version = reference.api_version.as_deref().unwrap_or_default();
    let group = version.split_once('/').map_or("", |(group, _)| group);
    let kind = GroupKind::new(group, reference.kind.clone());
    let name = &reference.name;
    let info = cx
        .objects()
        .registry()
        .kind(&kind)
        .ok_or(format!("no matches for kind {:?} in group {:?}", kind.kind, kind.group))?;
    let paths = info.scale.as_ref().ok_or(format!("{kind} has no scale subresource"))?;
    let namespace = scaler.object.metadata.namespace.clone().unwrap_or_default();
    let key = ObjectKey::namespaced(namespace.clone(), name.clone());
    let object = cx.snapshot().object(&kind, &key).ok_or(format!("{kind} {name:?} not found"))?;
    let current = object.pointer(&paths.spec_replicas).and_then(Value::as_i64).unwrap_or(1);
    let selector = object.pointer(&paths.selector).and_then(selector);
    let selector = selector.ok_or(format!("{kind} {name:?} has no selector"))?;
    let pods = cx.snapshot().select::<Pod>(&namespace, &selector);
    let path = paths.spec_replicas.split('/').skip(1).map(str::to_owned).collect();
    let current = i32::try_from(current).unwrap_or(i32::MAX);
    Ok(Target { object, path, current, selector, pods })
}

/// Parses a selector, which is an object or a text.
fn selector(value: &Value) -> Option<Selector> {
    if let Some(text) = value.as_str() {
        return Selector::parse(text).ok().filter(|selector| !selector.is_empty());
    }
    let spec = serde_json::from_value::<LabelSelector>(value.clone()).ok()?;
    select::from_spec(&spec).ok()
}

fn scale(target: &Target, replicas: i32) -> Change {
    let path: Vec<&str> = target.path.iter().map(String::as_str).collect();
    edit::changed(&target.object, |it| edit::set_field(it, &path, json!(replicas)))
}

#[cfg(test)]
mod tests;
