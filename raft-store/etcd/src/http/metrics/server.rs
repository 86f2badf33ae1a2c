//! Metrics of the member: consensus, state and leases.

use crate::context::Context;
use crate::context::checks::CheckCounts;
use crate::version::minor;
use quorate_metrics::{Page, Type};
use quorate_store::Store;
use std::sync::atomic::{AtomicU64, Ordering};
use tonic::Code;

fn read(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

/// Identity of the member and its role in the cluster.
pub(super) fn server(page: &mut Page, context: &Context) {
    let member = &context.member;
    let version = &context.options.version;
    let (major, lesser) = minor(version);
    let cluster = format!("{major}.{lesser}");
    let id = format!("{:x}", member.id().0);
    for (name, label, value) in [
        ("etcd_server_version", "server_version", version.as_str()),
        ("etcd_cluster_version", "cluster_version", &cluster),
        ("etcd_server_id", "server_id", &id),
    ] {
        page.head(name, Type::Gauge, "1 for the current value of the label.");
        page.value(name, &[(label, value)], 1);
    }
    let (last, applied) = member.log_position();
    let learner = u64::from(context.rules.is_learner());
    for (name, help, value) in [
        (
            "etcd_server_has_leader",
            "1 if the member knows a leader, 0 if not.",
            u64::from(context.rules.has_leader()),
        ),
        ("etcd_server_is_learner", "1 if the member is a learner, 0 if not.", learner),
        (
            "etcd_server_proposals_committed_total",
            "Index of the last entry in the raft log.",
            last.0,
        ),
        ("etcd_server_proposals_applied_total", "Index of the last applied entry.", applied.0),
        (
            "etcd_server_proposals_pending",
            "Entries in the raft log that are not applied yet.",
            last.0.saturating_sub(applied.0),
        ),
    ] {
        page.one(name, Type::Gauge, help, value);
    }
    let counts = &context.counts;
    for (name, help, value) in [
        (
            "etcd_server_read_indexes_failed_total",
            "Failed linearizable reads.",
            failed_reads(context),
        ),
        ("etcd_server_health_success", "Health checks passed.", read(&counts.health_successes)),
        ("etcd_server_health_failures", "Health checks failed.", read(&counts.health_failures)),
        (
            "etcd_server_learner_promote_successes",
            "Learners promoted through this member.",
            ended(context, "MemberPromote", Code::Ok),
        ),
    ] {
        page.one(name, Type::Counter, help, value);
    }
}

fn ended(context: &Context, method: &str, code: Code) -> u64 {
    context.call_metrics.named(method).map_or(0, |counts| counts.ended_with(code))
}

fn failed_reads(context: &Context) -> u64 {
    ["Range", "RangeStream"].iter().map(|method| ended(context, method, Code::Unavailable)).sum()
}

/// Size of the member's data, and the operations on it.
pub(super) async fn storage(page: &mut Page, context: &Context) {
    let member = &context.member;
    let (status, log) = (member.status(), member.log_stats());
    let size = member.size().await.unwrap_or(0);
    let counts = &context.counts;
    let done = member.operations();
    for (name, help, value) in [
        ("etcd_debugging_mvcc_keys_total", "Keys that exist.", member.core().key_count()),
        ("etcd_mvcc_db_total_size_in_bytes", "Size of the state in bytes.", size),
        ("etcd_mvcc_db_total_size_in_use_in_bytes", "Size of the state in use, in bytes.", size),
        ("etcd_debugging_mvcc_db_total_size_in_bytes", "Size of the state in bytes.", size),
        (
            "etcd_debugging_mvcc_current_revision",
            "Current revision of the state.",
            status.revision.0.unsigned_abs(),
        ),
        (
            "etcd_debugging_mvcc_compact_revision",
            "Revision of the last compaction.",
            status.compacted.0.unsigned_abs(),
        ),
        (
            "etcd_debugging_mvcc_watch_stream_total",
            "Open watch streams.",
            counts.watch_streams.read(),
        ),
        ("etcd_debugging_mvcc_watcher_total", "Watches.", counts.watchers.read()),
        ("etcd_disk_wal_write_bytes_total", "Bytes written to the raft log.", log.bytes),
        (
            "quorate_cluster_version",
            "Highest format version that all members support.",
            member.core().cluster_version().into(),
        ),
    ] {
        page.one(name, Type::Gauge, help, value);
    }
    let granted = ended(context, "LeaseGrant", Code::Ok);
    let revoked = ended(context, "LeaseRevoke", Code::Ok);
    for (name, help, value) in [
        ("etcd_mvcc_put_total", "Puts applied.", done.puts),
        ("etcd_mvcc_delete_total", "Deletes applied.", done.deletes),
        ("etcd_mvcc_range_total", "Ranges read.", done.ranges),
        ("etcd_mvcc_txn_total", "Transactions with several operations applied.", done.txns),
        ("etcd_debugging_mvcc_put_total", "Puts applied.", done.puts),
        ("etcd_debugging_mvcc_delete_total", "Deletes applied.", done.deletes),
        ("etcd_debugging_mvcc_range_total", "Ranges read.", done.ranges),
        (
            "etcd_debugging_mvcc_txn_total",
            "Transactions with several operations applied.",
            done.txns,
        ),
        ("etcd_debugging_mvcc_events_total", "Events sent.", read(&counts.events_sent)),
        ("etcd_debugging_lease_granted_total", "Leases granted through this member.", granted),
        ("etcd_debugging_lease_revoked_total", "Leases revoked through this member.", revoked),
        (
            "etcd_debugging_lease_renewed_total",
            "Leases renewed through this member.",
            read(&counts.leases_renewed),
        ),
    ] {
        page.one(name, Type::Counter, help, value);
    }
}

/// Results of the health checks.
pub(super) fn checks(page: &mut Page, context: &Context) {
    let made = || {
        let made = |counts: &&CheckCounts| read(&counts.passed) + read(&counts.failed) > 0;
        context.checks.iter().filter(made)
    };
    let name = "etcd_server_healthcheck";
    page.head(name, Type::Gauge, "1 if the last run of the health check succeeded, 0 if not.");
    for counts in made() {
        let labels = [("name", counts.check.name()), ("type", counts.path)];
        page.value(name, &labels, read(&counts.last));
    }
    let name = "etcd_server_healthchecks_total";
    page.head(name, Type::Counter, "Health checks run.");
    for counts in made() {
        for (status, count) in [("success", &counts.passed), ("error", &counts.failed)] {
            let labels = [("name", counts.check.name()), ("status", status), ("type", counts.path)];
            page.value(name, &labels, read(count));
        }
    }
}
