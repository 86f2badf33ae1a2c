//! Finds or creates the namespaces of a rootless node.
//!
//! Only the program and the shims of its pods hold them, so they last exactly as long as something needs them.

use quorate_types::{ContextError, ErrorContext};
use rustix::process::Pid;
use rustix::thread::move_into_link_name_space;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// The first gives the right to enter the others.
const KINDS: [&str; 5] = ["user", "mnt", "net", "ipc", "uts"];
/// The command line of a shim, up to the directory of its pod.
const SHIM: &[u8] = b"quorate-shim\0quorate-shim\0";

pub(super) struct Namespaces {
    process: u32,
    files: Vec<File>,
    /// The only process in new namespaces.
    creator: Option<Helper>,
}

impl Namespaces {
    /// `recorded` is the [`Self::id`] of the directory's latest namespaces, or empty. The kernel reuses these numbers, so
    /// they count only together with a shim of the directory.
    pub(super) fn find_or_create(dir: &Path, recorded: &str) -> Result<Self, ContextError> {
        let shims = shims(dir)?;
        if recorded.is_empty() && !shims.is_empty() {
            let dir = dir.display();
            return Err(
                format!("pods of {dir} run in the machine's network: stop them first").into()
            );
        }
        let mut held = shims.into_iter().flat_map(Self::of);
        held.find(|it| it.id().is_ok_and(|id| id == recorded)).map_or_else(Self::create, Ok)
    }

    /// With the user's subordinate IDs if there are any, which `unshare` knows how to map.
    fn create() -> Result<Self, ContextError> {
        let unshare = |mapping: &[&str]| {
            let mut command = Command::new("unshare");
            command.args(mapping).args(["--map-root-user", "--mount", "--net", "--ipc", "--uts"]);
            Helper::start(command.args(["--propagation=slave", "sh", "-c", "echo; read _"]))
        };
        let creator = unshare(&["--map-auto"]).or_else(|_| unshare(&[]));
        let creator = creator.context("this user cannot create a user namespace")?;
        let created = Self::of(creator.0.id())?;
        Ok(Self { creator: Some(creator), ..created })
    }

    fn of(process: u32) -> io::Result<Self> {
        let files = KINDS.iter().map(|kind| File::open(format!("/proc/{process}/ns/{kind}")));
        Ok(Self { process, files: files.collect::<io::Result<_>>()?, creator: None })
    }

    /// A process that is in them.
    pub(super) fn process(&self) -> u32 {
        self.process
    }

    pub(super) fn are_new(&self) -> bool {
        self.creator.is_some()
    }

    /// A line such as `net:[4026532281]` for each.
    pub(super) fn id(&self) -> io::Result<String> {
        let named = KINDS.iter().zip(&self.files);
        named.map(|(kind, file)| Ok(format!("{kind}:[{}]\n", file.metadata()?.ino()))).collect()
    }

    pub(super) fn enter(&self) -> io::Result<()> {
        self.files.iter().try_for_each(|file| Ok(move_into_link_name_space(file.as_fd(), None)?))
    }
}

/// This user's shims for the pods of a directory, and the processes that they have forked.
fn shims(dir: &Path) -> io::Result<Vec<u32>> {
    let user = rustix::process::geteuid().as_raw();
    let shim = |process: fs::DirEntry| {
        process.metadata().ok().filter(|found| found.uid() == user)?;
        let line = fs::read(process.path().join("cmdline")).ok()?;
        let pod = line.strip_prefix(SHIM)?.split(|byte| *byte == 0).next()?;
        fs::canonicalize(OsStr::from_bytes(pod)).ok().filter(|pod| pod.starts_with(dir))?;
        process.file_name().to_str()?.parse().ok()
    };
    Ok(fs::read_dir("/proc")?.flatten().filter_map(shim).collect())
}

/// A program that writes a byte when it is ready, and exits when its input ends, also if this process is killed.
#[derive(Debug)]
pub(super) struct Helper(Child);

impl Helper {
    /// The error is the first line of the program's own.
    pub(super) fn start(command: &mut Command) -> Result<Self, ContextError> {
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = child.spawn().context(command.get_program().display())?;
        if child.stdout.as_mut().is_some_and(|output| output.read_exact(&mut [0]).is_ok()) {
            child.stderr = None;
            return Ok(Self(child));
        }
        let errors = child.wait_with_output()?.stderr;
        Err(String::from_utf8_lossy(&errors).lines().next().unwrap_or("it has exited").into())
    }

    pub(super) fn pid(&self) -> Pid {
        Pid::from_child(&self.0)
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        // This closes its input first. An error means that it has been reaped already.
        let _ = self.0.wait();
    }
}
