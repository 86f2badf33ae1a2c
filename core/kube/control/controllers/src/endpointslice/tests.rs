use super::diff::diff;
use super::*;
use crate::objects::edit;
use crate::objects::field::items;
use crate::testing::{
    World, pod, pod_on, report_changes, running_status, service, with_spec, with_uid,
};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::cell::Cell;

fn typed(object: Object) -> Typed<Service> {
    Typed::decode(with_uid(object, "service-uid")).unwrap()
}

fn slices(service: &Typed<Service>, backends: &[Backend]) -> Vec<Object> {
    slices_after(service, backends, &[])
}

/// The slices of a service that already has some.
fn slices_after(
    service: &Typed<Service>,
    backends: &[Backend],
    stored: &[Arc<Object>],
) -> Vec<Object> {
    Layout::build(service, backends.to_vec(), stored).1.desired
}

fn backend(name: &str, port: i32) -> Backend {
    Backend {
        name: name.to_owned(),
        namespace: "shop".to_owned(),
        uid: format!("uid-{name}"),
        address: format!("10.0.0.{}", name.len()),
        node: Some("n1".to_owned()),
        zone: None,
        hostname: None,
        serving: true,
        terminating: false,
        ports: BTreeMap::from([(("http".to_owned(), "TCP".to_owned()), port)]),
    }
}

fn conditions(slice: &Object, at: usize) -> (bool, bool, bool) {
    let conditions = slice.pointer(&format!("/endpoints/{at}/conditions")).unwrap();
    let is = |name: &str| conditions[name].as_bool().unwrap();
    (is("ready"), is("serving"), is("terminating"))
}

#[test]
fn endpoint_conditions_are_ready_serving_and_terminating() {
    let table = [
        (true, false, (true, true, false)),
        (false, false, (false, false, false)),
        (true, true, (false, true, true)),
        (false, true, (false, false, true)),
    ];
    for (serving, terminating, expected) in table {
        let backend = Backend { serving, terminating, ..backend("a", 8080) };
        let slices = slices(&typed(service("web")), &[backend]);
        assert_eq!(conditions(&slices[0], 0), expected, "{serving} {terminating}");
    }
}

#[test]
fn an_endpoint_has_the_host_name_that_its_pod_has_below_the_service() {
    for (subdomain, hostname) in [("web", Some("db-0")), ("other", None)] {
        let own = Some(("db-0".to_owned(), subdomain.to_owned()));
        let backend = Backend { hostname: own, ..backend("a", 8080) };
        let slice = slices(&typed(service("web")), &[backend]).remove(0);
        let found = slice.pointer("/endpoints/0/hostname").and_then(Value::as_str);
        assert_eq!(found, hostname, "{subdomain}");
    }
}

#[test]
fn a_service_may_publish_pods_that_are_not_ready() {
    let early = with_spec(service("web"), &json!({ "publishNotReadyAddresses": true }));
    let backend = Backend { serving: false, ..backend("a", 8080) };
    assert_eq!(conditions(&slices(&typed(early), &[backend])[0], 0), (true, false, false));
}

#[test]
fn a_traffic_distribution_gives_hints_to_ready_endpoints() {
    let zones = json!([{ "name": "north" }]);
    let nodes = json!([{ "name": "n1" }]);
    for (distribution, zone, serving, expected) in [
        (None, Some("north"), true, None),
        (Some("PreferClose"), Some("north"), true, Some(json!({ "forZones": zones }))),
        (Some("PreferSameZone"), Some("north"), true, Some(json!({ "forZones": zones }))),
        (Some("PreferSameZone"), Some("north"), false, None),
        (Some("PreferSameZone"), None, true, None),
        (Some("PreferSameNode"), None, true, Some(json!({ "forNodes": nodes }))),
        (
            Some("PreferSameNode"),
            Some("north"),
            true,
            Some(json!({ "forNodes": nodes, "forZones": zones })),
        ),
    ] {
        let near = with_spec(service("web"), &json!({ "trafficDistribution": distribution }));
        let backend = Backend { serving, zone: zone.map(str::to_owned), ..backend("a", 8080) };
        let slice = slices(&typed(near), &[backend]).remove(0);
        assert_eq!(slice.pointer("/endpoints/0/hints"), expected.as_ref(), "{distribution:?}");
    }
}

