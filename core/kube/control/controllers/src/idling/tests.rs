use super::*;
use crate::deployment::Deployments;
use crate::objects::pods::NODE_UNREACHABLE;
use crate::replicaset::ReplicaSets;
use crate::testing::{
    Fleet, SHOP, World, annotated, deployment, key, kind, running_status, service, with_pod_field,
    with_spec,
};
use quorate_reconcile::Running;
use serde_json::json;
use std::time::Duration;

const DEPLOYMENT: &str = "apps/Deployment";

/// A Deployment with three replicas, which is idle after ten seconds.
fn web() -> Object {
    annotated(deployment("web", 3), AFTER_SECONDS, "10")
}

fn controllers(world: &World) -> Running {
    world.start(vec![
        Arc::new(Idler::default()),
        Arc::new(Deployments::default()),
        Arc::new(ReplicaSets::default()),
    ])
}

async fn create(deployment: Object, service: Object) -> (World, Running) {
    let world = World::with_nodes(&["a"]).await.with_admission(Arc::new(IdlingState));
    world.create(deployment).await;
    world.create(service).await;
    let running = controllers(&world);
    (world, running)
}

/// Returns once its pods are ready.
async fn start(deployment: Object) -> (World, (Running, Fleet)) {
    let (world, running) = create(deployment, service("web")).await;
    let fleet = world.fleet(&["a"]);
    world.status_when(DEPLOYMENT, "web", |status| status["availableReplicas"] == 3).await;
    until(&world, (3, Some(false))).await;
    (world, (running, fleet))
}

/// Returns once it is scaled to zero. No node confirms the end of its pods.
async fn stopping(deployment: Object) -> (World, Running) {
    let (world, (running, fleet)) = start(deployment).await;
    drop(fleet);
    pass_until(&world, (0, Some(true))).await;
    assert_eq!(count_pods(&world).await, (3, 0));
    (world, running)
}

/// The terminating pods and the others, a few seconds from now.
async fn count_pods(world: &World) -> (usize, usize) {
    world.pass(Duration::from_secs(5)).await;
    let pods = world.pods().await;
    let terminating = pods.iter().filter(|pod| pod.metadata.is_deleting()).count();
    (terminating, pods.len() - terminating)
}

async fn replace(world: &World, manifest: Object) {
    world.objects.update(manifest).await.unwrap();
}

async fn remove_annotation(world: &World, name: &str) {
    world.edit(DEPLOYMENT, key("web"), |it| drop(it.metadata.annotations.remove(name))).await;
}

fn with_image(deployment: Object, image: &str) -> Object {
    with_pod_field(deployment, "containers", json!([{ "name": "main", "image": image }]))
}

/// The replicas, and whether the Service is idle.
fn state(snapshot: &Snapshot) -> Option<(i64, Option<bool>)> {
    let get = |of| snapshot.object(&kind(of), &key("web"));
    let idling = Idling::of_service(&get("/Service")?.metadata);
    Some((get(DEPLOYMENT).map_or(0, |it| replicas(&it)), idling.map(|it| it.idle)))
}

