//! Settings of the API server: address, TLS, authentication, audit log.

use crate::serving::keys::{JOIN_TOKEN, RESTORED};
use crate::serving::machine::{AdvertiseAddress, Machine};
use quorate_server::access::{Authenticator, OidcOptions};
use quorate_server::audit::AuditLog;
use quorate_server::{Kubeconfig, ServerOptions};
use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// How a cluster serves the Kubernetes API. For experiments on one machine an address is enough.
///
/// ```
/// # use quorate_control_plane::serving::ServeOptions;
/// let options = ServeOptions::new("0.0.0.0:6443").tls().host("cluster.example.org");
/// # drop(options);
/// ```
#[derive(Clone)]
pub struct ServeOptions {
    pub(crate) address: String,
    pub(crate) tls: Option<TlsSource>,
    pub(crate) hosts: Vec<String>,
    /// Further addresses for the certificate, which the kubeconfig does not use.
    external_ips: Vec<IpAddr>,
    pub(crate) cluster_name: String,
    pub(crate) kubeconfig: Option<PathBuf>,
    kubeconfig_mode: Option<u32>,
    pub(crate) authenticators: Vec<Arc<dyn Authenticator>>,
    pub(crate) oidc: Option<OidcOptions>,
    /// The file of the audit policy, and the destination of the events.
    pub(crate) audit: Option<(PathBuf, Arc<AuditLog>)>,
    bytes_per_second: Option<u64>,
}

/// The source of the server's certificate.
#[derive(Clone, Debug)]
pub(crate) enum TlsSource {
    /// Made by the cluster's own authority at every start, and renewed while the server runs.
    Own,
    /// Read from files.
    Files(TlsFiles),
}

/// Files with a server certificate that was issued elsewhere, in PEM format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
    pub(crate) authority: Option<PathBuf>,
}

impl TlsFiles {
    /// The certificate, followed by any intermediate certificates, and its private key.
    pub fn new(certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        Self { certificate: certificate.into(), key: key.into(), authority: None }
    }

    /// The certificate of the authority, for the kubeconfig and for nodes that join. Without it, clients need an
    /// authority that their machines already trust.
    #[must_use]
    pub fn authority(mut self, certificate: impl Into<PathBuf>) -> Self {
        self.authority = Some(certificate.into());
        self
    }
}

impl fmt::Debug for ServeOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServeOptions")
            .field("address", &self.address)
            .field("tls", &self.tls)
            .finish_non_exhaustive()
    }
}

impl ServeOptions {
    /// Plain HTTP without credentials, on a loopback address such as `127.0.0.1:8001`. Port 0 selects a free port: see
    /// `Cluster::api_address`.
    pub fn new(address: impl Into<String>) -> Self {
        Self {
            address: address.into(),
            tls: None,
            hosts: Vec::new(),
            external_ips: Vec::new(),
            cluster_name: "quorate".to_owned(),
            kubeconfig: None,
            kubeconfig_mode: None,
            authenticators: Vec::new(),
            oidc: None,
            audit: None,
            bytes_per_second: None,
        }
    }

    /// Serves HTTPS, at any address. Clients authenticate with a certificate or a token, and RBAC roles in the cluster
    /// decide what they may do.
    ///
    /// The first start creates the authority, certificates and the key that signs tokens of service accounts: in `pki/`
    /// of the data directory, or in the store if the cluster has several processes. The certificate of a server at
    /// `0.0.0.0` is valid for all addresses of the machine.
    ///
    /// A data directory that has been served with TLS keeps it, even if a later start lacks this call.
    #[must_use]
    pub fn tls(mut self) -> Self {
        self.tls.get_or_insert(TlsSource::Own);
        self
    }

    /// Like [`ServeOptions::tls`], with a server certificate that was issued elsewhere.
    #[must_use]
    pub fn tls_files(mut self, files: TlsFiles) -> Self {
        self.tls = Some(TlsSource::Files(files));
        self
    }

