use super::*;
use crate::testing::{SHOP, World, deployment, key, kind, object, service, with_spec};
use quorate_reconcile::Running;
use serde_json::json;

fn idles_after(seconds: &str, mut deployment: Object) -> Object {
    deployment.metadata.annotations.insert(AFTER_SECONDS.to_owned(), seconds.to_owned());
    deployment
}

/// The Deployment `web` with three replicas, which is idle after ten seconds.
async fn start() -> (World, Running) {
    let world = World::new().await;
    let running = world.start(vec![Arc::new(Idler::default())]);
    world.create(idles_after("10", deployment("web", 3))).await;
    world.create(service("web")).await;
    until(&world, (3, Some(false))).await;
    (world, running)
}

/// The replicas, and whether the Service is idle.
fn state(snapshot: &Snapshot) -> Option<(i64, Option<bool>)> {
    let get = |of| snapshot.object(&kind(of), &key("web"));
    let idling = Idling::of_service(&get("/Service")?.metadata);
    Some((get("apps/Deployment").map_or(0, |it| replicas(&it)), idling.map(|it| it.idle)))
}

async fn until(world: &World, wanted: (i64, Option<bool>)) {
    world.wait(&format!("{wanted:?}"), |snapshot| state(snapshot) == Some(wanted)).await;
}

/// Lets time pass until that state. Returns the whole seconds.
async fn pass_until(world: &World, wanted: (i64, Option<bool>)) -> u32 {
    for tenths in 0..300 {
        if state(&world.settled().await) == Some(wanted) {
            return tenths / 10;
        }
        world.pass(Duration::from_millis(100)).await;
    }
    panic!("never {wanted:?}");
}

async fn connect(world: &World) {
    world.create(idling::need_pods(&key("web"))).await;
}

#[tokio::test]
async fn the_service_is_idle_before_the_pods_go_and_a_connection_brings_all_back() {
    let (world, _running) = start().await;
    world.pass(Duration::from_secs(6)).await;
    connect(&world).await;
    assert_eq!(pass_until(&world, (3, Some(true))).await, 10);
    connect(&world).await;
    until(&world, (3, Some(false))).await;
    assert_eq!(pass_until(&world, (0, Some(true))).await, 12);
    world.event("ScaledToZero").await;
    connect(&world).await;
    until(&world, (3, Some(false))).await;
}

#[tokio::test]
async fn connections_are_held_until_the_old_endpoints_are_gone() {
    let (world, _running) = start().await;
    let labels = json!({ "kubernetes.io/service-name": "web" });
    let slice = json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": { "name": "web", "namespace": SHOP, "labels": labels },
        "addressType": "IPv4", "endpoints": [{ "addresses": ["10.0.0.1"] }] });
    world.create(object(slice)).await;
    pass_until(&world, (0, Some(true))).await;
    connect(&world).await;
    world.pass(Duration::from_millis(500)).await;
    assert_eq!(state(&world.settled().await), Some((0, Some(true))));
    world.delete("discovery.k8s.io/EndpointSlice", Some(SHOP), "web").await;
    assert_eq!(pass_until(&world, (3, Some(false))).await, 0);
}

#[tokio::test]
async fn a_new_leader_wakes_what_the_former_one_has_scaled_to_zero() {
    let (world, running) = start().await;
    pass_until(&world, (0, Some(true))).await;
    drop(running);
    connect(&world).await;
    let _running = world.start(vec![Arc::new(Idler::default())]);
    until(&world, (3, Some(false))).await;
}

#[tokio::test]
async fn what_the_user_changes_counts() {
    let (world, _running) = start().await;
    pass_until(&world, (0, Some(true))).await;
    for (replicas, idle) in [(5, Some(false)), (0, None), (2, Some(false))] {
        world.set_spec("apps/Deployment", "web", &["replicas"], json!(replicas)).await;
        until(&world, (replicas, idle)).await;
    }
    pass_until(&world, (0, Some(true))).await;
    let opt_out = |it: &mut Object| drop(it.metadata.annotations.remove(AFTER_SECONDS));
    world.edit("apps/Deployment", key("web"), opt_out).await;
    until(&world, (2, None)).await;
}

#[tokio::test]
async fn a_service_that_cannot_wake_the_pods_keeps_them_running() {
    let (world, _running) = start().await;
    let udp = json!({ "ports": [{ "port": 53, "protocol": "UDP" }] });
    for spec in [json!({ "clusterIP": "None" }), udp] {
        pass_until(&world, (0, Some(true))).await;
        let other = with_spec(service("other"), &json!({ "selector": { "app": "web" } }));
        world.create(with_spec(other, &spec)).await;
        until(&world, (3, None)).await;
        world.delete("/Service", Some(SHOP), "other").await;
    }
}

#[tokio::test]
async fn a_service_wakes_one_deployment_and_passes_to_the_next() {
    let (world, _running) = start().await;
    let mut canary = idles_after("10", deployment("web", 1));
    canary.metadata.name = "canary".to_owned();
    world.create(canary).await;
    pass_until(&world, (0, Some(true))).await;
    let canary = world.objects.get(&kind("apps/Deployment"), &key("canary")).await.unwrap();
    assert_eq!(replicas(&canary), 1);
    world.delete("apps/Deployment", Some(SHOP), "web").await;
    let target = |all: &Snapshot| services::target(&*all.object(&kind("/Service"), &key("web"))?);
    world.wait("it wakes the canary", |all| target(all) == Some(key("canary"))).await;
}

#[tokio::test]
async fn a_time_that_is_no_number_of_seconds_is_refused() {
    let world = World::new().await;
    for seconds in ["5m", "2", "-1", ""] {
        let refused = world.objects.create(idles_after(seconds, deployment("web", 1))).await;
        assert!(refused.unwrap_err().to_string().contains("seconds, at least 3"), "{seconds}");
    }
}