#[test]
fn a_slice_names_its_pods_ports_and_service() {
    let slices = slices(&typed(service("web")), &[backend("bb", 8080), backend("a", 8080)]);
    assert_eq!(slices.len(), 1);
    let slice = &slices[0];
    assert_eq!(slice.metadata.labels[SERVICE_NAME], "web");
    assert_eq!(slice.metadata.controller().unwrap().kind, "Service");
    let port = json!({ "name": "web", "protocol": "TCP", "port": 8080 });
    assert_eq!(slice.pointer("/ports"), Some(&json!([port])), "the named port is resolved");
    assert_eq!(slice.pointer("/addressType"), Some(&json!("IPv4")));
    let first = slice.pointer("/endpoints/0").unwrap();
    assert_eq!(first["targetRef"]["name"], "a", "sorted by pod");
    assert_eq!((&first["addresses"], &first["nodeName"]), (&json!(["10.0.0.1"]), &json!("n1")));
}

#[tokio::test]
async fn a_named_port_may_be_that_of_a_sidecar() {
    let mut pod = pod("a", "web");
    let sidecar = json!({ "name": "proxy", "image": "proxy:1", "restartPolicy": "Always",
        "ports": [{ "name": "http", "containerPort": 8080 }] });
    edit::set_field(&mut pod, &["spec", "initContainers"], json!([sidecar]));
    pod.body.insert("status".to_owned(), running_status("a"));
    let backend = desired::backend(&World::new().await.settled().await, &pod).unwrap();
    let slice = slices(&typed(service("web")), &[backend]).remove(0);
    assert_eq!(slice.pointer("/ports/0/port"), Some(&json!(8080)));
}

#[test]
fn pods_whose_named_port_differs_get_a_slice_of_their_own() {
    let slices = slices(&typed(service("web")), &[backend("a", 8080), backend("bb", 9090)]);
    let mut ports: Vec<&Value> = slices.iter().filter_map(|s| s.pointer("/ports/0/port")).collect();
    ports.sort_by_key(|port| port.as_i64());
    assert_eq!(ports, [&json!(8080), &json!(9090)]);
    assert_ne!(slices[0].metadata.name, slices[1].metadata.name);
}

#[test]
fn a_service_without_pods_has_one_empty_slice() {
    let slices = slices(&typed(service("web")), &[]);
    assert_eq!(slices.len(), 1);
    assert_eq!(slices[0].pointer("/endpoints"), Some(&json!([])));
    assert_eq!(slices[0].pointer("/ports/0"), None);
}

#[test]
fn many_pods_share_slices_and_one_that_changes_changes_one_of_them() {
    let service = typed(service("web"));
    let mut pods: Vec<Backend> = (0..1234).map(|at| backend(&format!("p{at}"), 8080)).collect();
    let mut stored: Vec<Arc<Object>> = slices(&service, &pods).into_iter().map(Arc::new).collect();
    let counts: Vec<usize> = stored.iter().map(|it| items(it, "/endpoints").len()).collect();
    assert_eq!(stored.len(), 13);
    assert!(counts.iter().all(|count| (1..=100).contains(count)), "{counts:?}");
    // The first slice has the same name as the only slice of a small service.
    let alone = slices(&service, &pods[..1]).remove(0);
    assert!(stored.iter().any(|it| it.metadata.name == alone.metadata.name));
    pods[700].serving = false;
    let changes = diff(&stored, slices_after(&service, &pods, &stored));
    assert!(matches!(changes[..], [Change::Update { .. }]), "{}", changes.len());
    // One pod is replaced by another; then only a few are left.
    pods.remove(50);
    pods.push(backend("new", 8080));
    let next = slices_after(&service, &pods, &stored);
    assert!(diff(&stored, next.clone()).len() <= 3);
    stored = next.into_iter().map(Arc::new).collect();
    pods.truncate(2);
    let few = slices_after(&service, &pods, &stored);
    assert!(matches!(&few[..], [one] if one.pointer("/endpoints/1").is_some()), "{few:?}");
    assert_eq!(slices_after(&service, &[], &stored).len(), 1);
}

