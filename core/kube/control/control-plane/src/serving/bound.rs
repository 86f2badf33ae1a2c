//! Binds the address and reads the certificates before a cluster starts, and serves once it runs.

use crate::MetricsServer;
use crate::serving::certificate::ServerCertificate;
use crate::serving::keys::{Keys, NodeKeys, is_restored};
use crate::serving::machine::{AdvertiseAddress, NodeAddress};
use crate::serving::options::TlsSource;
use crate::serving::pod_api::{MainServer, service_hosts};
use crate::serving::socket::Socket;
use crate::serving::{
    ApiService, Cause, Error, PodApi, RunningServer, ServeOptions, Servers, Storage, access, audit,
    bundle, front_proxy,
};
use quorate_api_client::Fingerprint;
use quorate_seams::Seams;
use quorate_server::access::{Access, Authenticator, Oidc, Rbac};
use quorate_server::audit::Audit;
use quorate_server::{Aggregator, Api, Kubeconfig, KubeconfigUser, Server, ServerOptions};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

/// An API server that is prepared, and can serve as soon as its cluster runs.
pub struct BoundServer {
    options: ServeOptions,
    /// The data directory.
    dir: Option<PathBuf>,
    /// Whether servers in other processes use the same authority.
    shared: bool,
    socket: Socket,
    audit: Option<Arc<Audit>>,
    /// A server certificate that was issued elsewhere.
    given: Option<ServerCertificate>,
    /// `None` if the keys are in the store, or not needed.
    keys: Option<Keys>,
    /// `None` unless servers join with a token.
    servers: Option<Servers>,
    node: Option<NodeAddress>,
    gateway: Option<IpAddr>,
    aggregator: Aggregator,
}

impl fmt::Debug for BoundServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BoundServer").field("options", &self.options).finish_non_exhaustive()
    }
}

impl BoundServer {
    /// Binds the address, and reads or creates certificates in the data directory. `shared`: other processes serve the
    /// API as well.
    pub async fn bind(
        mut options: ServeOptions,
        dir: Option<PathBuf>,
        shared: bool,
        seams: &Seams,
    ) -> Result<Self, Error> {
        // Users see the path of the kubeconfig, and may have another working directory.
        let dir = dir.map(|dir| std::path::absolute(&dir).unwrap_or(dir));
        if !options.has_tls() && dir.as_deref().is_some_and(ServeOptions::was_secured) {
            tracing::warn!(
                "keeping TLS, because the data directory has been served with it: add --tls (`ServeOptions::tls`)"
            );
            options = options.tls();
        }
        let oidc = options.oidc.take().map(|it| Oidc::new(it, seams.clock.clone())).transpose();
        let oidc =
            oidc.map_err(|error| Error::Setting { field: "serve", reason: error.to_string() })?;
        let oidc = oidc.map(|it| Arc::new(it) as Arc<dyn Authenticator>);
        options.authenticators.extend(oidc);
        let tls = options.tls.is_some();
        if !tls && !options.authenticators.is_empty() {
            let reason = "without TLS, clients are not authenticated and the authenticator is never used: \
                          add ServeOptions::tls";
            return Err(Error::Setting { field: "serve", reason: reason.to_owned() });
        }
        let socket = Socket::bind(&options.address, tls).await?;
        let failed = |source| Error::Serve { address: options.address.clone(), source };
        let given = match &options.tls {
            Some(TlsSource::Files(files)) => Some(ServerCertificate::read(files).map_err(failed)?),
            _ => None,
        };
        let audit = options.audit.clone();
        let audit = audit.map(|(policy, log)| audit::open(&policy, log, seams)).transpose()?;
        let own_dir = dir.as_deref().filter(|dir| tls && !shared && !is_restored(dir));
        let hosts = options.certified_hosts(socket.address());
        let keys = own_dir.map(|dir| Keys::of_directory(dir, &hosts, seams));
        let keys = keys.transpose().map_err(failed)?;
        let aggregator = Aggregator::default();
        Ok(Self {
            options,
            dir,
            shared,
            socket,
            audit,
            given,
            keys,
            servers: None,
            node: None,
            gateway: None,
            aggregator,
        })
    }

