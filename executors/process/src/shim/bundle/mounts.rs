//! The mounts of a bundle: its own directory, the root file system and the volumes.

use super::{Bundle, create, path_of};
use crate::os::context::Context;
use crate::shim::mount_points::{clone, is_directory, place, tmpfs};
use crate::shim::pod_namespaces::shared_memory_of;
use crate::shim::sys;
use quorate_executor::{Descriptor, Mount, in_user_namespace, memory};
use rustix::fs::{AtFlags, Mode, OFlags, ResolveFlags, chmodat, mkdir, mkdirat, openat2, symlink};
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_change, mount_remount, unmount,
};
use rustix::process::fchdir;
use serde_json::{Value, json};
use std::ffi::CString;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

/// Where a machine with cgroups of version 1 also mounts version 2.
const HYBRID_CGROUPS: &str = "/sys/fs/cgroup/unified";

impl Bundle {
    /// Mounts the bundle's directory, enters it and fills it. Completes the `mounts` of the configuration.
    pub(super) fn mount(&self, mounts: &mut Vec<Value>) -> io::Result<()> {
        let trees = self.unshare_mounts()?;
        let own = tmpfs(0o711)?;
        place(&own, Descriptor::open(&self.dir)?)?;
        fchdir(&own)?;
        mkdir("rootfs", Mode::RWXU)?;
        match Descriptor::open(self.container.dir.join("rootfs")) {
            Ok(copy) => mount_copy(&copy).context("mounting the copy of its image")?,
            Err(_) => self.mount_layers().context("mounting its layers with overlayfs")?,
        }
        self.check_reserved_paths()?;
        let mut of_image = Vec::new();
        for path in &self.container.volumes {
            let dir = self
                .create_in_root(path)
                .context(format!("the image's volume {}", path.display()))?;
            if self.container.config["root"]["readonly"] == true {
                of_image.push((path.as_path(), clone(dir, "", false)?, false));
            }
        }
        for (at, (path, tree, read_only)) in of_image.iter().chain(&trees).enumerate() {
            let source = self.dir.join(format!("mount-{at}"));
            match is_directory(tree) {
                true => mkdir(&source, Mode::RWXU)?,
                false => drop(create(&source)?),
            }
            place(tree, Descriptor::open(&source)?)?;
            let options = ["rbind", self.propagation(path), if *read_only { "ro" } else { "rw" }];
            mounts.push(json!({ "destination": path, "type": "bind", "source": source, "options": options }));
        }
        if self.users.is_some() {
            self.mount_for_pod_users(mounts)?;
        }
        if !self.task.groups.iter().any(|group| group.dir().starts_with(HYBRID_CGROUPS)) {
            // crun refuses a machine on which it sees controllers in both versions. Most have no such mount.
            let _ = unmount(HYBRID_CGROUPS, UnmountFlags::DETACH);
        }
        Ok(())
    }

    /// Enters a mount namespace that does not propagate to the node's. Returns the container's mounts, outer ones first:
    /// their paths, detached copies, and whether they are read-only.
    fn unshare_mounts(&self) -> io::Result<Vec<(&Path, OwnedFd, bool)>> {
        let shm =
            self.shm.as_ref().map(shared_memory_of).transpose().context("mounting /dev/shm")?;
        let mut trees = Vec::from_iter(shm.map(|tree| (Path::new("/dev/shm"), tree, false)));
        let mut copy = |bidirectional: bool| {
            let is_meant =
                |it: &&Mount| self.container.bidirectional.contains(&it.task_path) == bidirectional;
            for mount in self.task.mounts.iter().filter(is_meant) {
                let tree =
                    self.copy(mount).context(format!("mount {}", mount.host_path.display()))?;
                trees.push((mount.task_path.as_path(), tree, mount.read_only));
            }
            io::Result::Ok(())
        };
        sys::unshare_mounts().context("creating a mount namespace")?;
        // What is copied now stays a peer of the node's mount.
        copy(true)?;
        mount_change("/", MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC)?;
        copy(false)?;
        trees.sort_by_key(|(path, ..)| path.components().count());
        Ok(trees)
    }

