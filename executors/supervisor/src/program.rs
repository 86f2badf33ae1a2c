//! The type [`Program`].

use crate::machine::{ContainerPlan, PodPlan};
use crate::probe::{ContainerProbes, Probe};
use crate::supervisor::Extras;
use crate::{Check, RestartPolicy};
use quorate_executor::{Capabilities, HostAccess, Job, JobSpec, TaskConfig, TaskId, Uid};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

/// The name of a program's only task.
pub(crate) const TASK: &str = "main";
const MAX_PORTS: usize = 16;
/// The most processes that the kernel allows.
const MAX_PIDS: u64 = 1 << 22;
const MAX_PORT_NAME_BYTES: usize = 32;

/// A [`Job`] that is kept running, with its ports, health checks and secrets.
///
/// The job's `timeout` limits each run. Its `start_timeout` limits the wait for the first success of
/// [`restart_unless`](Self::restart_unless), and the attempts to start a program that is never restarted. It has no
/// input, and its output goes to a log.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[must_use]
pub struct Program {
    job: JobSpec,
    restart: RestartPolicy,
    grace_period: Duration,
    ports: Vec<String>,
    readiness: Option<Check>,
    liveness: Option<Check>,
    secrets: BTreeMap<String, String>,
    /// That of its job. `None` in what release 0.5 has stored, which runs with full access. That release ignores the field
    /// here, and would refuse it within the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    host_access: Option<HostAccess>,
}

/// What a machine has assigned to one run of a program.
pub(crate) struct Assigned<'a> {
    /// The address of its endpoints.
    pub(crate) host: IpAddr,
    pub(crate) ports: &'a BTreeMap<String, u16>,
    pub(crate) extras: &'a Extras,
    /// What its executor can do.
    pub(crate) can: Capabilities,
}

impl Program {
    /// A program that is restarted after every exit.
    pub fn new(job: Job) -> Self {
        let mut job = job.spec().clone();
        Self {
            host_access: Some(std::mem::take(&mut job.host_access)),
            job,
            restart: RestartPolicy::Always,
            grace_period: Duration::from_secs(10),
            ports: Vec::new(),
            readiness: None,
            liveness: None,
            secrets: BTreeMap::new(),
        }
    }

    /// Gives it a free port, for TCP and UDP, which it keeps over its restarts. The port `http` is in the variable
    /// `PORT_HTTP`, the first port also in `PORT`, and the address to listen on in `HOST`. In the command, the arguments
    /// and the job's variables, `$(PORT_HTTP)`, `$(PORT)` and `$(HOST)` stand for these values. A container's port is
    /// published at the supervisor's address.
    pub fn port(mut self, name: impl Into<String>) -> Self {
        self.ports.push(name.into());
        self
    }

    /// It is healthy only while this check passes. Without one, it is healthy while it runs.
    pub fn check(self, check: Check) -> Self {
        Self { readiness: Some(check), ..self }
    }

    /// Stops the run when this check fails, so that the program is restarted.
    pub fn restart_unless(self, check: Check) -> Self {
        Self { liveness: Some(check), ..self }
    }

    /// Sets a variable whose value the supervisor neither stores nor shows. The passwords of the job's logins are
    /// treated alike.
    pub fn secret(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.secrets.insert(name.into(), value.into());
        self
    }

    /// Which exits lead to another run.
    pub fn restart(self, restart: RestartPolicy) -> Self {
        Self { restart, ..self }
    }

    /// The time from SIGTERM to SIGKILL when it is stopped; 10 seconds by default.
    pub fn grace_period(self, grace_period: Duration) -> Self {
        Self { grace_period, ..self }
    }

    /// The settings of its job.
    #[must_use]
    pub fn job(&self) -> &JobSpec {
        &self.job
    }

    /// What it may reach of its machine.
    #[must_use]
    pub fn host_access(&self) -> HostAccess {
        self.host_access.unwrap_or(HostAccess::FULL)
    }

    /// Whether it has full access only because release 0.5 has stored it.
    #[doc(hidden)]
    #[must_use]
    pub fn is_of_release_0_5(&self) -> bool {
        self.host_access.is_none()
    }

    /// Gives it the form of release 0.5, or the present one.
    #[doc(hidden)]
    pub fn set_of_release_0_5(&mut self, is_old: bool) {
        self.host_access = (!is_old).then(|| self.host_access.unwrap_or_default());
    }

    /// Takes the access of a program that is the same except for its release, so that an upgrade replaces nothing.
    #[doc(hidden)]
    pub fn continue_as(&mut self, stored: &Self) {
        let is_unchanged = match (self.host_access, stored.host_access) {
            (Some(own), None) => own == HostAccess::default(),
            (own, _) => own.is_none(),
        };
        let continued = Self { host_access: stored.host_access, ..self.clone() };
        if is_unchanged && continued == *stored {
            *self = continued;
        }
    }

