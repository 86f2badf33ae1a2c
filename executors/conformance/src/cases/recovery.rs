//! Tasks survive restarts of the agent and outages of the backend, and are found again unchanged.

use super::stop::LONG_GRACE;
use crate::failure::{ended_with, holds, same};
use crate::{Bench, Case, Failure, Need, Verdict};
use quorate_executor::{Found, Observed, Stop, TaskId};
use std::time::Duration;

pub(super) const CASES: &[Case] = &[
    case!("recovery.a_list_holds_every_task_once", once),
    case!("recovery.a_list_says_what_observing_says", agrees),
    case!("recovery.a_running_task_is_found_and_not_started_again", running, [SurvivesAgent]),
    case!("recovery.an_ended_task_is_found_with_its_code", ended, [SurvivesAgent]),
    case!("recovery.a_created_task_is_found_and_can_be_started", created, [SurvivesAgent]),
    case!("recovery.a_failed_start_is_found_as_such", failed, [SurvivesAgent]),
    case!("recovery.a_removed_task_is_not_found", removed, [SurvivesAgent]),
    case!("recovery.an_end_while_nobody_looked_is_known", away, [SurvivesAgent, Files]),
    case!("recovery.output_goes_on_without_loss_or_repetition", output, [SurvivesAgent, Files]),
    case!("recovery.a_new_agent_stops_what_an_old_one_started", stopped, [SurvivesAgent]),
    case!("recovery.a_kill_before_the_restart_is_remembered", remembered, [SurvivesAgent]),
    case!("recovery.a_grace_ends_although_its_agent_is_gone", grace, [SurvivesAgent]),
    case!("recovery.a_call_given_up_by_a_dead_agent_can_be_made_again", again, [SurvivesAgent]),
    case!("recovery.a_silent_backend_is_unreachable_never_an_end", silent, [Cut]),
];

async fn listed(b: &Bench<'_>) -> Result<Vec<Found>, Failure> {
    b.executor().adopt().await.map_err(Failure::call("listing the tasks"))
}

fn of(found: &[Found], task: &TaskId) -> Vec<Observed> {
    let its = found.iter().filter(|found| found.task == *task);
    its.map(|found| found.observed.clone()).collect()
}

async fn once(b: &Bench<'_>) -> Verdict {
    let specs = ["one", "two", "three"].map(|name| b.new_task(name, &["hang"]));
    for spec in &specs {
        b.run_task(spec).await?;
    }
    let found = listed(b).await?;
    for spec in &specs {
        same("how often it is listed", 1, of(&found, &spec.id).len())?;
    }
    Ok(())
}

async fn agrees(b: &Bench<'_>) -> Verdict {
    let created = b.new_task("created", &["exit=0"]);
    let running = b.new_task("running", &["hang"]);
    let ended = b.new_task("ended", &["exit=3"]);
    b.create(&created).await?;
    b.run_task(&running).await?;
    b.run_out(&ended).await?;
    let found = listed(b).await?;
    for spec in [created, running, ended] {
        same("the listed state", vec![b.observe(&spec.id).await], of(&found, &spec.id))?;
    }
    Ok(())
}

async fn running(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["trap=15:7", "out=up", "hang"]);
    let started = b.run_up(&spec).await?;
    b.restart().await?;
    same("as listed", vec![Observed::Running(started.clone())], of(&listed(b).await?, &spec.id))?;
    same("a second start", started, b.start(&spec.id).await?)?;
    same("the code", Some(7), b.end(&spec.id, LONG_GRACE).await?.code)?;
    same("its output", vec!["up".to_owned()], b.texts(&spec)?)
}

async fn ended(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["exit=12"]);
    let record = b.run_out(&spec).await?;
    b.restart().await?;
    same("as listed", vec![Observed::Exited(record)], of(&listed(b).await?, &spec.id))
}

async fn created(b: &Bench<'_>) -> Verdict {
    let spec = b.created(&["out=ran", "exit=13"]).await?;
    b.restart().await?;
    same("as listed", vec![Observed::Created], of(&listed(b).await?, &spec.id))?;
    same("the code", Some(13), b.run_out(&spec).await?.code)?;
    same("its output", vec!["ran".to_owned()], b.texts(&spec)?)
}

