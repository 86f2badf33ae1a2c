//! What the machine is meant to run, and the order of the checks.

use crate::doctor::{
    Check, Finding, Report, Severity, certificates, clock, disk, executors, firewall, kernel,
    ports, ranges, servers,
};
use quorate_agent::Ports;
use quorate_agent::backend::Backend;
use quorate_network::CidrOptions;
use quorate_seams::{SystemClock, spawn_blocking};
use std::path::PathBuf;
use std::time::Duration;

/// Checks this machine. Give it the settings with which the cluster or the node would start.
#[derive(Clone, Debug)]
pub struct Doctor {
    data_dir: PathBuf,
    api_port: Option<u16>,
    ports: Ports,
    backend: Backend,
    cidrs: CidrOptions,
    docker: Option<PathBuf>,
    urls: Vec<String>,
    added: Vec<Finding>,
}

impl Doctor {
    /// For a node with this data directory, which need not exist yet.
    #[must_use]
    pub fn new(data_dir: impl Into<PathBuf>) -> Self {
        let (ports, backend) = (Ports::default(), Backend::default());
        Self {
            data_dir: data_dir.into(),
            api_port: None,
            ports,
            backend,
            cidrs: CidrOptions::default(),
            docker: None,
            urls: Vec::new(),
            added: Vec::new(),
        }
    }

    /// The machine also runs a server, which serves the API at this port.
    #[must_use]
    pub fn server(self, port: u16) -> Self {
        Self { api_port: Some(port), ..self }
    }

    /// The ports of the node, if they are not the default ones.
    #[must_use]
    pub fn ports(self, ports: Ports) -> Self {
        Self { ports, ..self }
    }

    /// The network backend, if it is not the default.
    #[must_use]
    pub fn network_backend(self, backend: Backend) -> Self {
        Self { backend, ..self }
    }

    /// The ranges of pods and Services, if they are not the default ones.
    #[must_use]
    pub fn cidrs(self, cidrs: CidrOptions) -> Self {
        Self { cidrs, ..self }
    }

    /// The socket of the container engine. Without it, no engine is contacted.
    #[must_use]
    pub fn docker(self, socket: impl Into<PathBuf>) -> Self {
        Self { docker: Some(socket.into()), ..self }
    }

    /// Connects to the server at this URL, measures the round trip, and checks the names in its certificate. Without
    /// any, no other machine is contacted.
    #[must_use]
    pub fn reach(mut self, url: impl Into<String>) -> Self {
        self.urls.push(url.into());
        self
    }

    /// Adds the round trip that this machine's server has measured to another member; `None` if that does not answer.
    #[must_use]
    pub fn member(mut self, name: &str, round_trip: Option<Duration>) -> Self {
        let name = format!("member {name}");
        self.added.push(
            round_trip.map_or_else(|| servers::silent(&name), |it| servers::judge(&name, it)),
        );
        self
    }

    /// Adds the result of a check that the caller has made.
    #[must_use]
    pub fn finding(mut self, check: Check, severity: Severity, message: impl Into<String>) -> Self {
        self.added.push(check.found(severity, message));
        self
    }

    /// Runs all checks, which takes a few seconds at most on a working machine. Needs a Tokio runtime.
    #[quorate_macros::boxed]
    pub async fn run(self) -> Report {
        let Self { data_dir, api_port, ports, backend, cidrs, docker, urls, added } = self;
        let mut needed = api_port.map(Ports::of_server).unwrap_or_default();
        needed.extend(ports.of_node(&backend));
        let wanted = needed.clone();
        let running =
            spawn_blocking(move || ports::instance_of_other_user(&wanted)).await.flatten();
        let is_foreign = disk::is_closed(&data_dir);
        let (free, open) = (needed.clone(), needed);
        let (time, is_server) = (SystemClock::shared(), api_port.is_some());
        let now = time.wall();
        let dir = data_dir.clone();
        let names = certificates::check(&urls, &*time).await;
        let findings = [
            blocking(Check::Kernel, move || kernel::check(&backend)).await,
            blocking(Check::Cgroups, || vec![executors::cgroups()]).await,
            blocking(Check::Ports, move || ports::check(&free, ports)).await,
            blocking(Check::Firewall, move || firewall::check(&open, is_server)).await,
            blocking(Check::Ranges, move || vec![ranges::check(&dir, &cidrs)]).await,
            vec![clock::check(now)],
            executors::engine(docker.as_deref()).await,
            blocking(Check::Disk, move || disk::check(&data_dir, is_server, &*time)).await,
            blocking(Check::Servers, move || servers::check(&urls, &*SystemClock::shared())).await,
            names,
            added,
        ];
        let mut findings = findings.concat();
        if let Some(process) = running {
            leave_to_owner(&mut findings, Check::Ports, process);
            if is_foreign {
                leave_to_owner(&mut findings, Check::Disk, process);
            }
        }
        findings.sort_by_key(|finding| finding.check);
        Report { findings }
    }
}

/// Replaces the results of a check that is bound to fail beside a healthy server or node of another user.
fn leave_to_owner(findings: &mut Vec<Finding>, check: Check, process: u32) {
    findings.retain(|finding| finding.check != check);
    findings.push(check.skipped(format!(
        "another user runs a server or node here (process {process}): run the doctor as that user, such as with sudo"
    )));
}

async fn blocking(
    check: Check,
    work: impl FnOnce() -> Vec<Finding> + Send + 'static,
) -> Vec<Finding> {
    let panicked = || vec![check.found(Severity::Failure, "the check panicked: this is a bug")];
    spawn_blocking(work).await.unwrap_or_else(panicked)
}
