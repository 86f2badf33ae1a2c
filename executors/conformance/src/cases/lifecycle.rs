//! The life of a task, from creation to removal.

use crate::failure::{holds, same};
use crate::testing::pod;
use crate::{Bench, Case, Failure, Verdict};
use quorate_executor::{Health, Observed, Pull};

pub(super) const CASES: &[Case] = &[
    case!("lifecycle.an_executor_is_healthy", healthy),
    case!("lifecycle.an_unknown_task_is_absent", absent),
    case!("lifecycle.a_created_task_does_not_run", created),
    case!("lifecycle.a_started_task_runs", runs),
    case!("lifecycle.observing_repeats_what_start_said", repeats),
    case!("lifecycle.a_task_ends_by_itself", ends),
    case!("lifecycle.times_are_in_order", times),
    case!("lifecycle.an_end_is_kept_until_removal", kept),
    case!("lifecycle.a_removed_task_is_absent", removed),
    case!("lifecycle.a_created_task_can_be_removed", never_started),
    case!("lifecycle.a_running_task_is_not_removed", not_removed),
    case!("lifecycle.a_pod_with_a_running_task_goes_on", pod_goes_on),
    case!("lifecycle.tasks_of_one_pod_are_apart", siblings),
    case!("lifecycle.pods_are_apart", pods),
    case!("lifecycle.attempts_are_apart", attempts),
    case!("lifecycle.many_tasks_leave_nothing", many),
];

async fn healthy(b: &Bench<'_>) -> Verdict {
    same("health", Health::Healthy, b.executor().health().await)?;
    let pulled = b.executor().pull(&b.subject().image, &Pull::default()).await;
    pulled.map_err(Failure::call("pulling the probe's image"))?;
    let again = b.executor().pull(&b.subject().image, &Pull::default()).await;
    again.map_err(Failure::call("pulling the probe's image again"))
}

async fn absent(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["exit=0"]);
    same("a task that never was", Observed::Absent, b.observe(&spec.id).await)
}

async fn created(b: &Bench<'_>) -> Verdict {
    let spec = b.created(&["out=ran", "hang"]).await?;
    same("a created task", Observed::Created, b.observe(&spec.id).await)?;
    // Another task runs and exits meanwhile. In that time, a task that wrongly starts on its own
    // would show.
    b.run_out(&b.new_task("other", &["exit=0"])).await?;
    same("a created task", Observed::Created, b.observe(&spec.id).await)?;
    same("its output", Vec::<String>::new(), b.texts(&spec)?)
}

async fn runs(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["out=up", "hang"]);
    let started = b.run_up(&spec).await?;
    holds("a start has a time", started.started_ms > 0, &started)?;
    holds("a start names what it started", !started.external_id.is_empty(), &started)?;
    b.still_runs("it runs", &spec.id).await
}

async fn repeats(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["hang"]);
    let started = b.run_task(&spec).await?;
    for _ in 0..3 {
        same("a running task", Observed::Running(started.clone()), b.observe(&spec.id).await)?;
    }
    Ok(())
}

async fn ends(b: &Bench<'_>) -> Verdict {
    let record = b.run_out(&b.new_task("main", &["exit=0"])).await?;
    holds("it succeeded", record.succeeded(), &record)
}

async fn times(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["exit=0"]);
    let started = b.run_task(&spec).await?;
    let record = b.exit(&spec.id).await?;
    same("the start in the record", started.started_ms, record.started_ms)?;
    let in_order = 0 < record.started_ms && record.started_ms <= record.finished_ms;
    holds("start comes before end", in_order, &record)
}

async fn kept(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["exit=4"]);
    let record = b.run_out(&spec).await?;
    for _ in 0..3 {
        same("an ended task", Observed::Exited(record.clone()), b.observe(&spec.id).await)?;
    }
    Ok(())
}

async fn removed(b: &Bench<'_>) -> Verdict {
    let spec = b.finished(&["exit=0"]).await?;
    b.remove(&spec.id).await?;
    same("a removed task", Observed::Absent, b.observe(&spec.id).await)
}

async fn never_started(b: &Bench<'_>) -> Verdict {
    let spec = b.created(&["out=ran"]).await?;
    b.remove(&spec.id).await?;
    same("a removed task", Observed::Absent, b.observe(&spec.id).await)?;
    same("its output", Vec::<String>::new(), b.texts(&spec)?)
}

async fn not_removed(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["out=up", "trap=15:7", "out=trapped", "hang"]);
    b.run_task(&spec).await?;
    b.said(&spec, "trapped").await?;
    let answer = b.executor().remove(&spec.id).await;
    holds("removing a running task is refused", answer.is_err(), answer)?;
    b.still_runs("it still runs", &spec.id).await
}

async fn pod_goes_on(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["out=up", "hang"]);
    let started = b.run_up(&spec).await?;
    // It may fail or do nothing. Either way, the task is left alone.
    let _ = b.executor().remove_pod(&spec.id.pod).await;
    same("a running task", Observed::Running(started), b.observe(&spec.id).await)
}

async fn siblings(b: &Bench<'_>) -> Verdict {
    let (left, right) = (b.new_task("left", &["exit=3"]), b.new_task("right", &["out=up", "hang"]));
    b.run_up(&right).await?;
    same("the left task's code", Some(3), b.run_out(&left).await?.code)?;
    b.remove(&left.id).await?;
    b.still_runs("the right task runs", &right.id).await
}

async fn pods(b: &Bench<'_>) -> Verdict {
    let (mine, theirs) = (b.new_task("main", &["exit=5"]), b.task_of(&pod(), "main", &["hang"]));
    b.run_task(&theirs).await?;
    same("this pod's task's code", Some(5), b.run_out(&mine).await?.code)?;
    b.remove(&mine.id).await?;
    let freed = b.executor().remove_pod(&mine.id.pod).await;
    freed.map_err(Failure::call("freeing the pod"))?;
    b.still_runs("the other pod's task runs", &theirs.id).await
}

async fn attempts(b: &Bench<'_>) -> Verdict {
    let first = b.new_task("main", &["exit=1"]);
    let second = b.next(&first, &["exit=2"]);
    same("the first attempt's code", Some(1), b.run_out(&first).await?.code)?;
    same("the second attempt", Observed::Absent, b.observe(&second.id).await)?;
    same("the second attempt's code", Some(2), b.run_out(&second).await?.code)?;
    let observed = b.observe(&first.id).await;
    let kept = matches!(&observed, Observed::Exited(record) if record.code == Some(1));
    holds("the first attempt's record is kept", kept, observed)
}

async fn many(b: &Bench<'_>) -> Verdict {
    let (mut pods, executor) = (Vec::new(), b.executor());
    for round in 0..6 {
        let pod = pod();
        let spec = b.task_of(&pod, "main", if round % 2 == 0 { &["exit=0"] } else { &["hang"] });
        b.run_task(&spec).await?;
        b.kill(&spec.id).await?;
        b.remove(&spec.id).await?;
        executor.remove_pod(&pod).await.map_err(Failure::call("freeing the pod"))?;
        pods.push(pod);
    }
    let found = executor.adopt().await.map_err(Failure::call("listing the tasks"))?;
    let left: Vec<_> = found.iter().filter(|found| pods.contains(&found.task.pod)).collect();
    holds("no removed task is listed", left.is_empty(), &left)?;
    if b.subject().shares_processes { b.no_process_left("after their removal") } else { Ok(()) }
}
