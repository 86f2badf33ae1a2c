//! Settings of an executor, and the search for its runtime.

use crate::requirements;
use quorate_executor::in_user_namespace;
use quorate_images::layers::ImageSources;
use quorate_process::ProcessExecutor;
use quorate_types::ContextError;
use rustix::fs::{Access, access};
use std::path::{Path, PathBuf, absolute};
use std::{env, fs};

/// Settings of an [`OciExecutor`](crate::OciExecutor).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct OciOptions {
    /// The name by which pods, or the `handler` of a RuntimeClass, select it; `oci` by default.
    pub handler: &'static str,
    /// A program with the command line of runc. By default `crun` or else `runc`, first beside the
    /// running program and then on the `PATH`.
    pub runtime: Option<PathBuf>,
    /// Where images come from.
    pub images: ImageSources,
    /// The shim program, if it is not the default one of processes.
    pub shim: Option<PathBuf>,
    /// Whether a node starts without this executor, and logs why, on a machine that cannot run it.
    pub optional: bool,
}

fn is_program(path: &Path) -> bool {
    path.is_file() && access(path, Access::EXEC_OK).is_ok()
}

impl Default for OciOptions {
    fn default() -> Self {
        Self {
            handler: "oci",
            runtime: None,
            images: ImageSources::default(),
            shim: None,
            optional: false,
        }
    }
}

impl OciOptions {
    /// Checks whether this process could run containers, and returns the runtime. Changes nothing.
    ///
    /// # Errors
    /// Root, a runtime or cgroups are missing.
    pub fn check(&self) -> Result<PathBuf, ContextError> {
        requirements::check_user()?;
        let runtime = self.find_runtime()?;
        requirements::check_shims(ProcessExecutor::expected_capabilities())?;
        Ok(runtime)
    }

    pub(crate) fn find_runtime(&self) -> Result<PathBuf, ContextError> {
        if let Some(named) = &self.runtime {
            let found = absolute(named).ok().filter(|path| is_program(path));
            return found.ok_or_else(|| {
                format!("the runtime {} does not exist or is not executable", named.display())
                    .into()
            });
        }
        // crun refuses controllers in both versions of cgroups. Only the machine's root can hide one from it.
        let hybrid =
            fs::read_to_string("/sys/fs/cgroup/unified/cgroup.controllers").unwrap_or_default();
        let suits_crun = hybrid.trim().is_empty() || !in_user_namespace();
        let names: &[&str] = if suits_crun { &["crun", "runc"] } else { &["runc"] };
        let beside = env::current_exe().ok().and_then(|own| own.parent().map(Path::to_owned));
        let path: Vec<_> = env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect();
        let find = |dirs: &[PathBuf]| {
            let mut files =
                names.iter().flat_map(|name| dirs.iter().map(move |dir| dir.join(name)));
            files.find(|file| file.is_absolute() && is_program(file))
        };
        let found = find(beside.as_slice()).or_else(|| find(&path));
        found.ok_or_else(|| {
            format!("install {}, or put it beside this program", names.join(" or ")).into()
        })
    }
}
