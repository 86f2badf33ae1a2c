//! Generates `COMPATIBILITY.md`: what is supported RPC by RPC, and the test for each. Run with
//! `UPDATE=1` to update the file; otherwise the test checks that it is up to date.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

/// A method, its tests, and its differences from etcd.
struct Row(&'static str, &'static [&'static str], &'static str);

const DIFFERENTIAL: &str = "differential::responses_match_upstream_etcd";
const ETCDCTL: &str = "clients::etcdctl_works";

const JOIN: &str = "members::members_are_added_join_and_are_known_by_name_on_all";
const LEARNER: &str = "members::a_learner_is_promoted_moved_and_removed_over_the_wire";

const AUTH_SWITCH: &str = "auth::service::root_enables_and_disables_authentication";
const REAL_AUTH: &str = "auth::differential::auth_responses_match_upstream_etcd";
const AUTH_ETCDCTL: &str = "auth::etcdctl::etcdctl_manages_users_and_roles";

const ROWS: &[Row] = &[
    Row("KV/Range", &[DIFFERENTIAL, "failures::key_errors_match_etcd"], ""),
    Row(
        "KV/RangeStream",
        &[
            "range_stream::chunks_together_are_the_range",
            "auth::recipes::range_streams_locks_and_elections_use_the_callers_permissions",
        ],
        "from etcd 3.7; like there, the JSON gateway does not offer it",
    ),
    Row("KV/Put", &[DIFFERENTIAL, "failures::size_errors_match_etcd"], ""),
    Row("KV/DeleteRange", &[DIFFERENTIAL], ""),
    Row(
        "KV/Txn",
        &[DIFFERENTIAL, "failures::txn_errors_match_etcd"],
        "at most 32 levels of nested transactions",
    ),
    Row(
        "KV/Compact",
        &[DIFFERENTIAL, "failures::revision_errors_match_etcd"],
        "`physical` has no effect: compaction is a watermark",
    ),
    Row(
        "Watch/Watch",
        &[
            DIFFERENTIAL,
            "watch::watch_ids_start_at_zero_per_stream_and_refusals_have_a_reason",
            "watch::a_revision_is_fragmented_only_on_request",
            "leader::require_leader_fails_calls_and_ends_streams_without_a_leader",
        ],
        "a progress request that comes too early is answered later, not dropped",
    ),
    Row(
        "Lease/LeaseGrant",
        &[DIFFERENTIAL, "lease::short_ttls_are_raised_and_keys_are_listed_on_request"],
        "",
    ),
    Row("Lease/LeaseRevoke", &[DIFFERENTIAL], ""),
    Row("Lease/LeaseKeepAlive", &["lease::a_missing_lease_has_no_time_to_live", DIFFERENTIAL], ""),
    Row("Lease/LeaseTimeToLive", &[DIFFERENTIAL], ""),
    Row("Lease/LeaseLeases", &[DIFFERENTIAL], "sorted by id, not by expiry"),
    Row(
        "Cluster/MemberAdd",
        &[JOIN],
        "a new voter gets its vote once it has caught up, so that it cannot cost the quorum",
    ),
    Row("Cluster/MemberRemove", &[LEARNER], ""),
    Row("Cluster/MemberUpdate", &[LEARNER], ""),
    Row("Cluster/MemberList", &[ETCDCTL, JOIN], ""),
    Row("Cluster/MemberPromote", &[LEARNER], ""),
    Row(
        "Maintenance/Alarm",
        &["health::an_alarm_fails_the_health_check_unless_excluded", ETCDCTL],
        "",
    ),
    Row("Maintenance/Status", &["health::all_endpoints_report_the_same_version", ETCDCTL], ""),
    Row("Maintenance/Defragment", &[ETCDCTL], ""),
    Row(
        "Maintenance/Hash",
        &["maintenance::the_hash_covers_keys_and_leases"],
        "a hash of keys, their history and leases, not of database bytes",
    ),
    Row("Maintenance/HashKV", &[DIFFERENTIAL], ""),
    Row("Maintenance/MoveLeader", &["leader::leadership_has_moved_once_the_call_returns"], ""),
    Row("Auth/AuthEnable", &[AUTH_SWITCH, REAL_AUTH], ""),
    Row("Auth/AuthDisable", &[AUTH_SWITCH, REAL_AUTH], ""),
    Row("Auth/AuthStatus", &[AUTH_SWITCH], ""),
    Row(
        "Auth/Authenticate",
        &[REAL_AUTH, "auth::tokens::a_token_is_valid_on_all_members_at_once"],
        "",
    ),
    Row("Auth/UserAdd", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/UserGet", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/UserList", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/UserDelete", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/UserChangePassword", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/UserGrantRole", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/UserRevokeRole", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/RoleAdd", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/RoleGet", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/RoleList", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/RoleDelete", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/RoleGrantPermission", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Auth/RoleRevokePermission", &[REAL_AUTH, AUTH_ETCDCTL], ""),
    Row("Maintenance/Snapshot", &["snapshot::export::etcd_restores_an_exported_snapshot"], ""),
    Row("Lock/Lock", &["lock::unlocking_passes_the_lock_to_the_next_waiter"], ""),
    Row("Lock/Unlock", &["lock::unlocking_passes_the_lock_to_the_next_waiter"], ""),
    Row("Election/Campaign", &["election::leaders_follow_each_other_and_observers_see_them"], ""),
    Row("Election/Proclaim", &["election::leaders_follow_each_other_and_observers_see_them"], ""),
    Row("Election/Leader", &["election::leaders_follow_each_other_and_observers_see_them"], ""),
    Row("Election/Observe", &["election::leaders_follow_each_other_and_observers_see_them"], ""),
    Row("Election/Resign", &["election::leaders_follow_each_other_and_observers_see_them"], ""),
    Row("Health/Check", &["health::services_are_known_by_their_names"], ""),
    Row("Health/Watch", &["health::services_are_known_by_their_names"], ""),
];

/// The same for plain HTTP paths.
const PATHS: &[Row] = &[
    Row("/health", &["health::health_endpoints_respond_like_etcd"], ""),
    Row("/livez, /readyz and their checks", &["health::health_endpoints_respond_like_etcd"], ""),
    Row("/version", &["health::all_endpoints_report_the_same_version"], ""),
    Row("/metrics", &["metrics::operations_and_calls_are_counted"], "see below"),
    Row(
        "/v3/…, /v3beta/…",
        &[
            "gateway::errors_have_etcds_messages_codes_and_statuses",
            "differential::gateway::json_responses_match_upstream_etcd",
        ],
        "no websockets",
    ),
    Row("gRPC reflection", &["reflection::services_are_listed"], "not in etcd"),
];

/// Metrics of etcd that do not exist here, with the reasons.
const MISSING: &[(&str, &str)] = &[
    ("etcd_debugging_disk_backend_commit_*", "steps of bbolt's commits"),
    (
        "etcd_debugging_mvcc_db_compaction_*, etcd_debugging_mvcc_index_compaction_*",
        "steps of bbolt's compaction",
    ),
    (
        "etcd_debugging_mvcc_pending_events_total, etcd_debugging_mvcc_slow_watcher_total",
        "watchers have no queues here, only cursors",
    ),
    ("etcd_debugging_snap_*, etcd_snap_*", "writes involve no snapshot files"),
    ("etcd_debugging_store_*", "etcd's v2 store"),
    ("etcd_grpc_proxy_*", "there is no proxy"),
    ("etcd_network_peer_received_failures_total", "not measured"),
    ("etcd_server_go_version", "not written in Go"),
    ("etcd_server_heartbeat_send_failures_total, etcd_server_slow_*", "not measured"),
];

/// Every method of the .proto files as `Service/Method`, in their order.
fn methods() -> Vec<String> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("proto");
    let mut files: Vec<_> =
        std::fs::read_dir(dir).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    let mut methods = Vec::new();
    for file in files {
        let mut service = String::new();
        for line in std::fs::read_to_string(file).unwrap().lines() {
            let mut words = line.split([' ', '(']).filter(|word| !word.is_empty());
            match (words.next(), words.next()) {
                (Some("service"), Some(name)) => name.clone_into(&mut service),
                (Some("rpc"), Some(name)) => methods.push(format!("{service}/{name}")),
                _ => {}
            }
        }
    }
    methods
}

