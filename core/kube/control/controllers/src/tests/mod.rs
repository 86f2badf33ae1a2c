//! All controllers together, over a store in memory.

mod conditions;
mod events;
mod teams;

use crate::objects::edit;
use crate::objects::field::items;
use crate::testing::{
    Fleet, World, calls, deployment, images, key, kind, manifest, names_of, owned_by, pods,
    service, serving, site_definition, staying, with_spec,
};
use crate::{ControllerOptions, NodeLifecycleOptions, all};
use quorate_reconcile::{Running, Snapshot};
use quorate_resources::custom::extended;
use quorate_resources::{DeleteOptions, Object};
use quorate_store::{RangeRequest, Store};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

fn complete(status: &Value, replicas: i32) -> bool {
    let is = |field: &str| status[field] == replicas;
    is("replicas") && is("updatedReplicas") && is("availableReplicas") && is("readyReplicas")
}

fn sets(snapshot: &Snapshot) -> Vec<Arc<Object>> {
    snapshot.objects_in(&kind("apps/ReplicaSet"), "shop").collect()
}

/// All controllers and these nodes, once the deployment `web` is rolled out.
async fn deployed(nodes: &[&str], web: Object) -> (World, Running, Fleet) {
    let (world, running) = World::new().await.run_all();
    let fleet = world.fleet(nodes);
    let replicas = serde_json::from_value(web.body["spec"]["replicas"].clone()).unwrap();
    world.create(web).await;
    world.status_when("apps/Deployment", "web", |status| complete(status, replicas)).await;
    (world, running, fleet)
}

#[tokio::test]
async fn a_deployment_gets_its_pods_and_its_service_their_addresses() {
    let (world, running) = World::new().await.run_all();
    let _fleet = world.fleet(&["n1", "n2"]);
    world.create(service("web")).await;
    world.create(deployment("web", 6)).await;
    let status = world.status_when("apps/Deployment", "web", |status| complete(status, 6)).await;
    assert_eq!(status["observedGeneration"], 1);
    assert!(status.get("unavailableReplicas").is_none(), "{status}");
    let are_ready = |snapshot: &Snapshot| {
        let slices: Vec<_> = snapshot.objects(&kind("discovery.k8s.io/EndpointSlice")).collect();
        let endpoints = slices.iter().flat_map(|slice| items(slice, "/endpoints"));
        endpoints.map(|one| one["conditions"]["ready"] == true).eq([true; 6])
    };
    world.wait("six ready endpoints", are_ready).await;
    running.stop().await;
}

#[tokio::test]
async fn scaling_changes_the_number_of_pods_and_keeps_the_others() {
    let (world, _running, _fleet) = deployed(&["n1", "n2"], deployment("web", 6)).await;
    let uids = |snapshot: &Snapshot| -> Vec<_> {
        pods(snapshot).iter().map(|pod| pod.metadata.uid.clone()).collect()
    };
    let six = uids(&world.settled().await);
    for replicas in [10, 4] {
        world.set_spec("apps/Deployment", "web", &["replicas"], json!(replicas)).await;
        world.status_when("apps/Deployment", "web", |status| complete(status, replicas)).await;
        let count = usize::try_from(replicas).unwrap();
        world.pods_when("exactly so many", |pods| pods.len() == count).await;
    }
    assert_eq!(sets(&world.settled().await).len(), 1, "scaling makes no new replica set");
    let left = uids(&world.settled().await);
    assert!(left.iter().filter(|uid| six.contains(uid)).count() >= 2, "{left:?} of {six:?}");
}

#[tokio::test]
async fn a_rollout_never_has_too_few_serving_or_too_many_pods() {
    let (world, _running, _fleet) = deployed(&["n1", "n2", "n3"], deployment("web", 6)).await;
    let (_, mut changes) = world.cache.subscribe();

    world.set_image("apps/Deployment", "web", "web:2").await;
    let of = |snapshot: &Snapshot, image: &str| {
        images(&pods(snapshot)).into_iter().filter(|own| *own == image).count()
    };
    let mut steps = 0;
    loop {
        let snapshot = changes.next().await.unwrap().snapshot;
        let active = pods(&snapshot).iter().filter(|pod| !pod.metadata.is_deleting()).count();
        assert!(serving(&snapshot) >= 5, "{} serve at {}", serving(&snapshot), snapshot.revision());
        assert!(active <= 7, "{active} pods at {}", snapshot.revision());
        steps += 1;
        if of(&snapshot, "web:2") == 6 && of(&snapshot, "web:1") == 0 && serving(&snapshot) == 6 {
            break;
        }
    }
    assert!(steps > 10, "it was seen in {steps} steps");
    let rolled = world.status_when("apps/Deployment", "web", |status| complete(status, 6)).await;
    assert_eq!(rolled["observedGeneration"], 2);
    let deployment = world.objects.get(&kind("apps/Deployment"), &key("web")).await.unwrap();
    assert_eq!(deployment.metadata.annotations["deployment.kubernetes.io/revision"], "2");
    // A rollback uses the first replica set again, with a new revision.
    world.set_image("apps/Deployment", "web", "web:1").await;
    world.wait("rolled back", |snapshot| of(snapshot, "web:1") == 6).await;
    let sets = sets(&world.settled().await).len();
    assert_eq!(sets, 3, "the template without ports is new, each of the others has its set");
}

