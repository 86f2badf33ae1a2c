//! The OCI bundle of a container, and the calls of its runtime.
//!
//! The reaper builds the bundle on a tmpfs in a mount namespace of its own, and works in it. So the
//! container's variables reach no disk, and its mounts and the runtime's state end with the reaper.
//! The runtime detaches, which makes the container's first process a child of the reaper.

use super::exec::Streams;
use super::mount_points::{clone, is_directory, place, tmpfs};
use super::pod_namespaces::shared_memory_of;
use super::pod_users::{self, PodUsers};
use super::sandbox::Sandbox;
use super::setup::Inherited;
use super::sys;
use crate::container::{Container, cgroup_path};
use crate::context::Context;
use crate::environment::DEFAULT_PATH;
use crate::exec_request::ExecRequest;
use crate::launch::Launch;
use crate::procfs::Process;
use crate::scm_rights;
use quorate_executor::{Console, Descriptor, Mount, memory};
use rustix::fs::{MemfdFlags, Mode, OFlags, memfd_create, mkdir, open, symlink};
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_change};
use rustix::process::{Pid, Signal, fchdir};
use serde_json::{Value, json};
use std::ffi::CString;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

/// The name of every container, since each has a state directory of its own.
const ID: &str = "task";

#[derive(Debug)]
pub(super) struct Bundle {
    container: Container,
    task: Launch,
    dir: PathBuf,
    shm: Option<Sandbox>,
    /// The PID namespace that it joins.
    pids: Option<Sandbox>,
    users: Option<PodUsers>,
}

impl Bundle {
    pub(super) fn of(
        launch: &Launch,
        inherited: &Inherited,
        pids: Option<Sandbox>,
    ) -> Option<Self> {
        let mut task = launch.clone();
        let container = *task.container.take()?;
        let shm = inherited.shm.clone().filter(|_| container.pod_ipc);
        let users = inherited.users.clone().filter(|_| container.pod_users);
        // The runtime mounts the bundle's parts as the pod's root, who cannot enter the node's directories.
        let dir =
            if users.is_some() { pod_users::LOCKS.into() } else { container.dir.join("bundle") };
        Some(Self { container, task, dir, shm, pids, users })
    }

    pub(super) fn descriptors(&self) -> impl Iterator<Item = RawFd> {
        let users = self.users.iter().flat_map(PodUsers::descriptors);
        self.shm.iter().chain(&self.pids).flat_map(Sandbox::descriptors).chain(users)
    }

    /// Kills what the first process of a joined PID namespace has adopted. Returns whether there was anything.
    pub(super) fn kill_orphans(&self) -> bool {
        let Some(group) = self.task.groups.first().filter(|_| self.pids.is_some()) else {
            return false;
        };
        let left: Vec<_> = group.processes().into_iter().filter_map(Process::read).collect();
        left.iter().for_each(|process| process.signal(Signal::KILL));
        !left.is_empty()
    }

    /// The runtime as a task. It is privileged, so nothing of the pod is in its arguments or variables.
    pub(super) fn runtime(&self) -> Launch {
        let mut args =
            vec!["--log", "log", "--log-format", "json", "run", "--detach", "--pid-file", "pid"];
        if self.task.console.tty {
            args.extend(["--console-socket", "console"]);
        }
        Launch {
            argv: self.command(&args),
            env: vec![("PATH".to_owned(), DEFAULT_PATH.to_owned())],
            cwd: self.dir.clone(),
            console: Console::default(),
            mounts: Vec::new(),
            groups: Vec::new(),
            ..self.task.clone()
        }
    }

    fn command(&self, args: &[&str]) -> Vec<String> {
        let [runtime, state] =
            [&self.container.runtime, &self.dir.join("state")].map(|it| it.display().to_string());
        let words = [&*runtime, "--root", &state].into_iter().chain(args.iter().copied());
        words.chain([ID]).map(str::to_owned).collect()
    }

    /// Turns a command into a call of the runtime, which needs the file until it has ended.
    pub(super) fn wrap(&self, request: &mut ExecRequest) -> io::Result<File> {
        let mut process = self.container.config["process"].clone();
        (process["args"], process["terminal"]) = (json!(request.argv), json!(request.tty));
        if let Some(env) = process["env"].as_array_mut().filter(|_| request.tty)
            && !env.iter().filter_map(Value::as_str).any(|it| it.starts_with("TERM="))
        {
            env.push(json!("TERM=xterm"));
        }
        let mut file = File::from(memfd_create("process", MemfdFlags::CLOEXEC)?);
        file.write_all(process.to_string().as_bytes())?;
        let path = path_of(&file);
        let mut args = vec!["exec", "--process", &path];
        args.extend(request.tty.then_some("--tty"));
        request.argv = self.command(&args);
        Ok(file)
    }

