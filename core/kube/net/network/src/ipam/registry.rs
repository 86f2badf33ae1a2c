//! Records which address range belongs to which cluster on this machine, even while the cluster is
//! stopped.
//!
//! Every data directory with a range has an entry: a small file in a directory that all users of
//! the machine share. Its one line, such as `127.16.0.0/16 3 6ab1e2b0-… /srv/shop/cluster.json`,
//! has the range, a number that grows with every claim, the cluster (the uid of its namespace
//! `default`, or `-`) and a file in the data directory. The entry is valid for as long as that file
//! exists, or processes run that were started from the directory. If two clusters have entries for
//! the same range, the later entry wins.
//!
//! Invariants: a process that claims a range first holds its mark (see [`RangeClaim`]) and its
//! [lock](crate::ipam::range_lock), so no two processes claim it at the same time, whichever entries they
//! see. A range in which any process has a socket is never given to another cluster.

use crate::ipam::range_lock::{self, RangeLock};
use crate::machine::arguments;
use crate::machine::sockets::octets_in_use;
use crate::{ClusterRange, Error, RangeClaim};
use quorate_seams::SharedClock;
use quorate_types::Uid;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Writable for every user, and kept across reboots.
const SHARED: &str = "/var/tmp/quorate";
/// How often a cluster tries to get its own range before it takes another one: the process that
/// held it may just be exiting.
const ATTEMPTS: u32 = 20;
/// Time between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The entries of a machine.
#[derive(Clone, Debug)]
pub struct RangeRegistry {
    dir: PathBuf,
}

/// The owner of a range. All data directories of one cluster share its range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeOwner {
    /// A file in the data directory, with an absolute path; once it is deleted the range is free
    /// again.
    pub file: PathBuf,
    /// The uid of the cluster's namespace `default`, if it is known.
    pub cluster: Option<Uid>,
}

/// A range and the data directory that it belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeEntry {
    /// The range.
    pub range: ClusterRange,
    /// The owner of the range.
    pub owner: RangeOwner,
    /// Higher than those of all earlier claims.
    number: u64,
}

impl RangeRegistry {
    /// The registry that all users of this machine share, in `/var/tmp/quorate`.
    #[must_use]
    pub fn shared() -> Self {
        Self::at(SHARED)
    }

