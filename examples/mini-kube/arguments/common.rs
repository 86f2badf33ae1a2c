//! Arguments that `mini-kube dev` and `mini-kube server` share: for the store, the controllers and
//! the API.

mod oidc;
pub(super) mod values;

use super::Invalid;
use super::agent::Node;
use clap::{ArgAction, Args};
use quorate::agent::Ports;
use quorate::client::{ClientOptions, Trust};
use quorate::network::{CidrOptions, Subnet};
use quorate::resources::pod::security::Level;
use quorate::server::audit::AuditLog;
use quorate::types::{ContextError, ErrorContext, Quantity};
use quorate::{
    Cluster, ClusterBuilder, Component, MetricsServer, NodeTiming, Result, ServeOptions,
};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct Common {
    /// Directory of all data; the next start continues with it.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// Give each pod a network namespace; events report why if that is impossible (default: if the
    /// cluster is created as root).
    #[arg(long, help_heading = "Pod network")]
    pod_networks: bool,
    /// Let pods share the network of their machine, each with its own loopback address.
    #[arg(long, help_heading = "Pod network")]
    shared_network: bool,
    /// Range of the node ports of Services, the same on all servers (default: 30000-32767).
    #[arg(long, value_name = "FIRST-LAST", value_parser = port_range, help_heading = "Pod network")]
    service_node_port_range: Option<RangeInclusive<u16>>,
    /// Ranges of pod addresses, separated by commas; an existing cluster gets them in addition to its
    /// own (default: room for 127 nodes).
    #[arg(long, value_name = "CIDR", value_delimiter = ',', help_heading = "Pod network")]
    #[arg(value_parser = values::item::<Subnet>)]
    cluster_cidr: Vec<Subnet>,
    /// Ranges of Service addresses, likewise.
    #[arg(long, visible_alias = "service-cluster-ip-range", value_name = "CIDR")]
    #[arg(value_delimiter = ',', help_heading = "Pod network")]
    #[arg(value_parser = values::item::<Subnet>)]
    service_cidr: Vec<Subnet>,
    /// Prefix length of each node's subnet in a new cluster (default: 24).
    #[arg(long, value_name = "BITS", help_heading = "Pod network")]
    node_cidr_mask_size: Option<u8>,
    /// Leave Services of type LoadBalancer to another controller; the same on all servers.
    #[arg(long, help_heading = "Pod network")]
    disable_service_lb: bool,
    /// Leave Ingresses to another controller; the same on all servers.
    #[arg(long, help_heading = "Pod network")]
    disable_ingress: bool,
    /// Names or addresses of the API for clients, separated by commas; the kubeconfig has the first.
    #[arg(long = "host", value_name = "NAME", help_heading = "API")]
    #[arg(value_delimiter = ',', value_parser = values::host)]
    pub(crate) hosts: Vec<String>,
    /// Kubeconfig to add the administrator to (default: kubeconfig in --data-dir).
    #[arg(long, value_name = "FILE", help_heading = "API")]
    kubeconfig: Option<PathBuf>,
    /// Permissions of --kubeconfig, such as 640; whoever can read it is an administrator (default: 600, or
    /// what you have changed them to).
    #[arg(long, value_name = "MODE", value_parser = values::mode, help_heading = "API")]
    write_kubeconfig_mode: Option<u32>,
    /// Pod security of new namespaces: privileged (default), baseline or restricted.
    #[arg(long, value_name = "LEVEL", help_heading = "API")]
    pod_security: Option<Level>,
    /// Time after the loss of a node until its pods are replaced; the same on all servers (default: 5m).
    #[arg(long, value_name = "TIME", value_parser = eviction_timeout, help_heading = "API")]
    pod_eviction_timeout: Option<Duration>,
    /// Servers of custom and external metrics for HorizontalPodAutoscalers, separated by commas.
    #[arg(long, value_name = "URL", value_delimiter = ',', action = ArgAction::Set)]
    #[arg(help_heading = "API")]
    pub(super) metrics: Vec<String>,
    /// CA certificate of the metrics server, in PEM format.
    #[arg(long, value_name = "FILE", help_heading = "API")]
    metrics_ca: Option<PathBuf>,
    /// How long old revisions are kept for interrupted watches (default: 5m).
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = "Store")]
    pub(crate) history: Option<Duration>,
    /// Maximum size on disk, without the Raft log (default: 2Gi).
    #[arg(long, value_name = "SIZE", value_parser = bytes, help_heading = "Store")]
    pub(crate) quota: Option<u64>,
    /// Kubernetes' EncryptionConfiguration: which resources to encrypt, with which keys.
    #[arg(long = "encryption-provider-config", value_name = "FILE", help_heading = "Store")]
    encryption: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Audit log")]
    audit: Audit,
    #[command(flatten, next_help_heading = "Login by OpenID Connect")]
    oidc: oidc::Oidc,
}

