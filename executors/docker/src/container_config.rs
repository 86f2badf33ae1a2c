//! Converts a task's specification to a container.

use crate::engine::{Bind, ContainerConfig, Resources};
use crate::names;
use crate::options::DockerOptions;
use quorate_executor::{
    Error, NamespaceMode, Seccomp, Security, SysctlNamespace, TaskConfig, TaskMount, TaskResources,
};

/// Minimum limits that engines accept: 1 ms of CPU time per period, and 6 MiB.
const MIN_CPU_QUOTA_US: i64 = 1000;
const MIN_MEMORY_BYTES: i64 = 6 << 20;

/// The container of a task. A limit that the engine would reject is replaced by the closest one
/// that it accepts.
pub(crate) fn of(spec: &TaskConfig, options: &DockerOptions) -> Result<ContainerConfig, Error> {
    spec.check()?;
    check_mounts(spec)?;
    if !spec.hooks.is_empty() {
        return Err(spec.invalid(
            "devices",
            "their CDI spec has hooks, which only the runtime class oci runs",
        ));
    }
    // An engine leaves out the image's groups only if it is given a group.
    if spec.strict_groups && spec.security.group.is_none() {
        return Err(spec
            .invalid("security", "supplementalGroupsPolicy: Strict needs runAsGroup with Docker"));
    }
    let sandbox = || format!("container:{}", names::sandbox(&spec.id.pod));
    let network = if spec.no_network {
        "none".to_owned()
    } else if spec.sandbox {
        sandbox()
    } else if spec.own_network && options.network == "host" {
        "bridge".to_owned()
    } else if spec.host_network {
        "host".to_owned()
    } else {
        options.network.clone()
    };
    let published = if spec.own_network { spec.serves.clone() } else { Vec::new() };
    if !published.is_empty() && (network == "none" || network.starts_with("container:")) {
        let reason = format!(
            "nothing could reach them in the network {network}, which `DockerOptions::network` names"
        );
        return Err(spec.invalid("ports", reason));
    }
    spec.check_sysctls(|namespace| match namespace {
        SysctlNamespace::Network => spec.sandbox,
        _ => spec.ipc_namespace != NamespaceMode::Node,
    })?;
    let shared = |mode| match mode {
        NamespaceMode::Node => Some("host".to_owned()),
        NamespaceMode::Pod => Some(sandbox()),
        _ => None,
    };
    let target = spec.target.as_ref().map(|task| format!("container:{}", names::container(task)));
    let processes = shared(spec.pid_namespace).or(target);
    Ok(ContainerConfig {
        image: spec.image.clone(),
        entrypoint: spec.command.clone(),
        args: spec.args.clone(),
        env: spec.env.iter().map(|(name, value)| format!("{name}={value}")).collect(),
        working_dir: spec.working_dir.as_ref().map(|dir| dir.to_string_lossy().into_owned()),
        labels: names::labels(spec, &options.node),
        binds: spec.mounts.iter().map(bind).collect(),
        console: spec.console,
        devices: spec.devices.clone(),
        resources: Resources {
            oom_score: spec.oom_score.map(|wanted| oom_score(wanted, own_score())),
            ..resources(spec.task_resources(), options)
        },
        cgroup_parent: None,
        stop_signal: spec.stop_signal,
        host_name: spec.host_name.clone(),
        network,
        published,
        cdi_devices: Vec::new(),
        // If the container shares another one's processes, that one already has an init process.
        init: options.init && processes.is_none(),
        processes,
        ipc: shared(spec.ipc_namespace),
        sysctls: spec.sysctls.clone(),
        // The output of a job may have to be compared with the engine's log, byte for byte.
        log_driver: if spec.log_path.as_os_str() == names::NO_LOG {
            "local".to_owned()
        } else {
            options.log_driver.clone()
        },
        user: user(&spec.security),
        security: spec.security.clone(),
        app_armor: spec.app_armor.clone(),
        se_linux: spec.se_linux.clone(),
        seccomp: seccomp(spec)?,
        seccomp_file: match &spec.security.seccomp {
            Seccomp::Localhost(path) => std::path::absolute(path).ok(),
            _ => None,
        },
    })
}

/// What a task with these limits may use.
pub(crate) fn resources(asked: TaskResources, options: &DockerOptions) -> Resources {
    let limits = asked.limits.effective();
    let quota = |milli: u64| signed(milli.saturating_mul(100)).max(MIN_CPU_QUOTA_US);
    Resources {
        memory_bytes: limits.memory_bytes.map(|bytes| signed(bytes).max(MIN_MEMORY_BYTES)),
        cpu_quota_us: limits.cpu_milli.map(quota),
        cpu_shares: asked.cpu_shares().map(signed),
        oom_score: None,
        pids: limits.pids.map(|pids| signed(pids.saturating_add(u64::from(options.init)))),
    }
}

/// The OOM score of a task's container: at least the agent's own.
fn oom_score(wanted: u16, own: Option<i64>) -> i64 {
    own.map_or(i64::from(wanted), |own| own.max(i64::from(wanted)))
}

