//! The GPUs of NVIDIA's driver.

use std::fs;
use std::path::{Path, PathBuf};

/// The resource as which instances offer them.
pub const RESOURCE: &str = "gpu";
/// Their kind in the Container Device Interface.
pub const KIND: &str = "nvidia.com/gpu";
/// The variable that tells CUDA which of them to use.
pub const VISIBLE_DEVICES: &str = "CUDA_VISIBLE_DEVICES";
/// The device files that every user of a GPU needs, as far as they exist.
pub const SHARED_NODES: [&str; 4] =
    ["/dev/nvidiactl", "/dev/nvidia-uvm", "/dev/nvidia-uvm-tools", "/dev/nvidia-modeset"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gpu {
    pub uuid: String,
    /// Its device file.
    pub node: PathBuf,
}

/// The GPUs that this process can see, in the order of `nvidia-smi`. Blocks.
#[must_use]
pub fn gpus() -> Vec<Gpu> {
    let entries = fs::read_dir("/proc/driver/nvidia/gpus").into_iter().flatten().flatten();
    // They are named after their addresses on the bus.
    let mut dirs: Vec<_> = entries.map(|entry| entry.path()).collect();
    dirs.sort();
    // In a container the driver lists all GPUs of the machine, but only some have a file.
    dirs.iter().filter_map(|dir| read(dir)).filter(|gpu| gpu.node.exists()).collect()
}

fn read(dir: &Path) -> Option<Gpu> {
    let text = fs::read_to_string(dir.join("information")).ok()?;
    let field = |name| text.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let node = format!("/dev/nvidia{}", field("Device Minor:")?).into();
    Some(Gpu { uuid: field("GPU UUID:")?.to_owned(), node })
}

/// The name of a GPU within its qualified name in the Container Device Interface.
#[must_use]
pub fn name_in(cdi_device: &str) -> Option<&str> {
    cdi_device.strip_prefix(KIND)?.strip_prefix('=')
}