/// The names of all tests of this program.
fn tests() -> Vec<String> {
    let mut tests = Vec::new();
    gather(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it"), "", &mut tests);
    tests
}

fn gather(dir: &Path, within: &str, tests: &mut Vec<String>) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        let module = if name == "mod" { within.to_owned() } else { format!("{within}{name}::") };
        if path.is_dir() {
            gather(&path, &module, tests);
            continue;
        }
        if path.extension().is_none_or(|kind| kind != "rs") {
            continue;
        }
        let mut is_test = false;
        for line in std::fs::read_to_string(path).unwrap().lines() {
            let name = line.strip_prefix("async fn ").or_else(|| line.strip_prefix("fn "));
            if let Some(name) = name.filter(|_| is_test) {
                tests.push(format!("{module}{}", name.split('(').next().unwrap()));
            }
            is_test = line.starts_with("#[tokio::test") || line.starts_with("#[test]");
        }
    }
}

fn table(text: &mut String, what: &str, rows: &[(String, String, &str)]) {
    writeln!(text, "| {what} | tested by | differs from etcd |\n|---|---|---|").unwrap();
    for (name, tests, note) in rows {
        writeln!(text, "| {name} | {tests} | {note} |").unwrap();
    }
    text.push('\n');
}

fn named(tests: &[&str]) -> String {
    tests.iter().map(|test| format!("`{test}`")).collect::<Vec<_>>().join(", ")
}

