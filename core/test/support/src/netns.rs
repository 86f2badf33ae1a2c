//! Threads that stand for machines or pods: each one, and every process it starts, has a network namespace of its own.

use crate::{Need, require};
use rustix::thread::{self, UnshareFlags};
use std::fs::File;
use std::process::Command;
use std::sync::mpsc;
use std::thread::{JoinHandle, spawn};

/// Runs a test in a network namespace of its own.
pub fn on_machine(test: impl FnOnce() + Send + 'static) {
    if let Some(host) =
        require(Need::Privilege("CAP_SYS_ADMIN, for network namespaces"), Host::run(test))
    {
        host.ended();
    }
}

/// A machine or a pod.
#[derive(Debug)]
pub struct Host<T = ()> {
    /// The network namespace.
    pub namespace: File,
    thread: JoinHandle<T>,
}

impl<T: Send + 'static> Host<T> {
    /// Runs `work` in a new namespace; `None` if this process cannot create one.
    pub fn run(work: impl FnOnce() -> T + Send + 'static) -> Option<Self> {
        let (made, namespace) = mpsc::channel();
        let thread = spawn(move || {
            enter_new();
            made.send(File::open("/proc/thread-self/ns/net").unwrap()).unwrap();
            work()
        });
        // A thread that could not create its namespace has panicked, which closes the channel.
        namespace.recv().ok().map(|namespace| Self { namespace, thread })
    }

    /// Waits until `work` has ended.
    pub fn ended(self) -> T {
        self.thread.join().unwrap()
    }
}

#[expect(deprecated, reason = "its successor is unsafe for flags that are not used here")]
fn enter_new() {
    thread::unshare(UnshareFlags::NEWNET).unwrap();
    run("ip link set lo up");
}

/// Runs a command in the caller's network namespace, and returns its output.
pub fn run(line: &str) -> String {
    let mut words = line.split_whitespace();
    let output = Command::new(words.next().unwrap()).args(words).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{line}: {said}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}
