//! Resolves a task's configuration for this machine, and refuses what cannot be enforced on it.

use super::confine::private_root;
use crate::protocol::convert::unsupported;
use crate::protocol::environment::variables;
use crate::protocol::isolation::DEFAULT_PIDS;
use crate::protocol::launch::{Launch, is_moved};
use crate::shared::HostFeatures;
use crate::shim::check_security;
use quorate_executor::{
    Error, Mount, MountPropagation, NamespaceMode, Seccomp, Security, SysctlNamespace, TaskConfig,
    TaskMount, TaskResources,
};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

impl Launch {
    /// Resolves a specification whose image was found at `entry`. `None` stands for an empty image.
    pub(crate) fn resolve(
        spec: &TaskConfig,
        entry: Option<&Path>,
        features: &HostFeatures,
    ) -> Result<Self, Error> {
        let argv = argv(spec, entry)?;
        spec.check()?;
        let mut security = Box::new(security(spec, features)?);
        let mut limits = spec.resources.effective();
        if spec.isolated {
            if !(features.privileged && features.sandboxes && rustix::process::geteuid().is_root())
            {
                let what = "keeping a pod apart from others of its user, unless the agent is root \
                            with CAP_SYS_ADMIN; set runtimeClassName to docker or wasm";
                return Err(unsupported(what.to_owned()));
            }
            limits.pids.get_or_insert(DEFAULT_PIDS);
        }
        if spec.no_network && !features.sandboxes {
            return Err(unsupported("cutting off the network without CAP_SYS_ADMIN".to_owned()));
        }
        let user = security.user.unwrap_or_else(|| rustix::process::geteuid().as_raw());
        spec.check_sysctls(|namespace| match namespace {
            SysctlNamespace::Network => spec.sandbox,
            _ => features.sandboxes && spec.ipc_namespace != NamespaceMode::Node,
        })?;
        // The shim finds the descriptors, in the task's namespaces.
        let by_path = |it: &TaskMount| Mount {
            read_only: it.read_only,
            ..Mount::new(it.unchecked_path(), &it.task_path)
        };
        let mounts: Vec<Mount> = spec.mounts.iter().map(by_path).collect();
        let own_mounts = features.has_mount_namespace(spec, &mounts);
        let writable = if own_mounts { None } else { landlock_paths(&mounts, &mut security) };
        spec.check_mounts()?;
        check_mounts(&mounts, own_mounts, writable.is_some())?;
        Ok(Self {
            id: spec.id.clone(),
            argv,
            env: variables(spec, user),
            cwd: spec.working_dir.clone().unwrap_or_else(|| PathBuf::from("/")),
            log: spec.log_path.clone(),
            console: spec.console,
            mounts,
            security,
            writable,
            groups: features.controllers.groups(&spec.id, limits, shares(spec.task_resources())),
            // The sandbox already has the host name.
            host_name: spec.host_name.clone().filter(|_| own_mounts && !spec.sandbox),
            sandbox: spec.sandbox,
            oom_score: spec.oom_score,
            stop_signal: spec.stop_signal,
            sysctls: spec.sysctls.clone(),
            downstream: downstream(spec)?,
            exact: spec
                .mounts
                .iter()
                .filter(|it| it.exact)
                .map(|it| it.task_path.clone())
                .collect(),
            isolation: None,
            private_root: spec
                .confined
                .then(|| private_root(spec, features))
                .transpose()?
                .map(Box::new),
            no_network: spec.no_network,
            job_timeout: spec.job_timeout,
            container: None,
        })
    }
}

impl HostFeatures {
    /// Whether a task gets its own mounts and host name. In a user namespace, programs such as
    /// `sudo` do not work, so only tasks that need one get it.
    fn has_mount_namespace(&self, spec: &TaskConfig, mounts: &[Mount]) -> bool {
        let needed =
            mounts.iter().any(is_moved) || (spec.security.read_only_root && !self.landlock);
        self.privileged || spec.confined || (self.user_namespaces && needed)
    }
}

/// The weight of a task's CPU group. Joining a group takes time, so containers without a CPU request
/// do not get one.
pub(crate) fn shares(asked: TaskResources) -> Option<u64> {
    asked.cpu_shares().filter(|_| asked.cpu_request_milli != Some(0))
}

/// The mounts that follow the host. None may lead back to it: what the shim mounts to build the
/// task's view would appear there, too.
fn downstream(spec: &TaskConfig) -> Result<BTreeSet<PathBuf>, Error> {
    let path = |(path, mode): (&PathBuf, MountPropagation)| match mode {
        MountPropagation::HostToTask => Ok(path.clone()),
        _ => Err(unsupported(format!(
            "bidirectional mount propagation at {}; run the pod as a container",
            path.display()
        ))),
    };
    spec.mounts.iter().filter_map(|it| Some((&it.task_path, it.propagation?))).map(path).collect()
}

