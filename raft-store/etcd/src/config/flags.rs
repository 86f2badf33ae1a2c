//! All flags of etcd 3.4 to 3.6 as data: name, default, kind, and their effect here.

/// The type of a flag's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Text,
    Switch,
    Unsigned,
    Signed,
    /// A duration in Go's notation; a plain number in a file is in nanoseconds.
    Duration,
    Urls,
    List,
    Choice(&'static [&'static str]),
}

/// The effect of a flag in this server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The same as in etcd.
    Full,
    /// The same as in etcd, but for this difference.
    Partial(&'static str),
    /// None, with the reason: the flag tunes something that does not exist here, requests what happens anyway, or can
    /// safely be ignored. Logged once if the flag is set.
    None(&'static str),
    /// The feature does not exist here, with what to do instead: any value except the default is
    /// refused.
    Absent(&'static str),
}

/// A flag. If it was experimental in an earlier version, it is also known under that name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flag {
    pub(crate) name: &'static str,
    pub(crate) default: &'static str,
    pub(crate) kind: Kind,
    pub(crate) effect: Effect,
    pub(crate) help: &'static str,
}

/// The flags of one section of the help text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Group {
    pub(crate) title: &'static str,
    pub(crate) flags: &'static [Flag],
}

const fn flag(name: &'static str, default: &'static str, kind: Kind) -> Flag {
    Flag { name, default, kind, effect: Effect::Full, help: "" }
}

const fn text(name: &'static str) -> Flag {
    flag(name, "", Kind::Text)
}

const fn list(name: &'static str) -> Flag {
    flag(name, "", Kind::List)
}

const fn urls(name: &'static str) -> Flag {
    flag(name, "", Kind::Urls)
}

const fn switch(name: &'static str) -> Flag {
    flag(name, "false", Kind::Switch)
}

const fn unsigned(name: &'static str, default: &'static str) -> Flag {
    flag(name, default, Kind::Unsigned)
}

const fn signed(name: &'static str, default: &'static str) -> Flag {
    flag(name, default, Kind::Signed)
}

const fn duration(name: &'static str, default: &'static str) -> Flag {
    flag(name, default, Kind::Duration)
}

const fn choice(name: &'static str, default: &'static str, among: &'static [&str]) -> Flag {
    flag(name, default, Kind::Choice(among))
}

impl Flag {
    const fn default(self, default: &'static str) -> Self {
        Self { default, ..self }
    }

    const fn help(self, help: &'static str) -> Self {
        Self { help, ..self }
    }

    const fn idle(self, why: &'static str) -> Self {
        Self { effect: Effect::None(why), help: "Without effect.", ..self }
    }

    const fn absent(self, why: &'static str) -> Self {
        Self { effect: Effect::Absent(why), help: "Not supported.", ..self }
    }

    const fn but(self, difference: &'static str) -> Self {
        Self { effect: Effect::Partial(difference), ..self }
    }
}

const ONE_LOG: &str = "the log removes its own files";
const NO_BBOLT: &str = "the state is not kept in bbolt";
const NO_V2: &str = "there is no v2 API and no v2 proxy";
const USE_V3: &str =
    "there is no v2 API and no v2 proxy; remove it, and let clients use the v3 API";
const NO_DISCOVERY: &str = "there is no discovery service";
const NAME_MEMBERS: &str =
    "there is no discovery service; use --initial-cluster or --discovery-srv";
const NO_TRACING: &str = "traces are not exported";
const NO_SLOW_LOG: &str = "slow requests are not logged; --metrics extensive counts them";

pub(crate) const GROUPS: &[Group] = &[
    Group { title: "Member", flags: MEMBER },
    Group { title: "Clustering", flags: CLUSTERING },
    Group { title: "Security", flags: SECURITY },
    Group { title: "Auth", flags: AUTH },
    Group { title: "Profiling and Monitoring", flags: MONITORING },
    Group { title: "Logging", flags: LOGGING },
    Group { title: "v2 Proxy", flags: PROXY },
    Group { title: "Experimental in some versions", flags: EXPERIMENTAL },
    Group { title: "Unsafe features", flags: UNSAFE },
    Group { title: "Not in etcd", flags: OWN },
];