    /// A registry in another directory.
    #[must_use]
    pub fn at(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into() }
    }

    /// The valid entries, sorted by range. For a range with several entries, only the latest.
    #[must_use]
    pub fn entries(&self) -> Vec<RangeEntry> {
        let mut entries: Vec<RangeEntry> =
            self.files().into_iter().map(|(_, entry)| entry).filter(RangeEntry::counts).collect();
        entries.sort_by_key(|entry| (entry.range.octet(), Reverse(entry.number)));
        entries.dedup_by_key(|entry| entry.range);
        entries
    }

    /// The entry of a range, if it belongs to another owner.
    #[must_use]
    pub fn other_owner(&self, range: ClusterRange, owner: &RangeOwner) -> Option<RangeEntry> {
        self.others(Some(owner)).into_iter().find(|entry| entry.range == range.loopback())
    }

    /// Whether a range is free: it has no owner, and no process has a socket in it.
    #[must_use]
    pub fn is_free(&self, range: ClusterRange) -> bool {
        let range = range.loopback();
        !octets_in_use().contains(&range.octet())
            && self.entries().iter().all(|entry| entry.range != range)
    }

    fn others(&self, owner: Option<&RangeOwner>) -> Vec<RangeEntry> {
        let mut entries = self.entries();
        entries.retain(|entry| owner.is_none_or(|owner| !entry.owner.is_same(owner)));
        entries
    }

    /// Claims a range and records it: the wanted one if no other cluster owns or uses it, otherwise
    /// a free one. The owner's file may be created after this call, as long as the claim is held.
    ///
    /// When no range is free, this takes one from a stopped cluster that has no running processes;
    /// that cluster gets another range when it starts.
    ///
    /// # Errors
    /// [`Error::AllRangesInUse`], or the machine's loopback addresses cannot be used.
    pub async fn claim(
        &self,
        clock: &SharedClock,
        owner: &RangeOwner,
        wanted: Option<ClusterRange>,
    ) -> Result<RangeClaim, Error> {
        let owner = &self.recognised(owner);
        if let Some(range) = wanted {
            for _ in 0..ATTEMPTS {
                if self.other_owner(range, owner).is_some() {
                    break;
                }
                if let Some(claim) = self.try_claim(range)? {
                    self.enter(range, owner);
                    return Ok(claim);
                }
                clock.sleep(RETRY_INTERVAL).await;
            }
        }
        let claim = self.claim_any(Some(owner))?;
        self.enter(claim.range(), owner);
        Ok(claim)
    }

    /// Adds the cluster's uid to the owner, if an earlier entry has it. A starting cluster does not
    /// know its uid yet, and without it its other data directories would look like another
    /// cluster's.
    fn recognised(&self, owner: &RangeOwner) -> RangeOwner {
        let before = self.files().into_iter().map(|(_, entry)| entry.owner);
        let mut before = before.filter(|before| before.is_same_directory(owner));
        let cluster = owner.cluster.clone().or_else(|| before.find_map(|before| before.cluster));
        RangeOwner { file: owner.file.clone(), cluster }
    }

    /// Claims a range for as long as this process holds it, for a cluster without a data directory.
    ///
    /// # Errors
    /// As [`RangeRegistry::claim`].
    pub fn claim_for_process(&self) -> Result<RangeClaim, Error> {
        self.claim_any(None)
    }

    fn claim_any(&self, owner: Option<&RangeOwner>) -> Result<RangeClaim, Error> {
        let (known, busy) = (self.others(owner), octets_in_use());
        let taken: BTreeSet<u8> = known.iter().map(|entry| entry.range.octet()).collect();
        let quiet = |range: &ClusterRange| !busy.contains(&range.octet());
        let free = ClusterRange::all().filter(quiet).filter(|it| !taken.contains(&it.octet()));
        for range in free {
            // Another process may have recorded and released the range since the entries were read.
            if let Some(claim) = self.try_claim(range)?
                && !self.others(owner).iter().any(|entry| entry.range == range)
            {
                return Ok(claim);
            }
        }
        let mut stopped: Vec<&RangeEntry> = known
            .iter()
            .filter(|entry| quiet(&entry.range) && !entry.owner.has_processes())
            .collect();
        stopped.sort_by_key(|entry| entry.number);
        for entry in stopped {
            if let Some(claim) = self.try_claim(entry.range)?
                && self.others(owner).contains(entry)
            {
                tracing::warn!(range = %entry.range, data_dir = %entry.owner.data_dir().display(),
                    "no free range of loopback addresses, taking that of a stopped cluster: it gets another one when it starts");
                return Ok(claim);
            }
        }
        let holders = known.iter().map(ToString::to_string).collect();
        Err(Error::AllRangesInUse { holders, registry: self.dir.clone() })
    }

    /// Takes a range's mark and lock; `None` if another process has one of them.
    fn try_claim(&self, range: ClusterRange) -> Result<Option<RangeClaim>, Error> {
        let Some(claim) = RangeClaim::try_hold(range)? else { return Ok(None) };
        match self.create_dir().and_then(|()| RangeLock::try_lock(&self.dir, range)) {
            Ok(lock) => Ok(lock.map(|lock| claim.with_lock(lock))),
            // The mark is enough within this network namespace.
            Err(error) => {
                tracing::debug!(registry = %self.dir.display(), %range, %error, "cannot lock the range");
                Ok(Some(claim))
            }
        }
    }

    /// Records a range, and replaces earlier entries of the owner's directory. The caller, or
    /// another process of the same cluster, must hold the range's mark.
    ///
    /// Without an entry the range is the cluster's own only while it runs. That is no reason not to
    /// start, so a failure is only logged.
    pub fn enter(&self, range: ClusterRange, owner: &RangeOwner) {
        let before = self.files();
        let number = before.iter().map(|(_, entry)| entry.number).max().unwrap_or(0) + 1;
        // The private ranges belong to the loopback range.
        let range = range.loopback();
        let entry = RangeEntry { range, owner: owner.clone(), number };
        if let Err(error) = self.write(entry) {
            tracing::warn!(registry = %self.dir.display(), %range, %error,
                "cannot record the range of loopback addresses: another cluster may take it while this one is stopped");
            return;
        }
        for (path, old) in before {
            if old.owner.is_same_directory(owner) || !old.counts() {
                // Entries of other users remain until these users start a cluster.
                let _ = fs::remove_file(path);
            }
        }
    }

    /// Removes the entries of a data directory that this user may remove.
    pub fn leave(&self, data_dir: &Path) {
        for (path, entry) in self.files() {
            if entry.owner.data_dir().starts_with(data_dir) {
                let _ = fs::remove_file(path);
            }
        }
    }

    fn create_dir(&self) -> io::Result<()> {
        if !self.dir.exists() {
            fs::create_dir_all(&self.dir)?;
            // Like `/tmp`: every user can create entries, but not remove those of others.
            fs::set_permissions(&self.dir, fs::Permissions::from_mode(0o1777))?;
        }
        Ok(())
    }

    fn write(&self, mut entry: RangeEntry) -> io::Result<()> {
        self.create_dir()?;
        // Another process may enter the same number at the same time.
        for _ in 0..ATTEMPTS {
            let name = format!("127.{}-{}", entry.range.octet(), entry.number);
            match File::create_new(self.dir.join(name)) {
                Ok(mut file) => {
                    file.set_permissions(fs::Permissions::from_mode(0o644))?;
                    return file.write_all(&entry.line());
                }
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => entry.number += 1,
                Err(error) => return Err(error),
            }
        }
        Err(io::ErrorKind::AlreadyExists.into())
    }

    /// All readable entries, with the paths of their files.
    fn files(&self) -> Vec<(PathBuf, RangeEntry)> {
        let paths = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let paths = paths.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
        let paths = paths.map(|entry| entry.path());
        paths
            .filter(|path| path.extension().is_none_or(|it| it != range_lock::EXTENSION))
            .filter_map(|path| Some((path.clone(), RangeEntry::parse(&fs::read(path).ok()?)?)))
            .collect()
    }
}

