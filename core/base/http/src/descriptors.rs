//! Keeps clients from using up the file descriptors of the process: a store that cannot open a file has to stop.
//!
//! The kernel hands out the lowest free descriptor. So the highest ones stay free if every listener closes the
//! connections that get one of them. That takes no count, and holds for all listeners together, whatever else is open.

use quorate_seams::Moment;
use quorate_seams::sync::Mutex;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::sync::LazyLock;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};

/// The limit is raised no further than this. macOS may refuse more than its `OPEN_MAX`.
const MAX_OPEN_FILES: u64 = if cfg!(target_os = "macos") { 10_240 } else { 1 << 20 };
/// Enough for the 256 tables that a store keeps open, its log, its snapshots and its peers.
const MIN_RESERVE: usize = 384;
/// The shortest time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Who connects to a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Callers {
    /// They get none of the reserved descriptors.
    Clients,
    /// Members of the store. They get a sixth of the reserve, so that clients cannot keep them out.
    Peers,
}

impl Callers {
    /// How many of the process's descriptors they may use.
    #[must_use]
    pub fn limit(self) -> usize {
        let all = open_files();
        let reserve = (all / 8).max(MIN_RESERVE).min(all / 2);
        match self {
            Self::Clients => all - reserve,
            Self::Peers => all - reserve + reserve / 6,
        }
    }

    /// Whether a connection that has just been accepted may stay open. Warns now and then if not.
    pub fn may_keep(self, connection: &impl AsRawFd) -> bool {
        let fits = usize::try_from(connection.as_raw_fd()).is_ok_and(|it| it < self.limit());
        if !fits {
            warn();
        }
        fits
    }
}

fn warn() {
    static WARNED: LazyLock<Mutex<Option<Moment>>> = LazyLock::new(Mutex::default);
    let now = Moment::now();
    let mut warned = WARNED.lock();
    if warned.is_none_or(|at| now - at >= WARNING_INTERVAL) {
        *warned = Some(now);
        tracing::warn!(
            "closing new connections: this process is near its limit of {} open files; raise it (LimitNOFILE, ulimit -n)",
            open_files()
        );
    }
}

/// How many files the process may open. The usual soft limit is too low for a server, so it is raised to the hard one.
#[must_use]
pub fn open_files() -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(u64::MAX).min(MAX_OPEN_FILES);
    let current = current.unwrap_or(u64::MAX);
    let is_raised = current < wanted
        && setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum }).is_ok();
    usize::try_from(if is_raised { wanted } else { current }).unwrap_or(usize::MAX)
}

/// Accepts the next client for which there is room, and closes those before it. Cancel safe.
///
/// # Errors
/// As [`TcpListener::accept`].
pub async fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
    loop {
        let accepted = listener.accept().await?;
        if Callers::Clients.may_keep(&accepted.0) {
            return Ok(accepted);
        }
    }
}
