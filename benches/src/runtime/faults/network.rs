//! A network namespace for each host, and one for the bridge between them.
//!
//! Invariant: no interface and no rule is outside of these namespaces, and they end with the bench.

use crate::Outcome;
use std::process::Stdio;
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};

const PORT: u16 = 7400;
const LARGE_BYTES: usize = 1400;

pub(super) struct Network {
    hosts: Vec<Namespace>,
    _bridge: Namespace,
}

impl Network {
    pub(super) async fn new(count: usize) -> Outcome<Self> {
        let bridge = Namespace::new().await?;
        bridge.run("ip link add name lan up type bridge").await?;
        let mut hosts = Vec::new();
        for number in 0..count {
            let host = Namespace::new().await?;
            let peer = format!("peer name eth0 netns {}", host.pid);
            bridge
                .run(&format!("ip link add name host{number} master lan up type veth {peer}"))
                .await?;
            host.run(&format!("ip address add {}/24 dev eth0", ip(number))).await?;
            host.run("ip link set eth0 up").await?;
            host.run("ip link set lo up").await?;
            host.run("nft add table ip faults").await?;
            host.run("nft add chain ip faults input { type filter hook input priority 0 ; }")
                .await?;
            hosts.push(host);
        }
        Ok(Self { hosts, _bridge: bridge })
    }

    pub(super) fn address(host: usize) -> String {
        format!("{}:{PORT}", ip(host))
    }

    /// A command that runs its arguments on a host.
    pub(super) fn command(&self, host: usize) -> Command {
        self.hosts[host].command()
    }

    /// Drops what others send to the port of a host, also on open connections.
    pub(super) async fn close_port(&self, host: usize) -> Outcome<()> {
        self.hosts[host].drop_packets(&format!("iifname eth0 tcp dport {PORT}")).await
    }

    /// Drops the large packets of a host where they arrive, so that its own kernel does not notice.
    pub(super) async fn lose_large_packets(&self, host: usize) -> Outcome<()> {
        let packets = format!("iifname eth0 ip saddr {} meta length gt {LARGE_BYTES}", ip(host));
        let rules = self.hosts.iter().map(|receiver| receiver.drop_packets(&packets));
        futures::future::try_join_all(rules).await.map(drop)
    }
}

fn ip(host: usize) -> String {
    format!("10.0.0.{}", host + 1)
}

/// A network namespace, which a process keeps until its input ends.
struct Namespace {
    pid: u32,
    _keeper: Child,
}

impl Namespace {
    async fn new() -> Outcome<Self> {
        let mut keeper = Command::new("unshare")
            .args(["--net", "sh", "-c", "echo && exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| format!("cannot run unshare: {error}"))?;
        // Until it has written this line, it may still be in the machine's namespace.
        let entered = keeper.stdout.as_mut().ok_or("unshare has no output")?.read_u8().await;
        entered.map_err(|_| "cannot create a network namespace: this bench needs root")?;
        Ok(Self { pid: keeper.id().ok_or("unshare has ended")?, _keeper: keeper })
    }

    fn command(&self) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/ns/net", self.pid));
        command
    }

    async fn run(&self, line: &str) -> Outcome<()> {
        let output = self.command().args(line.split(' ')).output().await?;
        if !output.status.success() {
            return Err(
                format!("{line}: {}", String::from_utf8_lossy(&output.stderr).trim()).into()
            );
        }
        Ok(())
    }

    async fn drop_packets(&self, which: &str) -> Outcome<()> {
        self.run(&format!("nft add rule ip faults input {which} drop")).await
    }
}
