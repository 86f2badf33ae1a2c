//! Converts between the types of bollard and of this crate. Pure. Any field of a response may be
//! missing.

use super::{
    Bind, CPU_PERIOD_US, Container, ContainerConfig, ContainerEvent, EngineError, EngineInfo,
    EngineResult, Message, Phase, Resources, SHAREABLE, security_modules,
};
use bollard::container::LogOutput;
use bollard::errors::Error;
use bollard::models::{
    ContainerCreateBody, ContainerInspectResponse, ContainerStateStatusEnum,
    ContainerStatsResponse, ContainerUpdateBody, DeviceMapping, DeviceRequest, EventMessage,
    HealthConfig, HostConfig, HostConfigLogConfig, Mount, MountBindOptions,
    MountBindOptionsPropagationEnum, MountType, PortBinding, ResourcesUlimits, RestartPolicy,
    RestartPolicyNameEnum,
};
use bytes::Bytes;
use jiff::Timestamp;
use quorate_executor::{MountPropagation, Usage};
use std::collections::HashMap;
use std::path::PathBuf;

/// Limits the engine's copy of a container's output. The copy that counts is our log file.
const LOG_SIZE: [(&str, &str); 2] = [("max-size", "64m"), ("max-file", "4")];

/// Words in the conflicts that Podman reports as internal errors.
const CONFLICTS: [&str; 2] = ["container state improper", "that name is already in use"];

/// Words in the refusal of a version of the API, which is too old or too new.
const VERSION_ERROR: &str = "supported API version";

/// Words in the errors of container runtimes, such as for a program that cannot be executed.
pub(super) const RUNTIME_ERRORS: [&str; 2] = ["unable to start container process", "OCI "];

#[allow(clippy::needless_pass_by_value, reason = "fits map_err")]
pub(super) fn fault(error: Error) -> EngineError {
    match error {
        Error::DockerResponseServerError { status_code, message } => match status_code {
            404 => EngineError::Missing(message),
            409 => EngineError::Conflict(message),
            // The engine has been replaced by one with other versions of the API.
            400 if message.contains(VERSION_ERROR) => EngineError::Lost(message),
            400..=499 => EngineError::Refused(message),
            _ if CONFLICTS.iter().any(|it| message.contains(it)) => EngineError::Conflict(message),
            _ => EngineError::Failed(message),
        },
        // The operation had begun: a pull that the network interrupted or a full disk, for example.
        Error::DockerStreamError { error } => EngineError::Failed(error),
        other => EngineError::Lost(other.to_string()),
    }
}

pub(super) fn body(
    container_config: &ContainerConfig,
    engine: &EngineInfo,
) -> EngineResult<ContainerCreateBody> {
    let filled = |list: &[String]| (!list.is_empty()).then(|| list.to_vec());
    // With Docker, a container that shares another one's network also shares its host name.
    let shares_host_name = !engine.is_podman && container_config.network.starts_with("container:");
    Ok(ContainerCreateBody {
        image: Some(container_config.image.clone()),
        entrypoint: filled(&container_config.entrypoint),
        cmd: filled(&container_config.args),
        env: Some(container_config.env.clone()),
        working_dir: container_config.working_dir.clone(),
        labels: Some(container_config.labels.clone().into_iter().collect()),
        user: container_config.user.clone(),
        hostname: container_config.host_name.clone().filter(|_| !shares_host_name),
        tty: Some(container_config.console.tty),
        open_stdin: Some(container_config.console.stdin),
        stdin_once: Some(container_config.console.stdin_once),
        stop_signal: container_config.stop_signal.map(|signal| signal.to_string()),
        // The agent runs the pod's probes instead of the image's health check.
        healthcheck: Some(HealthConfig {
            test: Some(vec!["NONE".to_owned()]),
            ..HealthConfig::default()
        }),
        exposed_ports: Some(ports(container_config).map(|(port, _)| port).collect()),
        host_config: Some(host_config(container_config, engine)?),
        ..ContainerCreateBody::default()
    })
}