#[tokio::test]
async fn changing_min_ready_seconds_updates_the_replica_set_without_a_rollout() {
    let (world, _running, _fleet) = deployed(&["n1"], deployment("web", 2)).await;
    world.set_spec("apps/Deployment", "web", &["minReadySeconds"], json!(30)).await;
    let has = |set: &Arc<Object>| set.pointer("/spec/minReadySeconds") == Some(&json!(30));
    world.wait("the set has it", |snapshot| sets(snapshot).iter().any(has)).await;
    assert_eq!(sets(&world.settled().await).len(), 1);
}

#[tokio::test]
async fn a_deployment_grows_although_its_rollout_is_stuck() {
    let mut web = deployment("web", 10);
    let limits = json!({ "maxSurge": 3, "maxUnavailable": 2 });
    edit::set_field(&mut web, &["spec", "strategy", "rollingUpdate"], limits);
    let (world, _running, fleet) = deployed(&["n1"], web).await;
    // From now on no pod becomes ready.
    fleet.kill("n1");
    world.set_image("apps/Deployment", "web", "web:2").await;
    let are = |status: &Value, all: i32, new: i32| {
        status["replicas"] == all && status["updatedReplicas"] == new
    };
    world.status_when("apps/Deployment", "web", |status| are(status, 13, 5)).await;
    world.set_spec("apps/Deployment", "web", &["replicas"], json!(15)).await;
    world.status_when("apps/Deployment", "web", |status| are(status, 18, 7)).await;
}

#[tokio::test]
async fn recreate_lets_everything_end_before_it_starts_anew() {
    let recreate = with_spec(deployment("web", 3), &json!({ "strategy": { "type": "Recreate" } }));
    let (world, _running, fleet) = deployed(&["n1", "n2"], recreate).await;
    // The node agents stop, so the old pods keep terminating.
    fleet.kill("n1");
    fleet.kill("n2");
    world.set_image("apps/Deployment", "web", "web:2").await;
    world.pods_when("all are told to end", |pods| staying(pods).is_empty()).await;
    world.pass(Duration::from_secs(5)).await;
    let old = world.pods().await;
    assert!(old.len() == 3 && old.iter().all(|pod| pod.metadata.is_deleting()), "nothing new");
    for pod in &old[1..] {
        world.confirm_end(&pod.metadata.name).await;
    }
    world.pass(Duration::from_secs(5)).await;
    assert_eq!(world.pods().await.len(), 1, "one has not ended");
    world.confirm_end(&old[0].metadata.name).await;
    world.pods_when("the new ones start", |pods| pods.len() == 3 && staying(pods).len() == 3).await;
}

#[tokio::test]
async fn old_replica_sets_are_kept_up_to_the_limit() {
    let limited = with_spec(deployment("web", 2), &json!({ "revisionHistoryLimit": 1 }));
    let (world, _running, _fleet) = deployed(&["n1"], limited).await;
    for version in 2..5 {
        world.set_image("apps/Deployment", "web", &format!("web:{version}")).await;
        let done = |status: &Value| complete(status, 2) && status["observedGeneration"] == version;
        world.status_when("apps/Deployment", "web", done).await;
    }
    world
        .wait("one old set is left", |snapshot| {
            let revision = |set: &Arc<Object>| {
                set.metadata.annotations["deployment.kubernetes.io/revision"].clone()
            };
            let mut revisions: Vec<String> = sets(snapshot).iter().map(revision).collect();
            revisions.sort();
            revisions == ["3", "4"]
        })
        .await;
}

#[tokio::test]
async fn a_deleted_deployment_leaves_nothing_behind() {
    let (world, _running, _fleet) = deployed(&["n1"], deployment("web", 5)).await;
    world.delete("apps/Deployment", Some("shop"), "web").await;
    world.wait("sets and pods are gone", |all| sets(all).is_empty() && pods(all).is_empty()).await;
}

