//! Builds the probe, the program that the suite's tasks run, from the sources in this crate.
//!
//! The executor under test needs the probe as a file on the host or in an image without a C
//! library. One static executable serves both. For WebAssembly executors, the probe is a module or
//! a component. All of them need only `rustc`.

use quorate_executor::tar;
use std::path::{Path, PathBuf};
use std::process::Command;
use thiserror::Error;

/// The source files in `src/bin/quorate-probe`.
const SOURCES: [(&str, &str); 6] = [
    ("main.rs", include_str!("bin/quorate-probe/main.rs")),
    ("step.rs", include_str!("bin/quorate-probe/step.rs")),
    ("family.rs", include_str!("bin/quorate-probe/family.rs")),
    ("output.rs", include_str!("bin/quorate-probe/output.rs")),
    ("sys.rs", include_str!("bin/quorate-probe/sys.rs")),
    ("sys_wasi.rs", include_str!("bin/quorate-probe/sys_wasi.rs")),
];

/// Why the probe could not be built.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ProbeError {
    /// The compiler cannot be started.
    #[error("{program} does not run: {source}; install Rust or set RUSTC")]
    NoCompiler {
        /// The command.
        program: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// Static linking does not work on this machine.
    #[error("the probe cannot be linked statically here; add a musl target with rustup: {0}")]
    Failed(String),
    /// The compiler cannot build for WebAssembly.
    #[error("the probe cannot be built for {target}; run rustup target add {target}: {said}")]
    NoTarget {
        /// The target.
        target: &'static str,
        /// The output of the compiler.
        said: String,
    },
    /// A file cannot be written.
    #[error("writing the probe below {dir}: {source}")]
    Io {
        /// The directory.
        dir: PathBuf,
        /// The error of the operating system.
        source: std::io::Error,
    },
}

/// A built probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    path: PathBuf,
}

impl Probe {
    /// Builds the probe as a static executable in a directory, which is created if necessary.
    ///
    /// If `QUORATE_PROBE_CACHE` names a directory, the probe is compiled there once, and copied. Empty it before each run.
    ///
    /// # Errors
    /// There is no compiler, it cannot link statically, or the directory is not writable.
    pub fn build(dir: &Path) -> Result<Self, ProbeError> {
        let Some(cache) = std::env::var_os("QUORATE_PROBE_CACHE").map(PathBuf::from) else {
            return Self::compile_static(dir);
        };
        let failed = |source| ProbeError::Io { dir: cache.clone(), source };
        let lock = std::fs::create_dir_all(&cache).and_then(|()| std::fs::File::open(&cache));
        let _locked = lock.and_then(|file| file.lock().map(|()| file)).map_err(failed)?;
        let (cached, path) = (cache.join("complete"), dir.join("quorate-probe"));
        if !cached.exists() {
            std::fs::rename(Self::compile_static(&cache)?.path, &cached).map_err(failed)?;
        }
        // By another process: a file that is open for writing while one of our threads forks cannot be executed.
        let copied = Command::new("install").arg("-D").args([&cached, &path]).status();
        match copied.is_ok_and(|status| status.success()) {
            true => Ok(Self { path }),
            false => Self::compile_static(dir),
        }
    }

    fn compile_static(dir: &Path) -> Result<Self, ProbeError> {
        let main = unpack(dir)?;
        let path = dir.join("quorate-probe");
        let mut said = String::new();
        for target in targets() {
            match compile(&main, &path, &target)? {
                Ok(()) => return Ok(Self { path }),
                Err(reason) => said = reason,
            }
        }
        Err(ProbeError::Failed(said))
    }

    /// Builds the probe for WASI in a directory, which is created if necessary.
    ///
    /// # Errors
    /// There is no compiler, it does not support the target, or the directory is not writable.
    pub fn build_wasi(dir: &Path, form: Wasi) -> Result<Self, ProbeError> {
        let (main, target) = (unpack(dir)?, form.target());
        let path = dir.join(format!("quorate-probe.{target}.wasm"));
        match compile(&main, &path, &["--target".to_owned(), target.to_owned()])? {
            Ok(()) => Ok(Self { path }),
            Err(said) => Err(ProbeError::NoTarget { target, said }),
        }
    }

    /// Uses an existing probe, whether dynamically linked or not.
    #[must_use]
    pub fn at(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into() }
    }

    /// The probe's path in an image that is made from [`Probe::rootfs`].
    pub const IN_IMAGE: &str = "/probe";

    /// The root file system of a minimal image as a tar archive: it contains only the probe.
    ///
    /// # Errors
    /// The executable cannot be read.
    pub fn rootfs(&self) -> std::io::Result<Vec<u8>> {
        let name = Self::IN_IMAGE.trim_start_matches('/');
        tar::of_program(name, &std::fs::read(&self.path)?)
    }

    /// The executable file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// The WebAssembly formats of the probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wasi {
    /// A core module for WASI preview 1.
    P1,
    /// A component for WASI 0.2.
    P2,
}

impl Wasi {
    /// The name of the compiler's target.
    #[must_use]
    pub fn target(self) -> &'static str {
        match self {
            Self::P1 => "wasm32-wasip1",
            Self::P2 => "wasm32-wasip2",
        }
    }
}

/// Writes the sources to a directory and returns the path of `main.rs`.
fn unpack(dir: &Path) -> Result<PathBuf, ProbeError> {
    let io = |source| ProbeError::Io { dir: dir.to_owned(), source };
    let sources = dir.join("probe-src");
    std::fs::create_dir_all(&sources).map_err(io)?;
    for (name, text) in SOURCES {
        std::fs::write(sources.join(name), text).map_err(io)?;
    }
    Ok(sources.join("main.rs"))
}

/// Arguments of `rustc`, to be tried in order until one yields a static executable.
fn targets() -> [Vec<String>; 2] {
    let musl = format!("{}-unknown-linux-musl", std::env::consts::ARCH);
    [vec!["-C".into(), "target-feature=+crt-static".into()], vec!["--target".into(), musl]]
}

/// Calls the compiler. The inner error is its output.
fn compile(main: &Path, to: &Path, target: &[String]) -> Result<Result<(), String>, ProbeError> {
    let program = std::env::var("RUSTC").unwrap_or_else(|_| "rustc".to_owned());
    let output = Command::new(&program)
        .args(["--edition", "2024", "-Copt-level=s", "-Cpanic=abort", "-Cstrip=symbols"])
        .args(target)
        .arg("-o")
        .args([to, main])
        .output()
        .map_err(|source| ProbeError::NoCompiler { program, source })?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    Ok(if output.status.success() { Ok(()) } else { Err(said) })
}
