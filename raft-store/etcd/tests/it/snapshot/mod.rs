//! Moving data from and to etcd, tested with a real one.

mod client;
mod drive;
mod export;
mod import;
mod refusals;
mod streaming;
mod upstream;
mod users;

use crate::support::{CLUSTER, MEMBER};
use quorate_etcd::snapshot::{Imported, SnapshotFile};
use quorate_member::{ClusterMember, Error, Restore, Role};
use quorate_seams::Seams;
use std::path::Path;

/// Creates a data directory for quorate-etcd from the data of an etcd.
async fn imported(from: SnapshotFile, dir: &Path) -> Result<Imported, Error> {
    let members = vec![ClusterMember::new(MEMBER, "127.0.0.1:1".to_owned(), Role::Voter)];
    let to = Restore { cluster: CLUSTER, id: MEMBER, members, log: Default::default() };
    quorate_etcd::snapshot::import(from, dir, to, Seams::system()).await
}
