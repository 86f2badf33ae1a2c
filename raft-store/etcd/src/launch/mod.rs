//! Starts a server from a configuration.
//!
//! Order: TLS and sockets first, so that a port in use is reported before anything is written; then
//! the member; then, if configured, the comparison with other members; then metrics and health
//! checks; clients last, once the cluster knows this member's name.

mod bootstrap;
mod discovery;
mod error;
mod integrity;
mod publish;

pub use error::LaunchError;

use crate::config::Config;
use crate::context::Shared;
use crate::initial_cluster::addresses;
use crate::version::cluster_version;
use crate::{Listener, Server, ServerOptions, TokenKind};
use bootstrap::Bootstrap;
use quorate_member::net::{ClientTls, ServerTls, Sockets, TlsError, TlsOptions, Url, self_signed};
use quorate_member::{
    Member, MemberOptions, PeerSockets, Timing, force_new_cluster, owner_with_log,
};
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, SharedClock, Task, spawn, timeout};
use quorate_store::{AutoCompaction, auto_compact};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How long a member that has run before waits for DNS. It needs the records only if its cluster has not formed yet.
const REDISCOVERY_TIMEOUT: Duration = Duration::from_secs(3);

/// A running server: a member and the listeners for its clients.
#[derive(Debug)]
pub struct Etcd {
    member: Member,
    /// The listeners, until they are stopped.
    serving: Arc<Mutex<Option<Server>>>,
    /// Whether clients are served.
    serves: watch::Receiver<bool>,
    tasks: Vec<Task<()>>,
}

impl Etcd {
    /// Starts a server. Returns once the member runs; clients are served as soon as there is a
    /// leader.
    ///
    /// # Errors
    /// See [`LaunchError`].
    #[quorate_macros::boxed]
    pub async fn start(config: &Config, seams: Seams) -> Result<Self, LaunchError> {
        for variable in &config.variables {
            tracing::info!("recognized and used environment variable {variable}");
        }
        for note in &config.notes {
            tracing::warn!("{note}");
        }
        // Before certificates are generated there.
        quorate_member::check_user(&config.data_dir)?;
        let clock = SharedClock::clone(&seams.clock);
        let options = server_options(config)?;
        let peer = peer_tls(config, &clock)?;
        let listeners = Listeners::bind(config, client_tls(config, &clock)?).await?;
        let bootstrap = begin(config, &seams, peer.client_tls.clone()).await?;
        let known = bootstrap.known;
        tracing::info!(
            name = %config.name,
            data_dir = %config.data_dir.display(),
            member = %format!("{:x}", bootstrap.member.0),
            cluster = %format!("{:x}", bootstrap.cluster.0),
            known,
            "starting a member"
        );
        let options_of_member = member_options(config, bootstrap, peer);
        if known && config.force_new_cluster {
            tracing::warn!("forcing a new cluster of this member alone");
            let addr = addresses::join(&config.advertise_peer);
            force_new_cluster(options_of_member.clone(), addr, seams.clone()).await?;
        }
        let member = Member::start(options_of_member, seams).await?;
        member.core().set_election_timeout(config.election);
        if known && config.initial_corrupt_check {
            let limit = Duration::from_secs(5) + 2 * config.election;
            if let Err(error) = integrity::check_at_start(&member, limit).await {
                member.shutdown().await?;
                return Err(error);
            }
        }
        Ok(Self::serve(config, options, member, clock, listeners))
    }