const MEMBER: &[Flag] = &[
    text("name").default("default").help("Human-readable name for this member."),
    text("data-dir").help("Path to the data directory; ${name}.etcd if empty."),
    text("wal-dir").help("Path to a separate directory for the log."),
    unsigned("snapshot-count", "100000")
        .help("Number of committed transactions after which the state is flushed to disk."),
    unsigned("heartbeat-interval", "100").help("Heartbeat interval in milliseconds."),
    unsigned("election-timeout", "1000").help("Election timeout in milliseconds."),
    switch("initial-election-tick-advance")
        .default("true")
        .idle("elections are not timed in ticks"),
    urls("listen-peer-urls")
        .default("http://localhost:2380")
        .help("URLs to listen on for peer traffic."),
    urls("listen-client-urls")
        .default("http://localhost:2379")
        .help("URLs to listen on for client traffic."),
    urls("listen-client-http-urls")
        .help("URLs to listen on for HTTP; the client URLs then serve only gRPC."),
    unsigned("max-snapshots", "5").idle("the state is not kept in snapshot files"),
    unsigned("max-wals", "5").idle(ONE_LOG),
    signed("quota-backend-bytes", "0").help(
        "Size of the state in bytes beyond which writes that make it grow are refused; 0 for 2 \
         GiB, negative for no limit.",
    ),
    duration("backend-batch-interval", "0s").idle(NO_BBOLT),
    signed("backend-batch-limit", "0").idle(NO_BBOLT),
    text("backend-bbolt-freelist-type").default("map").idle(NO_BBOLT),
    unsigned("max-txn-ops", "128")
        .help("Maximum number of operations in a transaction.")
        .but("at most 4096"),
    unsigned("max-request-bytes", "1572864")
        .help("Maximum size of a request in bytes.")
        .but("at most 32 MiB"),
    unsigned("max-concurrent-streams", "4294967295")
        .help("Maximum number of concurrent streams per client connection."),
    duration("grpc-keepalive-min-time", "5s")
        .idle("clients may send keep-alive pings as often as they like"),
    duration("grpc-keepalive-interval", "2h0m0s")
        .help("Interval of keepalive pings to idle clients; 0 to disable them."),
    duration("grpc-keepalive-timeout", "20s")
        .help("Time to wait for the answer to a keepalive ping before closing the connection."),
    switch("socket-reuse-port").help("Set SO_REUSEPORT on all listeners."),
    switch("socket-reuse-address").idle("SO_REUSEADDR is always set"),
    duration("raft-read-timeout", "5s")
        .idle("the election timeout decides when a member counts as unreachable"),
    duration("raft-write-timeout", "5s")
        .idle("the election timeout decides when a member counts as unreachable"),
];

const CLUSTERING: &[Flag] = &[
    urls("initial-advertise-peer-urls")
        .default("http://localhost:2380")
        .help("This member's peer URLs, advertised to the other members."),
    text("initial-cluster").help("Initial members of the cluster: NAME=URL, separated by commas."),
    choice("initial-cluster-state", "new", &["new", "existing"])
        .help("Whether this member forms a new cluster or joins an existing one."),
    text("initial-cluster-token")
        .default("etcd-cluster")
        .help("Distinguishes clusters with the same initial members."),
    urls("advertise-client-urls")
        .default("http://localhost:2379")
        .help("This member's client URLs, advertised to clients and members."),
    text("discovery").absent(NAME_MEMBERS),
    choice("discovery-fallback", "proxy", &["proxy", "exit"]).idle(NO_DISCOVERY),
    text("discovery-proxy").absent(NAME_MEMBERS),
    text("discovery-srv")
        .help("Domain whose SRV records name the initial members.")
        .but("without --peer-trusted-ca-file, hosts with TLS must be in this domain, but their certificates need not name it"),
    text("discovery-srv-name").help("Suffix of the service in these records."),
    text("discovery-token").absent(NAME_MEMBERS),
    list("discovery-endpoints").absent(NAME_MEMBERS),
    duration("discovery-dial-timeout", "2s").idle(NO_DISCOVERY),
    duration("discovery-request-timeout", "5s").idle(NO_DISCOVERY),
    duration("discovery-keepalive-time", "2s").idle(NO_DISCOVERY),
    duration("discovery-keepalive-timeout", "6s").idle(NO_DISCOVERY),
    switch("discovery-insecure-transport").default("true").idle(NO_DISCOVERY),
    switch("discovery-insecure-skip-tls-verify").idle(NO_DISCOVERY),
    text("discovery-cert").idle(NO_DISCOVERY),
    text("discovery-key").idle(NO_DISCOVERY),
    text("discovery-cacert").idle(NO_DISCOVERY),
    text("discovery-user").idle(NO_DISCOVERY),
    text("discovery-password").idle(NO_DISCOVERY),
    switch("strict-reconfig-check")
        .default("true")
        .help("Refuse membership changes that would lose the quorum."),
    switch("pre-vote").default("true").idle("pre-vote is always on; remove the flag"),
    text("auto-compaction-retention")
        .default("0")
        .help("How much history automatic compaction keeps; 0 disables it."),
    choice("auto-compaction-mode", "periodic", &["periodic", "revision"]).help(
        "Unit of --auto-compaction-retention: a duration (hours if it has no unit) or a number of \
         revisions.",
    ),
    switch("enable-v2").idle(USE_V3),
    text("v2-deprecation").default("write-only").idle(NO_V2),
];

