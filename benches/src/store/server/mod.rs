//! Servers in separate processes: ours and etcd's, started in the same way.

mod http;
mod programs;

pub(crate) use programs::{Program, programs};

use crate::Outcome;
use quorate_seams::{SharedClock, unused_loopback};
use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

const READY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A cluster of one or three members, each in its own process. Dropping it kills them.
#[derive(Debug)]
pub(crate) struct Servers {
    members: Vec<Member>,
    clock: SharedClock,
    dir: TempDir,
}

#[derive(Debug)]
struct Member {
    command: Command,
    running: Option<Child>,
    client: SocketAddr,
}

impl Member {
    fn start(&mut self) -> Outcome<()> {
        self.running = Some(self.command.spawn()?);
        Ok(())
    }

    /// Sends SIGKILL and waits until the process has ended.
    fn kill(&mut self) {
        if let Some(mut child) = self.running.take() {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Servers {
    /// Starts a cluster in a new directory and waits until it has a leader.
    pub(crate) async fn start(
        program: &Program,
        members: usize,
        flags: &[&str],
        root: &Path,
        clock: &SharedClock,
    ) -> Outcome<Self> {
        let dir = tempfile::Builder::new().prefix("quorate-bench-").tempdir_in(root)?;
        let ports = unused_loopback(2 * members)?;
        let (clients, peers) = ports.split_at(members);
        let cluster: Vec<String> =
            (1..).zip(peers).map(|(number, peer)| format!("m{number}=http://{peer}")).collect();
        let mut started = Vec::new();
        for (number, (client, peer)) in (1..).zip(clients.iter().zip(peers)) {
            let name = format!("m{number}");
            let log = File::create(dir.path().join(format!("{name}.log")))?;
            let mut command = Command::new(&program.path);
            command.args(["--name", &name]);
            command.args(["--data-dir"]).arg(dir.path().join(&name));
            command.args(["--listen-client-urls", &format!("http://{client}")]);
            command.args(["--listen-peer-urls", &format!("http://{peer}")]);
            command.args(["--initial-cluster", &cluster.join(",")]);
            command.args(["--advertise-client-urls", &format!("http://{client}")]);
            command.args(["--initial-advertise-peer-urls", &format!("http://{peer}")]);
            command.args(flags);
            command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
            let mut member = Member { command, running: None, client: *client };
            member.start()?;
            started.push(member);
        }
        let servers = Self { members: started, clock: SharedClock::clone(clock), dir };
        servers.leader().await?;
        Ok(servers)
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.members.iter().filter_map(|member| Some(member.running.as_ref()?.id())).collect()
    }

    /// The disk usage of all members.
    pub(crate) fn disk_mib(&self) -> Outcome<f64> {
        // `du` counts hard links once. It prints errors for files that disappear meanwhile.
        let said = Command::new("du").arg("-sk").arg(self.dir.path()).output()?;
        let said = String::from_utf8_lossy(&said.stdout).into_owned();
        let kib: f64 = said.split_whitespace().next().ok_or("du tells no size")?.parse()?;
        Ok(kib / 1024.0)
    }

    /// The client address of the first member.
    pub(crate) fn first(&self) -> SocketAddr {
        self.members[0].client
    }

    /// Waits for a leader and returns its client address.
    pub(crate) async fn leader(&self) -> Outcome<SocketAddr> {
        let give_up = self.clock.now() + READY_TIMEOUT;
        while self.clock.now() < give_up {
            for member in &self.members {
                let leads = metric(member.client, "etcd_server_is_leader").await;
                if leads.is_ok_and(|leads| leads > 0.0) {
                    return Ok(member.client);
                }
            }
            self.clock.sleep(10 * POLL_INTERVAL).await;
        }
        Err("no member leads".into())
    }

    /// Sends SIGKILL to all members.
    pub(crate) fn kill(&mut self) {
        self.members.iter_mut().for_each(Member::kill);
    }

    /// Restarts all members.
    pub(crate) fn start_again(&mut self) -> Outcome<()> {
        self.members.iter_mut().try_for_each(Member::start)
    }
}

/// A metric of a server.
pub(crate) async fn metric(server: SocketAddr, name: &str) -> Outcome<f64> {
    let text = http::get(server, "/metrics").await?;
    let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.trim().parse().ok();
    text.lines().find_map(value).ok_or_else(|| format!("{server} tells no {name}").into())
}

/// Number of fsyncs of a server's log.
pub(crate) async fn syncs(server: SocketAddr) -> Outcome<f64> {
    metric(server, "etcd_disk_wal_fsync_duration_seconds_count").await
}
