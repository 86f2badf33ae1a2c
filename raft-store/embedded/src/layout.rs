//! The layout of the data directory, and the file that identifies its cluster.
//!
//! ```text
//! <data>/cluster.json      format version, cluster id, number of members, loopback range
//! <data>/members/<id>/     raft log and state of a member
//! <data>/member/           the same, of the only one in a process that has peers elsewhere; no cluster.json
//! <data>/former-cluster.json   the cluster.json of a cluster that began in one process, and has grown
//! <data>/server.json       name, id and peer authority of a server that others can join
//! <data>/instance.json     id and cluster of an instance that finds the others by seeds
//! <data>/nodes/<name>/     journal, logs and runtime files of a node
//! <data>/backups/          scheduled backups
//! <data>/replaced/<n>/     a store that a restore has set aside
//! ```
//!
//! Invariant: a directory with another format or another number of members is rejected and left unchanged.

use crate::Error;
use crate::mirrored::Mirrored;
use quorate_seams::disk::{self, Open};
use quorate_seams::{Clock, Seams, timeout};
use quorate_types::{ClusterId, MemberId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) const FORMAT: u32 = 1;
/// How long a member that this process has dropped may take to stop, and how often this is checked.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The content of `cluster.json`. A range of loopback addresses is given by its second octet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    format: u32,
    pub(crate) cluster: ClusterId,
    pub(crate) members: u64,
    loopback_octet: u8,
    /// Address ranges that the cluster has left, but whose addresses may still be in the store.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    former_octets: BTreeSet<u8>,
    /// Whether its members have run. Earlier releases did not record this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    formed: bool,
}

/// What `cluster.json` and `server.json` have in every format.
#[derive(Deserialize)]
struct FormatHeader {
    format: u32,
}

impl Identity {
    /// A new cluster with a random id.
    pub fn new(seams: &Seams, members: u64, octet: u8) -> Self {
        let cluster = ClusterId(seams.random.next_u64());
        let (loopback_octet, former_octets) = (octet, BTreeSet::new());
        Self { format: FORMAT, cluster, members, loopback_octet, former_octets, formed: false }
    }

    /// The same cluster in this range. Addresses in the store still have to be changed.
    pub fn moved_to(mut self, octet: u8) -> Self {
        if self.loopback_octet != octet {
            self.former_octets.insert(self.loopback_octet);
            self.former_octets.remove(&octet);
            self.loopback_octet = octet;
        }
        self
    }

    /// The same cluster, which has not run yet, in another range.
    pub(crate) fn in_range(&self, loopback_octet: u8) -> Self {
        Self { loopback_octet, ..self.clone() }
    }

    /// The same cluster, once its members run and the store contains no addresses of former ranges.
    pub fn settled(&self) -> Self {
        Self { former_octets: BTreeSet::new(), formed: true, ..self.clone() }
    }

    /// Former ranges whose addresses may still be in the store.
    pub fn former_ranges(&self) -> Vec<u8> {
        self.former_octets.iter().copied().collect()
    }

    /// The range in which the members listen.
    pub fn range(&self) -> u8 {
        self.loopback_octet
    }
}

/// The paths in a data directory.
#[derive(Clone, Debug)]
pub struct Layout {
    root: PathBuf,
}

