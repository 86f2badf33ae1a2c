//! The Kubernetes API of a cluster over HTTP, for `kubectl` and every other client.
//!
//! Place: between [`Cluster`] and `quorate-server`, which knows neither nodes nor data directories.
//!
//! ```text
//! ClusterBuilder::serve(ServeOptions)
//!   Entrance   address taken, certificates read     before anything runs, so that mistakes show at once
//!   Served     requests are answered                once the cluster has started
//!
//! <data>/kubeconfig    the administrator's, for kubectl
//! <data>/pki/          with TLS: authority, key of service accounts, certificates; with peers in the store
//! <data>/join-token    with TLS: by which nodes of other processes join; its object is in the API
//! ```
//!
//! Invariants: a server that other machines can reach requires credentials; a cluster whose API cannot be served does
//! not run; the API stops before the parts that it uses.

mod access;
mod audit;
mod certificate;
mod explain;
#[cfg(not(feature = "worker"))]
#[path = "alone.rs"]
mod join;
#[cfg(feature = "worker")]
mod join;
mod keys;
pub(crate) mod machine;
mod metrics;
mod network;
mod options;
pub(crate) mod renewal;
mod served;
mod socket;
#[cfg(feature = "raft")]
mod upkeep;

pub use options::{ServeOptions, TlsFiles};
pub(crate) use served::Served;

use crate::control_plane::PodApi;
use crate::{Cluster, Error};
use certificate::ServerCertificate;
use keys::{Keys, NodeKeys};
use machine::Reachable;
use metrics::ClusterMetrics;
use network::NetworkPaths;
use options::TlsSource;
use quorate_kubelet_api::Pods;
use quorate_resources::Admission;
use quorate_seams::Seams;
use quorate_server::access::{Access, Rbac};
use quorate_server::audit::Audit;
use quorate_server::{Api, Kubeconfig, KubeconfigUser, PodReach, Server, ServerOptions, Webhooks};
use socket::Socket;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

/// The reason why the API cannot be served.
type Cause = Box<dyn std::error::Error + Send + Sync>;

/// The file in the data directory that holds the join token.
const JOIN_TOKEN: &str = "join-token";

/// The settings of the API server; empty if the API is not served.
#[derive(Clone, Debug, Default)]
pub(crate) struct Serving {
    options: Option<ServeOptions>,
    /// The route to webhooks that run in pods.
    reach: PodReach,
}

/// Where a cluster keeps the files and keys of its API.
#[derive(Clone, Debug)]
struct Home {
    /// The data directory.
    dir: Option<PathBuf>,
    /// Whether servers in other processes use the same authority.
    shared: bool,
}

/// An API server that is prepared, and can serve as soon as its cluster runs.
pub(crate) struct Entrance {
    options: ServeOptions,
    home: Home,
    reach: PodReach,
    socket: Socket,
    audit: Option<Arc<Audit>>,
    /// A server certificate that was issued elsewhere.
    given: Option<ServerCertificate>,
    /// `None` if the keys are in the store, or not needed.
    keys: Option<Keys>,
}

impl Serving {
    pub(crate) fn new(options: ServeOptions) -> Self {
        Self { options: Some(options), reach: PodReach::default() }
    }

    /// Admission by webhooks and policies. It applies to every write, even if the API is not served.
    pub(crate) fn admission(&self) -> Vec<Arc<dyn Admission>> {
        vec![Arc::new(Webhooks::new(self.reach.clone()))]
    }

    /// Prepares the API of the cluster with this data directory. `shared`: other processes serve it as well.
    pub(crate) async fn open(
        self,
        data_dir: Option<PathBuf>,
        shared: bool,
        seams: &Seams,
    ) -> Result<Option<Entrance>, Error> {
        let Some(options) = self.options else { return Ok(None) };
        // Users see the path of the kubeconfig, and may have another working directory.
        let dir = data_dir.map(|dir| std::path::absolute(&dir).unwrap_or(dir));
        Entrance::open(options, Home { dir, shared }, self.reach, seams).await.map(Some)
    }
}

impl Entrance {
    /// Binds the address, and reads or creates certificates.
    async fn open(
        options: ServeOptions,
        home: Home,
        reach: PodReach,
        seams: &Seams,
    ) -> Result<Self, Error> {
        let tls = options.tls.is_some();
        if !tls && !options.authenticators.is_empty() {
            let reason = "without TLS, clients are not authenticated and the authenticator is never used: \
                          add ServeOptions::tls";
            return Err(Error::Builder { field: "serve", reason: reason.to_owned() });
        }
        let socket = Socket::bind(&options.address, tls).await?;
        let failed = |source| Error::Serve { address: options.address.clone(), source };
        let given = match &options.tls {
            Some(TlsSource::Files(files)) => Some(ServerCertificate::read(files).map_err(failed)?),
            _ => None,
        };
        let audit = options.audit.clone();
        let audit = audit.map(|(policy, log)| audit::open(&policy, log, seams)).transpose()?;
        let dir = home.dir.as_deref().filter(|_| tls && !home.shared);
        let hosts = options.certified_hosts(socket.address());
        let keys = dir.map(|dir| Keys::of_directory(dir, &hosts, seams));
        let keys = keys.transpose().map_err(failed)?;
        Ok(Self { options, home, reach, socket, audit, given, keys })
    }

