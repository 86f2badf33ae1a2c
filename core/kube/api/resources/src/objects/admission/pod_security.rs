//! Labels new namespaces with the default Pod Security Standard.

use crate::pod::security::{ENFORCE, EnforcedByDefault};
use crate::{Admission, AdmissionRule, Claims, Error, Object, Objects, Operation};
use quorate_macros::async_impl;

/// The namespace of the cluster's own components.
const SYSTEM: &str = "kube-system";

#[async_impl]
impl Admission for EnforcedByDefault {
    fn name(&self) -> &'static str {
        "PodSecurityDefault"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Create("Namespace")])
    }

    async fn admit(
        &self,
        _: &Objects,
        operation: Operation,
        object: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        let is_namespace = object.api_version == "v1" && object.kind == "Namespace";
        if operation == Operation::Create && is_namespace && object.metadata.name != SYSTEM {
            let labels = &mut object.metadata.labels;
            labels.entry(ENFORCE.to_owned()).or_insert_with(|| self.0.to_string());
        }
        Ok(Claims::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::security::Level;
    use crate::tests::{object, objects_of};
    use serde_json::{Value, json};
    use std::sync::Arc;

    #[tokio::test]
    async fn an_unlabelled_namespace_enforces_the_cluster_default() {
        let objects = objects_of("v1", &["Namespace"]);
        let objects =
            objects.with_admission(Arc::new(EnforcedByDefault::new("baseline".parse().unwrap())));
        let enforced = async |name: &str, labels: Value| {
            let metadata = json!({ "name": name, "labels": labels });
            let space = object("v1", "Namespace", json!({ "metadata": metadata }));
            let created = objects.create(space).await.unwrap();
            created.metadata.labels.get(ENFORCE).cloned()
        };
        assert_eq!(enforced("shop", json!({})).await.as_deref(), Some("baseline"));
        let own = json!({ ENFORCE: "privileged" });
        assert_eq!(enforced("tools", own).await.as_deref(), Some("privileged"));
        assert_eq!(enforced(SYSTEM, json!({})).await, None);
        let unknown = "strict".parse::<Level>().unwrap_err();
        assert!(unknown.contains("privileged, baseline or restricted"), "{unknown}");
    }
}
