//! Kubernetes' admission plugin `DefaultTolerationSeconds`.

use super::NodeLifecycleOptions;
use super::taints::{NOT_READY, UNREACHABLE};
use crate::objects::edit;
use quorate_macros::async_impl;
use quorate_resources::{Admission, AdmissionRule, Claims, Error, Object, Objects, Operation};
use serde_json::{Value, json};

/// The admission plugin that lets pods tolerate a node that is not ready or unreachable for
/// [`NodeLifecycleOptions::evict_after`], unless they have tolerations of their own for that.
#[derive(Clone, Copy, Debug)]
pub struct DefaultTolerationSeconds {
    seconds: i64,
}

impl DefaultTolerationSeconds {
    /// The plugin for controllers with these options. The time is rounded up to seconds.
    #[must_use]
    pub fn new(options: NodeLifecycleOptions) -> Self {
        let seconds = options.evict_after.as_millis().div_ceil(1000);
        Self { seconds: i64::try_from(seconds).unwrap_or(i64::MAX) }
    }
}

#[async_impl]
impl Admission for DefaultTolerationSeconds {
    fn name(&self) -> &'static str {
        "DefaultTolerationSeconds"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Create("Pod"), AdmissionRule::Update("Pod")])
    }

    async fn admit(
        &self,
        _objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        const FIELD: &str = "/spec/tolerations";
        let is_pod = object.kind == "Pod" && object.api_version == "v1";
        if !is_pod
            || operation == Operation::Delete
            || old.is_some_and(|old| old.pointer(FIELD) == object.pointer(FIELD))
        {
            return Ok(Claims::default());
        }
        let mut all = object.pointer(FIELD).and_then(Value::as_array).cloned().unwrap_or_default();
        for key in [NOT_READY, UNREACHABLE] {
            let covers = |one: &Value, field: &str, wanted: &str| {
                one[field].as_str().is_none_or(|given| given.is_empty() || given == wanted)
            };
            if !all.iter().any(|one| covers(one, "key", key) && covers(one, "effect", "NoExecute"))
            {
                all.push(json!({ "key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": self.seconds }));
            }
        }
        edit::set_field(object, &["spec", "tolerations"], Value::Array(all));
        Ok(Claims::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, pod};
    use std::sync::Arc;

    #[tokio::test]
    async fn pods_get_the_tolerations_that_they_lack() {
        let plugin = Arc::new(DefaultTolerationSeconds::new(NodeLifecycleOptions::default()));
        let objects = World::new().await.objects.clone().with_admission(plugin);
        let default = |key: &str| json!({ "key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300 });
        let own = json!({ "key": UNREACHABLE, "operator": "Exists" });
        let other_effect =
            json!({ "key": UNREACHABLE, "operator": "Exists", "effect": "NoSchedule" });
        let everything = json!({ "operator": "Exists" });
        let table = [
            (json!([]), json!([default(NOT_READY), default(UNREACHABLE)])),
            (json!([own]), json!([own, default(NOT_READY)])),
            (
                json!([other_effect]),
                json!([other_effect, default(NOT_READY), default(UNREACHABLE)]),
            ),
            (json!([everything]), json!([everything])),
        ];
        for (number, (given, expected)) in table.into_iter().enumerate() {
            let mut pod = pod(&format!("web-{number}"), "web");
            pod.body["spec"]["tolerations"] = given.clone();
            let mut stored = objects.create(pod).await.unwrap();
            assert_eq!(stored.body["spec"]["tolerations"], expected);
            // As when its manifest is applied again.
            stored.body["spec"]["tolerations"] = given;
            assert_eq!(objects.update(stored).await.unwrap().body["spec"]["tolerations"], expected);
        }
    }
}
