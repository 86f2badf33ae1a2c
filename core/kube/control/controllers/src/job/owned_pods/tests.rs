use super::*;
use crate::testing::{manifest, owned_by, pod, running_status, with_uid};
use proptest::prelude::*;
use quorate_kinds::Pod;
use quorate_reconcile::Cache;
use quorate_resources::Kind;
use serde_json::json;

/// A job with three completion indexes.
fn job(replaces: &str) -> Typed<Job> {
    let spec = json!({
        "completionMode": "Indexed", "completions": 3, "backoffLimitPerIndex": 1,
        "podReplacementPolicy": replaces, "selector": { "matchLabels": { "app": "work" } },
        "template": {},
    });
    Typed::decode(with_uid(manifest("batch/v1", "Job", "work", spec), "job")).unwrap()
}

/// A pod of the job, of a former job of the same name, or of none.
fn some_pod() -> impl Strategy<Value = Object> {
    let phase = prop_oneof![Just("Running"), Just("Failed"), Just("Succeeded")];
    let owner = prop_oneof![3 => Just("job"), 1 => Just("former"), 1 => Just("")];
    // Whether it matches the selector, is being deleted, and has the finalizer.
    let flags = (any::<bool>(), any::<bool>(), any::<bool>());
    let index = prop::option::of((0i32..4, 0i32..3));
    let all = (0u8..5, phase, owner, flags, index);
    all.prop_map(|(number, phase, owner, (fits, is_deleting, is_tracked), index)| {
        let name = format!("p{number}");
        let mut pod = pod(&name, if fits { "work" } else { "other" });
        let metadata = &mut pod.metadata;
        metadata.labels.insert(NAME_LABEL.to_owned(), "work".to_owned());
        if !owner.is_empty() {
            let mut reference = job("Failed").object.owner_reference();
            reference.uid = Uid::from_stored(owner);
            metadata.owner_references.push(reference);
        }
        if is_deleting {
            metadata.deletion_timestamp = Some("2026-01-01T00:00:00Z".to_owned());
            metadata.deletion_grace_period_seconds = Some(30);
        }
        if is_tracked {
            metadata.finalizers.push(pods::TRACKING.to_owned());
        }
        if let Some((index, failures)) = index {
            for (what, number) in [("completion-index", index), ("index-failure-count", failures)] {
                let name = format!("batch.kubernetes.io/job-{what}");
                metadata.annotations.insert(name, number.to_string());
            }
        }
        let mut status = running_status(&name);
        status["phase"] = json!(phase);
        status["containerStatuses"] = json!([{ "restartCount": number }]);
        pod.body.insert("status".to_owned(), status);
        pod
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// Compares incremental updates with a full evaluation.
    #[test]
    fn incremental_evaluation_equals_full_evaluation(
        events in prop::collection::vec((some_pod(), 0u8..4), 1..40),
        replaces in prop_oneof![Just("Failed"), Just("TerminatingOrFailed")],
    ) {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let job = job(replaces);
        let spec = job.spec.as_ref().unwrap();
        let selector = Selector::from_labels([("app", "work")]);
        let mut owned = OwnedPods::default();
        for (pod, chance) in events {
            let name = pod.metadata.name.clone();
            if chance == 0 {
                feeder.remove(&Pod::group_kind(), pod.key());
            } else {
                feeder.put(pod);
            }
            let snapshot = cache.snapshot();
            let view = View { snapshot: &snapshot, job: &job, spec, selector: &selector };
            view.reevaluate(&mut owned, BTreeSet::from([name]));
            prop_assert_eq!(&owned, &view.evaluate_all(&mut OwnedPods::default()));
        }
    }
}

#[test]
fn pods_that_are_counted_are_forgotten_and_their_indexes_are_passed_over() {
    let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
    let job = job("Failed");
    let spec = job.spec.as_ref().unwrap();
    let selector = Selector::from_labels([("app", "work")]);
    for number in 0..6 {
        let mut pod = owned_by(pod(&format!("p{number}"), "work"), &job.object);
        let index = "batch.kubernetes.io/job-completion-index".to_owned();
        // Two pods have the last index.
        pod.metadata.annotations.insert(index, number.min(4).to_string());
        let phase = if number < 3 { "Succeeded" } else { "Running" };
        pod.body.insert("status".to_owned(), json!({ "phase": phase }));
        feeder.put(pod);
    }
    let snapshot = cache.snapshot();
    let view = View { snapshot: &snapshot, job: &job, spec, selector: &selector };
    let owned = view.evaluate_all(&mut OwnedPods::default());
    assert_eq!(owned.pods.keys().collect::<Vec<_>>(), ["p3", "p4", "p5"]);
    let pod_counts = PodCounts {
        done: Indexes::parse("0-2"),
        lost: Indexes::parse("6"),
        ..PodCounts::default()
    };
    assert_eq!(owned.free(9, &pod_counts, &Indexes::default(), 2), [(5, 0), (7, 0)]);
    assert_eq!(owned.free(9, &pod_counts, &Indexes::parse("5"), 2), [(7, 0), (8, 0)]);
    assert_eq!(owned.surplus(9, &pod_counts).into_iter().collect::<Vec<_>>(), ["p5"]);
    let pod_counts = PodCounts { done: Indexes::parse("0-3"), ..PodCounts::default() };
    assert_eq!(owned.surplus(9, &pod_counts).into_iter().collect::<Vec<_>>(), ["p3", "p5"]);
}
