//! The executor under test: how to open it, and what the suite can observe of its tasks.

use futures::future::{BoxFuture, FutureExt};
use quorate_executor::{Error, SharedExecutor};
use quorate_seams::{SharedClock, SystemClock};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Opens the executor again over the same state, like an agent that restarts.
pub type Opener = Arc<dyn Fn() -> BoxFuture<'static, Result<SharedExecutor, Error>> + Send + Sync>;

/// Disconnects an executor from its backend, and reconnects it.
pub trait Cut: Send + Sync + fmt::Debug {
    /// The backend stops responding; its tasks keep running.
    fn cut(&self);
    /// The backend responds again.
    fn restore(&self);
}

/// An executor under test and its environment.
pub struct Subject {
    /// Opens the executor.
    pub open: Opener,
    /// The image whose entry point is the probe.
    pub image: String,
    /// The probe's path as a task sees it.
    pub program: PathBuf,
    /// A well-formed reference to an image that does not exist.
    pub missing_image: String,
    /// A host directory for the tasks' logs and files. Each run of the suite needs its own.
    pub dir: PathBuf,
    /// How long to wait for a condition before the case fails. 60 s by default.
    pub patience: Duration,
    /// Whether tasks see a host directory that is mounted at its own path.
    pub shares_files: bool,
    /// Whether tasks are processes of this machine, visible in `/proc`.
    pub shares_processes: bool,
    /// Whether ports that tasks listen on are reachable on this machine.
    pub shares_network: bool,
    /// Whether tasks are Unix programs, which send signals, start children and have file
    /// descriptors and a working directory. As WebAssembly, the probe does none of that.
    pub unix: bool,
    /// Disconnects the backend, if that is possible.
    pub cut: Option<Arc<dyn Cut>>,
    /// The clock for all waiting.
    pub clock: SharedClock,
}

impl Subject {
    /// A subject whose tasks are ordinary processes of this machine.
    #[must_use]
    pub fn new(
        open: Opener,
        image: impl Into<String>,
        program: &Path,
        dir: impl Into<PathBuf>,
    ) -> Self {
        Self {
            open,
            image: image.into(),
            program: program.to_owned(),
            missing_image: "file:///nonexistent/image".to_owned(),
            dir: dir.into(),
            patience: Duration::from_secs(60),
            shares_files: true,
            shares_processes: true,
            shares_network: true,
            unix: true,
            cut: None,
            clock: SystemClock::shared(),
        }
    }

    /// Converts a closure to an [`Opener`].
    pub fn opener<F, Opening>(open: F) -> Opener
    where
        F: Fn() -> Opening + Send + Sync + 'static,
        Opening: Future<Output = Result<SharedExecutor, Error>> + Send + 'static,
    {
        Arc::new(move || open().boxed())
    }
}

/// Harmless ways in which a subject's backend deviates, for [`run_with_quirks`](crate::run_with_quirks).
/// By default there are none.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Quirks {
    /// Variables that it sets by itself besides `PATH`, `HOSTNAME`, `HOME` and `TERM`, such as Podman's `container`.
    pub variables: &'static [&'static str],
    /// Whether it splits even short lines into partial records of the log, as Podman's `conmon` does.
    pub splits_lines: bool,
}

impl fmt::Debug for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (image, dir) = (&self.image, &self.dir);
        f.debug_struct("Subject").field("image", image).field("dir", dir).finish_non_exhaustive()
    }
}
