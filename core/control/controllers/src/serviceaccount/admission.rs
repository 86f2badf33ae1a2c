//! Admission that assigns a service account to every pod.

use crate::admission::references::{account, check_account};
use async_trait::async_trait;
use quorate_kinds::Pod;
use quorate_resources::{Admission, Claims, Error, Kind, Object, Objects, Operation};
use serde_json::json;

/// Sets the service account of new pods that name none to `default`, and rejects pods whose account
/// does not exist. It depends on the controllers, which create the account `default`.
#[derive(Clone, Copy, Debug, Default)]
pub struct PodAccounts;

#[async_trait]
impl Admission for PodAccounts {
    fn name(&self) -> &'static str {
        "ServiceAccount"
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        if operation != Operation::Create || object.group_kind() != Pod::group_kind() {
            return Ok(Claims::default());
        }
        let name = account(object).to_owned();
        check_account(objects, object, &name).await?;
        for field in ["serviceAccountName", "serviceAccount"] {
            crate::objects::edit::set_field(object, &["spec", field], json!(name));
        }
        Ok(Claims::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serviceaccount::NAME;
    use crate::testing::{World, object, pod};
    use std::sync::Arc;

    #[tokio::test]
    async fn a_pod_gets_an_account_that_exists() {
        let world = World::new().await;
        let objects = world.objects.clone().with_admission(Arc::new(PodAccounts));
        let refused = objects.create(pod("early", "web")).await.unwrap_err();
        assert!(refused.to_string().contains("serviceaccount \"default\" not found"), "{refused}");
        for name in [NAME, "robot"] {
            world
                .create(object(json!({ "apiVersion": "v1", "kind": "ServiceAccount",
                "metadata": { "name": name, "namespace": "shop" } })))
                .await;
        }
        let own = objects.create(pod("own", "web")).await.unwrap();
        assert_eq!(own.pointer("/spec/serviceAccountName"), Some(&json!("default")));
        let mut other = pod("other", "web");
        crate::objects::edit::set_field(&mut other, &["spec", "serviceAccount"], json!("robot"));
        let other = objects.create(other).await.unwrap();
        assert_eq!(other.pointer("/spec/serviceAccountName"), Some(&json!("robot")));
        let mut none = pod("none", "web");
        crate::objects::edit::set_field(
            &mut none,
            &["spec", "serviceAccountName"],
            json!("nobody"),
        );
        assert!(objects.create(none).await.is_err());
    }
}
