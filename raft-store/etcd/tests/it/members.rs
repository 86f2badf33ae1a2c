//! Servers started from flags: added members join, and every member is known to all.

use crate::http::get;
use crate::support::TIMEOUT;
use quorate_etcd::config::{Command, Config};
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_etcd::{Etcd, InitialCluster, LaunchError};
use quorate_member::{Member, MemberOptions};
use quorate_seams::Seams;
use quorate_test_support::etcd::free_url;
use quorate_test_support::{eventually, soon};
use quorate_types::MemberId;
use std::path::Path;
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

/// A server started with flags, and its URLs.
struct Started {
    etcd: Etcd,
    client: String,
}

async fn start(root: &Path, name: &str, peer: &str, cluster: &str, more: &[&str]) -> Started {
    let started = start_without_leader(root, name, peer, cluster, more).await.unwrap();
    started.etcd.member().wait_ready(TIMEOUT).await.unwrap();
    started
}

async fn start_without_leader(
    root: &Path,
    name: &str,
    peer: &str,
    cluster: &str,
    more: &[&str],
) -> Result<Started, LaunchError> {
    let client = free_url();
    let dir = root.join(name).display().to_string();
    let flags = [
        ("--name", name),
        ("--data-dir", &dir),
        ("--listen-client-urls", &client),
        ("--advertise-client-urls", &client),
        ("--listen-peer-urls", peer),
        ("--initial-advertise-peer-urls", peer),
        ("--initial-cluster", cluster),
        ("--heartbeat-interval", "30"),
        ("--election-timeout", "150"),
    ];
    let flags = flags.iter().flat_map(|(name, value)| [*name, *value]).chain(more.iter().copied());
    let loaded = Config::load(flags.map(str::to_owned), std::iter::empty()).unwrap();
    let Command::Serve(config) = loaded else { panic!("{loaded:?}") };
    let etcd = Etcd::start(&config, Seams::system()).await?;
    Ok(Started { etcd, client })
}

type Cluster = pb::cluster_client::ClusterClient<Channel>;

impl Started {
    async fn cluster(&self) -> Cluster {
        let endpoint = Endpoint::from_shared(self.client.clone()).unwrap();
        Cluster::new(soon(endpoint.connect()).await.unwrap())
    }

    async fn members(&self) -> Vec<pb::Member> {
        let request = pb::MemberListRequest { linearizable: true };
        self.cluster().await.member_list(request).await.unwrap().into_inner().members
    }

    async fn names(&self) -> Vec<String> {
        let mut names: Vec<_> =
            self.members().await.into_iter().map(|member| member.name).collect();
        names.sort();
        names
    }

    async fn add(&self, peer: &str, is_learner: bool) -> Result<pb::Member, tonic::Status> {
        let request = pb::MemberAddRequest { peer_ur_ls: vec![peer.to_owned()], is_learner };
        let added = self.cluster().await.member_add(request).await?;
        Ok(added.into_inner().member.unwrap())
    }
}

