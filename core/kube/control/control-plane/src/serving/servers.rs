//! What an API server has to do with the other servers, if they join with a token.
//!
//! ```text
//! POST /maintenance/join     open to anybody: the token is in the request
//! GET  /quorate/servers      a line with all URLs, and another one whenever they change
//! <data>/server-token        the token with which any number of servers can join
//! ```

use crate::serving::{Cause, Error};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::unfold;
use quorate_api_client::{Fingerprint, JoinToken};
use quorate_macros::async_impl;
use quorate_seams::{SharedClock, Task, spawn};
use quorate_server::access::{Action, Authorizer, Rule, Target, User, Verdict};
use quorate_server::pki::write_private;
use quorate_server::{PathReply, PathRequest, Paths};
use quorate_types::Revision;
use serde_json::json;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::time::Duration;
use tokio::sync::watch;

const JOIN_PATH: &str = "/maintenance/join";
const LIST_PATH: &str = "/quorate/servers";
const TOKEN_FILE: &str = "server-token";
/// Pause after the token could not be saved.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The servers of a cluster, as one of them knows them.
#[derive(Clone)]
pub struct Servers {
    /// The URLs of their APIs, by name.
    pub(crate) urls: watch::Receiver<BTreeMap<String, String>>,
    /// The secret with which further ones join.
    secret: watch::Receiver<String>,
    pub(crate) incarnation: Revision,
}

/// Leaves out the secret.
impl fmt::Debug for Servers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.urls.borrow().iter()).finish()
    }
}

impl Servers {
    /// The URLs of their APIs by name, and the secret with which further ones join.
    pub fn new(
        urls: watch::Receiver<BTreeMap<String, String>>,
        secret: watch::Receiver<String>,
    ) -> Self {
        Self { urls, secret, incarnation: Revision::NONE }
    }

    /// The revision at which the cluster was last restored, if it was.
    #[must_use]
    pub fn restored_at(self, revision: Option<Revision>) -> Self {
        Self { incarnation: revision.unwrap_or(Revision::NONE), ..self }
    }

    /// Writes the token to its file. The task does it again when the token changes.
    pub(crate) fn save_token(
        &self,
        dir: &Path,
        authority: Fingerprint,
        clock: SharedClock,
    ) -> Result<Task<()>, Cause> {
        let (path, mut secret) = (dir.join(TOKEN_FILE), self.secret.clone());
        let save = move |secret: &mut watch::Receiver<String>| {
            let token = JoinToken::new(secret.borrow_and_update().as_str(), authority);
            let written = write_private(&path, token.to_string().as_bytes());
            written.map_err(|source| Error::Io { path: path.clone(), source })
        };
        save(&mut secret)?;
        Ok(spawn(async move {
            while secret.changed().await.is_ok() {
                while let Err(error) = save(&mut secret) {
                    tracing::error!(%error, "cannot save the new token of servers, trying again");
                    clock.sleep(RETRY_INTERVAL).await;
                }
            }
        }))
    }
}

#[async_impl]
impl Paths for Servers {
    fn contains(&self, path: &str) -> bool {
        path == LIST_PATH
    }

    async fn answer(&self, _: PathRequest<'_>) -> PathReply {
        let mut urls = self.urls.clone();
        urls.mark_changed();
        let lines = unfold(urls, |mut urls| async move {
            urls.changed().await.ok()?;
            let list = json!(urls.borrow_and_update().values().collect::<Vec<_>>());
            Some((Bytes::from(format!("{list}\n")), urls))
        });
        PathReply::lasting(lines.boxed())
    }
}

/// Lets anybody ask to join, every authenticated user list the servers, and servers use each other's tunnels.
#[derive(Debug)]
pub(crate) struct ServerAuthorizer;

#[async_impl]
impl Authorizer for ServerAuthorizer {
    async fn authorize(
        &self,
        user: &User,
        action: &Action,
    ) -> Result<Verdict, quorate_resources::Error> {
        Ok(match self.allows_now(user, action) {
            Some(true) => Verdict::Allow(String::new()),
            _ => Verdict::NoOpinion(String::new()),
        })
    }

    fn allows_now(&self, user: &User, action: &Action) -> Option<bool> {
        let Target::Path(path) = &action.target else { return Some(false) };
        Some(match (action.verb.as_str(), path.as_str()) {
            ("post", JOIN_PATH) => true,
            ("get", LIST_PATH) => user.is_in("system:authenticated"),
            // The API also checks that this user has the certificate of a server.
            ("get", "/quorate/tunnel/forward") => user.name == "kube-apiserver-kubelet-client",
            _ => false,
        })
    }

    async fn rules(
        &self,
        _: &User,
        _: &str,
    ) -> Result<Option<Vec<Rule>>, quorate_resources::Error> {
        Ok(Some(Vec::new()))
    }
}
