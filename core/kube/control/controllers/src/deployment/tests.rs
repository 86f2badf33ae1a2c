use super::desired;
use super::diff::{Sets, resize};
use super::status::{Failure, StatusInput, status, was_completed};
use crate::objects::edit;
use crate::testing::{annotated, with_spec, with_uid, workload};
use proptest::prelude::*;
use quorate_kinds::{Deployment, DeploymentSpec, ReplicaSet};
use quorate_planner::rollout::{Limits, Size, Sizes, grown, paused, recreate, rolling};
use quorate_resources::{Change, Object, Typed};
use serde_json::{Value, json};

fn spec(replicas: i64, surge: &Value, unavailable: &Value) -> DeploymentSpec {
    serde_json::from_value(json!({
        "replicas": replicas,
        "selector": {},
        "template": {},
        "strategy": {
            "type": "RollingUpdate",
            "rollingUpdate": { "maxSurge": surge, "maxUnavailable": unavailable },
        },
    }))
    .unwrap()
}

#[test]
fn percentages_round_towards_more_pods_as_in_kubernetes() {
    let table = [
        (10, json!("25%"), json!("25%"), 3, 2),
        (1, json!("25%"), json!("25%"), 1, 0),
        (4, json!("25%"), json!("25%"), 1, 1),
        (3, json!(2), json!(1), 2, 1),
        (10, json!("0%"), json!("5%"), 0, 1),
        (10, json!(0), json!("100%"), 0, 10),
        (2, json!(0), json!(9), 0, 2),
        (0, json!("25%"), json!("25%"), 0, 1),
    ];
    for (replicas, surge, unavailable, max_surge, max_unavailable) in table {
        let limits = desired::limits(&spec(replicas, &surge, &unavailable));
        let expected = Limits { desired: replicas, max_surge, max_unavailable };
        assert_eq!(limits, expected, "{replicas} {surge} {unavailable}");
    }
}

fn limits(desired: i64, max_surge: i64, max_unavailable: i64) -> Limits {
    Limits { desired, max_surge, max_unavailable }
}

fn size(wanted: i64, existing: i64, available: i64) -> Size {
    Size { wanted, existing, available }
}

#[test]
fn a_rolling_step_respects_max_surge_and_max_unavailable() {
    let empty = Size::default();
    let (full, unready) = (|pods| size(pods, pods, pods), |pods| size(pods, pods, 0));
    let (surge, both) = (limits(4, 1, 0), limits(4, 1, 1));
    // (new, old, limits) -> (new, old)
    let table = vec![
        (empty, vec![], limits(3, 1, 1), 3, vec![], "a new deployment starts at full size"),
        (empty, vec![full(4)], surge, 1, vec![4], "surge first, nothing given up"),
        (empty, vec![full(4)], limits(4, 0, 1), 0, vec![3], "no surge: one is given up"),
        (empty, vec![full(4)], both, 1, vec![3], "both at once"),
        (full(1), vec![full(4)], surge, 1, vec![3], "one for one"),
        (full(1), vec![size(3, 4, 4)], surge, 1, vec![3], "the old pod is not gone"),
        (full(1), vec![full(3)], surge, 2, vec![3], "now it is"),
        (unready(1), vec![full(4)], surge, 1, vec![4], "a new pod that is not ready holds"),
        (unready(2), vec![size(3, 3, 1)], limits(4, 1, 2), 2, vec![2], "unready old pods go first"),
        (full(4), vec![full(1)], surge, 4, vec![0], "the last old pod"),
        (full(4), vec![], limits(6, 1, 0), 6, vec![], "scaled up"),
        (full(6), vec![], limits(2, 1, 0), 2, vec![], "scaled down"),
        (unready(5), vec![full(8)], both, 2, vec![3], "scaled down while new pods stay unready"),
        (full(2), vec![full(1), full(2)], surge, 2, vec![0, 2], "oldest first"),
    ];
    for (new, old, limits, expected_new, expected_old, what) in table {
        let sizes = rolling(new, &old, limits);
        assert_eq!((sizes.new, sizes.old), (expected_new, expected_old), "{what}");
    }
}

