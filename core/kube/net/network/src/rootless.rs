//! Pod networks without root: the whole program moves into a user namespace with a network of its own, as rootless k3s
//! and Podman do. There it has the capabilities for bridges and nftables, so nothing else differs from a node with root.

mod namespaces;
mod slirp;

use futures::StreamExt;
use namespaces::Namespaces;
use quorate_pod_network::Namespace;
use quorate_seams::{Disk, OsDisk, Seams, disk};
use quorate_types::{ContextError, ErrorContext};
use slirp::Slirp;
use std::fs::{self, File, TryLockError};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};

/// The file in a data directory that names its latest namespaces. It is locked while a program is in them.
const RECORD: &str = "rootless";
/// Further clients of a forwarded port wait.
const MAX_CONNECTIONS: usize = 10_000;
/// Pause after a connection could not be accepted, as when the process is out of files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The namespaces in which a program without root gives each pod a network. Dropping this ends their connection to the
/// outside; the program stays in them.
#[derive(Debug)]
pub struct Rootless {
    egress: Result<Slirp, ContextError>,
    _lock: File,
}

impl Rootless {
    /// Moves this process into the namespaces of the pods that still run for a data directory, or into new ones. Call it
    /// before any thread starts. Sockets that are already open stay in the machine's network.
    ///
    /// # Errors
    /// The machine allows no user namespaces, the process has threads, or the directory is in use.
    pub fn enter(data_dir: &Path) -> io::Result<Self> {
        Self::try_enter(data_dir).map_err(io::Error::other)
    }

    fn try_enter(dir: &Path) -> Result<Self, ContextError> {
        if fs::read_dir("/proc/self/task")?.count() > 1 {
            return Err("a process with threads cannot enter a user namespace".into());
        }
        OsDisk.create_dir_all(dir).context(dir.display())?;
        let (dir, cwd) = (dir.canonicalize()?, std::env::current_dir());
        let record = dir.join(RECORD);
        let lock = File::options().create(true).append(true).mode(0o600).open(&record);
        let lock = lock.context(record.display())?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => format!("{} is in use by another process", dir.display()),
            TryLockError::Error(error) => format!("cannot lock {}: {error}", record.display()),
        })?;
        let namespaces = Namespaces::find_or_create(&dir, &fs::read_to_string(&record)?)?;
        // It has to start outside.
        let egress = Slirp::start(namespaces.process());
        namespaces.enter().context("cannot enter the user namespace")?;
        // Entering has changed it.
        cwd.and_then(std::env::set_current_dir).context("cannot enter the working directory")?;
        Namespace::raise_loopback().map_err(ContextError::wrap)?;
        if namespaces.are_new() {
            fs::write(&record, namespaces.id()?).and_then(|()| disk::sync_tree(&record))?;
        }
        if let Ok(egress) = &egress {
            egress.watch().context("cannot watch slirp4netns")?;
            slirp::use_resolver(&dir).context("cannot replace /etc/resolv.conf")?;
        }
        Ok(Self { egress, _lock: lock })
    }

    /// Whether [`Self::enter`] was used for a data directory. Its pods and files then need these namespaces.
    #[must_use]
    pub fn was_used(data_dir: &Path) -> bool {
        fs::metadata(data_dir.join(RECORD)).is_ok_and(|record| record.len() > 0)
    }

    /// Why neither this program nor its pods reach anything outside the cluster, if that is so.
    #[must_use]
    pub fn egress_error(&self) -> Option<&str> {
        self.egress.as_ref().map_or_else(|error| Some(error.message()), Slirp::error)
    }

    /// Forwards the connections of a listener from before [`Self::enter`] to an address inside, until the future is
    /// dropped.
    ///
    /// # Errors
    /// The runtime does not take the listener.
    #[quorate_macros::boxed]
    pub async fn forward(&self, from: std::net::TcpListener, to: SocketAddr) -> io::Result<()> {
        from.set_nonblocking(true)?;
        let (from, clock) = (TcpListener::from_std(from)?, Seams::system().clock);
        let clients = futures::stream::unfold((), |()| async {
            loop {
                match quorate_http::descriptors::accept(&from).await {
                    Ok((client, _)) => return Some((client, ())),
                    Err(_) => clock.sleep(ACCEPT_PAUSE).await,
                }
            }
        });
        let serve = |client| async move {
            if let Err(error) = relay(client, to).await {
                tracing::debug!(%to, %error, "a forwarded connection has failed");
            }
        };
        clients.for_each_concurrent(MAX_CONNECTIONS, serve).await;
        Ok(())
    }
}

async fn relay(mut client: TcpStream, to: SocketAddr) -> io::Result<()> {
    let mut server = TcpStream::connect(to).await?;
    client.set_nodelay(true).and(server.set_nodelay(true))?;
    tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
}
