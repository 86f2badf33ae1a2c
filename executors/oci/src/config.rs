//! Turns a task and its image into the `config.json` of the OCI runtime specification.

use crate::{app_armor, network, privileges, se_linux, seccomp, user};
use quorate_executor::{
    Error, MountPropagation, NamespaceMode, Seccomp, TaskConfig, TaskMount, in_user_namespace,
};
use quorate_images::layers::ImageConfig;
use quorate_process::SeccompProfile;
use quorate_types::ContextError;
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashSet};
use std::fs::{self, File, Permissions};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const MASKED: &str = "/proc/acpi /proc/asound /proc/interrupts /proc/kcore /proc/keys \
                      /proc/latency_stats /proc/sched_debug /proc/scsi /proc/timer_list \
                      /proc/timer_stats /sys/devices/virtual/powercap /sys/firmware";
const READ_ONLY: &str = "/proc/bus /proc/fs /proc/irq /proc/sys /proc/sysrq-trigger";
/// The most that the kernel allows. With a limit, each container has a cgroup.
const MAX_PIDS: u64 = 1 << 22;
const MAX_VOLUMES: usize = 64;

/// What a task asks for that this executor cannot do.
pub(crate) fn unsupported(spec: &TaskConfig) -> Option<&'static str> {
    // The kernel lets only the owner of a PID namespace mount its `/proc`.
    let shares = spec.pid_namespace != NamespaceMode::Task || !bidirectional(spec).is_empty();
    if in_user_namespace() && (shares || spec.user_namespace || spec.target.is_some()) {
        return Some(
            "shared processes, Bidirectional mounts or `hostUsers: false` on a node without root",
        );
    }
    (spec.user_namespace && shares)
        .then_some("`hostUsers: false` together with shareProcessNamespace or Bidirectional mounts")
}

/// The paths of the mounts that propagate to the node.
pub(crate) fn bidirectional(spec: &TaskConfig) -> BTreeSet<PathBuf> {
    let all =
        spec.mounts.iter().filter(|it| it.propagation == Some(MountPropagation::Bidirectional));
    all.map(|it| it.task_path.clone()).collect()
}

