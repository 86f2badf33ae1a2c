//! The API for pods, as clients in a cluster expect it: served with TLS at the Service `kubernetes`. It authenticates
//! as the main API server does; if that has no TLS, by tokens of service accounts.
//!
//! The main API server may have no TLS, or a certificate from another authority. A client in a pod only knows the
//! Service's address and the mounted CA certificate. That is why pods have a listener of their own.

mod credentials;
mod endpoint_lease;
pub(crate) mod published;

use crate::serving::api_services::LocalApiServices;
use crate::serving::certificate::ServerCertificate;
use crate::serving::keys::Keys;
use crate::serving::machine::{AdvertiseAddress, NodeAddress};
use crate::serving::renewal::Issued;
use crate::serving::system_objects::SystemObjects;
use crate::serving::{Cause, Error, Reserve, Storage, bundle, front_proxy};
use credentials::Credentials;
use endpoint_lease::{EndpointLease, remove_if_dead};
use published::{Published, Unconfirmed, concerns, servers, service_address};
use quorate_kinds::k8s_openapi::api::authentication::v1::TokenRequestSpec;
use quorate_reconcile::{Snapshot, Subscription};
use quorate_resources::{Error as ObjectError, Object, Objects};
use quorate_seams::{SharedClock, Task, spawn, timeout};
use quorate_server::access::{Access, AccountTokens, Rbac, TokenError};
use quorate_server::pki::Authority;
use quorate_server::{Api, Server, ServerOptions, ServerTls};
use quorate_types::{GroupKind, ObjectKey};
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

/// The issuer in tokens of service accounts.
pub(crate) const ISSUER: &str = "https://kubernetes.default.svc.cluster.local";
/// The names by which clients in pods can address the Service.
const NAMES: [&str; 4] = [
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
];
/// Interval of checks of endpoints without a lease, and of retries after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Access to the API for pods. Dropping this value closes the listener and all connections; the Service loses
/// its endpoint a few seconds later.
#[derive(Debug)]
pub struct PodApi {
    address: SocketAddr,
    /// The certificates by which clients verify the listener.
    pub(crate) authority: String,
    serving: Task<()>,
    stop: oneshot::Sender<()>,
}

/// What the listener for pods has in common with a main API server with TLS.
pub(crate) struct MainServer<'a> {
    pub(crate) keys: &'a Keys,
    /// The authority of that server's certificate, unless machines trust it by themselves.
    pub(crate) authority: Option<&'a str>,
    /// Its present names and addresses.
    pub(crate) hosts: Box<dyn Fn() -> Vec<String> + Send + Sync>,
}

impl PodApi {
    /// The address of the listener. Pods reach it through the Service.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves `api` to the pods of a cluster. `beside` is the address of the main API server. If that has TLS,
    /// `api` must have its access rules. This also runs the aggregator of the API,
    /// and keeps the objects that every cluster has.
    pub(crate) async fn open(
        storage: &Storage,
        api: Api,
        beside: SocketAddr,
        main: Option<MainServer<'_>>,
        node: Option<NodeAddress>,
    ) -> Result<Self, Cause> {
        let (objects, cache) = (storage.objects.clone(), &storage.cache);
        let listener = listen(beside).await?;
        let address = listener.local_addr()?;
        // Otherwise, a server could not start while the store is full, and nobody could make room.
        let reserve = storage.reserve.objects(&objects).await;
        let credentials = match &main {
            Some(main) => Credentials::following(main.keys, &reserve).await?,
            None => Credentials::renewed(&reserve).await?,
        };
        let of_main = main.as_ref().and_then(|main| main.authority).unwrap_or_default();
        let published = Published { authority: bundle::extended(&credentials.authority, of_main) };
        let client_authority = main.as_ref().map(|main| main.keys.pki.authority.clone());

        let accounts =
            AccountTokens::new(objects.clone(), credentials.account_key.as_bytes(), ISSUER)?;
        let accounts = Arc::new(accounts);
        let api = match main {
            Some(_) => api,
            None => api.with_access(only_accounts(&objects, Arc::clone(&accounts))),
        };
        let reachable = AdvertiseAddress::preferring(address.ip(), node);
        let service = service_hosts(&reserve).await?;
        let clock = objects.seams().clock.clone();
        let (tls, renewal) = tls(&credentials, main, service, reachable.clone(), clock)?;
        let (front_proxy_authority, front_renewal) =
            front_proxy::certify(api.aggregator().clone(), &reserve).await?;
        let system = SystemObjects { client_authority, front_proxy_authority };

        let written = published.write_all(&reserve, &cache.snapshot()).await?;
        let server = SocketAddr::new(reachable.last(), address.port());
        let (lease, listed) = EndpointLease::acquire(objects.clone(), &reserve, server).await?;
        // Pods that start from now on see the Service.
        cache.wait_for(written.max(listed)).await;
        let (snapshot, definition_changes) = cache.subscribe();
        let definition_changes = definition_changes.only_if(LocalApiServices::concerns);
        let mut api_services = LocalApiServices::read(objects.registry(), &snapshot);
        let written = tokio::join!(
            system.write(&reserve, &snapshot),
            api_services.write(&reserve, &snapshot)
        );
        drop(snapshot);
        // If this fails, the server must start nevertheless. It is tried again, and reported then.
        for revision in [written.0, written.1].into_iter().flatten() {
            cache.wait_for(revision).await;
        }
        let (system_objects, system_changes) = (objects.clone(), cache.changes());
        let publisher =
            Publisher { objects, published, accounts, changes: cache.changes().only_if(concerns) };
        let (reserve, (stop, stopped)) = (Arc::clone(&storage.reserve), oneshot::channel());
        let serving = spawn(async move {
            let (_renewals, mut running) = ([renewal, front_renewal], None);
            let serve = async {
                publisher.ensure_roles(&*reserve).await;
                match Server::on(api.clone(), listener, ServerOptions::new().tls(tls)) {
                    Ok(started) => running = Some(started),
                    Err(error) => return tracing::error!(%error, "cannot serve the API to pods"),
                }
                publisher.run(server.ip()).await;
            };
            tokio::select! {
                () = serve => {}
                () = api.run_aggregator() => {}
                () = system.keep(&system_objects, system_changes) => {}
                () = api_services.keep(&system_objects, definition_changes) => {}
                () = lease.keep(&*reserve, reachable, server.port()) => {}
                _ = stopped => {}
            }
            lease.release().await;
            if let Some(running) = running {
                running.stop().await;
            }
        });
        Ok(Self { address, authority: credentials.authority, serving, stop })
    }