    /// Adds a name or address at which clients reach the server. The generated certificate is valid for it, and the
    /// first one is used in the kubeconfig.
    #[must_use]
    pub fn host(mut self, host: impl Into<String>) -> Self {
        self.hosts.push(host.into());
        self
    }

    /// The name of the cluster in the kubeconfig, `quorate` by default.
    #[must_use]
    pub fn cluster_name(mut self, name: impl Into<String>) -> Self {
        self.cluster_name = name.into();
        self
    }

    /// Where to write the administrator's kubeconfig. By default this is `kubeconfig` in the data directory; without a
    /// data directory, none is written.
    #[must_use]
    pub fn kubeconfig(mut self, file: impl Into<PathBuf>) -> Self {
        self.kubeconfig = Some(file.into());
        self
    }

    /// The permissions of the kubeconfig, such as `0o640`. Whoever can read it is an administrator. By default it is
    /// created for its owner only, and keeps what you change later.
    #[must_use]
    pub fn kubeconfig_mode(self, mode: u32) -> Self {
        Self { kubeconfig_mode: Some(mode), ..self }
    }

    /// Adds an authenticator. The users that it accepts may do what their roles say. Needs TLS: without it, requests
    /// are not authenticated.
    #[must_use]
    pub fn authenticator(mut self, authenticator: Arc<dyn Authenticator>) -> Self {
        self.authenticators.push(authenticator);
        self
    }

    /// Lets users log in with the ID tokens of an OpenID Connect provider, also through programs in pods. Needs TLS.
    #[must_use]
    pub fn oidc(self, options: OidcOptions) -> Self {
        Self { oidc: Some(options), ..self }
    }

    /// Logs requests according to an audit policy: the file is a Kubernetes `Policy` of `audit.k8s.io/v1`. The contents
    /// of Secrets and tokens are never logged.
    #[must_use]
    pub fn audit(mut self, policy: impl Into<PathBuf>, log: AuditLog) -> Self {
        self.audit = Some((policy.into(), Arc::new(log)));
        self
    }

    /// How many bytes of lists and large request bodies each user may move per second while other users send requests,
    /// after a burst of eight times as many. By default 16 MiB for each processor; 0 means no limit.
    #[must_use]
    pub fn max_bytes_per_second(mut self, bytes: u64) -> Self {
        self.bytes_per_second = Some(bytes);
        self
    }

    /// The port of the address, if it has one.
    #[doc(hidden)]
    #[must_use]
    pub fn port(&self) -> Option<u16> {
        self.address.rsplit_once(':')?.1.parse().ok()
    }

    /// The IP address, unless it is a wildcard or a name.
    #[doc(hidden)]
    #[must_use]
    pub fn ip(&self) -> Option<IpAddr> {
        Some(self.address.parse::<SocketAddr>().ok()?.ip()).filter(|ip| !ip.is_unspecified())
    }

    /// Makes the generated certificate valid for this address, too. Unlike [`Self::host`], it never changes the kubeconfig.
    #[doc(hidden)]
    #[must_use]
    pub fn external_ip(mut self, address: IpAddr) -> Self {
        self.external_ips.push(address);
        self
    }

    /// Makes `0.0.0.0` include the IPv6 addresses.
    #[doc(hidden)]
    #[must_use]
    pub fn dual_stack(mut self) -> Self {
        if let Some(port) = self.address.strip_prefix("0.0.0.0:") {
            self.address = format!("[::]:{port}");
        }
        self
    }

    /// Whether the API is served with TLS.
    #[doc(hidden)]
    #[must_use]
    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Whether the API of this data directory has been served with TLS, which it then keeps.
    #[must_use]
    pub fn was_secured(data_dir: &Path) -> bool {
        ["pki/sa.key", JOIN_TOKEN, RESTORED].iter().any(|name| data_dir.join(name).exists())
    }

    /// Adds the configured limits to the settings of a server.
    pub(crate) fn limited(&self, server: ServerOptions) -> ServerOptions {
        match self.bytes_per_second {
            Some(bytes) => server.max_bytes_per_second(bytes),
            None => server,
        }
    }

