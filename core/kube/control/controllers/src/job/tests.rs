use super::*;
use crate::garbage::GarbageCollector;
use crate::testing::{World, find, job_template, key, manifest, pod, report_changes, with_spec};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;

fn job(spec: &Value) -> Object {
    let template = json!({ "template": job_template("work:1") });
    with_spec(manifest("batch/v1", "Job", "work", template), spec)
}

async fn start(spec: Value) -> (World, quorate_reconcile::Running) {
    World::new().await.run(Jobs::default(), [job(&spec)]).await
}

/// The spec of a job with completion indexes, and with these further fields.
fn indexed(completions: i32, mut spec: Value) -> Value {
    (spec["completionMode"], spec["completions"]) = (json!("Indexed"), json!(completions));
    spec
}

async fn status_when(world: &World, f: impl FnMut(&Value) -> bool) -> Value {
    world.status_when("batch/Job", "work", f).await
}

fn holds(status: &Value, kind: &str, reason: &str) -> bool {
    condition::holding(status, kind).is_some_and(|found| found["reason"] == reason)
}

/// Pods that have not ended and are not being deleted.
fn active(pods: &[Arc<Object>]) -> Vec<Arc<Object>> {
    pods.iter().filter(|pod| crate::objects::pods::is_active(pod)).cloned().collect()
}

async fn end(world: &World, pod: &Object, phase: &str) {
    world.set_pod_status(&pod.metadata.name, json!({ "phase": phase })).await;
}

async fn fail_with(world: &World, pod: &Object, code: i32) {
    let status = json!({ "phase": "Failed", "containerStatuses": [{
        "name": "main", "image": "", "imageID": "", "ready": false, "restartCount": 0,
        "state": { "terminated": { "exitCode": code } },
    }] });
    world.set_pod_status(&pod.metadata.name, status).await;
}

fn tracked(pods: &[Arc<Object>]) -> usize {
    pods.iter().filter(|pod| !pod.metadata.finalizers.is_empty()).count()
}

#[tokio::test]
async fn a_job_respects_parallelism_and_counts_each_pod_once() {
    let (world, _running) = start(json!({ "completions": 3, "parallelism": 2 })).await;
    let two = world.pods_when("two", |pods| active(pods).len() == 2).await;
    assert_eq!(tracked(&two), 2, "kept until they are counted");
    assert_eq!(two[0].metadata.labels["batch.kubernetes.io/job-name"], "work");
    end(&world, &two[0], "Succeeded").await;
    status_when(&world, |s| s["succeeded"] == 1 && s["active"] == 2).await;
    let rest = active(&world.pods().await);
    end(&world, &rest[0], "Succeeded").await;
    status_when(&world, |s| s["succeeded"] == 2 && s["active"] == 1).await;
    assert_eq!(active(&world.pods().await).len(), 1, "no more than there is to do");
    end(&world, &rest[1], "Succeeded").await;
    let status = status_when(&world, |s| holds(s, "Complete", "CompletionsReached")).await;
    assert!(status["completionTime"].is_string() && status["startTime"].is_string(), "{status}");
    assert_eq!((&status["succeeded"], status.get("failed")), (&json!(3), None));
    let left = world.pods().await;
    assert_eq!((left.len(), tracked(&left)), (3, 0), "they stay, and nothing keeps them");
}

/// A controller that sees changes only when the test passes them on.
struct ManualController {
    world: World,
    jobs: Jobs,
    watches: Vec<Watch>,
}

impl ManualController {
    /// A job whose first pods have been created.
    async fn start(spec: Value) -> (Self, Vec<Arc<Object>>) {
        let (world, jobs) = (World::new().await, Jobs::default());
        let watches = jobs.watches();
        world.create(job(&spec)).await;
        let told = Self { world, jobs, watches };
        for _ in 0..2 {
            assert_eq!(told.succeeded().await, None);
        }
        let pods = told.world.pods().await;
        (told, pods)
    }

