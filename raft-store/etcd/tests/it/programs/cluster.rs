//! Three server processes, as an operator sees them when the leader is lost, a member is removed,
//! or a disk is emptied or damaged.

use super::etcd::{everything_in, start};
use quorate_seams::{Random, SeededRandom};
use quorate_test_support::etcd::{Etcd, free_url};
use quorate_test_support::firewall::Firewall;
use quorate_test_support::until;
use serde_json::{Value, json};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

struct Cluster {
    root: tempfile::TempDir,
    peers: [String; 3],
}

impl Cluster {
    fn new() -> Self {
        Self { root: tempfile::tempdir().unwrap(), peers: [(); 3].map(|()| free_url()) }
    }

    fn dir(&self, at: usize) -> PathBuf {
        self.root.path().join(at.to_string())
    }

    fn start(&self, at: usize) -> Etcd {
        let dir = self.dir(at);
        std::fs::create_dir_all(&dir).unwrap();
        let members = self.peers.iter().enumerate().map(|(at, peer)| format!("m{at}={peer}"));
        let (name, log) = (format!("m{at}"), dir.join("log").display().to_string());
        let cluster = members.collect::<Vec<_>>().join(",");
        let flags = [
            ["--name", &name],
            ["--initial-cluster", &cluster],
            ["--log-outputs", &log],
            ["--heartbeat-interval", "50"],
            ["--election-timeout", "500"],
        ];
        start(&dir, &self.peers[at], flags.as_flattened())
    }

    fn start_all(&self) -> [Etcd; 3] {
        let servers = [0, 1, 2].map(|at| self.start(at));
        for server in &servers {
            until("the server is healthy", || is_healthy(server));
        }
        servers
    }

    fn log(&self, at: usize) -> String {
        std::fs::read_to_string(self.dir(at).join("log")).unwrap()
    }

    /// Waits until a server's log contains a text after this many bytes.
    fn tells(&self, at: usize, from: usize, text: &str) {
        until(text, || self.log(at)[from..].contains(text));
    }
}

/// The response of a server to a JSON request; `None` while it does not respond.
fn ask(server: &Etcd, path: &str, body: &Value) -> Option<Value> {
    server.post(path, body).ok().map(|(_, body)| body).filter(|body| !body.is_null())
}

fn is_healthy(server: &Etcd) -> bool {
    let read = json!({ "key": "aGVhbHRo" });
    ask(server, "/v3/kv/range", &read).is_some_and(|answer| answer.get("header").is_some())
}

/// The ids of a server and of its leader.
fn status(server: &Etcd) -> Option<(String, String)> {
    let status = ask(server, "/v3/maintenance/status", &json!({}))?;
    let text = |value: &Value| value.as_str().map(str::to_owned);
    Some((text(&status["header"]["member_id"])?, text(&status["leader"])?))
}

/// The index of the server that leads.
fn leader(servers: &[Etcd]) -> usize {
    let leads = |server: &Etcd| status(server).is_some_and(|(own, leader)| own == leader);
    until("one of them leads", || servers.iter().position(leads))
}

#[test]
fn a_lost_leader_is_in_the_logs_and_a_removed_member_ends() {
    let three = Cluster::new();
    let mut servers = three.start_all();
    let leader = leader(&servers);
    let [stays, goes] = [1, 2].map(|after| (leader + after) % 3);
    let before = three.log(stays).len();
    servers[leader].kill();
    three.tells(stays, before, "leader");
    servers[leader] = three.start(leader);

    let (id, _) = until("the member says who it is", || status(&servers[goes]));
    until("it is removed", || {
        let answer = ask(&servers[stays], "/v3/cluster/member/remove", &json!({ "ID": id }))?;
        let gone = answer["message"].as_str().is_some_and(|text| text.contains("not found"));
        (gone || answer.get("members").is_some()).then_some(())
    });
    three.tells(stays, before, "removed member");
    let ended = until("its process ends", || servers[goes].ended());
    assert!(ended.success(), "another start would not help: {ended}");
    assert!(three.log(goes).contains("permanently removed from the cluster"));
}

