use super::*;
use crate::framework::PodView;
use crate::{PodInfo, SchedulerProfile, Unschedulable};
use quorate_kinds::Pod;
use quorate_resources::{Object, Typed};
use serde_json::json;

fn pod(name: &str, app: &str, priority: i32) -> Arc<PodEntry> {
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": name, "namespace": "d", "labels": { "app": app } },
        "spec": { "containers": [], "priority": priority },
    });
    let pod = Typed::<Pod>::decode(Object::from_value(pod).unwrap()).unwrap();
    Arc::new(PodEntry::new(PodInfo::read(&pod).unwrap()))
}

fn order(pod: &Arc<PodEntry>) -> Order {
    Order::of(PodView::new(pod), &SchedulerProfile::default())
}

fn put(queue: &mut Queue, pod: &Arc<PodEntry>) -> Option<Arc<FitError>> {
    queue.put(Arc::clone(pod), order(pod))
}

fn names(pods: &[Arc<PodEntry>]) -> Vec<&str> {
    pods.iter().map(|pod| pod.info.key.name.as_str()).collect()
}

fn too_full() -> Arc<FitError> {
    let why = Unschedulable { nodes: 1, reasons: BTreeMap::new() };
    Arc::new(FitError {
        why,
        plugins: ["NodeResourcesFit"].into(),
        other: None,
        kind: crate::planner::FitErrorKind::Refused,
    })
}

const fn at(millis: u64) -> Monotonic {
    Monotonic(Duration::from_millis(millis))
}

#[test]
fn pods_are_ordered_by_priority_and_name_with_equivalent_ones_batched() {
    let mut queue = Queue::default();
    for (name, app, priority) in
        [("d", "web", 0), ("a", "web", 0), ("b", "web", 0), ("c", "db", 0), ("z", "db", 9)]
    {
        assert!(put(&mut queue, &pod(name, app, priority)).is_none());
    }
    let mut next = || {
        let pods = queue.next(10);
        pods.iter().for_each(|pod| queue.settle(pod.group));
        names(&pods).join("")
    };
    assert_eq!([next(), next(), next(), next(), next()], ["z", "ab", "c", "d", ""]);
}

#[test]
fn unschedulable_pods_wait_for_a_relevant_event_and_their_backoff() {
    let mut queue = Queue::default();
    let (first, second) = (pod("a", "web", 0), pod("b", "web", 0));
    put(&mut queue, &first);
    put(&mut queue, &second);
    let taken = queue.next(1);
    let others =
        queue.park(first.group, vec![(taken[0].clone(), order(&first))], too_full(), at(0));
    assert_eq!(names(&others), ["b"], "what holds for one holds for all");
    let third = pod("c", "web", 0);
    assert_eq!(put(&mut queue, &third), Some(too_full()), "a further one is not even tried");
    queue.flush_backoff(at(1_000));
    assert!(queue.next(10).is_empty());
    queue.on_event(ClusterEvent::Volume);
    queue.flush_backoff(at(1_000));
    assert!(queue.next(10).is_empty(), "a volume frees no resources");
    queue.on_event(ClusterEvent::PodRemoved);
    assert_eq!(queue.next_due(), Some(at(100)));
    queue.flush_backoff(at(99));
    assert!(queue.next(10).is_empty());
    queue.flush_backoff(at(100));
    assert_eq!(names(&queue.next(10)), ["a", "b", "c"]);
}

#[test]
fn back_off_grows_with_each_failure_and_ends_with_success() {
    let mut queue = Queue::default();
    let pod = pod("a", "web", 0);
    let fail = |queue: &mut Queue, now| {
        queue.park(pod.group, vec![(Arc::clone(&pod), order(&pod))], too_full(), now);
        queue.on_event(ClusterEvent::Node);
        let due = queue.next_due().unwrap();
        queue.flush_backoff(due);
        assert_eq!(queue.next(1).len(), 1);
        due - now
    };
    let waits = [fail(&mut queue, at(0)), fail(&mut queue, at(0)), fail(&mut queue, at(0))];
    assert_eq!(waits.map(|wait| wait.as_millis()), [100, 200, 400]);
    queue.settle(pod.group);
    assert_eq!(fail(&mut queue, at(0)).as_millis(), 100);
}

#[test]
fn a_removed_pod_leaves_nothing_behind() {
    let mut queue = Queue::default();
    let (one, other) = (pod("a", "web", 0), pod("b", "db", 0));
    put(&mut queue, &one);
    queue.park(other.group, vec![(Arc::clone(&other), order(&other))], too_full(), at(0));
    assert!(queue.remove(&one.info.key).is_some() && queue.remove(&other.info.key).is_some());
    assert!(queue.remove(&one.info.key).is_none());
    assert!(queue.groups.is_empty() && queue.active.is_empty());
    assert!(queue.due.is_empty() && queue.unschedulable.is_empty());
}

