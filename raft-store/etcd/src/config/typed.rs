//! The typed configuration, validated as in etcd.

use super::error::ConfigError;
use super::flags;
use super::input::FlagValues;
use super::value;
use quorate_member::net::{TlsOptions, TlsVersion, Url};
use quorate_store::AutoCompaction;
use quorate_types::limits::MAX_TXN_OPS;
use std::path::PathBuf;
use std::time::Duration;

/// The longest election timeout (etcd's limit).
const MAX_ELECTION: Duration = Duration::from_millis(50_000);
/// The interval of progress notifications if it is set to 0, and the shortest one (etcd's rules).
const PROGRESS: Duration = Duration::from_secs(600);
const MIN_PROGRESS: Duration = Duration::from_millis(100);
/// The largest request that a member accepts.
const MAX_REQUEST_BYTES: usize = 32 << 20;

/// Where and how events are logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// `stderr`, `stdout` or file paths.
    pub outputs: Vec<String>,
    /// Minimum severity: `debug`, `info`, `warn` or `error`.
    pub level: String,
    /// Whether to write JSON lines; otherwise plain text.
    pub json: bool,
}

/// The configuration of a server: the values of all flags that have an effect.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// The member's name.
    pub name: String,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// A separate directory for the raft log.
    pub wal_dir: Option<PathBuf>,
    /// URLs on which it listens for members.
    pub listen_peer: Vec<Url>,
    /// URLs on which it listens for clients.
    pub listen_client: Vec<Url>,
    /// URLs on which it serves HTTP to clients; if there are any, the others serve only gRPC.
    pub listen_client_http: Vec<Url>,
    /// Whether its ports can be shared with other sockets (`SO_REUSEPORT`).
    pub reuse_port: bool,
    /// Whether the metrics have a histogram of durations for each gRPC method.
    pub extensive_metrics: bool,
    /// URLs on which it serves only metrics and health checks.
    pub listen_metrics: Vec<Url>,
    /// URLs at which other members reach it.
    pub advertise_peer: Vec<Url>,
    /// URLs at which clients reach it.
    pub advertise_client: Vec<Url>,
    /// The members that form the cluster: name and URLs of each.
    pub initial_cluster: Vec<(String, Vec<Url>)>,
    /// A domain whose SRV records name these members instead.
    pub discovery_srv: Option<String>,
    /// A suffix of the service in these records.
    pub discovery_srv_name: Option<String>,
    /// Whether to join an existing cluster instead of forming one.
    pub existing: bool,
    /// Token that distinguishes clusters with the same members.
    pub token: String,
    /// Whether to turn this member into a single-member cluster.
    pub force_new_cluster: bool,
    /// Number of log entries after which the state is flushed to disk.
    pub snapshot_count: u64,
    /// Number of log entries kept for members that lag.
    pub catchup_entries: u64,
    /// Heartbeat interval.
    pub heartbeat: Duration,
    /// Election timeout.
    pub election: Duration,
    /// Size of the state in bytes beyond which growth is refused; 0 for the default, negative for
    /// no limit.
    pub quota_bytes: i64,
    /// Most operations in one transaction.
    pub max_txn_ops: usize,
    /// Most bytes of one request.
    pub max_request_bytes: usize,
    /// Most concurrent streams of one connection.
    pub max_streams: u32,
    /// Idle time after which a client is pinged.
    pub keep_alive_interval: Option<Duration>,
    /// Time that the client has to respond to a ping.
    pub keep_alive_timeout: Duration,
    /// Whether to refuse membership changes that would cost the quorum.
    pub strict_reconfig: bool,
    /// Most learners at a time.
    pub max_learners: usize,
    /// Automatic compaction of the history.
    pub compaction: AutoCompaction,
    /// TLS for clients.
    pub client_tls: TlsOptions,
    /// Whether to generate a certificate for client connections if none is set.
    pub client_auto_tls: bool,
    /// TLS for members.
    pub peer_tls: TlsOptions,
    /// Whether to generate a certificate for member connections if none is set.
    pub peer_auto_tls: bool,
    /// Validity of generated certificates in years.
    pub self_signed_years: u32,
    /// Kind of authentication tokens, with its options.
    pub auth_token: String,
    /// bcrypt cost of passwords.
    pub bcrypt_cost: u32,
    /// Time after its last use for which a simple token stays valid.
    pub auth_token_ttl: Duration,
    /// Whether to compare hashes with the other members before serving clients.
    pub initial_corrupt_check: bool,
    /// Interval between comparisons of hashes; `None` for never.
    pub corrupt_check: Option<Duration>,
    /// Shortest interval between comparisons of hashes after compactions; `None` for never.
    pub compact_hash_check: Option<Duration>,
    /// Interval between progress notifications of an idle watch.
    pub progress_interval: Duration,
    /// Whether to serve the JSON gateway.
    pub gateway: bool,
    /// Origins whose web pages may read responses over HTTP.
    pub cors: Vec<String>,
    /// Host names under which HTTP is served without TLS.
    pub host_whitelist: Vec<String>,
    /// How long to wait for a leader before systemd is notified that the server is ready.
    pub ready_timeout: Duration,
    /// The etcd version that is reported to clients; `None` for [`crate::ETCD_VERSION`].
    pub announce_version: Option<String>,
    /// Event logging.
    pub log: LogOptions,
    /// Messages about the configuration, for the log.
    pub notes: Vec<String>,
    /// The environment variables that were used, as `NAME=VALUE`.
    pub variables: Vec<String>,
}