/// The options of the audit log, with the names that they have in Kubernetes.
#[derive(Debug, PartialEq, Eq, Args)]
struct Audit {
    /// Kubernetes' audit policy, which selects the requests to log.
    #[arg(long = "audit-policy-file", value_name = "FILE", requires = "log")]
    policy: Option<PathBuf>,
    /// Audit log; - is the standard output.
    #[arg(long = "audit-log-path", value_name = "FILE", requires = "policy")]
    log: Option<PathBuf>,
    /// Size at which the audit log is rotated (default: 100).
    #[arg(long = "audit-log-maxsize")]
    megabytes: Option<u64>,
    /// Number of rotated audit logs to keep; 0 keeps all.
    #[arg(long = "audit-log-maxbackup", value_name = "N", default_value_t = 0)]
    backups: usize,
    /// Number of days to keep rotated audit logs; 0 is no limit.
    #[arg(long = "audit-log-maxage", default_value_t = 0)]
    days: u64,
}

impl Audit {
    fn log(&self) -> Option<AuditLog> {
        let log = AuditLog::new(self.log.as_ref()?).max_backups(self.backups);
        let log = log.max_age(Duration::from_secs(self.days.saturating_mul(86_400)));
        Some(match self.megabytes {
            Some(megabytes) => log.max_bytes(megabytes.saturating_mul(1 << 20)),
            None => log,
        })
    }
}

impl Common {
    pub(super) fn check(&self) -> Result<(), ContextError> {
        // Not `conflicts_with`, for which a variable that is `false` would count.
        if self.pod_networks && self.shared_network {
            return Err("--pod-networks and --shared-network exclude each other".into());
        }
        if self.shared_network && !self.cidrs().is_empty() {
            return Err("--shared-network uses loopback addresses: no ranges can be chosen".into());
        }
        self.check_cidrs()?;
        match ClientOptions::new(&self.metrics) {
            Err(error) if !self.metrics.is_empty() => {
                Err(error).context(format!("--metrics {}", self.metrics.join(",")))
            }
            _ => Ok(()),
        }
    }

    /// Adds one option at a time, to name the one that is at fault.
    fn check_cidrs(&self) -> Result<(), ContextError> {
        let named = |option: &'static str| move |reason: String| format!("{option}: {reason}");
        let mask = self
            .node_cidr_mask_size
            .into_iter()
            .fold(CidrOptions::default(), CidrOptions::node_cidr_mask_size);
        mask.check().map_err(named("--node-cidr-mask-size"))?;
        let pods = self.cluster_cidr.iter().copied().fold(mask, CidrOptions::cluster_cidr);
        pods.check().map_err(named("--cluster-cidr"))?;
        let services = self
            .service_cidr
            .iter()
            .copied()
            .fold(CidrOptions::default(), CidrOptions::service_cidr);
        services.check().map_err(named("--service-cidr"))?;
        Ok(self
            .cidrs()
            .check()
            .map_err(named("--cluster-cidr and --service-cidr must not overlap"))?)
    }

    fn cidrs(&self) -> CidrOptions {
        let pods = self.cluster_cidr.iter().copied();
        let cidrs = pods.fold(CidrOptions::default(), CidrOptions::cluster_cidr);
        let cidrs = self.service_cidr.iter().copied().fold(cidrs, CidrOptions::service_cidr);
        self.node_cidr_mask_size.into_iter().fold(cidrs, CidrOptions::node_cidr_mask_size)
    }

    pub(crate) fn kubeconfig(&self) -> PathBuf {
        self.kubeconfig.clone().unwrap_or_else(|| self.data_dir.join("kubeconfig"))
    }

    /// The command that points kubectl to this cluster.
    pub(crate) fn export(&self) -> String {
        format!("export KUBECONFIG={}", shell_word(&self.kubeconfig()))
    }

    /// The command that stops the pods of these nodes.
    pub(crate) fn stop_pods(&self, node: &Node) -> String {
        let docker = node.docker.as_ref().map(|socket| format!(" --docker {}", shell_word(socket)));
        let (dir, docker) = (shell_word(&self.data_dir), docker.unwrap_or_default());
        format!("mini-kube stop-pods --data-dir {dir}{docker}")
    }

    /// A file of the data directory, for a command that is printed.
    pub(crate) fn quoted(&self, file: &str) -> String {
        shell_word(&self.data_dir.join(file))
    }

