//! The agent's access to the control plane.
//!
//! [`Objects`] implements [`ControlPlane`] in the control plane's own process; elsewhere, a client
//! of the API does. The agent learns of changes through its cache, not through this trait.

use async_trait::async_trait;
use futures::future::try_join_all;
use quorate_keyvalue as keyvalue;
use quorate_kinds::k8s_openapi::api::authentication::v1::TokenRequestSpec;
use quorate_resources::{Change, DeleteOptions, Error, Object, Objects};
use quorate_seams::Seams;
use quorate_types::{GroupKind, ObjectKey, Selector};
use serde_json::Value;
use std::fmt::Debug;
use std::sync::Arc;

/// Reads and writes objects. Methods return the same errors as those of [`Objects`]. They need not
/// retry, because the agent does.
#[async_trait]
pub trait ControlPlane: Debug + Send + Sync + 'static {
    /// Clock, randomness and disk of the agent's process.
    fn seams(&self) -> &Seams;

    /// Reads the current state of an object.
    async fn get(&self, kind: &GroupKind, key: &ObjectKey) -> Result<Object, Error>;

    /// The pods that are bound to a node now. The agent concludes that a pod missing here no longer
    /// exists.
    async fn pods(&self, node: &str) -> Result<Vec<Object>, Error>;

    /// Creates an object.
    async fn create(&self, object: Object) -> Result<Object, Error>;

    /// Replaces everything except the status.
    async fn update(&self, object: Object) -> Result<Object, Error>;

    /// Replaces only the status.
    async fn update_status(&self, object: Object) -> Result<Object, Error>;

    /// Replaces the status of several objects, each only if it is unchanged since the agent read
    /// it. After an error, some of them may have been written.
    async fn update_statuses(&self, changes: Vec<StatusChange>) -> Result<(), Error> {
        let updates = changes.into_iter().map(|change| self.update_status(change.object));
        try_join_all(updates).await.map(drop)
    }

    /// Requests the deletion of an object.
    async fn delete(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        options: DeleteOptions,
    ) -> Result<(), Error>;

    /// Whether this control plane issues service account tokens. If not, pods have no access to the
    /// API.
    fn issues_tokens(&self) -> bool {
        false
    }

    /// Issues a token for a service account, like the API's `serviceaccounts/NAME/token`.
    ///
    /// # Errors
    /// The account does not exist, the request is invalid, or this control plane issues no tokens.
    async fn create_token(
        &self,
        account: &ObjectKey,
        _request: TokenRequestSpec,
    ) -> Result<String, Error> {
        let (kind, key) = (GroupKind::new("", "ServiceAccount"), account.clone());
        let reason = "this control plane issues no tokens".to_owned();
        Err(Error::Denied { kind, key, reason })
    }

    /// Carries out a request on the buckets of a pod's namespace, like the API's `pods/NAME/keyvalue`.
    ///
    /// # Errors
    /// The request has failed, or this control plane has no buckets.
    async fn key_value(
        &self,
        _pod: &ObjectKey,
        _request: keyvalue::Request,
    ) -> Result<keyvalue::Response, keyvalue::Error> {
        Err(keyvalue::Error::unavailable("this control plane has no buckets"))
    }
}

/// A status to be written.
#[derive(Clone, Debug, PartialEq)]
pub struct StatusChange {
    /// The object with its new status.
    pub object: Object,
    /// The object as the agent has read it.
    pub old: Arc<Object>,
}

#[async_trait]
impl ControlPlane for Objects {
    fn seams(&self) -> &Seams {
        Self::seams(self)
    }

    async fn get(&self, kind: &GroupKind, key: &ObjectKey) -> Result<Object, Error> {
        Self::get(self, kind, key).await
    }

    async fn pods(&self, node: &str) -> Result<Vec<Object>, Error> {
        let kind = GroupKind::new("", "Pod");
        let mut pods = self.list(&kind, None, &Selector::everything()).await?.items;
        pods.retain(|pod| pod.pointer("/spec/nodeName").and_then(Value::as_str) == Some(node));
        Ok(pods)
    }

    async fn create(&self, object: Object) -> Result<Object, Error> {
        Self::create(self, object).await
    }

    async fn update(&self, object: Object) -> Result<Object, Error> {
        Self::update(self, object).await
    }

    async fn update_status(&self, object: Object) -> Result<Object, Error> {
        Self::update_status(self, object).await
    }

    /// Writes as many statuses per transaction as fit.
    async fn update_statuses(&self, changes: Vec<StatusChange>) -> Result<(), Error> {
        let change =
            |it: StatusChange| vec![Change::UpdateStatus { object: it.object, old: Some(it.old) }];
        let written = self.commit_each(changes.into_iter().map(change).collect()).await?;
        written.into_iter().try_for_each(|written| written.map(drop))
    }

    async fn delete(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        options: DeleteOptions,
    ) -> Result<(), Error> {
        Self::delete(self, kind, key, options).await.map(drop)
    }

    async fn key_value(
        &self,
        pod: &ObjectKey,
        request: keyvalue::Request,
    ) -> Result<keyvalue::Response, keyvalue::Error> {
        let key = ObjectKey::cluster(pod.namespace.as_deref().unwrap_or_default());
        let namespace = Self::get(self, &GroupKind::new("", "Namespace"), &key).await;
        let metadata = namespace.map_err(keyvalue::Error::unavailable)?.metadata;
        let uid =
            metadata.uid.ok_or_else(|| keyvalue::Error::unavailable("the namespace has no UID"))?;
        let buckets = keyvalue::Buckets::of_namespace(self.store().clone(), &uid, &metadata.labels);
        buckets.execute(&request).await
    }
}

/// `None` for a missing object.
pub(crate) fn if_found<T>(outcome: Result<T, Error>) -> Result<Option<T>, Error> {
    match outcome {
        Err(error) if error.is_not_found() => Ok(None),
        outcome => outcome.map(Some),
    }
}
