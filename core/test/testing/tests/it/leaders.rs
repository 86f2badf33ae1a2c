//! Reflectors of kube-rs while leadership moves from member to member.

use futures::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, Patch, PatchParams};
use kube::runtime::watcher::{self, Event, watcher};
use kube::{Client, Config};
use quorate_member::{Member, MemberOptions, Timing};
use quorate_resources::{Object, Objects};
use quorate_seams::{Seams, SharedClock, SystemClock, Task, spawn, timeout, unused_loopback};
use quorate_store::Store;
use quorate_testing::Server;
use quorate_types::{ClusterId, MemberId, ObjectKey};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const MAP: &str = "round";

/// Number of leader changes. The promise is tested with `QUORATE_LEADER_CHANGES=1000`.
fn wanted() -> u32 {
    let asked = std::env::var("QUORATE_LEADER_CHANGES").ok();
    asked.and_then(|text| text.parse().ok()).unwrap_or(30)
}

/// What a reflector has seen.
#[derive(Clone, Debug, Default)]
struct Seen {
    lists: u32,
    round: u32,
    /// Rounds that arrived out of order.
    astray: u32,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reflectors_survive_leader_changes_without_a_relist() {
    let (dir, clock) = (tempfile::tempdir().unwrap(), SystemClock::shared());
    let members = members(dir.path()).await;
    let mut servers = Vec::new();
    for member in &members {
        servers.push(serve(member).await);
    }
    let clients: Vec<Client> = servers.iter().map(client).collect();
    let reflectors: Vec<_> = clients.iter().cloned().map(reflect).collect();
    let (mut changes, mut last) = (0, leader(&members, &clock, None).await);
    while changes < wanted() {
        let next = MemberId(last.0 % 3 + 1);
        members[index(last)].transfer_leadership(next).await;
        let now = leader(&members, &clock, Some(next)).await;
        changes += u32::from(now != last);
        last = now;
        write(&clients[index(next)], &clock, changes).await;
        for (_, seen) in &reflectors {
            let mut seen = seen.clone();
            let there = seen.wait_for(|seen| seen.round >= changes);
            timeout(&*clock, WAIT_TIMEOUT, there)
                .await
                .expect("every reflector sees the write")
                .unwrap();
        }
    }
    for (_, seen) in &reflectors {
        let seen = seen.borrow().clone();
        assert_eq!((seen.lists, seen.round, seen.astray), (1, changes, 0), "{seen:?}");
    }
    println!("{changes} leader changes, {} reflectors, one list each", reflectors.len());
    drop(reflectors);
    for server in servers {
        server.stop().await;
    }
    for member in members {
        member.shutdown().await.unwrap();
    }
}

fn index(id: MemberId) -> usize {
    usize::try_from(id.0 - 1).unwrap()
}

async fn members(root: &Path) -> Vec<Member> {
    let addresses = unused_loopback(3).unwrap();
    let ids = || (1..).map(MemberId);
    let peers: BTreeMap<_, _> = ids().zip(addresses.iter().map(ToString::to_string)).collect();
    let mut members = Vec::new();
    for (id, address) in ids().zip(&addresses) {
        let dir = root.join(id.to_string());
        let options = MemberOptions::new(ClusterId(7), id, dir, *address);
        let options = options.peers(peers.clone()).timing(Timing::fast());
        members.push(Member::start(options, Seams::system()).await.unwrap());
    }
    for member in &members {
        member.wait_ready(WAIT_TIMEOUT).await.unwrap();
    }
    members
}

/// An API server over this member's store.
async fn serve(member: &Member) -> Server {
    let registry = Arc::new(quorate_kinds::registry());
    let objects = Objects::new(member.store(), registry, Seams::system());
    let space = Object::new::<quorate_kinds::Namespace>(ObjectKey::cluster("default"));
    if let Err(error) = objects.create(space).await {
        assert!(error.is_already_exists(), "{error}");
    }
    Server::start(quorate_server::Api::new(objects), "127.0.0.1:0").await.unwrap()
}

fn client(server: &Server) -> Client {
    let url = format!("http://{}", server.address()).parse().unwrap();
    Client::try_from(Config::new(url)).unwrap()
}

/// Watches the map, and counts how often the watcher had to list it.
fn reflect(client: Client) -> (Task<()>, watch::Receiver<Seen>) {
    let (tell, seen) = watch::channel(Seen::default());
    let task = spawn(async move {
        let maps = Api::<ConfigMap>::default_namespaced(client);
        let mut events = std::pin::pin!(watcher(maps, watcher::Config::default()));
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => tell.send_modify(|seen| seen.lists += 1),
                Ok(Event::Apply(map) | Event::InitApply(map)) => {
                    let data = map.data.unwrap_or_default();
                    let round = data.get("round").and_then(|text| text.parse().ok()).unwrap_or(0);
                    tell.send_modify(|seen| {
                        seen.astray += u32::from(round < seen.round);
                        seen.round = round;
                    });
                }
                Ok(Event::Delete(_) | Event::InitDone) => {}
                Err(error) => println!("a reflector goes on after: {error}"),
            }
        }
    });
    (task, seen)
}

/// Waits until all members follow the same leader, the wanted one unless another was elected meanwhile.
async fn leader(members: &[Member], clock: &SharedClock, wanted: Option<MemberId>) -> MemberId {
    let agreed = || {
        let leaders: Vec<_> = members.iter().map(|member| member.status().leader).collect();
        leaders[0].filter(|first| leaders.iter().all(|leader| *leader == Some(*first)))
    };
    let start = clock.now();
    loop {
        let settled = agreed();
        let patient = wanted.is_some() && clock.now() - start < Duration::from_secs(1);
        match settled {
            Some(leader) if wanted == Some(leader) || !patient => return leader,
            _ => clock.sleep(Duration::from_millis(2)).await,
        }
        assert!(clock.now() - start < WAIT_TIMEOUT, "nobody leads");
    }
}

/// Repeats the write until it succeeds. It is idempotent.
async fn write(client: &Client, clock: &SharedClock, round: u32) {
    let maps = Api::<ConfigMap>::default_namespaced(client.clone());
    let map = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": MAP },
        "data": { "round": round.to_string() },
    });
    let start = clock.now();
    let apply = PatchParams::apply("test").force();
    while let Err(error) = maps.patch(MAP, &apply, &Patch::Apply(map.clone())).await {
        assert!(clock.now() - start < WAIT_TIMEOUT, "{error}");
        clock.sleep(Duration::from_millis(5)).await;
    }
}
