//! The sockets at which stock plugins register with a kubelet.
//!
//! ```text
//! <root>/plugins_registry/*            sockets of CSI drivers and device plugins, which the node asks
//! <root>/device-plugins/kubelet.sock   where device plugins announce their sockets beside it
//! <root>/plugins/, <root>/pods/        where drivers keep their sockets, and mount volumes
//! ```
//!
//! Invariant: one node at a time has a directory; the others of its machine have no plugins.

mod csi;
mod device;
mod register;
mod registry;

use crate::base::error::BoxError;
use crate::context::NodeContext;
use crate::context::pod_manager::PodManager;
use crate::device_manager::DeviceManager;
use crate::volumes::Drivers;
use prost::Message;
use quorate_seams::Task;
use quorate_seams::sync::Mutex;
use quorate_supervisor::grpc::Call;
use quorate_types::ErrorContext;
use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UnixStream;

const MAX_MESSAGE_BYTES: usize = 16 << 20;
/// The time limit of a registration.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How often and how long a node waits for the lock, which its former agent may just be releasing.
const LOCK_ATTEMPTS: (u32, Duration) = (20, Duration::from_millis(100));

/// What plugins become part of.
#[derive(Debug)]
pub(crate) struct Plugins {
    pub(crate) root: PathBuf,
    pub(crate) node: Arc<NodeContext>,
    pub(crate) pods: Arc<PodManager>,
    pub(crate) drivers: Arc<Drivers>,
    pub(crate) devices: Arc<DeviceManager>,
    /// What follows the device plugin of each resource.
    pub(crate) watches: Mutex<BTreeMap<String, Task<()>>>,
}

impl Plugins {
    /// Accepts plugins until the future is dropped.
    pub(crate) async fn run(self) {
        let _lock = match self.lock().await {
            Ok(lock) => lock,
            Err(error) => {
                let (node, dir) = (&self.node.options.node_name, self.root.display());
                return tracing::info!(node, %dir, %error, "CSI drivers and device plugins cannot register with this node");
            }
        };
        let this = Arc::new(self);
        let registrations = async {
            if let Err(error) = register::serve(&this).await {
                tracing::warn!(%error, "device plugins cannot register");
            }
        };
        tokio::join!(registrations, registry::watch(&this));
    }

    async fn lock(&self) -> io::Result<File> {
        // Whoever can register a plugin can give pods any file of the machine.
        for dir in ["device-plugins", "plugins", "plugins_registry", "pods"] {
            DirBuilder::new().recursive(true).mode(0o750).create(self.root.join(dir))?;
        }
        let dir = File::open(self.root.join("plugins_registry"))?;
        for _ in 0..LOCK_ATTEMPTS.0 {
            if dir.try_lock().is_ok() {
                return Ok(dir);
            }
            self.node.seams.clock.sleep(LOCK_ATTEMPTS.1).await;
        }
        Err(io::Error::other("another node of this machine has the directory"))
    }
}

/// Begins a call of `SERVICE/METHOD`.
async fn start(socket: &Path, method: &str, request: &[u8]) -> Result<Call, BoxError> {
    let stream = UnixStream::connect(socket).await.context(socket.display())?;
    Call::start(stream, &format!("http://localhost/{method}"), "quorate", request).await
}

async fn call<M: Message + Default>(
    socket: &Path,
    method: &str,
    request: impl Message,
) -> Result<M, BoxError> {
    start(socket, method, &request.encode_to_vec()).await?.only(MAX_MESSAGE_BYTES).await
}

/// Declares messages of protobuf, with the fields that are used here.
macro_rules! messages {
    ($($name:ident { $($fields:tt)* })*) => {$(
        #[derive(Clone, PartialEq, prost::Message)]
        struct $name { $($fields)* }
    )*};
}
use messages;