    /// Ends a pod, and passes the change on.
    async fn end(&self, pod: &Object) {
        let before = self.world.settled().await;
        end(&self.world, pod, "Succeeded").await;
        report_changes(&self.watches, &before, &self.world.settled().await);
    }

    /// The number of succeeded pods in the job's status, after a call.
    async fn succeeded(&self) -> Option<Value> {
        let job = self.world.reconcile(&self.jobs, "batch/Job", "work").await;
        job.pointer("/status/succeeded").cloned()
    }
}

#[tokio::test]
async fn only_changed_pods_are_reevaluated() {
    let (told, pods) = ManualController::start(json!({ "completions": 9, "parallelism": 3 })).await;
    assert_eq!(pods.len(), 3);
    end(&told.world, &pods[1], "Succeeded").await;
    assert_eq!(told.succeeded().await, None, "nobody has told it");
    told.end(&pods[2]).await;
    assert_eq!(told.succeeded().await, Some(json!(1)));
    let left = active(&told.world.pods().await).len();
    assert_eq!(left, 2, "one has taken the place of the one that it knows of");
}

#[tokio::test]
async fn finished_pods_are_counted_before_pods_are_deleted() {
    let policy = json!({ "rules": [{ "succeededCount": 1 }] });
    let spec = indexed(3, json!({ "parallelism": 3, "successPolicy": policy }));
    let (told, pods) = ManualController::start(spec).await;
    end(&told.world, &pods[0], "Succeeded").await;
    told.end(&pods[1]).await;
    assert_eq!(told.succeeded().await, Some(json!(2)), "also the one that it has not heard of");
}

#[tokio::test]
async fn failures_back_off_and_the_backoff_limit_fails_the_job() {
    let (world, _running) =
        start(json!({ "backoffLimit": 1, "completions": 5, "parallelism": 2 })).await;
    let first = world.pods_when("two", |pods| active(pods).len() == 2).await;
    end(&world, &first[0], "Failed").await;
    status_when(&world, |s| s["failed"] == 1).await;
    world.pass(Duration::from_secs(9)).await;
    assert_eq!(active(&world.pods().await).len(), 1, "it waits for ten seconds");
    world.pass(Duration::from_secs(2)).await;
    let again = world.pods_when("then it tries again", |pods| active(pods).len() == 2).await;
    end(&world, &active(&again)[0], "Failed").await;
    let status = status_when(&world, |s| holds(s, "Failed", "BackoffLimitExceeded")).await;
    assert_eq!(status["failed"], 3, "the one that ran on was ended and counts");
    assert!(active(&world.pods().await).is_empty());
    assert_eq!(tracked(&world.pods().await), 0);
}

#[tokio::test]
async fn every_index_is_done_once_and_tried_again_if_it_fails() {
    let (world, _running) = start(indexed(3, json!({ "parallelism": 3 }))).await;
    let pods = world.pods_when("three", |pods| active(pods).len() == 3).await;
    let index =
        |pod: &Object| pod.metadata.annotations["batch.kubernetes.io/job-completion-index"].clone();
    let indexes: BTreeSet<String> = pods.iter().map(|pod| index(pod)).collect();
    assert_eq!(indexes.into_iter().collect::<Vec<_>>(), ["0", "1", "2"]);
    for pod in &pods {
        let index = index(pod);
        assert!(pod.metadata.name.starts_with(&format!("work-{index}-")), "{}", pod.metadata.name);
        assert_eq!(pod.pointer("/spec/hostname"), Some(&json!(format!("work-{index}"))));
        let variable = json!({ "name": "JOB_COMPLETION_INDEX", "value": index });
        assert_eq!(pod.pointer("/spec/containers/0/env/0"), Some(&variable));
        end(&world, pod, if index == "1" { "Failed" } else { "Succeeded" }).await;
    }
    status_when(&world, |s| s["completedIndexes"] == "0,2" && s["failed"] == 1).await;
    world.pass(Duration::from_secs(11)).await;
    let again = world.pods_when("the one that failed", |pods| active(pods).len() == 1).await;
    let again = active(&again);
    assert_eq!(index(&again[0]), "1");
    end(&world, &again[0], "Succeeded").await;
    let status = status_when(&world, |s| holds(s, "Complete", "CompletionsReached")).await;
    assert_eq!(status["completedIndexes"], "0-2");
}

