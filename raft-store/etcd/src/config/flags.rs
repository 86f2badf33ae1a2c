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
    /// None, with the reason: the flag tunes something that does not exist here, requests what happens anyway, or was
    /// accepted by an earlier release. Logged once if the flag is set.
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

const fn flag(name: &'static str, default: &'static str, kind: Kind, help: &'static str) -> Flag {
    Flag { name, default, kind, effect: Effect::Full, help }
}

const fn idle(name: &'static str, default: &'static str, kind: Kind, why: &'static str) -> Flag {
    Flag { name, default, kind, effect: Effect::None(why), help: "Without effect." }
}

const fn absent(name: &'static str, default: &'static str, kind: Kind, why: &'static str) -> Flag {
    Flag { name, default, kind, effect: Effect::Absent(why), help: "Not supported." }
}

impl Flag {
    const fn but(self, difference: &'static str) -> Self {
        Self { effect: Effect::Partial(difference), ..self }
    }
}

const ONE_LOG: &str = "the log removes its own files";
const NO_BBOLT: &str = "the state is not kept in bbolt";
const NO_V2: &str = "there is no v2 API and no v2 proxy";
const USE_V3: &str =
    "there is no v2 API and no v2 proxy; remove it, and let clients use the v3 API";
const NO_DISCOVERY: &str = "there is no discovery";
const NAME_MEMBERS: &str = "there is no discovery; name the members with --initial-cluster";
const NO_TRACING: &str = "traces are not exported";
const NO_SLOW_LOG: &str = "slow requests are not logged; --metrics extensive counts them";
const NO_ALARM: &str = "a mismatch is logged as an error, and raises no alarm";
const OFF: Kind = Kind::Choice(&["off", "readonly", "on"]);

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
    flag("name", "default", Kind::Text, "Human-readable name for this member."),
    flag("data-dir", "", Kind::Text, "Path to the data directory; ${name}.etcd if empty."),
    flag("wal-dir", "", Kind::Text, "Path to a separate directory for the log."),
    flag(
        "snapshot-count",
        "100000",
        Kind::Unsigned,
        "Number of committed transactions after which the state is flushed to disk.",
    ),
    flag("heartbeat-interval", "100", Kind::Unsigned, "Heartbeat interval in milliseconds."),
    flag("election-timeout", "1000", Kind::Unsigned, "Election timeout in milliseconds."),
    idle("initial-election-tick-advance", "true", Kind::Switch, "elections are not timed in ticks"),
    flag(
        "listen-peer-urls",
        "http://localhost:2380",
        Kind::Urls,
        "URLs to listen on for peer traffic.",
    ),
    flag(
        "listen-client-urls",
        "http://localhost:2379",
        Kind::Urls,
        "URLs to listen on for client traffic.",
    ),
    flag(
        "listen-client-http-urls",
        "",
        Kind::Urls,
        "URLs to listen on for HTTP; the client URLs then serve only gRPC.",
    ),
    idle("max-snapshots", "5", Kind::Unsigned, "the state is not kept in snapshot files"),
    idle("max-wals", "5", Kind::Unsigned, ONE_LOG),
    flag(
        "quota-backend-bytes",
        "0",
        Kind::Signed,
        "Size of the state in bytes beyond which writes that make it grow are refused; 0 for 2 \
         GiB, negative for no limit.",
    ),
    idle("backend-batch-interval", "0s", Kind::Duration, NO_BBOLT),
    idle("backend-batch-limit", "0", Kind::Signed, NO_BBOLT),
    idle("backend-bbolt-freelist-type", "map", Kind::Text, NO_BBOLT),
    flag("max-txn-ops", "128", Kind::Unsigned, "Maximum number of operations in a transaction.")
        .but("at most 4096"),
    flag("max-request-bytes", "1572864", Kind::Unsigned, "Maximum size of a request in bytes.")
        .but("at most 32 MiB"),
    flag(
        "max-concurrent-streams",
        "4294967295",
        Kind::Unsigned,
        "Maximum number of concurrent streams per client connection.",
    ),
    idle(
        "grpc-keepalive-min-time",
        "5s",
        Kind::Duration,
        "clients may send keep-alive pings as often as they like",
    ),
    flag(
        "grpc-keepalive-interval",
        "2h0m0s",
        Kind::Duration,
        "Interval of keepalive pings to idle clients; 0 to disable them.",
    ),
    flag(
        "grpc-keepalive-timeout",
        "20s",
        Kind::Duration,
        "Time to wait for the answer to a keepalive ping before closing the connection.",
    ),
    flag("socket-reuse-port", "false", Kind::Switch, "Set SO_REUSEPORT on all listeners."),
    idle("socket-reuse-address", "false", Kind::Switch, "SO_REUSEADDR is always set"),
    idle(
        "raft-read-timeout",
        "5s",
        Kind::Duration,
        "the election timeout decides when a member counts as unreachable",
    ),
    idle(
        "raft-write-timeout",
        "5s",
        Kind::Duration,
        "the election timeout decides when a member counts as unreachable",
    ),
];

