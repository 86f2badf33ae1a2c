//! Connects a rootless node to the outside by `slirp4netns`, which turns its packets into the user's own connections.

use super::namespaces::Helper;
use quorate_types::{ContextError, ErrorContext};
use rustix::io::retry_on_intr;
use rustix::process::{WaitId, WaitIdOptions, waitid};
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fs, io};

/// As with root, pods do not reach the machine's `127.0.0.1`.
const COMMAND: &str = "exec slirp4netns --configure --disable-host-loopback --exit-fd=0 --ready-fd=3 \
                       \"$1\" tap0 3>&1 >/dev/null";
/// It passes queries for this address to the machine's first name server.
const RESOLVER: &str = "nameserver 10.0.2.3";
const RESOLV_CONF: &str = "/etc/resolv.conf";
const EXITED: &str = "slirp4netns has exited";

#[derive(Debug)]
pub(super) struct Slirp {
    /// Dropped first, so that a deliberate end is not reported.
    has_exited: Arc<AtomicBool>,
    process: Helper,
}

impl Slirp {
    /// Gives the network of a process an interface with a default route.
    #[allow(clippy::disallowed_methods, reason = "there is no runtime yet")]
    pub(super) fn start(process: u32) -> Result<Self, ContextError> {
        // That of a program that has just been killed may still be exiting.
        let interfaces = || fs::read_to_string(format!("/proc/{process}/net/dev"));
        for _ in (0..200).take_while(|_| interfaces().is_ok_and(|all| all.contains("tap0:"))) {
            std::thread::sleep(Duration::from_millis(10));
        }
        let mut command = Command::new("sh");
        // Ctrl-C must not end it before pods have stopped.
        command.args(["-c", COMMAND, "sh", &process.to_string()]).process_group(0);
        let process = Helper::start(&mut command).context("slirp4netns does not start")?;
        Ok(Self { has_exited: Arc::default(), process })
    }

    /// Starts a thread that logs the end of the process. After that, this process cannot enter a user namespace.
    pub(super) fn watch(&self) -> io::Result<()> {
        let (pid, has_exited) = (self.process.pid(), Arc::downgrade(&self.has_exited));
        let watch = move || {
            // An error means that it has been reaped already.
            let _ = retry_on_intr(|| {
                waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT)
            });
            if let Some(has_exited) = has_exited.upgrade() {
                has_exited.store(true, Ordering::Relaxed);
                tracing::error!(
                    "{EXITED}: pods and image pulls reach nothing outside the cluster until this program is restarted"
                );
            }
        };
        std::thread::Builder::new().name("slirp-watch".into()).spawn(watch).map(drop)
    }

    pub(super) fn error(&self) -> Option<&str> {
        self.has_exited.load(Ordering::Relaxed).then_some(EXITED)
    }
}

/// Covers the machine's `resolv.conf` by a file in `dir`, if it names a server that cannot be reached from inside.
pub(super) fn use_resolver(dir: &Path) -> io::Result<()> {
    let Some(text) = fs::read_to_string(RESOLV_CONF).ok().as_deref().and_then(reachable) else {
        return Ok(());
    };
    let file = dir.join("resolv.conf");
    fs::write(&file, text)?;
    Ok(rustix::mount::mount_bind(&file, RESOLV_CONF)?)
}

/// A `resolv.conf` without servers on loopback, such as systemd-resolved; `None` if it has none.
fn reachable(resolv_conf: &str) -> Option<String> {
    let is_local = |line: &str| {
        let server = line.strip_prefix("nameserver").and_then(|it| it.split_whitespace().next());
        server.and_then(|it| it.parse::<Ipv4Addr>().ok()).is_some_and(|it| it.is_loopback())
    };
    let lines = resolv_conf.lines().flat_map(|it| [if is_local(it) { RESOLVER } else { it }, "\n"]);
    resolv_conf.lines().any(is_local).then(|| lines.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_test_support::until;
    use rustix::process::{Signal, kill_process};

    #[test]
    fn a_process_that_dies_is_noticed() {
        let process = Helper::start(Command::new("sh").args(["-c", "echo; read _"])).unwrap();
        let slirp = Slirp { has_exited: Arc::default(), process };
        slirp.watch().unwrap();
        assert_eq!(slirp.error(), None);
        kill_process(slirp.process.pid(), Signal::KILL).unwrap();
        until("its end is noticed", || slirp.error() == Some(EXITED));
    }

    #[test]
    fn only_name_servers_on_loopback_are_replaced() {
        let replaced = reachable("search lan\nnameserver\t127.0.0.53 # stub\nnameserver 192.0.2.1");
        assert_eq!(replaced.unwrap(), "search lan\nnameserver 10.0.2.3\nnameserver 192.0.2.1\n");
        assert_eq!(reachable("# nameserver 127.0.0.1\nnameserver 192.0.2.1\n"), None);
    }
}