#[test]
fn a_leader_whose_peer_port_is_closed_gives_way() {
    let Some(firewall) = Firewall::in_own_network() else { return };
    let three = Cluster::new();
    let servers = three.start_all();
    let leader = leader(&servers);
    firewall.close(&three.peers[leader]);
    three.tells(leader, 0, "gives up leading, because too few voters can call it");
    let put = json!({ "key": "a2V5", "value": "dg==" });
    until("a write", || {
        ask(&servers[(leader + 1) % 3], "/v3/kv/put", &put)?.get("header").map(drop)
    });
}

#[test]
fn the_shortest_lease_is_one_and_a_half_election_timeouts() {
    let root = tempfile::tempdir().unwrap();
    let server = start(root.path(), &free_url(), &["--election-timeout", "2000"]);
    let grant = || Some(ask(&server, "/v3/lease/grant", &json!({ "TTL": 1 }))?.get("TTL")?.clone());
    assert_eq!(until("a lease", grant), "3");
}

#[test]
fn alarms_and_unreachable_members_are_logged() {
    let three = Cluster::new();
    let mut servers = three.start_all();
    let leader = leader(&servers);
    let [first, second] = [1, 2].map(|after| (leader + after) % 3);
    let before = three.log(leader).len();
    for (action, told) in [("ACTIVATE", "alarm NOSPACE raised"), ("DEACTIVATE", "disarmed")] {
        let alarm = json!({ "action": action, "memberID": "7", "alarm": "NOSPACE" });
        until(action, || ask(&servers[leader], "/v3/maintenance/alarm", &alarm));
        three.tells(leader, before, told);
    }
    servers[first].kill();
    three.tells(leader, before, "became inactive");
    servers[second].kill();
    three.tells(leader, before, "lost the quorum");
    three.tells(leader, before, "stepped down to follower");
    servers[second] = three.start(second);
    // The member that returns may also win the election.
    let (leader, follower) = until("the quorum is back, or another member leads", || {
        let told = three.log(leader).split_off(before);
        if told.contains("became active") && told.contains("the quorum is back") {
            return Some((leader, second));
        }
        let (own, leads) = status(&servers[second])?;
        (own == leads).then_some((second, leader))
    });
    until("the follower is healthy", || is_healthy(&servers[follower]));
    let before = three.log(follower).len();
    servers[leader].kill();
    three.tells(follower, before, "lost leader");
}

/// Flips a bit in each large table file below a directory.
fn flip(dir: &Path) {
    for path in everything_in(dir) {
        if path.extension().is_some_and(|extension| extension == "sst")
            && let Some(byte) = std::fs::read(&path).unwrap().get(100_000)
        {
            let file = std::fs::File::options().write(true).open(path).unwrap();
            file.write_all_at(&[byte ^ 1], 100_000).unwrap();
        }
    }
}

#[test]
fn a_corrupt_member_exits_is_reported_by_name_and_restarts() {
    let three = Cluster::new();
    let [_first, _second, mut third] = three.start_all();
    let random = SeededRandom::new(1);
    let value: String = (0..25_000).map(|_| format!("{:016x}", random.next_u64())).collect();
    let key = json!({ "key": "a2V5" });
    for (path, body) in [
        ("/v3/kv/put", json!({ "key": "a2V5", "value": value })),
        ("/v3/maintenance/defragment", json!({})),
    ] {
        until(path, || ask(&third, path, &body).filter(|it| it.get("message").is_none()));
    }
    flip(&three.dir(2));
    ask(&third, "/v3/kv/range", &key);
    assert!(!until("its process ends", || third.ended()).success());
    let log = three.log(2);
    let last = log.lines().find(|line| line.contains("m2 exits: member ")).expect(&log);
    assert!(last.contains("no longer takes part") && last.contains(".sst"), "{log}");

    let others = || three.log(0) + &three.log(1);
    until("it is missed", || others().contains("(m2) have failed for"));
    assert!(!others().contains("openraft"), "{}", others());

    let third = three.start(2);
    let found = until("it serves", || ask(&third, "/v3/kv/range", &key)?.get("kvs").cloned());
    assert!(found[0]["value"] == value);
}

#[test]
fn a_member_that_lost_its_data_exits_and_names_the_remedy() {
    let three = Cluster::new();
    let [_first, _second, third] = three.start_all();
    drop(third);
    std::fs::remove_dir_all(three.dir(2)).unwrap();
    let mut emptied = three.start(2);
    let ended = until("its process ends", || emptied.ended());
    assert!(!ended.success());
    assert!(three.log(2).contains("remove the member and add a new one"), "{}", three.log(2));
}