const SECURITY: &[Flag] = &[
    text("cert-file").help("Path to the server certificate for clients."),
    text("key-file").help("Path to its private key."),
    text("client-cert-file").idle("members do not connect to themselves as clients"),
    text("client-key-file").idle("members do not connect to themselves as clients"),
    switch("client-cert-auth").help("Require client certificates."),
    text("client-crl-file").help("Path to the revocation list for client certificates."),
    list("client-cert-allowed-cn").help("Allowed common names in client certificates."),
    list("client-cert-allowed-hostname").help("Allowed host names in client certificates."),
    text("trusted-ca-file").help("Path to the CA certificates that sign client certificates."),
    switch("auto-tls").help("Serve clients with a self-signed certificate if none is configured."),
    text("peer-cert-file").help("Path to the certificate for peer traffic."),
    text("peer-key-file").help("Path to its private key."),
    text("peer-client-cert-file")
        .help("Path to a separate certificate for outgoing connections to peers."),
    text("peer-client-key-file").help("Path to its private key."),
    switch("peer-client-cert-auth").help("Require peer certificates."),
    text("peer-trusted-ca-file").help("Path to the CA certificates that sign peer certificates."),
    list("peer-cert-allowed-cn").help("Allowed common names in peer certificates."),
    list("peer-cert-allowed-hostname").help("Allowed host names in peer certificates."),
    switch("peer-auto-tls")
        .help("Use a self-signed certificate for peer traffic if none is configured."),
    text("peer-crl-file").help("Path to the revocation list for peer certificates."),
    unsigned("self-signed-cert-validity", "1")
        .help("Validity of self-signed certificates in years."),
    list("cipher-suites")
        .help("Allowed cipher suites of TLS 1.2; those of TLS 1.3 are always allowed."),
    choice("tls-min-version", "TLS1.2", &["", "TLS1.2", "TLS1.3"]).help("Minimum TLS version."),
    choice("tls-max-version", "", &["", "TLS1.2", "TLS1.3"]).help("Maximum TLS version."),
    list("cors")
        .default("*")
        .help("Allowed origins for cross-origin HTTP requests (CORS); * for all."),
    list("host-whitelist")
        .default("*")
        .help("Host names accepted in HTTP requests without TLS; * for all."),
    switch("peer-skip-client-san-verification").default("true").idle(
        "a peer's IP address is never compared with its certificate; restrict peers with \
         --peer-cert-allowed-hostname or --peer-cert-allowed-cn",
    ),
];

const AUTH: &[Flag] = &[
    text("auth-token")
        .default("simple")
        .help("Type of authentication tokens with its options: simple, or jwt with keys."),
    unsigned("bcrypt-cost", "10").help("Cost of bcrypt password hashes, 4 to 31."),
    unsigned("auth-token-ttl", "300").help("Seconds after which an unused simple token expires."),
];

const MONITORING: &[Flag] = &[
    switch("enable-pprof").idle("there are no Go profiles"),
    choice("metrics", "basic", &["basic", "extensive"])
        .help("With extensive, also a histogram of durations for each gRPC method."),
    urls("listen-metrics-urls")
        .help("Additional URLs to listen on for metrics and health checks only."),
    switch("enable-distributed-tracing")
        .idle("traces are not exported; remove it, and measure calls with --metrics extensive"),
    text("distributed-tracing-address").default("localhost:4317").idle(NO_TRACING),
    text("distributed-tracing-service-name").default("etcd").idle(NO_TRACING),
    text("distributed-tracing-instance-id").idle(NO_TRACING),
    signed("distributed-tracing-sampling-rate", "0").idle(NO_TRACING),
];

const LOGGING: &[Flag] = &[
    choice("logger", "zap", &["zap", "capnslog"]).help("JSON lines (zap) or plain text."),
    list("log-outputs")
        .default("default")
        .help("Where to write the log: stderr (default), stdout, or paths of files."),
    list("log-output").default("default").help("Same as --log-outputs."),
    choice("log-level", "info", &["debug", "info", "warn", "error", "panic", "dpanic", "fatal"])
        .help("Minimum level of log messages."),
    choice("log-format", "json", &["json", "console"]).help("JSON lines or plain text."),
    switch("debug").help("Same as --log-level debug."),
    text("log-package-levels").idle("the log level is the same for all packages"),
    switch("enable-log-rotation")
        .idle("log files are not rotated; log to stderr, or use logrotate with copytruncate"),
    text("log-rotation-config-json").idle("log files are not rotated"),
];

