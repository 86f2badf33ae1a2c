//! Where the control groups of a node are.
//!
//! In cgroup v2 each part of the tree has one owner, and a group with processes cannot hand
//! controllers down to its children. So the executor uses what is delegated to it:
//!
//! | the process runs | its groups are below |
//! |---|---|
//! | under systemd, as root or under the user's own manager | a [scope](super::scope) of the node |
//! | in a unit with `Delegate=yes`, or another group that its user owns | that group |
//! | in a container | the container's group |
//! | otherwise, and with cgroup v1 | the root |

use super::check::Unenforced;
use super::groups::{CONTROLLERS, Controllers};
use super::scope::{self, Scope};
use crate::os::context::Context;
use crate::os::systemd::{self, Manager, Unit};
use quorate_executor::cgroup::Cgroup;
use quorate_seams::OsDisk;
use quorate_seams::sync::Mutex;
use rustix::fs::{Access, access};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The default name of the group that contains those of pods.
pub(crate) const PARENT: &str = "quorate";
/// The group to which the processes of a delegated group move.
const LEAF: &str = "init";
/// How often to look for processes that were forked while others were being moved.
const MAX_MOVE_PASSES: usize = 16;

/// The part of the tree that an executor manages.
#[derive(Debug)]
pub(crate) struct Subtree {
    scope: Option<Mutex<Scope>>,
}

impl Subtree {
    /// Prepares the groups of the node with this runtime directory. A `parent` other than
    /// [`PARENT`] is used as it is.
    pub(crate) fn open(parent: &Path, node_dir: &Path) -> (Self, Controllers) {
        let host = Host::read();
        let mount = host.unified.as_deref().filter(|_| parent == Path::new(PARENT));
        let scope = mount.zip(host.manager()).and_then(|(mount, manager)| {
            let failed = |error: &io::Error| tracing::warn!(%error, "cannot create a systemd scope for pods");
            Scope::open(manager, mount, node_dir).inspect_err(failed).ok()
        });
        // The parent is absolute, or relative to each hierarchy.
        let parent = match (&scope, mount) {
            (Some(scope), _) => Ok(scope.dir.join(parent)),
            (None, Some(mount)) => host.claim(mount).map(|group| group.join(parent)),
            (None, None) => Ok(parent.to_owned()),
        };
        if scope.is_none() {
            host.warn_of_kill_mode();
        }
        let controllers = match parent {
            Ok(parent) => Controllers::find(&host.mounts, &parent),
            Err(why) => {
                tracing::info!("limits of processes are not enforced: {why}");
                Controllers::default()
            }
        };
        (Self { scope: scope.map(Mutex::new) }, controllers)
    }

    /// Creates again what somebody has removed. Returns the group that a new shim has to join, if
    /// it must not stay in that of the agent. Blocks.
    pub(crate) fn restore(&self, controllers: &Controllers) -> io::Result<Option<PathBuf>> {
        let mut scope = self.scope.as_ref().map(Mutex::lock);
        if let Some(scope) = &mut scope {
            scope.restore().context("creating the systemd scope for pods")?;
        }
        controllers.restore();
        Ok(scope.map(|scope| scope.shims()))
    }
}

/// Removes the control groups that the executor with this runtime directory
/// ([`ProcessOptions::dir`](crate::ProcessOptions::dir)) has left. Stop its pods first: those that
/// still run in its systemd scope are killed. The pods of other nodes keep their groups. Blocks.
///
/// # Errors
/// systemd cannot stop the scope.
pub fn remove_cgroups(dir: &Path) -> io::Result<()> {
    let host = Host::read();
    if let Some(manager) = host.unified.as_ref().and(host.manager()) {
        scope::stop(manager, &std::path::absolute(dir)?).context("stopping the scope of pods")?;
    }
    let roots =
        CONTROLLERS.iter().filter_map(|name| Cgroup::mounted(&host.mounts, name, Path::new("")));
    let own = host.unified.as_deref().and_then(|mount| host.delegated(mount).ok());
    for parent in roots.map(|root| root.dir).chain(own).map(|base| base.join(PARENT)) {
        // A task's group is empty for a moment before the task starts, so these are left to their
        // pods. The kernel refuses to remove a parent that still has one.
        let _ = fs::remove_dir(parent);
    }
    Ok(())
}

