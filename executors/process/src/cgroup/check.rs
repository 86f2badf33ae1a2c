//! Says whether limits would be enforced on this machine, without changing it.

use super::groups::CONTROLLERS;
use super::subtree::{Host, PARENT, writable};
use crate::os::systemd::Manager;
use quorate_executor::cgroup::Cgroup;
use std::fs;
use std::path::Path;

/// Why processes would run without their limits.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}; {remedy}")]
#[non_exhaustive]
pub struct Unenforced {
    /// What is missing.
    pub cause: String,
    /// What to do about it.
    pub remedy: String,
}

impl Unenforced {
    pub(super) fn new(cause: String, remedy: &str) -> Self {
        Self { cause, remedy: remedy.to_owned() }
    }
}

/// Checks whether an executor with default settings, started in place of this process, would enforce
/// limits on CPU, memory and processes. Returns how it would. Changes nothing, and blocks.
///
/// # Errors
/// At least one kind of limit would not be enforced.
pub fn check_limits() -> Result<String, Unenforced> {
    check(&Host::read(), &CONTROLLERS)
}

pub(crate) fn can_limit_pids() -> bool {
    check(&Host::read(), &["pids"]).is_ok()
}

fn check(host: &Host, controllers: &[&str]) -> Result<String, Unenforced> {
    let mut roots = Vec::new();
    for name in controllers {
        let root = Cgroup::mounted(&host.mounts, name, Path::new(""));
        roots.push(root.ok_or_else(|| missing(name))?.dir);
    }
    let all = controllers.join(", ");
    let Some(mount) = &host.unified else {
        for root in roots {
            writable(&root.join(PARENT)).or_else(|_| writable(&root))?;
        }
        return Ok(format!("cgroup v1 with {all}"));
    };
    let user_manager = host.unit.as_ref().and_then(|unit| unit.user_manager.as_ref());
    let (group, place) = match (host.manager(), user_manager) {
        (Some(Manager::User), Some(manager)) => {
            (mount.join(manager), "in a scope of the user's systemd".to_owned())
        }
        (Some(_), _) => (mount.clone(), "in a scope of systemd".to_owned()),
        (None, _) => {
            let group = host.delegated(mount)?;
            let place = format!("below {}", group.display());
            (group, place)
        }
    };
    let offered = fs::read_to_string(group.join("cgroup.controllers")).unwrap_or_default();
    match controllers.iter().find(|name| !offered.split_whitespace().any(|it| it == **name)) {
        None => Ok(format!("cgroup v2 with {all}, {place}")),
        Some(name) => Err(Unenforced::new(
            format!("the controller {name} is not delegated to {}", group.display()),
            "set Delegate=cpu memory pids in the unit of that group",
        )),
    }
}

fn missing(controller: &str) -> Unenforced {
    let remedy = match controller {
        "memory" => {
            "mount the cgroup file system at /sys/fs/cgroup; on a Raspberry Pi, add \
             cgroup_enable=memory to /boot/firmware/cmdline.txt and reboot"
        }
        _ => {
            "mount the cgroup file system at /sys/fs/cgroup; in a container, have the controller \
             delegated to it"
        }
    };
    Unenforced::new(format!("the cgroup controller {controller} is not available"), remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_controller_is_named_with_its_remedy() {
        let mount = tempfile::tempdir().unwrap();
        let mounts = format!("cgroup2 {} cgroup2 rw 0 0\n", mount.path().display());
        let host = Host { mounts, unified: Some(mount.path().to_owned()), ..Host::default() };
        let with = |controllers: &str| {
            fs::write(mount.path().join("cgroup.controllers"), controllers).unwrap();
            check(&host, &CONTROLLERS)
        };
        assert!(
            with("cpu io memory pids\n").unwrap().starts_with("cgroup v2 with cpu, memory, pids")
        );
        let Unenforced { cause, remedy } = with("cpuset cpu io pids\n").unwrap_err();
        assert!(cause.contains("memory") && remedy.contains("cgroup_enable=memory"), "{cause}");
    }
}
