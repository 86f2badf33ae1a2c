//! Files that the agent creates for each container and mounts at the usual paths: the termination
//! log, the pod's `/etc/hosts` and `/etc/resolv.conf`, and the credentials for the API. Each
//! container has its own termination log, and each pod its own hosts file.

mod hosts;
mod resolv_conf;

use crate::dns::ResolvConf;
use crate::volumes::{API_ACCESS, api_access, create_file, find_file, own_dir, read_start};
use hosts::hosts;
use quorate_executor::{TaskConfig, TaskId, TaskMount, remove_tree};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, Pod};
use quorate_seams::OsDisk;
use resolv_conf::of_pod;
use rustix::fs::{Mode, OFlags, fchmod};
use std::fs;
use std::io::{self, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// The default `terminationMessagePath`.
const TERMINATION_LOG: &str = "/dev/termination-log";
const HOSTS: &str = "/etc/hosts";
const RESOLV_CONF: &str = "/etc/resolv.conf";

/// The mounts of a container's own files, and the path of its termination log in the container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ManagedFiles {
    pub(super) mounts: Vec<TaskMount>,
    pub(super) termination_log: Option<PathBuf>,
}

/// A run of a container for which files are created.
#[derive(Debug)]
pub(super) struct Run<'a> {
    pub(super) pod_dir: &'a Path,
    pub(super) task: &'a TaskId,
    pub(super) pod: &'a Pod,
    pub(super) container: &'a Container,
    /// The pod's address and host name, if it has a host name of its own.
    pub(super) host: Option<(IpAddr, &'a str)>,
    /// The DNS server that resolves the cluster's Services.
    pub(super) nameserver: Option<IpAddr>,
    /// Whether the pod has its own network.
    pub(super) has_own_network: bool,
}

/// The file on the node that serves as the termination log of a run.
pub(super) fn termination_log(pod_dir: &Path, task: &TaskId) -> PathBuf {
    pod_dir.join("termination").join(format!("{}-{}", task.name, task.attempt))
}

impl Run<'_> {
    /// Creates the files, except where the container has its own mounts. Requires that the pod's
    /// volumes exist. Blocks.
    pub(super) fn managed_files(&self) -> io::Result<ManagedFiles> {
        let mut own = ManagedFiles::default();
        if let Some(log) = self.termination_log_path() {
            let file = termination_log(self.pod_dir, self.task);
            // An earlier attempt of this start may have created the file. Any user of the container
            // may write to it.
            if find_file(&file).is_err() {
                write(&file, "", 0o666)?;
            }
            own.mounts.push(TaskMount::new(file, &log));
            own.termination_log = Some(log);
        }
        let [hosts, settings] = self.names();
        if let Some(text) = hosts {
            own.mounts.extend(self.file(TaskConfig::HOSTS, HOSTS, &text)?);
        }
        if let Some(text) = settings {
            own.mounts.extend(self.file(TaskConfig::RESOLV_CONF, RESOLV_CONF, &text)?);
        }
        if let Some(directory) =
            api_access(self.pod_dir, self.pod).filter(|_| !self.has(API_ACCESS))
        {
            // The mount point has to exist on the machine, whose file system processes see.
            // Otherwise all of /run would have to be mounted anew, and files that appear there
            // later would be missing.
            let _ = OsDisk::create_public_dir(Path::new(API_ACCESS)); // The agent's own path.
            own.mounts.push(TaskMount::new(directory, API_ACCESS).with_read_only(true));
        }
        Ok(own)
    }

    /// Creates the files with which an executor resolves names on behalf of the pod's containers,
    /// which do not see them. Blocks.
    pub(super) fn name_files(&self) -> io::Result<()> {
        let [hosts, settings] = self.names();
        for (name, text) in [(TaskConfig::HOSTS, hosts), (TaskConfig::RESOLV_CONF, settings)] {
            let file = self.pod_dir.join(name);
            match text {
                Some(text) => keep(&file, &text)?,
                // The machine's file applies from now on, for example because the node no longer
                // has a DNS server.
                None => remove_tree(&file)?,
            }
        }
        Ok(())
    }

    /// The contents of the pod's `/etc/hosts` and `/etc/resolv.conf`; `None` where the machine's
    /// own file is sufficient.
    fn names(&self) -> [Option<String>; 2] {
        // Comments may be in any encoding.
        let machine = |path: &str| {
            let text = fs::read(path).unwrap_or_default(); // The agent's own path.
            String::from_utf8_lossy(&text).into_owned()
        };
        let hosts = hosts(self.pod, self.host, || machine(HOSTS));
        let settings = || ResolvConf::parse(&machine(RESOLV_CONF));
        let settings = of_pod(self.pod, self.nameserver, self.has_own_network, settings);
        [hosts, settings.map(|settings| settings.to_string())]
    }

    fn termination_log_path(&self) -> Option<PathBuf> {
        let named = self.container.termination_message_path.as_deref();
        let path = named.filter(|path| !path.is_empty()).unwrap_or(TERMINATION_LOG);
        (path.starts_with('/') && !self.has(path)).then(|| path.into())
    }

    /// Whether the container has a mount of its own at this path.
    fn has(&self, path: &str) -> bool {
        let mut mounts = self.container.volume_mounts.iter().flatten();
        mounts.any(|mount| Path::new(&mount.mount_path) == Path::new(path))
    }

    /// A file that all containers of the pod see at a path, unless this container has its own mount
    /// there.
    fn file(&self, name: &str, path: &str, text: &str) -> io::Result<Option<TaskMount>> {
        if self.has(path) {
            return Ok(None);
        }
        let file = self.pod_dir.join(name);
        keep(&file, text)?;
        Ok(Some(TaskMount::new(file, path)))
    }
}

/// Writes a file unless it has this content already, because others may be reading it. Containers
/// may have made it as large as they like.
fn keep(file: &Path, text: &str) -> io::Result<()> {
    let found = find_file(file).and_then(|file| read_start(&file, text.len() as u64 + 1));
    if found.is_ok_and(|found| found == text.as_bytes()) {
        return Ok(());
    }
    write(file, text, 0o644)
}

/// Writes in place, because the file may be mounted.
fn write(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let (dir, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
    let mut file = create_file(&own_dir(dir)?, name, OFlags::TRUNC | OFlags::NONBLOCK, mode)?;
    file.write_all(text.as_bytes())?;
    Ok(fchmod(&file, Mode::from_raw_mode(mode))?)
}

#[cfg(test)]
mod tests;