fn host_config(
    container_config: &ContainerConfig,
    engine: &EngineInfo,
) -> EngineResult<HostConfig> {
    let never = Some(RestartPolicyNameEnum::NO);
    let driver = match container_config.log_driver.as_str() {
        "local" if engine.is_podman => "k8s-file",
        driver => driver,
    };
    let log = HostConfigLogConfig {
        typ: Some(driver.to_owned()),
        config: Some(LOG_SIZE.map(|(name, value)| (name.to_owned(), value.to_owned())).into()),
    };
    // A task that shares its sandbox's processes, and names its user, can make it run anything.
    let of_sandbox = Resources {
        memory_bytes: engine.enforced.memory.then_some(64 << 20),
        pids: engine.enforced.pids.then_some(64),
        ..Resources::default()
    };
    let resources = if container_config.ipc.as_deref() == Some(SHAREABLE) {
        &of_sandbox
    } else {
        &container_config.resources
    };
    let security = &container_config.security;
    let options = [
        security.no_new_privileges.then(|| "no-new-privileges".to_owned()),
        match &container_config.seccomp_file {
            Some(file) if engine.is_podman => Some(format!("seccomp={}", file.display())),
            _ => container_config.seccomp.as_ref().map(|profile| format!("seccomp={profile}")),
        },
    ];
    let sysctls = container_config.sysctls.iter().map(|it| (it.name.clone(), it.value.clone()));
    let (binds, mounts) = mounts(&container_config.binds, engine)?;
    let modules = security_modules::options(container_config, engine)?;
    let mut devices: Vec<_> = container_config.devices.iter().map(device).collect();
    let mut cdi_devices = container_config.cdi_devices.clone();
    if engine.is_podman {
        // Podman takes the names in the place of paths.
        devices.extend(
            cdi_devices
                .drain(..)
                .map(|name| DeviceMapping { path_on_host: Some(name), ..DeviceMapping::default() }),
        );
    }
    let open_files = |limit| ResourcesUlimits {
        name: Some("nofile".to_owned()),
        soft: Some(limit),
        hard: Some(limit),
    };
    Ok(HostConfig {
        ulimits: engine.open_files.map(|limit| vec![open_files(limit)]),
        cgroup_parent: container_config.cgroup_parent.clone(),
        memory: resources.memory_bytes,
        // No swap in addition to the memory limit.
        memory_swap: resources.memory_bytes,
        // Engines reject `NanoCpus` above the number of CPUs of the host, but accept any quota.
        cpu_period: resources.cpu_quota_us.map(|_| CPU_PERIOD_US),
        cpu_quota: resources.cpu_quota_us,
        cpu_shares: resources.cpu_shares,
        oom_score_adj: resources.oom_score,
        // Podman has a limit by default.
        pids_limit: resources.pids.or((engine.is_podman && engine.enforced.pids).then_some(-1)),
        network_mode: Some(container_config.network.clone()),
        pid_mode: container_config.processes.clone(),
        ipc_mode: container_config.ipc.clone(),
        sysctls: Some(sysctls.collect()),
        init: Some(container_config.init),
        log_config: Some(log),
        restart_policy: Some(RestartPolicy { name: never, maximum_retry_count: None }),
        auto_remove: Some(false),
        binds: Some(binds),
        mounts: Some(mounts),
        port_bindings: Some(
            ports(container_config).map(|(port, binding)| (port, Some(vec![binding]))).collect(),
        ),
        devices: Some(devices),
        device_requests: (!cdi_devices.is_empty()).then(|| {
            vec![DeviceRequest {
                driver: Some("cdi".to_owned()),
                device_ids: Some(cdi_devices),
                ..DeviceRequest::default()
            }]
        }),
        privileged: Some(security.privileged),
        readonly_rootfs: Some(security.read_only_root),
        group_add: Some(security.groups.iter().map(ToString::to_string).collect()),
        cap_add: Some(security.add_capabilities.clone()),
        cap_drop: Some(security.drop_capabilities.clone()),
        security_opt: Some(options.into_iter().flatten().chain(modules).collect()),
        ..HostConfig::default()
    })
}

/// Each published port as `8080/tcp`, with its place on the machine.
fn ports(container_config: &ContainerConfig) -> impl Iterator<Item = (String, PortBinding)> {
    container_config.published.iter().flat_map(|address| {
        let binding = PortBinding {
            host_ip: Some(address.ip().to_string()),
            host_port: Some(address.port().to_string()),
        };
        ["tcp", "udp"].map(|protocol| (format!("{}/{protocol}", address.port()), binding.clone()))
    })
}