    /// Custom and external metrics for autoscalers, from the servers that APIServices name.
    #[must_use]
    pub fn metrics(&self) -> MetricsServer {
        front_proxy::metrics(self.aggregator.clone())
    }

    /// Tells nodes and the kubeconfig about the other servers, and writes the token for further ones.
    #[must_use]
    pub fn with_servers(self, servers: Option<Servers>) -> Self {
        Self { servers, ..self }
    }

    /// Lets pods reach a server that listens on all addresses at that of its nodes.
    #[must_use]
    pub fn with_node_address(self, address: NodeAddress) -> Self {
        Self { node: Some(address), ..self }
    }

    /// Lets pods that have a loopback of their own reach a server on the machine's, at this address of their bridge.
    #[must_use]
    pub fn with_pod_gateway(self, gateway: Option<IpAddr>) -> Self {
        Self { gateway, ..self }
    }

    /// The fingerprint by which others will recognize a server whose keys are in the store.
    pub async fn authority(&self, storage: &Storage) -> Result<Fingerprint, Cause> {
        if let Some(given) = &self.given {
            return Ok(given.join_token("")?.authority());
        }
        let reserve = storage.reserve.objects(&storage.objects).await;
        let own = NodeKeys::of_cluster(&reserve, self.dir.as_deref()).await?.authority()?;
        Ok(Fingerprint::of_pem(own.certificate()).ok_or("cannot read the cluster's authority")?)
    }

    /// Starts to serve what `api` returns. That gets the credentials towards nodes in other processes, if there can be
    /// any.
    pub async fn serve(
        self,
        storage: &Storage,
        api: impl FnOnce(Option<&NodeKeys>) -> Result<Api, Cause>,
    ) -> Result<RunningServer, Error> {
        let (address, audit) = (self.options.address.clone(), self.audit.clone());
        let aggregator = self.aggregator.clone();
        let api = |nodes: Option<&NodeKeys>| {
            Ok(audit.into_iter().fold(api(nodes)?.with_aggregator(aggregator), Api::with_audit))
        };
        let running = match self.options.tls {
            Some(_) => self.secured(storage, api).await,
            None => self.plain(storage, api).await,
        };
        running.map_err(|source| Error::Serve { address, source })
    }

    /// Serves plain HTTP without authentication, on this machine only.
    async fn plain(
        self,
        storage: &Storage,
        api: impl FnOnce(Option<&NodeKeys>) -> Result<Api, Cause>,
    ) -> Result<RunningServer, Cause> {
        let nodes = match self.shared {
            true => Some(NodeKeys::of_cluster(&storage.objects, self.dir.as_deref()).await?),
            false => None,
        };
        let at = self.socket.address();
        let url = self.options.url("http", at);
        let kubeconfig = self.options.new_kubeconfig(&url);
        let api = api(nodes.as_ref())?;
        let pods = PodApi::open(storage, api.clone(), beside(at, self.gateway), None, None).await?;
        // Without this check, any web page in a browser on this machine could send requests.
        let access = Access::open().only_hosts(self.options.certified_hosts(at));
        let listener = self.socket.listen()?;
        let options = self.options.limited(ServerOptions::new());
        let service = ApiService::new(api.clone(), storage.clone(), Vec::new());
        let server = Server::on(api.with_access(access), listener, options)?;
        RunningServer::new(server, url, pods, service, Vec::new())
            .with_kubeconfig(&kubeconfig, self.options.kubeconfig_in(self.dir.as_deref()))
    }

