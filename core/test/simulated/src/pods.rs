//! Acts as the agents of simulated nodes: pods report that they run, and are removed when they are deleted.

use crate::addresses::{Addresses, Range};
use crate::behavior::{PodBehavior, PodBehaviors};
use crate::inbox::Inbox;
use crate::scope::{Scope, node_name};
use crate::status::{self, PodAddresses};
use quorate_kinds::{Node, Pod};
use quorate_macros::async_impl;
use quorate_reconcile::queue::Outcome;
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::pod::view;
use quorate_resources::{Change, DeleteOptions, Kind, Object, timestamp};
use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use serde_json::{Map, Value};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

/// The simulated agents.
#[derive(Debug)]
pub(crate) struct Pods {
    scope: Scope,
    behaviors: PodBehaviors,
    inbox: Inbox,
    addresses: Arc<Mutex<Addresses>>,
}

/// The next step for a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Nothing,
    /// Look again after this time.
    Wait(Duration),
    Start,
    /// Report that a changed spec is in effect.
    Update,
    /// All containers exit with this code.
    End(i32),
    Remove,
}

impl Pods {
    pub(crate) fn new(scope: Scope, behaviors: PodBehaviors) -> Self {
        Self { scope, behaviors, inbox: Inbox::default(), addresses: Arc::default() }
    }

    fn decide(&self, cx: &Context, key: &ObjectKey) -> (Option<Change>, Outcome) {
        let Some(pod) = cx.snapshot().object(&Pod::group_kind(), key) else {
            return (None, Outcome::Done);
        };
        let now = timestamp::format(cx.now());
        let behavior = || self.behaviors.of(cx.snapshot(), &pod);
        // The write triggers the next call.
        let change = match step(&pod, behavior, cx.now().as_secs()) {
            Step::Nothing => return (None, Outcome::Done),
            Step::Wait(time) => return (None, Outcome::After(time)),
            Step::Start => {
                let place = self.place(cx.snapshot(), &pod);
                let status = status::running(&pod, place, &now);
                with_status(pod, status)
            }
            Step::Update => {
                let status = status::updated(&pod);
                with_status(pod, status)
            }
            Step::End(code) => {
                let status = status::ended(&pod, code, &now);
                with_status(pod, status)
            }
            Step::Remove => removal(pod),
        };
        (Some(change), Outcome::Done)
    }

    fn place(&self, snapshot: &Snapshot, pod: &Object) -> PodAddresses {
        let name = node_name(pod).unwrap_or_default();
        let node = snapshot.object(&Node::group_kind(), &ObjectKey::cluster(name));
        let host = node.as_deref().and_then(internal_address);
        let on_host = pod.pointer("/spec/hostNetwork").and_then(Value::as_bool) == Some(true);
        let range = Range::of_node(node.as_deref());
        let own = || self.addresses.lock().take(&pod.key(), range);
        PodAddresses { pod: if on_host { host } else { own() }, host }
    }
}

#[async_impl]
impl Reconciler for Pods {
    fn name(&self) -> &'static str {
        "simulated-pods"
    }

    fn watches(&self) -> Vec<Watch> {
        self.inbox.clear();
        *self.addresses.lock() = Addresses::default();
        let (scope, inbox, addresses) =
            (self.scope, self.inbox.clone(), Arc::clone(&self.addresses));
        let behaviors = self.behaviors.clone();
        vec![Watch::map(Pod::group_kind(), move |snapshot, change| {
            let ours = notice(&mut addresses.lock(), scope, snapshot, change);
            let pod = change.new.as_deref().filter(|_| ours);
            let due = pod.is_some_and(|pod| may_be_due(&behaviors, snapshot, pod));
            if due {
                inbox.add(change.key.clone());
            }
            due.then(Inbox::key).into_iter().collect()
        })]
    }

    async fn reconcile(&self, cx: &Context, _: &ObjectKey) -> Result<Next, Error> {
        self.inbox.work(cx, |key| self.decide(cx, key)).await
    }
}

/// Keeps the record of addresses up to date; returns whether the pod is on a simulated node.
fn notice(
    addresses: &mut Addresses,
    scope: Scope,
    snapshot: &Snapshot,
    change: &CacheChange,
) -> bool {
    let Some(pod) = change.new.as_deref() else {
        addresses.release(&change.key);
        return false;
    };
    let ours = scope.has_pod(snapshot, pod);
    let address = pod.pointer("/status/podIP").and_then(Value::as_str);
    if let Some(address) = address.filter(|_| ours).and_then(|text| text.parse().ok()) {
        addresses.keep(&change.key, address);
    }
    ours
}

/// Whether a pod may need a step. In a large cluster most pods are running and need none, so they are not queued.
fn may_be_due(behaviors: &PodBehaviors, snapshot: &Snapshot, pod: &Object) -> bool {
    match behaviors {
        PodBehaviors::Usual => step(pod, || behaviors.of(snapshot, pod), 0) != Step::Nothing,
        PodBehaviors::Chosen(_) => true,
    }
}

