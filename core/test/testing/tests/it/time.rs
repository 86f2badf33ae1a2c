//! The clock that a test advances: for the control plane and for the controller under test alike.

use futures::StreamExt;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Client;
use kube::api::{Api, ListParams, PostParams};
use kube::runtime::controller::{Action, Controller};
use kube::runtime::watcher;
use quorate_seams::spawn;
use quorate_testing::{ControlPlane, Error, PodBehavior};
use serde_json::json;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);

#[tokio::test]
async fn a_day_of_an_hourly_job_passes_at_once() {
    let plane = ControlPlane::start().await.unwrap();
    let client = plane.client();
    let hourly: CronJob = serde_json::from_value(json!({
        "metadata": { "name": "hourly" },
        "spec": {
            "schedule": "0 * * * *", "successfulJobsHistoryLimit": 100,
            "jobTemplate": { "spec": { "template": { "spec": {
                "restartPolicy": "Never", "containers": [{ "name": "work", "image": "work:1" }],
            } } } },
        },
    }))
    .unwrap();
    let crons = Api::<CronJob>::default_namespaced(client.clone());
    crons.create(&PostParams::default(), &hourly).await.unwrap();
    plane.advance(24 * HOUR).await.unwrap();
    let jobs = Api::<Job>::default_namespaced(client).list(&ListParams::default()).await.unwrap();
    assert_eq!(jobs.items.len(), 24);
    let succeeded = |job: &Job| job.status.as_ref().and_then(|status| status.succeeded);
    assert!(jobs.items.iter().all(|job| succeeded(job) == Some(1)));
}

#[tokio::test]
async fn a_rollout_that_makes_no_progress_misses_its_deadline() {
    let stuck = ControlPlane::builder().pods(|_| PodBehavior::Waits).start().await.unwrap();
    let web: Deployment = serde_json::from_value(json!({
        "metadata": { "name": "web" },
        "spec": {
            "progressDeadlineSeconds": 600,
            "selector": { "matchLabels": { "app": "web" } },
            "template": {
                "metadata": { "labels": { "app": "web" } },
                "spec": { "containers": [{ "name": "web", "image": "web:1" }] },
            },
        },
    }))
    .unwrap();
    let deployments = Api::<Deployment>::default_namespaced(stuck.client());
    deployments.create(&PostParams::default(), &web).await.unwrap();
    let progressing = async || {
        let status = deployments.get("web").await.unwrap().status.unwrap();
        let conditions = status.conditions.unwrap_or_default().into_iter();
        let mut conditions = conditions.map(|condition| serde_json::to_value(condition).unwrap());
        conditions.find(|condition| condition["type"] == "Progressing").unwrap()
    };
    stuck.advance(Duration::from_secs(590)).await.unwrap();
    assert_eq!(progressing().await["status"], "True");
    stuck.advance(Duration::from_secs(20)).await.unwrap();
    let missed = progressing().await;
    assert_eq!(
        (&missed["status"], &missed["reason"]),
        (&json!("False"), &json!("ProgressDeadlineExceeded"))
    );
}

/// Counts its calls, and is requeued every hour.
async fn reconcile(_: Arc<ConfigMap>, passes: Arc<AtomicU32>) -> Result<Action, Infallible> {
    passes.fetch_add(1, Ordering::Relaxed);
    Ok(Action::requeue(HOUR))
}

async fn count(client: Client, passes: Arc<AtomicU32>) {
    Controller::new(Api::<ConfigMap>::default_namespaced(client), watcher::Config::default())
        .run(reconcile, |_, _, _| Action::await_change(), passes)
        .for_each(|_| std::future::ready(()))
        .await;
}

async fn passes_every_hour(plane: &ControlPlane) {
    let passes = Arc::new(AtomicU32::new(0));
    let _controller = spawn(count(plane.client(), passes.clone()));
    let maps = Api::<ConfigMap>::default_namespaced(plane.client());
    let map = serde_json::from_value(json!({ "metadata": { "name": "settings" } })).unwrap();
    maps.create(&PostParams::default(), &map).await.unwrap();
    plane.settle().await.unwrap();
    assert_eq!(passes.load(Ordering::Relaxed), 1);
    plane.advance(10 * HOUR + HOUR / 2).await.unwrap();
    assert_eq!(passes.load(Ordering::Relaxed), 11);
}

#[tokio::test]
async fn a_controllers_timers_follow_the_advanced_clock() {
    passes_every_hour(&ControlPlane::start().await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn a_test_may_have_paused_time_itself() {
    passes_every_hour(&ControlPlane::start().await.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn advancing_time_fails_on_a_multi_thread_runtime() {
    let plane = ControlPlane::start().await.unwrap();
    assert!(matches!(plane.settle().await, Err(Error::ManyThreads)));
}
