//! Processes that a test starts, and those that they leave behind.

pub use rustix::process::Signal;

use rustix::process::{Pid, kill_process};
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, ExitStatus};

/// A child process that is killed when this value is dropped.
#[derive(Debug)]
pub struct Process(pub Child);

impl Process {
    /// Starts a command.
    pub fn spawn(command: &mut Command) -> Self {
        Self(command.spawn().unwrap())
    }

    /// Takes its standard output, which must be piped.
    pub fn lines(&mut self) -> impl Iterator<Item = String> + use<> {
        BufReader::new(self.0.stdout.take().unwrap()).lines().map_while(Result::ok)
    }

    /// The exit status, if it has exited.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().unwrap()
    }

    /// Sends a signal once the process has installed a handler for it.
    pub fn signal_when_handled(&mut self, signal: Signal) {
        crate::until("the program waits for a signal", || {
            assert_eq!(self.status(), None, "it has ended");
            let status = fs::read_to_string(format!("/proc/{}/status", self.0.id())).unwrap();
            let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
            u64::from_str_radix(caught.trim(), 16).unwrap() & (1 << (signal.as_raw() - 1)) != 0
        });
        self.signal(signal);
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }

    /// Sends a signal, and waits until the process exits.
    pub fn stop(&mut self, signal: Signal) -> ExitStatus {
        self.signal(signal);
        self.wait()
    }

    /// Waits until the process exits.
    pub fn wait(&mut self) -> ExitStatus {
        crate::until("the program ends", || self.status())
    }

    /// Ends it with SIGKILL, unless it has exited already.
    pub fn kill(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Kills the [`processes`] of a directory.
pub fn kill_all(root: &Path) {
    for pid in processes(root).iter().filter_map(|id| Pid::from_raw(id.parse().ok()?)) {
        let _ = kill_process(pid, Signal::KILL);
    }
}

/// The IDs of the processes that were started with a path below a directory, or from there.
pub fn processes(root: &Path) -> Vec<String> {
    let root = root.to_str().unwrap().as_bytes();
    let belongs = |id: &String| {
        let words = fs::read(format!("/proc/{id}/cmdline")).unwrap_or_default();
        let program = fs::read_link(format!("/proc/{id}/exe")).unwrap_or_default();
        let program = program.as_os_str().as_encoded_bytes();
        words.windows(root.len()).any(|part| part == root) || program.starts_with(root)
    };
    let all = fs::read_dir("/proc").unwrap().filter_map(Result::ok);
    let ids = all.filter_map(|entry| entry.file_name().into_string().ok());
    ids.filter(|name| name.parse::<u32>().is_ok()).filter(belongs).collect()
}
