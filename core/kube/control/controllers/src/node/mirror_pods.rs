//! Keeps teams from creating mirror pods. No node runs or rejects one, yet the scheduler counts its requests.

use crate::admission::local_read;
use crate::objects::{namespaces, pods};
use quorate_kinds::gate::Tenant;
use quorate_macros::async_impl;
use quorate_resources::{Admission, AdmissionRule, Claims, Error, Object, Objects, Operation};
use quorate_types::ObjectKey;

/// In a namespace that enforces a Pod Security Standard, admits only the mirror pods of nodes and administrators.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MirrorPods;

#[async_impl]
impl Admission for MirrorPods {
    fn name(&self) -> &'static str {
        "MirrorPods"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Create("Pod")])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        pod: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        let is_new_pod =
            operation == Operation::Create && pod.kind == "Pod" && pod.api_version == "v1";
        if is_new_pod && pods::is_mirror(pod) && !is_trusted(objects, pod) {
            let key = ObjectKey::cluster(pod.metadata.namespace.as_deref().unwrap_or_default());
            let namespace = local_read::get(objects, &namespaces::kind(), &key, false).await?;
            if Option::as_ref(&namespace).is_some_and(|it| Tenant::of(it).is_confined()) {
                let reason = "only nodes create mirror pods here: remove the annotation kubernetes.io/config.mirror";
                return Err(Error::denied(pod, reason.to_owned()));
            }
        }
        Ok(Claims::default())
    }
}

/// Without a user, the author is a node in this process, or a controller that copies a team's template.
fn is_trusted(objects: &Objects, pod: &Object) -> bool {
    match objects.request().map(|request| &request.user).filter(|user| !user.is_null()) {
        Some(user) => {
            let mut groups = user["groups"].as_array().into_iter().flatten();
            groups.any(|group| group == "system:nodes" || group == "system:masters")
        }
        None => pod.metadata.controller().is_none_or(|owner| owner.kind == "Node"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, pod_on, replica_set, with_spec};
    use quorate_resources::Request;
    use serde_json::json;
    use std::sync::Arc;

    #[tokio::test]
    async fn a_team_creates_no_mirror_pod_by_itself_or_by_a_template() {
        let world = World::new().await.with_admission(Arc::new(MirrorPods));
        let set = world.create(replica_set("web", 1)).await;
        let is_admitted = async |name: &str, group: Option<&str>, owner: Option<&Object>| {
            let mut pod = with_spec(pod_on(name, "a"), &json!({ "runtimeClassName": "docker" }));
            pod.metadata.annotations.insert("kubernetes.io/config.mirror".into(), "7".into());
            pod.metadata.owner_references.extend(owner.map(Object::owner_reference));
            let user = json!(group.map(|group| json!({ "groups": [group] })));
            world.objects.requested(Arc::new(Request::of(user))).create(pod).await.is_ok()
        };
        assert!(is_admitted("unconfined", Some("red"), None).await);
        let enforce = "pod-security.kubernetes.io/enforce";
        world.label("Namespace", ObjectKey::cluster("shop"), enforce, "baseline").await;
        assert!(!is_admitted("own", Some("red"), None).await);
        assert!(!is_admitted("replica", None, Some(&set)).await);
        assert!(is_admitted("remote", Some("system:nodes"), None).await);
        assert!(is_admitted("local", None, None).await);
    }
}