/// Reads flags by name, with their defaults if they are not set. All values have been validated
/// before.
struct Reader<'a>(&'a FlagValues);

impl Reader<'_> {
    fn text(&self, name: &str) -> String {
        let default = || flags::find(name).map_or("", |flag| flag.default);
        self.0.get(name).unwrap_or_else(default).to_owned()
    }

    fn optional(&self, name: &str) -> Option<String> {
        Some(self.text(name)).filter(|text| !text.is_empty())
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        self.optional(name).map(PathBuf::from)
    }

    fn on(&self, name: &str) -> bool {
        value::switch(&self.text(name)).unwrap_or_default()
    }

    fn number<N: TryFrom<u64>>(&self, name: &'static str) -> Result<N, ConfigError> {
        let value = self.text(name);
        let number = value.parse::<u64>().ok().and_then(|number| number.try_into().ok());
        let reason = "value out of range".to_owned();
        number.ok_or(ConfigError::Value { flag: name, value, reason })
    }

    fn time(&self, name: &str) -> Duration {
        value::duration(&self.text(name)).unwrap_or_default()
    }

    /// A duration for which 0 means none.
    fn interval(&self, name: &str) -> Option<Duration> {
        Some(self.time(name)).filter(|every| !every.is_zero())
    }

    fn list(&self, name: &str) -> Vec<String> {
        value::list(&self.text(name))
    }

    fn urls(&self, flag: &'static str) -> Result<Vec<Url>, ConfigError> {
        let text = self.text(flag);
        if text.is_empty() {
            return Ok(Vec::new());
        }
        let mut urls = Url::list(&text).map_err(|source| ConfigError::Url { flag, source })?;
        urls.sort_by_key(Url::to_string);
        urls.dedup();
        Ok(urls)
    }

    fn tls(&self, prefix: &str, crl: &str, allowed: &str) -> TlsOptions {
        let version = |name| match &*self.text(name) {
            "TLS1.2" => Some(TlsVersion::Tls12),
            "TLS1.3" => Some(TlsVersion::Tls13),
            _ => None,
        };
        let name = |name| format!("{prefix}{name}");
        TlsOptions {
            cert_file: self.path(&name("cert-file")),
            key_file: self.path(&name("key-file")),
            client_cert_file: self.path(&name("client-cert-file")),
            client_key_file: self.path(&name("client-key-file")),
            trusted_ca_file: self.path(&name("trusted-ca-file")),
            client_cert_auth: self.on(&name("client-cert-auth")),
            crl_file: self.path(crl),
            allowed_cn: self.list(&format!("{allowed}-allowed-cn")),
            allowed_hostname: self.list(&format!("{allowed}-allowed-hostname")),
            cipher_suites: self.list("cipher-suites"),
            min_version: version("tls-min-version"),
            max_version: version("tls-max-version"),
            self_signed: false,
        }
    }

    fn log(&self) -> LogOptions {
        let chosen = ["log-outputs", "log-output"].map(|name| self.list(name));
        let outputs = chosen.into_iter().find(|list| list != &["default"]);
        let level = if self.on("debug") { "debug".to_owned() } else { self.text("log-level") };
        LogOptions {
            outputs: outputs.unwrap_or_else(|| vec!["stderr".to_owned()]),
            level: if ["panic", "dpanic", "fatal"].contains(&&*level) {
                "error".into()
            } else {
                level
            },
            json: self.text("logger") == "zap" && self.text("log-format") == "json",
        }
    }
}

fn invalid<T>(text: String) -> Result<T, ConfigError> {
    Err(ConfigError::Invalid(text))
}

