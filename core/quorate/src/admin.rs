//! Administering a cluster that runs in other processes, with the kubeconfig that `kubectl` uses.
//!
//! Place: the client of the maintenance paths that [`crate::serve`] answers. A program that only reads and writes
//! objects needs no more than [`Client`].

mod backup;
mod join_tokens;
mod maintenance;

pub use maintenance::{IntegrityReport, MemberHash, MemberInfo};

use crate::{Error, Result};
use quorate_api_client::{
    Call, Client, ClientIdentity, ClientOptions, Fingerprint, OptionsError, Trust,
};
use quorate_seams::Seams;
use quorate_server::{Kubeconfig, KubeconfigUser};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::path::Path;
use std::sync::Arc;

/// Administers a cluster that runs in other processes through its HTTP API: members, disk space, backups and join
/// tokens.
///
/// Methods that [`Maintenance`](crate::Maintenance) also has do the same on the server that the kubeconfig names. Needs
/// the features `server` and `worker`.
///
/// ```no_run
/// use quorate::AdminClient;
/// use quorate::server::access::NewJoinToken;
///
/// # async fn run() -> quorate::Result<()> {
/// let admin = AdminClient::open("data/kubeconfig")?;
/// admin.backup("monday.backup").await?;
/// let token = admin.create_join_token(NewJoinToken::new().node("edge")).await?;
/// println!("the node edge joins with {token}");
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct AdminClient {
    client: Client,
    /// The fingerprint of the authority by which joining nodes recognize the servers; `None` without TLS.
    authority: Option<Fingerprint>,
    seams: Seams,
}

impl AdminClient {
    /// Reads the current context of a kubeconfig, such as the administrator's, which a server writes: see
    /// [`Cluster::kubeconfig`](crate::Cluster::kubeconfig). The client connects with its first request.
    ///
    /// # Errors
    /// The file cannot be read, has no current context, or does not contain the credentials of its user.
    pub fn open(kubeconfig: impl AsRef<Path>) -> Result<Self> {
        let path = kubeconfig.as_ref();
        let config = Kubeconfig::read(path);
        let config = config.map_err(|source| Error::Io { path: path.to_owned(), source })?;
        let (seams, registry) = (Seams::system(), Arc::new(quorate_kinds::registry()));
        let client = options(&config)
            .and_then(|options| Client::new(options, registry, seams.clock.clone()))
            .map_err(|error| Error::other(format!("{}: {error}", path.display())))?;
        Ok(Self { client, authority: config.trusted().and_then(Fingerprint::of_pem), seams })
    }

    /// A client that reads and writes the cluster's objects with the same credentials.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Sends a request that is not about an object, and decodes the response.
    async fn ask<T: DeserializeOwned>(&self, call: &Call) -> Result<T> {
        let (status, body) = self.client.channel().ask(call).await.map_err(Error::other)?;
        if status.is_success() { Ok(serde_json::from_slice(&body)?) } else { Err(refusal(&body)) }
    }
}

fn options(config: &Kubeconfig) -> Result<ClientOptions, OptionsError> {
    let mut options = ClientOptions::new([config.server()])?;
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
fn refusal(body: &[u8]) -> Error {
    let status: Value = serde_json::from_slice(body).unwrap_or_default();
    let message = status.get("message").and_then(Value::as_str);
    Error::other(message.unwrap_or("the server refused the request without a reason").to_owned())
}