async fn until(world: &World, wanted: (i64, Option<bool>)) {
    assert!(pass_until(world, wanted).await < 2, "{wanted:?} waits for a timer");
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
    let (world, _running) = start(web()).await;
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
async fn the_old_pods_are_gone_before_new_ones_are_created_whatever_wakes_them() {
    for cause in ["connection", "scale", "replace", "opt-out", "no history", "paused", "no grace"] {
        let grace = json!(if cause == "no grace" { 0 } else { 30 });
        let (world, _running) =
            stopping(with_pod_field(web(), "terminationGracePeriodSeconds", grace)).await;
        match cause {
            "scale" => world.set_spec(DEPLOYMENT, "web", &["replicas"], json!(3)).await,
            "replace" => replace(&world, with_image(deployment("web", 3), "web:2")).await,
            "paused" => replace(&world, with_spec(web(), &json!({ "paused": true }))).await,
            "opt-out" => remove_annotation(&world, AFTER_SECONDS).await,
            "no history" => {
                let spec = json!({ "replicas": 0, "revisionHistoryLimit": 0 });
                replace(&world, with_image(with_spec(web(), &spec), "web:2")).await;
                connect(&world).await;
            }
            _ => connect(&world).await,
        }
        for pod in world.pods().await {
            assert_eq!(count_pods(&world).await.1, 0, "{cause}");
            assert_eq!(state(&world.settled().await).unwrap().1, Some(true), "{cause}");
            world.confirm_end(&pod.metadata.name).await;
        }
        assert_eq!(count_pods(&world).await, (0, 3), "{cause}");
    }
}

#[tokio::test]
async fn a_pod_on_a_lost_node_delays_only_a_deployment_that_may_have_data() {
    let claim = json!([{ "name": "data", "persistentVolumeClaim": { "claimName": "data" } }]);
    let recreate = with_spec(web(), &json!({ "strategy": { "type": "Recreate" } }));
    for (deployment, new) in
        [(web(), 3), (recreate, 0), (with_pod_field(web(), "volumes", claim), 0)]
    {
        let (world, _running) = stopping(deployment).await;
        connect(&world).await;
        for pod in world.pods().await {
            let status = json!({ "phase": "Running", "reason": NODE_UNREACHABLE });
            world.set_pod_status(&pod.metadata.name, status).await;
        }
        assert_eq!(count_pods(&world).await, (3, new));
    }
}

#[tokio::test]
async fn proxies_learn_how_long_the_old_pods_may_stop_and_the_new_ones_start() {
    let (world, _running) =
        stopping(with_pod_field(web(), "terminationGracePeriodSeconds", json!(200))).await;
    let probe = json!({ "tcpSocket": { "port": 80 }, "failureThreshold": 30 });
    let containers = json!([{ "name": "main", "image": "web:2", "startupProbe": probe }]);
    replace(&world, with_pod_field(web(), "containers", containers)).await;
    world.event("WaitingForOldPods").await;
    let service = world.objects.get(&kind("/Service"), &key("web")).await.unwrap();
    let idling = Idling::of_service(&service.metadata).unwrap();
    assert_eq!((idling.stop_seconds, idling.start_seconds), (200, 300));
}

#[test]
fn a_start_without_probes_may_take_the_progress_deadline_up_to_four_minutes() {
    for (deadline, seconds) in [(600, 240), (10, 10)] {
        let mut deployment = json!(web());
        deployment["spec"]["progressDeadlineSeconds"] = json!(deadline);
        assert_eq!(pods::start_seconds(&serde_json::from_value(deployment).unwrap()), seconds);
    }
}

#[tokio::test]
async fn no_idle_time_passes_during_a_start_or_a_rollout() {
    let web = || with_spec(web(), &json!({ "progressDeadlineSeconds": 5 }));
    let (world, _running) = create(web(), service("web")).await;
    let stays_awake = async || {
        world.pass(Duration::from_secs(20)).await;
        assert_eq!(state(&world.settled().await), Some((3, Some(false))));
    };
    for pod in world.pods_when("all exist", |pods| pods.len() == 3).await {
        stays_awake().await;
        world.set_pod_status(&pod.metadata.name, running_status(&pod.metadata.name)).await;
    }
    assert_eq!(pass_until(&world, (3, Some(true))).await, 10);
    let strategy = json!({ "strategy": { "rollingUpdate": { "maxUnavailable": 0 } } });
    replace(&world, with_image(with_spec(web(), &strategy), "web:2")).await;
    stays_awake().await;
    let _fleet = world.fleet(&["a"]);
    assert!(pass_until(&world, (0, Some(true))).await >= 12);
}

#[tokio::test]
async fn pods_that_keep_crashing_after_a_waking_go_after_the_progress_deadline() {
    let (world, _running) =
        stopping(with_spec(web(), &json!({ "progressDeadlineSeconds": 25 }))).await;
    for pod in world.pods().await {
        world.confirm_end(&pod.metadata.name).await;
    }
    for _ in 0..2 {
        connect(&world).await;
        assert_eq!(count_pods(&world).await, (0, 3));
    }
    for status in [running_status("web"), json!({ "phase": "Running" })] {
        for pod in world.pods().await {
            world.set_pod_status(&pod.metadata.name, status.clone()).await;
        }
        world.pass(Duration::from_secs(5)).await;
    }
    // The deadline, the idle time and two seconds, of which 15 have passed since the last connection.
    assert_eq!(pass_until(&world, (0, Some(true))).await, 22);
}

#[tokio::test]
async fn the_state_survives_writes_that_replace_all_annotations() {
    let (world, _running) = start(web()).await;
    let at_zero = || with_spec(web(), &json!({ "replicas": 0 }));
    for manifest in [at_zero(), with_image(at_zero(), "web:2"), service("web")] {
        pass_until(&world, (0, Some(true))).await;
        let kept = world.objects.update(manifest).await.unwrap();
        assert!(is_asleep(&kept) || Idling::of_service(&kept.metadata).unwrap().idle);
        connect(&world).await;
        until(&world, (3, Some(false))).await;
    }
    let exported = annotated(web(), PREVIOUS_REPLICAS, "3");
    assert!(!is_asleep(&world.objects.update(exported).await.unwrap()));
    pass_until(&world, (0, Some(true))).await;
    remove_annotation(&world, PREVIOUS_REPLICAS).await;
    until(&world, (0, None)).await;
}

#[tokio::test]
async fn what_an_earlier_release_has_scaled_to_zero_wakes() {
    let web = annotated(deployment("web", 0), AFTER_SECONDS, "10");
    let idling = r#"{"afterSeconds":10,"deployment":"web","idle":true}"#;
    let web = annotated(web, "quorate.dev/previous-replicas", "2");
    let service = annotated(service("web"), "quorate.dev/idling", idling);
    assert!(Idling::of_service(&service.metadata).unwrap().idle);
    let (world, _running) = create(web, service).await;
    assert_eq!(count_pods(&world).await, (0, 0));
    connect(&world).await;
    assert_eq!(count_pods(&world).await, (0, 2));
}

#[tokio::test]
async fn a_new_leader_completes_a_waking() {
    let (world, running) = stopping(web()).await;
    connect(&world).await;
    world.event("WaitingForOldPods").await;
    drop(running);
    let _running = controllers(&world);
    assert_eq!(count_pods(&world).await, (3, 0));
    let _fleet = world.fleet(&["a"]);
    until(&world, (3, Some(false))).await;
}

#[tokio::test]
async fn what_the_user_changes_counts() {
    let (world, _running) = start(web()).await;
    pass_until(&world, (0, Some(true))).await;
    for (replicas, idle) in [(5, Some(false)), (0, None), (2, Some(false))] {
        world.set_spec(DEPLOYMENT, "web", &["replicas"], json!(replicas)).await;
        until(&world, (replicas, idle)).await;
    }
    pass_until(&world, (0, Some(true))).await;
    remove_annotation(&world, AFTER_SECONDS).await;
    until(&world, (2, None)).await;
}

#[tokio::test]
async fn a_service_that_cannot_wake_the_pods_keeps_them_running() {
    let (world, _running) = start(web()).await;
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
    let (world, _running) = start(web()).await;
    let mut canary = annotated(deployment("web", 1), AFTER_SECONDS, "10");
    canary.metadata.name = "canary".to_owned();
    world.create(canary).await;
    pass_until(&world, (0, Some(true))).await;
    let canary = world.objects.get(&kind(DEPLOYMENT), &key("canary")).await.unwrap();
    assert_eq!(replicas(&canary), 1);
    world.delete(DEPLOYMENT, Some(SHOP), "web").await;
    world.object_when("/Service", "web", |it| services::target(it) == Some(key("canary"))).await;
}

#[tokio::test]
async fn a_time_that_is_no_number_of_seconds_is_refused() {
    let world = World::new().await;
    for seconds in ["5m", "2", "-1", ""] {
        let refused =
            world.objects.create(annotated(deployment("web", 1), AFTER_SECONDS, seconds)).await;
        assert!(refused.unwrap_err().to_string().contains("seconds, at least 3"), "{seconds}");
    }
}