#[test]
fn sums_of_absurd_sizes_stay_within_the_limits() {
    let all = i64::from(i32::MAX);
    let sizes =
        rolling(Size::default(), &[size(all, 500, 500), size(all, 0, 0)], limits(all, all, 0));
    assert_eq!((sizes.new, sizes.old), (0, vec![500, all - 500]), "as many as are wanted are left");
}

#[test]
fn recreate_starts_nothing_before_the_old_is_gone() {
    let limits = limits(3, 0, 3);
    let step = |old: Size, left| recreate(Size::default(), &[old], left, limits);
    assert_eq!((step(size(3, 3, 3), 3).new, step(size(3, 3, 3), 3).old), (0, vec![0]));
    assert_eq!(step(size(0, 0, 0), 1).new, 0, "one is still ending");
    assert_eq!(step(size(0, 0, 0), 0).new, 3);
    assert_eq!(recreate(size(3, 3, 3), &[], 0, Limits { desired: 1, ..limits }).new, 1);
}

#[test]
fn a_paused_deployment_scales_without_exchanging_pods() {
    let limits = |desired| limits(desired, 1, 0);
    assert_eq!(paused(None, &[size(3, 3, 3)], limits(5)), (None, vec![5]));
    assert_eq!(paused(Some(size(2, 2, 2)), &[size(3, 3, 3)], limits(4)), (Some(2), vec![3]));
    assert_eq!(paused(Some(size(2, 2, 2)), &[size(2, 2, 2)], limits(6)), (Some(3), vec![3]));
    let canary =
        |old: i64, desired| paused(Some(size(1, 1, 1)), &[size(old, old, old)], limits(desired));
    assert_eq!(canary(9, 100), (Some(10), vec![90]), "one in ten is new");
    assert_eq!(canary(9, 5), (Some(1), vec![5]), "and not less than one");
    assert_eq!(paused(Some(size(4, 4, 4)), &[size(0, 0, 0)], limits(1)), (Some(1), vec![0]));
    let both = [size(2, 2, 2), size(3, 3, 3)];
    assert_eq!(paused(None, &both, limits(4)), (None, vec![2, 3]), "one is the surge");
    assert_eq!(paused(Some(both[0]), &both, limits(0)), (Some(0), vec![0, 0]), "no surge of zero");
    assert_eq!(paused(None, &[], limits(3)), (None, vec![]), "nothing is started");
}

#[test]
fn pods_that_are_added_to_a_rollout_are_shared_by_new_and_old() {
    // The example in Kubernetes' documentation of proportional scaling.
    let sizes = grown(size(5, 5, 0), &[size(8, 8, 8)], limits(15, 3, 2));
    assert_eq!((sizes.new, sizes.old), (7, vec![11]));
    let sizes = grown(size(10, 10, 9), &[size(0, 0, 0), size(1, 1, 1)], limits(20, 3, 0));
    assert_eq!((sizes.new, sizes.old), (20, vec![0, 2]), "no more new pods than are wanted");
    let sizes = grown(size(1, 1, 0), &[size(4, 9, 9)], limits(9, 1, 0));
    assert_eq!((sizes.new, sizes.old), (1, vec![4]), "pods that are not gone yet take room");
}

/// A replica set of the model: wanted, running and last reported pods.
#[derive(Clone, Copy, Debug)]
struct Model {
    wanted: i64,
    running: i64,
    ready: i64,
    reported: Size,
}

impl Model {
    fn new(running: i64, ready: i64) -> Self {
        let ready = ready.min(running);
        Self { wanted: running, running, ready, reported: size(running, running, ready) }
    }

    fn seen(&self) -> Size {
        Size { wanted: self.wanted, ..self.reported }
    }

    /// One reconcile of the replica set controller, which deletes unready pods first.
    fn reconcile(&mut self) {
        self.running = self.wanted;
        self.ready = self.ready.min(self.running);
        self.reported = size(self.wanted, self.running, self.ready);
    }
}

#[derive(Clone, Copy, Debug)]
enum Act {
    Step,
    Reconcile(usize),
    Ready(usize),
}

fn act() -> impl Strategy<Value = Act> {
    prop_oneof![
        2 => Just(Act::Step),
        3 => (0usize..3).prop_map(Act::Reconcile),
        3 => (0usize..3).prop_map(Act::Ready),
    ]
}

