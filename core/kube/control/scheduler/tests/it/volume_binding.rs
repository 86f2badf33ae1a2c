//! `VolumeBinding`, as documented under "Storage Classes", "Volume Binding Mode", together with the
//! checks of Kubernetes' `VolumeZone`, `VolumeRestrictions` and `NodeVolumeLimits`.

use crate::manifest::{
    claiming, class, examine, node, on, pod, refusals, volume_claim, volume_on, with,
};
use quorate_scheduler::SchedulerProfile;
use serde_json::{Value, json};

const ZONE: &str = "topology.kubernetes.io/zone";

/// Two nodes in different zones, and a class for each way in which volumes come to be.
fn cluster(more: &[Value]) -> Vec<Value> {
    let on_b = json!([{ "matchLabelExpressions": [{ "key": "host", "values": ["b"] }] }]);
    let fixed = [
        node("a", json!({ "metadata": { "labels": { ZONE: "x" } } })),
        node("b", json!({ "metadata": { "labels": { ZONE: "y" } } })),
        class("disks", "kubernetes.io/no-provisioner", "WaitForFirstConsumer"),
        class("made", "example.com/maker", "WaitForFirstConsumer"),
        class("at-once", "example.com/maker", "Immediate"),
        with(
            class("made-on-b", "example.com/maker", "WaitForFirstConsumer"),
            json!({ "allowedTopologies": on_b }),
        ),
    ];
    fixed.into_iter().chain(more.iter().cloned()).collect()
}

/// The claim `data`.
fn claim(class: &str, changes: Value) -> Value {
    with(with(volume_claim("data", class), json!({ "metadata": { "uid": "data" } })), changes)
}

/// A volume that only node `b` reaches.
fn volume(changes: Value) -> Value {
    with(volume_on("b", "v", "2Gi"), changes)
}

fn user(name: &str) -> Value {
    pod(name, claiming("data"))
}

#[test]
fn a_pod_runs_where_its_claims_can_be_met() {
    let unbound = "pod has unbound immediate PersistentVolumeClaims";
    let none = "node(s) didn't find available persistent volumes to bind";
    let bound = json!({ "spec": { "volumeName": "v" } });
    let of_claim = json!({ "namespace": "default", "name": "data", "uid": "data" });
    let taken = json!({ "spec": { "claimRef": of_claim } });
    let in_zones =
        json!({ "metadata": { "labels": { ZONE: "y__z" } }, "spec": { "nodeAffinity": null } });
    let selected =
        json!({ "metadata": { "annotations": { "volume.kubernetes.io/selected-node": "b" } } });
    let clone =
        json!({ "spec": { "dataSource": { "kind": "PersistentVolumeClaim", "name": "a" } } });
    let table = [
        ("no claim", vec![], "persistentvolumeclaim \"data\" not found", false),
        (
            "a bound claim",
            vec![claim("disks", bound.clone()), volume(taken.clone())],
            "node(s) had volume node affinity conflict",
            true,
        ),
        (
            "one whose volume is in zones",
            vec![claim("disks", bound.clone()), with(volume(taken), in_zones)],
            "node(s) had no available volume zone",
            true,
        ),
        (
            "its volume is gone",
            vec![claim("disks", bound)],
            "persistentvolumeclaim \"data\" is bound to persistentvolume \"v\", which does not exist",
            false,
        ),
        ("a free volume", vec![claim("disks", json!({})), volume(json!({}))], none, true),
        ("one that lacks the data", vec![claim("disks", clone), volume(json!({}))], none, false),
        ("no volume", vec![claim("disks", json!({}))], none, false),
        ("one that is made elsewhere", vec![claim("made", selected)], none, true),
        ("one that may be made elsewhere", vec![claim("made-on-b", json!({}))], none, true),
        ("one that is made without a pod", vec![claim("at-once", json!({}))], unbound, false),
    ];
    for (what, objects, why, fits_b) in table {
        let refusals = refusals(&cluster(&objects), &user("new"));
        let why = format!("VolumeBinding: {why}");
        assert_eq!(refusals.get("a"), Some(&why), "{what}");
        assert_eq!(refusals.get("b"), (!fits_b).then_some(&why), "{what}");
    }
    let made = cluster(&[claim("made", json!({}))]);
    assert!(refusals(&made, &user("new")).is_empty(), "a volume can be made on every node");
}

