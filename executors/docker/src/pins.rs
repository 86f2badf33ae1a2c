//! Mounts whose host paths a pod could replace while a container starts.
//!
//! An engine takes only paths. As a kubelet does, the executor therefore mounts the descriptor that
//! it has found at a path that no pod can change, and gives the engine that path. These mounts last
//! from the creation of a container to its start, after which it has its own.
//!
//! They lie in a small tmpfs for each container. An engine that does not see the executor's mounts
//! then finds no path at all, rather than an empty directory that it would take for the volume.

use crate::engine::ContainerConfig;
use crate::names;
use quorate_executor::{Error, TaskConfig, TaskId, TaskMount};
use quorate_seams::spawn_blocking;
use rustix::fs::{CWD, FileType, Mode, mkdirat, mknodat};
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_bind_recursive, mount_change,
    unmount,
};
use std::io;
use std::path::{Path, PathBuf};

/// The pinned mounts of one node's containers.
#[derive(Clone, Debug)]
pub(crate) struct Pins {
    dir: PathBuf,
    /// Whether the machine's services see what this process mounts.
    is_seen: bool,
}

impl Pins {
    pub(crate) fn new(executor_dir: &Path) -> Self {
        // Each namespace has its own ids of mounts, which anybody may read.
        let first_mount = |process: &str| {
            let path = format!("/proc/{process}/mountinfo");
            let table = std::fs::read(path).ok()?; // The agent's own path.
            table.split(|byte| *byte == b' ').next().map(<[u8]>::to_vec)
        };
        let is_seen = first_mount("1").is_some_and(|id| Some(id) == first_mount("self"));
        Self { dir: executor_dir.join("mounts"), is_seen }
    }

    /// Gives the task's exact mounts sources that no pod can change.
    pub(crate) async fn pin(
        &self,
        spec: &TaskConfig,
        container: &mut ContainerConfig,
    ) -> Result<(), Error> {
        let sources: Vec<_> = spec.mounts.iter().filter(|mount| mount.exact).cloned().collect();
        if sources.is_empty() {
            return Ok(());
        }
        let binds = container.binds.iter_mut().zip(&spec.mounts);
        let binds: Vec<_> = binds.filter_map(|(bind, mount)| mount.exact.then_some(bind)).collect();
        let (dir, is_seen) = (self.dir.join(names::container(&spec.id)), self.is_seen);
        let pinned = spawn_blocking(move || pin_all(&dir, &sources, is_seen)).await;
        let pinned = pinned.unwrap_or_else(|| Err(io::Error::other("mounting them panicked")));
        match pinned.map_err(|error| spec.invalid("mounts", error.to_string()))? {
            Some(paths) => binds.into_iter().zip(paths).for_each(|(bind, path)| bind.source = path),
            None => {
                if let Some(mount) = spec.mounts.iter().find(|mount| mount.contested) {
                    let reason = format!(
                        "another container of the pod could replace the subPath of {}, and this \
                         node cannot make mounts for its engine: run it as root in the machine's \
                         mount namespace, or make the other container's mount readOnly",
                        mount.task_path.display()
                    );
                    return Err(spec.invalid("mounts", reason));
                }
            }
        }
        Ok(())
    }

    /// Removes the pinned mounts of a task.
    pub(crate) async fn release(&self, task: &TaskId) {
        let name = names::container(task);
        self.release_if(move |other| other == name).await;
    }

    /// Removes the pinned mounts of the containers with these names. What stays is removed with its
    /// pod.
    pub(crate) async fn release_if(&self, is_meant: impl Fn(&str) -> bool + Send + 'static) {
        let dir = self.dir.clone();
        let release_all = move || {
            let entries = std::fs::read_dir(dir).into_iter().flatten(); // The agent's own path.
            for entry in entries.flatten().filter(|it| is_meant(&it.file_name().to_string_lossy()))
            {
                if let Err(error) = release(&entry.path()) {
                    tracing::warn!(path = %entry.path().display(), %error, "cannot unmount");
                }
            }
        };
        spawn_blocking(release_all).await;
    }
}