fn device(node: &quorate_executor::DeviceNode) -> DeviceMapping {
    DeviceMapping {
        path_on_host: Some(node.host_path.to_string_lossy().into_owned()),
        path_in_container: Some(node.task_path.to_string_lossy().into_owned()),
        cgroup_permissions: Some(node.permissions.clone()),
    }
}

pub(super) fn update(resources: &Resources) -> ContainerUpdateBody {
    ContainerUpdateBody {
        memory: resources.memory_bytes,
        memory_swap: resources.memory_bytes,
        cpu_period: resources.cpu_quota_us.map(|_| CPU_PERIOD_US),
        cpu_quota: resources.cpu_quota_us,
        cpu_shares: resources.cpu_shares,
        ..ContainerUpdateBody::default()
    }
}

/// The mounts in the engine's two notations. Only the older one, `source:target:options`, can ask
/// for an SELinux label, and only the newer one allows a colon in a path.
fn mounts(all: &[Bind], engine: &EngineInfo) -> EngineResult<(Vec<String>, Vec<Mount>)> {
    let (mut binds, mut mounts) = (Vec::new(), Vec::new());
    for bind in all {
        let paths = format!("{}:{}", bind.source.display(), bind.target.display());
        let relabel = bind.relabel && engine.selinux;
        // Podman joins the fields of the newer notation with commas and splits them again, so that
        // a path could name another source.
        let is_ambiguous = engine.is_podman && paths.contains([',', '"', '\n', '\r']);
        // With a propagation in the newer notation, Podman leaves out the mounts below the source.
        let loses_submounts = engine.is_podman && bind.propagation.is_some();
        if !relabel && !is_ambiguous && !loses_submounts {
            mounts.push(mount(bind));
            continue;
        }
        if paths.matches(':').count() > 1 {
            let (source, target) = (bind.source.display(), bind.target.display());
            let reason =
                format!("{engine} cannot mount {source} at {target}: use paths without ':'");
            return Err(EngineError::Refused(reason));
        }
        let propagation = match bind.propagation {
            None => "rprivate",
            Some(MountPropagation::Bidirectional) => "rshared",
            Some(_) => "rslave",
        };
        let access = if bind.read_only { "ro" } else { "rw" };
        binds.push(format!("{paths}:{access},{propagation}{}", if relabel { ",z" } else { "" }));
    }
    Ok((binds, mounts))
}

fn mount(bind: &Bind) -> Mount {
    let options = |propagation| MountBindOptions {
        propagation: Some(match propagation {
            MountPropagation::Bidirectional => MountBindOptionsPropagationEnum::RSHARED,
            _ => MountBindOptionsPropagationEnum::RSLAVE,
        }),
        ..MountBindOptions::default()
    };
    Mount {
        typ: Some(MountType::BIND),
        source: Some(bind.source.to_string_lossy().into_owned()),
        target: Some(bind.target.to_string_lossy().into_owned()),
        read_only: Some(bind.read_only),
        bind_options: bind.propagation.map(options),
        ..Mount::default()
    }
}

/// The names of an image. One that has lost its name to a newer one may be listed as `<none>`.
pub(super) fn names(mut tags: Vec<String>) -> Vec<String> {
    tags.retain(|name| !name.starts_with("<none>"));
    tags
}

pub(super) fn container(
    found: ContainerInspectResponse,
    engine: &EngineInfo,
) -> EngineResult<Container> {
    let state = found.state.unwrap_or_default();
    let config = found.config.unwrap_or_default();
    let labels = config.labels.unwrap_or_default();
    let host = found.host_config.unwrap_or_default();
    let memory = host.memory.filter(|bytes| *bytes > 0);
    let layer = found.graph_driver.and_then(|mut driver| driver.data.remove("UpperDir"));
    let mounts = found.mounts.unwrap_or_default();
    let is_engines = |path: &String| mounts.iter().all(|mount| mount.source.as_ref() != Some(path));
    let files = [found.hostname_path, found.hosts_path, found.resolv_conf_path].into_iter();
    let files = files.flatten().filter(is_engines).map(PathBuf::from).collect();
    let volumes = mounts.into_iter().filter(|mount| mount.typ.as_deref() == Some("volume"));
    let code = state.exit_code.unwrap_or_default();
    let Some(status) = state.status else {
        return Err(EngineError::Lost(format!(
            "no state of container {:?} in the response",
            found.id
        )));
    };
    Ok(Container {
        id: found.id.unwrap_or_default(),
        labels: labels.into_iter().collect(),
        phase: phase(status),
        pid: state.pid.and_then(|pid| u32::try_from(pid).ok()).filter(|pid| *pid > 0),
        exit_code: i32::try_from(code).unwrap_or(i32::MAX),
        error: state.error.unwrap_or_default(),
        oom_killed: state.oom_killed.unwrap_or_default(),
        hides_oom: !engine.reports_oom(),
        stop_signal: config.stop_signal.filter(|signal| !signal.is_empty()),
        layer: layer.map(PathBuf::from),
        volumes: volumes.filter_map(|volume| volume.source).map(PathBuf::from).collect(),
        files,
        vfs_root: engine
            .image_dirs
            .last()
            .filter(|_| found.driver.as_deref() == Some("vfs"))
            .cloned(),
        memory_bytes: memory.and_then(|bytes| u64::try_from(bytes).ok()),
        shares_ipc: host.ipc_mode.as_deref() == Some(SHAREABLE),
        created_ms: millis(found.created.as_deref()),
        started_ms: millis(state.started_at.as_deref()),
        finished_ms: millis(state.finished_at.as_deref()),
    })
}