    /// The names and addresses for which the server's certificate is valid. For a wildcard address these are the
    /// addresses of the machine.
    pub(crate) fn certified_hosts(&self, at: SocketAddr) -> Vec<String> {
        let named = self.address.rsplit_once(':').map(|(host, _)| host);
        let named = named.filter(|host| host.parse::<Ipv4Addr>().is_err() && !host.contains(':'));
        let mut hosts = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
        match at.ip().is_unspecified() {
            true => hosts.extend(Machine::read().hosts()),
            false => hosts.push(at.ip().to_string()),
        }
        hosts.extend(named.map(str::to_owned).into_iter().chain(self.hosts.iter().cloned()));
        hosts.extend(self.external_ips.iter().map(ToString::to_string));
        let mut seen = BTreeSet::new();
        hosts.retain(|host| !host.is_empty() && seen.insert(host.clone()));
        hosts
    }

    /// The URL at which clients find the server.
    pub(crate) fn url(&self, scheme: &str, at: SocketAddr) -> String {
        let at = SocketAddr::new(AdvertiseAddress::new(at.ip()).last(), at.port());
        match self.hosts.first() {
            None => format!("{scheme}://{at}"),
            Some(host) if host.contains(':') => format!("{scheme}://[{host}]:{}", at.port()),
            Some(host) => format!("{scheme}://{host}:{}", at.port()),
        }
    }

    /// A kubeconfig without credentials for the server at this URL.
    pub(crate) fn new_kubeconfig(&self, url: &str) -> Kubeconfig {
        let config = Kubeconfig::new(&self.cluster_name, url);
        self.kubeconfig_mode.into_iter().fold(config, Kubeconfig::mode)
    }

    /// Where to write the administrator's kubeconfig.
    pub(crate) fn kubeconfig_in(&self, dir: Option<&Path>) -> Option<PathBuf> {
        self.kubeconfig.clone().or_else(|| Some(dir?.join("kubeconfig")))
    }
}

impl From<&str> for ServeOptions {
    fn from(address: &str) -> Self {
        Self::new(address)
    }
}

impl From<String> for ServeOptions {
    fn from(address: String) -> Self {
        Self::new(address)
    }
}

impl From<SocketAddr> for ServeOptions {
    fn from(address: SocketAddr) -> Self {
        Self::new(address.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_certified_for_every_name_that_it_is_reached_by() {
        let at = "127.0.0.1:6443".parse().unwrap();
        let hosts = |options: ServeOptions| options.certified_hosts(at).join(" ");
        assert_eq!(hosts("127.0.0.1:6443".into()), "localhost 127.0.0.1");
        assert_eq!(hosts("[::1]:6443".into()), "localhost 127.0.0.1");
        let named = ServeOptions::new("node.test:0").host("api.test").host("::1");
        assert_eq!(hosts(named.clone()), "localhost 127.0.0.1 node.test api.test ::1");
        assert_eq!(named.url("https", at), "https://api.test:6443");
        assert_eq!(ServeOptions::new("x:1").host("::1").url("http", at), "http://[::1]:6443");
        assert_eq!(ServeOptions::from(at).url("http", at), "http://127.0.0.1:6443");
    }

    #[test]
    fn a_server_at_all_addresses_is_known_by_those_of_the_machine() {
        let at = "0.0.0.0:6443".parse().unwrap();
        let hosts = ServeOptions::from(at).certified_hosts(at);
        assert!(!hosts.iter().any(|host| host == "0.0.0.0"), "{hosts:?}");
        let url = ServeOptions::from(at).url("https", at);
        let own = url.strip_prefix("https://").unwrap().strip_suffix(":6443").unwrap().to_owned();
        assert!(hosts.contains(&own), "{own} is none of {hosts:?}");
        assert_eq!(ServeOptions::from(at).host("a.test").url("https", at), "https://a.test:6443");
    }
}
