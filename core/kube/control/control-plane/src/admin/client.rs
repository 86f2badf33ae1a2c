//! The client, which uses the kubeconfig that `kubectl` uses.

mod backup;
mod join_tokens;
mod revocations;

use crate::admin::Request;
use crate::admin::error::{Error, Result};
use quorate_api_client::{
    Call, Client, ClientIdentity, ClientOptions, Fingerprint, OptionsError, Trust,
};
use quorate_seams::Seams;
use quorate_server::{Kubeconfig, KubeconfigUser};
use quorate_types::ErrorContext;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::path::Path;
use std::sync::Arc;

/// A client of the server that a kubeconfig names, with its credentials.
#[derive(Clone, Debug)]
pub struct Connection {
    client: Client,
    /// The fingerprint of the authority by which joining nodes recognize the servers; `None` without TLS.
    authority: Option<Fingerprint>,
    seams: Seams,
}

impl Connection {
    /// Reads the current context of a kubeconfig.
    pub fn open(kubeconfig: impl AsRef<Path>) -> Result<Self> {
        let path = kubeconfig.as_ref();
        let config = Kubeconfig::read(path);
        let config = config.map_err(|source| Error::Io { path: path.to_owned(), source })?;
        let (seams, registry) = (Seams::system(), Arc::new(quorate_kinds::registry()));
        let client = options(&config)
            .and_then(|options| Client::new(options, registry, seams.clock.clone()))
            .context(path.display())
            .map_err(Error::other)?;
        Ok(Self { client, authority: config.trusted().and_then(Fingerprint::of_pem), seams })
    }

    /// A client that reads and writes the cluster's objects with the same credentials.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Sends a request, and decodes the response.
    pub async fn send<T: DeserializeOwned>(&self, request: Request<'_>) -> Result<T> {
        self.ask(&request.call()).await
    }

    async fn ask<T: DeserializeOwned>(&self, call: &Call) -> Result<T> {
        let (status, body) = self.client.channel().ask(call).await.map_err(Error::other)?;
        if status.is_success() {
            serde_json::from_slice(&body).map_err(Error::other)
        } else {
            Err(refusal(&body))
        }
    }
}

fn options(config: &Kubeconfig) -> Result<ClientOptions, OptionsError> {
    let mut options = ClientOptions::new(config.servers())?;
    if let Some(authority) = config.trusted() {
        options = options.trust(Trust::Authority(authority.to_owned()));
    }
    match config.credentials() {
        KubeconfigUser::Nobody => Ok(options),
        KubeconfigUser::Token(token) => options.token(token),
        KubeconfigUser::Certificate(pair) => {
            let identity = ClientIdentity::new();
            identity.replace(&pair.certificate, &pair.key)?;
            Ok(options.identity(identity))
        }
    }
}

/// The reason for which a server has rejected a request.
pub(crate) fn refusal(body: &[u8]) -> Error {
    let status: Value = serde_json::from_slice(body).unwrap_or_default();
    let message = status.get("message").and_then(Value::as_str);
    Error::other(message.unwrap_or("the server refused the request without a reason").to_owned())
}
