//! Settings of a process executor.

mod probe;
mod self_exec;

use crate::protocol::launch::is_executable;
use crate::shim::MARKER;
use quorate_images::Blobs;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

/// The only variables that a shim inherits: it may need them to find its libraries, and the directories of secrets.
const SHIM_VARIABLES: [&str; 2] = ["LD_LIBRARY_PATH", "QUORATE_MEMORY_DIR"];

/// Settings of a [`crate::ProcessExecutor`].
///
/// ```
/// let mut options = quorate_process::ProcessOptions::new("/run/my-app/node-1");
/// // The image `web:1` is the program /opt/my-app/images/web/1.
/// options.images = Some("/opt/my-app/images".into());
/// ```
#[derive(Clone, Debug)]
pub struct ProcessOptions {
    /// Runtime directory of this node, with one subdirectory per pod for its socket, lock and
    /// records. It is created with mode 0700 and must belong to the agent's user. The path may be
    /// long: sockets are accessed through `/proc/self/fd`, so the kernel's limit of 108 bytes does
    /// not apply.
    pub dir: PathBuf,
    /// Directory with local programs: the image `name:tag` is the executable file
    /// `<images>/<name>/<tag>`. With `None`, only images with a scheme (`file:///abs/path`) and
    /// absolute commands work.
    pub images: Option<PathBuf>,
    /// Source of images named `blob://sha256:…`. With `None`, these images are rejected.
    pub blobs: Option<Arc<dyn Blobs>>,
    /// A PEM file with the certificate authorities for registries, instead of those that the
    /// machine trusts.
    pub authorities: Option<PathBuf>,
    /// Control group that contains the groups of tasks, in each hierarchy that is needed; `quorate`
    /// by default. With cgroup v2, the default lies in what is delegated to this process: a scope of
    /// systemd, its unit or its container. Any other path is relative to the root. If the group cannot
    /// be created, limits are not enforced, and [`Capabilities`] say so.
    ///
    /// [`Capabilities`]: quorate_executor::Capabilities
    pub cgroup: PathBuf,
    /// The program that becomes the shim.
    pub shim: ShimCommand,
    /// Timeout of a call to a shim, after which the shim counts as unreachable; 10 s by default.
    pub call_timeout: Duration,
}

impl ProcessOptions {
    /// Settings with this runtime directory, without local programs, and with the shim of
    /// [`ShimCommand::beside`].
    #[must_use]
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self {
            dir: dir.into(),
            images: None,
            blobs: None,
            authorities: None,
            cgroup: PathBuf::from(crate::cgroup::PARENT),
            shim: ShimCommand::beside(),
            call_timeout: Duration::from_secs(10),
        }
    }

    /// Makes relative paths absolute, because a shim has a different working directory than the
    /// agent.
    pub(crate) fn absolute(mut self) -> io::Result<Self> {
        if let Some(images) = &mut self.images {
            *images = std::path::absolute(&*images)?;
        }
        if let ShimCommand::Program(program) = &mut self.shim {
            *program = std::path::absolute(&*program)?;
        }
        Ok(self)
    }
}

/// The program that becomes the shim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShimCommand {
    /// The running program, which becomes a shim before its `main` would begin.
    SelfExec,
    /// Another program such as `quorate-shim`, for a shared library, which has no program of its own.
    Program(PathBuf),
}

impl ShimCommand {
    /// The program `quorate-shim` if it exists in the directory of the running program, otherwise
    /// the running program. A small program starts in a fraction of the time of a large one.
    #[must_use]
    pub fn beside() -> Self {
        let beside = std::env::current_exe().map(|running| running.with_file_name("quorate-shim"));
        beside.ok().filter(|path| is_executable(path)).map_or(Self::SelfExec, Self::Program)
    }

    /// The path to execute.
    pub(crate) fn program(&self) -> PathBuf {
        match self {
            Self::SelfExec => PathBuf::from(self_exec::PROGRAM),
            Self::Program(path) => path.clone(),
        }
    }
}

/// The command that makes a program a shim, except for the argument that says for what.
pub(crate) fn shim_command(program: &Path) -> Command {
    let inherited =
        SHIM_VARIABLES.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
    let mut command = Command::new(program);
    command.arg0(MARKER).arg(MARKER).env_clear().envs(inherited);
    command
}
