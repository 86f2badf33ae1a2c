//! Servers that join each other with a token.

use super::ClusterBuilder;
use super::server_client::HttpServerClient;
use crate::node::last_address::LastAddress;
use crate::{ClusterCredentials, Error, ServeOptions};
use quorate_agent::pod_range::PodNetworks;
use quorate_api_client::JoinToken;
use quorate_control_plane::admin::JoinTarget;
use quorate_control_plane::serving::Cause;
use quorate_embedded::{AdvertisedAddress, JoinClient, Peers, ServerLauncher, ServerSettings};
use quorate_macros::async_impl;
use quorate_network::is_local;
use quorate_network::own_address::{self, SavedAddress};
use serde_json::Value;
use std::net::IpAddr;
use std::sync::Arc;

#[derive(Default)]
pub(super) struct JoinSettings {
    /// Whether other servers can join this one.
    pub(super) is_enabled: bool,
    advertise: Option<String>,
    name: Option<String>,
    host_name: Option<String>,
    from_env: bool,
    /// The address that is advertised because none was given.
    pub(super) chosen: Option<IpAddr>,
    pub(super) target: Option<(Vec<String>, JoinToken)>,
    pub(super) peers: Option<Peers>,
    pub(super) credentials: Option<ClusterCredentials>,
}

impl ClusterBuilder {
    /// Makes this process a server that others can [`join`](Self::join), at the address by which the machine reaches the
    /// servers that it joins, or else its default gateway. It keeps that address for as long as the machine has it.
    /// It serves the API with TLS, and its cluster issues and renews the certificates of its members.
    /// A cluster that began in one process keeps its data, its certificates and its pods.
    ///
    /// Needs the features `raft` and `server`, and [`Self::data_dir`].
    #[must_use]
    pub fn joinable(mut self) -> Self {
        self.join.is_enabled = true;
        self
    }

    /// Like [`Self::joinable`], at this DNS name or IP address, which may change from one start to the next. The API
    /// has port 6443 unless the host or [`Self::serve`] has another one. Pods use the next port, and members the one
    /// after that.
    ///
    /// ```
    /// let builder = quorate::Cluster::builder().data_dir("data").advertise("ci-2.internal").join_from_env();
    /// ```
    #[must_use]
    pub fn advertise(mut self, host: impl Into<String>) -> Self {
        self.join.advertise = Some(host.into());
        self.joinable()
    }

    /// Like [`Self::joinable`], with this name for the server and its node. By default the name is the host that the
    /// first start advertises.
    #[must_use]
    pub fn server_name(mut self, name: impl Into<String>) -> Self {
        self.join.name = Some(name.into());
        self.joinable()
    }

    /// The name of the machine, which a new server takes in place of its IP address.
    #[doc(hidden)]
    #[must_use]
    pub fn host_name(mut self, name: impl Into<String>) -> Self {
        self.join.host_name = Some(name.into());
        self
    }

    /// Like [`Self::joinable`]. A new cluster gets this CA and these tokens, so that other machines can have the tokens
    /// before it exists. Later starts change nothing, and fail if the cluster has another CA. The tokens do not fit
    /// a certificate from [`ServeOptions::tls_files`].
    #[must_use]
    pub fn found_with(mut self, credentials: ClusterCredentials) -> Self {
        self.join.credentials = Some(credentials);
        self.joinable()
    }

    /// At the first start, joins the cluster of the servers at these URLs, with a token from
    /// [`Cluster::server_token`](crate::Cluster::server_token). [`Self::start`] returns once this server votes. Later
    /// starts need neither these servers nor a valid token.
    #[must_use]
    pub fn join<S: Into<String>>(
        mut self,
        servers: impl IntoIterator<Item = S>,
        token: &JoinToken,
    ) -> Self {
        self.join.target = Some((servers.into_iter().map(Into::into).collect(), token.clone()));
        self.joinable()
    }

    /// Like [`Self::join`] with `QUORATE_URL` and `QUORATE_TOKEN` or `QUORATE_TOKEN_FILE`. Without them, as on the first
    /// machine, it is like [`Self::joinable`]. Once the server has joined, the token or its file may be gone.
    #[must_use]
    pub fn join_from_env(mut self) -> Self {
        self.join.from_env = true;
        self.joinable()
    }

