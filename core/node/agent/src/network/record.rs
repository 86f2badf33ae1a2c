//! The file that says which network on the machine is this node's, so that it can be removed without an agent.

use quorate_executor::record;
use quorate_pod_network::{PodNetwork, Subnet};
use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The file in the agent's directory.
const FILE: &str = "pod-network.json";

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    bridge: String,
    first: Ipv4Addr,
    prefix: u8,
    owner: Owner,
}

/// A network ends with the machine's boot, and does not belong to a copy of the directory.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Owner {
    boot: String,
    directory: (u64, u64),
}

impl Owner {
    fn of(dir: &Path) -> io::Result<Self> {
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned();
        fs::metadata(dir).map(|it| Self { boot, directory: (it.dev(), it.ino()) })
    }
}

/// Records the network, unless the file has it already. Blocks briefly.
pub(super) fn save(dir: &Path, network: &PodNetwork) {
    let (path, pods) = (dir.join(FILE), network.pods());
    let saved = Owner::of(dir).and_then(|owner| {
        let bridge = network.bridge().to_owned();
        let new = Record { bridge, first: pods.first(), prefix: pods.prefix(), owner };
        match record::read::<Record>(&path) {
            Ok(Some(old)) if old == new => Ok(()),
            _ => record::write(&path, &new),
        }
    });
    if let Err(error) = saved {
        tracing::info!(file = %path.display(), %error, "cannot record the pod network, trying again later");
    }
}

/// Removes the recorded network, if it is still this directory's. Other nodes on the machine keep their part of it.
pub(crate) fn remove(dir: &Path) -> io::Result<()> {
    let path = dir.join(FILE);
    let Some(Record { bridge, first, prefix, owner }) = record::read(&path)? else { return Ok(()) };
    if owner == Owner::of(dir)? {
        PodNetwork::remove(&bridge, Subnet::new(first, prefix)).map_err(io::Error::other)?;
    }
    record::remove(&path)
}
