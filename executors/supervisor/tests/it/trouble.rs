//! The machine has trouble: records are lost, descriptors run out, a start is slow, or the supervisor does not run.

use crate::machine::{Machine, first_line, is_alive, shell, wait};
use async_trait::async_trait;
use futures::stream::BoxStream;
use quorate_executor::{
    Capabilities, Error, Event, Executor, FnExecutor, Found, Health, Job, Observed, Pull,
    SharedExecutor, Started, Stop, TaskConfig, TaskId, Uid,
};
use quorate_process::{ProcessExecutor, ProcessOptions};
use quorate_seams::{RuntimeClock, Seams, SystemClock};
use quorate_supervisor::{Check, Program, ProgramState, RestartPolicy, Supervisor};
use quorate_test_support::eventually;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs::{self, File};
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

#[tokio::test]
async fn a_program_whose_executor_has_lost_its_directory_does_not_run_twice() {
    let machine = Machine::new();
    let supervisor = machine.start().await;
    supervisor.run("app", shell("echo $$; exec sleep 600")).await.unwrap();
    let pid = first_line(&supervisor, "app").await;
    wait(&supervisor, "app", |status| status.is_healthy).await;
    drop(supervisor);
    fs::remove_dir_all(machine.path("run")).unwrap();

    let supervisor = machine.start().await;
    wait(&supervisor, "app", |status| status.restarts == 1 && status.is_healthy).await;
    assert!(!is_alive(&pid));
    supervisor.remove("app").await;
}

#[tokio::test]
async fn a_program_whose_supervisor_has_lost_its_directory_is_named() {
    let machine = Machine::new();
    let supervisor = machine.start().await;
    supervisor.run("app", shell("echo $$; exec sleep 600")).await.unwrap();
    let pid = first_line(&supervisor, "app").await;
    drop(supervisor);
    fs::remove_dir_all(machine.path("supervisor")).unwrap();

    let supervisor = machine.start().await;
    let problem = eventually("a problem", async || supervisor.health().await.problems.pop()).await;
    assert!(
        problem.contains("no record") && problem.contains(&format!("process://{pid}")),
        "{problem}"
    );
    assert!(std::process::Command::new("kill").arg(&pid).status().unwrap().success());
    eventually("its end", async || supervisor.health().await.problems.is_empty()).await;
}

#[tokio::test]
async fn a_program_that_has_ended_holds_no_port() {
    let machine = Machine::new();
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let options =
        machine.options(FnExecutor::new("function", |_| async { Ok(0) })).ports(port..port + 1);
    let supervisor = Supervisor::start(options, Seams::system()).await.unwrap();
    for name in ["a", "b", "c"] {
        supervisor
            .run(name, Program::new(Job::new("match")).port("game").restart(RestartPolicy::Never))
            .await
            .unwrap();
        assert!(
            wait(&supervisor, name, |status| status.state == ProgramState::Succeeded)
                .await
                .ports
                .is_empty()
        );
    }
}

/// It lowers a limit of its process, so it runs in one of its own.
#[test]
fn a_lack_of_descriptors_fails_no_check() {
    const INNER: &str = "IS_INNER_TEST";
    if std::env::var_os(INNER).is_none() {
        let mut again = std::process::Command::new(std::env::current_exe().unwrap());
        let output =
            again.arg("a_lack_of_descriptors_fails_no_check").env(INNER, "1").output().unwrap();
        return assert!(String::from_utf8_lossy(&output.stdout).contains("1 passed"), "{output:?}");
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let machine = Machine::new();
        let functions = FnExecutor::new("function", |call| async move {
            let _listener = TcpListener::bind(call.task.serves[0])?;
            std::future::pending().await
        });
        let supervisor = machine.start_with(functions).await;
        let interval = Duration::from_millis(50);
        let check = || Check::tcp("http").interval(interval).failures(1);
        supervisor
            .run(
                "app",
                Program::new(Job::new("web")).port("http").check(check()).restart_unless(check()),
            )
            .await
            .unwrap();
        wait(&supervisor, "app", |status| status.is_healthy).await;

        setrlimit(Resource::Nofile, Rlimit { current: Some(256), ..getrlimit(Resource::Nofile) })
            .unwrap();
        let mut clients = Vec::new();
        // Nothing shows that a check has been attempted, so this lasts for many intervals.
        for _ in 0..10 {
            clients.extend(std::iter::from_fn(|| File::open("/dev/null").ok()));
            SystemClock::shared().sleep(interval).await;
        }
        drop(clients);
        let status = &supervisor.programs()["app"];
        assert!(status.is_healthy && status.restarts == 0, "{status:?}");
    });
}

/// Like an engine on a busy machine.
#[derive(Debug)]
struct SlowStart(SharedExecutor);

#[async_trait]
impl Executor for SlowStart {
    async fn start(&self, task: &TaskId) -> Result<Started, Error> {
        RuntimeClock::shared().sleep(Duration::from_secs(20)).await;
        self.0.start(task).await
    }
    fn kind(&self) -> &'static str {
        self.0.kind()
    }
    fn capabilities(&self) -> Capabilities {
        Capabilities::default()
    }
    fn events(&self) -> BoxStream<'static, Event> {
        self.0.events()
    }
    async fn health(&self) -> Health {
        self.0.health().await
    }
    async fn pull(&self, image: &str, how: &Pull) -> Result<(), Error> {
        self.0.pull(image, how).await
    }
    async fn create_task(&self, task: &TaskConfig) -> Result<(), Error> {
        self.0.create_task(task).await
    }
    async fn observe(&self, task: &TaskId) -> Observed {
        self.0.observe(task).await
    }
    async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        self.0.stop(task, how).await
    }
    async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        self.0.remove(task).await
    }
    async fn remove_pod(&self, pod: &Uid) -> Result<(), Error> {
        self.0.remove_pod(pod).await
    }
    async fn adopt(&self) -> Result<Vec<Found>, Error> {
        self.0.adopt().await
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeout_begins_when_the_program_does() {
    let machine = Machine::new();
    let functions = FnExecutor::new("function", |_| async {
        RuntimeClock::shared().sleep(Duration::from_secs(5)).await;
        Ok(0)
    });
    let seams = Seams { clock: RuntimeClock::shared(), ..Seams::system() };
    let supervisor =
        Supervisor::start(machine.options(Arc::new(SlowStart(functions))), seams).await.unwrap();
    let job = Job::new("report").timeout(Duration::from_secs(18));
    supervisor.run("app", Program::new(job).restart(RestartPolicy::Never)).await.unwrap();
    let status = supervisor.wait_for("app", |status| status.state.has_ended()).await.unwrap();
    assert_eq!(status.state, ProgramState::Succeeded, "{status:?}");
}

#[tokio::test]
async fn a_timeout_works_if_supervisor_and_executor_have_different_clocks() {
    let machine = Machine::new();
    let processes =
        ProcessExecutor::new(ProcessOptions::new(machine.path("run")), Seams::system()).unwrap();
    let seams = Seams { clock: RuntimeClock::shared(), ..Seams::system() };
    let supervisor = Supervisor::start(machine.options(processes), seams).await.unwrap();
    let job = Job::new("/bin/sleep").arg("600").timeout(Duration::from_millis(300));
    supervisor.run("app", Program::new(job).restart(RestartPolicy::Never)).await.unwrap();
    let status = wait(&supervisor, "app", |status| status.state.has_ended()).await;
    assert_eq!(status.message.unwrap(), "it was killed after its timeout of 300ms");
}