    /// Serves HTTPS. Clients authenticate with a certificate or a token, and RBAC roles decide what they may do.
    async fn secured(
        self,
        storage: &Storage,
        api: impl FnOnce(Option<&NodeKeys>) -> Result<Api, Cause>,
    ) -> Result<RunningServer, Cause> {
        let (objects, options, at) = (&storage.objects, &self.options, self.socket.address());
        let reserve = storage.reserve.objects(objects).await;
        let of_service = service_hosts(&reserve).await?;
        let settings = options.clone();
        let hosts = move || [settings.certified_hosts(at), of_service.clone()].concat();
        let mut keys = match (self.keys, self.dir.as_deref()) {
            (Some(keys), _) => keys.for_hosts(hosts())?,
            (None, Some(dir)) if !self.shared => Keys::restored(&reserve, dir, &hosts()).await?,
            (None, dir) => Keys::of_cluster(&reserve, dir, &hosts()).await?,
        };
        keys.share(&reserve).await?;
        // A new release may have further roles.
        Rbac::new(reserve).bootstrap().await?;
        let access = access::access(objects, &keys, &options.authenticators)?;
        let api = api(Some(&keys.nodes))?;
        let service = ApiService::new(api.clone(), storage.clone(), options.authenticators.clone());
        let listed = self.servers.iter().map(|servers| Arc::new(servers.clone()) as _);
        let api = self.servers.iter().map(|it| it.incarnation).fold(api, Api::with_incarnation);
        let api = listed.fold(api, Api::with_paths).with_access(access);
        let (clock, is_own) = (&objects.seams().clock, self.given.is_none());
        let own = || ServerCertificate::of(&keys.pki.server, &keys.pki.authority);
        let certificate = self.given.unwrap_or_else(own);
        let tls = certificate.tls(&keys.pki.authority)?;
        let join_token = certificate.join_token(&keys.nodes.secret)?;
        let authority = certificate.authority.as_deref();
        let main = MainServer { keys: &keys, authority, hosts: Box::new(hosts.clone()) };
        let beside = beside(at, self.gateway);
        let pods = PodApi::open(storage, api.clone(), beside, Some(main), self.node).await?;

        let (settings, mut address) = (options.clone(), AdvertiseAddress::new(at.ip()));
        let mut url = move || settings.url("https", SocketAddr::new(address.current(), at.port()));
        let path = options.kubeconfig_in(self.dir.as_deref());
        let trusted = certificate.authority.map(|own| bundle::extended(&own, &pods.authority));
        let settings = options.clone();
        let known = self.servers.as_ref().map(|servers| servers.urls.clone());
        let servers = move || known.as_ref().map(|urls| urls.borrow().clone()).unwrap_or_default();
        let others = servers.clone();
        let config_of = move |url: &str| {
            let config = settings.new_kubeconfig(url);
            let config = trusted.iter().fold(config, Kubeconfig::authority);
            others().into_iter().fold(config, |config, (name, url)| config.with_server(name, url))
        };
        let first = url();
        let kubeconfig =
            config_of(&first).user(KubeconfigUser::Certificate(keys.pki.admin.clone()));
        let servers = move || servers().into_values().collect();
        let mut renewals =
            vec![keys.renew_admin(path.clone(), clock.clone(), url, config_of, servers)?];
        if let Some((servers, dir)) = self.servers.as_ref().zip(self.dir.as_deref()) {
            renewals.push(servers.save_token(dir, join_token.authority(), clock.clone())?);
        }
        if is_own {
            renewals.push(keys.renew_server(tls.clone(), clock.clone(), hosts)?);
        }
        let listening = options.limited(ServerOptions::new().tls(tls));
        let server = Server::on(api, self.socket.listen()?, listening)?;
        RunningServer::new(server, first, pods, service, renewals)
            .with_join_token(Some(join_token), self.dir.as_deref())?
            .with_kubeconfig(&kubeconfig, path)
    }
}

/// The address from which the port of the pods' API follows: the next port, so that firewalls can be configured for it.
/// On a loopback address that port may belong to another server, so any free port is used.
fn beside(server: SocketAddr, gateway: Option<IpAddr>) -> SocketAddr {
    if server.ip().is_loopback() { (gateway.unwrap_or(server.ip()), 0).into() } else { server }
}