fn step(sets: &mut [Model], limits: Limits) {
    let old: Vec<Size> = sets[1..].iter().map(Model::seen).collect();
    let sizes = rolling(sets[0].seen(), &old, limits);
    for (set, wanted) in sets.iter_mut().zip(std::iter::once(sizes.new).chain(sizes.old)) {
        set.wanted = wanted;
    }
    let wanted: i64 = sets.iter().map(|set| set.wanted).sum();
    assert!(wanted <= limits.desired + limits.max_surge, "{sets:?} {limits:?}");
}

prop_compose! {
    fn world()(
        desired in 0i64..12,
        max_surge in 0i64..5,
        max_unavailable in 0i64..5,
        first in (0i64..12, 0i64..12),
        second in (0i64..12, 0i64..12),
        new in (0i64..6, 0i64..6),
    ) -> (Vec<Model>, Limits) {
        let stuck = max_surge == 0 && max_unavailable == 0;
        let max_unavailable = if stuck { 1 } else { max_unavailable.min(desired) };
        let max_surge = if max_unavailable == 0 { max_surge.max(1) } else { max_surge };
        let sets = [new, first, second].map(|(running, ready)| Model::new(running, ready));
        (sets.to_vec(), limits(desired, max_surge, max_unavailable))
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    /// For any order of reconciles and of pods becoming ready.
    #[test]
    fn a_rollout_keeps_its_limits_at_every_moment(
        (mut sets, limits) in world(),
        acts in prop::collection::vec(act(), 1..80),
    ) {
        let ready = |sets: &[Model]| sets.iter().map(|set| set.ready).sum::<i64>();
        let running = |sets: &[Model]| sets.iter().map(|set| set.running.max(set.wanted)).sum::<i64>();
        let floor = limits.min_available().min(ready(&sets));
        let ceiling = (limits.desired + limits.max_surge).max(running(&sets));
        for act in acts {
            match act {
                Act::Step => step(&mut sets, limits),
                Act::Reconcile(at) => sets[at].reconcile(),
                Act::Ready(at) => sets[at].ready = (sets[at].ready + 1).min(sets[at].running),
            }
            prop_assert!(ready(&sets) >= floor, "{sets:?} {limits:?} after {act:?}");
            prop_assert!(running(&sets) <= ceiling, "{sets:?} {limits:?} after {act:?}");
        }
    }

    #[test]
    fn a_rollout_that_grows_takes_no_pods_away((sets, limits) in world()) {
        let before: Vec<Size> = sets.iter().map(Model::seen).collect();
        let after = grown(before[0], &before[1..], limits);
        let ceiling = before.iter().map(|set| set.wanted).sum::<i64>();
        let ceiling = ceiling.max(limits.desired + limits.max_surge);
        prop_assert!(after.new + after.old.iter().sum::<i64>() <= ceiling, "{after:?}");
        prop_assert!(after.new >= before[0].wanted.min(limits.desired), "{after:?}");
        let kept = after.old.iter().zip(&before[1..]).all(|(size, set)| *size >= set.wanted);
        prop_assert!(kept, "{after:?}");
    }

    /// Even if old pods never become ready again.
    #[test]
    fn a_rollout_always_completes((mut sets, limits) in world(), old_recover: bool) {
        for _ in 0..80 {
            step(&mut sets, limits);
            sets.iter_mut().for_each(Model::reconcile);
            for (at, set) in sets.iter_mut().enumerate() {
                if at == 0 || old_recover {
                    set.ready = set.running;
                }
                set.reconcile();
            }
        }
        let wanted: Vec<i64> = sets.iter().map(|set| set.wanted).collect();
        prop_assert_eq!(wanted, [limits.desired, 0, 0], "{:?} {:?}", sets, limits);
    }
}

fn facts(new: Size, old: Vec<Size>) -> StatusInput {
    StatusInput {
        generation: Some(3),
        limits: limits(3, 1, 1),
        new: Some(new),
        new_name: "web-abc".to_owned(),
        old,
        ready: new.available,
        terminating: 0,
        collisions: 0,
        paused: false,
        was_completed: false,
        overdue: false,
        failure: None,
    }
}

fn condition<'a>(status: &'a Value, kind: &str) -> &'a Value {
    let conditions = status["conditions"].as_array().unwrap();
    conditions.iter().find(|condition| condition["type"] == kind).unwrap()
}