const CLUSTERING: &[Flag] = &[
    flag(
        "initial-advertise-peer-urls",
        "http://localhost:2380",
        Kind::Urls,
        "This member's peer URLs, advertised to the other members.",
    ),
    flag(
        "initial-cluster",
        "",
        Kind::Text,
        "Initial members of the cluster: NAME=URL, separated by commas.",
    ),
    flag(
        "initial-cluster-state",
        "new",
        Kind::Choice(&["new", "existing"]),
        "Whether this member forms a new cluster or joins an existing one.",
    ),
    flag(
        "initial-cluster-token",
        "etcd-cluster",
        Kind::Text,
        "Distinguishes clusters with the same initial members.",
    ),
    flag(
        "advertise-client-urls",
        "http://localhost:2379",
        Kind::Urls,
        "This member's client URLs, advertised to clients and members.",
    ),
    absent("discovery", "", Kind::Text, NAME_MEMBERS),
    idle("discovery-fallback", "proxy", Kind::Choice(&["proxy", "exit"]), NO_DISCOVERY),
    absent("discovery-proxy", "", Kind::Text, NAME_MEMBERS),
    absent("discovery-srv", "", Kind::Text, NAME_MEMBERS),
    absent("discovery-srv-name", "", Kind::Text, NAME_MEMBERS),
    absent("discovery-token", "", Kind::Text, NAME_MEMBERS),
    absent("discovery-endpoints", "", Kind::List, NAME_MEMBERS),
    idle("discovery-dial-timeout", "2s", Kind::Duration, NO_DISCOVERY),
    idle("discovery-request-timeout", "5s", Kind::Duration, NO_DISCOVERY),
    idle("discovery-keepalive-time", "2s", Kind::Duration, NO_DISCOVERY),
    idle("discovery-keepalive-timeout", "6s", Kind::Duration, NO_DISCOVERY),
    idle("discovery-insecure-transport", "true", Kind::Switch, NO_DISCOVERY),
    idle("discovery-insecure-skip-tls-verify", "false", Kind::Switch, NO_DISCOVERY),
    idle("discovery-cert", "", Kind::Text, NO_DISCOVERY),
    idle("discovery-key", "", Kind::Text, NO_DISCOVERY),
    idle("discovery-cacert", "", Kind::Text, NO_DISCOVERY),
    idle("discovery-user", "", Kind::Text, NO_DISCOVERY),
    idle("discovery-password", "", Kind::Text, NO_DISCOVERY),
    flag(
        "strict-reconfig-check",
        "true",
        Kind::Switch,
        "Refuse membership changes that would lose the quorum.",
    ),
    idle("pre-vote", "true", Kind::Switch, "pre-vote is always on; remove the flag"),
    flag(
        "auto-compaction-retention",
        "0",
        Kind::Text,
        "How much history automatic compaction keeps; 0 disables it.",
    ),
    flag(
        "auto-compaction-mode",
        "periodic",
        Kind::Choice(&["periodic", "revision"]),
        "Unit of --auto-compaction-retention: a duration (hours if it has no unit) or a number of \
         revisions.",
    ),
    idle("enable-v2", "false", Kind::Switch, USE_V3),
    idle("v2-deprecation", "write-only", Kind::Text, NO_V2),
];

