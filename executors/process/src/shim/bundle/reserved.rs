//! Keeps images and volumes from replacing what an OCI runtime relies on while it has all privileges:
//! the root, `/proc`, and the directories in which it creates devices.
//!
//! Links of the image are followed, since nothing can change them yet. Those in volumes are left to the runtime.

use super::Bundle;
use quorate_executor::Descriptor;
use rustix::io::Errno;
use std::io;
use std::path::{Component, Path, PathBuf};

/// Where the runtime mounts the kernel's file systems.
const OF_KERNEL: [&str; 3] = ["dev", "proc", "sys"];
const RESERVED: [&str; 3] = ["", "dev", "dev/pts"];
/// The files of `/proc` that runc lets programs such as LXCFS replace.
const REPLACEABLE: &str = "cpuinfo diskstats loadavg meminfo net/dev slabinfo stat swaps \
                           sys/crypto/fips_enabled sys/kernel/ns_last_pid uptime";
/// As in the kernel.
const MAX_LINKS: usize = 40;

impl Bundle {
    /// Checks the mounted root file system, and where the container's mounts would end up in it.
    pub(super) fn check_reserved_paths(&self) -> io::Result<()> {
        let root = Descriptor::open("rootfs")?;
        let root = root.proc_path();
        if let Some(name) = OF_KERNEL.iter().find(|it| root.join(it).is_symlink()) {
            return Err(io::Error::other(format!("the image's /{name} is a symbolic link")));
        }
        let of_task = self.task.mounts.iter().map(|it| (&it.task_path, Some(&it.host_path)));
        for (path, source) in of_task.chain(self.container.volumes.iter().map(|it| (it, None))) {
            let refused = |why: String| io::Error::other(format!("the volume at {path:?}: {why}"));
            let target = resolve(&root, path).map_err(|error| refused(error.to_string()))?;
            // The node's own `/dev` is as good as the runtime's.
            if is_reserved(&target) && source != Some(&Path::new("/").join(&target)) {
                return Err(refused(format!("it would replace /{}", target.display())));
            }
        }
        Ok(())
    }
}

fn is_reserved(path: &Path) -> bool {
    match path.strip_prefix("proc") {
        Ok(rest) => !REPLACEABLE.split(' ').any(|it| rest == Path::new(it)),
        Err(_) => RESERVED.iter().any(|it| path == Path::new(it)),
    }
}

/// Where a path leads, relative to the root. As for a runtime, what is missing counts as a directory.
fn resolve(root: &Path, path: &Path) -> io::Result<PathBuf> {
    // crun would take it for the end of the path.
    if path.as_os_str().as_encoded_bytes().contains(&0) {
        return Err(io::Error::other("the path contains a zero byte"));
    }
    let (mut walked, mut path) = (PathBuf::new(), path.to_owned());
    for _ in 0..MAX_LINKS {
        let mut rest = path.components();
        let link = loop {
            match rest.next() {
                None => return Ok(walked),
                Some(Component::RootDir) => walked.clear(),
                Some(Component::ParentDir) => _ = walked.pop(),
                Some(Component::Normal(name)) => {
                    let is_covered = OF_KERNEL.iter().any(|it| walked.starts_with(it));
                    match (!is_covered).then(|| root.join(&walked).join(name).read_link()) {
                        Some(Ok(link)) => break link,
                        Some(Err(it)) if it.kind() == io::ErrorKind::InvalidFilename => {
                            return Err(it);
                        }
                        _ => walked.push(name),
                    }
                }
                Some(_) => {}
            }
        };
        path = link.join(rest);
    }
    Err(Errno::LOOP.into())
}