fn phase(status: ContainerStateStatusEnum) -> Phase {
    use ContainerStateStatusEnum as S;
    match status {
        S::RUNNING | S::PAUSED | S::RESTARTING | S::STOPPING => Phase::Running,
        S::EXITED => Phase::Exited,
        S::REMOVING | S::DEAD => Phase::Dying,
        _ => Phase::Created,
    }
}

/// Parses a time as the engine writes it, such as `2026-11-26T23:43:45.751280325Z`. Returns zero
/// for `0001-01-01T00:00:00Z`.
pub(crate) fn millis(text: Option<&str>) -> i64 {
    text.unwrap_or_default().parse().map_or(0, Timestamp::as_millisecond).max(0)
}

/// Normalizes a time stamp to UTC with nine digits, because engines write different time zones and
/// lengths. Only then do comparisons of the text compare the times.
pub(super) fn stamp(text: &str) -> Option<String> {
    const LENGTH: usize = "2026-01-01T00:00:00.000000000Z".len();
    if text.len() == LENGTH && text.ends_with('Z') {
        return Some(text.to_owned());
    }
    let time: Timestamp = text.parse().ok()?;
    Some(format!("{time:.9}"))
}

/// Splits a log message into its time stamp and text.
pub(super) fn message(output: LogOutput) -> EngineResult<Message> {
    let stderr = matches!(output, LogOutput::StdErr { .. });
    let bytes: Bytes = output.into_bytes();
    let space = bytes.iter().position(|byte| *byte == b' ');
    let stamp = space.and_then(|at| stamp(std::str::from_utf8(&bytes[..at]).ok()?));
    match (stamp, space) {
        (Some(stamp), Some(at)) => Ok(Message { stderr, stamp, bytes: bytes.slice(at + 1..) }),
        _ => Err(EngineError::Lost("no time stamp in a line of output".to_owned())),
    }
}

pub(super) fn happening(event: EventMessage) -> ContainerEvent {
    let attributes = event.actor.and_then(|actor| actor.attributes).unwrap_or_default();
    ContainerEvent {
        labels: attributes.into_iter().collect(),
        wall_secs: event.time.unwrap_or_default(),
    }
}

