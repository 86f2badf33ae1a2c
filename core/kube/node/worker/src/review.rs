//! Asks the servers about the tokens with which monitoring reads the node's pages.

use crate::kubelet_api::TokenReviewer;
use crate::remote::ask;
use futures::future::BoxFuture;
use quorate_api_client::Client;
use quorate_types::{GroupKind, ObjectKey};
use serde_json::{Value, json};
use std::error::Error;

pub(crate) struct Reviewer(pub(crate) Client);

impl Reviewer {
    /// The status of a review.
    async fn status(
        &self,
        group: &str,
        kind: &str,
        spec: Value,
    ) -> Result<Value, quorate_resources::Error> {
        let review = json!({ "apiVersion": format!("{group}/v1"), "kind": kind, "spec": spec });
        let path = format!("/apis/{group}/v1/{}s", kind.to_lowercase());
        let object = (GroupKind::new(group, kind), ObjectKey::cluster(""));
        Ok(ask(&self.0, path, &review, object).await?["status"].clone())
    }
}

impl TokenReviewer for Reviewer {
    fn review<'a>(
        &'a self,
        token: &'a str,
        node: &'a str,
        subresource: &'a str,
    ) -> BoxFuture<'a, Result<Option<bool>, Box<dyn Error + Send + Sync>>> {
        Box::pin(async move {
            let known = self
                .status("authentication.k8s.io", "TokenReview", json!({ "token": token }))
                .await?;
            if known["authenticated"] != true {
                return Ok(None);
            }
            let user = &known["user"];
            let spec = json!({
                "user": user["username"], "uid": user["uid"], "groups": user["groups"], "extra": user["extra"],
                "resourceAttributes": { "verb": "get", "resource": "nodes", "subresource": subresource, "name": node },
            });
            let access = self.status("authorization.k8s.io", "SubjectAccessReview", spec).await?;
            Ok(Some(access["allowed"] == true))
        })
    }
}