const PROXY: &[Flag] = &[
    choice("proxy", "off", &["off", "readonly", "on"]).absent(USE_V3),
    unsigned("proxy-failure-wait", "5000").idle(NO_V2),
    unsigned("proxy-refresh-interval", "30000").idle(NO_V2),
    unsigned("proxy-dial-timeout", "1000").idle(NO_V2),
    unsigned("proxy-write-timeout", "5000").idle(NO_V2),
    unsigned("proxy-read-timeout", "0").idle(NO_V2),
];

const EXPERIMENTAL: &[Flag] = &[
    switch("initial-corrupt-check")
        .help("Check for data corruption against the other members before serving clients."),
    duration("corrupt-check-time", "0s")
        .help("Interval of checks for data corruption against the other members."),
    switch("compact-hash-check-enabled")
        .help("Check for data corruption against the other members after compactions.")
        .but("each check reads the whole history"),
    duration("compact-hash-check-time", "1m0s")
        .help("Shortest interval between two checks after compactions."),
    text("enable-v2v3").absent(USE_V3),
    switch("enable-lease-checkpoint").idle("lease checkpoints are always on"),
    switch("enable-lease-checkpoint-persist").idle("lease checkpoints are always on"),
    signed("compaction-batch-limit", "1000").idle("compaction is done in small steps"),
    duration("compaction-sleep-interval", "10ms").idle("compaction is done in small steps"),
    duration("watch-progress-notify-interval", "10m0s")
        .help("Interval of progress notifications on idle watches."),
    duration("warning-apply-duration", "100ms").idle(NO_SLOW_LOG),
    duration("warning-unary-request-duration", "300ms").idle(NO_SLOW_LOG),
    unsigned("bootstrap-defrag-threshold-megabytes", "0").idle("space is freed while serving"),
    unsigned("max-learners", "1").help("Maximum number of learners in the cluster."),
    switch("memory-mlock").idle("there is no mapped bbolt file to lock"),
    switch("txn-mode-write-with-shared-buffer").default("true").idle(NO_BBOLT),
    unsigned("snapshot-catchup-entries", "5000")
        .help("Number of log entries to keep for members that lag behind."),
    switch("stop-grpc-service-on-defrag").idle("the server keeps serving during defragmentation"),
    duration("wait-cluster-ready-timeout", "5s")
        .help("How long to wait for a leader before notifying systemd that the server is ready."),
    duration("downgrade-check-time", "5s").idle("members of two releases can form one cluster"),
    switch("set-member-localaddr").idle(
        "the kernel picks the source address for other members; set it on their route with \
         `ip route replace NETWORK dev LINK src ADDRESS`",
    ),
    text("feature-gates").help(
        "NAME=true or NAME=false, separated by commas; each gate sets one of these switches.",
    ),
    switch("enable-grpc-gateway").default("true").help("Serve the JSON gateway under /v3/."),
];

const UNSAFE: &[Flag] = &[
    switch("force-new-cluster").help("Make this member the only member of its cluster."),
    switch("unsafe-no-fsync").idle("writes are always synced; put --data-dir on a tmpfs for tests"),
];

const OWN: &[Flag] = &[text("announce-version").help("The version of etcd to report to clients.")];

/// Very old flags that etcd itself accepts and ignores.
const IGNORED_FLAGS: [&str; 13] = [
    "cluster-active-size",
    "cluster-remove-delay",
    "cluster-sync-interval",
    "config",
    "force",
    "max-result-buffer",
    "max-retry-attempts",
    "peer-heartbeat-interval",
    "peer-election-timeout",
    "retry-interval",
    "snapshot",
    "v",
    "vv",
];

/// All flags.
pub(crate) fn all() -> impl Iterator<Item = &'static Flag> {
    GROUPS.iter().flat_map(|group| group.flags)
}

/// The flag with this name, with or without `experimental-`.
pub(crate) fn find(name: &str) -> Option<&'static Flag> {
    let known = |name: &str| all().find(|flag| flag.name == name);
    known(name).or_else(|| known(name.strip_prefix("experimental-")?))
}

/// Whether etcd accepts and ignores this flag.
pub(crate) fn is_forgotten(name: &str) -> bool {
    IGNORED_FLAGS.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_flag_is_there_once_and_takes_its_default() {
        let names: Vec<_> = all().map(|flag| flag.name).collect();
        let unique: BTreeSet<_> = names.iter().collect();
        assert_eq!(unique.len(), names.len());
        assert!(all().all(|flag| !flag.help.is_empty()));
        for flag in all().filter(|flag| !flag.default.is_empty()) {
            let taken = crate::config::value::check(flag, flag.default);
            assert_eq!(taken, Ok(()), "--{}", flag.name);
        }
    }

    #[test]
    fn experimental_names_are_known_too() {
        assert_eq!(
            find("experimental-initial-corrupt-check").unwrap().name,
            "initial-corrupt-check"
        );
        assert!(find("experimental-nothing").is_none() && find("nothing").is_none());
    }
}