#[test]
fn a_change_of_one_pod_reads_one_slice() {
    let service = typed(service("web"));
    let pods: Vec<Backend> = (0..3000).map(|at| backend(&format!("p{at}"), 8080)).collect();
    let (mut layout, all) = Layout::build(&service, pods, &[]);
    let looks = Cell::new(0);
    let stored = |name: &str| {
        looks.set(looks.get() + 1);
        all.desired.iter().find(|slice| slice.metadata.name == name).cloned().map(Arc::new)
    };
    let waiting = Backend { serving: false, ..backend("p700", 8080) };
    let pod = BTreeMap::from([("p700".to_owned(), Some(waiting))]);
    let revised = layout.revise(&service, pod, stored);
    assert_eq!((all.desired.len(), revised.desired.len(), looks.get()), (30, 1, 1));
    assert!(matches!(diff(&revised.existing, revised.desired)[..], [Change::Update { .. }]));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    /// Compares incremental updates with a full evaluation. A pod is deleted, or serves or not, on
    /// one of two ports.
    #[test]
    fn incremental_evaluation_equals_full_evaluation(
        others in prop_oneof![Just(0usize), Just(198)],
        events in prop::collection::vec((0u8..5, prop::option::of((any::<bool>(), 0i32..2))), 1..16),
    ) {
        let service = typed(service("web"));
        let other = |at: usize| backend(&format!("other-{at}"), 8080);
        let mut pods: BTreeMap<String, Backend> =
            (0..others).map(|at| (other(at).name, other(at))).collect();
        let all = |pods: &BTreeMap<String, Backend>| pods.values().cloned().collect::<Vec<_>>();
        let (mut layout, first) = Layout::build(&service, all(&pods), &[]);
        let entry = |slice: Object| (slice.metadata.name.clone(), Arc::new(slice));
        let mut stored: BTreeMap<String, Arc<Object>> =
            first.desired.into_iter().map(entry).collect();
        for (number, event) in events {
            let name = format!("p{number}");
            let new = event.map(|(serving, port)| Backend { serving, ..backend(&name, 8080 + port) });
            pods.remove(&name);
            pods.extend(new.clone().map(|new| (name.clone(), new)));
            let changed = BTreeMap::from([(name, new)]);
            let revised = layout.revise(&service, changed, |name| stored.get(name).cloned());
            prop_assert!(revised.are_as_left);
            for slice in &revised.existing {
                stored.remove(&slice.metadata.name);
            }
            stored.extend(revised.desired.into_iter().map(entry));
            let now: Vec<Arc<Object>> = stored.values().cloned().collect();
            let (whole, checked) = Layout::build(&service, all(&pods), &now);
            prop_assert_eq!(diff(&now, checked.desired).len(), 0, "after {:?}", event);
            prop_assert_eq!(&layout, &whole);
        }
    }
}

#[tokio::test]
async fn only_the_changed_slice_is_evaluated_unless_another_is_modified() {
    let (world, slices) = (World::new().await, EndpointSlices::default());
    let watches = slices.watches();
    world.create(service("web")).await;
    for at in 0..120 {
        world
            .create_with_status(serving_pod(&format!("p{at}"), &format!("10.0.0.{at}"), "n1"))
            .await;
    }
    let key = ObjectKey::namespaced("shop", "web");
    let first = world.settled().await;
    let cx = Context::new("test", first.clone(), world.objects.clone());
    slices.reconcile(&cx, &key).await.unwrap();
    let looked_at = |snapshot: &Snapshot| {
        let service = snapshot.get::<Service>(&key).unwrap();
        let selector = selector(&service).unwrap();
        let view = View { snapshot, service: &service, selector: &selector };
        let (mut layout, revised) = slices.look(&key, view);
        let writes = diff(&revised.existing, revised.desired.clone()).len();
        let older = view.older(&mut layout, &revised).is_some();
        (revised.desired.len(), writes, older)
    };
    world.set_pod_status("p7", json!({ "phase": "Running", "podIP": "10.0.0.7" })).await;
    let second = world.settled().await;
    report_changes(&watches, &first, &second);
    assert_eq!(looked_at(&second), (1, 1, true));
    // The result was not written, so everything is evaluated again.
    assert_eq!(looked_at(&second), (2, 1, true));
    let cx = Context::new("test", second.clone(), world.objects.clone());
    slices.reconcile(&cx, &key).await.unwrap();
    let name = existing(&second, "shop", "web")[0].metadata.name.clone();
    world.delete("discovery.k8s.io/EndpointSlice", Some("shop"), &name).await;
    let third = world.settled().await;
    report_changes(&watches, &second, &third);
    assert_eq!(looked_at(&third).0, 2, "somebody has deleted one");
}

#[test]
fn legacy_endpoints_are_truncated_at_1000_addresses() {
    let service = typed(service("web"));
    let mut pods: Vec<Backend> = (0..1100).map(|at| backend(&format!("p{at}"), 8080)).collect();
    pods.iter_mut().take(300).for_each(|pod| pod.serving = false);
    let whole = endpoints::of_slices(&service.object, &slices(&service, &pods));
    let count = |list| whole.pointer(list).unwrap().as_array().unwrap().len();
    assert_eq!((count("/subsets/0/addresses"), count("/subsets/0/notReadyAddresses")), (800, 200));
    assert_eq!(whole.metadata.annotations["endpoints.kubernetes.io/over-capacity"], "truncated");
    let few = endpoints::of_slices(&service.object, &slices(&service, &pods[300..]));
    assert!(few.metadata.annotations.is_empty());
}