    /// Leaves the Service, and stops once pending requests are answered.
    pub(crate) async fn stop(self) {
        drop(self.stop);
        self.serving.join().await;
    }
}

/// The names and the address of the Service, which is created if there is none.
pub(crate) async fn service_hosts(objects: &Objects) -> Result<Vec<String>, ObjectError> {
    let mut hosts = Vec::from(NAMES.map(str::to_owned));
    hosts.push(service_address(objects).await?);
    hosts.retain(|host| !host.is_empty());
    Ok(hosts)
}

/// TLS with a certificate for the Service and this server, and the task that renews it.
fn tls(
    credentials: &Credentials,
    main: Option<MainServer<'_>>,
    service: Vec<String>,
    mut address: AdvertiseAddress,
    clock: SharedClock,
) -> Result<(ServerTls, Task<()>), Cause> {
    let authority = Authority::from_pem(&credentials.authority, &credentials.authority_key)?;
    let (clients, hosts) = main.map(|main| (main.keys.pki.authority.clone(), main.hosts)).unzip();
    let mut names = move || {
        let mut names = BTreeSet::from(["localhost".to_owned(), address.current().to_string()]);
        names.extend(service.iter().cloned());
        names.extend(hosts.iter().flat_map(|hosts| hosts()));
        Vec::from_iter(names)
    };
    let issue = move |Issued { at, names }: &Issued| -> Result<ServerTls, Cause> {
        let pair = authority.server(names, *at)?;
        match &clients {
            Some(clients) => ServerCertificate::of(&pair, authority.certificate()).tls(clients),
            None => Ok(ServerTls::new(pair.certificate.as_bytes(), pair.key.as_bytes(), None)?),
        }
    };
    let issued = Issued { at: clock.wall(), names: names() };
    let tls = issue(&issued)?;
    let shown = tls.clone();
    let replace = move |next: &Issued| issue(next).map(|next| shown.replace(&next));
    Ok((tls, issued.renew("the certificate of the API for pods", clock, names, replace)))
}

/// Serves the API to pods only, on this machine.
pub async fn serve_pods(storage: &Storage) -> Result<PodApi, Error> {
    let api = Api::new(storage.objects.clone()).with_cache(Arc::clone(&storage.cache));
    let opened = PodApi::open(storage, api, (Ipv4Addr::LOCALHOST, 0).into(), None, None).await;
    opened.map_err(|source| Error::Serve { address: "the Service kubernetes".to_owned(), source })
}

/// Access by tokens of service accounts and by roles, which this creates if they are missing.
pub(crate) async fn account_access(storage: &Storage) -> Result<Access, Cause> {
    let (objects, reserve) = (&storage.objects, storage.reserve.objects(&storage.objects).await);
    let key = Credentials::read(&reserve).await?.account_key;
    Rbac::new(reserve).bootstrap().await?;
    let accounts = Arc::new(AccountTokens::new(objects.clone(), key.as_bytes(), ISSUER)?);
    Ok(only_accounts(objects, accounts))
}

