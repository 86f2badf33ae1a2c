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
use quorate_etcd::bolt::{Layout, Writer};
use quorate_etcd::snapshot::{self, Imported, RevisionBump, SnapshotFile};
use quorate_member::{ClusterMember, Error, Restore, Role};
use quorate_seams::Seams;
use std::path::{Path, PathBuf};

/// Creates a data directory for quorate-etcd from the data of an etcd.
async fn imported(from: SnapshotFile, dir: &Path) -> Result<Imported, Error> {
    let members = vec![ClusterMember::new(MEMBER, "127.0.0.1:1".to_owned(), Role::Voter)];
    let as_member = Restore::new(CLUSTER, MEMBER, members);
    snapshot::import(from, RevisionBump::default(), dir, as_member, Seams::system()).await
}

/// The cause inside a member's error.
fn reason(error: Error) -> snapshot::Error {
    match error {
        Error::Load { source, .. } => *source.downcast::<snapshot::Error>().unwrap(),
        other => panic!("{other}"),
    }
}

/// A database whose buckets have one key and value each.
pub(crate) fn crafted(root: &Path, buckets: &[(&str, &[u8], &[u8])]) -> PathBuf {
    fn fill(mut writer: Writer<impl std::io::Write>, buckets: &[(&str, &[u8], &[u8])]) -> Layout {
        for (bucket, key, value) in buckets {
            writer.bucket(bucket.as_bytes()).unwrap();
            writer.pair(key, value).unwrap();
        }
        writer.finish().unwrap()
    }
    let (path, layout) = (root.join("db"), fill(Writer::measuring(4096), buckets));
    fill(Writer::new(std::fs::File::create(&path).unwrap(), layout).unwrap(), buckets);
    path
}