    /// Whether it has secrets or logins.
    #[doc(hidden)]
    #[must_use]
    pub fn has_secrets(&self) -> bool {
        !self.secrets.is_empty() || !self.job.logins.is_empty()
    }

    /// Why no machine can run it. The reason quotes no value.
    #[doc(hidden)]
    #[must_use]
    pub fn fault(&self) -> Option<String> {
        if self.job.stdin {
            return Some("a job that is supervised cannot have input".to_owned());
        }
        let is_allowed = |c: char| matches!(c, 'a'..='z' | '0'..='9' | '-');
        let is_name = |name: &&String| {
            (1..=MAX_PORT_NAME_BYTES).contains(&name.len()) && name.chars().all(is_allowed)
        };
        if let Some(name) = self.ports.iter().find(|name| !is_name(name)) {
            let allowed = "lower-case letters, digits and '-'";
            return Some(format!("port {name:?} must be 1 to {MAX_PORT_NAME_BYTES} {allowed}"));
        }
        let distinct = BTreeSet::from_iter(&self.ports).len();
        if distinct < self.ports.len() || distinct > MAX_PORTS {
            return Some(format!("it may have {MAX_PORTS} ports, each with a name of its own"));
        }
        if self.job.no_network && !self.ports.is_empty() && !self.is_of_release_0_5() {
            return Some(
                "nothing could reach its ports, because its job has `no_network`".to_owned(),
            );
        }
        let id = TaskId { pod: Uid::from_stored("pod"), name: TASK.to_owned(), attempt: 0 };
        if self.job.image.is_empty() {
            return Some("its job names no program or image".to_owned());
        }
        let mut task = self.job.task_config(id, "/");
        task.env.extend(self.secrets.clone());
        if let Err(quorate_executor::Error::Invalid { field, reason, .. }) = task.check() {
            return Some(format!("{field}: {reason}"));
        }
        self.checks().find_map(|check| check.fault(&self.ports))
    }

    /// Why an executor cannot run it.
    pub(crate) fn fault_on(&self, executor: &'static str, can: Capabilities) -> Option<String> {
        if !can.exec && self.checks().any(Check::runs_command) {
            return Some(format!("executor {executor} does not support checks that run a command"));
        }
        self.job_with_access().check_for(executor, can).err().map(|error| error.to_string())
    }

    fn job_with_access(&self) -> JobSpec {
        let mut job = self.job.clone();
        job.host_access = self.host_access();
        job
    }

    /// Whether its ports are reached through a proxy, which accepts connections before the program listens.
    pub(crate) fn is_behind_proxy(&self, can: Capabilities) -> bool {
        can.own_networks && !self.host_access().network
    }

    pub(crate) fn has_tcp_check(&self) -> bool {
        self.checks().any(Check::only_connects)
    }

    pub(crate) fn port_names(&self) -> &[String] {
        &self.ports
    }

    /// What may be stored: the same without the values of its secrets.
    pub(crate) fn without_secrets(&self) -> Self {
        let mut stored = self.clone();
        stored.secrets.values_mut().for_each(String::clear);
        stored.job.logins.iter_mut().for_each(|login| login.password.clear());
        stored
    }

    pub(crate) fn secret_values(&self) -> Vec<String> {
        let passwords = self.job.logins.iter().map(|login| &login.password);
        self.secrets.values().chain(passwords).cloned().collect()
    }

    /// The program as a pod with one container.
    pub(crate) fn to_plan(&self, ports: &BTreeMap<String, u16>) -> PodPlan {
        let liveness = self.liveness.as_ref().map(|check| check.to_probe(ports));
        let startup = liveness.clone().map(|probe| {
            let attempts = self.job.start_timeout.as_millis() / probe.period.as_millis();
            let attempts = u32::try_from(attempts).unwrap_or(u32::MAX);
            Probe { failure_threshold: attempts.max(probe.failure_threshold), ..probe }
        });
        let readiness = self.readiness.as_ref().map(|check| check.to_probe(ports));
        let container = ContainerPlan {
            name: TASK.to_owned(),
            image: self.job.image.clone(),
            probes: ContainerProbes { startup, readiness, liveness },
            ..ContainerPlan::default()
        };
        PodPlan {
            restart: self.restart,
            main: vec![container],
            grace: self.grace_period,
            ..PodPlan::default()
        }
    }

