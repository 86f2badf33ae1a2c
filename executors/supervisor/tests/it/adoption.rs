//! Programs outlive their supervisor.

use crate::machine::{Machine, first_line, is_alive, says, shell, wait};
use quorate_executor::Executor;
use quorate_process::{ProcessExecutor, ProcessOptions};
use quorate_seams::{Seams, SystemClock};
use quorate_supervisor::unstable::Extras;
use quorate_supervisor::{Check, Program, ProgramState, RestartPolicy, Supervisor};
use quorate_test_support::fake_executor::FakeExecutor;
use quorate_test_support::{eventually, soon};
use std::fs;
use std::process::Command;
use std::time::Duration;

const SERVER: &str = "echo $$; exec sleep 600";

fn kill(pid: &str) {
    assert!(
        Command::new("/bin/sh").args(["-c", &format!("kill -9 {pid}")]).status().unwrap().success()
    );
}

#[tokio::test]
async fn the_next_supervisor_adopts_restarts_and_repeats_nothing() {
    let machine = Machine::new();
    let supervisor = machine.start().await;
    let runs = machine.path("runs");
    let once = shell(&format!("echo run >> {}", runs.display()));
    supervisor.run("once", Program::new(once).restart(RestartPolicy::Never)).await.unwrap();
    for name in ["stays", "dies", "stopped"] {
        supervisor.run(name, Program::new(shell(SERVER)).port("http")).await.unwrap();
    }
    let stays = first_line(&supervisor, "stays").await;
    let dies = first_line(&supervisor, "dies").await;
    soon(supervisor.stop("stopped")).await.unwrap();
    wait(&supervisor, "once", |status| status.state.has_ended()).await;
    let ports = wait(&supervisor, "dies", |status| status.is_healthy).await.ports;
    let second = Supervisor::start(machine.options(FakeExecutor::new()), Seams::system()).await;
    assert!(second.unwrap_err().to_string().contains("another supervisor"));
    drop(supervisor);
    kill(&dies);

    let supervisor = machine.start().await;
    assert_eq!(wait(&supervisor, "stays", |status| status.is_healthy).await.restarts, 0);
    assert!(is_alive(&stays));
    assert_eq!(
        wait(&supervisor, "dies", |it| it.restarts == 1 && it.is_healthy).await.ports,
        ports
    );
    wait(&supervisor, "stopped", |status| status.state == ProgramState::Stopped).await;
    wait(&supervisor, "once", |status| status.state == ProgramState::Succeeded).await;
    assert_eq!(fs::read_to_string(runs).unwrap(), "run\n");
    for name in supervisor.programs().keys() {
        soon(supervisor.remove(name)).await;
    }
    assert!(!is_alive(&stays));
}

#[tokio::test]
async fn secrets_are_in_no_file_or_status_and_a_restart_waits_for_them() {
    const SECRET: &str = "correct-horse-battery";
    let machine = Machine::new();
    let supervisor = machine.start().await;
    let check = Check::command(["/bin/sh", "-c", "echo wrong key $KEY; exit 1"]).failures(1);
    let job = shell("echo $$ ${#KEY}; exec sleep 600");
    let program =
        Program::new(job).secret("KEY", SECRET).check(check.interval(Duration::from_millis(50)));
    supervisor.run("db", program.clone()).await.unwrap();
    wait(&supervisor, "db", says("wrong key [redacted]")).await;
    let line = first_line(&supervisor, "db").await;
    for file in machine.files() {
        assert!(
            !String::from_utf8_lossy(&fs::read(&file).unwrap_or_default()).contains(SECRET),
            "{file:?}"
        );
    }
    drop(supervisor);

    let supervisor = machine.start().await;
    wait(&supervisor, "db", says("withheld")).await;
    kill(line.split(' ').next().unwrap());
    wait(&supervisor, "db", says("waits for its secrets")).await;
    supervisor.run("db", program).await.unwrap();
    wait(&supervisor, "db", |it| it.restarts == 1 && it.state == ProgramState::Running).await;
    assert!(first_line(&supervisor, "db").await.ends_with(&format!(" {}", SECRET.len())));
    soon(supervisor.remove("db")).await;
}

#[tokio::test]
async fn a_deadline_outlives_the_supervisor_and_the_next_one_waits_for_another() {
    let machine = Machine::new();
    let clock = SystemClock::shared();
    let supervisor = machine.start().await;
    let extras = Extras { has_deadline: true, ..Extras::default() };
    let entry = supervisor.submit("db", &shell(SERVER).into(), extras).unwrap();
    wait(&supervisor, "db", says("deadline")).await;
    let pid = eventually("a start", async || {
        entry.extend(clock.boot_time() + Duration::from_secs(3));
        crate::machine::log(&supervisor, "db").await.lines().next().map(str::to_owned)
    })
    .await;
    drop(supervisor);
    eventually("its end", async || !is_alive(&pid)).await;

    let supervisor = machine.start().await;
    wait(&supervisor, "db", says("deadline")).await;
    supervisor.entries()["db"].extend(clock.boot_time() + Duration::from_secs(600));
    wait(&supervisor, "db", |status| status.is_healthy).await;
    soon(supervisor.remove("db")).await;
}

#[tokio::test]
async fn a_task_whose_record_is_damaged_is_killed_and_those_of_others_are_not() {
    let machine = Machine::new();
    let executor =
        ProcessExecutor::new(ProcessOptions::new(machine.path("run")), Seams::system()).unwrap();
    let other_machine = Machine::new();
    let other = other_machine.start_with(executor.clone()).await;
    other.run("web", shell(SERVER)).await.unwrap();
    let foreign = first_line(&other, "web").await;
    let supervisor = machine.start_with(executor.clone()).await;
    supervisor.run("web", shell(SERVER)).await.unwrap();
    let orphan = first_line(&supervisor, "web").await;
    drop(supervisor);
    let is_record = |path: &std::path::PathBuf| path.parent().unwrap().ends_with("programs");
    fs::write(machine.files().into_iter().find(is_record).unwrap(), "{\n").unwrap();

    let supervisor = machine.start_with(executor.clone()).await;
    supervisor.run("web", shell(SERVER)).await.unwrap();
    first_line(&supervisor, "web").await;
    assert!(!is_alive(&orphan) && is_alive(&foreign));
    soon(supervisor.remove("web")).await;
    soon(other.remove("web")).await;
    assert_eq!(executor.adopt().await.unwrap(), []);
}