#[tokio::test]
async fn a_job_that_is_made_smaller_still_does_each_index_that_is_left() {
    let (world, _running) = start(indexed(3, json!({ "parallelism": 3 }))).await;
    let pods = world.pods_when("three", |pods| active(pods).len() == 3).await;
    end(&world, &pods[2], "Succeeded").await;
    status_when(&world, |s| s["completedIndexes"] == "2").await;
    let two = json!({ "completions": 2, "parallelism": 2 });
    world.edit("batch/Job", key("work"), |job| *job = with_spec(job.clone(), &two)).await;
    status_when(&world, |s| s.get("completedIndexes").is_none() && s["active"] == 2).await;
    end(&world, &pods[0], "Succeeded").await;
    status_when(&world, |s| s["completedIndexes"] == "0").await;
    end(&world, &pods[1], "Succeeded").await;
    let status = status_when(&world, |s| holds(s, "Complete", "CompletionsReached")).await;
    assert_eq!(status["completedIndexes"], "0,1");
}

#[tokio::test]
async fn an_index_that_fails_too_often_is_given_up_and_the_others_go_on() {
    let (world, _running) =
        start(indexed(2, json!({ "parallelism": 2, "backoffLimitPerIndex": 0 }))).await;
    let pods = world.pods_when("two", |pods| active(pods).len() == 2).await;
    end(&world, &pods[0], "Failed").await;
    status_when(&world, |s| s["failedIndexes"].is_string()).await;
    world.pass(Duration::from_secs(30)).await;
    assert_eq!(active(&world.pods().await).len(), 1, "it is not tried again");
    end(&world, &pods[1], "Succeeded").await;
    status_when(&world, |s| holds(s, "Failed", "FailedIndexes") && s["succeeded"] == 1).await;
}

#[tokio::test]
async fn backoff_limit_per_index_does_not_delay_other_indexes() {
    let (world, _running) =
        start(indexed(3, json!({ "parallelism": 1, "backoffLimitPerIndex": 5 }))).await;
    let run = async |index: &str, phase: &str| {
        let is_next = |pod: &Arc<Object>| {
            pod.metadata.annotations["batch.kubernetes.io/job-completion-index"] == index
        };
        let runs = |pods: &[Arc<Object>]| active(pods).iter().any(is_next);
        let pods = world.pods_when(&format!("index {index}"), runs).await;
        end(&world, &active(&pods)[0], phase).await;
    };
    run("0", "Failed").await;
    run("1", "Succeeded").await;
    run("2", "Succeeded").await;
    status_when(&world, |s| s["completedIndexes"] == "1,2").await;
    assert!(active(&world.pods().await).is_empty(), "it waits for ten seconds");
    world.pass(Duration::from_secs(11)).await;
    run("0", "Succeeded").await;
    status_when(&world, |s| holds(s, "Complete", "CompletionsReached")).await;
}

#[tokio::test]
async fn an_index_is_not_given_up_for_failures_that_are_ignored() {
    let rule = json!({ "action": "Ignore", "onExitCodes": { "operator": "In", "values": [7] } });
    let spec = json!({ "backoffLimitPerIndex": 0, "podFailurePolicy": { "rules": [rule] } });
    let (world, _running) = start(indexed(1, spec)).await;
    let pods = world.pods_when("one", |pods| active(pods).len() == 1).await;
    status_when(&world, |s| s["active"] == 1).await;
    fail_with(&world, &pods[0], 7).await;
    status_when(&world, |s| s.get("active").is_none()).await;
    world.pass(Duration::from_secs(11)).await;
    world.pods_when("it is tried again", |pods| active(pods).len() == 1).await;
    world.pods_when("the first is looked at", |pods| tracked(pods) == 1).await;
    let status = status_when(&world, |s| s["active"] == 1).await;
    assert_eq!(status.get("failed"), None, "{status}");
}

