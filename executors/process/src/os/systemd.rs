//! The service manager that runs this process, asked through `systemctl`.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{fs, io};

/// An instance of systemd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Manager {
    System,
    User,
}

impl Manager {
    /// `systemctl` or `systemd-run` for this manager.
    pub(crate) fn command(self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.arg(if self == Self::User { "--user" } else { "--system" });
        // Otherwise these programs report their own exit as that of the service.
        command.arg("--no-ask-password").env_remove("NOTIFY_SOCKET").stdin(Stdio::null());
        command
    }

    /// Runs `systemctl`, and returns its output.
    pub(crate) fn systemctl(self, arguments: &[&str]) -> io::Result<String> {
        let output = self.command("systemctl").args(arguments).output()?;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
            false => Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim())),
        }
    }
}

/// Whether systemd is the init process. It is not in a PID namespace that sees the machine's `/run`.
pub(crate) fn is_init() -> bool {
    // `/proc` may hide the processes of other users.
    let is_first = || fs::read("/proc/1/comm").ok().is_none_or(|name| name == b"systemd\n");
    Path::new("/run/systemd/system").exists() && is_first()
}

/// Whether systemd runs outside this process's user namespace, whose root is an ordinary user to it.
pub(crate) fn has_another_root() -> bool {
    rustix::fs::stat("/run/systemd/system").is_ok_and(|found| found.st_uid != 0)
}

/// The service or scope to which a process belongs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unit {
    pub(crate) name: String,
    /// Its control group, relative to the root.
    pub(crate) group: PathBuf,
    /// The control group of the user's manager, if that runs the unit.
    pub(crate) user_manager: Option<PathBuf>,
}

impl Unit {
    /// Finds it in the text of `/proc/<pid>/cgroup`.
    pub(crate) fn of(groups: &str) -> Option<Self> {
        let mut paths = groups.lines().filter_map(|line| {
            let (hierarchy, path) = line.split_once(":/")?;
            (hierarchy == "0:" || hierarchy.ends_with(":name=systemd")).then_some(Path::new(path))
        });
        paths.find_map(|path| {
            let name = |group: &Path| Some(group.file_name()?.to_str()?.to_owned());
            let has =
                |group: &Path, test: fn(&str) -> bool| name(group).is_some_and(|it| test(&it));
            let is_unit = |it: &str| it.ends_with(".service") || it.ends_with(".scope");
            let group = path.ancestors().find(|group| has(group, is_unit))?;
            let manager = group.ancestors().find(|group| has(group, |it| it.starts_with("user@")));
            let user_manager = manager.map(Path::to_owned);
            Some(Self { name: name(group)?, group: group.to_owned(), user_manager })
        })
    }

    /// Whether stopping it ends all its processes; `None` if it is no service or systemd does not say.
    pub(crate) fn kills_all_processes(&self) -> Option<bool> {
        if !self.name.ends_with(".service") {
            return None;
        }
        let manager = if self.user_manager.is_some() { Manager::User } else { Manager::System };
        let mode =
            manager.systemctl(&["show", "--property=KillMode", "--value", &self.name]).ok()?;
        Some(matches!(mode.as_str(), "control-group" | "mixed"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_is_found_by_its_group() {
        let shop = Unit::of("0::/system.slice/shop.service\n").unwrap();
        assert_eq!((shop.name.as_str(), &shop.user_manager), ("shop.service", &None));
        let older = "4:memory:/x\n1:name=systemd:/system.slice/shop.service/payload\n0::/\n";
        assert_eq!(Unit::of(older), Some(shop));
        let shell = Unit::of("0::/user.slice/user-7.slice/user@7.service/app.slice/term.scope\n");
        let manager = shell.unwrap().user_manager.unwrap();
        assert_eq!(manager, Path::new("user.slice/user-7.slice/user@7.service"));
        assert_eq!(Unit::of("0::/init\n"), None);
    }
}