    fn serve(
        config: &Config,
        options: ServerOptions,
        member: Member,
        clock: SharedClock,
        Listeners { clients, http, metrics }: Listeners,
    ) -> Self {
        let mut tasks = vec![
            spawn(compact(member.clone(), clock.clone(), config.compaction)),
            spawn(ask_for_vote(member.clone())),
        ];
        if let Some(every) = config.corrupt_check {
            tasks.push(spawn(integrity::check_forever(member.clone(), clock.clone(), every)));
        }
        if let Some(every) = config.compact_hash_check {
            tasks.push(spawn(integrity::check_compactions(member.clone(), clock.clone(), every)));
        }
        let name = config.name.clone();
        let urls: Vec<_> = config.advertise_client.iter().map(Url::to_string).collect();
        let context = Shared::new(&member, clock, options);
        // Whoever checks the member's health must not restart it because it waits for others.
        let serving = Arc::new(Mutex::new(Some(Server::new(metrics, &context))));
        let begun = Arc::clone(&serving);
        let (tell, serves) = watch::channel(false);
        tasks.push(spawn(async move {
            publish::publish(&context.member, &context.clock, &name, &urls).await;
            let version = cluster_version(&context.options.version);
            let minor = version.rsplit_once('.').map_or(&*version, |(minor, _)| minor);
            tracing::info!("enabled capabilities for version {minor}");
            tracing::info!("ready to serve client requests");
            for url in std::iter::once(&clients).chain(&http).flat_map(Listener::urls) {
                if url.is_secure() {
                    tracing::info!("serving client requests on {}", url.address());
                } else {
                    tracing::warn!(
                        "serving insecure client requests on {}, this is strongly discouraged!",
                        url.address()
                    );
                }
            }
            if let Some(server) = &mut *begun.lock() {
                server.serve_clients(clients, http, &context);
            }
            tell.send_replace(true);
        }));
        Self { member, serving, serves, tasks }
    }

    /// The member.
    #[must_use]
    pub fn member(&self) -> &Member {
        &self.member
    }

    /// Waits until clients are served, which requires a leader.
    pub async fn serving(&self) {
        // An error means that the server is being stopped.
        let _ = self.serves.clone().wait_for(|serves| *serves).await;
    }

    /// Waits until the server can no longer serve. Stop it then.
    ///
    /// # Errors
    /// [`LaunchError::Removed`], or the fatal failure of the member: a failed or full disk, or
    /// damaged data.
    pub async fn ended(&self) -> Result<(), LaunchError> {
        tokio::select! {
            ended = self.member.ended() => Ok(ended?),
            () = self.member.core().removed() => {
                Err(LaunchError::Removed { member: self.member.id() })
            }
        }
    }

    /// Stops cleanly: first the client connections, then the member, which hands leadership over.
    ///
    /// # Errors
    /// The state could not be flushed; the log still has the missing entries.
    #[quorate_macros::boxed]
    pub async fn stop(self) -> Result<(), LaunchError> {
        for task in self.tasks {
            task.stop().await;
        }
        let server = self.serving.lock().take();
        if let Some(server) = server {
            server.stop().await;
        }
        Ok(self.member.shutdown().await?)
    }
}

/// Promotes a member that was added as a voter, once it has caught up.
async fn ask_for_vote(member: Member) {
    member.core().ask_for_vote().await;
}

/// Compacts the history as configured with `--auto-compaction-*`.
async fn compact(member: Member, clock: SharedClock, rule: AutoCompaction) {
    auto_compact(&member, &clock, rule).await;
}

/// The sockets for clients.
struct Listeners {
    clients: Listener,
    http: Option<Listener>,
    metrics: Option<Listener>,
}

impl Listeners {
    async fn bind(config: &Config, tls: Option<ServerTls>) -> Result<Self, LaunchError> {
        let bind = |urls| Sockets::bind_with(urls, tls.clone(), config.reuse_port);
        let optional =
            |sockets: Sockets| (!sockets.urls().is_empty()).then(|| Listener::of(sockets));
        Ok(Self {
            clients: Listener::of(bind(config.listen_client.as_slice()).await?),
            http: optional(bind(config.listen_client_http.as_slice()).await?),
            metrics: optional(bind(config.listen_metrics.as_slice()).await?),
        })
    }
}

fn client_tls(config: &Config, clock: &SharedClock) -> Result<Option<ServerTls>, TlsError> {
    let options = own_certificate(config, clock, false)?;
    if options.is_empty() { Ok(None) } else { options.server().map(Some) }
}

fn peer_tls(config: &Config, clock: &SharedClock) -> Result<PeerSockets, LaunchError> {
    let options = own_certificate(config, clock, true)?;
    let (server, client) = if options.is_empty() {
        (None, None)
    } else {
        (Some(options.server()?), Some(options.client()?))
    };
    let mut sockets = PeerSockets::new(config.listen_peer.clone(), server, client);
    sockets.reuse_port = config.reuse_port;
    Ok(sockets)
}