const SECURITY: &[Flag] = &[
    flag("cert-file", "", Kind::Text, "Path to the server certificate for clients."),
    flag("key-file", "", Kind::Text, "Path to its private key."),
    idle("client-cert-file", "", Kind::Text, "members do not connect to themselves as clients"),
    idle("client-key-file", "", Kind::Text, "members do not connect to themselves as clients"),
    flag("client-cert-auth", "false", Kind::Switch, "Require client certificates."),
    flag("client-crl-file", "", Kind::Text, "Path to the revocation list for client certificates."),
    flag("client-cert-allowed-cn", "", Kind::List, "Allowed common names in client certificates."),
    flag(
        "client-cert-allowed-hostname",
        "",
        Kind::List,
        "Allowed host names in client certificates.",
    ),
    flag(
        "trusted-ca-file",
        "",
        Kind::Text,
        "Path to the CA certificates that sign client certificates.",
    ),
    flag(
        "auto-tls",
        "false",
        Kind::Switch,
        "Serve clients with a self-signed certificate if none is configured.",
    ),
    flag("peer-cert-file", "", Kind::Text, "Path to the certificate for peer traffic."),
    flag("peer-key-file", "", Kind::Text, "Path to its private key."),
    flag(
        "peer-client-cert-file",
        "",
        Kind::Text,
        "Path to a separate certificate for outgoing connections to peers.",
    ),
    flag("peer-client-key-file", "", Kind::Text, "Path to its private key."),
    flag("peer-client-cert-auth", "false", Kind::Switch, "Require peer certificates."),
    flag(
        "peer-trusted-ca-file",
        "",
        Kind::Text,
        "Path to the CA certificates that sign peer certificates.",
    ),
    flag("peer-cert-allowed-cn", "", Kind::List, "Allowed common names in peer certificates."),
    flag("peer-cert-allowed-hostname", "", Kind::List, "Allowed host names in peer certificates."),
    flag(
        "peer-auto-tls",
        "false",
        Kind::Switch,
        "Use a self-signed certificate for peer traffic if none is configured.",
    ),
    flag("peer-crl-file", "", Kind::Text, "Path to the revocation list for peer certificates."),
    flag(
        "self-signed-cert-validity",
        "1",
        Kind::Unsigned,
        "Validity of self-signed certificates in years.",
    ),
    flag(
        "cipher-suites",
        "",
        Kind::List,
        "Allowed cipher suites of TLS 1.2; those of TLS 1.3 are always allowed.",
    ),
    flag(
        "tls-min-version",
        "TLS1.2",
        Kind::Choice(&["", "TLS1.2", "TLS1.3"]),
        "Minimum TLS version.",
    ),
    flag("tls-max-version", "", Kind::Choice(&["", "TLS1.2", "TLS1.3"]), "Maximum TLS version."),
    flag(
        "cors",
        "*",
        Kind::List,
        "Allowed origins for cross-origin HTTP requests (CORS); * for all.",
    ),
    flag(
        "host-whitelist",
        "*",
        Kind::List,
        "Host names accepted in HTTP requests without TLS; * for all.",
    ),
    idle(
        "peer-skip-client-san-verification",
        "true",
        Kind::Switch,
        "a peer's IP address is never compared with its certificate; restrict peers with \
         --peer-cert-allowed-hostname or --peer-cert-allowed-cn",
    ),
];

const AUTH: &[Flag] = &[
    flag(
        "auth-token",
        "simple",
        Kind::Text,
        "Type of authentication tokens with its options: simple, or jwt with keys.",
    ),
    flag("bcrypt-cost", "10", Kind::Unsigned, "Cost of bcrypt password hashes, 4 to 31."),
    flag(
        "auth-token-ttl",
        "300",
        Kind::Unsigned,
        "Seconds after which an unused simple token expires.",
    ),
];

const MONITORING: &[Flag] = &[
    idle("enable-pprof", "false", Kind::Switch, "there are no Go profiles"),
    flag(
        "metrics",
        "basic",
        Kind::Choice(&["basic", "extensive"]),
        "With extensive, also a histogram of durations for each gRPC method.",
    ),
    flag(
        "listen-metrics-urls",
        "",
        Kind::Urls,
        "Additional URLs to listen on for metrics and health checks only.",
    ),
    idle(
        "enable-distributed-tracing",
        "false",
        Kind::Switch,
        "traces are not exported; remove it, and measure calls with --metrics extensive",
    ),
    idle("distributed-tracing-address", "localhost:4317", Kind::Text, NO_TRACING),
    idle("distributed-tracing-service-name", "etcd", Kind::Text, NO_TRACING),
    idle("distributed-tracing-instance-id", "", Kind::Text, NO_TRACING),
    idle("distributed-tracing-sampling-rate", "0", Kind::Signed, NO_TRACING),
];

const LOGGING: &[Flag] = &[
    flag("logger", "zap", Kind::Choice(&["zap", "capnslog"]), "JSON lines (zap) or plain text."),
    flag(
        "log-outputs",
        "default",
        Kind::List,
        "Where to write the log: stderr (default), stdout, or paths of files.",
    ),
    flag("log-output", "default", Kind::List, "Same as --log-outputs."),
    flag(
        "log-level",
        "info",
        Kind::Choice(&["debug", "info", "warn", "error", "panic", "dpanic", "fatal"]),
        "Minimum level of log messages.",
    ),
    flag("log-format", "json", Kind::Choice(&["json", "console"]), "JSON lines or plain text."),
    flag("debug", "false", Kind::Switch, "Same as --log-level debug."),
    idle("log-package-levels", "", Kind::Text, "the log level is the same for all packages"),
    idle(
        "enable-log-rotation",
        "false",
        Kind::Switch,
        "log files are not rotated; log to stderr, or use logrotate with copytruncate",
    ),
    idle("log-rotation-config-json", "", Kind::Text, "log files are not rotated"),
];

