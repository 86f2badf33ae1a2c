//! Counters of calls, by method.

use super::rules::number;
use crate::descriptors::{Descriptors, Kind};
use quorate_metrics::Histogram;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Upper bounds in microseconds: 1 ms and 13 doublings of it (etcd's buckets for its disks).
const BOUNDS_MICROS: [u64; 14] = [
    1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 64_000, 128_000, 256_000, 512_000, 1_024_000,
    2_048_000, 4_096_000, 8_192_000,
];

/// Names of the gRPC status codes by number, as Go prints them.
pub(crate) const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

/// Most client versions counted separately; clients can send any text as their version.
const CLIENT_VERSIONS: usize = 64;

/// The counters of one method.
#[derive(Debug)]
pub(crate) struct MethodCounts {
    pub(crate) service: String,
    pub(crate) method: String,
    pub(crate) kind: Kind,
    pub(crate) started: AtomicU64,
    pub(crate) received: AtomicU64,
    pub(crate) sent: AtomicU64,
    /// Ended calls by status code.
    pub(crate) handled: [AtomicU64; CODES.len()],
    /// Durations of calls, for the methods that have this metric.
    pub(crate) took: Option<Histogram>,
}

impl MethodCounts {
    /// Calls in progress.
    pub(crate) fn under_way(&self) -> u64 {
        let ended: u64 = self.handled.iter().map(|count| count.load(Ordering::Relaxed)).sum();
        self.started.load(Ordering::Relaxed).saturating_sub(ended)
    }

    /// Calls that ended with this status code.
    pub(crate) fn ended_with(&self, code: tonic::Code) -> u64 {
        self.handled.get(number(code)).map_or(0, |count| count.load(Ordering::Relaxed))
    }
}

/// The counters of all methods.
#[derive(Debug)]
pub(crate) struct CallMetrics {
    methods: Vec<MethodCounts>,
    by_path: HashMap<String, usize>,
    /// Bytes of messages received from clients and sent to them.
    pub(crate) received_bytes: AtomicU64,
    pub(crate) sent_bytes: AtomicU64,
    clients: Mutex<BTreeMap<(bool, String), u64>>,
    clock: SharedClock,
}

impl CallMetrics {
    /// Creates counters for every described method; with `extensive`, all of them are timed.
    pub(crate) fn new(descriptors: &Descriptors, clock: SharedClock, extensive: bool) -> Self {
        let methods: Vec<_> = descriptors
            .methods()
            .map(|(service, method, kind)| MethodCounts {
                took: (extensive || is_timed(&method)).then(|| Histogram::new(&BOUNDS_MICROS)),
                service,
                method,
                kind,
                started: AtomicU64::default(),
                received: AtomicU64::default(),
                sent: AtomicU64::default(),
                handled: Default::default(),
            })
            .collect();
        let path = |counts: &MethodCounts| format!("/{}/{}", counts.service, counts.method);
        let by_path = methods.iter().enumerate().map(|(at, counts)| (path(counts), at)).collect();
        Self {
            methods,
            by_path,
            received_bytes: AtomicU64::default(),
            sent_bytes: AtomicU64::default(),
            clients: Mutex::default(),
            clock,
        }
    }

    /// The index of the method with this path.
    pub(crate) fn find(&self, path: &str) -> Option<usize> {
        self.by_path.get(path).copied()
    }

    /// The counters of a method; `at` comes from [`CallMetrics::find`].
    pub(crate) fn method(&self, at: usize) -> &MethodCounts {
        &self.methods[at]
    }

    /// The counters of all methods.
    pub(crate) fn methods(&self) -> &[MethodCounts] {
        &self.methods
    }

    /// The counts of a method of etcd's own services, among which its name is unique.
    pub(crate) fn named(&self, method: &str) -> Option<&MethodCounts> {
        let mut own = self.methods.iter().filter(|it| it.service.starts_with("etcdserverpb."));
        own.find(|it| it.method == method)
    }

    /// Counts a call by a client with this version.
    pub(crate) fn client(&self, streams: bool, version: &str) {
        let mut clients = self.clients.lock();
        // Copies the version only for its first call.
        let known =
            clients.iter_mut().find(|((kind, name), _)| *kind == streams && name == version);
        if let Some((_, count)) = known {
            *count += 1;
        } else {
            let room = clients.len() < CLIENT_VERSIONS;
            let version = if room { version } else { "unknown" };
            *clients.entry((streams, version.to_owned())).or_default() += 1;
        }
    }

    /// Number of calls, by whether the call is a stream and by client version.
    pub(crate) fn clients(&self) -> BTreeMap<(bool, String), u64> {
        self.clients.lock().clone()
    }

    /// The start time of a call, if the method has a duration metric.
    pub(super) fn begin(&self, at: usize) -> Option<Monotonic> {
        self.methods[at].took.is_some().then(|| self.clock.now())
    }

    pub(super) fn took(&self, at: usize, begun: Option<Monotonic>) {
        if let (Some(took), Some(begun)) = (&self.methods[at].took, begun) {
            let now = self.clock.now();
            took.observe(if now > begun { now - begun } else { Duration::ZERO });
        }
    }
}

/// Methods for which etcd has a duration metric.
fn is_timed(method: &str) -> bool {
    ["Range", "HashKV", "Hash", "Defragment", "Snapshot"].contains(&method)
}
