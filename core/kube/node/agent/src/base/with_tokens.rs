//! Access to the control plane for agents in the same process: objects, and tokens of service accounts.

use crate::{ControlPlane, StatusChange};
use futures::future::BoxFuture;
use quorate_keyvalue as keyvalue;
use quorate_kinds::k8s_openapi::api::authentication::v1::TokenRequestSpec;
use quorate_macros::async_impl;
use quorate_resources::{DeleteOptions, Error, Object, Objects};
use quorate_seams::Seams;
use quorate_types::{GroupKind, ObjectKey};

/// Issues a token of a service account.
pub type CreateToken = for<'a> fn(
    &'a Objects,
    &'a ObjectKey,
    TokenRequestSpec,
) -> BoxFuture<'a, Result<String, Error>>;

/// A [`ControlPlane`] in the agent's process that also issues tokens, which [`Objects`] alone cannot.
#[derive(Clone, Debug)]
pub struct WithTokens(Objects, CreateToken);

impl WithTokens {
    /// These objects, with tokens from this function.
    #[must_use]
    pub fn new(objects: Objects, create_token: CreateToken) -> Self {
        Self(objects, create_token)
    }
}

#[async_impl]
impl ControlPlane for WithTokens {
    fn seams(&self) -> &Seams {
        self.0.seams()
    }

    async fn get(&self, kind: &GroupKind, key: &ObjectKey) -> Result<Object, Error> {
        self.0.get(kind, key).await
    }

    async fn pods(&self, node: &str) -> Result<Vec<Object>, Error> {
        ControlPlane::pods(&self.0, node).await
    }

    async fn create(&self, object: Object) -> Result<Object, Error> {
        self.0.create(object).await
    }

    async fn update(&self, object: Object) -> Result<Object, Error> {
        self.0.update(object).await
    }

    async fn update_status(&self, object: Object) -> Result<Object, Error> {
        self.0.update_status(object).await
    }

    async fn update_statuses(&self, changes: Vec<StatusChange>) -> Result<(), Error> {
        ControlPlane::update_statuses(&self.0, changes).await
    }

    async fn delete(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        options: DeleteOptions,
    ) -> Result<(), Error> {
        self.0.delete(kind, key, options).await.map(drop)
    }

    async fn key_value(
        &self,
        pod: &ObjectKey,
        request: keyvalue::Request,
    ) -> Result<keyvalue::Response, keyvalue::Error> {
        self.0.key_value(pod, request).await
    }

    fn issues_tokens(&self) -> bool {
        true
    }

    async fn create_token(
        &self,
        account: &ObjectKey,
        request: TokenRequestSpec,
    ) -> Result<String, Error> {
        (self.1)(&self.0, account, request).await
    }
}