/// The paths at which these sources are mounted in `dir`; `None` if they could only be checked.
fn pin_all(dir: &Path, sources: &[TaskMount], is_seen: bool) -> io::Result<Option<Vec<PathBuf>>> {
    release(dir)?;
    let can_mount = is_seen && cover(dir)?;
    let pin = |(at, source): (usize, &TaskMount)| {
        let (found, path) = (source.open()?, dir.join(at.to_string()));
        if can_mount {
            match found.metadata()?.is_dir() {
                true => mkdirat(CWD, &path, Mode::RWXU)?,
                false => mknodat(CWD, &path, FileType::RegularFile, Mode::RUSR, 0)?,
            }
            mount_bind_recursive(found.proc_path(), &path)?;
        }
        Ok(path)
    };
    let paths: io::Result<Vec<PathBuf>> = sources.iter().enumerate().map(pin).collect();
    if paths.is_err() || !can_mount {
        release(dir)?;
    }
    Ok(Some(paths?).filter(|_| can_mount))
}

/// Mounts a tmpfs at a directory. Returns whether this process may do that.
fn cover(dir: &Path) -> io::Result<bool> {
    std::fs::create_dir_all(dir)?; // The agent's own path.
    match mount("quorate", dir, "tmpfs", MountFlags::empty(), c"size=4k,mode=755") {
        Err(Errno::PERM | Errno::ACCESS) => Ok(false),
        mounted => Ok(mounted.map(|()| true)?),
    }
}

fn release(dir: &Path) -> io::Result<()> {
    // Shared mounts would take the node's own below the sources with them.
    match mount_change(dir, MountPropagationFlags::PRIVATE | MountPropagationFlags::REC) {
        Ok(()) => unmount(dir, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW)?,
        // Nothing is mounted there, or ever could be.
        Err(Errno::INVAL | Errno::NOENT | Errno::PERM | Errno::ACCESS) => {}
        Err(errno) => return Err(errno.into()),
    }
    match rustix::fs::rmdir(dir) {
        Err(Errno::NOENT) => Ok(()),
        removed => Ok(removed?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::support::Node;
    use quorate_executor::Executor;
    use quorate_test_support::{Need, require};
    use std::fs;
    use std::os::unix::fs::symlink;

    /// Gives the task a directory of a volume at `/data`, and returns it.
    fn with_sub_path(node: &mut Node) -> PathBuf {
        let sub = node.dir.path().canonicalize().unwrap().join("volume/sub");
        fs::create_dir_all(&sub).unwrap();
        fs::write(sub.join("file"), "own").unwrap();
        node.spec.mounts = vec![TaskMount::new(&sub, "/data")];
        node.spec.mounts[0].exact = true;
        sub
    }

    fn replace_by_a_link(sub: &Path) {
        fs::rename(sub, sub.with_file_name("moved")).unwrap();
        symlink("..", sub).unwrap();
    }

    #[tokio::test]
    async fn a_sub_path_that_has_become_a_link_is_refused() {
        let mut node = Node::new().await;
        let sub = with_sub_path(&mut node);
        replace_by_a_link(&sub);
        let error = node.executor.create_task(&node.spec).await.unwrap_err();
        assert!(error.to_string().contains("symbolic link"), "{error}");
        assert_eq!(node.engine.count("create"), 0);
    }

    #[tokio::test]
    async fn the_engine_mounts_what_was_checked_whatever_the_pod_does_meanwhile() {
        let mut node = Node::new().await;
        let sub = with_sub_path(&mut node);
        for _ in 0..2 {
            node.executor.create_task(&node.spec).await.unwrap();
        }
        let source = node.engine.world().configs[&node.name].binds[0].source.clone();
        let need = Need::Privilege("CAP_SYS_ADMIN in the machine's mount namespace");
        let Some(()) = require(need, source != sub) else { return };
        replace_by_a_link(&sub);
        node.restart().await;
        node.executor.adopt().await.unwrap();
        let seen = fs::read_to_string(source.join("file"));
        node.executor.start(&node.spec.id).await.unwrap();
        assert_eq!(seen.unwrap(), "own");
        assert!(!source.parent().unwrap().exists() && sub.with_file_name("moved/file").exists());
    }

    #[tokio::test]
    async fn without_mounts_only_a_contested_sub_path_is_refused() {
        let mut node = Node::new().await;
        let sub = with_sub_path(&mut node);
        let pins = Pins { is_seen: false, ..Pins::new(node.dir.path()) };
        let options = &node.executor.shared.options;
        let mut container = crate::container_config::of(&node.spec, options).unwrap();
        pins.pin(&node.spec, &mut container).await.unwrap();
        assert_eq!(container.binds[0].source, sub);
        node.spec.mounts[0].contested = true;
        let error = pins.pin(&node.spec, &mut container).await.unwrap_err();
        assert!(error.to_string().contains("could replace the subPath of /data"), "{error}");
    }
}
