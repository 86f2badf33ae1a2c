//! Access to the control plane over its HTTP API, for a node with credentials of its own.

use crate::identity::Identity;
use crate::retry_log::remedy;
use hyper::Method;
use quorate_agent::ControlPlane;
use quorate_api_client::{Call, Client, Selection};
use quorate_keyvalue as keyvalue;
use quorate_kinds::k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use quorate_macros::async_impl;
use quorate_resources::{DeleteOptions, Error, Object};
use quorate_seams::Seams;
use quorate_store::{Certainty, Error as StoreError};
use quorate_types::{GroupKind, ObjectKey};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Carries out an agent's requests with the node's credentials.
#[derive(Debug)]
pub(crate) struct Remote {
    pub(crate) client: Client,
    pub(crate) identity: Identity,
    pub(crate) seams: Seams,
}

impl Remote {
    /// Lets the identity know of a refusal by either side.
    fn noted<T>(&self, outcome: Result<T, Error>) -> Result<T, Error> {
        let is_refused = match &outcome {
            Err(Error::Denied { .. }) => true,
            Err(Error::Store(_)) => remedy(&self.client).is_some(),
            _ => false,
        };
        if is_refused {
            self.identity.refused();
        }
        outcome
    }

    fn is_deleted(&self) -> bool {
        *self.identity.deleted().borrow()
    }

    /// Fails for a pod if the node was deleted, because it has none then.
    fn may_exist(&self, kind: &GroupKind, key: &ObjectKey) -> Result<(), Error> {
        match self.is_deleted() && *kind == GroupKind::new("", "Pod") {
            true => Err(Error::NotFound { kind: kind.clone(), key: key.clone() }),
            false => Ok(()),
        }
    }
}

/// Selects the pods that are bound to a node.
pub(crate) fn pods_of(node: &str) -> Selection {
    Selection::of(GroupKind::new("", "Pod")).field("spec.nodeName", node)
}

#[async_impl]
impl ControlPlane for Remote {
    fn seams(&self) -> &Seams {
        &self.seams
    }

    async fn get(&self, kind: &GroupKind, key: &ObjectKey) -> Result<Object, Error> {
        self.may_exist(kind, key)?;
        self.noted(self.client.get(kind, key).await)
    }

    async fn pods(&self, node: &str) -> Result<Vec<Object>, Error> {
        if self.is_deleted() {
            return Ok(Vec::new());
        }
        self.noted(self.client.list(&pods_of(node)).await).map(|list| list.items)
    }

    async fn create(&self, object: Object) -> Result<Object, Error> {
        self.noted(self.client.create(&object).await)
    }

    async fn update(&self, object: Object) -> Result<Object, Error> {
        self.noted(self.client.update(&object).await)
    }

    async fn update_status(&self, object: Object) -> Result<Object, Error> {
        self.noted(self.client.update_status(&object).await)
    }

    async fn delete(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        options: DeleteOptions,
    ) -> Result<(), Error> {
        self.may_exist(kind, key)?;
        self.noted(self.client.delete(kind, key, &options).await)
    }

    async fn key_value(
        &self,
        pod: &ObjectKey,
        request: keyvalue::Request,
    ) -> Result<keyvalue::Response, keyvalue::Error> {
        let namespace = pod.namespace.as_deref().unwrap_or_default();
        let path = format!("/api/v1/namespaces/{namespace}/pods/{}/keyvalue", pod.name);
        let answer =
            post(&self.client, path, &request, (GroupKind::new("", "Pod"), pod.clone())).await;
        answer.unwrap_or_else(|failed| Err(keyvalue::Error::unavailable(failed.error)))
    }

    fn issues_tokens(&self) -> bool {
        true
    }

    async fn create_token(
        &self,
        account: &ObjectKey,
        request: TokenRequestSpec,
    ) -> Result<String, Error> {
        let kind = GroupKind::new("", "ServiceAccount");
        let namespace = account.namespace.as_deref().unwrap_or_default();
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{}/token", account.name);
        let request = TokenRequest { spec: Some(request), ..TokenRequest::default() };
        let answer = ask(&self.client, path, &request, (kind, account.clone())).await?;
        answer.status.and_then(|status| status.token).ok_or_else(|| Error::Malformed {
            what: format!("the token of service account {account}"),
            message: "the server's response has none".to_owned(),
        })
    }
}

/// Posts a request that is not stored as an object; the server returns it with the result filled in. Errors name the
/// given object.
pub(crate) async fn ask<T: Serialize + DeserializeOwned>(
    client: &Client,
    path: impl Into<String>,
    request: &T,
    object: (GroupKind, ObjectKey),
) -> Result<T, Error> {
    post(client, path.into(), request, object).await.map_err(|failed| failed.error)
}

/// Why [`post`] has failed.
#[derive(Debug)]
pub(crate) struct PostError {
    pub(crate) error: Error,
    /// Whether the server has refused the certificate because its node was deleted.
    pub(crate) is_node_deleted: bool,
}

impl From<Error> for PostError {
    fn from(error: Error) -> Self {
        Self { error, is_node_deleted: false }
    }
}

/// Posts a request whose answer may have any type. Errors name the given object.
pub(crate) async fn post<T: DeserializeOwned>(
    client: &Client,
    path: String,
    request: &impl Serialize,
    (kind, key): (GroupKind, ObjectKey),
) -> Result<T, PostError> {
    let malformed = |error: serde_json::Error| Error::Malformed {
        what: path.clone(),
        message: error.to_string(),
    };
    let body = serde_json::to_vec(request).map_err(malformed)?;
    let answer = client.channel().ask(&Call::new(Method::POST, path.as_str(), body)).await;
    let (status, answer) =
        answer.map_err(|lost| Error::Store(StoreError::unavailable(lost.to_string())))?;
    if status.is_success() {
        return Ok(serde_json::from_slice(&answer).map_err(malformed)?);
    }
    let details: Value = serde_json::from_slice(&answer).unwrap_or_default();
    let reason = details.get("message").and_then(Value::as_str).map(str::to_owned);
    let reason = reason.unwrap_or_else(|| format!("the server responded with status {status}"));
    let error = match status.as_u16() {
        404 => Error::NotFound { kind, key },
        429 | 500.. => {
            Error::Store(StoreError::decode_unavailable(reason, Certainty::DefinitelyNot))
        }
        _ => Error::Denied { kind, key, reason },
    };
    Err(PostError { error, is_node_deleted: is_node_deleted(&details) })
}

/// Whether a `Status` refuses the certificate of a deleted node.
fn is_node_deleted(status: &Value) -> bool {
    let mut causes = status["details"]["causes"].as_array().into_iter().flatten();
    causes.any(|cause| cause["reason"] == "NodeDeleted")
}

#[cfg(test)]
mod tests {
    use super::is_node_deleted;
    use serde_json::json;

    #[test]
    fn a_deleted_node_is_known_by_the_cause_alone() {
        let text = "the certificate has ended with its node \"a\", which was deleted";
        let with_cause = |message: &str, reason: &str| json!({ "message": message, "details": { "causes": [{ "reason": reason }] } });
        assert!(is_node_deleted(&with_cause("other words", "NodeDeleted")));
        assert!(!is_node_deleted(&with_cause(text, "Other")));
        assert!(!is_node_deleted(&json!({ "message": text, "details": { "name": "a" } })));
        assert!(!is_node_deleted(&json!({ "message": "Unauthorized" })));
    }
}
