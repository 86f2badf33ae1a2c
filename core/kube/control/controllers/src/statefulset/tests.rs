use super::owned_pods::OwnedPod;
use super::*;
use crate::garbage::GarbageCollector;
use crate::testing::{
    Fleet, World, find, images, names_of, pod, pods as all_pods, report_changes, running_status,
    volume_claim, with_spec, workload,
};
use crate::workload::totals::Totals;
use proptest::prelude::*;
use quorate_reconcile::Running;
use quorate_resources::Propagation;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const SET: &str = "apps/StatefulSet";

fn serving(ordinal: i32, hash: &str) -> OwnedPod {
    let (ordinal, hash) = (Some(ordinal), hash.to_owned());
    OwnedPod { ordinal, hash, is_available: true, ..OwnedPod::default() }
}

fn faulty(ordinal: i32, hash: &str) -> OwnedPod {
    OwnedPod { is_available: false, ..serving(ordinal, hash) }
}

fn ending(ordinal: i32, hash: &str) -> OwnedPod {
    OwnedPod { is_deleting: true, ..serving(ordinal, hash) }
}

fn owned(pods: impl IntoIterator<Item = OwnedPod>) -> OwnedPods {
    let mut all = OwnedPods::default();
    pods.into_iter().for_each(|pod| all.put(format!("{:?}", pod.ordinal), Some(pod)));
    all
}

fn wanted(ordered: bool, partition: Option<i32>, replicas: i32) -> DesiredSet {
    let (ordinals, update) = (Indexes::from(0..replicas), "new".to_owned());
    DesiredSet { ordered, ordinals, update, partition, max_unavailable: 1 }
}

