//! `quorate-bench runtime sizes`: the memory and the disk of instances, with the rows of the comparison with PostgreSQL.

use super::instances::{Caller, Instances};
use super::process::Request;
use crate::Outcome;
use crate::figure::{counted, print};
use crate::usage::resident_mib;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;
use tokio::time::sleep;

/// The store flushes its buffers in this time.
const REST: Duration = Duration::from_secs(30);
const MIB: f64 = 1024.0 * 1024.0;

pub(crate) async fn run(most_rows: u64, dir: &Path) -> Outcome<()> {
    for rows in [0, most_rows / 10, most_rows] {
        let mut instances = Instances::start(dir, rows).await?;
        sleep(REST).await;
        let name = counted(rows, "row");
        let leader = resident_mib(instances.pid(Caller::Leader).await?)?;
        print(format!("{name}: memory of the leader"), "MiB", [leader]);
        let other = resident_mib(instances.pid(Caller::NonVoter).await?)?;
        print(format!("{name}: memory of an instance without data"), "MiB", [other]);
        let disk = allocated_bytes(&instances.data_dir_of_a_voter())?;
        print(format!("{name}: disk of a voter"), "MiB", [disk as f64 / MIB]);
        let used = instances.ask(Caller::Leader, Request::UsedQuota).await?;
        print(format!("{name}: used of the quota"), "MiB", [used as f64 / MIB]);
    }
    Ok(())
}

fn allocated_bytes(dir: &Path) -> Outcome<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        bytes += if metadata.is_dir() {
            allocated_bytes(&entry.path())?
        } else {
            metadata.blocks() * 512
        };
    }
    Ok(bytes)
}