    /// Starts to serve. If that fails, the cluster is stopped, because the caller gets no handle to it.
    pub(crate) async fn serve(self, mut cluster: Cluster) -> Result<Cluster, Error> {
        let address = self.options.address.clone();
        let served = match self.options.tls {
            Some(_) => self.secured(&cluster).await,
            None => self.plain(&cluster).await,
        };
        match served {
            Ok(served) => {
                cluster.served = Some(served);
                Ok(cluster)
            }
            Err(source) => {
                if let Err(error) = cluster.shutdown().await {
                    tracing::warn!(%error, "cluster did not shut down cleanly");
                }
                Err(Error::Serve { address, source })
            }
        }
    }

    /// Serves plain HTTP without authentication, on this machine only.
    async fn plain(self, cluster: &Cluster) -> Result<Served, Cause> {
        let nodes = match self.home.shared {
            true => Some(keys::of_nodes(cluster.objects()).await?),
            false => None,
        };
        let at = self.socket.address();
        let url = self.options.url("http", at);
        let kubeconfig = Kubeconfig::new(&self.options.cluster_name, &url);
        let api = audited(api(cluster, nodes.as_ref(), &self.reach)?, self.audit);
        let pods = PodApi::open(cluster, api.clone(), beside(at), None).await?;
        // Without this check, any web page in a browser on this machine could send requests.
        let access = Access::open().only_hosts(self.options.certified_hosts(at));
        let listener = self.socket.listen()?;
        let options = self.options.limited(ServerOptions::new());
        let server = Server::on(api.with_access(access), listener, options)?;
        Served::new(server, url)
            .for_pods(pods)
            .announced(&kubeconfig, self.options.kubeconfig_in(&self.home))
    }

    /// Serves HTTPS. Clients authenticate with a certificate or a token, and RBAC roles decide what they may do.
    async fn secured(self, cluster: &Cluster) -> Result<Served, Cause> {
        let (objects, options, at) = (cluster.objects(), &self.options, self.socket.address());
        let reserve = cluster.objects_with_reserve().await;
        let mut keys = match self.keys {
            Some(keys) => keys,
            None => Keys::of_cluster(&reserve, &options.certified_hosts(at)).await?,
        };
        keys.share(&reserve).await?;
        // A new release may have further roles.
        Rbac::new(reserve).bootstrap().await?;
        let access = access::access(objects, &keys, &options.authenticators)?;
        let api = audited(api(cluster, Some(&keys.nodes), &self.reach)?, self.audit);
        let key = Some(keys.pki.account_key.as_str());
        let pods = PodApi::open(cluster, api.clone(), beside(at), key).await?;
        let api = api.with_access(access);
        let (clock, is_own) = (&objects.seams().clock, self.given.is_none());
        let own = || ServerCertificate::of(&keys.pki.server, &keys.pki.authority);
        let certificate = self.given.unwrap_or_else(own);
        let tls = certificate.tls(&keys.pki.authority)?;
        let join_token = join::token(&keys.nodes.secret, &certificate)?;

        let (settings, mut address) = (options.clone(), Reachable::new(at.ip()));
        let mut url = move || settings.url("https", SocketAddr::new(address.current(), at.port()));
        let (name, path) = (options.cluster_name.clone(), options.kubeconfig_in(&self.home));
        let config_of = move |url: &str| match &certificate.authority {
            Some(authority) => Kubeconfig::new(&name, url).authority(authority.as_str()),
            None => Kubeconfig::new(&name, url),
        };
        let first = url();
        let kubeconfig =
            config_of(&first).user(KubeconfigUser::Certificate(keys.pki.admin.clone()));
        let mut renewals = vec![keys.renew_admin(path.clone(), clock.clone(), url, config_of)?];
        if is_own {
            let settings = options.clone();
            let hosts = move || settings.certified_hosts(at);
            renewals.push(keys.renew_server(tls.clone(), clock.clone(), hosts)?);
        }
        let listening = options.limited(ServerOptions::new().tls(tls));
        let server = Server::on(api, self.socket.listen()?, listening)?;
        Served::new(server, first)
            .for_pods(pods)
            .renewed_by(renewals)
            .joined_by(join_token, self.home.dir.as_deref())?
            .announced(&kubeconfig, path)
    }
}

/// The address from which the port of the pods' API follows: the next port, so that firewalls can be configured for it.
/// On a loopback address that port may belong to another server, so any free port is used.
fn beside(server: SocketAddr) -> SocketAddr {
    let port = if server.ip().is_loopback() { 0 } else { server.port() };
    SocketAddr::new(server.ip(), port)
}

fn audited(api: Api, audit: Option<Arc<Audit>>) -> Api {
    match audit {
        Some(audit) => api.with_audit(audit),
        None => api,
    }
}

/// The API of a cluster that may have nodes in other processes.
fn api(cluster: &Cluster, nodes: Option<&NodeKeys>, reach: &PodReach) -> Result<Api, Cause> {
    let elsewhere = nodes.map(|keys| join::nodes(cluster, keys)).transpose()?.flatten();
    let (cache, nodes) = (cluster.cache().clone(), cluster.nodes.clone());
    let pods = Arc::new(Pods::new(cache, nodes, elsewhere));
    reach.set(pods.clone());
    let metrics = Arc::new(ClusterMetrics::of(cluster));
    let api = Api::new(cluster.objects().clone()).with_metrics(metrics);
    let api = api.with_paths(Arc::new(NetworkPaths::of(cluster)));
    let api = api.with_paths(Arc::new(explain::ExplainPaths::new(cluster.explainer())));
    #[cfg(feature = "raft")]
    let api = api.with_paths(Arc::new(upkeep::UpkeepPaths(cluster.upkeep.clone())));
    Ok(api.with_logs(pods.clone()).with_streams(pods))
}
