//! `InterPodAffinity`.

use crate::manifest::{
    affinity, app, fitting, in_zone, named, node, on, pod, points, refusals, with,
};
use crate::world::World;
use quorate_kinds::Node;
use quorate_resources::{
    Admission, Claims, DeleteOptions, Error, Kind, Object, Objects, Operation,
};
use quorate_scheduler::{SchedulerOptions, SchedulerProfile};
use quorate_types::ObjectKey;
use serde_json::{Value, json};
use std::sync::Arc;

/// Two nodes in zone `x`, one in zone `y`, one without a zone.
fn nodes() -> Vec<Value> {
    vec![in_zone("x1", "x"), in_zone("x2", "x"), in_zone("y", "y"), node("nowhere", json!({}))]
}

fn cluster(pods: &[Value]) -> Vec<Value> {
    nodes().into_iter().chain(pods.iter().cloned()).collect()
}

#[test]
fn affinity_and_anti_affinity_hold_within_a_topology_domain() {
    let cluster = cluster(&[on("x1", pod("db", json!({})))]);
    let table = [
        ("near, by zone", "podAffinity", app("db", "zone"), "x1 x2 "),
        ("near, by host", "podAffinity", app("db", "host"), "x1 "),
        ("near nobody", "podAffinity", app("cache", "zone"), ""),
        ("apart, by zone", "podAntiAffinity", app("db", "zone"), "y nowhere "),
        ("apart, by host", "podAntiAffinity", app("db", "host"), "x2 y nowhere "),
        ("apart from nobody", "podAntiAffinity", app("cache", "zone"), "x1 x2 y nowhere "),
        ("without a selector", "podAffinity", json!({ "topologyKey": "zone" }), ""),
    ];
    for (what, kind, term, nodes) in table {
        assert_eq!(fitting(&cluster, &pod("web", affinity(kind, json!([term])))), nodes, "{what}");
    }
    let lonely = pod("web", affinity("podAffinity", json!([app("cache", "zone")])));
    let why = "InterPodAffinity: node(s) didn't match pod affinity rules";
    assert_eq!(refusals(&cluster, &lonely)["x1"], why);
    let shy = pod("web", affinity("podAntiAffinity", json!([app("db", "zone")])));
    let why = "InterPodAffinity: node(s) didn't match pod anti-affinity rules";
    assert_eq!(refusals(&cluster, &shy)["x1"], why);
}

#[test]
fn anti_affinity_of_existing_pods_repels_new_pods() {
    let shy = on("x1", pod("db", affinity("podAntiAffinity", json!([app("web", "zone")]))));
    let cluster = cluster(&[shy]);
    assert_eq!(fitting(&cluster, &pod("web", json!({}))), "y nowhere ");
    assert_eq!(fitting(&cluster, &pod("cache", json!({}))), "x1 x2 y nowhere ");
}

#[test]
fn the_first_pod_with_self_affinity_fits_any_node_with_the_topology_key() {
    let together = |topologies: &[&str]| {
        let terms = topologies.iter().map(|topology| app("web", topology)).collect();
        pod("web", affinity("podAffinity", terms))
    };
    let there = |node: &str| cluster(&[on(node, named("w1", pod("web", json!({}))))]);
    let table = [
        ("alone", cluster(&[]), together(&["zone"]), "x1 x2 y "),
        ("with another one", there("y"), together(&["zone"]), "y "),
        ("one without a zone is no company", there("nowhere"), together(&["zone"]), "x1 x2 y "),
        ("but it is on its host", there("nowhere"), together(&["zone", "host"]), ""),
        ("both labels", there("x1"), together(&["zone", "host"]), "x1 "),
    ];
    for (what, cluster, pod, nodes) in table {
        assert_eq!(fitting(&cluster, &pod), nodes, "{what}");
    }
}

#[test]
fn an_existing_pod_satisfies_affinity_only_if_it_matches_all_terms() {
    let mut terms = [app("db", "zone"), app("db", "zone")];
    terms[1]["labelSelector"] = json!({ "matchLabels": { "tier": "fast" } });
    let web = pod("web", affinity("podAffinity", json!(terms)));
    let db = |node: &str, tier: &str| {
        let labels = json!({ "metadata": { "labels": { "tier": tier } } });
        on(node, with(named(node, pod("db", json!({}))), labels))
    };
    assert_eq!(fitting(&cluster(&[db("x1", "slow"), db("y", "fast")]), &web), "y ");
}