impl RangeOwner {
    /// The data directory.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        self.file.parent().unwrap_or(&self.file)
    }

    fn is_same(&self, other: &Self) -> bool {
        self.is_same_directory(other)
            || self.is_node_of(other)
            || (self.cluster.is_some() && self.cluster == other.cluster)
    }

    /// The nodes of a server belong to whichever cluster is restored in its directory.
    fn is_node_of(&self, server: &Self) -> bool {
        self.data_dir().parent() == Some(&server.data_dir().join("nodes"))
    }

    /// Compares the directories themselves, because one directory can have several paths.
    fn is_same_directory(&self, other: &Self) -> bool {
        let file = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
        let same = file(&self.file).is_some_and(|own| file(&other.file) == Some(own));
        same || self.file == other.file
    }

    /// Whether the file exists, as far as this user can see.
    fn exists(&self) -> bool {
        use io::ErrorKind::{NotADirectory, NotFound};
        !fs::metadata(&self.file)
            .is_err_and(|error| matches!(error.kind(), NotFound | NotADirectory))
    }

    /// Whether processes run that were started with a path in the data directory, as the shims of
    /// pods are.
    fn has_processes(&self) -> bool {
        let dir = self.data_dir();
        arguments().iter().any(|path| path != dir && path.starts_with(dir))
    }
}

impl RangeEntry {
    fn counts(&self) -> bool {
        self.owner.exists() || self.owner.has_processes()
    }

    /// Parses an entry; `None` if its line is incomplete.
    fn parse(line: &[u8]) -> Option<Self> {
        let mut fields = line.strip_suffix(b"\n")?.splitn(4, |byte| *byte == b' ');
        let mut text = || std::str::from_utf8(fields.next()?).ok();
        let (range, number) = (text()?.parse().ok()?, text()?.parse().ok()?);
        let cluster = Some(text()?).filter(|uid| *uid != "-").map(Uid::from_stored);
        let file = PathBuf::from(OsStr::from_bytes(fields.next()?));
        Some(Self { range, owner: RangeOwner { file, cluster }, number })
    }

    fn line(&self) -> Vec<u8> {
        let RangeOwner { file, cluster } = &self.owner;
        let cluster = cluster.as_ref().map_or("-", Uid::as_str);
        let head = format!("{} {} {cluster} ", self.range, self.number).into_bytes();
        [&head, file.as_os_str().as_bytes(), b"\n"].concat()
    }
}