/// The test case; whether pods are ordered, the partition, the number of replicas, and the pods;
/// which pods are created and deleted.
type Case = (&'static str, bool, Option<i32>, i32, Vec<OwnedPod>, &'static [i32], &'static [i32]);

#[test]
fn a_step_creates_and_deletes_the_expected_pods() {
    let (new, old) = (|at| serving(at, "new"), |at| serving(at, "old"));
    let (down, going) = (|at| faulty(at, "new"), |at| ending(at, "new"));
    let stuck = |at| faulty(at, "old");
    let ended = OwnedPod { has_ended: true, ..down(0) };
    let (all, none): (_, &[i32]) = (Some(0), &[]);
    let table: Vec<Case> = vec![
        ("the first comes first", true, all, 2, vec![], &[0], none),
        ("the next waits for it", true, all, 2, vec![down(0)], none, none),
        ("and comes when it serves", true, all, 2, vec![new(0)], &[1], none),
        ("a gap is filled first", true, all, 3, vec![new(0), down(2)], &[1], none),
        ("in parallel all at once", false, all, 2, vec![], &[0, 1], none),
        ("one that ended is made anew", true, all, 2, vec![ended.clone()], none, &[0]),
        ("and holds up no other in parallel", false, all, 2, vec![ended], &[1], &[0]),
        ("one that is ending is waited for", true, all, 2, vec![going(0)], none, none),
        ("the last goes first", true, all, 1, vec![new(0), new(1), new(2)], none, &[2]),
        ("one after another", true, all, 1, vec![new(0), new(1), going(2)], none, none),
        (
            "also if one before it is faulty",
            true,
            all,
            1,
            vec![new(0), down(1), new(2)],
            none,
            &[2],
        ),
        ("but not both at once", true, all, 1, vec![new(0), down(1), down(2)], none, none),
        ("a faulty one that is last goes", true, all, 1, vec![new(0), down(1)], none, &[1]),
        ("in parallel all go", false, all, 1, vec![new(0), new(1), new(2)], none, &[1, 2]),
        ("an exchange begins at the end", true, all, 3, vec![old(0), old(1), old(2)], none, &[2]),
        ("goes on when that serves", true, all, 3, vec![old(0), old(1), new(2)], none, &[1]),
        ("not before", false, all, 3, vec![old(0), old(1), down(2)], none, none),
        ("unless it is the faulty one", false, all, 2, vec![old(0), stuck(1)], none, &[1]),
        ("which waits for those after it", false, all, 2, vec![stuck(0), down(1)], none, none),
        ("and for no others", false, all, 2, vec![stuck(0), old(1)], none, &[1]),
        ("stops at the partition", true, Some(2), 3, vec![old(0), old(1), new(2)], none, none),
        ("or is left to others", true, None, 2, vec![old(0), old(1)], none, none),
    ];
    for (what, ordered, partition, replicas, pods, create, delete) in table {
        let plan = plan::plan(&owned(pods), &wanted(ordered, partition, replicas));
        assert_eq!((&plan.create[..], &plan.delete[..]), (create, delete), "{what}");
    }
    let two = DesiredSet { max_unavailable: 2, ..wanted(true, all, 3) };
    let plan = plan::plan(&owned([old(0), old(1), old(2)]), &two);
    assert_eq!(plan.delete, [2, 1], "two at a time if that is allowed");
    let pods = [stuck(0), stuck(1), old(2)];
    let plan = plan::plan(&owned(pods), &DesiredSet { ordered: false, ..two });
    assert_eq!(plan.delete, [1, 0], "those that do not serve make room for the update");
}

proptest! {
    /// Whatever fails meanwhile, an ordered update never makes a second pod unavailable.
    #[test]
    fn a_rolling_update_completes_with_at_most_one_pod_unavailable(
        count in 1i32..6,
        partition in 0i32..6,
        faults in prop::collection::vec(any::<u8>(), 0..40),
    ) {
        let mut pods: BTreeMap<i32, OwnedPod> =
            (0..count).map(|at| (at, serving(at, "old"))).collect();
        let wanted = wanted(true, Some(partition), count);
        let mut faults = faults.into_iter();
        for _ in 0..200 {
            let plan = plan::plan(&owned(pods.values().cloned()), &wanted);
            pods.retain(|at, _| !plan.delete.contains(at));
            for at in plan.create {
                let hash = if at < partition { "old" } else { "new" };
                // A new pod is not ready at once.
                pods.insert(at, faulty(at, hash));
            }
            let serving = pods.values().filter(|one| one.is_available).count();
            prop_assert!(serving + 1 >= usize::try_from(count).unwrap(), "{pods:?}");
            if faults.next().is_none_or(|fault| fault > 100) {
                pods.values_mut().for_each(|one| one.is_available = true);
            }
        }
        let hashes: Vec<&str> = pods.values().map(|one| one.hash.as_str()).collect();
        let expected: Vec<&str> =
            (0..count).map(|at| if at < partition { "old" } else { "new" }).collect();
        prop_assert_eq!(hashes, expected);
    }
}

#[test]
fn a_set_that_wants_two_billion_pods_gets_the_next_ones() {
    let pods = owned([serving(0, "new"), serving(3, "new"), serving(70_000, "new")]);
    let plan = plan::plan(&pods, &wanted(false, Some(0), i32::MAX));
    assert_eq!((plan.create.len(), &plan.create[..3]), (BATCH, &[1, 2, 4][..]));
}

#[test]
fn ordinals_are_read_from_names() {
    assert_eq!(desired::ordinal("db", "db-12"), Some(12));
    for other in ["db", "db-", "db-x", "db-01", "db-1-2", "web-1", "db--1"] {
        assert_eq!(desired::ordinal("db", other), None, "{other}");
    }
}

fn stateful_set(replicas: i32, spec: &Value) -> Object {
    let own = json!({ "replicas": replicas, "serviceName": "db" });
    with_spec(with_spec(workload("StatefulSet", "db", "db:1"), &own), spec)
}

fn with_claims(when_scaled: &str, when_deleted: &str) -> Value {
    let policy = json!({ "whenScaled": when_scaled, "whenDeleted": when_deleted });
    let spec = &volume_claim("data", "1Gi").body["spec"];
    let claim = json!({ "metadata": { "name": "data" }, "spec": spec });
    json!({ "persistentVolumeClaimRetentionPolicy": policy, "volumeClaimTemplates": [claim] })
}

fn names(pods: &[Arc<Object>]) -> Vec<String> {
    pods.iter().map(|pod| pod.metadata.name.clone()).collect()
}

fn claims_of(snapshot: &Snapshot) -> Vec<String> {
    names_of(snapshot, "/PersistentVolumeClaim")
}

/// The controller with the set `db`.
async fn start(replicas: i32, spec: &Value) -> (World, Running) {
    World::new().await.run(StatefulSets::default(), [stateful_set(replicas, spec)]).await
}

#[tokio::test]
async fn ordered_pods_start_in_order_and_terminate_in_reverse() {
    let (world, _running) = start(3, &json!({})).await;
    let first = world.pods_when("the first", |pods| names(pods) == ["db-0"]).await;
    for (pointer, value) in [("/spec/hostname", "db-0"), ("/spec/subdomain", "db")] {
        assert_eq!(first[0].pointer(pointer), Some(&json!(value)), "{pointer}");
    }
    assert_eq!(first[0].metadata.labels["apps.kubernetes.io/pod-index"], "0");
    world.pass(Duration::from_secs(5)).await;
    assert_eq!(names(&world.pods().await), ["db-0"], "it does not serve yet");
    let _fleet = world.fleet(&["n1"]);
    let done = |status: &Value| status["readyReplicas"] == 3 && status["currentReplicas"] == 3;
    world.status_when(SET, "db", done).await;
    let (_, mut changes) = world.cache.subscribe();
    world.set_spec(SET, "db", &["replicas"], json!(0)).await;
    loop {
        let left = names(&all_pods(&changes.next().await.unwrap().snapshot));
        assert_eq!(left, ["db-0", "db-1", "db-2"][..left.len()], "the last goes first");
        if left.is_empty() {
            break;
        }
    }
}

#[tokio::test]
async fn only_changed_pods_are_reevaluated() {
    let (world, sets) = (World::new().await, StatefulSets::default());
    let watches = sets.watches();
    world.create(stateful_set(2, &json!({ "podManagementPolicy": "Parallel" }))).await;
    let ready = async || {
        let set = world.reconcile(&sets, SET, "db").await;
        set.pointer("/status/readyReplicas").cloned()
    };
    for _ in 0..3 {
        assert_eq!(ready().await, None);
    }
    assert_eq!(names(&world.pods().await), ["db-0", "db-1"]);
    world.set_pod_status("db-0", running_status("db-0")).await;
    assert_eq!(ready().await, None, "nobody has told it");
    let before = world.settled().await;
    world.set_pod_status("db-1", running_status("db-1")).await;
    report_changes(&watches, &before, &world.settled().await);
    assert_eq!(ready().await, Some(json!(1)), "the one that it was told of");
}

#[tokio::test]
async fn a_pod_is_adopted_if_it_has_a_name_of_the_set() {
    let set = stateful_set(2, &json!({ "podManagementPolicy": "Parallel" }));
    let objects = [pod("db-0", "db"), pod("other", "db"), set];
    let (world, _running) = World::new().await.run(StatefulSets::default(), objects).await;
    let pods = world.pods_when("its second pod", |pods| pods.len() == 3).await;
    let owned = pods.iter().filter(|pod| pod.metadata.controller().is_some()).cloned();
    assert_eq!(names(&owned.collect::<Vec<_>>()), ["db-0", "db-1"]);
}

#[tokio::test]
async fn pods_that_a_former_set_has_left_are_not_replaced() {
    let world = World::new().await;
    let _running = world.start(vec![Arc::new(StatefulSets::default()), Arc::new(GarbageCollector)]);
    let _fleet = world.fleet(&["n1"]);
    let done = |status: &Value| status["readyReplicas"] == 2 && status["updatedReplicas"] == 2;
    let uids = async || {
        world.create(stateful_set(2, &json!({}))).await;
        world.status_when(SET, "db", done).await;
        let pods = world.pods().await;
        pods.iter().map(|pod| pod.metadata.uid.clone()).collect::<Vec<_>>()
    };
    let before = uids().await;
    world.delete_as(SET, Some("shop"), "db", Propagation::Orphan).await;
    world.gone(SET, "db").await;
    assert_eq!(uids().await, before);
}

#[tokio::test]
async fn a_deleted_claim_of_a_pending_pod_is_recreated() {
    let (world, _running) = start(1, &with_claims("Retain", "Retain")).await;
    let uid = |s: &Snapshot| find(s, "/PersistentVolumeClaim", "data-db-0")?.metadata.uid.clone();
    let first = world.until("a claim", uid).await;
    world.delete("/PersistentVolumeClaim", Some("shop"), "data-db-0").await;
    world.until("another one", |s| uid(s).filter(|uid| *uid != first)).await;
}

#[tokio::test]
async fn a_partition_counts_from_the_first_ordinal() {
    let strategy = json!({ "type": "RollingUpdate", "rollingUpdate": { "partition": 1 } });
    let spec = json!({ "ordinals": { "start": 5 }, "updateStrategy": strategy });
    let (world, _running) = start(2, &spec).await;
    let _fleet = world.fleet(&["n1"]);
    world.status_when(SET, "db", |status| status["readyReplicas"] == 2).await;
    world.set_image(SET, "db", "db:2").await;
    let done = |status: &Value| status["updatedReplicas"] == 1 && status["readyReplicas"] == 2;
    world.status_when(SET, "db", done).await;
    let pods = world.pods().await;
    assert_eq!(names(&pods), ["db-5", "db-6"]);
    assert_eq!(pods[0].pointer("/spec/containers/0/image"), Some(&json!("db:1")));
}

#[tokio::test]
async fn parallel_pod_management_creates_all_pods_at_once() {
    let (world, _running) = start(3, &json!({ "podManagementPolicy": "Parallel" })).await;
    world.pods_when("all", |pods| names(pods) == ["db-0", "db-1", "db-2"]).await;
}

#[tokio::test]
async fn a_rolling_update_stops_at_the_partition() {
    let (world, _running) = start(3, &json!({})).await;
    let _fleet = world.fleet(&["n1"]);
    world.status_when(SET, "db", |status| status["readyReplicas"] == 3).await;
    let strategy = json!({ "type": "RollingUpdate", "rollingUpdate": { "partition": 2 } });
    world.set_spec(SET, "db", &["updateStrategy"], strategy).await;
    world.set_image(SET, "db", "db:2").await;
    let at = |status: &Value, updated: i64| {
        status["updatedReplicas"] == updated && status["readyReplicas"] == 3
    };
    let half = world.status_when(SET, "db", |status| at(status, 1)).await;
    assert_ne!(half["currentRevision"], half["updateRevision"]);
    assert_eq!(images(&world.pods().await), ["db:1", "db:1", "db:2"]);
    // A pod below the partition that is replaced keeps its template.
    let uid = world.pods().await[0].metadata.uid.clone();
    world.delete("/Pod", Some("shop"), "db-0").await;
    world.pods_when("made anew", |pods| pods.len() == 3 && pods[0].metadata.uid != uid).await;
    assert_eq!(images(&world.pods().await), ["db:1", "db:1", "db:2"]);
    world.set_spec(SET, "db", &["updateStrategy", "rollingUpdate", "partition"], json!(0)).await;
    let is_current = |status: &Value| status["currentRevision"] == status["updateRevision"];
    let done = world.status_when(SET, "db", |status| at(status, 3) && is_current(status)).await;
    assert_eq!(done["currentReplicas"], 3);
    assert_eq!(done["currentRevision"], world.pods().await[0].metadata.labels[revision::HASH]);
    assert_eq!(images(&world.pods().await), ["db:2", "db:2", "db:2"]);
}

/// All controllers, once the two pods of a set with this retention policy are ready.
async fn two_with_claims(when_scaled: &str, when_deleted: &str) -> (World, Running, Fleet) {
    let world = World::new().await;
    world.create(stateful_set(2, &with_claims(when_scaled, when_deleted))).await;
    let (world, running) = world.run_all();
    let fleet = world.fleet(&["n1"]);
    world.status_when(SET, "db", |status| status["readyReplicas"] == 2).await;
    (world, running, fleet)
}

#[tokio::test]
async fn claims_survive_pod_replacement_and_follow_when_scaled() {
    let (world, _running, _fleet) = two_with_claims("Delete", "Retain").await;
    let made = world.pods().await;
    let claim = made[1].pointer("/spec/volumes/0/persistentVolumeClaim/claimName");
    assert_eq!(claim, Some(&json!("data-db-1")));
    assert_eq!(claims_of(&world.settled().await), ["data-db-0", "data-db-1"]);
    world.delete("/Pod", Some("shop"), "db-1").await;
    let uid = made[1].metadata.uid.clone();
    world.pods_when("made anew", |pods| pods.len() == 2 && pods[1].metadata.uid != uid).await;
    assert_eq!(claims_of(&world.settled().await), ["data-db-0", "data-db-1"], "it has its claim");
    world.set_spec(SET, "db", &["replicas"], json!(1)).await;
    world.wait("its claim goes with it", |s| claims_of(s) == ["data-db-0"]).await;
    world.delete(SET, Some("shop"), "db").await;
    world.pods_when("all pods go", <[Arc<Object>]>::is_empty).await;
    world.pass(Duration::from_secs(5)).await;
    assert_eq!(claims_of(&world.settled().await), ["data-db-0"], "what is kept is kept");
}

#[tokio::test]
async fn claims_are_deleted_with_the_set_under_when_deleted() {
    let (world, _running, _fleet) = two_with_claims("Retain", "Delete").await;
    world.set_spec(SET, "db", &["replicas"], json!(1)).await;
    world.pods_when("one is left", |pods| names(pods) == ["db-0"]).await;
    assert_eq!(claims_of(&world.settled().await), ["data-db-0", "data-db-1"], "kept when scaled");
    world.delete(SET, Some("shop"), "db").await;
    world.wait("all claims go", |s| claims_of(s).is_empty()).await;
}

#[tokio::test]
async fn a_pod_is_not_replaced_until_its_termination_is_confirmed() {
    let world = World::with_nodes(&["n1"]).await;
    let (world, _running) = world.run(StatefulSets::default(), [stateful_set(1, &json!({}))]).await;
    let fleet = world.fleet(&["n1"]);
    world.status_when(SET, "db", |status| status["readyReplicas"] == 1).await;
    fleet.kill("n1");
    world.delete("/Pod", Some("shop"), "db-0").await;
    world.pass(Duration::from_secs(60)).await;
    let pods = world.pods().await;
    assert!(pods.len() == 1 && pods[0].metadata.is_deleting(), "its agent has not confirmed");
}