const EXISTING: [&str; 2] = ["--initial-cluster-state", "existing"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_added_join_and_are_known_by_name_on_all() {
    let root = tempfile::tempdir().unwrap();
    let (at_a, at_b) = (free_url(), free_url());
    let a = start(root.path(), "a", &at_a, &format!("a={at_a}"), &[]).await;
    eventually("the first member's name", async || a.names().await == ["a"]).await;
    let added = a.add(&at_b, false).await.unwrap();
    assert!(!added.is_learner && added.name.is_empty());
    assert_eq!(added.peer_ur_ls, std::slice::from_ref(&at_b));
    // The added member has not started yet, so no other one can be added now.
    let refused = a.add(&free_url(), false).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unknown, "{refused}");
    assert!(refused.message().contains("not enough started members"), "{refused}");
    let taken = a.add(&at_b, true).await.unwrap_err();
    assert_eq!(taken.message(), "etcdserver: Peer URLs already exists");

    let both = format!("a={at_a},b={at_b}");
    let b = start(root.path(), "b", &at_b, &both, &EXISTING).await;
    assert_eq!(b.etcd.member().id().0, added.id, "the cluster says who it is");
    // Until it has a vote, it refuses the same requests as a learner.
    eventually("its vote", async || b.etcd.member().voters().len() == 2).await;
    for member in [&a, &b] {
        eventually("both names", async || member.names().await == ["a", "b"]).await;
    }
    let known = a.members().await.into_iter().find(|member| member.name == "b").unwrap();
    assert_eq!((known.client_ur_ls, known.is_learner), (vec![b.client.clone()], false));
    b.etcd.stop().await.unwrap();
    a.etcd.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_is_promoted_moved_and_removed_over_the_wire() {
    let root = tempfile::tempdir().unwrap();
    let (at_a, at_b) = (free_url(), free_url());
    let a = start(root.path(), "a", &at_a, &format!("a={at_a}"), &[]).await;
    eventually("the first member's name", async || a.names().await == ["a"]).await;
    let id = a.add(&at_b, true).await.unwrap().id;
    let second = a.add(&free_url(), true).await.unwrap_err();
    assert_eq!(second.message(), "etcdserver: too many learner members in cluster");
    let b = start(root.path(), "b", &at_b, &format!("a={at_a},b={at_b}"), &EXISTING).await;
    assert!(a.members().await.iter().any(|member| member.id == id && member.is_learner));
    let wait = "etcdserver: can only promote a learner member which is in sync with leader";
    let promote = async || a.cluster().await.member_promote(pb::MemberPromoteRequest { id }).await;
    let promoted = async || promote().await.inspect_err(|early| assert_eq!(early.message(), wait));
    eventually("the learner's vote", promoted).await;
    let again = promote().await;
    assert_eq!(again.unwrap_err().message(), "etcdserver: can only promote a learner member");

    let elsewhere = vec![at_b, free_url()];
    let update = pb::MemberUpdateRequest { id, peer_ur_ls: elsewhere.clone() };
    a.cluster().await.member_update(update).await.unwrap();
    let moved = a.members().await.into_iter().find(|member| member.id == id).unwrap();
    assert_eq!(moved.peer_ur_ls.len(), 2, "{moved:?}");
    let bad = pb::MemberUpdateRequest { id, peer_ur_ls: vec!["nowhere".to_owned()] };
    let bad = a.cluster().await.member_update(bad).await.unwrap_err();
    assert_eq!(bad.code(), Code::InvalidArgument);

    let removed = a.cluster().await.member_remove(pb::MemberRemoveRequest { id }).await.unwrap();
    assert_eq!(removed.into_inner().members.len(), 1);
    let unknown = a.cluster().await.member_remove(pb::MemberRemoveRequest { id }).await;
    assert_eq!(unknown.unwrap_err().message(), "etcdserver: member not found");
    drop(b);
    a.etcd.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_etcds_directory_is_not_taken_for_an_empty_one() {
    let root = tempfile::tempdir().unwrap();
    let (dir, at) = (root.path().join("a"), free_url());
    std::fs::create_dir_all(dir.join("member/snap")).unwrap();
    let refused = start_without_leader(root.path(), "a", &at, &format!("a={at}"), &[]).await;
    let refused = refused.err().unwrap().to_string();
    assert!(refused.contains("quorate-etcdutl"), "{refused}");
    assert_eq!(std::fs::read_dir(dir).unwrap().count(), 1, "nothing was made");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_ignores_the_initial_cluster_flags() {
    let root = tempfile::tempdir().unwrap();
    let at = free_url();
    let a = start(root.path(), "a", &at, &format!("a={at}"), &[]).await;
    let (id, cluster) = (a.etcd.member().id(), a.etcd.member().cluster());
    a.etcd.stop().await.unwrap();
    let corrupt = ["--initial-cluster-token", "other", "--experimental-initial-corrupt-check"];
    let a = start(root.path(), "a", &at, &format!("a={at}"), &corrupt).await;
    assert_eq!((a.etcd.member().id(), a.etcd.member().cluster()), (id, cluster));
    a.etcd.stop().await.unwrap();
}

#[cfg(feature = "programs")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_restored_from_another_backup_gets_the_corrupt_alarm() {
    let root = tempfile::tempdir().unwrap();
    let places = ["a", "b", "c"].map(|name| (name, free_url()));
    let cluster = places.each_ref().map(|(name, at)| format!("{name}={at}")).join(",");
    let mut servers = Vec::new();
    for ((name, at), value) in places.iter().zip(*b"vvw") {
        // One put of `k` at revision 2.
        let revision = b"\0\0\0\0\0\0\0\x02_\0\0\0\0\0\0\0\0";
        let put = [&b"\x0a\x01k\x10\x02\x18\x02\x20\x01\x2a\x01"[..], &[value]].concat();
        let index = 4_u64.to_be_bytes();
        let file = crate::snapshot::crafted(
            root.path(),
            &[("key", revision, &put), ("meta", b"consistent_index", &index)],
        );
        let mut restore = std::process::Command::new(env!("CARGO_BIN_EXE_quorate-etcdutl"));
        restore.args(["snapshot", "restore"]).arg(file).args(["--skip-hash-check", "--name", name]);
        restore.args(["--initial-cluster", &cluster, "--initial-advertise-peer-urls", at]);
        let restored = restore.arg("--data-dir").arg(root.path().join(name)).output().unwrap();
        assert!(restored.status.success(), "{restored:?}");
        let flags = ["--corrupt-check-time=200ms"];
        servers.push(start_without_leader(root.path(), name, at, &cluster, &flags).await.unwrap());
    }
    let alarm = quorate_member::Alarm {
        member: servers[2].etcd.member().id(),
        kind: quorate_member::AlarmKind::Corrupt,
    };
    for server in &servers {
        eventually("the alarm", async || server.etcd.member().raised_alarms().contains(&alarm))
            .await;
    }
    for server in servers {
        server.etcd.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_waits_for_the_others_answers_health_checks() {
    let root = tempfile::tempdir().unwrap();
    let (at, metrics) = (free_url(), free_url());
    let cluster = format!("a={at},b={}", free_url());
    let flags = ["--listen-metrics-urls", &metrics];
    let waits = start_without_leader(root.path(), "a", &at, &cluster, &flags).await.unwrap();
    let addr = metrics.strip_prefix("http://").unwrap().parse().unwrap();
    assert_eq!(get(addr, "/livez").await.body, "ok\n");
    let health = get(addr, "/health").await;
    assert!(health.status == 503 && health.body.contains("RAFT NO LEADER"), "{health:?}");
    assert!(get(addr, "/metrics").await.body.contains("\netcd_server_has_leader 0\n"));
    waits.etcd.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn servers_that_were_stopped_before_they_met_form_their_cluster() {
    let root = tempfile::tempdir().unwrap();
    let places = ["a", "b", "c"].map(|name| (name, free_url()));
    let cluster = places.each_ref().map(|(name, at)| format!("{name}={at}")).join(",");
    for (name, at) in &places {
        let alone = start_without_leader(root.path(), name, at, &cluster, &[]).await.unwrap();
        alone.etcd.stop().await.unwrap();
    }
    let mut servers = Vec::new();
    for (name, at) in &places {
        servers.push(start_without_leader(root.path(), name, at, &cluster, &[]).await.unwrap());
    }
    for server in &servers {
        server.etcd.member().wait_ready(TIMEOUT).await.unwrap();
        eventually("all vote", async || server.etcd.member().voters().len() == 3).await;
    }
    for server in servers {
        server.etcd.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_was_killed_before_it_formed_its_cluster_forms_it() {
    let root = tempfile::tempdir().unwrap();
    let at = free_url();
    let named = format!("a={at}");
    let InitialCluster { cluster, members } =
        InitialCluster::parse(&named, "etcd-cluster").unwrap();
    let (id, listen) = (members[0].id, at.strip_prefix("http://").unwrap().parse().unwrap());
    // It waits for a peer that never starts, so its log is still empty when it is killed.
    let peers = [(id, at.clone()), (MemberId(1), free_url())].into();
    let options = MemberOptions::new(cluster, id, root.path().join("a"), listen).peers(peers);
    Member::start(options, Seams::system()).await.unwrap().kill().await;

    let a = start(root.path(), "a", &at, &named, &[]).await;
    assert_eq!((a.etcd.member().cluster(), a.etcd.member().id()), (cluster, id));
    a.etcd.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_remaining_member_leads_at_once() {
    let root = tempfile::tempdir().unwrap();
    let (at_a, at_b) = (free_url(), free_url());
    let both = format!("a={at_a},b={at_b}");
    let (a, b) = tokio::join!(
        start(root.path(), "a", &at_a, &both, &[]),
        start(root.path(), "b", &at_b, &both, &[]),
    );
    b.etcd.stop().await.unwrap();
    a.etcd.stop().await.unwrap();
    // The timeout is longer than `start` waits for a leader.
    let alone = ["--force-new-cluster", "--election-timeout", "50000"];
    let a = start(root.path(), "a", &at_a, &both, &alone).await;
    a.etcd.stop().await.unwrap();
}
