//! Restarts, checks, ports, stops and logs.

use crate::machine::{Machine, first_line, is_alive, log, says, shell, wait};
use futures::TryStreamExt;
use quorate_executor::Job;
use quorate_supervisor::{Check, Error, LogOptions, Program, ProgramState, RestartPolicy};
use quorate_test_support::soon;
use std::fs;
use std::net::TcpListener;
use std::time::Duration;

fn quick(check: Check) -> Check {
    check.interval(Duration::from_millis(20)).timeout(Duration::from_secs(60)).failures(1)
}

#[tokio::test]
async fn a_program_is_restarted_until_it_succeeds_and_its_log_follows_the_runs() {
    let machine = Machine::new();
    let supervisor = machine.start().await;
    let go = machine.path("go");
    let script = "if [ -e tried ]; then echo second; else echo first; touch tried; \
                  until [ -e $GO ]; do sleep 0.02; done; exit 3; fi";
    let job = shell(script).env("GO", go.to_str().unwrap()).timeout(Duration::MAX);
    supervisor.run("twice", Program::new(job).restart(RestartPolicy::OnFailure)).await.unwrap();
    let followed = supervisor.follow_logs("twice", LogOptions::default()).unwrap();
    fs::write(go, "").unwrap();

    let chunks: Vec<_> = soon(followed.try_collect()).await.unwrap();
    assert_eq!(chunks.concat(), b"first\nsecond\n");
    let status = &supervisor.programs()["twice"];
    assert_eq!((status.state, status.restarts), (ProgramState::Succeeded, 1));
    assert_eq!(log(&supervisor, "twice").await, "second\n");

    soon(supervisor.remove("twice")).await;
    let mut left: Vec<_> =
        machine.files().iter().map(|it| it.file_name().unwrap().to_owned()).collect();
    left.sort();
    assert_eq!(left, ["id", "lock"]);
}

#[tokio::test]
async fn a_program_keeps_its_ports_unless_something_else_takes_one() {
    let machine = Machine::new();
    let supervisor = machine.start().await;
    let go = machine.path("go");
    let script = "echo $PORT_HTTP; until [ -e $GO ]; do sleep 0.02; done; rm $GO";
    let job = shell(script).env("GO", go.to_str().unwrap());
    supervisor.run("web", Program::new(job).port("http").port("admin")).await.unwrap();
    let first = wait(&supervisor, "web", |status| status.is_healthy).await.ports;
    let _intruder = TcpListener::bind(first["http"]).unwrap();
    fs::write(go, "").unwrap();
    let second = wait(&supervisor, "web", |it| it.is_healthy && it.restarts == 1).await.ports;
    assert!(second["http"] != first["http"] && second["admin"] == first["admin"], "{second:?}");
    assert_eq!(first_line(&supervisor, "web").await, second["http"].port().to_string());

    drop(supervisor);
    let supervisor = machine.start().await;
    assert_eq!(wait(&supervisor, "web", |status| status.is_healthy).await.ports, second);
}

#[tokio::test]
async fn a_program_is_healthy_while_its_port_answers() {
    let machine = Machine::new();
    let supervisor = machine.start().await;
    let web = Program::new(shell("echo $HOST:$PORT_HTTP; exec sleep 600")).port("http");
    supervisor.run("web", web.check(quick(Check::tcp("http")))).await.unwrap();
    let address = wait(&supervisor, "web", says("its check fails")).await.ports["http"];
    assert_eq!(first_line(&supervisor, "web").await, address.to_string());

    let listener = TcpListener::bind(address).unwrap();
    wait(&supervisor, "web", |status| status.is_healthy).await;
    drop(listener);
    assert_eq!(wait(&supervisor, "web", |status| !status.is_healthy).await.restarts, 0);
    soon(supervisor.remove("web")).await;
}

#[tokio::test]
async fn a_program_whose_check_fails_is_restarted() {
    let machine = Machine::new();
    let supervisor = machine.start().await;
    let alive = machine.path("alive");
    let path = alive.to_str().unwrap();
    let program = Program::new(shell(&format!("touch {path}; exec sleep 600")));
    let check = quick(Check::command(["/bin/sh", "-c", &format!("[ -e {path} ]")]));
    supervisor.run("stuck", program.restart_unless(check)).await.unwrap();
    wait(&supervisor, "stuck", |status| status.is_healthy).await;
    fs::remove_file(&alive).unwrap();
    wait(&supervisor, "stuck", |status| status.restarts == 1 && status.is_healthy).await;
    soon(supervisor.remove("stuck")).await;
}

#[tokio::test]
async fn a_stop_sends_sigterm_and_then_sigkill() {
    let machine = Machine::new();
    let supervisor = machine.start().await;
    let polite = shell("trap 'echo bye; exit 0' TERM; echo up; while :; do sleep 0.02; done");
    let deaf = shell("trap '' TERM; echo up; exec sleep 600");
    supervisor
        .run("polite", Program::new(polite).grace_period(Duration::from_secs(600)))
        .await
        .unwrap();
    supervisor.run("deaf", Program::new(deaf).grace_period(Duration::from_secs(1))).await.unwrap();
    for (name, ending) in [("polite", (Some(0), None)), ("deaf", (None, Some(9)))] {
        first_line(&supervisor, name).await;
        let status = soon(supervisor.stop(name)).await.unwrap();
        let exit = status.last_exit.unwrap();
        assert_eq!((status.state, (exit.code, exit.signal)), (ProgramState::Stopped, ending));
    }
    // The shell reports the end of its `sleep` on standard error, which may be logged before or after this line.
    let output = log(&supervisor, "polite").await;
    assert!(output.lines().any(|line| line == "bye"), "{output:?}");
}

#[tokio::test]
async fn only_another_program_replaces_the_one_of_its_name() {
    let machine = Machine::new();
    let supervisor = machine.start().await;
    let version = |version: &str| shell("echo $$; exec sleep 600").env("VERSION", version);
    supervisor.run("web", version("1")).await.unwrap();
    let first = first_line(&supervisor, "web").await;
    supervisor.run("web", version("1")).await.unwrap();
    assert!(is_alive(&first));
    supervisor.run("web", version("2")).await.unwrap();
    assert!(!is_alive(&first));
    assert!(is_alive(&first_line(&supervisor, "web").await));
    soon(supervisor.remove("web")).await;
}

#[tokio::test]
async fn a_status_says_why_a_program_has_failed() {
    let machine = Machine::new();
    let supervisor = machine.start().await;
    for (name, job, reason) in [
        ("code", shell("exit 3"), "exited with code 3"),
        ("missing", Job::new("/no/such/program"), "/no/such/program"),
        ("slow", shell("exec sleep 600").timeout(Duration::from_secs(2)), "timeout of 2s"),
    ] {
        supervisor.run(name, Program::new(job).restart(RestartPolicy::Never)).await.unwrap();
        let status = wait(&supervisor, name, |status| status.state.has_ended()).await;
        assert!(status.state == ProgramState::Failed && says(reason)(&status), "{status:?}");
    }
    let refused = supervisor.run("box", Job::new("web:1").runtime_class("docker")).await;
    assert!(matches!(refused, Err(Error::Refused { .. })), "{refused:?}");
    assert!(matches!(supervisor.stop("box").await, Err(Error::NotFound(_))));
}
