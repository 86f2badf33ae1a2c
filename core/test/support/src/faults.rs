//! Makes the system calls of real programs fail, and crashes such programs at their syncs.

use crate::loop_disk::LoopDisk;
use crate::{Need, installed, require};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};
use tempfile::TempDir;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/faults/faults.c");
/// More syncs than any scenario makes.
const MAX_SYNCS: usize = 2000;

/// Compiles the library for `LD_PRELOAD` into a directory. `faults.c` lists its variables.
#[must_use]
pub fn library(into: &Path) -> Option<PathBuf> {
    let supported = cfg!(all(target_arch = "x86_64", target_os = "linux"));
    require(Need::Platform("x86-64 Linux, to make system calls fail"), supported)?;
    let path = into.join("faults.so");
    let flags = ["-shared", "-fPIC", "-O2", "-Wall", "-Werror", "-o"];
    run(Command::new(installed("cc")?).args(flags).arg(&path).arg(SOURCE)).unwrap();
    Some(path)
}

/// Runs a scenario in which a program is killed at a sync, and again with a power cut there.
///
/// With `QUORATE_EVERY_SYNC`, that is done for one sync after the other, until the program gets
/// through. Otherwise it is killed at the sync `sample`, and loses power once it is through.
pub fn crash_at_syncs(sample: usize, scenario: impl Fn(&mut Crash)) {
    let scratch = TempDir::new().unwrap();
    let Some(library) = library(scratch.path()) else { return };
    for cuts_power in [false, true] {
        let only = if cuts_power { MAX_SYNCS } else { sample };
        let is_full = env::var_os("QUORATE_EVERY_SYNC").is_some();
        for sync in if is_full { 0..=MAX_SYNCS } else { only..=only } {
            let Some(mut crash) = Crash::new(&library, sync, cuts_power) else { return };
            scenario(&mut crash);
            if !crash.has_happened() {
                assert!(sync > sample, "the program has made at most {sync} syncs");
                break;
            }
        }
    }
}

/// One run of a scenario.
#[derive(Debug)]
pub struct Crash {
    library: PathBuf,
    /// How many syncs succeed.
    sync: usize,
    disk: Option<LoopDisk>,
    root: TempDir,
}

impl Crash {
    fn new(library: &Path, sync: usize, cuts_power: bool) -> Option<Self> {
        let root = TempDir::new().unwrap();
        fs::create_dir(root.path().join("disk")).unwrap();
        let need = Need::Privilege("root, to mount a loop device");
        let disk = if cuts_power { Some(LoopDisk::mount_for_all("1G", need)?) } else { None };
        Some(Self { library: library.to_owned(), sync, disk, root })
    }

    /// The directory whose syncs count, and which loses power.
    #[must_use]
    pub fn disk(&self) -> PathBuf {
        self.disk.as_ref().map_or_else(|| self.root.path().join("disk"), LoopDisk::path)
    }

    /// A path that the crash does not affect.
    #[must_use]
    pub fn elsewhere(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// Makes a program die at the sync of this run.
    #[must_use]
    pub fn arm(&self, mut command: Command) -> Command {
        command.envs([("FAULT_CALLS", "sync"), ("FAULT_DO", "kill"), ("FAULT_TIMES", "0")]);
        command.env("LD_PRELOAD", &self.library).env("FAULT_AFTER", self.sync.to_string());
        command.env("FAULT_PATH", self.disk()).env("FAULT_REPORT", self.elsewhere("report"));
        command
    }

    /// Whether the program has reached that sync.
    #[must_use]
    pub fn has_happened(&self) -> bool {
        self.elsewhere("report").exists()
    }

    /// Call this once the program has ended. In a run with a power cut, the disk keeps only what
    /// has reached the device.
    pub fn reboot(&mut self) {
        let call = fs::read_to_string(self.elsewhere("report")).unwrap_or_default();
        let how = if self.disk.is_some() { "power cut" } else { "killed" };
        println!("{how} at sync {}: {}", self.sync, call.lines().next().unwrap_or("not reached"));
        if let Some(disk) = &self.disk {
            disk.cut_power();
        }
    }
}

/// Fails with the program's error output.
fn run(command: &mut Command) -> Result<(), String> {
    let output = command.output().map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(());
    }
    Err(String::from_utf8_lossy(&output.stderr).into_owned())
}
