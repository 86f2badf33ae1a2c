//! Connects the launcher of a server to the simulated world.

use super::transport::{Listener, PeerTransport};
use super::{RETRY, address, host_at};
use crate::client::{LIMIT, request_within};
use crate::cluster::{BoxError, Cluster};
use quorate_embedded::{JoinClient, ServerClient, Unanswered};
use quorate_macros::async_impl;
use quorate_member::net::{PeerAuthority, TlsError};
use quorate_member::{MemberOptions, Platform};
use quorate_mvcc::StateDb;
use quorate_raft::{Inbound, Transport};
use quorate_seams::{Host, Task, spawn};
use quorate_sim_hosts::SavedState;
use serde_json::{Value, json};
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// More than a certificate and its key take as JSON.
const AUTHORITY_BYTES: usize = 2048;
/// The least time that the real client gives a server to admit another, which takes several rounds of Raft.
const JOIN_LIMIT: Duration = Duration::from_secs(10);

/// The surroundings of one process.
#[derive(Debug)]
pub(super) struct SimPlatform {
    pub(super) cluster: Arc<Cluster>,
    pub(super) host: Host,
    /// The server that it is told to join, if any, and the token for that.
    pub(super) join: Vec<String>,
    pub(super) token: String,
}

impl SimPlatform {
    async fn ask(
        &self,
        url: &str,
        body: Value,
        limit: Duration,
    ) -> Result<Result<Value, quorate_embedded::Error>, quorate_store::Error> {
        request_within(limit, &self.cluster, (self.host, host_at(url)), move |api| async move {
            api.server.admit(&api.running, &body).await
        })
        .await
    }
}

#[async_impl]
impl Platform for SimPlatform {
    fn tune(&self, mut options: MemberOptions) -> MemberOptions {
        (options.log.segment_bytes, options.log.cache_bytes) = (256 << 10, 1 << 20);
        options.request_timeout = Some(Duration::from_secs(4));
        options.snapshots(200, self.cluster.plan.keep_entries)
    }

    fn state(&self, dir: &Path) -> Result<Arc<dyn StateDb>, quorate_mvcc::Error> {
        Ok(Arc::new(SavedState::open(dir)?))
    }

    fn transport(&self, options: &MemberOptions) -> Arc<dyn Transport> {
        Arc::new(PeerTransport {
            cluster: self.cluster.clone(),
            host: self.host,
            id: options.cluster,
        })
    }

    fn serve(&self, options: &MemberOptions, inbound: Arc<dyn Inbound>) -> Task<()> {
        // Nobody knows a port that the system has chosen.
        if options.listen.port() != 0 {
            let listener =
                Listener { ids: (options.cluster, options.id), inbound: Arc::downgrade(&inbound) };
            self.cluster.state().server(self.host).listener = Some(listener);
        }
        spawn(async move {
            let _served = inbound;
            std::future::pending::<()>().await;
        })
    }

    async fn caller(&self) -> IpAddr {
        self.cluster.state().server(self.host).called_by = None;
        loop {
            self.cluster.clock.sleep(RETRY).await;
            if let Some(caller) = self.cluster.state().server(self.host).called_by {
                return address(caller);
            }
        }
    }

    /// The seed does not determine the key. Its length must not vary, because it moves everything after it in the log.
    fn authority(&self) -> Result<PeerAuthority, TlsError> {
        let mut authority = PeerAuthority::generate()?;
        let length = json!([authority.certificate, authority.key]).to_string().len();
        authority.certificate.insert_str(0, &format!("{}\n", "#".repeat(AUTHORITY_BYTES - length)));
        Ok(authority)
    }
}

#[async_impl]
impl ServerClient for SimPlatform {
    async fn send(&self, url: &str, _: &str, request: &Value) -> Result<Value, Unanswered> {
        let answer =
            self.ask(url, request.clone(), LIMIT).await.or(Err(Unanswered::Unreachable))?;
        answer.or(Err(Unanswered::Refused))
    }

    fn digest(&self, secret: &str) -> String {
        format!("digest of {secret}")
    }
}

#[async_impl]
impl JoinClient for SimPlatform {
    fn secret(&self) -> &str {
        &self.token
    }

    fn urls(&self) -> &[String] {
        &self.join
    }

    async fn send(&self, request: Value) -> Result<Value, BoxError> {
        Ok(self.ask(&self.join[0], request, JOIN_LIMIT).await??)
    }
}
