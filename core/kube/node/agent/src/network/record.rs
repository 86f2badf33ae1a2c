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

/// Records the network, unless the file has it already, and removes the former subnet from its bridge. Blocks briefly.
pub(super) fn save(dir: &Path, network: &PodNetwork) {
    let (path, pods) = (dir.join(FILE), network.pods());
    let saved = Owner::of(dir).and_then(|owner| {
        let bridge = network.bridge().to_owned();
        let new = Record { bridge, first: pods.first(), prefix: pods.prefix(), owner };
        match record::read::<Record>(&path) {
            Ok(Some(old)) if old == new => Ok(()),
            Ok(Some(old)) if old.owner == new.owner && old.bridge == new.bridge => {
                network
                    .close_former(Subnet::new(old.first, old.prefix))
                    .map_err(io::Error::other)?;
                record::write(&path, &new)
            }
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
        // The node may have had another bridge before.
        super::mode::remove_abandoned(None);
    }
    record::remove(&path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_test_support::netns::{on_machine, run};

    #[test]
    fn a_node_that_starts_with_another_subnet_leaves_nothing_of_the_former() {
        on_machine(|| {
            let dir = tempfile::tempdir().unwrap();
            for pods in ["10.77.1.0/24", "10.77.2.0/24"] {
                save(dir.path(), &PodNetwork::open(pods.parse().unwrap()).unwrap());
            }
            let addresses = run("ip address");
            assert!(
                addresses.contains("10.77.2.1") && !addresses.contains("10.77.1.1"),
                "{addresses}"
            );
            remove(dir.path()).unwrap();
            assert!(!run("ip link").contains("quorate-"));
        });
    }
}