    /// One run, with its ports, devices and secrets.
    pub(crate) fn to_task(&self, id: TaskId, dir: PathBuf, assigned: &Assigned<'_>) -> TaskConfig {
        let Assigned { host, ports, extras, can } = *assigned;
        let own_host = match host {
            _ if !self.is_behind_proxy(can) => host,
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let mut variables = Vec::new();
        let mut serves = Vec::new();
        for (name, port) in self.ports.iter().filter_map(|name| Some((name, *ports.get(name)?))) {
            if variables.is_empty() {
                variables.push(("HOST".to_owned(), own_host.to_string()));
                variables.push(("PORT".to_owned(), port.to_string()));
            }
            let name = name.to_ascii_uppercase().replace('-', "_");
            variables.push((format!("PORT_{name}"), port.to_string()));
            serves.push(SocketAddr::new(host, port));
        }
        variables.extend_from_slice(&extras.env);
        let mut job = self.job_with_access();
        job.assign(variables, &extras.devices);
        let mut task = job.task_config(id, dir);
        task.serves = serves;
        task.env.retain(|(name, _)| !self.secrets.contains_key(name));
        task.env.extend(self.secrets.clone());
        task.probe_paths = self.checks().filter_map(Check::path).map(str::to_owned).collect();
        if self.is_of_release_0_5() {
            // Its executor chooses the network, and it has all devices or none.
            task.host_network = false;
            if can.own_networks {
                task.cdi_devices.clear();
            }
        }
        if !task.confined && can.limits_pids && !can.own_networks {
            // A limit gives it a control group, by which its processes are found if both of its helpers are killed.
            task.resources.pids = task.resources.effective().pids.or(Some(MAX_PIDS));
        }
        task
    }

    fn checks(&self) -> impl Iterator<Item = &Check> {
        self.readiness.iter().chain(&self.liveness)
    }
}

impl From<Job> for Program {
    fn from(job: Job) -> Self {
        Self::new(job)
    }
}

impl fmt::Debug for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Program")
            .field("job", &self.job)
            .field("restart", &self.restart)
            .field("ports", &self.ports)
            .field("secrets", &self.secrets.keys())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_become_variables_and_replace_their_placeholders() {
        let job = Job::new("/bin/web").args(["$(HOST):$(PORT)", "$(PORT_ADMIN_UI)", "$(OTHER)"]);
        let program = Program::new(job.env("HOST", "::")).port("http").port("admin-ui");
        let program = program.secret("KEY", "$(PORT)");
        let ports = BTreeMap::from([("http".to_owned(), 80), ("admin-ui".to_owned(), 81)]);
        let id = TaskId { pod: Uid::from_stored("pod"), name: TASK.to_owned(), attempt: 0 };
        let extras = Extras::default();
        let assigned = Assigned {
            host: [10, 0, 0, 1].into(),
            ports: &ports,
            extras: &extras,
            can: Capabilities::default(),
        };
        let task = program.to_task(id, "/pod".into(), &assigned);
        assert_eq!(task.args, ["10.0.0.1:80", "81", "$(OTHER)"]);
        let variables: Vec<_> =
            task.env.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(
            variables,
            ["HOST=::", "PORT=80", "PORT_HTTP=80", "PORT_ADMIN_UI=81", "KEY=$(PORT)"]
        );
        assert_eq!(task.serves[0].port(), 80);
    }

    #[test]
    fn what_release_0_5_has_stored_keeps_its_access_until_it_is_changed() {
        let program = || Program::new(Job::new("/bin/web"));
        let mut row = serde_json::to_value(program()).unwrap();
        row.as_object_mut().unwrap().remove("host_access").unwrap();
        let stored: Program = serde_json::from_value(row).unwrap();
        assert_eq!(stored.host_access(), HostAccess::FULL);

        let mut same = program();
        same.continue_as(&stored);
        assert_eq!(same, stored);
        let mut changed = program().port("http");
        changed.continue_as(&stored);
        assert_eq!(changed.host_access(), HostAccess::default());
        let mut of_old_instance = stored.clone();
        of_old_instance.continue_as(&program());
        assert_eq!(of_old_instance, program());
    }

    #[test]
    fn a_fault_names_the_setting() {
        let program = || Program::new(Job::new("/bin/web"));
        for (faulty, wanted) in [
            (Program::new(Job::new("/bin/cat").stdin("a")), "input"),
            (Program::new(Job::new("")), "no program"),
            (Program::new(Job::new("/bin/web").no_network()).port("http"), "`no_network`"),
            (program().port("HTTP"), "port \"HTTP\""),
            (program().port("a").port("a"), "a name of its own"),
            (program().check(Check::tcp("http")), "the port \"http\""),
            (program().port("http").restart_unless(Check::http("http", "up")), "'/'"),
            (program().secret("A=", "hunter2"), "env"),
        ] {
            let fault = faulty.fault().unwrap();
            assert!(fault.contains(wanted), "{fault}");
            assert!(!format!("{fault} {faulty:?}").contains("hunter2"));
        }
        assert_eq!(program().port("http").check(Check::http("http", "/")).fault(), None);
    }
}
