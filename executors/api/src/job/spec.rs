//! What a runner is told about a job.

use crate::{
    Capabilities, Console, Error, Login, Resources, Security, TaskConfig, TaskId, TaskMount,
};
use quorate_types::Uid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// The name of a job's task.
pub(super) const TASK_NAME: &str = "job";
/// The name of a job's directory, before the uid of its pod.
pub(super) const DIR_PREFIX: &str = "quorate-job-";
/// How much later than its caller a runner enforces a timeout.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(1);

/// The settings of a [`Job`](crate::Job), as runners and placement policies see them.
// Instances send it to each other. During a rolling upgrade, an older instance must refuse a setting that it does not
// know, so a new field needs a default and is not serialized while it has that value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct JobSpec {
    /// Image reference.
    pub image: String,
    /// Replaces the image's entry point, unless it is empty.
    pub command: Vec<String>,
    /// Arguments.
    pub args: Vec<String>,
    /// Environment variables.
    pub env: Vec<(String, String)>,
    /// Working directory.
    pub working_dir: Option<PathBuf>,
    /// Whether it has input. Otherwise that is at end of file from the start.
    pub stdin: bool,
    /// Limits.
    pub resources: Resources,
    /// Its user and restrictions.
    pub security: Security,
    /// Mounts.
    pub mounts: Vec<TaskMount>,
    /// Credentials for registries.
    pub logins: Vec<Login>,
    /// The [kind](crate::Executor::kind) of its executor.
    pub runtime_class: Option<String>,
    /// The labels that its instance or node must have.
    pub required_labels: BTreeMap<String, String>,
    /// How long it may run. The runner's caller enforces this, and so should the runner, a little later.
    pub timeout: Option<Duration>,
    /// How long the runner may take to start it.
    pub start_timeout: Duration,
    /// Whether it is cut off from all networks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_network: bool,
    /// Settings that only its executor understands.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, String>,
    /// What it may reach of its machine.
    #[serde(default, skip_serializing_if = "HostAccess::is_none")]
    pub host_access: HostAccess,
    /// The devices that its instance has assigned to it, by their names in the Container Device Interface.
    #[serde(skip)]
    pub(super) cdi_devices: Vec<String>,
}

/// What a job may reach of its machine; by default nothing but the machine's programs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HostAccess {
    /// See [`Job::unconfined`](crate::Job::unconfined).
    pub unconfined: bool,
    /// See [`Job::host_network`](crate::Job::host_network).
    pub network: bool,
}

impl HostAccess {
    /// A process is not confined, and a container is in the machine's network.
    pub const FULL: Self = Self { unconfined: true, network: true };

    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_none(&self) -> bool {
        *self == Self::default()
    }
}

impl JobSpec {
    /// The job as the only task of a new pod, whose directory does not exist yet.
    pub(super) fn to_task(&self, pod: Uid) -> TaskConfig {
        let dir = dir_of(&pod);
        let id = TaskId { pod, name: TASK_NAME.to_owned(), attempt: 0 };
        TaskConfig { job_timeout: self.runner_timeout(), ..self.task_config(id, dir) }
    }

    /// When whatever runs the job kills it, unless its caller has.
    #[doc(hidden)]
    #[must_use]
    pub fn runner_timeout(&self) -> Option<Duration> {
        self.timeout.map(|limit| limit.saturating_add(TIMEOUT_MARGIN))
    }

    /// The task that runs this program under an identity, with `dir` as its pod's directory. Timeouts, logins and labels
    /// are left to the caller.
    #[doc(hidden)]
    #[must_use]
    pub fn task_config(&self, id: TaskId, dir: impl Into<PathBuf>) -> TaskConfig {
        TaskConfig {
            command: self.command.clone(),
            args: self.args.clone(),
            env: self.env.clone(),
            working_dir: self.working_dir.clone(),
            console: Console { stdin: self.stdin, stdin_once: self.stdin, tty: false },
            resources: self.resources,
            security: self.security.clone(),
            mounts: self.mounts.clone(),
            no_network: self.no_network,
            confined: !self.host_access.unconfined,
            own_network: self.has_own_network(),
            host_network: self.host_access.network,
            cdi_devices: self.cdi_devices.clone(),
            options: self.options.clone(),
            ..TaskConfig::new(id, &self.image, dir)
        }
    }

    fn has_own_network(&self) -> bool {
        !self.host_access.network && !self.no_network
    }

    /// Refuses a job with a setting that an executor of this kind would ignore.
    ///
    /// # Errors
    /// [`Error::Unsupported`], which names the setting.
    #[doc(hidden)]
    pub fn check_for(&self, executor: &'static str, can: Capabilities) -> Result<(), Error> {
        if let Some(class) = &self.runtime_class
            && class != executor
        {
            return Err(Error::Unsupported {
                executor,
                what: format!("the runtime class {class}"),
            });
        }
        if let Some(name) = self.options.keys().find(|name| !can.options.contains(&name.as_str())) {
            let what = format!("the option {name:?}; its options are {:?}", can.options);
            return Err(Error::Unsupported { executor, what });
        }
        if can.refuses_confined && !self.host_access.unconfined {
            let what = "confining a program on this machine, which takes root with CAP_SYS_ADMIN or user namespaces. \
                        `Job::unconfined` runs the program with all rights of its caller";
            return Err(Error::Unsupported { executor, what: what.to_owned() });
        }
        if can.refuses_own_network && self.has_own_network() {
            let what = "a container's own network without the program pasta and /dev/net/tun: install the package passt. \
                        `Job::host_network` puts the container into the machine's network instead";
            return Err(Error::Unsupported { executor, what: what.to_owned() });
        }
        let limits = self.resources.effective();
        for (is_asked, is_possible, what) in [
            (limits.memory_bytes.is_some(), can.limits_memory, "a limit of memory"),
            (limits.cpu_milli.is_some(), can.limits_cpu, "a limit of CPU"),
            (limits.pids.is_some(), can.limits_pids, "a limit of processes"),
            (!self.mounts.is_empty(), can.mounts, "mounts"),
            (self.security != Security::default(), can.security, "security settings"),
            (self.no_network, can.no_network, "cutting off the network"),
        ] {
            if is_asked && !is_possible {
                let what = format!("{what}, at least for this user on this machine");
                return Err(Error::Unsupported { executor, what });
            }
        }
        Ok(())
    }
}

/// The directory of the job with this pod.
pub(super) fn dir_of(pod: &Uid) -> PathBuf {
    std::env::temp_dir().join(format!("{DIR_PREFIX}{pod}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_without_new_settings_has_the_fields_that_release_0_4_knows() {
        let encoded = serde_json::to_value(JobSpec::default()).unwrap();
        let mut names: Vec<_> = encoded.as_object().unwrap().keys().cloned().collect();
        names.sort();
        let known = "args command env image logins mounts required_labels resources runtime_class security \
                     start_timeout stdin timeout working_dir";
        assert_eq!(names.join(" "), known);
    }
}