    /// The ports of this process' nodes, and the range of node ports.
    pub(crate) fn ports(&self, node: &Node) -> Ports {
        self.service_node_port_range.clone().into_iter().fold(node.ports(), Ports::node_ports)
    }

    /// The timing of nodes, where `base` has the defaults.
    pub(crate) fn timing(&self, node: &Node, base: NodeTiming) -> NodeTiming {
        let evict_after = self.pod_eviction_timeout.unwrap_or(base.evict_after);
        node.timing.over(NodeTiming { evict_after, ..base })
    }

    /// The options for serving the API at this address.
    pub(crate) fn api(&self, listen: SocketAddr) -> Result<ServeOptions> {
        let mut api =
            ServeOptions::from(listen).cluster_name("mini-kube").kubeconfig(self.kubeconfig());
        if let Some(mode) = self.write_kubeconfig_mode {
            if mode & 0o077 != 0 && self.kubeconfig().starts_with(&self.data_dir) {
                tracing::warn!(target: "quorate", "other users cannot enter the data directory: name a file outside it with --kubeconfig");
            }
            api = api.kubeconfig_mode(mode);
        }
        if let Some((policy, log)) = self.audit.policy.as_ref().zip(self.audit.log()) {
            api = api.audit(policy, log);
        }
        api = self
            .oidc
            .options()
            .map_err(quorate::Error::other)?
            .into_iter()
            .fold(api, ServeOptions::oidc);
        Ok(self.hosts.iter().filter(|host| !host.is_empty()).fold(api, ServeOptions::host))
    }

    pub(crate) fn builder(&self) -> Result<ClusterBuilder> {
        let mut builder = Cluster::builder().data_dir(&self.data_dir);
        if !self.disable_ingress {
            builder = builder.enable(Component::Ingress);
        }
        if self.disable_service_lb {
            builder = builder.disable(Component::ServiceLb);
        }
        builder = builder.network(|network| {
            let network = network.cidrs(self.cidrs());
            if self.pod_networks || self.shared_network {
                network.pod_networks(self.pod_networks)
            } else {
                network.pod_networks_if_possible()
            }
        });
        if let Some(time) = self.history {
            builder = builder.store(|store| store.history(time));
        }
        if let Some(bytes) = self.quota {
            builder = builder.store(|store| store.quota(bytes));
        }
        if let Some(file) = &self.encryption {
            builder = builder.store(|store| store.encryption_config(file));
        }
        if let Some(level) = self.pod_security {
            builder = builder.pod_security(level);
        }
        if !self.metrics.is_empty() {
            builder = builder.metrics(self.metrics_server()?);
        }
        Ok(builder)
    }

    fn metrics_server(&self) -> Result<MetricsServer> {
        let failed = |error| quorate::Error::other(format!("--metrics: {error}"));
        let mut options = ClientOptions::new(&self.metrics).map_err(failed)?;
        if let Some(file) = &self.metrics_ca {
            let name = format!("--metrics-ca {}", file.display());
            let bytes = std::fs::read(file).map_err(|error| format!("{name}: {error}"))?;
            let text = quorate::resources::manifest::text(&name, bytes)?;
            options = options.trust(Trust::Authority(text));
        }
        MetricsServer::new(options).map_err(failed)
    }
}

fn shell_word(path: &Path) -> String {
    let text = path.display().to_string();
    match text.chars().all(|it| it.is_alphanumeric() || "/._-+:@,".contains(it)) {
        true => text,
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

/// Parses a duration such as `90s` or `1h30m`.
pub(super) fn duration(text: &str) -> Result<Duration, Invalid> {
    let parsed = text.parse::<jiff::SignedDuration>().map_err(|error| error.to_string())?;
    Ok(Duration::try_from(parsed).or(Err("must not be negative"))?)
}

fn eviction_timeout(text: &str) -> Result<Duration, Invalid> {
    let time = Some(duration(text)?).filter(|time| time.as_secs() <= 365 * 86_400);
    Ok(time.ok_or("must be at most a year, which is 8760h")?)
}

/// Parses a range of ports such as `30000-32767`.
fn port_range(text: &str) -> Result<RangeInclusive<u16>, Invalid> {
    let (first, last) = text.split_once('-').ok_or("expected FIRST-LAST, such as 30000-32767")?;
    match first.parse::<u16>()?..=last.parse()? {
        range if range.is_empty() || range.contains(&0) => {
            Err("must go up from port 1 or above".into())
        }
        range => Ok(range),
    }
}

/// Parses a size such as `8Gi`, in the format of Kubernetes.
fn bytes(text: &str) -> Result<u64, Invalid> {
    Ok(u64::try_from(text.parse::<Quantity>()?.units()).or(Err("must not be negative"))?)
}
