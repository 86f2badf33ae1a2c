//! The second part of `make demo`: five instances of the platform deploy and update an app, restart and die.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use platform::{Addresses, BoxError, Platform, Signal};
use quorate_process::{ProcessExecutor, ProcessOptions};
use quorate_runtime::executor::Executor;
use quorate_runtime::seams::{Moment, Seams};
use serde_json::{Value, json};
use std::process::ExitCode;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match play_until_signal().await {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            println!("demo: FAILED: {failure}");
            ExitCode::FAILURE
        }
    }
}

async fn play_until_signal() -> Result<(), BoxError> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        outcome = play() => outcome,
        _ = interrupt.recv() => Err("interrupted".into()),
        _ = terminate.recv() => Err("terminated".into()),
    }
}

async fn play() -> Result<(), BoxError> {
    let program = std::env::current_exe()?.with_file_name("paas");
    let hello = program.with_file_name("paas-hello");
    let mut platform = Platform::new(program, Addresses::on_loopback(5)?)?;
    let processes =
        ProcessExecutor::new(ProcessOptions::new(platform.dir().join("probe")), Seams::system())?;
    let unconfined = processes.capabilities().refuses_confined;
    if unconfined {
        println!("    This machine cannot confine programs, so the app runs unconfined.");
    }
    let app =
        |env: Value| json!({"image": hello, "env": env, "replicas": 3, "unconfined": unconfined});
    let mut step_began = Moment::now();
    let mut report = |text: String| {
        println!("    ok {:6.2} s  {text}", (Moment::now() - step_began).as_secs_f64());
        step_began = Moment::now();
    };
    let instances = |replicas: &[(usize, String)]| Vec::from_iter(replicas.iter().map(|it| it.0));

    (0..5).try_for_each(|instance| platform.start(instance))?;
    for instance in 0..5 {
        platform.serving(instance).await?;
    }
    platform.deploy("web", &app(json!({"GREETING": "one"}))).await?;
    let replicas = platform.ready("web").await?;
    report(format!(
        "[1/4] start five instances, and deploy an app: it runs on {:?}",
        instances(&replicas)
    ));

    platform.deploy("web", &app(json!({"GREETING": "two"}))).await?;
    let replicas = platform.ready("web").await?;
    let answer = platform.ask("GET", "/web", "").await?;
    report(format!("[2/4] update it, one healthy replica at a time: it answers {answer:?}"));

    // Without its greeting, the app exits.
    platform.deploy("web", &app(json!({}))).await?;
    let status = platform.status("web", |status| status["state"] == "Failed").await?;
    report(format!(
        "[3/4] deploy a broken version: {}",
        status["message"].as_str().unwrap_or_default()
    ));

    platform.deploy("web", &app(json!({"GREETING": "two"}))).await?;
    let victim = replicas[0].0;
    platform.stop(victim, Signal::KILL).await?;
    platform.start(victim)?;
    platform.serving(victim).await?;
    if platform.ready("web").await? != replicas {
        return Err("a replica was restarted".into());
    }
    report(format!(
        "[4/4] kill instance {victim}, and start it again: the same three processes serve"
    ));
    platform.remove("web").await
}
