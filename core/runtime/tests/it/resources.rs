//! Resources that placements and pools share.

use quorate_runtime::executor::{Capabilities, FnExecutor, Job, JobSpec, SharedExecutor, Wrapper};
use quorate_runtime::{Error, Instance, Policy};
use quorate_seams::RuntimeClock;
use std::time::Duration;
use tokio::io::AsyncWriteExt;

const SECOND: Duration = Duration::from_secs(1);

/// Lets an executor accept limits.
#[derive(Debug)]
struct Limits;

#[async_trait::async_trait]
impl Wrapper for Limits {
    fn capabilities(&self, mut inner: Capabilities) -> Capabilities {
        inner.limits_cpu = true;
        inner.limits_memory = true;
        inner
    }
}

/// A job prints its variables, and takes ten seconds.
fn executor() -> SharedExecutor {
    Limits.wrap(FnExecutor::new("function", |mut call| async move {
        for (name, value) in &call.task.env {
            call.stdout.write_all(format!("{name}={value}").as_bytes()).await?;
        }
        RuntimeClock::shared().sleep(10 * SECOND).await;
        Ok(0)
    }))
}

#[tokio::test(start_paused = true)]
async fn an_item_and_a_job_get_different_gpus_and_wait_for_each_other() {
    let instance =
        Instance::in_memory().offer_devices("gpu", ["0", "1", "2"]).start().await.unwrap();
    let policy = Policy::new().needs(|gpus: &u64| [("gpu", *gpus)]);
    let models = instance.placement::<u32, u64>("models", policy).await.unwrap();
    let _models = models.serve(|assignment| async move {
        assignment.acquire().await.attach(assignment.devices("gpu").join(","));
        Ok(())
    });
    let gpus_of = async |key| loop {
        match models.local::<String>(&key) {
            Some((_, gpus)) => break gpus.to_string(),
            None => instance.clock().sleep(SECOND / 10).await,
        }
    };
    let policy = Policy::new().needs(|job: &JobSpec| [("gpu", job.image.parse().unwrap())]);
    let pool = instance.job_pool("training", policy).await.unwrap();
    let _jobs = pool.serve(executor());

    models.insert(&0, &1).await.unwrap();
    assert_eq!(gpus_of(0).await, "0");
    let output = Job::new("2").env("QUORATE_DEVICES_GPU", "0").output(&pool).await.unwrap();
    assert_eq!(output.stdout, b"CUDA_VISIBLE_DEVICES=1,2QUORATE_DEVICES_GPU=1,2");
    for gpus in ["3", "4"] {
        let error = Job::new(gpus).start_timeout(SECOND).output(&pool).await.unwrap_err();
        assert!(error.to_string().contains("1 had too little gpu"), "{error}");
    }

    let mut running = Job::new("2").spawn(&pool).await.unwrap();
    models.insert(&1, &2).await.unwrap();
    instance.clock().sleep(5 * SECOND).await;
    let explanation = models.explain(&1).await.unwrap().to_string();
    assert_eq!(explanation, "no owner; 0/1 instances are available: 1 had too little gpu.");
    running.wait().await.unwrap();
    assert_eq!(gpus_of(1).await, "1,2");
}

#[tokio::test(start_paused = true)]
async fn pools_share_the_limits_of_their_jobs_only_where_those_are_offered() {
    let a = Instance::in_memory().name("a").offer("memory", 1000).start().await.unwrap();
    let b = Instance::in_memory().name("b").beside(&a).start().await.unwrap();
    let first = a.job_pool("first", Policy::new()).await.unwrap();
    let second = a.job_pool("second", Policy::new()).await.unwrap();
    let _serving = [first.serve(executor()), second.serve(executor())];
    let job = Job::new("job").memory(600).cpu_milli(64_000).start_timeout(SECOND);

    let _running = job.spawn(&first).await.unwrap();
    let error = job.output(&second).await.unwrap_err();
    assert!(error.to_string().contains("1 had too little memory"), "{error}");
    let _on_b = b.job_pool("second", Policy::new()).await.unwrap().serve(executor());
    let _more = [job.spawn(&second).await.unwrap(), job.spawn(&second).await.unwrap()];
}

#[tokio::test(start_paused = true)]
async fn small_jobs_starve_no_job_that_needs_all_the_cpu() {
    let instance = Instance::in_memory().offer("cpu", 4000).start().await.unwrap();
    let pool = instance.job_pool("builds", Policy::new()).await.unwrap();
    let _serving = pool.serve(executor());
    let clock = instance.clock();
    // The small jobs overlap, so the instance is never empty by itself.
    let small = futures::future::join_all([0, 5].map(async |delay| {
        clock.sleep(delay * SECOND).await;
        loop {
            Job::new("small").cpu_milli(1000).output(&pool).await.unwrap();
        }
    }));
    let large = async {
        clock.sleep(7 * SECOND).await;
        Job::new("large").cpu_milli(4000).start_timeout(30 * SECOND).output(&pool).await
    };
    tokio::select! {
        _ = small => unreachable!(),
        output = large => assert!(output.unwrap().status.success()),
    }
}

#[tokio::test]
async fn a_device_cannot_be_offered_twice() {
    let error = Instance::in_memory().offer_devices("gpu", ["0", "0"]).start().await.unwrap_err();
    assert!(matches!(error, Error::Setting { field: "offer_devices", .. }), "{error}");
}