#[tokio::test]
async fn a_deleted_namespace_leaves_nothing_under_the_registry() {
    let (world, _running) = World::new().await.run_all();
    let _fleet = world.fleet(&["n1", "n2"]);
    world.create(service("web")).await;
    world.create(deployment("web", 6)).await;
    world.status_when("apps/Deployment", "web", |status| complete(status, 6)).await;
    world.delete("/Namespace", None, "shop").await;
    world.gone("/Namespace", "shop").await;
    let all = world.store.range(RangeRequest::prefix("/registry/")).await.unwrap();
    let keys = all.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned());
    let left: Vec<String> = keys.filter(|key| key.contains("/shop")).collect();
    assert!(left.is_empty(), "{left:?}");
}

#[tokio::test]
async fn objects_of_a_kind_defined_at_run_time_are_collected_and_own_others() {
    let (world, _running) = World::new().await.run_all();
    let defined = Arc::new(world.create(site_definition("Namespaced")).await);
    // Like the API server, the test writes custom resources with a registry that knows their kind.
    let registry = extended(world.objects.registry(), [defined]);
    let objects = world.objects.with_registry(Arc::new(registry));
    let site = |name: &str| manifest("example.com/v1", "Site", name, json!({ "domain": name }));
    let owner = objects.create(site("owner")).await.unwrap();
    objects.create(owned_by(site("owned"), &owner)).await.unwrap();
    objects.create(site("other")).await.unwrap();
    let of = kind("example.com/Site");
    let names = |snapshot: &Snapshot| names_of(snapshot, "example.com/Site");
    world.wait("all are seen", |snapshot| names(snapshot).len() == 3).await;
    objects.delete(&of, &key("owner"), DeleteOptions::default()).await.unwrap();
    world.wait("the owned one goes", |snapshot| names(snapshot) == ["other"]).await;
    world.delete("/Namespace", None, "shop").await;
    world.gone("/Namespace", "shop").await;
    world.wait("nothing is left of it", |snapshot| names(snapshot).is_empty()).await;
}

#[tokio::test]
async fn the_pods_of_a_lost_node_are_replaced_elsewhere() {
    let world = World::with_nodes(&["n1", "n2", "n3"]).await;
    let node =
        NodeLifecycleOptions { grace: Duration::from_secs(6), evict_after: Duration::from_secs(4) };
    let _running = world.start(all(ControllerOptions::default().node(node)));
    let fleet = world.fleet(&["n1", "n2", "n3"]);
    world.create(deployment("web", 6)).await;
    world.status_when("apps/Deployment", "web", |status| complete(status, 6)).await;
    fleet.kill("n1");
    let on = |snapshot: &Snapshot, node: &str| {
        crate::objects::nodes::pods_on(snapshot, node)
            .filter(|pod| !pod.metadata.is_deleting())
            .count()
    };
    assert!(on(&world.settled().await, "n1") > 0);
    for _ in 0..10 {
        world.renew("n2").await;
        world.renew("n3").await;
        world.pass(Duration::from_secs(2)).await;
    }
    world.wait("six serve on the others", |all| on(all, "n1") == 0 && serving(all) == 6).await;
}

#[tokio::test]
async fn heartbeats_in_time_call_no_controller() {
    let world = World::new().await;
    let names: Vec<String> = (0..20).map(|at| format!("n{at}")).collect();
    for name in &names {
        world.node(name).await;
    }
    let running = world.start(all(ControllerOptions::default()));
    world.create(deployment("web", 3)).await;
    world.pods_when("three pods", |pods| pods.len() == 3).await;
    world.pass(Duration::from_secs(3)).await;
    let before = calls(&running);
    for name in &names {
        world.renew(name).await;
    }
    world.pass(Duration::from_secs(3)).await;
    assert_eq!(calls(&running), before);
}

#[tokio::test]
async fn controllers_resume_after_a_leader_change() {
    use quorate_store::MemoryStore;
    use quorate_types::Term;
    let (world, _running, _fleet) = deployed(&["n1"], deployment("web", 3)).await;
    for term in 2..6 {
        world.store.set_leadership(None, Term(term * 2));
        let replicas = i32::try_from(term).unwrap() + 2;
        world.set_spec("apps/Deployment", "web", &["replicas"], json!(replicas)).await;
        world.store.set_leadership(Some(MemoryStore::MEMBER), Term(term * 2 + 1));
        world.status_when("apps/Deployment", "web", |status| complete(status, replicas)).await;
    }
    assert_eq!(world.pods().await.len(), 7);
}