/// What decides where this process may have groups.
#[derive(Clone, Debug, Default)]
pub(super) struct Host {
    /// The text of `/proc/self/mounts`.
    pub(super) mounts: String,
    /// The mount point of cgroup v2, if no controller is used in version 1.
    pub(super) unified: Option<PathBuf>,
    /// The group of this process in version 2, relative to the root.
    pub(super) own: PathBuf,
    /// Its unit, if systemd is the init process.
    pub(super) unit: Option<Unit>,
    pub(super) is_root: bool,
    pub(super) in_container: bool,
}

impl Host {
    pub(super) fn read() -> Self {
        let read = |file| String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned();
        let (mounts, groups) = (read("/proc/self/mounts"), read("/proc/self/cgroup"));
        Self {
            unified: unified(&mounts),
            own: groups.lines().find_map(|it| it.strip_prefix("0::/")).unwrap_or_default().into(),
            unit: Unit::of(&groups).filter(|_| systemd::is_init()),
            is_root: rustix::process::geteuid().is_root() && !systemd::has_another_root(),
            in_container: ["/.dockerenv", "/run/.containerenv"]
                .iter()
                .any(|it| Path::new(it).exists()),
            mounts,
        }
    }

    /// The manager that can give the node a scope into which this process may move its children.
    pub(super) fn manager(&self) -> Option<Manager> {
        let unit = self.unit.as_ref()?;
        match self.is_root {
            true => Some(Manager::System),
            false => unit.user_manager.as_ref().map(|_| Manager::User),
        }
    }

    /// The group that this process may manage without a scope.
    pub(super) fn delegated(&self, mount: &Path) -> Result<PathBuf, Unenforced> {
        let own = mount.join(&self.own);
        let group = match &self.unit {
            Some(unit) if !self.is_root => return self.unit_group(unit, mount),
            Some(_) => mount,
            None if (self.is_root && !self.in_container) || !own.exists() => mount,
            // An earlier start has moved it there.
            None if own.ends_with(LEAF) => own.parent().unwrap_or(mount),
            None => &own,
        };
        writable(group).map(|()| group.to_owned())
    }

    fn unit_group(&self, unit: &Unit, mount: &Path) -> Result<PathBuf, Unenforced> {
        let (name, group) = (&unit.name, mount.join(&unit.group));
        // Users own all groups of their own manager, whether they are delegated or not.
        if unit.user_manager.is_some() || writable(&group).is_err() {
            let remedy = match name.ends_with(".service") {
                true => "set Delegate=yes in the unit",
                false => "run as root, or start the program with `systemd-run --user --scope`",
            };
            return Err(Unenforced::new(format!("{name} has no delegated cgroup"), remedy));
        }
        if self.own == unit.group && unit.kills_all_processes() == Some(false) {
            return Err(Unenforced::new(
                format!(
                    "systemd could not restart {name} while pods with limits run in its cgroup"
                ),
                "set DelegateSubgroup=init in the unit (systemd 254), or KillMode=mixed, or make it \
                 a unit of the user's own manager",
            ));
        }
        Ok(group)
    }

    /// The delegated group, without processes of its own.
    fn claim(&self, mount: &Path) -> Result<PathBuf, Unenforced> {
        let group = self.delegated(mount)?;
        let failed = |error| {
            let cause = format!("cannot move the processes of {}: {error}", group.display());
            Unenforced::new(cause, "start the program in a cgroup of its own")
        };
        vacate(&group).map_err(failed)?;
        Ok(group)
    }

    /// Shims without a scope belong to the agent's service.
    fn warn_of_kill_mode(&self) {
        if let Some(unit) = self.unit.as_ref().filter(|it| it.kills_all_processes() == Some(true)) {
            tracing::warn!(
                unit = unit.name,
                "stopping this service ends its pods; set KillMode=process in its unit, and with Delegate=yes also DelegateSubgroup=init"
            );
        }
    }
}