/// TLS options, with a generated certificate if one is requested and none is set.
fn own_certificate(
    config: &Config,
    clock: &SharedClock,
    peers: bool,
) -> Result<TlsOptions, TlsError> {
    let (options, auto, urls, side) = if peers {
        (&config.peer_tls, config.peer_auto_tls, config.listen_peer.clone(), "peer")
    } else {
        let urls = [&config.listen_client[..], &config.listen_client_http[..]].concat();
        (&config.client_tls, config.client_auto_tls, urls, "client")
    };
    if !auto {
        return Ok(options.clone());
    }
    if !options.is_empty() {
        tracing::warn!("ignoring {side} auto TLS since certs given");
        return Ok(options.clone());
    }
    let hosts = urls.iter().filter_map(Url::host_and_port).map(|(host, _)| host.to_owned());
    let hosts: std::collections::BTreeSet<_> = hosts.chain(["localhost".to_owned()]).collect();
    let hosts: Vec<_> = hosts.into_iter().collect();
    let dir = config.data_dir.join("fixtures").join(side);
    let now = clock.wall().0;
    self_signed(&dir, &hosts, config.self_signed_years, now, options.clone())
}

async fn begin(
    config: &Config,
    seams: &Seams,
    tls: Option<ClientTls>,
) -> Result<Bootstrap, LaunchError> {
    if let Some((cluster, member)) =
        owner_with_log(&seams.disk, &config.data_dir, config.wal_dir.as_deref())?
    {
        let discovery = discovery::complete(config, seams);
        let found =
            timeout(&*seams.clock, REDISCOVERY_TIMEOUT, discovery).await.and_then(Result::ok);
        return Ok(Bootstrap::known(found.as_ref().unwrap_or(config), cluster, member));
    }
    if seams.disk.exists(&config.data_dir.join("member").join("snap")) {
        return Err(LaunchError::Cluster(format!(
            "data directory {} was written by etcd: import it into another directory with \
             `quorate-etcdutl import`",
            config.data_dir.display()
        )));
    }
    let config = &discovery::complete(config, seams).await?;
    if config.existing {
        return Bootstrap::joining(config, tls, &seams.clock).await;
    }
    Bootstrap::forming(config, &seams.clock).await
}

fn member_options(config: &Config, bootstrap: Bootstrap, sockets: PeerSockets) -> MemberOptions {
    let Bootstrap { cluster, member, peers, .. } = bootstrap;
    let nowhere = SocketAddr::from(([0, 0, 0, 0], 0));
    let mut options = MemberOptions::new(cluster, member, &config.data_dir, nowhere);
    options.join = peers.is_empty();
    options.peers = peers;
    options.sockets = Some(sockets);
    options.wal_dir = config.wal_dir.clone();
    options.snapshot_after = config.snapshot_count;
    options.keep_entries = config.catchup_entries.max(1);
    options.quota_bytes = u64::try_from(config.quota_bytes).unwrap_or(u64::MAX);
    options.timing(Timing::with_election_timeout(config.heartbeat, config.election))
}

fn server_options(config: &Config) -> Result<ServerOptions, LaunchError> {
    let mut options = ServerOptions {
        progress_interval: config.progress_interval,
        max_txn_ops: config.max_txn_ops,
        max_request_bytes: config.max_request_bytes,
        max_streams: config.max_streams,
        keep_alive: config.keep_alive_interval.map(|every| (every, config.keep_alive_timeout)),
        strict_reconfig: config.strict_reconfig,
        max_learners: config.max_learners,
        extensive_metrics: config.extensive_metrics,
        gateway: config.gateway,
        hosts: config.host_whitelist.clone(),
        origins: config.cors.clone(),
        ..ServerOptions::default()
    };
    options.auth.tokens = TokenKind::parse(&config.auth_token, config.auth_token_ttl)?;
    options.auth.bcrypt_cost = config.bcrypt_cost;
    // Common names identify users only if client certificates are required (etcd's rule).
    options.auth.client_names = config.client_tls.client_cert_auth;
    if let Some(version) = &config.announce_version {
        options.version = version.clone();
    }
    Ok(options)
}