fn own_score() -> Option<i64> {
    std::fs::read_to_string("/proc/self/oom_score_adj").ok()?.trim().parse().ok()
}

/// Docker cannot set a group without a user; in that case the user comes from the image.
fn user(security: &Security) -> Option<String> {
    let user = security.user?;
    Some(security.group.map_or_else(|| user.to_string(), |group| format!("{user}:{group}")))
}

/// The seccomp profile to pass to the engine; `None` for the engine's default.
fn seccomp(spec: &TaskConfig) -> Result<Option<String>, Error> {
    match &spec.security.seccomp {
        Seccomp::Unconfined => Ok(Some("unconfined".to_owned())),
        Seccomp::Localhost(path) => {
            let invalid = |cause: String| {
                spec.invalid("security", format!("seccomp profile {}: {cause}", path.display()))
            };
            let bytes = std::fs::read(path).map_err(|error| invalid(error.to_string()))?;
            let (text, _, had_errors) = encoding_rs::UTF_8.decode(&bytes);
            if had_errors {
                return Err(invalid("the file is not valid UTF-8".to_owned()));
            }
            Ok(Some(text.into_owned()))
        }
        _ => Ok(None),
    }
}

fn bind(mount: &TaskMount) -> Bind {
    Bind {
        source: mount.unchecked_path().to_owned(),
        target: mount.task_path.clone(),
        read_only: mount.read_only,
        propagation: mount.propagation,
        relabel: mount.relabel,
    }
}

fn signed(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

fn check_mounts(spec: &TaskConfig) -> Result<(), Error> {
    // The engine would report most of this too, but less clearly.
    spec.check_mounts()?;
    for mount in &spec.mounts {
        if mount.unchecked_path().to_str().is_none() || mount.task_path.to_str().is_none() {
            let (host, task) = (mount.unchecked_path().display(), mount.task_path.display());
            return Err(spec.invalid("mounts", format!("{host} at {task}: paths must be UTF-8")));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::support::spec;

    #[test]
    fn a_specification_becomes_a_container() {
        let mut spec = spec("web");
        spec.command = vec!["/probe".into()];
        spec.env = vec![("A".into(), "1=2".into())];
        spec.resources.cpu_milli = Some(250);
        spec.resources.memory_bytes = Some(64 << 20);
        spec.resources.pids = Some(7);
        let mut options = DockerOptions::new("node-1", "/tmp");
        options.init = true;
        spec.cpu_request_milli = Some(500);
        spec.oom_score = Some(1000);
        let container_config = of(&spec, &options).unwrap();
        assert_eq!((container_config.processes, container_config.init), (None, true));
        assert_eq!(container_config.resources.oom_score, Some(1000));
        spec.target = Some(spec.id.clone());
        let container_config = of(&spec, &options).unwrap();
        let target = format!("container:{}", names::container(&spec.id));
        assert_eq!((container_config.processes, container_config.init), (Some(target), false));
        assert_eq!(container_config.entrypoint, ["/probe"]);
        assert_eq!(container_config.env, ["A=1=2"]);
        let resources = &container_config.resources;
        assert_eq!((resources.cpu_quota_us, resources.cpu_shares), (Some(25_000), Some(512)));
        assert_eq!(resources.memory_bytes, Some(64 << 20));
        assert_eq!(resources.pids, Some(8), "the init process is not one of the task's");
    }

    #[test]
    fn no_container_gets_a_lower_oom_score_than_the_agent() {
        let scores = [(0, -900, 0), (0, 300, 300), (987, 300, 987)];
        for (wanted, own, given) in scores {
            assert_eq!(oom_score(wanted, Some(own)), given, "{wanted} of an agent with {own}");
        }
        assert_eq!(oom_score(987, None), 987);
    }

    #[test]
    fn limits_are_raised_to_the_engines_minimum() {
        let limits = |cpu, memory| {
            let mut spec = spec("web");
            (spec.resources.cpu_milli, spec.resources.memory_bytes) = (Some(cpu), Some(memory));
            let options = DockerOptions::new("node-1", "/tmp");
            let resources = resources(spec.task_resources(), &options);
            (resources.cpu_quota_us, resources.memory_bytes)
        };
        assert_eq!(limits(0, 0), (None, None), "a limit of zero is none");
        assert_eq!(limits(5, 1), (Some(1000), Some(6 << 20)));
        assert_eq!(limits(1_000_000, 1 << 50), (Some(100_000_000), Some(1 << 50)));
    }

    #[test]
    fn a_mount_without_a_host_path_is_refused_by_name() {
        let mut spec = spec("web");
        spec.mounts = vec![TaskMount::new("/nonexistent/dir", "/data")];
        let options = DockerOptions::new("node-1", "/tmp");
        let error = of(&spec, &options).unwrap_err().to_string();
        assert!(error.contains("mounts: /nonexistent/dir does not exist"), "{error}");
    }
}