#[test]
fn the_status_says_how_far_the_rollout_is() {
    let moving = status(&facts(size(2, 2, 1), vec![size(2, 2, 1)]), None, "t1");
    assert_eq!(moving["replicas"], 4);
    assert_eq!(moving["updatedReplicas"], 2);
    assert_eq!(moving["availableReplicas"], 2);
    assert_eq!(moving["unavailableReplicas"], 2);
    assert_eq!(moving["observedGeneration"], 3);
    assert_eq!(condition(&moving, "Available")["status"], "True");
    assert_eq!(condition(&moving, "Progressing")["reason"], "ReplicaSetUpdated");
    let done = status(&facts(size(3, 3, 3), vec![size(0, 0, 0)]), Some(&moving), "t2");
    assert_eq!(condition(&done, "Progressing")["reason"], "NewReplicaSetAvailable");
    assert_eq!(condition(&done, "Progressing")["lastTransitionTime"], "t1", "it was true before");
    assert_eq!(condition(&done, "Progressing")["lastUpdateTime"], "t2");
    assert!(done.get("unavailableReplicas").is_none());
    let late = StatusInput { overdue: true, ..facts(size(3, 3, 0), vec![]) };
    let late = status(&late, Some(&moving), "t3");
    assert_eq!(condition(&late, "Progressing")["reason"], "ProgressDeadlineExceeded");
    assert_eq!(condition(&late, "Available")["status"], "False");
    assert_eq!(condition(&late, "Available")["lastTransitionTime"], "t3");
}

#[test]
fn pods_that_fail_after_a_rollout_are_no_rollout() {
    let done = status(&facts(size(3, 3, 3), vec![]), None, "t1");
    let later = |before: &Value, name: &str, old: Vec<Size>| {
        let was_completed = was_completed(Some(before), name);
        let new_name = name.to_owned();
        let facts = facts(size(3, 3, 1), old);
        let facts = StatusInput { was_completed, new_name, overdue: true, ..facts };
        let status = status(&facts, Some(before), "t2");
        condition(&status, "Progressing")["reason"].as_str().unwrap().to_owned()
    };
    assert_eq!(later(&done, "web-abc", vec![]), "NewReplicaSetAvailable");
    assert_eq!(later(&done, "web-abc", vec![size(0, 1, 0)]), "ProgressDeadlineExceeded");
    assert_eq!(later(&done, "web-def", vec![]), "ProgressDeadlineExceeded", "another template");
    let moving = status(&facts(size(3, 3, 1), vec![]), None, "t1");
    assert_eq!(later(&moving, "web-abc", vec![]), "ProgressDeadlineExceeded");
}

#[test]
fn an_unchanged_status_keeps_its_timestamps() {
    let facts = facts(size(3, 3, 3), vec![]);
    let first = status(&facts, None, "t1");
    assert_eq!(status(&facts, Some(&first), "t2"), first);
}

#[test]
fn replica_failure_is_reported_until_pods_can_be_created() {
    let mut failing = facts(size(3, 1, 1), vec![]);
    let message = "Error creating: no room".to_owned();
    failing.failure = Some(Failure { reason: "FailedCreate".to_owned(), message });
    let status = status(&failing, None, "t1");
    let told = condition(&status, "ReplicaFailure");
    assert_eq!((&told["status"], &told["reason"]), (&json!("True"), &json!("FailedCreate")));
    let over = super::status::status(&facts(size(3, 3, 3), vec![]), Some(&status), "t2");
    assert_eq!(over["conditions"].as_array().unwrap().len(), 2);
}

#[test]
fn annotations_reach_an_existing_replica_set() {
    let mut deployment = deployment("web:1");
    let mut set = desired::replica_set(&deployment, "hash", 7, 2);
    let cause = "kubernetes.io/change-cause";
    deployment.metadata.annotations.insert(cause.to_owned(), "a new logo".to_owned());
    deployment.metadata.annotations.remove("note");
    deployment.metadata.annotations.insert(desired::REVISION.to_owned(), "6".to_owned());
    desired::annotate(&mut set, &deployment, 7);
    assert_eq!(set.metadata.annotations[cause], "a new logo");
    assert_eq!(set.metadata.annotations["note"], "kept", "it is part of the history");
    assert_eq!(desired::revision_of(&set), 7);
}