fn page() -> String {
    let known: BTreeMap<_, _> = ROWS.iter().map(|row| (row.0, row)).collect();
    let mut text = String::from(
        "# Compatibility with etcd\n\n\
         What `quorate-etcd` serves, and how it differs from etcd. A test in `raft-store/etcd` \
         generates this page; run it with `UPDATE=1` to update it. The tests named here are in \
         `raft-store/etcd/tests/it`.\n\n## Calls\n\n",
    );
    let methods = methods();
    let row = |method: &String| match known.get(method.as_str()) {
        Some(row) => (method.clone(), named(row.1), row.2),
        None => (method.clone(), "–".to_owned(), "no test of this page"),
    };
    table(&mut text, "method", &methods.iter().map(row).collect::<Vec<_>>());
    text.push_str("## Over HTTP\n\n");
    let row = |row: &Row| (row.0.to_owned(), named(row.1), row.2);
    table(&mut text, "path", &PATHS.iter().map(row).collect::<Vec<_>>());
    flags(&mut text);
    suite(&mut text);
    text.push_str("## Missing metrics\n\n| name | why |\n|---|---|\n");
    for (name, why) in MISSING {
        writeln!(text, "| `{name}` | {why} |").unwrap();
    }
    text
}

/// The effect of each flag, from the server's own table.
fn flags(text: &mut String) {
    text.push_str(
        "## Flags\n\nThese are the flags of etcd 3.4 to 3.6. Each can also be set by an environment \
         variable `ETCD_…` or in the configuration file. Unknown flags are errors. A flag \
         that is *refused* ends the start unless it has its default. One *without effect* causes a warning with the reason. [The \
         operator's guide](docs/operations/quorate-etcd.md#flags) lists the feature gates, and \
         [Certificates](docs/operations/certificates.md#revocation-lists) how revocation lists \
         differ.\n\n\
         | flag | default | differs from etcd |\n|---|---|---|\n",
    );
    for flag in quorate_etcd::config::flags() {
        let default = if flag.default.is_empty() { "" } else { &format!("`{}`", flag.default) };
        writeln!(text, "| `--{}` | {default} | {} |", flag.name, flag.departs).unwrap();
    }
    text.push('\n');
}

/// Tests of etcd's own end-to-end suite that do not pass, with the reasons.
const NOT_PASSED: &[(&str, &str)] = &[
    (
        "TestEtcdPeerCNAuth, TestEtcdPeerNameAuth",
        "a new cluster forms only once all its initial members have joined, and here the others \
         reject the third",
    ),
    (
        "TestEtcdCorruptHash",
        "it corrupts `member/snap/db` with bbolt while the member is down; here, the state is not \
         kept in bbolt",
    ),
];

fn suite(text: &mut String) {
    text.push_str(
        "## etcd's own tests\n\n`raft-store/etcd/tests/e2e/run` runs etcd 3.4.23's end-to-end tests \
         of the v3 API with the stock `etcdctl`. These fail:\n\n| test | why |\n|---|---|\n",
    );
    for (name, why) in NOT_PASSED {
        writeln!(text, "| `{name}` | {why} |").unwrap();
    }
    text.push('\n');
}

#[test]
fn the_page_is_fresh_and_names_tests_that_exist() {
    let (methods, tests) = (methods(), tests());
    for Row(name, ..) in ROWS {
        assert!(methods.iter().any(|method| method == name), "{name} is no method");
    }
    for test in ROWS.iter().chain(PATHS).flat_map(|row| row.1) {
        assert!(tests.iter().any(|known| known == test), "{test} is no test");
    }
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../COMPATIBILITY.md");
    let page = page();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&file, &page).unwrap();
    }
    let written = std::fs::read_to_string(&file).unwrap_or_default();
    assert!(written == page, "COMPATIBILITY.md is out of date: run this test with UPDATE=1");
}
