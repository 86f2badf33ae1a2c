use super::*;
use crate::testing::{World, denying, job_template, key, kind, manifest, with_spec};
use quorate_cron::Due;
use serde_json::json;

fn at(text: &str) -> i64 {
    timestamp::parse(text).unwrap()
}

#[test]
fn the_latest_time_that_was_missed_is_due() {
    let look = |schedule: &str, since: &str, now: &str| {
        let schedule = Schedule::parse(schedule, None).unwrap();
        due(&schedule, at(since), at(now))
    };
    let text = |time: &str| Some(at(time));
    let hourly = |now: &str| look("0 * * * *", "2026-01-01T00:00:00Z", now);
    let (one, two) = (text("2026-01-01T01:00:00Z"), text("2026-01-01T02:00:00Z"));
    assert_eq!(hourly("2026-01-01T00:59:59Z"), Due { latest: None, next: one, many: false });
    assert_eq!(hourly("2026-01-01T01:00:00Z"), Due { latest: one, next: two, many: false });
    assert_eq!(hourly("2026-01-03T05:30:00Z").latest, text("2026-01-03T05:00:00Z"));
    let long = look("* * * * *", "2025-01-01T00:00:00Z", "2026-01-01T00:00:30Z");
    assert_eq!((long.latest, long.many), (text("2026-01-01T00:00:00Z"), true));
    // From Friday evening to Monday morning: the interval between scheduled times varies.
    let uneven = look("0 9 * * mon-fri", "2026-01-01T10:00:00Z", "2026-01-06T12:00:00Z");
    assert_eq!(uneven.latest, text("2026-01-06T09:00:00Z"));
    // An interval counts from the last time, whenever it is looked at.
    let early = look("@every 1h", "2026-01-01T00:00:00Z", "2026-01-01T00:50:00Z");
    assert_eq!((early.latest, early.next), (None, text("2026-01-01T01:00:00Z")));
    let late = look("@every 1h", "2026-01-01T00:00:00Z", "2026-01-01T05:30:00Z");
    let expected = (text("2026-01-01T05:00:00Z"), text("2026-01-01T06:00:00Z"));
    assert_eq!((late.latest, late.next), expected);
}

fn cron(spec: Value) -> Object {
    let job = json!({ "spec": { "template": job_template("web:1") } });
    let usual = json!({ "schedule": "*/10 * * * *", "jobTemplate": job });
    with_spec(manifest("batch/v1", "CronJob", "tick", usual), &spec)
}

/// The controller with the cron job `tick`.
async fn start(spec: Value) -> (World, quorate_reconcile::Running) {
    World::new().await.run(CronJobs, [cron(spec)]).await
}

fn jobs(snapshot: &Snapshot) -> Vec<Arc<Object>> {
    snapshot.objects_in(&kind("batch/Job"), "shop").collect()
}

const MINUTE: Duration = Duration::from_secs(60);

/// Finishes a job, as the job controller does.
async fn end(world: &World, name: &str, how: &str) {
    let now = timestamp::format(world.objects.seams().clock.wall());
    let conditions = json!([{ "type": how, "status": "True", "lastTransitionTime": now }]);
    let status = json!({ "startTime": now, "completionTime": now, "conditions": conditions });
    world.set_status("batch/Job", key(name), status).await;
}

#[tokio::test]
async fn jobs_are_created_on_schedule_and_pruned_to_the_history_limit() {
    let (world, _running) = start(json!({ "successfulJobsHistoryLimit": 1 })).await;
    world.pass(9 * MINUTE + Duration::from_secs(59)).await;
    assert!(jobs(&world.settled().await).is_empty(), "nothing is due yet");
    world.pass(Duration::from_secs(2)).await;
    let made = world.until("the first job", |s| Some(jobs(s)).filter(|all| all.len() == 1)).await;
    let (name, annotations) = (&made[0].metadata.name, &made[0].metadata.annotations);
    assert!(name.starts_with("tick-"), "{name}");
    assert!(annotations.contains_key("batch.kubernetes.io/cronjob-scheduled-timestamp"));
    assert_eq!(made[0].metadata.controller().unwrap().kind, "CronJob");
    let status = world.status_when("batch/CronJob", "tick", |s| s["active"].is_array()).await;
    assert_eq!(status["active"][0]["name"], json!(name));
    assert!(status["lastScheduleTime"].is_string());
    end(&world, name, "Complete").await;
    let done =
        world.status_when("batch/CronJob", "tick", |s| s["lastSuccessfulTime"].is_string()).await;
    assert!(done.get("active").is_none(), "{done}");
    for _ in 0..2 {
        world.pass(10 * MINUTE).await;
        let all = world.until("another", |s| Some(jobs(s))).await;
        for job in all.iter().filter(|job| job.pointer("/status/completionTime").is_none()) {
            end(&world, &job.metadata.name, "Complete").await;
        }
        world.wait("one is kept", |s| jobs(s).len() == 1).await;
    }
}