async fn failed(b: &Bench<'_>) -> Verdict {
    let spec = super::errors::without_program(b).await?;
    let answer = b.executor().start(&spec.id).await;
    holds("it does not start", answer.is_err(), answer)?;
    let record = b.exit(&spec.id).await?;
    b.restart().await?;
    same("the task", Observed::Exited(record), b.observe(&spec.id).await)
}

async fn removed(b: &Bench<'_>) -> Verdict {
    let spec = b.finished(&["exit=0"]).await?;
    b.remove(&spec.id).await?;
    b.restart().await?;
    same("as listed", Vec::<Observed>::new(), of(&listed(b).await?, &spec.id))?;
    same("the task", Observed::Absent, b.observe(&spec.id).await)
}

async fn away(b: &Bench<'_>) -> Verdict {
    let (go, gone) = (b.file("go"), b.file("gone"));
    let wait = format!("wait={}", go.display());
    let write = format!("write={}:now", gone.display());
    let spec = b.running(&["out=up", &wait, "out=went", &write, "exit=8"]).await?;
    b.restart().await?;
    std::fs::write(&go, "").map_err(Failure::kit("write a file"))?;
    b.until("it has done its last step", async || {
        gone.exists().then_some(()).ok_or_else(String::new)
    })
    .await?;
    b.restart().await?;
    same("the code", Some(8), b.exit(&spec.id).await?.code)?;
    same("its output", vec!["up".to_owned(), "went".to_owned()], b.texts(&spec)?)
}

async fn output(b: &Bench<'_>) -> Verdict {
    let go = b.file("go");
    let wait = format!("wait={}", go.display());
    let spec = b.running(&["lines=3000", "out=up", &wait, "lines=3000", "exit=0"]).await?;
    b.restart().await?;
    b.executor().adopt().await.map_err(Failure::call("adopting"))?;
    std::fs::write(&go, "").map_err(Failure::kit("write a file"))?;
    b.exit(&spec.id).await?;
    let line = |at| format!("line {at} of 3000");
    let half = || (0..3000).map(line);
    let expected: Vec<String> = half().chain(["up".to_owned()]).chain(half()).collect();
    let found = b.texts(&spec)?;
    same("how many lines there are", expected.len(), found.len())?;
    let wrong = expected.iter().zip(&found).find(|(expected, found)| expected != found);
    holds("every line is there once and in order", wrong.is_none(), wrong)
}

async fn stopped(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["ignore=15", "out=up", "hang"]).await?;
    b.restart().await?;
    same("the signal", Some(9), b.kill(&spec.id).await?.signal)
}

async fn remembered(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["ignore=15", "out=up", "hang"]).await?;
    b.stop(&spec.id, Stop::Kill).await?;
    b.restart().await?;
    ended_with(None, Some(9), &b.exit(&spec.id).await?)
}

async fn grace(b: &Bench<'_>) -> Verdict {
    let spec = b.running(&["ignore=15", "out=up", "hang"]).await?;
    b.stop(&spec.id, Stop::Graceful { grace: Duration::from_millis(200) }).await?;
    b.restart().await?;
    b.executor().adopt().await.map_err(Failure::call("adopting"))?;
    same("the signal", Some(9), b.exit(&spec.id).await?.signal)
}

async fn again(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["trap=15:7", "out=up", "hang"]);
    b.keep(&spec.id);
    // Poll the call once and drop it, as if the agent died in between.
    drop(futures::poll!(b.executor().create_task(&spec)));
    b.restart().await?;
    b.create(&spec).await?;
    drop(futures::poll!(b.executor().start(&spec.id)));
    b.restart().await?;
    b.start(&spec.id).await?;
    b.said(&spec, "up").await?;
    same("the code", Some(7), b.end(&spec.id, LONG_GRACE).await?.code)?;
    same("its output", vec!["up".to_owned()], b.texts(&spec)?)
}

async fn silent(b: &Bench<'_>) -> Verdict {
    let spec = b.new_task("main", &["out=up", "hang"]);
    let started = b.run_up(&spec).await?;
    let Some(cut) = &b.subject().cut else { return Ok(()) };
    cut.cut();
    let observed = b.observe(&spec.id).await;
    cut.restore();
    holds("it is unreachable", matches!(observed, Observed::Unreachable(_)), observed)?;
    let what = "it is seen to run again";
    b.until(what, async || match b.observe(&spec.id).await {
        Observed::Running(again) if again == started => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await
}