#[tokio::test]
async fn the_failure_count_of_an_index_survives_pod_deletion() {
    let (world, _running) = start(indexed(1, json!({ "backoffLimitPerIndex": 1 }))).await;
    status_when(&world, |s| s["active"] == 1).await;
    let first = world.pods().await.remove(0);
    end(&world, &first, "Failed").await;
    status_when(&world, |s| s.get("active").is_none()).await;
    world.delete("/Pod", Some("shop"), &first.metadata.name).await;
    world.pass(Duration::from_secs(11)).await;
    let second = world.pods_when("the first is gone", |pods| {
        pods.len() == 1 && pods[0].metadata.uid != first.metadata.uid
    });
    end(&world, &second.await[0], "Failed").await;
    status_when(&world, |s| s["failedIndexes"] == "0" && s["failed"] == 2).await;
}

#[tokio::test]
async fn a_pod_that_comes_to_fit_the_selector_is_adopted_and_counted() {
    let world = World::new().await;
    world.create(pod("alone", "other")).await;
    world.set_pod_status("alone", json!({ "phase": "Succeeded" })).await;
    let mut template = job_template("work:1");
    template["metadata"] = json!({ "labels": { "app": "work" } });
    let selector = json!({ "matchLabels": { "app": "work" } });
    let own = json!({ "manualSelector": true, "selector": selector, "template": template,
        "completions": 2 });
    let (world, _running) = world.run(Jobs::default(), [job(&own)]).await;
    status_when(&world, |s| s["active"] == 1).await;
    world.label("/Pod", key("alone"), "app", "work").await;
    status_when(&world, |s| s["succeeded"] == 1).await;
}

#[tokio::test]
async fn pod_failure_policy_ignores_failures_or_fails_the_job() {
    let rules = json!({ "backoffLimit": 0, "podFailurePolicy": { "rules": [
        { "action": "Ignore", "onExitCodes": { "operator": "In", "values": [7] } },
        { "action": "Ignore", "onPodConditions": [{ "type": "DisruptionTarget" }] },
        { "action": "FailJob", "onExitCodes": { "operator": "NotIn", "values": [1, 7] } },
    ] } });
    let (world, _running) = start(rules).await;
    let mut last = BTreeSet::new();
    for code in [7, 42] {
        let fresh = |pods: &[Arc<Object>]| {
            active(pods).iter().any(|pod| !last.contains(&pod.metadata.name))
        };
        let pod = active(&world.pods_when("a pod", fresh).await).remove(0);
        last.insert(pod.metadata.name.clone());
        fail_with(&world, &pod, code).await;
        world.pods_when("it is counted", |pods| tracked(pods) == 0).await;
        world.pass(Duration::from_secs(11)).await;
    }
    let status = status_when(&world, |s| holds(s, "Failed", "PodFailurePolicy")).await;
    let message = condition::holding(&status, "Failed").unwrap()["message"].to_string();
    assert!(message.contains("exit code 42 matching FailJob rule at index 2"), "{message}");
    assert_eq!(status["failed"], 1, "the first was ignored");
}

#[tokio::test]
async fn a_suspended_job_has_no_pods_and_those_it_gives_up_do_not_count() {
    let (world, _running) =
        start(json!({ "suspend": true, "parallelism": 2, "completions": 2 })).await;
    let status = status_when(&world, |s| holds(s, "Suspended", "JobSuspended")).await;
    assert!(status.get("startTime").is_none() && world.pods().await.is_empty());
    let suspend =
        async |to: bool| world.set_spec("batch/Job", "work", &["suspend"], json!(to)).await;
    suspend(false).await;
    world.pods_when("two", |pods| active(pods).len() == 2).await;
    status_when(&world, |s| s["startTime"].is_string()).await;
    suspend(true).await;
    world.pods_when("none", <[Arc<Object>]>::is_empty).await;
    let status =
        status_when(&world, |s| holds(s, "Suspended", "JobSuspended") && s.get("active").is_none())
            .await;
    assert_eq!(status.get("failed"), None, "{status}");
    suspend(false).await;
    world.pods_when("two again", |pods| active(pods).len() == 2).await;
}