/// Adds what a task leaves to its image and its node. The command then includes the arguments.
pub(crate) fn complete(
    spec: &mut TaskConfig,
    image: &ImageConfig,
    host_name_file: &Path,
) -> Result<(), Error> {
    if spec.command.is_empty() {
        spec.command = image.entrypoint.clone().filter(|it| *it != [""]).unwrap_or_default();
        if spec.args.is_empty() {
            spec.args = image.cmd.clone().unwrap_or_default();
        }
    }
    spec.command.append(&mut spec.args);
    if spec.command.is_empty() {
        return Err(spec.invalid("command", "is required, because the image names none"));
    }
    let dir = spec.working_dir.take().or_else(|| image.working_dir.clone().map(PathBuf::from));
    spec.working_dir = Some(Path::new("/").join(dir.unwrap_or_default()));
    let mut env = vec![("PATH", PATH)];
    env.extend(spec.host_name.as_deref().map(|name| ("HOSTNAME", name)));
    env.extend(spec.console.tty.then_some(("TERM", "xterm")));
    env.extend(image.env.iter().flatten().filter_map(|it| it.split_once('=')));
    env.extend(spec.env.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    let mut seen = HashSet::new();
    let last = env.into_iter().rev().filter(|(name, _)| seen.insert(*name));
    spec.env = last.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    spec.env.reverse();
    spec.resources.pids = spec.resources.effective().pids.or(Some(MAX_PIDS));
    let shm =
        (spec.ipc_namespace == NamespaceMode::Node).then(|| TaskMount::new("/dev/shm", "/dev/shm"));
    let mut host_name = TaskMount::new(host_name_file, "/etc/hostname").with_read_only(true);
    host_name.relabel = true;
    for mount in shm.into_iter().chain([host_name]) {
        if mount.unchecked_path().exists() && !is_mounted(spec, &mount.task_path) {
            spec.mounts.push(mount);
        }
    }
    spec.check()
}

/// Gives a task without files of its own for looking up names its pod's copies of the node's. Blocks.
pub(crate) fn add_name_files(spec: &mut TaskConfig) {
    for (path, name) in
        [("/etc/hosts", TaskConfig::HOSTS), ("/etc/resolv.conf", TaskConfig::RESOLV_CONF)]
    {
        if is_mounted(spec, Path::new(path)) {
            continue;
        }
        let Ok(mut text) = fs::read(path) else { continue };
        if spec.own_network && name == TaskConfig::RESOLV_CONF {
            text = network::resolv_conf(&text);
        }
        let copy = spec.pod_dir.join(name);
        // Other containers may be reading it, or have made it as large as they like.
        let is_current = File::open(&copy).is_ok_and(|file| {
            let mut found = Vec::new();
            file.take(text.len() as u64 + 1).read_to_end(&mut found).is_ok() && found == text
        });
        let write = || {
            fs::write(&copy, &text)
                .and_then(|()| fs::set_permissions(&copy, Permissions::from_mode(0o644)))
        };
        spec.mounts.push(match is_current || write().is_ok() {
            true => {
                let mut mount = TaskMount::new(&copy, path);
                mount.relabel = true;
                mount
            }
            false => TaskMount::new(path, path).with_read_only(true),
        });
    }
}

fn is_mounted(spec: &TaskConfig, path: &Path) -> bool {
    spec.mounts.iter().any(|it| path.starts_with(&it.task_path))
}

/// The image's `VOLUME`s, except those that the task or the kernel's file systems cover.
pub(crate) fn volumes(spec: &TaskConfig, image: &ImageConfig) -> Result<Vec<PathBuf>, Error> {
    let all = image.volumes.iter().flatten().map(|(path, _)| Path::new("/").join(path));
    if all.clone().count() > MAX_VOLUMES {
        return Err(spec.invalid("image", format!("declares more than {MAX_VOLUMES} volumes")));
    }
    let is_of_kernel =
        |path: &Path| ["/dev", "/proc", "/sys"].iter().any(|it| path.starts_with(it));
    Ok(all
        .filter(|it| it.file_name().is_some() && !is_of_kernel(it) && !is_mounted(spec, it))
        .collect())
}

/// The configuration of a completed task. Blocks.
pub(crate) fn of(
    spec: &TaskConfig,
    image: &ImageConfig,
    layers: &[PathBuf],
) -> Result<Value, Error> {
    let (security, invalid) =
        (&spec.security, |error: ContextError| spec.invalid("security", error.message()));
    let (user, home) =
        user::resolve(security, spec.strict_groups, image.user.as_deref().unwrap_or(""), layers)
            .map_err(invalid)?;
    let capabilities = privileges::capabilities(security).map_err(invalid)?;
    let names: Vec<_> = capabilities.iter_names().map(|(name, _)| format!("CAP_{name}")).collect();
    let home = spec.env.iter().all(|(name, _)| name != "HOME").then(|| format!("HOME={home}"));
    let env: Vec<_> =
        spec.env.iter().map(|(name, value)| format!("{name}={value}")).chain(home).collect();
    let mut linux = json!({
        "namespaces": namespaces(spec, security.privileged),
        "rootfsPropagation": if bidirectional(spec).is_empty() { "rslave" } else { "rshared" },
    });
    // In a user namespace nobody can create devices, nor rules for them.
    if !in_user_namespace() {
        // The runtime adds the harmless ones, such as `/dev/null`.
        linux["resources"] =
            json!({ "devices": [{ "allow": security.privileged, "access": "rwm" }] });
    }
    let mut annotations = json!({});
    if security.privileged {
        linux["devices"] = privileges::devices(Path::new("/dev")).into();
    } else {
        if !spec.unmasked_proc {
            linux["maskedPaths"] = MASKED.split(' ').collect();
            linux["readonlyPaths"] = READ_ONLY.split(' ').collect();
        }
        match &security.seccomp {
            Seccomp::Unconfined => {}
            Seccomp::Localhost(path) => linux["seccomp"] = seccomp::read(path).map_err(invalid)?,
            _ => {
                let profile = SeccompProfile::new(capabilities);
                (linux["seccomp"], annotations) =
                    (profile.to_oci(), seccomp::annotations(&profile));
            }
        }
    }
    for device in &spec.devices {
        privileges::assign(&mut linux, device)
            .map_err(|why| spec.invalid("devices", why.message()))?;
    }
    let mut hooks = json!({});
    for hook in &spec.hooks {
        privileges::push(&mut hooks[&hook.hook_name], json!(hook));
    }
    let mut config = json!({
        "ociVersion": "1.0.2",
        "root": { "readonly": security.read_only_root },
        "process": {
            "args": spec.command, "env": env, "user": user, "terminal": spec.console.tty,
            "cwd": spec.working_dir.as_deref().map(Path::to_string_lossy),
            // At `execve`, a user other than root keeps only those that the program's file grants.
            "capabilities": { "bounding": names, "effective": names, "permitted": names },
            "noNewPrivileges": security.no_new_privileges,
        },
        "mounts": kernel_mounts(security.privileged, spec.sandbox || spec.no_network || spec.own_network),
        "linux": linux,
        "hooks": hooks,
        "annotations": annotations,
    });
    if let Some(profile) = app_armor::profile(spec.app_armor.as_ref()).map_err(invalid)? {
        config["process"]["apparmorProfile"] = json!(profile);
    }
    se_linux::apply(spec, &mut config).map_err(invalid)?;
    Ok(config)
}

/// The namespaces that the runtime creates, or joins if the shim adds a path. The container inherits the others from the
/// shim: its pod's or its node's.
fn namespaces(spec: &TaskConfig, privileged: bool) -> Value {
    let kinds = [
        ("mount", true),
        ("pid", spec.pid_namespace != NamespaceMode::Node),
        ("user", spec.user_namespace),
        ("uts", !spec.sandbox),
        ("cgroup", !privileged && Path::new("/sys/fs/cgroup/cgroup.controllers").exists()),
    ];
    kinds.iter().filter(|(_, is_own)| *is_own).map(|(kind, _)| json!({ "type": kind })).collect()
}

fn kernel_mounts(privileged: bool, has_own_network: bool) -> Value {
    let system = if privileged { "nosuid noexec nodev rw" } else { "nosuid noexec nodev ro" };
    let mounts = [
        ("/proc", "proc", "nosuid noexec nodev"),
        ("/dev", "tmpfs", "nosuid mode=755 size=65536k"),
        ("/dev/pts", "devpts", "nosuid noexec newinstance ptmxmode=0666 mode=0620 gid=5"),
        ("/dev/mqueue", "mqueue", "nosuid noexec nodev"),
        ("/sys", "sysfs", system),
        ("/sys/fs/cgroup", "cgroup", system),
    ];
    let mount = |(path, kind, options): (&str, &str, &str)| {
        let options: Value = options.split(' ').collect();
        json!({ "destination": path, "type": kind, "source": kind, "options": options })
    };
    if in_user_namespace() && !has_own_network {
        // Only the owner of a network may mount its sysfs.
        let options = ["rbind", "nosuid", "noexec", "nodev", "ro", "rro"];
        let bound =
            json!({ "destination": "/sys", "type": "bind", "source": "/sys", "options": options });
        let others = mounts.into_iter().filter(|(path, ..)| !path.starts_with("/sys"));
        return others.map(mount).chain([bound]).collect();
    }
    mounts.into_iter().map(mount).collect()
}