    /// Finds or creates a directory of the root file system, within which its links stay.
    fn create_in_root(&self, path: &Path) -> io::Result<OwnedFd> {
        let root = Descriptor::open("rootfs")?;
        let open = |path: &Path| {
            let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
            let attempt = || openat2(&root, path, flags, Mode::empty(), ResolveFlags::IN_ROOT);
            // With `..` in a link, any rename on the machine makes the kernel give up.
            (0..100)
                .map(|_| attempt())
                .find(|it| !matches!(it, Err(Errno::AGAIN)))
                .unwrap_or(Err(Errno::AGAIN))
        };
        let mut walked = PathBuf::from("/");
        for name in path.iter().skip(1) {
            let (parent, mode) = (open(&walked)?, Mode::from_raw_mode(0o755));
            walked.push(name);
            match mkdirat(&parent, name, mode) {
                Err(Errno::EXIST) => continue,
                made => made?,
            }
            chmodat(&parent, name, mode, AtFlags::empty())?;
            if let Some(users) = &self.users {
                users.give_dir(&Path::new(&path_of(&parent)).join(name))?;
            }
        }
        Ok(open(&walked)?)
    }

    fn propagation(&self, path: &Path) -> &'static str {
        match (self.container.bidirectional.contains(path), self.task.downstream.contains(path)) {
            (true, _) => "rshared",
            (false, true) => "rslave",
            (false, false) => "rprivate",
        }
    }

    /// The pod's users do not own its network and IPC namespaces, so the runtime can only bind their file systems.
    fn mount_for_pod_users(&self, mounts: &mut [Value]) -> io::Result<()> {
        for (kind, access, flags) in
            [("sysfs", "ro", MountFlags::RDONLY), ("mqueue", "rw", MountFlags::empty())]
        {
            let Some(entry) = mounts.iter_mut().find(|it| it["type"] == kind) else { continue };
            mkdir(kind, Mode::RWXU)?;
            let flags = flags | MountFlags::NOSUID | MountFlags::NOEXEC | MountFlags::NODEV;
            mount(kind, kind, kind, flags, c"").context(format!("mounting {kind}"))?;
            (entry["type"], entry["source"]) = (json!("bind"), json!(self.dir.join(kind)));
            entry["options"] = json!(["bind", access, "nosuid", "noexec", "nodev"]);
        }
        Ok(())
    }

    fn copy(&self, mount: &Mount) -> io::Result<OwnedFd> {
        let source = match self.task.exact.contains(&mount.task_path) {
            true => Descriptor::open_exact(&mount.host_path)?,
            false => Descriptor::open(&mount.host_path)?,
        };
        let tree = clone(source, "", mount.read_only)?;
        if memory::contains(&mount.host_path) {
            sys::allow_execution(&tree)?;
        }
        if let Some(users) = &self.users {
            users.map(&tree)?;
        }
        Ok(tree)
    }

    fn mount_layers(&self) -> io::Result<()> {
        // The options have to fit into one page, so each layer gets a short link.
        let links: Vec<_> = (0..self.container.layers.len()).map(|at| at.to_string()).collect();
        for (layer, link) in self.container.layers.iter().zip(&links) {
            if let Some(users) = &self.users {
                let tree = clone(Descriptor::open(layer)?, "", true)?;
                users.map(&tree)?;
                mkdir(link.as_str(), Mode::RWXU)?;
                place(&tree, Descriptor::open(link)?)?;
            } else {
                symlink(layer, link.as_str())?;
            }
        }
        symlink(&self.container.dir, "own")?;
        if let Some(users) = &self.users {
            users.give_dir(Path::new("own/upper"))?;
        }
        // No writable layer is ever mounted twice. Without `volatile`, each exit would sync the whole disk.
        let mut options =
            format!("lowerdir={},upperdir=own/upper,workdir=own/work,volatile", links.join(":"));
        if let Some(label) = self.container.config["linux"]["mountLabel"].as_str() {
            options.push_str(&format!(",context=\"{label}\""));
        }
        options.extend(in_user_namespace().then_some(",userxattr"));
        Ok(mount(
            "overlay",
            "rootfs",
            "overlay",
            MountFlags::NODEV,
            CString::new(options)?.as_c_str(),
        )?)
    }
}

fn mount_copy(copy: &Descriptor) -> io::Result<()> {
    place(&clone(copy, "", false)?, Descriptor::open("rootfs")?)?;
    // In a user namespace the flags may be locked, and no image has devices.
    if !in_user_namespace() {
        mount_remount("rootfs", MountFlags::BIND | MountFlags::NODEV, c"")?;
    }
    Ok(())
}