impl Config {
    pub(crate) fn from_given(given: &FlagValues) -> Result<Self, ConfigError> {
        let read = Reader(given);
        let name = read.text("name");
        let advertise_peer = read.urls("initial-advertise-peer-urls")?;
        let listens = given.is_set("listen-client-urls");
        if listens && !given.is_set("advertise-client-urls") {
            return invalid(
                "--advertise-client-urls is required when --listen-client-urls is set explicitly"
                    .into(),
            );
        }
        let discovery_srv = read.optional("discovery-srv");
        if discovery_srv.is_some() && read.optional("initial-cluster").is_some() {
            return invalid(
                "multiple discovery or bootstrap flags are set: choose --initial-cluster or --discovery-srv".into(),
            );
        }
        let pings = read.interval("grpc-keepalive-timeout").is_some();
        let checks_compactions = read.on("compact-hash-check-enabled");
        let progress = read.interval("watch-progress-notify-interval").unwrap_or(PROGRESS);
        let mut config = Self {
            data_dir: read.path("data-dir").unwrap_or_else(|| format!("{name}.etcd").into()),
            wal_dir: read.path("wal-dir"),
            listen_peer: read.urls("listen-peer-urls")?,
            listen_client: read.urls("listen-client-urls")?,
            listen_client_http: read.urls("listen-client-http-urls")?,
            reuse_port: read.on("socket-reuse-port"),
            extensive_metrics: read.text("metrics") == "extensive",
            listen_metrics: read.urls("listen-metrics-urls")?,
            advertise_client: read.urls("advertise-client-urls")?,
            initial_cluster: initial_cluster(
                &read.text("initial-cluster"),
                &name,
                &advertise_peer,
            )?,
            advertise_peer,
            name,
            discovery_srv,
            discovery_srv_name: read.optional("discovery-srv-name"),
            existing: read.text("initial-cluster-state") == "existing",
            token: read.text("initial-cluster-token"),
            force_new_cluster: read.on("force-new-cluster"),
            snapshot_count: read.number::<u64>("snapshot-count")?.max(1),
            catchup_entries: read.number("snapshot-catchup-entries")?,
            heartbeat: Duration::from_millis(read.number("heartbeat-interval")?),
            election: Duration::from_millis(read.number("election-timeout")?),
            quota_bytes: read.text("quota-backend-bytes").parse().unwrap_or_default(),
            max_txn_ops: read.number("max-txn-ops")?,
            max_request_bytes: read.number("max-request-bytes")?,
            max_streams: read.number("max-concurrent-streams")?,
            keep_alive_interval: read.interval("grpc-keepalive-interval").filter(|_| pings),
            keep_alive_timeout: read.time("grpc-keepalive-timeout"),
            strict_reconfig: read.on("strict-reconfig-check"),
            max_learners: read.number("max-learners")?,
            compaction: compaction(&read)?,
            client_tls: read.tls("", "client-crl-file", "client-cert"),
            client_auto_tls: read.on("auto-tls"),
            peer_tls: read.tls("peer-", "peer-crl-file", "peer-cert"),
            peer_auto_tls: read.on("peer-auto-tls"),
            self_signed_years: read.number::<u32>("self-signed-cert-validity")?.clamp(1, 1000),
            auth_token: read.text("auth-token"),
            bcrypt_cost: read.number("bcrypt-cost")?,
            auth_token_ttl: Duration::from_secs(read.number("auth-token-ttl")?),
            initial_corrupt_check: read.on("initial-corrupt-check"),
            corrupt_check: read.interval("corrupt-check-time"),
            compact_hash_check: checks_compactions.then(|| read.time("compact-hash-check-time")),
            progress_interval: progress.max(MIN_PROGRESS),
            gateway: read.on("enable-grpc-gateway"),
            cors: read.list("cors"),
            host_whitelist: read.list("host-whitelist"),
            ready_timeout: read.time("wait-cluster-ready-timeout"),
            announce_version: read.optional("announce-version"),
            log: read.log(),
            notes: given.notes.clone(),
            variables: given.variables.clone(),
        };
        config.check()?;
        config.note_limits();
        Ok(config)
    }

    /// Charts raise these flags far beyond what their clients need, so that is no error.
    fn note_limits(&mut self) {
        for (flag, value, most) in [
            ("max-txn-ops", self.max_txn_ops, MAX_TXN_OPS),
            ("max-request-bytes", self.max_request_bytes, MAX_REQUEST_BYTES),
        ] {
            if value > most {
                self.notes.push(format!("--{flag} is {value}, but more than {most} are refused"));
            }
        }
    }

