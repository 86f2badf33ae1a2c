//! A store that was filled on purpose: pods keep running, and it can recover.

use crate::fake::FakeExecutor;
use crate::{LIMIT, MIB, eventually, says};
use quorate::kinds::{ConfigMap, Event, Lease, Pod};
use quorate::reconcile::Snapshot;
use quorate::resources::{DeleteOptions, Error, Typed};
use quorate::types::{ObjectKey, Selector};
use quorate::{Cluster, NodeTiming};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const QUOTA: u64 = 24 * MIB;
const PODS: &str = r#"
apiVersion: v1
kind: Pod
metadata: { name: one, namespace: default }
spec: { runtimeClassName: fake, containers: [{ name: main, image: any }] }
---
apiVersion: v1
kind: Pod
metadata: { name: two, namespace: default }
spec: { runtimeClassName: fake, containers: [{ name: main, image: any }] }
"#;

/// The machines on which the nodes run. They survive a restart of the cluster.
#[derive(Clone, Default)]
struct Machines(Arc<Mutex<BTreeMap<String, Arc<FakeExecutor>>>>);

impl Machines {
    async fn start(&self, dir: &Path) -> Cluster {
        let machines = self.clone();
        // Short, because the test waits for renewals; the lease stays long, so that a busy machine loses no node.
        let heartbeat = Duration::from_millis(200);
        let timing = NodeTiming { heartbeat, ..NodeTiming::default() };
        let builder = Cluster::builder()
            .data_dir(dir)
            .agents(2)
            .nodes(|nodes| nodes.timing(timing))
            .store(|store| store.quota(QUOTA));
        let builder = builder.executor(move |node| {
            let mut machines = machines.0.lock().unwrap();
            Ok(machines.entry(node.name.clone()).or_insert_with(FakeExecutor::new).clone())
        });
        let cluster = builder.start().await.unwrap();
        cluster.ready(LIMIT).await.unwrap();
        cluster
    }

    fn starts(&self) -> u32 {
        let machines = self.0.lock().unwrap();
        machines.values().map(|machine| machine.state().starts.values().sum::<u32>()).sum()
    }
}

fn large(number: usize) -> ConfigMap {
    let noise = crate::noise(500_000);
    let text = noise.iter().map(|byte| char::from(b' ' + byte % 64)).collect();
    let mut map = ConfigMap::default();
    map.metadata.name = Some(format!("large-{number:03}"));
    map.data = Some(BTreeMap::from([("text".to_owned(), text)]));
    map
}

/// Creates objects, starting with this number, until the store is full. Returns how many there are.
async fn fill(cluster: &Cluster, from: usize) -> usize {
    let maps = cluster.handle().api::<ConfigMap>(Some("default"));
    for number in from..200 {
        if let Err(error) = maps.create(&large(number)).await {
            let full = matches!(error, Error::Store(quorate::store::Error::NoSpace));
            assert!(full && number > 5, "after {number}: {error}");
            return number;
        }
    }
    panic!("100 MB fit a quota of {QUOTA} bytes")
}

async fn renewals(cluster: &Cluster) -> Vec<Option<quorate_kinds::MicroTime>> {
    let leases = cluster.handle().api::<Lease>(Some("kube-node-lease"));
    let leases = leases.list(&Selector::everything()).await.unwrap().1;
    assert_eq!(leases.len(), 2);
    let renewed = |lease: &Typed<Lease>| lease.spec.clone()?.renew_time;
    leases.iter().map(renewed).collect()
}

/// The uids of both pods, once they run.
async fn pods_run(cluster: &Cluster) -> [String; 2] {
    let uid = |snapshot: &Snapshot, name| {
        let pod = snapshot.get::<Pod>(&ObjectKey::namespaced("default", name))?;
        let runs = pod.status.as_ref()?.phase.as_deref() == Some("Running");
        pod.metadata().uid.as_ref().filter(|_| runs).map(ToString::to_string)
    };
    let both = cluster.until(LIMIT, |all| Some([uid(all, "one")?, uid(all, "two")?]));
    both.await.expect("both pods run")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_store_keeps_pods_and_leases_starts_again_and_recovers() {
    let (_alone, dir) = crate::alone();
    let machines = Machines::default();
    let cluster = machines.start(dir.path()).await;
    cluster.load("pods.yaml", PODS).await.unwrap();
    let pods = pods_run(&cluster).await;
    let filled = fill(&cluster, 0).await;
    println!("{filled} objects of half a megabyte fill {} MiB", QUOTA / MIB);

    // The full store is reported, and the nodes keep their leases.
    let sizes = cluster.maintenance().sizes().await.unwrap();
    assert!(sizes.iter().all(|size| size.full && size.quota == QUOTA), "{sizes:?}");
    assert_eq!(cluster.maintenance().alarms().await.len(), 1);
    says(cluster.maintenance().metrics().await.unwrap(), "quorate_full{member=\"1\"} 1");
    let is_full = |event: &Typed<Event>| event.reason.as_deref() == Some("StoreFull");
    let reported = |snapshot: &Snapshot| snapshot.list_in::<Event>("default").find(is_full);
    let event =
        cluster.until(LIMIT, reported).await.expect("an event tells that the store is full");
    assert!(event.message.as_ref().unwrap().contains("quota"), "{event:?}");
    let on_nodes = |snapshot: &Snapshot| {
        let full = snapshot.list_in::<Event>("default").filter(is_full);
        let of_nodes = full.filter(|event| event.involved_object.kind.as_deref() == Some("Node"));
        (of_nodes.count() == 2).then_some(())
    };
    cluster.until(LIMIT, on_nodes).await.expect("both nodes say so");
    let before = renewals(&cluster).await;
    eventually("every lease is renewed", async || {
        renewals(&cluster).await.iter().zip(&before).all(|(now, before)| now > before)
    })
    .await;

    // An API server that starts now writes for pods where it is.
    #[cfg(feature = "server")]
    drop(cluster.serve_pods().await.unwrap());

    // A restart with a full store keeps the pods.
    cluster.shutdown().await.unwrap();
    let cluster = machines.start(dir.path()).await;
    assert_eq!(pods_run(&cluster).await, pods);
    assert_eq!(machines.starts(), 2, "no container was started again");
    let maps = cluster.handle().api::<ConfigMap>(Some("default"));
    // A start frees some space, which may be enough for another object.
    let filled = fill(&cluster, filled).await;

    // Updates that shrink an object and deletions are accepted, and free space.
    let mut smaller = ConfigMap::clone(&maps.get("large-000").await.unwrap());
    smaller.data = None;
    maps.update(&smaller).await.unwrap();
    for number in 0..filled {
        maps.delete(&format!("large-{number:03}"), DeleteOptions::default()).await.unwrap();
    }
    eventually("the store has room again", async || maps.create(&large(999)).await.is_ok()).await;
    assert!(cluster.maintenance().alarms().await.is_empty());
    assert_eq!(pods_run(&cluster).await, pods);
    cluster.shutdown().await.unwrap();
}