    /// Builds the bundle and makes it the working directory.
    pub(super) fn enter(&self, streams: &Streams) -> io::Result<Starting> {
        let trees = self.unshare_mounts()?;
        let own = tmpfs(0o711)?;
        place(&own, Descriptor::open(&self.dir)?)?;
        fchdir(&own)?;
        self.mount_root().context("mounting its layers with overlayfs")?;
        let mut config = self.container.config.clone();
        let mounts = config["mounts"].as_array_mut().ok_or(io::ErrorKind::InvalidInput)?;
        for (at, (path, tree, read_only)) in trees.iter().enumerate() {
            let source = self.dir.join(format!("mount-{at}"));
            match is_directory(tree) {
                true => mkdir(&source, Mode::RWXU)?,
                false => drop(create(&source)?),
            }
            place(tree, Descriptor::open(&source)?)?;
            let options = ["rbind", self.propagation(path), if *read_only { "ro" } else { "rw" }];
            mounts.push(json!({ "destination": path, "type": "bind", "source": source, "options": options }));
        }
        if let Some(users) = &self.users {
            self.mount_for_pod_users(mounts)?;
            join(&mut config, "user", &users.namespace);
            config["linux"]["uidMappings"] = users.mappings();
            config["linux"]["gidMappings"] = users.mappings();
            for stream in [streams.stdin.as_fd(), streams.stdout.as_fd(), streams.stderr.as_fd()] {
                users.give_stream(stream)?;
            }
        }
        if let Some(pids) = &self.pids {
            join(&mut config, "pid", pids);
        }
        let group = self.task.groups.first().and_then(|group| cgroup_path(group.dir()));
        let group = group.ok_or_else(|| io::Error::other("it has no control group"))?;
        config["linux"]["cgroupsPath"] = json!(Path::new("/").join(group));
        config["root"]["path"] = json!(self.dir.join("rootfs"));
        create(Path::new("config.json"))?.write_all(config.to_string().as_bytes())?;
        let console = self.task.console.tty.then(|| UnixListener::bind("console")).transpose()?;
        Ok(Starting { console })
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
        if memory::roots().iter().any(|root| mount.host_path.starts_with(root)) {
            sys::allow_execution(&tree)?;
        }
        if let Some(users) = &self.users {
            users.map(&tree)?;
        }
        Ok(tree)
    }

    fn mount_root(&self) -> io::Result<()> {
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
        let options =
            format!("lowerdir={},upperdir=own/upper,workdir=own/work,volatile", links.join(":"));
        mkdir("rootfs", Mode::RWXU)?;
        Ok(mount(
            "overlay",
            "rootfs",
            "overlay",
            MountFlags::NODEV,
            CString::new(options)?.as_c_str(),
        )?)
    }
}

/// A container whose runtime has not detached yet.
#[derive(Debug)]
pub(super) struct Starting {
    console: Option<UnixListener>,
}

impl Starting {
    /// Once the runtime has exited: the container's first process and its terminal.
    pub(super) fn finish(self, has_succeeded: bool) -> io::Result<(Pid, Option<OwnedFd>)> {
        if !has_succeeded {
            let log = read("log").unwrap_or_default();
            let last: Value = log.lines().last().and_then(|it| it.parse().ok()).unwrap_or_default();
            let said =
                last["msg"].as_str().unwrap_or("the runtime has failed; see the container's log");
            return Err(io::Error::other(format!("{said:.2000}")));
        }
        let pid = read("pid")?.trim().parse().ok().and_then(Pid::from_raw);
        let pid = pid.ok_or_else(|| io::Error::other("the runtime has named no process"))?;
        let Some(console) = self.console else { return Ok((pid, None)) };
        console.set_nonblocking(true)?;
        let (stream, _) = console.accept().context("receiving its terminal")?;
        stream.set_nonblocking(true)?;
        Ok((pid, scm_rights::receive(&stream, &mut [0; 256])?.1.pop()))
    }
}

/// Makes a namespace of the configuration an existing one.
fn join(config: &mut Value, kind: &str, namespace: &Sandbox) {
    let all = config["linux"]["namespaces"].as_array_mut().into_iter().flatten();
    all.filter(|it| it["type"] == kind)
        .for_each(|it| it["path"] = json!(path_of(namespace.first())));
}

/// Where the runtime finds a descriptor of the reaper.
fn path_of(file: impl AsFd) -> String {
    format!("/proc/{}/fd/{}", std::process::id(), file.as_fd().as_raw_fd())
}

fn create(path: &Path) -> io::Result<File> {
    Ok(open(path, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC, Mode::RUSR)?
        .into())
}

fn read(name: &str) -> io::Result<String> {
    io::read_to_string(Descriptor::open(name)?.reader()?)
}
