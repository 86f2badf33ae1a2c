//! The OCI bundle of a container, and the calls of its runtime.
//!
//! The reaper builds the bundle on a tmpfs in a mount namespace of its own, and works in it. So the
//! container's variables reach no disk, and its mounts and the runtime's state end with the reaper.
//! The runtime detaches, which makes the container's first process a child of the reaper.

use super::mount_points::{clone, is_directory, place, tmpfs};
use super::pod_namespaces::shared_memory_of;
use super::sandbox::Sandbox;
use super::sys;
use crate::container::{Container, cgroup_path};
use crate::context::Context;
use crate::environment::DEFAULT_PATH;
use crate::exec_request::ExecRequest;
use crate::launch::Launch;
use crate::scm_rights;
use quorate_executor::{Console, Descriptor, Mount, memory};
use rustix::fs::{MemfdFlags, Mode, OFlags, memfd_create, mkdir, open, symlink};
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_change};
use rustix::process::{Pid, fchdir};
use serde_json::{Value, json};
use std::ffi::CString;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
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
}

impl Bundle {
    pub(super) fn of(launch: &Launch, shm: Option<&Sandbox>) -> Option<Self> {
        let mut task = launch.clone();
        let container = *task.container.take()?;
        let (dir, shm) = (container.dir.join("bundle"), shm.filter(|_| container.pod_ipc).cloned());
        Some(Self { container, task, dir, shm })
    }

    pub(super) fn descriptors(&self) -> impl Iterator<Item = RawFd> {
        self.shm.iter().flat_map(Sandbox::descriptors)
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
        let path = format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
        let mut args = vec!["exec", "--process", &path];
        args.extend(request.tty.then_some("--tty"));
        request.argv = self.command(&args);
        Ok(file)
    }

    /// Builds the bundle and makes it the working directory.
    pub(super) fn enter(&self) -> io::Result<Starting> {
        let shm =
            self.shm.as_ref().map(shared_memory_of).transpose().context("mounting /dev/shm")?;
        sys::unshare_mounts().context("creating a mount namespace")?;
        mount_change("/", MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC)?;
        let mut trees = Vec::from_iter(shm.map(|tree| (Path::new("/dev/shm"), tree, false)));
        for mount in &self.task.mounts {
            let tree = self.copy(mount).context(format!("mount {}", mount.host_path.display()))?;
            trees.push((mount.task_path.as_path(), tree, mount.read_only));
        }
        trees.sort_by_key(|(path, ..)| path.components().count());
        let own = tmpfs(0o700)?;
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
            let propagation =
                if self.task.downstream.contains(*path) { "rslave" } else { "rprivate" };
            let options = ["rbind", propagation, if *read_only { "ro" } else { "rw" }];
            mounts.push(json!({ "destination": path, "type": "bind", "source": source, "options": options }));
        }
        let group = self.task.groups.first().and_then(|group| cgroup_path(group.dir()));
        let group = group.ok_or_else(|| io::Error::other("it has no control group"))?;
        config["linux"]["cgroupsPath"] = json!(Path::new("/").join(group));
        config["root"]["path"] = json!(self.dir.join("rootfs"));
        create(Path::new("config.json"))?.write_all(config.to_string().as_bytes())?;
        let console = self.task.console.tty.then(|| UnixListener::bind("console")).transpose()?;
        Ok(Starting { console })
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
        Ok(tree)
    }

    fn mount_root(&self) -> io::Result<()> {
        // The options have to fit into one page, so each layer gets a short link.
        let links: Vec<_> = (0..self.container.layers.len()).map(|at| at.to_string()).collect();
        for (layer, link) in self.container.layers.iter().zip(&links) {
            symlink(layer, link.as_str())?;
        }
        // No writable layer is ever mounted twice. Without `volatile`, each exit would sync the whole disk.
        let options =
            format!("lowerdir={},upperdir=../upper,workdir=../work,volatile", links.join(":"));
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

fn create(path: &Path) -> io::Result<File> {
    Ok(open(path, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC, Mode::RUSR)?
        .into())
}

fn read(name: &str) -> io::Result<String> {
    io::read_to_string(Descriptor::open(name)?.reader()?)
}