pub(super) fn usage(stats: ContainerStatsResponse) -> Usage {
    let cpu = stats.cpu_stats.and_then(|cpu| cpu.cpu_usage).and_then(|cpu| cpu.total_usage);
    let memory = stats.memory_stats.unwrap_or_default();
    let reclaimable = |stats: &HashMap<String, u64>| {
        stats.get("total_inactive_file").or_else(|| stats.get("inactive_file")).copied()
    };
    let cache = memory.stats.as_ref().and_then(reclaimable).unwrap_or_default();
    Usage {
        cpu_us: cpu.unwrap_or_default() / 1000,
        memory_bytes: memory.usage.unwrap_or_default().saturating_sub(cache),
        pids: stats.pids_stats.and_then(|pids| pids.current).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::DockerOptions;
    use crate::tests::support::spec;
    use quorate_executor::Security;

    #[test]
    fn a_container_may_open_as_many_files_as_its_engine_can_allow() {
        let engine = EngineInfo { open_files: Some(524_288), ..EngineInfo::default() };
        let limits = host_config(&ContainerConfig::default(), &engine).unwrap().ulimits.unwrap();
        assert_eq!((limits[0].name.as_deref(), limits[0].soft), (Some("nofile"), Some(524_288)));
    }

    #[test]
    fn a_container_gets_exactly_the_privileges_of_its_security_context() {
        let rights = |security: Security| {
            let (mut spec, options) = (spec("web"), DockerOptions::new("node-1", "/tmp"));
            spec.security = security;
            let container_config = crate::container_config::of(&spec, &options).unwrap();
            let body = body(&container_config, &EngineInfo::default()).unwrap();
            let host = body.host_config.unwrap();
            (body.user, host.privileged, host.cap_add.unwrap_or_default())
        };
        assert_eq!(rights(Security::default()), (None, Some(false), vec![]));
        let asked = Security {
            user: Some(1000),
            privileged: true,
            add_capabilities: vec!["NET_ADMIN".to_owned()],
            ..Security::default()
        };
        let given = (Some("1000".to_owned()), Some(true), vec!["NET_ADMIN".to_owned()]);
        assert_eq!(rights(asked), given);
    }

    #[test]
    fn a_mount_is_relabelled_only_if_it_may_be_and_the_engine_uses_selinux() {
        let bind = |target: &str, relabel| Bind {
            source: "/a".into(),
            target: target.into(),
            read_only: true,
            propagation: None,
            relabel,
        };
        let both = [bind("/own", true), bind("/host", false)];
        assert!(mounts(&both, &EngineInfo::default()).unwrap().0.is_empty());
        let engine = EngineInfo { selinux: true, ..EngineInfo::default() };
        let (binds, others) = mounts(&both, &engine).unwrap();
        assert_eq!(binds, ["/a:/own:ro,rprivate,z"]);
        assert_eq!(others, [mount(&both[1])]);
        assert!(matches!(mounts(&[bind("/b:rw", true)], &engine), Err(EngineError::Refused(_))));
    }

    #[test]
    fn times_are_read_as_the_engine_writes_them() {
        assert_eq!(millis(Some("1970-01-01T00:00:01.5Z")), 1500);
        assert_eq!(millis(Some("2000-02-29T00:00:00.000000005Z")), 951_782_400_000);
        assert_eq!(millis(Some("2025-01-01T00:00:00Z")), 1_735_689_600_000);
        assert_eq!(millis(Some("2025-01-01T02:00:00+02:00")), 1_735_689_600_000);
        assert_eq!(millis(Some("0001-01-01T00:00:00Z")), 0);
        assert_eq!(millis(Some("yesterday")), 0);
        assert_eq!(millis(None), 0);
    }

    #[test]
    fn a_status_says_whether_the_engine_has_answered() {
        let of = |status_code| {
            fault(Error::DockerResponseServerError { status_code, message: "m".to_owned() })
        };
        assert_eq!(of(404), EngineError::Missing("m".to_owned()));
        assert_eq!(of(409), EngineError::Conflict("m".to_owned()));
        assert_eq!(of(400), EngineError::Refused("m".to_owned()));
        assert_eq!(of(500), EngineError::Failed("m".to_owned()));
        assert!(matches!(fault(Error::RequestTimeoutError), EngineError::Lost(_)));
    }

    #[test]
    fn output_without_a_timestamp_is_rejected() {
        let of = |text: &'static str| message(LogOutput::StdErr { message: text.into() });
        let read = of("2026-01-01T00:00:00.000000000Z a b\n").unwrap();
        assert!(read.stderr && read.bytes == "a b\n");
        let east = of("2026-01-01T01:00:00.5+01:00 a\n").unwrap();
        assert_eq!(
            (&east.stamp[..], &east.bytes[..]),
            ("2026-01-01T00:00:00.500000000Z", &b"a\n"[..])
        );
        assert!(of("no stamp here\n").is_err());
        assert!(of("nospace").is_err());
    }

    #[test]
    fn the_volumes_of_an_image_are_told_from_the_pods_mounts() {
        let found = serde_json::json!({
            "State": { "Status": "running" },
            "Mounts": [{ "Type": "bind", "Source": "/pod" }, { "Type": "volume", "Source": "/own" }],
        });
        let found = container(serde_json::from_value(found).unwrap(), &EngineInfo::default());
        assert_eq!(found.unwrap().volumes, [PathBuf::from("/own")]);
    }
}
