//! A directory for supervisors that follow each other.

use futures::TryStreamExt;
use quorate_executor::{Job, SharedExecutor};
use quorate_process::{ProcessExecutor, ProcessOptions};
use quorate_seams::Seams;
use quorate_supervisor::{
    LogOptions, ProgramStatus, RestartBackOff, Supervisor, SupervisorOptions,
};
use quorate_test_support::{eventually, soon};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// Shims kill their processes when the directory is gone.
pub(crate) struct Machine(TempDir);

impl Machine {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn options(&self, executor: SharedExecutor) -> SupervisorOptions {
        let wait = Duration::from_millis(20);
        let back_off = RestartBackOff { initial: wait, max: wait, ..RestartBackOff::default() };
        SupervisorOptions::new(self.path("supervisor")).executor(executor).back_off(back_off)
    }

    pub(crate) async fn start(&self) -> Supervisor {
        let processes =
            ProcessExecutor::new(ProcessOptions::new(self.path("run")), Seams::system());
        self.start_with(processes.unwrap()).await
    }

    pub(crate) async fn start_with(&self, executor: SharedExecutor) -> Supervisor {
        Supervisor::start(self.options(executor), Seams::system()).await.unwrap()
    }

    /// All regular files of the supervisor and its executor.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        fn below(path: &Path) -> Vec<PathBuf> {
            match fs::read_dir(path) {
                Ok(entries) => entries.flat_map(|entry| below(&entry.unwrap().path())).collect(),
                Err(_) => Vec::from_iter(path.is_file().then(|| path.to_owned())),
            }
        }
        ["supervisor", "run"].iter().flat_map(|name| below(&self.path(name))).collect()
    }
}

/// It shares its files and its process IDs with the test.
pub(crate) fn shell(script: &str) -> Job {
    Job::new("/bin/sh").args(["-c", script]).env("PATH", "/usr/bin:/bin").unconfined()
}

pub(crate) async fn wait(
    supervisor: &Supervisor,
    name: &str,
    condition: impl FnMut(&ProgramStatus) -> bool,
) -> ProgramStatus {
    soon(supervisor.wait_for(name, condition)).await.unwrap()
}

pub(crate) fn says(text: &str) -> impl Fn(&ProgramStatus) -> bool {
    move |status| status.message.as_ref().is_some_and(|message| message.contains(text))
}

pub(crate) async fn log(supervisor: &Supervisor, name: &str) -> String {
    let chunks: Vec<_> =
        supervisor.logs(name, LogOptions::default()).await.unwrap().try_collect().await.unwrap();
    String::from_utf8(chunks.concat()).unwrap()
}

/// The first line of the latest run, once it is there.
pub(crate) async fn first_line(supervisor: &Supervisor, name: &str) -> String {
    eventually("a line", async || Some(log(supervisor, name).await.split_once('\n')?.0.to_owned()))
        .await
}

pub(crate) fn is_alive(pid: &str) -> bool {
    Path::new("/proc").join(pid).exists()
}