#[tokio::test]
async fn active_deadline_fails_a_job_and_the_ttl_deletes_it() {
    let world = World::new().await;
    world.create(job(&json!({ "activeDeadlineSeconds": 60, "ttlSecondsAfterFinished": 30 }))).await;
    let _running = world.start(vec![Arc::new(Jobs::default()), Arc::new(GarbageCollector)]);
    let _fleet = world.fleet(&["n1"]);
    status_when(&world, |s| s["ready"] == 1).await;
    world.pass(Duration::from_secs(55)).await;
    assert_eq!(active(&world.pods().await).len(), 1);
    world.pass(Duration::from_secs(10)).await;
    status_when(&world, |s| holds(s, "Failed", "DeadlineExceeded")).await;
    world.pass(Duration::from_secs(20)).await;
    assert!(find(&world.settled().await, "batch/Job", "work").is_some(), "still there");
    world.pass(Duration::from_secs(20)).await;
    world.gone("batch/Job", "work").await;
    world.pods_when("its pods are gone", <[_]>::is_empty).await;
}

#[tokio::test]
async fn a_work_queue_job_starts_no_pods_after_the_first_success() {
    let (world, _running) = start(json!({ "parallelism": 2 })).await;
    let pods = world.pods_when("two", |pods| active(pods).len() == 2).await;
    end(&world, &pods[0], "Succeeded").await;
    let status = status_when(&world, |s| s["succeeded"] == 1).await;
    assert!(condition::holding(&status, "Complete").is_none(), "the other still works");
    assert_eq!(active(&world.pods().await).len(), 1, "nobody new begins");
    end(&world, &pods[1], "Succeeded").await;
    let done = |s: &Value| holds(s, "Complete", "CompletionsReached") && s["succeeded"] == 2;
    status_when(&world, done).await;
}

#[tokio::test]
async fn pods_of_a_deleted_job_lose_the_tracking_finalizer() {
    let world = World::new().await;
    world.create(job(&json!({ "parallelism": 2, "completions": 2 }))).await;
    let _running = world.start(vec![Arc::new(Jobs::default()), Arc::new(GarbageCollector)]);
    let _fleet = world.fleet(&["n1"]);
    status_when(&world, |s| s["ready"] == 2).await;
    world.delete("batch/Job", Some("shop"), "work").await;
    world.pods_when("all go", <[Arc<Object>]>::is_empty).await;
    world.create(job(&json!({}))).await;
    status_when(&world, |s| s["ready"] == 1).await;
    let orphan = Propagation::Orphan;
    world.delete_as("batch/Job", Some("shop"), "work", orphan).await;
    world
        .pods_when("one stays and is free", |pods| {
            pods.len() == 1 && pods[0].metadata.owner_references.is_empty() && tracked(pods) == 0
        })
        .await;
}

/// However often the leader changes, each finished pod is counted once.
#[tokio::test]
async fn each_end_is_counted_once_across_changes_of_leader() {
    use quorate_store::MemoryStore;
    use quorate_types::Term;
    let (world, _running) = start(json!({ "completions": 12, "parallelism": 4 })).await;
    let mut ended = BTreeSet::new();
    for round in 2..60 {
        let pods = active(&world.pods().await);
        for pod in pods.iter().filter(|pod| ended.insert(pod.metadata.name.clone())) {
            end(&world, pod, "Succeeded").await;
        }
        if round % 3 == 0 {
            world.store.set_leadership(None, Term(round * 2));
            world.store.set_leadership(Some(MemoryStore::MEMBER), Term(round * 2 + 1));
        }
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
    }
    let status = status_when(&world, |s| condition::holding(s, "Complete").is_some()).await;
    assert_eq!(status["succeeded"], 12);
    assert_eq!(ended.len(), 12, "and no pod was made in vain");
}