/// Decides the next step from the state of the pod. The time is in seconds since the Unix epoch.
fn step(pod: &Object, behavior: impl FnOnce() -> PodBehavior, now: i64) -> Step {
    if node_name(pod).is_none() {
        return Step::Nothing;
    }
    if pod.metadata.is_deleting() {
        let confirmed = pod.metadata.deletion_grace_period_seconds == Some(0);
        return if confirmed { Step::Nothing } else { Step::Remove };
    }
    let text = |pointer| pod.pointer(pointer).and_then(Value::as_str);
    let phase = text("/status/phase");
    if view::status(pod).has_ended() {
        return Step::Nothing;
    }
    let observed = pod.pointer("/status/observedGeneration").and_then(Value::as_i64);
    if observed.is_some() && observed < pod.metadata.generation && phase == Some("Running") {
        return Step::Update;
    }
    match (phase, behavior()) {
        (Some("Running"), PodBehavior::Runs) | (_, PodBehavior::Waits) => Step::Nothing,
        (Some("Running"), PodBehavior::Ends { after, code }) => {
            let started = text("/status/startTime").and_then(timestamp::parse);
            let ran = started.map_or(0, |started| now.saturating_sub(started));
            let left = after.saturating_sub(Duration::from_secs(u64::try_from(ran).unwrap_or(0)));
            if left.is_zero() { Step::End(code) } else { Step::Wait(left) }
        }
        _ => Step::Start,
    }
}

/// The write of a pod's status, without the rest of the pod's body.
fn with_status(pod: Arc<Object>, fields: Value) -> Change {
    let mut status = pod.body.get("status").and_then(Value::as_object).cloned().unwrap_or_default();
    if let Value::Object(fields) = fields {
        status.extend(fields);
    }
    let object = Object {
        api_version: pod.api_version.clone(),
        kind: pod.kind.clone(),
        metadata: pod.metadata.clone(),
        body: Map::from_iter([("status".to_owned(), Value::Object(status))]),
    };
    Change::UpdateStatus { object, old: Some(pod) }
}

fn removal(pod: Arc<Object>) -> Change {
    let uid = pod.metadata.uid.clone();
    let options = DeleteOptions { grace_seconds: Some(0), uid, ..DeleteOptions::default() };
    Change::Delete { kind: Pod::group_kind(), key: pod.key(), options, old: Some(pod) }
}

fn internal_address(node: &Object) -> Option<Ipv4Addr> {
    let addresses = node.pointer("/status/addresses").and_then(Value::as_array)?;
    let found = addresses.iter().find(|address| address["type"] == "InternalIP")?;
    found["address"].as_str()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn pod(mut value: Value) -> Object {
        value["apiVersion"] = json!("v1");
        value["kind"] = json!("Pod");
        Object::from_value(value).unwrap()
    }

    #[test]
    fn a_simulated_pod_starts_finishes_and_is_deleted() {
        let ends = PodBehavior::Ends { after: Duration::from_secs(5), code: 3 };
        let (spec, start) = (json!({ "nodeName": "n", "containers": [] }), "1970-01-01T00:01:40Z");
        let running = json!({ "phase": "Running", "startTime": start });
        let deleted = json!({ "deletionTimestamp": start, "deletionGracePeriodSeconds": 30 });
        let confirmed = json!({ "deletionTimestamp": start, "deletionGracePeriodSeconds": 0 });
        let (changed, observed) =
            (json!({ "generation": 2 }), json!({ "phase": "Running", "observedGeneration": 1 }));
        let cases = [
            (
                json!({ "metadata": changed, "spec": spec, "status": observed }),
                PodBehavior::Runs,
                Step::Update,
            ),
            (json!({ "spec": { "containers": [] } }), PodBehavior::Runs, Step::Nothing),
            (json!({ "spec": spec }), PodBehavior::Runs, Step::Start),
            (json!({ "spec": spec }), ends, Step::Start),
            (json!({ "spec": spec }), PodBehavior::Waits, Step::Nothing),
            (json!({ "spec": spec, "status": running }), PodBehavior::Runs, Step::Nothing),
            (json!({ "spec": spec, "status": running }), ends, Step::Wait(Duration::from_secs(3))),
            (json!({ "spec": spec, "status": { "phase": "Failed" } }), ends, Step::Nothing),
            (json!({ "spec": spec, "metadata": deleted }), PodBehavior::Waits, Step::Remove),
            (json!({ "spec": spec, "metadata": confirmed }), PodBehavior::Runs, Step::Nothing),
        ];
        for (value, behavior, expected) in cases {
            assert_eq!(step(&pod(value.clone()), || behavior, 102), expected, "{value}");
        }
        let due = pod(json!({ "spec": spec, "status": running }));
        assert_eq!(step(&due, || ends, 105), Step::End(3));
    }
}
