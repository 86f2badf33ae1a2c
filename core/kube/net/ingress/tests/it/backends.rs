//! Events about backends that cannot work.

use crate::world::{World, path};
use quorate_ingress::ProblemReporter;
use quorate_reconcile::{Context, Reconciler, Snapshot};
use quorate_resources::{GroupKind, ObjectKey};
use serde_json::{Value, json};

async fn ingress(world: &World, name: &str) {
    let spec = json!({ "rules": [{ "host": name, "http": { "paths": [path("/", name)] } }] });
    world.ingress(name, spec).await;
}

/// Creates or replaces the Service `web`, and returns a snapshot that has it.
async fn service(world: &World, mark: &str, ports: Value) -> Snapshot {
    let metadata = json!({ "labels": { "mark": mark } });
    let service = json!({ "metadata": metadata, "spec": { "clusterIP": "None", "ports": ports } });
    world.put("v1", "Service", "web", service).await;
    let kind = GroupKind::new("", "Service");
    let key = ObjectKey::namespaced("shop", "web");
    let has_it = |all: &Snapshot| {
        (all.object(&kind, &key)?.metadata.labels["mark"] == mark).then(|| all.clone())
    };
    world.until("the Service is stored", has_it).await
}

async fn event(world: &World, reporter: &str, reason: &str) -> String {
    let kind = GroupKind::new("", "Event");
    let found = world.until(reason, |all| {
        all.objects(&kind)
            .find(|it| it.body["reason"] == reason && it.body["reportingComponent"] == reporter)
    });
    found.await.body["message"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_missing_service_a_missing_port_and_tls_cause_events() {
    let world = World::start().await;
    ingress(&world, "web").await;
    assert!(event(&world, "ingress", "NoService").await.contains("\"web\" does not exist"));
    service(&world, "a", json!([{ "port": 81, "targetPort": 80 }])).await;
    assert!(event(&world, "ingress", "NoServicePort").await.contains("has no port 80"));
    service(&world, "b", json!([{ "port": 80, "targetPort": 8443 }])).await;
    assert!(event(&world, "ingress", "BackendExpectsTLS").await.contains("backend-protocol"));
}

#[tokio::test]
async fn only_new_ports_of_its_service_wake_the_reconciler_for_an_ingress() {
    let world = World::start().await;
    let mut seen = world.until("it has started", |all| Some(all.clone())).await;
    ingress(&world, "web").await;
    ingress(&world, "other").await;
    let reporter = ProblemReporter::default();
    let watches = reporter.watches();
    let mut woken = |now: &Snapshot| {
        let mut keys = Vec::new();
        for change in seen.changes_to(now) {
            keys.extend(watches.iter().flat_map(|watch| watch.keys(now, &change)));
        }
        seen = now.clone();
        keys
    };
    woken(&service(&world, "a", json!([{ "port": 80 }])).await);
    assert!(woken(&service(&world, "b", json!([{ "port": 80 }])).await).is_empty());
    let snapshot = service(&world, "c", json!([{ "port": 81 }])).await;
    let keys = woken(&snapshot);
    assert_eq!(keys, [ObjectKey::namespaced("shop", "web")]);

    let context = Context::new("reporter", snapshot, world.objects.clone());
    reporter.reconcile(&context, &keys[0]).await.unwrap();
    assert!(event(&world, "reporter", "NoServicePort").await.contains("has no port 80"));
}