impl Layout {
    /// The layout below this directory.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        let root = root.into();
        // Pods and their shims have other working directories.
        Self { root: std::path::absolute(&root).unwrap_or(root) }
    }

    pub(crate) fn member(&self, id: MemberId) -> PathBuf {
        self.root.join("members").join(id.to_string())
    }

    /// The file that replaces [`Self::file`] when a cluster of one process gets servers elsewhere.
    pub(crate) fn former_file(&self) -> PathBuf {
        self.root.join("former-cluster.json")
    }

    /// The file that identifies a server which others can join.
    pub(crate) fn server_file(&self) -> PathBuf {
        self.root.join("server.json")
    }

    pub(crate) fn mirrored_file(&self) -> Mirrored {
        Mirrored { path: self.file(), copy: self.member(MemberId(1)).join("cluster.json.copy") }
    }

    pub(crate) fn mirrored_server_file(&self) -> Mirrored {
        Mirrored { path: self.server_file(), copy: self.only_member().join("server.json.copy") }
    }

    pub(crate) fn mirrored_instance_file(&self) -> Mirrored {
        Mirrored {
            path: self.root.join("instance.json"),
            copy: self.only_member().join("instance.json.copy"),
        }
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// What the cluster was if it began in one process, and now has a member that can have peers elsewhere.
    pub fn former(&self, seams: &Seams) -> Result<Option<Identity>, Error> {
        let file = Mirrored {
            path: self.former_file(),
            copy: self.only_member().join("cluster.json.copy"),
        };
        seams.disk.exists(&file.path).then(|| file.read(seams)).transpose()
    }

    /// The directory of a member whose peers are in other processes.
    pub fn only_member(&self) -> PathBuf {
        self.root.join("member")
    }

    /// The default directory of scheduled backups.
    pub(crate) fn backups(&self) -> PathBuf {
        self.root.join("backups")
    }

    /// The directory of the stores that others have replaced.
    pub(crate) fn replaced(&self) -> PathBuf {
        self.root.join("replaced")
    }

    /// The directory that contains that of each node.
    pub fn nodes(&self) -> PathBuf {
        self.root.join("nodes")
    }

    /// The file that exists for as long as the directory belongs to a cluster.
    pub fn file(&self) -> PathBuf {
        self.root.join("cluster.json")
    }

    /// Fails if another process runs members here, because nothing in the directory may then be changed.
    pub async fn check_not_in_use(&self, clock: &dyn Clock) -> Result<(), Error> {
        if !is_released(&self.member(MemberId(1)), clock).await {
            let reason = "is in use by another process: stop that one first".to_owned();
            return Err(Error::Layout { path: self.root.clone(), reason });
        }
        Ok(())
    }

    /// Fails if the directory contains a cluster in any form, so that no backup can be restored into it.
    pub(crate) fn check_empty(&self, seams: &Seams) -> Result<(), Error> {
        let paths = [self.file(), self.former_file(), self.server_file(), self.only_member()];
        if paths.iter().any(|path| seams.disk.exists(path)) { Err(self.in_use()) } else { Ok(()) }
    }

    /// The error for a backup that cannot be restored into this directory.
    pub(crate) fn in_use(&self) -> Error {
        let reason = "contains a cluster: replace its store and keep its pods and volumes with --in-place \
                      (`restore_in_place`), or restore the backup into a directory that is not used yet";
        Error::Layout { path: self.root.clone(), reason: reason.to_owned() }
    }

    /// Reads `cluster.json`, and checks that it fits; `None` if the directory is new.
    pub fn read(&self, seams: &Seams, members: u64) -> Result<Option<Identity>, Error> {
        let path = self.file();
        if !seams.disk.exists(&path) {
            return self.check_unused(seams).map(|()| None);
        }
        let identity: Identity = self.mirrored_file().read(seams)?;
        let refuse = |reason: String| Error::Layout { path: path.clone(), reason };
        if identity.members != members {
            let found = identity.members;
            return Err(refuse(format!(
                "contains a cluster of {found} members, but {members} are configured: configure {found}, or \
                 choose another directory"
            )));
        }
        let is_there = |id| {
            let dir = self.member(MemberId(id));
            ["identity", "log"].iter().any(|name| seams.disk.exists(&dir.join(name)))
        };
        if identity.formed && !(1..=members).any(is_there) {
            let reason = "has no data of the cluster's members any more: mount their disk, or restore a \
                          backup in place";
            return Err(Error::Layout { path: self.root.clone(), reason: reason.to_owned() });
        }
        Ok(Some(identity))
    }

    /// Replaces `cluster.json`.
    pub fn write(&self, seams: &Seams, identity: &Identity) -> Result<(), Error> {
        self.mirrored_file().write(seams, identity)
    }

    /// Creates the directory if necessary, and checks that this user can write to it.
    pub fn prepare(&self, seams: &Seams) -> Result<(), Error> {
        let probe = self.root.join("cluster.json.tmp");
        let disk = &*seams.disk;
        let written = disk.create_dir_all(&self.root).and_then(|()| {
            // A crash may have left a file of this name.
            if disk.exists(&probe) {
                disk.remove_file(&probe)?;
            }
            disk.open(&probe, Open::CreateNew)?;
            disk.remove_file(&probe)
        });
        written.map_err(|source| unusable(&self.root, &source))
    }

    /// Fails if a directory without `cluster.json` contains members: they would belong to another cluster.
    fn check_unused(&self, seams: &Seams) -> Result<(), Error> {
        if [self.server_file(), self.former_file()].iter().any(|file| seams.disk.exists(file)) {
            let reason = "belongs to a server that can have peers on other machines: start it with `advertise` \
                          or `peers`, as before";
            return Err(Error::Layout { path: self.root.clone(), reason: reason.to_owned() });
        }
        for (name, what) in [("members", "members"), ("member", "a member of a larger cluster")] {
            let path = self.root.join(name);
            if seams.disk.exists(&path) {
                let reason = format!(
                    "holds {what} but no cluster.json: restore that file, or choose another directory"
                );
                return Err(Error::Layout { path, reason });
            }
        }
        Ok(())
    }
}