fn argv(spec: &TaskConfig, entry: Option<&Path>) -> Result<Vec<String>, Error> {
    let mut argv = spec.command.clone();
    match (entry, argv.first()) {
        (Some(entry), None) => {
            let reason = "resolves to a path that is not UTF-8; rename it";
            argv.push(entry.to_str().ok_or_else(|| spec.invalid("image", reason))?.to_owned());
        }
        (None, Some(command)) if command.starts_with('/') => {}
        (None, _) => {
            let reason = "must start with an absolute path when the image is empty";
            return Err(spec.invalid("command", reason));
        }
        (Some(_), Some(_)) => {}
    }
    argv.extend(spec.args.iter().cloned());
    Ok(argv)
}

/// The writable paths if the root is read-only and cannot be mounted that way.
fn landlock_paths(mounts: &[Mount], security: &mut Security) -> Option<Vec<PathBuf>> {
    let writable = mounts.iter().filter(|mount| !mount.read_only);
    let paths = || writable.map(|mount| mount.host_path.clone()).collect();
    std::mem::take(&mut security.read_only_root).then(paths)
}

/// Checks the mounts. With `fenced`, everything except writable mounts is read-only anyway.
fn check_mounts(mounts: &[Mount], own_mounts: bool, fenced: bool) -> Result<(), Error> {
    for mount in mounts {
        let beneath =
            |other: &Mount| !other.read_only && mount.host_path.starts_with(&other.host_path);
        let kept = !mount.read_only || (fenced && !mounts.iter().any(beneath));
        let as_it_is = kept && mount.host_path == mount.task_path;
        if !as_it_is && !own_mounts {
            let (host, task) = (mount.host_path.display(), mount.task_path.display());
            return Err(unsupported(format!(
                "mounting {host} at {task} without CAP_SYS_ADMIN or user namespaces; only a writable mount at its \
                 own path is visible to a plain process"
            )));
        }
    }
    Ok(())
}

/// The restrictions that the shim has to enforce. Those that apply anyway are left out.
fn security(spec: &TaskConfig, features: &HostFeatures) -> Result<Security, Error> {
    let own = rustix::process::geteuid().as_raw();
    let mut security = spec.security.clone();
    check_security(&security).map_err(|error| spec.invalid("security", error.message()))?;
    if let Seccomp::Localhost(path) = &security.seccomp {
        let what = format!("the seccomp profile {}; use RuntimeDefault", path.display());
        return Err(unsupported(what));
    }
    if security.non_root && security.user.unwrap_or(own) == 0 {
        let reason = "runAsNonRoot is set, but it would run as root; set runAsUser".to_owned();
        return Err(spec.invalid("security", reason));
    }
    if features.privileged {
        if has_no_subordinate_ids() {
            keep_root(&mut security)?;
        }
        if security.seccomp == Seccomp::RuntimeDefault && !security.privileged {
            drop_dangerous_capabilities(&mut security);
        }
        return Ok(security);
    }
    security.user = security.user.filter(|user| *user != own);
    let own_group = rustix::process::getegid().as_raw();
    let joined = rustix::process::getgroups().unwrap_or_default();
    security.group = security.group.filter(|group| *group != own_group);
    security
        .groups
        .retain(|group| *group != own_group && !joined.iter().any(|it| it.as_raw() == *group));
    let other = security.user.is_some() || security.group.is_some() || !security.groups.is_empty();
    let more = security.privileged || !security.add_capabilities.is_empty();
    let refused = [
        (other, "another user or group without CAP_SYS_ADMIN"),
        (more, "privileges or capabilities without CAP_SYS_ADMIN: the executor has none to give"),
        (
            security.read_only_root && !features.landlock && !features.user_namespaces,
            "a read-only root without CAP_SYS_ADMIN, user namespaces or Landlock (Linux 6.2)",
        ),
    ];
    if let Some((_, what)) = refused.into_iter().find(|(asked, _)| *asked) {
        return Err(unsupported(what.to_owned()));
    }
    // The process has no capabilities. To drop them, it is enough that it cannot gain any.
    security.no_new_privileges |= !std::mem::take(&mut security.drop_capabilities).is_empty();
    Ok(security)
}

/// Drops the capabilities that make some system calls dangerous. Container engines allow these
/// calls, but their containers do not have the capabilities unless they request them.
fn drop_dangerous_capabilities(security: &mut Security) {
    for name in ["SYS_TIME", "SYS_PTRACE"] {
        let added = |given: &String| given.eq_ignore_ascii_case("ALL") || given.ends_with(name);
        if !security.add_capabilities.iter().any(added) {
            security.drop_capabilities.push(name.to_owned());
        }
    }
}

/// Whether this is a user namespace that its user has mapped without help, and so with a single ID.
fn has_no_subordinate_ids() -> bool {
    quorate_executor::in_user_namespace()
        && rustix::process::geteuid().is_root()
        && std::fs::read("/proc/self/setgroups").is_ok_and(|text| text.starts_with(b"deny"))
}