/// The mount point of cgroup v2, if it has some of the controllers and version 1 has none.
fn unified(mounts: &str) -> Option<PathBuf> {
    let roots = CONTROLLERS.iter().filter_map(|name| Cgroup::mounted(mounts, name, Path::new("")));
    roots.map(|it| it.unified.then_some(it.dir)).collect::<Option<Vec<_>>>()?.pop()
}

/// Checks that this process may create groups below one.
pub(super) fn writable(group: &Path) -> Result<(), Unenforced> {
    access(group, Access::WRITE_OK).map_err(|errno| {
        let remedy = match errno {
            rustix::io::Errno::ROFS => {
                "give the container a writable /sys/fs/cgroup, for example with --privileged"
            }
            _ => "run as root, or with cgroup v2 in a group that is delegated to this user",
        };
        Unenforced::new(format!("cannot write to {}: {errno}", group.display()), remedy)
    })
}

/// Moves the processes of a group into a child, so that it can hand controllers down.
fn vacate(group: &Path) -> io::Result<()> {
    // Only the machine's root lacks this file, and may have processes.
    if !group.join("cgroup.type").exists() {
        return Ok(());
    }
    let leaf = group.join(LEAF);
    for _ in 0..MAX_MOVE_PASSES {
        let processes = fs::read_to_string(group.join("cgroup.procs"))?;
        if processes.is_empty() {
            return Ok(());
        }
        OsDisk::create_public_dir(&leaf)?;
        for process in processes.lines() {
            match fs::write(leaf.join("cgroup.procs"), process) {
                // The process has exited meanwhile.
                Err(error) if error.raw_os_error() == Some(libc::ESRCH) => {}
                moved => moved?,
            }
        }
    }
    Err(io::ErrorKind::ResourceBusy.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(own: &str, is_root: bool) -> Host {
        Host { own: own.into(), unit: Unit::of(&format!("0::/{own}")), is_root, ..Host::default() }
    }

    #[test]
    fn root_and_users_under_their_own_manager_get_a_scope() {
        let terminal = "user.slice/user-7.slice/user@7.service/app.slice/term.scope";
        assert_eq!(host(terminal, true).manager(), Some(Manager::System));
        assert_eq!(host(terminal, false).manager(), Some(Manager::User));
        assert_eq!(host("system.slice/shop.service", false).manager(), None);
        assert_eq!(host("openrc.shop", true).manager(), None);
    }

    #[test]
    fn cgroup_v2_is_used_with_the_controllers_that_it_has() {
        let mount = tempfile::tempdir().unwrap();
        let mounts = format!("cgroup2 {} cgroup2 rw 0 0\n", mount.path().display());
        // As on a Raspberry Pi.
        fs::write(mount.path().join("cgroup.controllers"), "cpuset cpu io pids\n").unwrap();
        assert_eq!(unified(&mounts).as_deref(), Some(mount.path()));
        let Controllers { cpu, memory, pids } = Controllers::find(&mounts, Path::new(PARENT));
        assert!(cpu.is_some() && memory.is_none() && pids.is_some());
        assert_eq!(unified(&format!("{mounts}cgroup /v1 cgroup rw,memory 0 0\n")), None);
    }

    #[test]
    fn without_a_scope_groups_are_below_what_is_delegated() {
        let mount = tempfile::tempdir().unwrap();
        let base = |host: Host| {
            fs::create_dir_all(mount.path().join(&host.own)).unwrap();
            let group = host.delegated(mount.path()).unwrap();
            group.strip_prefix(mount.path()).unwrap().display().to_string()
        };
        assert_eq!(base(host("openrc.shop", true)), "");
        assert_eq!(base(host("given", false)), "given");
        assert_eq!(
            base(host("system.slice/shop.service/main", false)),
            "system.slice/shop.service"
        );
        for (own, group) in
            [("", ""), ("init", ""), ("docker/1", "docker/1"), ("docker/1/init", "docker/1")]
        {
            assert_eq!(base(Host { in_container: true, ..host(own, true) }), group);
        }
        let session = host("user.slice/session-1.scope", false).delegated(mount.path());
        assert!(session.unwrap_err().remedy.contains("systemd-run --user --scope"));
    }
}