/// Reads one of the files that identify a directory.
pub(crate) fn read_json<T: DeserializeOwned>(seams: &Seams, path: &Path) -> Result<T, Error> {
    let bytes = disk::read(&*seams.disk, path).map_err(|source| io(path, source))?;
    let refuse = |reason: String| Error::Layout { path: path.to_owned(), reason };
    let foreign = |error: serde_json::Error| {
        let remedy = if path.ends_with("server.json") {
            "restore it; or delete it if this is the only server, and otherwise replace the server"
        } else {
            "restore it or a backup, or choose another directory"
        };
        refuse(format!("is damaged, or not written by this program ({error}): {remedy}"))
    };
    let FormatHeader { format: found } = serde_json::from_slice(&bytes).map_err(foreign)?;
    if found != FORMAT {
        return Err(refuse(format!(
            "has format {found}, but this program reads format {FORMAT}: use the version that wrote it"
        )));
    }
    serde_json::from_slice(&bytes).map_err(foreign)
}

/// Replaces such a file durably.
pub(crate) fn write_json(seams: &Seams, path: &Path, value: &impl Serialize) -> Result<(), Error> {
    let dir = path.parent().unwrap_or(path);
    seams.disk.create_dir_all(dir).map_err(|source| io(dir, source))?;
    let text = serde_json::to_vec_pretty(value).map_err(|error| io(path, error.into()))?;
    disk::replace(&*seams.disk, path, &text).map_err(|source| io(path, source))
}

/// Whether no member uses this directory. Waits for one that was dropped and is still stopping.
pub(crate) async fn is_released(member: &Path, clock: &dyn Clock) -> bool {
    let is_held = || {
        let lock = File::open(member.join("lock")).map(|lock| lock.try_lock());
        matches!(lock, Ok(Err(TryLockError::WouldBlock)))
    };
    let released = async {
        while is_held() {
            clock.sleep(POLL_INTERVAL).await;
        }
    };
    timeout(clock, STOP_TIMEOUT, released).await.is_some()
}