    /// Waits for the machine's address, if this server has had one. It has to come before [`Self::resolve_join`].
    pub(super) fn wait_for_address(&self) -> impl Future<Output = ()> + use<> {
        let dir = if self.join.is_enabled { self.store.data_dir.as_deref() } else { None };
        let last = dir.map(LastAddress::of);
        let host = self.join.advertise.clone();
        let clock = self.store.seams.clock.clone();
        async move {
            if let Some(last) = last {
                last.wait(host.as_deref(), &[], &clock).await;
            }
        }
    }

    /// Derives the launcher and the API's options from these settings.
    pub(super) fn resolve_join(&mut self) -> Result<(), Error> {
        if !std::mem::take(&mut self.join.is_enabled) {
            return Ok(());
        }
        let invalid = |field, reason: String| Error::Builder { field, reason };
        let Some(dir) = &self.store.data_dir else {
            return Err(invalid("advertise", "requires a data_dir".to_owned()));
        };
        let has_run = dir.join("server.json").exists();
        if self.join.from_env && self.join.target.is_none() {
            match quorate_api_client::join_from_env() {
                Ok(found) => self.join.target = found,
                Err(error) if has_run => tracing::info!(%error, "starting without a token"),
                Err(error) => return Err(invalid("join", error.to_string())),
            }
        }
        let port = self.serve.as_ref().and_then(ServeOptions::port);
        let host = self.join.advertise.clone().unwrap_or_else(|| {
            let listening = self.serve.as_ref().and_then(ServeOptions::ip);
            let listening = listening.filter(|ip| !ip.is_loopback() && is_local(*ip));
            let new = || listening.or_else(|| own_address::towards(&self.join.target.as_ref()?.0));
            // A server that has served without saving its address is known by the default one.
            let is_new = !dir.join("server-token").exists();
            let found = SavedAddress::of_server(dir).read().or_else(|| is_new.then(new)?);
            self.join
                .chosen
                .insert(found.unwrap_or_else(quorate_control_plane::serving::default_address))
                .to_string()
        });
        let mut address =
            AdvertisedAddress::parse(&host, port.unwrap_or(AdvertisedAddress::DEFAULT_PORT))?;
        let is_given = self.node.address.is_some()
            || self.serve.as_ref().and_then(ServeOptions::ip).is_some()
            || (self.join.advertise.is_some() && address.host().parse().is_ok_and(is_local));
        self.node.detects_address = !is_given;
        let mut api = self.serve.take().unwrap_or_else(|| address.api_socket().into());
        if own_address::lookup(address.host()).first().is_some_and(IpAddr::is_ipv6) {
            (address, api) = (address.dual_stack(), api.dual_stack());
        }
        self.serve = Some(api.tls().host(address.host()));
        self.node.are_elsewhere = !address.is_loopback();
        if self.node.are_elsewhere {
            self.pod_networks.get_or_insert(PodNetworks::IfPossible);
        }
        let mut server = ServerSettings::new(address);
        (server.name, server.peers) = (self.join.name.clone(), self.join.peers.clone());
        let clock = self.store.seams.clock.clone();
        server.host_name.clone_from(&self.join.host_name);
        server.first_token =
            self.join.credentials.as_ref().map(|it| it.server_token().secret().to_owned());
        server.voters = self.voting.policy.take();
        server.client = Some(Arc::new(HttpServerClient(clock.clone())));
        if let Some((urls, token)) = &self.join.target {
            let target = JoinTarget::new(urls, token.clone(), clock);
            let target = target.map_err(|error| invalid("join", error.to_string()))?;
            server.join = Some(Arc::new(Target(target, urls.clone())));
        }
        self.peer_launcher = Some(Arc::new(move |settings| {
            Ok(Arc::new(ServerLauncher::new(server.clone(), settings)?))
        }));
        Ok(())
    }
}

#[derive(Debug)]
struct Target(JoinTarget, Vec<String>);

#[async_impl]
impl JoinClient for Target {
    fn secret(&self) -> &str {
        self.0.token().secret()
    }

    fn urls(&self) -> &[String] {
        &self.1
    }

    async fn send(&self, request: Value) -> Result<Value, Cause> {
        Ok(self.0.send(&request).await?)
    }
}