#[test]
fn only_changed_slices_are_written() {
    let service = typed(service("web"));
    let desired = || slices(&service, &[backend("a", 8080)]);
    let existing: Vec<Arc<Object>> = desired().into_iter().map(Arc::new).collect();
    assert_eq!(diff(&existing, desired()), []);
    assert!(matches!(diff(&[], desired())[..], [Change::Create(_)]));
    let ending = Backend { terminating: true, ..backend("a", 8080) };
    let changed = diff(&existing, slices(&service, &[ending]));
    assert!(matches!(changed[..], [Change::Update { .. }]), "{changed:?}");
    let moved = diff(&existing, slices(&service, &[backend("a", 9090)]));
    assert!(matches!(moved[..], [Change::Create(_), Change::Delete { .. }]), "{moved:?}");
}

fn without_selector(name: &str) -> Object {
    let mut service = service(name);
    service.body["spec"].as_object_mut().unwrap().remove("selector");
    service
}

fn serving_pod(name: &str, address: &str, node: &str) -> Object {
    let mut pod = pod_on(name, node);
    let ports = json!([{ "name": "http", "containerPort": 8080 }]);
    pod.body["spec"]["containers"][0]["ports"] = ports;
    let mut status = running_status(name);
    status["podIP"] = json!(address);
    pod.body.insert("status".into(), status);
    pod
}

#[test]
fn an_endpoint_names_its_zone_and_a_slice_says_whether_its_service_has_an_address() {
    let (cache, feeder) = quorate_reconcile::Cache::builder().synced(Arc::default(), []);
    feeder.put(crate::testing::node("n1", &json!({ "topology.kubernetes.io/zone": "north" })));
    let pod = serving_pod("a", "10.0.0.1", "n1");
    let backend = desired::backend(&cache.snapshot(), &pod).unwrap();
    for (address, is_headless) in [("None", true), ("10.96.0.7", false)] {
        let service = with_spec(service("web"), &json!({ "clusterIP": address }));
        let slice = slices(&typed(service), std::slice::from_ref(&backend)).remove(0);
        assert_eq!(slice.pointer("/endpoints/0/zone"), Some(&json!("north")));
        let labels = &slice.metadata.labels;
        assert_eq!(labels.contains_key("service.kubernetes.io/headless"), is_headless);
    }
}

/// The endpoints of `web` by address, and whether each is ready.
fn ready(snapshot: &Snapshot) -> BTreeMap<String, bool> {
    let slices = existing(snapshot, "shop", "web");
    let endpoints = slices.iter().filter_map(|slice| slice.pointer("/endpoints")?.as_array());
    let pair = |endpoint: &Value| {
        let address = endpoint["addresses"][0].as_str().unwrap().to_owned();
        (address, endpoint["conditions"]["ready"].as_bool().unwrap())
    };
    endpoints.flat_map(|endpoints| endpoints.iter().map(pair)).collect()
}

#[tokio::test]
async fn endpoints_follow_pods_and_nodes() {
    let world = World::with_nodes(&["n1"]).await;
    world.create(service("web")).await;
    let _running = world.start(vec![Arc::new(EndpointSlices::default())]);
    for (name, address) in [("a", "10.0.0.1"), ("b", "10.0.0.2")] {
        world.create_with_status(serving_pod(name, address, "n1")).await;
    }
    let when = async |what: &str, one: bool, two: bool| {
        let expected = BTreeMap::from([("10.0.0.1".to_owned(), one), ("10.0.0.2".to_owned(), two)]);
        world.wait(what, |snapshot| ready(snapshot) == expected).await;
    };
    when("both ready", true, true).await;
    world.set_pod_status("a", json!({ "phase": "Running", "podIP": "10.0.0.1" })).await;
    when("one is not ready", false, true).await;
    world.delete("/Pod", Some("shop"), "b").await;
    when("the other is ending", false, false).await;
    let status = serving_pod("a", "10.0.0.1", "n1").body["status"].clone();
    world.set_pod_status("a", status).await;
    when("one is ready again", true, false).await;
    for status in ["Unknown", "True", "False"] {
        let conditions = json!({ "conditions": [{ "type": "Ready", "status": status }] });
        world.set_node_status("n1", conditions).await;
        when(status, status == "True", false).await;
    }
}