/// The error for a data directory that is not writable, with a remedy.
pub(crate) fn unusable(dir: &Path, source: &std::io::Error) -> Error {
    let remedy = match source.kind() {
        ErrorKind::AlreadyExists | ErrorKind::NotADirectory => "it or a parent of it is a file",
        ErrorKind::ReadOnlyFilesystem => "its file system is mounted read-only",
        ErrorKind::StorageFull => "its disk is full",
        _ => "it must be writable for the user who starts the cluster",
    };
    let reason =
        format!("cannot be used: {source}; {remedy}: change that, or choose another directory");
    Error::Layout { path: dir.to_owned(), reason }
}

pub(crate) fn io(path: &Path, source: std::io::Error) -> Error {
    Error::Io { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_of_another_shape_or_format_is_refused_and_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let (layout, seams) = (Layout::new(dir.path()), Seams::system());
        assert_eq!(layout.read(&seams, 3).unwrap(), None);
        let identity = Identity::new(&seams, 3, 20);
        layout.write(&seams, &identity).unwrap();
        assert_eq!(layout.read(&seams, 3).unwrap().as_ref(), Some(&identity));
        let error = layout.read(&seams, 1).unwrap_err().to_string();
        assert!(error.contains("cluster of 3 members"), "{error}");
        for (text, expected) in [("{}", "choose another directory"), ("", "choose another")] {
            std::fs::write(layout.file(), text).unwrap();
            let error = layout.read(&seams, 3).unwrap_err().to_string();
            assert!(error.contains(expected) && error.contains("cluster.json"), "{error}");
            assert_eq!(std::fs::read_to_string(layout.file()).unwrap(), text);
        }
        std::fs::write(layout.file(), r#"{ "format": 9, "members": ["a", "b"] }"#).unwrap();
        let error = layout.read(&seams, 3).unwrap_err().to_string();
        assert!(error.contains("format 9"), "{error}");
    }

    #[test]
    fn former_ranges_are_known_until_the_store_has_left_them() {
        let dir = tempfile::tempdir().unwrap();
        let (layout, seams) = (Layout::new(dir.path()), Seams::system());
        let written =
            r#"{ "format": 1, "cluster": 7, "members": 1, "loopback_octet": 16 }"#.to_owned();
        std::fs::write(layout.file(), &written).unwrap();
        let first = layout.read(&seams, 1).unwrap().expect("as the first release wrote it");
        assert!(first.former_ranges().is_empty());
        let [a, b, c] = [16, 17, 18];
        let moved = first.clone().moved_to(b).moved_to(b).moved_to(c);
        layout.write(&seams, &moved).unwrap();
        let moved = layout.read(&seams, 1).unwrap().unwrap();
        assert_eq!((moved.range(), moved.former_ranges()), (c, vec![a, b]));
        assert_eq!(moved.clone().moved_to(a).former_ranges(), [b, c], "back where it was");
        assert_eq!(moved.settled().moved_to(a).settled(), first.settled());
    }

    #[test]
    fn missing_member_data_is_refused_once_the_cluster_has_formed() {
        let dir = tempfile::tempdir().unwrap();
        let (layout, seams) = (Layout::new(dir.path()), Seams::system());
        let identity = Identity::new(&seams, 1, 20);
        layout.write(&seams, &identity).unwrap();
        assert!(layout.read(&seams, 1).unwrap().is_some(), "a first start was broken off");
        layout.write(&seams, &identity.settled()).unwrap();
        // The mount point of a disk that is not mounted.
        let member = layout.member(MemberId(1));
        std::fs::create_dir_all(&member).unwrap();
        let error = layout.read(&seams, 1).unwrap_err().to_string();
        assert!(error.contains("no data of the cluster's members"), "{error}");
        std::fs::write(member.join("identity"), "").unwrap();
        assert!(layout.read(&seams, 1).unwrap().is_some());
    }

    #[test]
    fn members_without_their_identity_are_not_taken_over() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("members")).unwrap();
        let error = Layout::new(dir.path()).read(&Seams::system(), 1).unwrap_err().to_string();
        assert!(error.contains("no cluster.json"), "{error}");
    }
}