#[test]
fn a_read_write_once_pod_claim_is_for_one_pod() {
    let cluster = |mode: &str| {
        let modes = json!({ "spec": { "accessModes": [mode] } });
        cluster(&[claim("made", modes), on("a", user("first"))])
    };
    let why = "VolumeRestrictions: node(s) unavailable due to PersistentVolumeClaim with \
               ReadWriteOncePod access mode already in-use by another pod";
    let refusals_of = |mode| refusals(&cluster(mode), &user("second"));
    assert_eq!(refusals_of("ReadWriteOncePod")["b"], why);
    assert!(refusals_of("ReadWriteOnce").is_empty());
    let profile = SchedulerProfile::default().without("VolumeRestrictions");
    assert_eq!(examine(&cluster("ReadWriteOncePod"), &user("second"), &profile).best.len(), 2);
}

#[test]
fn a_node_has_no_more_volumes_of_a_driver_than_that_allows() {
    let driver = "disks.example.com";
    let bound = |name: &str| {
        let names = json!({ "metadata": { "name": name, "uid": name } });
        let of_claim = json!({ "namespace": "default", "name": name, "uid": name });
        let source = json!({ "driver": driver, "volumeHandle": name });
        let source = json!({ "csi": source, "claimRef": of_claim, "nodeAffinity": null });
        let claim = claim("disks", json!({ "spec": { "volumeName": name } }));
        [with(claim, names.clone()), with(volume(json!({ "spec": source })), names)]
    };
    let user = |name: &str, claim: &str| pod(name, claiming(claim));
    let limits = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "CSINode", "metadata": { "name": "a" },
        "spec": { "drivers": [{ "name": driver, "nodeID": "a", "allocatable": { "count": 1 } }] },
    });
    let there = [limits, on("a", user("there", "one"))];
    let objects: Vec<Value> = [bound("one"), bound("two"), there].into_iter().flatten().collect();
    let refusals_of = |claim| refusals(&cluster(&objects), &user("new", claim));
    let why = "NodeVolumeLimits: node(s) exceed max volume count".to_owned();
    assert_eq!(refusals_of("two"), [("a".to_owned(), why)].into());
    assert!(refusals_of("one").is_empty(), "that volume is there already");
    let profile = SchedulerProfile::default().without("NodeVolumeLimits");
    assert!(examine(&cluster(&objects), &user("new", "two"), &profile).refused.is_empty());
}

#[test]
fn a_higher_priority_pod_preempts_the_user_of_its_claim() {
    let modes = json!({ "spec": { "accessModes": ["ReadWriteOncePod"] } });
    let cluster = cluster(&[claim("made", modes), on("a", user("first"))]);
    let urgent = with(user("second"), json!({ "spec": { "priority": 9 } }));
    let found = examine(&cluster, &urgent, &SchedulerProfile::default());
    let (node, victims) = found.preemption.unwrap();
    assert_eq!((node.as_str(), victims[0].name.as_str(), victims.len()), ("a", "first", 1));
}

#[test]
fn a_volume_is_provisioned_where_its_driver_reports_room() {
    let object = |kind: &str, metadata: Value| json!({ "apiVersion": "storage.k8s.io/v1", "kind": kind, "metadata": metadata });
    let driver = object("CSIDriver", json!({ "name": "example.com/maker" }));
    let pool = with(
        object("CSIStorageCapacity", json!({ "namespace": "default", "name": "y" })),
        json!({ "storageClassName": "made", "capacity": "1Ti", "nodeTopology": { "matchLabels": { ZONE: "y" } } }),
    );
    for (reports, changes, refused) in [
        (false, json!({}), &[][..]),
        (true, json!({}), &["a"]),
        (true, json!({ "capacity": "1Ki" }), &["a", "b"]),
        (true, json!({ "maximumVolumeSize": "1Ki" }), &["a", "b"]),
        (true, json!({ "storageClassName": "disks" }), &["a", "b"]),
        (true, json!({ "nodeTopology": null }), &["a", "b"]),
    ] {
        let driver = with(driver.clone(), json!({ "spec": { "storageCapacity": reports } }));
        let objects = [claim("made", json!({})), driver, with(pool.clone(), changes.clone())];
        let found = refusals(&cluster(&objects), &user("new"));
        assert_eq!(found.keys().map(String::as_str).collect::<Vec<_>>(), refused, "{changes}");
        assert!(
            found.values().all(|why| why.ends_with("did not have enough free storage")),
            "{found:?}"
        );
    }
}
