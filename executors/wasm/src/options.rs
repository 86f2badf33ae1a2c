//! The settings of the executor.

use crate::Network;
use quorate_images::Blobs;
use std::path::PathBuf;
use std::sync::Arc;

/// Settings of a [`crate::WasmExecutor`].
///
/// ```
/// let mut options = quorate_wasm::WasmOptions::new("/var/lib/my-app/wasm");
/// // Guests may connect to port 80 within the cluster, and nowhere else.
/// options.network.outbound.push("10.0.0.0/8:80".parse().unwrap());
/// ```
#[derive(Clone, Debug)]
pub struct WasmOptions {
    /// Directory of this node for task records, modules, compiled programs and the key that
    /// authenticates them. Created with mode 0700. Only one executor can use it at a time.
    pub dir: PathBuf,
    /// Name of the node. Compiled programs are valid only for this name.
    pub node: String,
    /// Where to find modules that are referenced as `blob://sha256:…`; if `None`, such references
    /// are an error.
    pub blobs: Option<Arc<dyn Blobs>>,
    /// A PEM file with the certificate authorities to trust for registries, instead of the
    /// system's.
    pub authorities: Option<PathBuf>,
    /// Maximum size of a module in bytes. 64 MiB by default.
    pub max_module_bytes: u64,
    /// Number of memories in the pool. 1024 by default. Each reserves 4 GiB of address space,
    /// from the first program on. A guest takes one for each memory, and one for its GC heap.
    pub pool: u32,
    /// Number of threads that run guests. The number of CPUs by default.
    pub threads: usize,
    /// Maximum size in bytes of the compiled programs on disk, and of the fetched modules. Beyond
    /// it, the least recently used are deleted. 1 GiB by default.
    pub cache_bytes: u64,
    /// What guests may access over the network. Nothing by default.
    pub network: Network,
}

impl WasmOptions {
    /// Default settings with this directory, without blobs and network access.
    #[must_use]
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self {
            dir: dir.into(),
            node: String::new(),
            blobs: None,
            authorities: None,
            max_module_bytes: 64 << 20,
            pool: 1024,
            threads: std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            cache_bytes: 1 << 30,
            network: Network::default(),
        }
    }
}
