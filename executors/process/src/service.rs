//! Checks whether systemd would stop an agent's pods together with the agent.
//!
//! A service consists of the processes in its control group, which include the shims of pods.
//! Stopping the service ends them all unless its unit contains `KillMode=process`.

use std::process::Command;

/// The unit that has to be changed so that pods outlive the agent; `None` if none has to be.
pub(crate) fn taking_pods_along() -> Option<String> {
    let groups = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    let unit = unit(&groups)?;
    let question = ["show", "--property=KillMode", "--value", unit];
    let answer = Command::new("systemctl").args(question).output().ok()?;
    let mode = String::from_utf8_lossy(&answer.stdout).trim().to_owned();
    matches!(mode.as_str(), "control-group" | "mixed").then(|| unit.to_owned())
}

/// The service to which a process belongs, according to its control groups.
fn unit(groups: &str) -> Option<&str> {
    let systemd = groups.lines().filter_map(|line| {
        let (head, path) = line.rsplit_once(':')?;
        (head == "0:" || head.ends_with(":name=systemd")).then_some(path)
    });
    let mut names = systemd.flat_map(|path| path.rsplit('/'));
    names.find(|name| name.ends_with(".service") && !name.starts_with("user@"))
}

#[cfg(test)]
mod tests {
    use super::unit;

    #[test]
    fn a_service_is_found_by_its_group() {
        assert_eq!(unit("0::/system.slice/shop.service\n"), Some("shop.service"));
        let older = "4:memory:/x\n1:name=systemd:/system.slice/shop.service/payload\n0::/\n";
        assert_eq!(unit(older), Some("shop.service"));
        assert_eq!(unit("0::/user.slice/user-0.slice/session-1.scope\n"), None);
        let shell = "0::/user.slice/user-0.slice/user@0.service/app.slice/term.scope\n";
        assert_eq!(unit(shell), None);
    }
}