/// Nodes do not authenticate by this, and nobody can gain their permissions by impersonating one.
fn only_accounts(objects: &Objects, accounts: Arc<AccountTokens>) -> Access {
    let rbac = Arc::new(Rbac::new(objects.clone()).without_node_roles());
    Access::new().with_accounts(accounts).with_anonymous().with_rbac(rbac)
}

/// Creates a token of a service account that the API for pods accepts.
pub async fn create_account_token(
    objects: &Objects,
    account: &ObjectKey,
    request: TokenRequestSpec,
) -> Result<String, ObjectError> {
    let refused = |reason: String| ObjectError::Denied {
        kind: GroupKind::new("", "ServiceAccount"),
        key: account.clone(),
        reason,
    };
    let key = Credentials::read(objects).await?.account_key;
    let tokens = AccountTokens::new(objects.clone(), key.as_bytes(), ISSUER);
    let tokens = tokens.map_err(|error| refused(error.to_string()))?;
    tokens.create(account, request).await.map_err(|error| match error {
        TokenError::Objects(error) => error,
        other => refused(other.to_string()),
    })
}

/// Listens on the port after that of the main server, so that firewalls can be configured for it, or on any free port
/// if that one is in use.
async fn listen(beside: SocketAddr) -> io::Result<TcpListener> {
    if let Some(port) = beside.port().checked_add(1).filter(|port| *port > 1)
        && let Ok(listener) = TcpListener::bind((beside.ip(), port)).await
    {
        return Ok(listener);
    }
    let listener = TcpListener::bind((beside.ip(), 0)).await?;
    if beside.port() != 0 && !beside.ip().is_loopback() {
        let port = listener.local_addr()?.port();
        tracing::warn!(
            port,
            "the port after the API's is in use, firewalls have to admit another one for pods"
        );
    }
    Ok(listener)
}

/// Keeps the published objects up to date.
struct Publisher {
    objects: Objects,
    published: Published,
    accounts: Arc<AccountTokens>,
    changes: Subscription,
}

impl Publisher {
    fn clock(&self) -> &SharedClock {
        &self.objects.seams().clock
    }

    /// Without the built-in roles, clients in pods could not even discover the API's resources.
    async fn ensure_roles(&self, reserve: &dyn Reserve) {
        while let Err(error) = Rbac::new(reserve.objects(&self.objects).await).bootstrap().await {
            tracing::warn!(%error, "cannot create the built-in roles, retrying");
            self.clock().sleep(RETRY_INTERVAL).await;
        }
    }

    /// Runs until the cache is gone. `own` is the address of this server.
    async fn run(mut self, own: IpAddr) {
        let mut own = Some(own);
        let mut unconfirmed = Unconfirmed::all(&self.changes.catch_up());
        loop {
            let snapshot = self.changes.seen();
            let written = self.published.write(&self.objects, &snapshot, &mut unconfirmed).await;
            if let Err(error) = &written {
                tracing::warn!(%error, "cannot publish the API to pods, retrying");
            }
            let filled = self.fill_secrets(unconfirmed.awaited_secrets(&snapshot)).await;
            let removed = self.remove_dead(&snapshot, own.take()).await;
            // If so, there is nothing to check until something changes.
            let settled = written.is_ok() && filled && removed;
            let clock = Arc::clone(self.clock());
            drop(snapshot);
            let next = self.changes.next_merged();
            let update = if settled {
                next.await
            } else {
                let Some(update) = timeout(&*clock, RETRY_INTERVAL, next).await else { continue };
                update
            };
            let Some(update) = update else { return };
            unconfirmed.note(&update.changes);
        }
    }

    /// Fills Secrets that wait for a token of a service account; `false` if one must be retried.
    async fn fill_secrets(&self, awaited: Vec<Arc<Object>>) -> bool {
        let mut filled = true;
        for secret in awaited {
            if let Err(error) = self.accounts.fill(&secret, &self.published.authority).await {
                tracing::warn!(%error, secret = %secret.key(), "cannot fill token Secret yet");
                filled = false;
            }
        }
        filled
    }

    /// Removes endpoints of stopped servers that have no lease, or that an earlier run at the address `own` has left;
    /// `false` if one must be checked again.
    async fn remove_dead(&self, snapshot: &Snapshot, own: Option<IpAddr>) -> bool {
        let mut settled = true;
        for (key, addresses) in servers(snapshot) {
            let is_local = addresses.iter().any(|address| Some(address.ip()) == own);
            let removed = remove_if_dead(&self.objects, &key, &addresses, is_local).await;
            settled &= removed.unwrap_or_else(|error| {
                tracing::debug!(%error, server = %key, "cannot check a server's endpoint");
                false
            });
        }
        settled
    }
}