#[tokio::test]
async fn a_service_without_a_selector_is_left_alone() {
    let services = [without_selector("manual"), service("web")];
    let (world, _running) = World::new().await.run(EndpointSlices::default(), services).await;
    world.wait("the other has a slice", |s| existing(s, "shop", "web").len() == 1).await;
    assert!(existing(&world.settled().await, "shop", "manual").is_empty());
}

#[test]
fn legacy_endpoints_match_the_slices() {
    let waiting = Backend { serving: false, ..backend("bb", 8080) };
    let ending = Backend { terminating: true, ..backend("ccc", 8080) };
    let service = typed(service("web"));
    let slices = slices(&service, &[backend("a", 8080), waiting, ending]);
    let whole = endpoints::of_slices(&service.object, &slices);
    assert_eq!(whole.key(), service.object.key());
    let subset = whole.pointer("/subsets/0").unwrap();
    let ips = |list: &str| -> Vec<&Value> {
        subset[list].as_array().into_iter().flatten().map(|address| &address["ip"]).collect()
    };
    assert_eq!(ips("addresses"), ["10.0.0.1"]);
    assert_eq!(ips("notReadyAddresses"), ["10.0.0.2"]);
    assert_eq!(subset["ports"], json!([{ "name": "web", "protocol": "TCP", "port": 8080 }]));
    assert_eq!(subset["addresses"][0]["targetRef"]["name"], "a");
}

/// The controller with a service without a selector, whose `Endpoints` have one address with this port.
async fn mirroring(name: &str, port: Value) -> (World, quorate_reconcile::Running) {
    let (world, running) = World::running(EndpointSlices::default()).await;
    world.create(without_selector(name)).await;
    let mut endpoints = Object::new::<Endpoints>(crate::testing::key(name));
    let subsets = json!([{ "addresses": [{ "ip": "10.9.0.1" }], "ports": [port] }]);
    endpoints.body.insert("subsets".into(), subsets);
    world.create(endpoints).await;
    (world, running)
}

#[tokio::test]
async fn manual_endpoints_are_mirrored_to_slices() {
    let (world, _running) = mirroring("db", json!({ "port": 5432 })).await;
    let mirrored = |snapshot: &Snapshot| managed(snapshot, "shop", "db", endpoints::MIRROR);
    let slice = world.until("a slice", |snapshot| mirrored(snapshot).first().cloned()).await;
    assert_eq!(slice.pointer("/endpoints/0/addresses"), Some(&json!(["10.9.0.1"])));
    assert_eq!(slice.pointer("/ports/0/port"), Some(&json!(5432)));
    world.delete("/Endpoints", Some("shop"), "db").await;
    world.wait("none", |snapshot| mirrored(snapshot).is_empty()).await;
}

#[tokio::test]
async fn a_service_that_gets_a_selector_takes_over_the_slices_that_mirrored_its_endpoints() {
    let port = json!({ "name": "web", "port": 8080, "protocol": "TCP" });
    let (world, _running) = mirroring("web", port).await;
    let mirrored = |snapshot: &Snapshot| managed(snapshot, "shop", "web", endpoints::MIRROR).len();
    world.wait("a mirrored slice", |s| mirrored(s) == 1).await;
    world.create_with_status(serving_pod("a", "10.0.0.1", "n1")).await;
    world.set_spec("/Service", "web", &["selector"], json!({ "app": "web" })).await;
    let expected = BTreeMap::from([("10.0.0.1".to_owned(), true)]);
    world.wait("the pod", |s| ready(s) == expected && mirrored(s) == 0).await;
}

#[tokio::test]
async fn large_legacy_endpoints_are_written_once_for_many_changes() {
    let world = World::with_nodes(&["n1"]).await;
    let add = async |number: usize| {
        let pod = serving_pod(&format!("p{number}"), &format!("10.0.0.{number}"), "n1");
        world.create_with_status(pod).await;
    };
    for number in 1..=101 {
        add(number).await;
    }
    let key = world.create(service("web")).await.key();
    let addresses = |snapshot: &Snapshot| {
        let endpoints = snapshot.object(&Endpoints::group_kind(), &key);
        endpoints.map_or(0, |it| items(&it, "/subsets/0/addresses").count())
    };
    let _running = world.start(vec![Arc::new(EndpointSlices::default())]);
    world.wait("the first write", |snapshot| addresses(snapshot) == 101).await;
    for number in 102..=105 {
        add(number).await;
        world.wait("the slices follow", |snapshot| ready(snapshot).len() == number).await;
    }
    assert_eq!(addresses(&world.settled().await), 101);
    world.pass(std::time::Duration::from_secs(2)).await;
    world.wait("the second write", |snapshot| addresses(snapshot) == 105).await;
}
