use super::*;
use crate::testing::{at, pod, replica_set, running_status, with_spec, with_uid};
use crate::workload::cache::WorkloadCache;
use crate::workload::pod_view::CachedPods;
use proptest::prelude::*;
use quorate_kinds::Pod;
use quorate_reconcile::{Cache, Feeder};
use quorate_resources::Kind;
use quorate_types::ObjectKey;
use serde_json::json;

fn typed_set(replicas: i32, minimum: u64) -> Typed<ReplicaSet> {
    let set = with_spec(replica_set("web", replicas), &json!({ "minReadySeconds": minimum }));
    Typed::decode(with_uid(set, "set")).unwrap()
}

/// A random change of a pod.
#[derive(Clone, Copy, Debug)]
enum Event {
    Pod { name: u8, is_owned: bool, fits: bool, phase: &'static str, is_deleting: bool },
    Gone { name: u8 },
    Time,
}

fn event() -> impl Strategy<Value = Event> {
    let phase = prop_oneof![Just("Running"), Just("Pending"), Just("Failed")];
    let pod = (0u8..5, any::<bool>(), any::<bool>(), phase, any::<bool>());
    prop_oneof![
        4 => pod.prop_map(|(name, is_owned, fits, phase, is_deleting)| Event::Pod {
            name, is_owned, fits, phase, is_deleting
        }),
        1 => (0u8..5).prop_map(|name| Event::Gone { name }),
        1 => Just(Event::Time),
    ]
}

/// Makes a change, and returns the name of the affected pod.
fn happen(feeder: &Feeder, set: &Object, event: Event) -> Option<String> {
    match event {
        Event::Pod { name, is_owned, fits, phase, is_deleting } => {
            let name = format!("p{name}");
            let mut new = pod(&name, if fits { "web" } else { "other" });
            new.metadata.uid = Some(Uid::from_stored(format!("{name}-{fits}")));
            if is_owned {
                new.metadata.owner_references.push(set.owner_reference());
            }
            new.metadata.deletion_timestamp = is_deleting.then(|| "2026-01-01T00:00:00Z".into());
            let mut status = running_status(&name);
            status["phase"] = json!(phase);
            if phase == "Pending" {
                status["conditions"] = json!([]);
            }
            new.body.insert("status".to_owned(), status);
            feeder.put(new);
            Some(name)
        }
        Event::Gone { name } => {
            let name = format!("p{name}");
            feeder.remove(&Pod::group_kind(), ObjectKey::namespaced("shop", name.as_str()));
            Some(name)
        }
        Event::Time => None,
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// Compares incremental updates with a full evaluation.
    #[test]
    fn incremental_evaluation_equals_full_evaluation(
        events in prop::collection::vec(event(), 1..40),
        minimum in 0u64..3,
    ) {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let set = typed_set(3, minimum);
        let selector = crate::objects::select::from_spec(&set.spec.selector).unwrap();
        let mut owned = OwnedPods::default();
        for (second, event) in (0u64..).zip(events) {
            let name = happen(&feeder, &set.object, event);
            let (snapshot, now) = (cache.snapshot(), Monotonic(Duration::from_secs(second)));
            let view = View { snapshot: &snapshot, set: &set, selector: &selector, now };
            if second == 0 {
                owned = view.evaluate_all(&mut owned);
            }
            view.reevaluate(&mut owned, name.into_iter().collect());
            let mut all = view.evaluate_all(&mut owned);
            prop_assert_eq!(owned.available(now), all.available(now));
            prop_assert_eq!(&owned, &all, "after {:?}", event);
        }
    }
}

#[test]
fn pods_are_available_once_they_have_been_ready_long_enough() {
    let ready = |since: Option<u64>| {
        let state = State::Active { is_labeled: true, ready: since.map(at) };
        Some(OwnedPod { uid: None, is_claimed: false, state })
    };
    let mut owned = OwnedPods { minimum: Duration::from_secs(10), ..OwnedPods::default() };
    owned.put("a".to_owned(), ready(Some(0)));
    owned.put("b".to_owned(), ready(Some(6)));
    let after = |seconds: u64| Some(Duration::from_secs(seconds));
    assert_eq!(owned.available(at(6)), (0, after(4)));
    assert_eq!(owned.available(at(10)), (1, after(6)));
    owned.put("b".to_owned(), ready(None));
    assert_eq!(owned.available(at(11)), (1, None));
    owned.put("b".to_owned(), ready(Some(12)));
    assert_eq!(owned.available(at(12)), (1, after(10)), "ready anew");
    owned.dismiss("a");
    assert_eq!((owned.available(at(30)), owned.active, owned.terminating), ((1, None), 1, 1));
}

#[test]
fn readiness_times_survive_a_failed_write() {
    let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
    let set = typed_set(1, 10);
    let selector = crate::objects::select::from_spec(&set.spec.selector).unwrap();
    let (known, key) = (WorkloadCache::<CachedPods<OwnedPods>>::default(), set.object.key());
    let look = |now| {
        let snapshot = cache.snapshot();
        known.look(&key, View { snapshot: &snapshot, set: &set, selector: &selector, now })
    };
    let start = |name| {
        let phase = "Running";
        let pod = Event::Pod { name, is_owned: true, fits: true, phase, is_deleting: false };
        happen(&feeder, &set.object, pod);
    };
    start(0);
    let before = look(Monotonic::default());
    // This change is not reported.
    start(1);
    known.keep(&key, CachedPods::stale(before), []);
    let minimum = Duration::from_secs(10);
    let mut after = look(Monotonic(minimum));
    assert_eq!(after.active, 2, "all pods are looked at");
    assert_eq!(after.available(Monotonic(minimum)), (1, Some(minimum)));
}

#[test]
fn a_step_of_a_rollout_reads_only_changed_pods_however_many_there_are() {
    for count in [10, 100] {
        let (cache, feeder) = Cache::builder().synced(Arc::default(), []);
        let set = typed_set(count.into(), 0);
        let put = |name, phase| {
            let event = Event::Pod { name, is_owned: true, fits: true, phase, is_deleting: false };
            happen(&feeder, &set.object, event).unwrap()
        };
        let selector = crate::objects::select::from_spec(&set.spec.selector).unwrap();
        let known = WorkloadCache::<CachedPods<OwnedPods>>::default();
        let outdated = known.restart();
        let key = set.object.key();
        let step = |generation: i32| {
            let mut scaled = Object::clone(&typed_set(i32::from(count) - generation, 0).object);
            scaled.metadata.generation = Some(generation.into());
            let set = Typed::decode(scaled).unwrap();
            let snapshot = cache.snapshot();
            let view = View { snapshot: &snapshot, set: &set, selector: &selector, now: at(0) };
            let mut owned = known.look(&key, view);
            let first = view.least_wanted(&mut owned, 1)[0].metadata.name.clone();
            let unready = owned.active - owned.ready;
            known.keep(&key, view.seen(owned), []);
            (unready, first)
        };
        (0..count).for_each(|name| drop(put(name, "Running")));
        assert_eq!(step(1), (0, "p0".to_owned()));
        // From now on, each pod that is read counts as not ready.
        let names: Vec<String> = (0..count).map(|name| put(name, "Pending")).collect();
        outdated.add(std::slice::from_ref(&key), [&names[7]]);
        assert_eq!(step(2), (1, "p7".to_owned()));
    }
}