const PROXY: &[Flag] = &[
    absent("proxy", "off", OFF, USE_V3),
    idle("proxy-failure-wait", "5000", Kind::Unsigned, NO_V2),
    idle("proxy-refresh-interval", "30000", Kind::Unsigned, NO_V2),
    idle("proxy-dial-timeout", "1000", Kind::Unsigned, NO_V2),
    idle("proxy-write-timeout", "5000", Kind::Unsigned, NO_V2),
    idle("proxy-read-timeout", "0", Kind::Unsigned, NO_V2),
];

const EXPERIMENTAL: &[Flag] = &[
    flag(
        "initial-corrupt-check",
        "false",
        Kind::Switch,
        "Check for data corruption against the other members before serving clients.",
    ),
    flag(
        "corrupt-check-time",
        "0s",
        Kind::Duration,
        "Interval of checks for data corruption against the other members.",
    )
    .but(NO_ALARM),
    flag(
        "compact-hash-check-enabled",
        "false",
        Kind::Switch,
        "Check for data corruption against the other members after compactions.",
    )
    .but("each check reads the whole history; a mismatch is logged, and raises no alarm"),
    flag(
        "compact-hash-check-time",
        "1m0s",
        Kind::Duration,
        "Shortest interval between two checks after compactions.",
    ),
    absent("enable-v2v3", "", Kind::Text, USE_V3),
    idle("enable-lease-checkpoint", "false", Kind::Switch, "lease checkpoints are always on"),
    idle(
        "enable-lease-checkpoint-persist",
        "false",
        Kind::Switch,
        "lease checkpoints are always on",
    ),
    idle("compaction-batch-limit", "1000", Kind::Signed, "compaction is done in small steps"),
    idle("compaction-sleep-interval", "10ms", Kind::Duration, "compaction is done in small steps"),
    flag(
        "watch-progress-notify-interval",
        "10m0s",
        Kind::Duration,
        "Interval of progress notifications on idle watches.",
    ),
    idle("warning-apply-duration", "100ms", Kind::Duration, NO_SLOW_LOG),
    idle("warning-unary-request-duration", "300ms", Kind::Duration, NO_SLOW_LOG),
    idle(
        "bootstrap-defrag-threshold-megabytes",
        "0",
        Kind::Unsigned,
        "space is freed while serving",
    ),
    flag("max-learners", "1", Kind::Unsigned, "Maximum number of learners in the cluster."),
    idle("memory-mlock", "false", Kind::Switch, "there is no mapped bbolt file to lock"),
    idle("txn-mode-write-with-shared-buffer", "true", Kind::Switch, NO_BBOLT),
    flag(
        "snapshot-catchup-entries",
        "5000",
        Kind::Unsigned,
        "Number of log entries to keep for members that lag behind.",
    ),
    idle(
        "stop-grpc-service-on-defrag",
        "false",
        Kind::Switch,
        "the server keeps serving during defragmentation",
    ),
    flag(
        "wait-cluster-ready-timeout",
        "5s",
        Kind::Duration,
        "How long to wait for a leader before notifying systemd that the server is ready.",
    ),
    idle(
        "downgrade-check-time",
        "5s",
        Kind::Duration,
        "members of two releases can form one cluster",
    ),
    idle(
        "set-member-localaddr",
        "false",
        Kind::Switch,
        "the kernel picks the source address for other members; set it on their route with \
         `ip route replace NETWORK dev LINK src ADDRESS`",
    ),
    flag(
        "feature-gates",
        "",
        Kind::Text,
        "NAME=true or NAME=false, separated by commas; each gate sets one of these switches.",
    ),
    flag("enable-grpc-gateway", "true", Kind::Switch, "Serve the JSON gateway under /v3/."),
];

const UNSAFE: &[Flag] = &[
    flag(
        "force-new-cluster",
        "false",
        Kind::Switch,
        "Make this member the only member of its cluster.",
    ),
    absent(
        "unsafe-no-fsync",
        "false",
        Kind::Switch,
        "writes are always synced; remove it, and put --data-dir on a tmpfs for tests",
    ),
];

const OWN: &[Flag] =
    &[flag("announce-version", "", Kind::Text, "The version of etcd to report to clients.")];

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
    known(name).or_else(|| {
        let later = name.strip_prefix("experimental-")?;
        known(later)
    })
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
