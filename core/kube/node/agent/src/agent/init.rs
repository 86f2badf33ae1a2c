//! What a program that runs pods hears from the init system and tells it: signals, whether the
//! machine is shutting down, and readiness.

use crate::StopMode;
use quorate_seams::unstable::notify_service_manager;
use quorate_seams::{SystemClock, Task, spawn, spawn_blocking, timeout};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{fs, io};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// SIGPWR, with which supervisors announce that the machine shuts down.
const SIGPWR: i32 = 30;
/// The time that pods have to terminate: first ordinary pods, and after them critical ones.
const GRACE: Duration = Duration::from_secs(20);
const CRITICAL_GRACE: Duration = Duration::from_secs(10);
const REBOOT: StopMode = StopMode::Reboot { grace: GRACE, critical_grace: CRITICAL_GRACE };
/// Timeout for systemd to say whether the machine is shutting down.
const SYSTEMD_TIMEOUT: Duration = Duration::from_secs(10);
/// Init processes of containers, which exit with their only child.
const CONTAINER_INITS: [&str; 5] = ["tini", "docker-init", "podman-init", "catatonit", "dumb-init"];

/// Receives SIGINT, SIGTERM and SIGPWR. Once it exists, they no longer end the process by themselves.
#[derive(Debug)]
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    power: Signal,
}

impl Signals {
    /// Listens, and then tells systemd that the service is ready if it has `Type=notify`.
    ///
    /// # Errors
    /// A handler cannot be installed.
    pub fn listen() -> io::Result<Self> {
        let (interrupt, terminate) =
            (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let signals = Self { interrupt, terminate, power: signal(SignalKind::from_raw(SIGPWR))? };
        if let Err(error) = notify_service_manager("READY=1") {
            tracing::warn!(%error, "cannot tell systemd that the service is ready");
        }
        Ok(signals)
    }

    /// Waits for the next signal, and returns what it means for the pods.
    #[quorate_macros::boxed]
    pub async fn next(&mut self) -> StopMode {
        tokio::select! {
            biased;
            _ = self.power.recv() => return StopMode::ShutDown { grace: GRACE, critical_grace: CRITICAL_GRACE },
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
        if ends_its_container() { REBOOT } else { StopMode::LeaveTasks }
    }

    /// Ends the process at the next signal, even if an orderly stop in this mode hangs. It applies
    /// until the returned task is dropped. While pods are being stopped, SIGTERM does not count: at
    /// shutdown every process gets it.
    pub fn exit_on_next(mut self, mode: StopMode) -> Task<()> {
        spawn(async move {
            let signal = tokio::select! {
                _ = self.interrupt.recv() => SignalKind::interrupt(),
                _ = self.terminate.recv(), if mode == StopMode::LeaveTasks => SignalKind::terminate(),
            };
            std::process::exit(128 + signal.as_raw_value())
        })
    }
}

/// How to stop an agent now: as wanted, but never leaving pods to a machine that is shutting down.
///
/// systemd sends the same SIGTERM for a restart of the service and for one of the machine.
pub async fn stop_mode(wanted: StopMode) -> StopMode {
    let leaves_tasks = matches!(wanted, StopMode::LeaveTasks | StopMode::NotReady);
    if !leaves_tasks || !Path::new("/run/systemd/system").exists() {
        return wanted;
    }
    let answer =
        timeout(&*SystemClock::shared(), SYSTEMD_TIMEOUT, spawn_blocking(is_stopping)).await;
    if answer.flatten() == Some(true) { REBOOT } else { wanted }
}

/// Whether systemd is stopping, or the user's own instance of it if this process belongs to that.
fn is_stopping() -> bool {
    let stops = |manager: &str| {
        let mut command = Command::new("systemctl");
        command
            .args([manager, "is-system-running"])
            .env_remove("NOTIFY_SOCKET")
            .stdin(Stdio::null());
        command.output().is_ok_and(|output| output.stdout.trim_ascii() == b"stopping")
    };
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    stops("--system") || (groups.contains("/user@") && stops("--user"))
}

/// Whether the kernel kills all other processes, and so the pods, when this one exits.
fn ends_its_container() -> bool {
    let init = || fs::read_to_string("/proc/1/comm").unwrap_or_default();
    std::process::id() == 1
        || (std::os::unix::process::parent_id() == 1 && CONTAINER_INITS.contains(&init().trim()))
}
