use super::*;
use crate::testing::{at, manifest, pod, running_status, with_uid};
use proptest::prelude::*;
use quorate_kinds::Pod;
use quorate_reconcile::Cache;
use quorate_resources::Kind;
use serde_json::json;

/// A set of two pods, one of which has a volume claim that the set does not own yet.
fn stateful_set(minimum: u64) -> Typed<StatefulSet> {
    let spec = json!({
        "replicas": 2, "minReadySeconds": minimum, "serviceName": "db", "template": {},
        "selector": { "matchLabels": { "app": "db" } },
        "persistentVolumeClaimRetentionPolicy": { "whenDeleted": "Delete" },
        "volumeClaimTemplates": [{ "metadata": { "name": "data" }, "spec": {} }],
    });
    Typed::decode(with_uid(manifest("apps/v1", "StatefulSet", "db", spec), "set")).unwrap()
}

/// A pod of the set or of none, and whether it disappears.
fn some_pod() -> impl Strategy<Value = (Object, bool)> {
    let phase = prop_oneof![3 => Just("Running"), 1 => Just("Pending"), 1 => Just("Failed")];
    let name = prop_oneof![Just("db-0"), Just("db-1"), Just("db-2"), Just("other")];
    // Whether the set owns it, it matches the selector, is being deleted, and disappears.
    let flags = (any::<bool>(), any::<bool>(), any::<bool>(), any::<bool>());
    let all = (name, phase, flags, "a|b");
    all.prop_map(|(name, phase, (is_owned, fits, is_deleting, goes), hash)| {
        let mut pod = pod(name, if fits { "db" } else { "other" });
        let metadata = &mut pod.metadata;
        metadata.uid = Some(Uid::from_stored(format!("{name}-{hash}")));
        metadata.labels.insert(revision::HASH.to_owned(), hash);
        if is_owned {
            metadata.owner_references.push(stateful_set(0).object.owner_reference());
        }
        metadata.deletion_timestamp = is_deleting.then(|| "2026-01-01T00:00:00Z".to_owned());
        let mut status = running_status(name);
        status["phase"] = json!(phase);
        pod.body.insert("status".to_owned(), status);
        (pod, goes)
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// Compares incremental updates with a full evaluation.
    #[test]
    fn incremental_evaluation_equals_full_evaluation(
        events in prop::collection::vec(some_pod(), 1..40),
        minimum in 0u64..4,
    ) {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        feeder.put(manifest("v1", "PersistentVolumeClaim", "data-db-1", json!({})));
        let (set, selector) = (stateful_set(minimum), Selector::from_labels([("app", "db")]));
        let mut owned = OwnedPods::default();
        for (second, (pod, goes)) in (0u64..).zip(events) {
            let name = pod.metadata.name.clone();
            if goes {
                feeder.remove(&Pod::group_kind(), pod.key());
            } else {
                feeder.put(pod);
            }
            let (snapshot, now) = (cache.snapshot(), Monotonic(Duration::from_secs(second)));
            let view = View { snapshot: &snapshot, set: &set, selector: &selector, now };
            if second == 0 {
                owned = view.evaluate_all(&mut owned);
            }
            view.reevaluate(&mut owned, BTreeSet::from([name]));
            let next = owned.update_availability(now);
            let mut all = view.evaluate_all(&mut owned);
            prop_assert_eq!(next, all.update_availability(now));
            prop_assert_eq!(&owned, &all);
        }
    }
}

#[test]
fn pods_are_available_once_they_have_been_ready_long_enough() {
    let ready = |ordinal, since| {
        let (ordinal, ready) = (Some(ordinal), Some(at(since)));
        Some(OwnedPod { ordinal, ready, ..OwnedPod::default() })
    };
    let mut owned = OwnedPods { minimum: Duration::from_secs(10), ..OwnedPods::default() };
    owned.put("a".to_owned(), ready(0, 0));
    owned.put("b".to_owned(), ready(1, 6));
    for (now, available, down, next) in
        [(6, 0, "0,1", Some(4)), (10, 1, "1", Some(6)), (16, 2, "", None)]
    {
        assert_eq!(owned.update_availability(at(now)), next.map(Duration::from_secs));
        assert_eq!((owned.ready, owned.available), (2, available));
        assert_eq!(owned.down.to_string(), down);
    }
}