#[tokio::test]
async fn missed_schedules_start_one_job_within_the_starting_deadline() {
    let world = World::new().await;
    world.create(cron(json!({}))).await;
    world.clock.advance(65 * MINUTE);
    let running = world.start(vec![Arc::new(CronJobs)]);
    world.status_when("batch/CronJob", "tick", |s| s["lastScheduleTime"].is_string()).await;
    assert_eq!(jobs(&world.settled().await).len(), 1, "one for six that were missed");
    running.stop().await;
    let late = World::new().await;
    late.create(cron(json!({ "startingDeadlineSeconds": 60 }))).await;
    late.clock.advance(65 * MINUTE);
    let _running = late.start(vec![Arc::new(CronJobs)]);
    late.pass(Duration::from_secs(5)).await;
    assert!(jobs(&late.settled().await).is_empty(), "it was due five minutes ago");
    late.pass(6 * MINUTE).await;
    late.wait("the next time", |s| jobs(s).len() == 1).await;
}

#[tokio::test]
async fn an_interval_may_be_longer_than_the_starting_deadline() {
    let (world, _running) =
        start(json!({ "schedule": "@every 10m", "startingDeadlineSeconds": 60 })).await;
    world.pass(11 * MINUTE).await;
    world.wait("the first job", |s| jobs(s).len() == 1).await;
}

#[test]
fn the_time_of_day_is_checked_while_nothing_is_due() {
    let daily = Typed::<CronJob>::decode(cron(json!({ "schedule": "0 3 * * *" }))).unwrap();
    let schedule = Schedule::parse(&daily.spec.schedule, None).unwrap();
    let now = at("2026-01-01T12:00:00Z");
    let plan = plan(&daily, &schedule, &Jobs::default(), now);
    assert_eq!((plan.start, plan.wait), (None, Some(MAX_REQUEUE_SECS)));
}

#[tokio::test]
async fn history_is_pruned_even_if_job_creation_fails() {
    let world = World::new().await;
    let cron = world.create(cron(json!({ "successfulJobsHistoryLimit": 0 }))).await;
    let schedule = Schedule::parse("*/10 * * * *", None).unwrap();
    let old = world.create(desired::job(&cron, &schedule, at("2026-01-01T00:00:00Z"))).await;
    end(&world, &old.metadata.name, "Complete").await;
    let world = world.with_admission(denying("no", |new, old| old.is_none() && new.kind == "Job"));
    world.clock.advance(11 * MINUTE);
    let _running = world.start(vec![Arc::new(CronJobs)]);
    world.wait("the old job is gone", |s| jobs(s).is_empty()).await;
}

#[tokio::test]
async fn concurrency_policy_forbids_or_replaces_jobs() {
    let (world, _running) = start(json!({ "concurrencyPolicy": "Forbid" })).await;
    world.pass(21 * MINUTE).await;
    let all = jobs(&world.settled().await);
    assert_eq!(all.len(), 1, "the first still runs");
    end(&world, &all[0].metadata.name, "Failed").await;
    world.wait("the second follows at once", |s| jobs(s).len() == 2).await;

    let (other, _running) = start(json!({ "concurrencyPolicy": "Replace" })).await;
    other.pass(11 * MINUTE).await;
    let first = other.until("one", |s| jobs(s).pop()).await;
    other.pass(10 * MINUTE).await;
    let is_other = |job: &Object| job.metadata.uid != first.metadata.uid;
    other.wait("another in its place", |s| matches!(&jobs(s)[..], [job] if is_other(job))).await;
}

#[tokio::test]
async fn a_suspended_cron_job_creates_no_jobs() {
    let (world, _running) = start(json!({ "suspend": true })).await;
    world.pass(25 * MINUTE).await;
    assert!(jobs(&world.settled().await).is_empty());
    world.set_spec("batch/CronJob", "tick", &["suspend"], json!(false)).await;
    world.wait("the latest", |s| jobs(s).len() == 1).await;
}
