//! Makes the C library of a task use the pod's `/etc/hosts` and `/etc/resolv.conf`.
//!
//! A process sees the machine's `nsswitch.conf`, which may send look-ups elsewhere first: to
//! systemd-resolved on Fedora, or to multicast DNS for all of `.local`. The cache nscd answers
//! before any of these. None of them knows the cluster's names.

use quorate_executor::{Mount, TaskConfig};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::{fs, io};

/// The file, and where some distributions keep it unless an administrator has written one.
const NSSWITCH: [&str; 2] = ["/etc/nsswitch.conf", "/usr/etc/nsswitch.conf"];
const NSCD_SOCKET: &str = "/var/run/nscd/socket";

/// The mounts that a task needs in addition to its own. Writes their file to the pod's directory.
pub(crate) fn mounts(spec: &TaskConfig) -> io::Result<Vec<Mount>> {
    let has = |path: &str| spec.mounts.iter().any(|mount| mount.task_path == Path::new(path));
    let covers =
        |path: &&str| spec.mounts.iter().any(|it| Path::new(path).starts_with(&it.task_path));
    let own_resolver = has("/etc/resolv.conf");
    if !own_resolver && !has("/etc/hosts") {
        return Ok(Vec::new());
    }
    let found = NSSWITCH.into_iter().find_map(|path| Some((path, fs::read(path).ok()?)));
    let (nsswitch, machine) = found.unwrap_or_default();
    let text = adapt(&String::from_utf8_lossy(&machine), own_resolver);
    // With a file in place of its socket, the C library does without nscd.
    let needed = [(nsswitch, text.is_some()), (NSCD_SOCKET, Path::new(NSCD_SOCKET).exists())];
    let paths = needed.into_iter().filter_map(|(path, needed)| needed.then_some(path));
    let file = spec.pod_dir.join(format!("nsswitch-{}.conf", spec.id.name));
    let mount =
        |path: &str| Mount { host_path: file.clone(), task_path: path.into(), read_only: true };
    let mounts: Vec<Mount> = paths.filter(|path| !covers(path)).map(mount).collect();
    if !mounts.is_empty() {
        fs::create_dir_all(&spec.pod_dir)?;
        fs::write(&file, text.unwrap_or_default())?;
        fs::set_permissions(&file, PermissionsExt::from_mode(0o644))?;
    }
    Ok(mounts)
}

/// The machine's file with other sources of host names; `None` if it does as it is. The hosts file
/// comes first. With `own_resolver`, only DNS follows; otherwise whatever the machine uses.
fn adapt(machine: &str, own_resolver: bool) -> Option<String> {
    fn sources(line: &str) -> Option<Vec<&str>> {
        let (database, sources) = line.split('#').next()?.split_once(':')?;
        (database.trim() == "hosts").then(|| sources.split_whitespace().collect())
    }
    // Without such a line, the C library uses the two files.
    let present = machine.lines().rev().find_map(sources)?;
    let wanted = if own_resolver { &["files", "dns"][..] } else { &["files"][..] };
    if present.starts_with(wanted) {
        return None;
    }
    let rest = if own_resolver { &[][..] } else { &present[..] };
    let others: Vec<&str> = machine.lines().filter(|line| sources(line).is_none()).collect();
    Some(format!("{}\nhosts: {}\n", others.join("\n"), [wanted, rest].concat().join(" ")))
}

#[cfg(test)]
mod tests {
    use super::adapt;

    #[test]
    fn the_pods_files_come_before_other_sources_of_host_names() {
        let fedora = "passwd: files sss\nhosts:  files myhostname resolve [!UNAVAIL=return] dns\n";
        assert_eq!(adapt(fedora, true).unwrap(), "passwd: files sss\nhosts: files dns\n");
        assert_eq!(adapt(fedora, false), None);
        let arch = "# hosts: files\nhosts: resolve [!UNAVAIL=return] files\n";
        let wanted = "# hosts: files\nhosts: files resolve [!UNAVAIL=return] files\n";
        assert_eq!(adapt(arch, false).unwrap(), wanted);
        for enough in ["hosts: files dns myhostname # usual\n", "passwd: files\n", ""] {
            assert_eq!(adapt(enough, true), None, "{enough}");
        }
    }
}