/// There, the kernel refuses to set groups even for root.
fn keep_root(security: &mut Security) -> Result<(), Error> {
    let ids = security.user.take().into_iter().chain(security.group.take());
    match ids.chain(security.groups.drain(..)).find(|id| *id != 0) {
        Some(id) => Err(unsupported(format!(
            "the user or group {id} without subordinate IDs; see /etc/subuid, and install uidmap"
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_executor::TaskId;
    use quorate_types::Uid;

    fn resolve(security: Security, mounts: &[(&str, &str, bool)]) -> Result<Launch, Error> {
        resolve_with(&HostFeatures { landlock: true, ..HostFeatures::default() }, security, mounts)
    }

    fn resolve_with(
        features: &HostFeatures,
        security: Security,
        mounts: &[(&str, &str, bool)],
    ) -> Result<Launch, Error> {
        let id = TaskId { pod: Uid::from_stored("pod"), name: "main".into(), attempt: 0 };
        let mount = |(host, task, read_only): &(&str, &str, bool)| {
            TaskMount::new(host, task).with_read_only(*read_only)
        };
        let mut spec = TaskConfig::new(id, "", "/tmp");
        spec.command = vec!["/bin/true".into()];
        spec.security = security;
        spec.mounts = mounts.iter().map(mount).collect();
        spec.host_name = Some("web-0".to_owned());
        Launch::resolve(&spec, None, features)
    }

    #[test]
    fn without_privileges_a_read_only_root_leaves_writable_mounts_alone() {
        let security = Security { read_only_root: true, ..Security::default() };
        let mounts = [("/tmp", "/tmp", false), ("/etc", "/etc", true)];
        let launch = resolve(security.clone(), &mounts).unwrap();
        assert_eq!(launch.writable, Some(vec!["/tmp".into()]));
        assert_eq!(launch.mount_namespace(), None);
        // A path that is writable through another mount cannot be made read-only for the task.
        let within = [("/etc", "/etc", false), ("/etc/ssl", "/etc/ssl", true)];
        assert!(matches!(resolve(security, &within), Err(Error::Unsupported { .. })));
        assert_eq!(resolve(Security::default(), &[]).unwrap().writable, None);
    }

    #[test]
    fn only_tasks_that_need_one_get_a_user_namespace() {
        let features =
            HostFeatures { user_namespaces: true, landlock: true, ..HostFeatures::default() };
        let closed = || Security { read_only_root: true, ..Security::default() };
        let plain = [("/tmp", "/tmp", false)];
        let launch = resolve_with(&features, Security::default(), &plain).unwrap();
        assert_eq!((launch.mount_namespace(), launch.host_name), (None, None));
        let fenced = resolve_with(&features, closed(), &plain).unwrap();
        assert_eq!((fenced.mount_namespace(), fenced.host_name), (None, None));
        let moved = resolve_with(&features, closed(), &[("/tmp", "/data", false)]).unwrap();
        assert!(moved.mount_namespace().is_some_and(|it| it.read_only_root));
        assert_eq!((moved.writable, moved.host_name.as_deref()), (None, Some("web-0")));
        // Older kernels offer no other way to make the root read-only.
        let features = HostFeatures { landlock: false, ..features };
        assert!(resolve_with(&features, closed(), &plain).unwrap().mount_namespace().is_some());
        let other = Security { user: Some(u32::MAX - 1), ..Security::default() };
        assert!(matches!(resolve_with(&features, other, &[]), Err(Error::Unsupported { .. })));
    }

    #[test]
    fn a_pod_that_cannot_be_isolated_is_refused() {
        let id = TaskId { pod: Uid::from_stored("pod"), name: "main".into(), attempt: 0 };
        let mut spec = TaskConfig::new(id, "", "/tmp");
        spec.command = vec!["/bin/true".into()];
        spec.isolated = true;
        let features = HostFeatures { user_namespaces: true, ..HostFeatures::default() };
        let refused = Launch::resolve(&spec, None, &features).unwrap_err();
        assert!(refused.to_string().contains("keeping a pod apart"), "{refused}");
    }

    #[test]
    fn an_unprivileged_agent_accepts_its_own_group() {
        let own = rustix::process::getegid().as_raw();
        let security = Security { group: Some(own), groups: vec![own], ..Security::default() };
        assert_eq!(*resolve(security, &[]).unwrap().security, Security::default());
    }

    #[test]
    fn an_unprivileged_agent_grants_no_privileges() {
        let asked = [
            Security { privileged: true, ..Security::default() },
            Security { add_capabilities: vec!["NET_ADMIN".into()], ..Security::default() },
            Security { groups: vec![5], ..Security::default() },
            Security { user: Some(u32::MAX - 1), ..Security::default() },
        ];
        for security in asked {
            let refused = resolve(security.clone(), &[]);
            assert!(matches!(refused, Err(Error::Unsupported { .. })), "{security:?}");
        }
        assert!(resolve(Security::default(), &[("/etc", "/tmp", false)]).is_err());
    }
}