#[test]
fn a_rollback_after_scaling_does_not_count_as_scaling() {
    let mut web = deployment("web:1");
    let first = desired::replica_set(&web, "first", 1, 2);
    edit::set_field(&mut web, &["spec", "replicas"], json!(6));
    let second = desired::replica_set(&web, "second", 2, 4);
    let sets = |first: &Object, hash| {
        let all = [first, &second].map(|set| Typed::<ReplicaSet>::decode(set.clone()).unwrap());
        Sets::sort(all.into(), hash)
    };
    assert!(sets(&first, "first").were_for_fewer(6), "the deployment had 3 replicas");
    let web = Typed::<Deployment>::decode(web).unwrap();
    let step =
        |first: &Object| resize(&web, &sets(first, "second"), &Sizes { new: 4, old: vec![2] }, 2);
    let mut changes = step(&first);
    let Some(Change::Update { object: first, .. }) = changes.pop() else { panic!("{changes:?}") };
    assert!(!sets(&first, "first").were_for_fewer(6));
    assert_eq!([changes, step(&first)], [vec![], vec![]], "one write is enough");
}

fn deployment(image: &str) -> Object {
    let web = with_spec(workload("Deployment", "web", image), &json!({ "replicas": 3 }));
    let web = annotated(with_uid(web, "u1"), "note", "kept");
    annotated(web, "kubectl.kubernetes.io/last-applied-configuration", "{}")
}

#[test]
fn the_template_hash_is_stable_and_distinguishes_templates() {
    let hash = |image, collisions| desired::template_hash(&deployment(image), collisions);
    assert_eq!(hash("web:1", 0), hash("web:1", 0));
    assert_ne!(hash("web:1", 0), hash("web:2", 0));
    assert_ne!(hash("web:1", 0), hash("web:1", 1), "a collision draws another one");
    assert_eq!(hash("web:1", 0).len(), 10);
}

#[test]
fn a_template_in_another_form_keeps_its_replica_set() {
    let sets = ["web:1", "web:2"].into_iter().zip(1..).map(|(image, revision)| {
        let set = desired::replica_set(&deployment(image), &format!("h{revision}"), revision, 1);
        Typed::<ReplicaSet>::decode(set).unwrap()
    });
    let sets: Vec<_> = sets.collect();
    let hash = |image: &str| {
        let mut deployment = deployment(image);
        deployment.body["spec"]["template"]["spec"]["dnsPolicy"] = json!("ClusterFirst");
        (desired::current_hash(&deployment, 0, &sets), desired::template_hash(&deployment, 0))
    };
    assert_eq!((hash("web:1").0, hash("web:2").0), ("h1".into(), "h2".into()));
    assert_eq!(hash("web:3").0, hash("web:3").1);
}

#[test]
fn the_replica_set_carries_the_hash_wherever_pods_are_selected() {
    let set = desired::replica_set(&deployment("web:1"), "hash", 7, 2);
    assert_eq!(set.metadata.name, "web-hash");
    assert_eq!(set.metadata.labels["pod-template-hash"], "hash");
    assert_eq!(set.pointer("/spec/selector/matchLabels/pod-template-hash"), Some(&json!("hash")));
    assert_eq!(set.pointer("/spec/selector/matchLabels/app"), Some(&json!("web")));
    let label = "/spec/template/metadata/labels/pod-template-hash";
    assert_eq!(set.pointer(label), Some(&json!("hash")));
    assert_eq!(set.pointer("/spec/replicas"), Some(&json!(2)));
    assert_eq!(desired::revision_of(&set), 7);
    assert_eq!(set.metadata.annotations["note"], "kept");
    assert_eq!(desired::former_replicas(&set), Some(3));
    assert_eq!(set.metadata.annotations.len(), 3, "what was applied is not about the set");
    assert!(set.metadata.controller().is_some_and(|owner| owner.uid.as_str() == "u1"));
}