#[test]
fn terms_select_namespaces_by_name_and_by_label() {
    let space = |name: &str, team: &str| {
        let metadata = json!({ "name": name, "labels": { "team": team } });
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata })
    };
    let db = with(pod("db", json!({})), json!({ "metadata": { "namespace": "shop" } }));
    let cluster = cluster(&[space("default", "red"), space("shop", "blue"), on("y", db)]);
    let of_team = |team: &str| json!({ "namespaceSelector": { "matchLabels": { "team": team } } });
    let table = [
        ("its own", json!({}), ""),
        ("by name", json!({ "namespaces": ["shop"] }), "y "),
        ("by label", of_team("blue"), "y "),
        ("by another label", of_team("red"), ""),
        ("all of them", json!({ "namespaceSelector": {} }), "y "),
    ];
    for (what, more, nodes) in table {
        let term = with(app("db", "zone"), more);
        let web = pod("web", affinity("podAffinity", json!([term])));
        assert_eq!(fitting(&cluster, &web), nodes, "{what}");
    }
}

#[test]
fn match_label_keys_compare_with_the_labels_of_the_pod_itself() {
    let version = |name: &str, version: &str, spec: Value| {
        let labels = json!({ "app": "web", "version": version });
        with(pod("web", spec), json!({ "metadata": { "name": name, "labels": labels } }))
    };
    let cluster = cluster(&[
        on("x1", version("old", "1", json!({}))),
        on("y", version("newer", "2", json!({}))),
    ]);
    let table = [
        ("podAntiAffinity", "matchLabelKeys", "x1 x2 nowhere "),
        ("podAntiAffinity", "mismatchLabelKeys", "y nowhere "),
        ("podAffinity", "matchLabelKeys", "y "),
        ("podAffinity", "mismatchLabelKeys", "x1 x2 "),
    ];
    for (kind, field, nodes) in table {
        let term = with(app("web", "zone"), json!({ field: ["version"] }));
        let next = version("new", "2", affinity(kind, json!([term])));
        assert_eq!(fitting(&cluster, &next), nodes, "{kind} {field}");
    }
}

#[tokio::test]
async fn anti_affinity_ignores_pods_of_a_deleted_node() {
    let world = World::new(&[in_zone("a", "x"), in_zone("b", "x")]).await;
    world.create(on("a", pod("db", json!({})))).await;
    let _scheduler = world.schedule(SchedulerProfile::default());
    let apart = affinity("podAntiAffinity", json!([app("db", "zone")]));
    world.create(pod("web", apart)).await;
    world.waits("web").await;
    let (kind, gone) = (Node::group_kind(), ObjectKey::cluster("a"));
    world.objects.delete(&kind, &gone, DeleteOptions::default()).await.unwrap();
    assert_eq!(world.bound("web").await, "b");
}

#[test]
fn preferences_count_in_both_directions() {
    let prefers = |kind: &str, other: &str| {
        let term = json!([{ "weight": 10, "podAffinityTerm": app(other, "host") }]);
        json!({ "affinity": { kind: { "preferredDuringSchedulingIgnoredDuringExecution": term } } })
    };
    let plain = json!({});
    let table = [
        ("likes", prefers("podAffinity", "db"), plain.clone(), [("x1", 100), ("nowhere", 0)]),
        ("is liked", plain.clone(), prefers("podAffinity", "web"), [("x1", 100), ("nowhere", 0)]),
        ("avoids", prefers("podAntiAffinity", "db"), plain, [("nowhere", 100), ("x2", 100)]),
    ];
    for (what, own, theirs, first) in table {
        let found =
            points(&cluster(&[on("x1", pod("db", theirs))]), &pod("web", own), "InterPodAffinity");
        assert_eq!(found[..2], first.map(|(node, points)| (node.to_owned(), points)), "{what}");
    }
}

/// Labels a pod in the write that binds it, as `PodTopologyLabels` does.
#[derive(Debug)]
struct ZoneLabel;

#[quorate_macros::async_impl]
impl Admission for ZoneLabel {
    fn name(&self) -> &'static str {
        "zone-label"
    }

    async fn admit(
        &self,
        _: &Objects,
        _: Operation,
        pod: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        if pod.pointer("/spec/nodeName").is_some() {
            pod.metadata.labels.insert("zone".to_owned(), "x".to_owned());
        }
        Ok(Claims::default())
    }
}

#[tokio::test]
async fn affinity_sees_the_labels_that_a_pod_gets_with_its_node() {
    let world = World::new(&[in_zone("a", "x")]).await;
    let objects = world.objects.clone().with_admission(Arc::new(ZoneLabel));
    let _scheduler =
        world.schedule_through(&objects, SchedulerOptions::default(), SchedulerProfile::default());
    let term =
        json!({ "labelSelector": { "matchLabels": { "zone": "x" } }, "topologyKey": "zone" });
    world.create(pod("web", affinity("podAffinity", json!([term])))).await;
    world.waits("web").await;
    world.create(pod("db", json!({}))).await;
    assert_eq!(world.bound("web").await, "a");
}