    fn check(&self) -> Result<(), ConfigError> {
        for urls in
            [&self.listen_peer, &self.listen_client, &self.listen_client_http, &self.listen_metrics]
        {
            check_bound(urls)?;
        }
        let is_taken =
            |http: &&Url| self.listen_client.iter().any(|url| url.address() == http.address());
        if let Some(url) = self.listen_client_http.iter().find(is_taken) {
            return invalid(format!(
                "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url {url}"
            ));
        }
        if self.compact_hash_check == Some(Duration::ZERO) {
            return invalid("--compact-hash-check-time must be >0 (set to 0s)".into());
        }
        check_hosts("initial-advertise-peer-urls", &self.advertise_peer)?;
        check_hosts("advertise-client-urls", &self.advertise_client)?;
        let (heartbeat, election) = (self.heartbeat.as_millis(), self.election.as_millis());
        if heartbeat == 0 {
            return invalid(format!("--heartbeat-interval must be >0 (set to {heartbeat}ms)"));
        }
        if election == 0 {
            return invalid(format!("--election-timeout must be >0 (set to {election}ms)"));
        }
        if heartbeat * 5 > election {
            return invalid(format!(
                "--election-timeout[{election}ms] should be at least as 5 times as --heartbeat-interval[{heartbeat}ms]"
            ));
        }
        if self.election > MAX_ELECTION {
            let most = MAX_ELECTION.as_millis();
            return invalid(format!(
                "--election-timeout[{election}ms] is too long, and should be set less than {most}ms"
            ));
        }
        Ok(())
    }
}

/// Listen URLs need an IP address, not a host name (etcd's rule).
fn check_bound(urls: &[Url]) -> Result<(), ConfigError> {
    for url in urls {
        let Some((host, _)) = url.host_and_port() else { continue };
        if host != "localhost" && host.parse::<std::net::IpAddr>().is_err() {
            return invalid(format!("expected IP in URL for binding ({url})"));
        }
    }
    Ok(())
}

fn check_hosts(flag: &str, urls: &[Url]) -> Result<(), ConfigError> {
    for url in urls {
        if url.host_and_port().is_some_and(|(host, _)| host.is_empty()) {
            return invalid(format!(
                "--{flag} {:?} must be \"host:port\" (unexpected empty host ({url}))",
                url.to_string()
            ));
        }
    }
    Ok(())
}

/// Parses `NAME=URL` pairs separated by commas; a name may occur several times. If empty, the
/// cluster has only this member.
fn initial_cluster(
    text: &str,
    name: &str,
    own: &[Url],
) -> Result<Vec<(String, Vec<Url>)>, ConfigError> {
    if text.is_empty() {
        return Ok(vec![(name.to_owned(), own.to_vec())]);
    }
    let mut members: Vec<(String, Vec<Url>)> = Vec::new();
    for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
        let Some((name, url)) = part.split_once('=') else {
            return invalid(format!("--initial-cluster: {part:?} is not NAME=URL"));
        };
        let flag = "initial-cluster";
        let url: Url = url.parse().map_err(|source| ConfigError::Url { flag, source })?;
        if members.iter().any(|(_, urls)| urls.contains(&url)) {
            return invalid(format!("initial cluster {text} has duplicate url"));
        }
        match members.iter_mut().find(|(known, _)| known == name) {
            Some((_, urls)) => urls.push(url),
            None => members.push((name.to_owned(), vec![url])),
        }
    }
    for (_, urls) in &mut members {
        urls.sort_by_key(Url::to_string);
    }
    Ok(members)
}

fn compaction(read: &Reader<'_>) -> Result<AutoCompaction, ConfigError> {
    let text = read.text("auto-compaction-retention");
    let wrong = || ConfigError::Value {
        flag: "auto-compaction-retention",
        value: text.clone(),
        reason: "error parsing CompactionRetention".to_owned(),
    };
    let number = text.parse::<i64>().ok().filter(|number| *number >= 0);
    if read.text("auto-compaction-mode") == "revision" {
        // etcd counts the nanoseconds of a duration as revisions, and so keeps all history.
        let nanoseconds = || i64::try_from(value::duration(&text)?.as_nanos()).ok();
        return match number.or_else(nanoseconds) {
            Some(0) => Ok(AutoCompaction::Off),
            Some(keep) => Ok(AutoCompaction::Revision(keep)),
            None => Err(wrong()),
        };
    }
    let time = match number.and_then(|hours| u64::try_from(hours).ok()) {
        Some(hours) => Some(Duration::from_secs(hours.saturating_mul(3600))),
        None => value::duration(&text),
    };
    match time.ok_or_else(wrong)? {
        Duration::ZERO => Ok(AutoCompaction::Off),
        period => Ok(AutoCompaction::Periodic(period)),
    }
}

#[cfg(test)]
mod tests;