#[test]
fn retries_do_not_starve_a_new_pod() {
    let mut queue = Queue::default();
    for number in 0..1000 {
        let old = pod(&format!("old-{number}"), &number.to_string(), 0);
        queue.park(old.group, vec![(Arc::clone(&old), order(&old))], too_full(), at(0));
    }
    queue.on_event(ClusterEvent::Node);
    queue.flush_backoff(at(100));
    put(&mut queue, &pod("young", "web", 0));
    let before =
        std::iter::from_fn(|| queue.next(1).pop()).take_while(|one| one.info.key.name != "young");
    assert_eq!(before.count(), RETRY_BATCH_SIZE);
    queue.rest(at(200));
    queue.flush_backoff(at(199));
    assert_eq!((queue.first(), queue.next_due()), (None, Some(at(200))), "they were tried in vain");
    queue.flush_backoff(at(200));
    assert!(queue.first().is_some());
}

/// The same pod after a write to its status, or to its annotations.
fn changed(pod: &Arc<PodEntry>, f: impl Fn(&mut Object)) -> Arc<PodEntry> {
    let mut object = Object::clone(&pod.info.object);
    f(&mut object);
    let pod = Typed::<Pod>::decode(object).unwrap();
    Arc::new(PodEntry::new(PodInfo::read(&pod).unwrap()))
}

#[test]
fn a_parked_pod_is_tried_again_when_it_has_changed_but_not_because_of_its_status() {
    let mut queue = Queue::default();
    let pod = pod("a", "web", 0);
    queue.park(pod.group, vec![(Arc::clone(&pod), order(&pod))], too_full(), at(0));
    let told = changed(&pod, |pod| drop(pod.body.insert("status".to_owned(), json!({}))));
    assert_eq!(put(&mut queue, &told), Some(too_full()));
    assert!(queue.next(1).is_empty());
    let annotated = changed(&pod, |pod| {
        pod.metadata.annotations.insert("paid".to_owned(), "yes".to_owned());
    });
    assert!(put(&mut queue, &annotated).is_none());
    assert_eq!(names(&queue.next(1)), ["a"]);
}

#[test]
fn a_gang_is_taken_whole_and_tried_again_when_it_grows() {
    let member = |name: &str| {
        let gang = crate::Gang::new("red", 3);
        Arc::new(PodEntry::clone(&pod(name, name, 0)).in_gang(Some(gang)))
    };
    let mut queue = Queue::default();
    for name in ["a", "c", "e"] {
        put(&mut queue, &member(name));
    }
    put(&mut queue, &pod("b", "web", 0));
    let gang = queue.next(1);
    assert_eq!(names(&gang), ["a", "c", "e"]);
    let parked = gang.iter().map(|pod| (Arc::clone(pod), order(pod))).collect();
    queue.park(gang[0].unit(), parked, too_full(), at(0));
    assert_eq!(names(&queue.next(1)), ["b"]);
    assert!(put(&mut queue, &member("d")).is_none());
    queue.flush_backoff(at(100));
    assert_eq!(names(&queue.next(1)), ["a", "c", "d", "e"]);
}

#[test]
fn pods_are_counted_in_the_queue_of_their_group() {
    let mut queue = Queue::default();
    let [a, b, c] = ["a", "b", "c"].map(|name| pod(name, "web", 0));
    put(&mut queue, &a);
    put(&mut queue, &b);
    assert_eq!(queue.lengths(), [2, 0, 0, 0]);
    queue.next(1);
    queue.park(a.group, vec![(Arc::clone(&a), order(&a))], too_full(), at(0));
    put(&mut queue, &c);
    put(&mut queue, &c);
    assert_eq!(queue.lengths(), [0, 0, 3, 0]);
    queue.on_event(ClusterEvent::PodRemoved);
    queue.remove(&b.info.key);
    assert_eq!(queue.lengths(), [0, 2, 0, 0]);
    queue.flush_backoff(at(100));
    assert_eq!(queue.lengths(), [2, 0, 0, 0]);
    let incoming = [
        ((QueueName::Active, "PodAdd"), 2),
        ((QueueName::Unschedulable, "ScheduleAttemptFailure"), 2),
        ((QueueName::Unschedulable, "PodAdd"), 1),
        ((QueueName::Backoff, "AssignedPodDelete"), 3),
        ((QueueName::Active, "BackoffComplete"), 2),
    ];
    assert_eq!(queue.take_incoming(), Incoming::from(incoming));
}