impl fmt::Display for RangeEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.range, self.owner.data_dir().display())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::future::join_all;
    use quorate_seams::SystemClock;

    fn owner(root: &Path, name: &str) -> RangeOwner {
        let dir = root.join(name);
        fs::create_dir_all(&dir).unwrap();
        let file = dir.join("cluster.json");
        fs::write(&file, "{}").unwrap();
        RangeOwner { file, cluster: None }
    }

    async fn claim(
        registry: &RangeRegistry,
        owner: &RangeOwner,
        wanted: Option<ClusterRange>,
    ) -> RangeClaim {
        registry.claim(&SystemClock::shared(), owner, wanted).await.unwrap()
    }

    /// A range that other clusters on this machine are unlikely to take, because they start with
    /// the lowest.
    fn remote(test: u32) -> ClusterRange {
        let place = (std::process::id() + test * 17) % 100;
        ClusterRange::new(150 + u8::try_from(place).unwrap())
    }

    #[tokio::test]
    async fn a_range_belongs_to_its_directory_until_that_is_deleted() {
        let root = tempfile::tempdir().unwrap();
        let registry = RangeRegistry::at(root.path().join("registry"));
        let (first, second) = (owner(root.path(), "first"), owner(root.path(), "second"));
        let range = claim(&registry, &first, Some(remote(0))).await.range();
        // The cluster is stopped, but no other one gets its range.
        let other = claim(&registry, &second, Some(range)).await.range();
        assert_ne!(other, range);
        assert_eq!(claim(&registry, &first, Some(range)).await.range(), range);
        assert!(!registry.is_free(range));
        let owners: Vec<_> = registry.entries().into_iter().map(|entry| entry.owner).collect();
        assert!(owners.contains(&first) && owners.contains(&second) && owners.len() == 2);

        fs::remove_dir_all(first.data_dir()).unwrap();
        assert_eq!(registry.other_owner(range, &second), None);
        assert!(registry.is_free(range.private().next().unwrap_or(range)));
        assert_eq!(claim(&registry, &second, Some(range)).await.range(), range);
        assert_eq!(registry.entries().len(), 1, "a directory has one range");
        registry.leave(first.data_dir());
        assert_eq!(registry.entries().len(), 1);
        registry.leave(second.data_dir());
        assert_eq!(registry.entries(), []);
    }

    #[tokio::test]
    async fn a_range_with_a_listener_is_not_claimed() {
        let root = tempfile::tempdir().unwrap();
        let registry = RangeRegistry::at(root.path().join("registry"));
        let first = owner(root.path(), "first");
        let range = claim(&registry, &first, Some(remote(1))).await.range();
        let pod = std::net::TcpListener::bind((range.node_subnet(1), 0)).unwrap();
        fs::remove_dir_all(first.data_dir()).unwrap();
        let claims: Vec<_> = (0..3).map(|_| registry.claim_for_process().unwrap()).collect();
        assert!(claims.iter().all(|claim| claim.range() != range));
        drop(pod);
    }

    #[test]
    fn a_restored_server_takes_the_range_of_its_own_nodes() {
        let root = tempfile::tempdir().unwrap();
        let (registry, range) = (RangeRegistry::at(root.path().join("registry")), remote(0));
        let of = |name, uid| RangeOwner {
            cluster: Some(Uid::from_stored(uid)),
            ..owner(root.path(), name)
        };
        registry.enter(range, &of("a/nodes/a", "former"));
        assert_eq!(registry.other_owner(range, &of("a", "restored")), None);
        assert!(registry.other_owner(range, &of("b", "restored")).is_some());
    }

    #[tokio::test]
    async fn directories_of_one_cluster_share_its_range_and_others_do_not() {
        let root = tempfile::tempdir().unwrap();
        let registry = RangeRegistry::at(root.path().join("registry"));
        let [a, b, c] = ["a", "b", "c"].map(|name| {
            let uid = if name == "c" { "2" } else { "1" };
            RangeOwner { cluster: Some(Uid::from_stored(uid)), ..owner(root.path(), name) }
        });
        let range = claim(&registry, &a, Some(remote(2))).await.range();
        assert_eq!(registry.other_owner(range, &b), None);
        registry.enter(range, &b);
        assert_eq!(registry.other_owner(range, &a), None);
        fs::remove_dir_all(a.data_dir()).unwrap();
        let entry = registry.other_owner(range, &c).expect("it is still the cluster's");
        assert_eq!(entry.owner, b);

        // A restarted cluster does not know its uid yet; the entry of its directory has it.
        let again = owner(root.path(), "a");
        registry.enter(range, &RangeOwner { cluster: b.cluster.clone(), ..again.clone() });
        registry.enter(range, &b);
        assert_eq!(claim(&registry, &again, Some(range)).await.range(), range);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn concurrent_claims_get_distinct_ranges() {
        let root = tempfile::tempdir().unwrap();
        let registry = RangeRegistry::at(root.path().join("registry"));
        let owners: Vec<_> = (0..40).map(|at| owner(root.path(), &at.to_string())).collect();
        let tasks = owners.iter().cloned().map(|owner| {
            let registry = registry.clone();
            quorate_seams::spawn(async move {
                // The claim is dropped at once, so only the entry keeps the range from the others.
                claim(&registry, &owner, None).await.range().octet()
            })
        });
        let claimed =
            join_all(tasks.collect::<Vec<_>>().into_iter().map(quorate_seams::Task::join)).await;
        let distinct: BTreeSet<u8> = claimed.into_iter().map(|octet| octet.unwrap()).collect();
        assert_eq!(distinct.len(), owners.len());
        assert_eq!(registry.entries().len(), owners.len());
    }

    #[test]
    fn an_entry_round_trips_and_a_truncated_one_is_ignored() {
        let file = PathBuf::from("/srv/my shop/cluster.json");
        for cluster in [None, Some(Uid::from_stored("6ab1e2b0"))] {
            let owner = RangeOwner { file: file.clone(), cluster };
            let entry = RangeEntry { range: ClusterRange::new(16), owner, number: 7 };
            let line = entry.line();
            assert_eq!(RangeEntry::parse(&line).as_ref(), Some(&entry));
            assert!((0..line.len()).all(|end| RangeEntry::parse(&line[..end]).is_none()));
        }
    }
}
