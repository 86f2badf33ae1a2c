//! The data directory: which member owns it, and the lock that keeps it to one process.
//!
//! Layout: `identity` (text: format, cluster, member, whether it never forms a cluster, and whether
//! there has been a log), `lock`, `log/`, `state/`, `transfer/`, `member` (which keeps etcd out), and
//! after a rebuild `damaged-state/`.
//! Invariants: a directory that belongs to another member or has an unknown format is left
//! untouched; only the owning user can read a member's files, including those of earlier releases;
//! a member whose log is missing does not start; one that was to join a cluster forms none.
//! A lost `identity` is derived from the log, whose segments name their owner.

use crate::error::Error;
use crate::options::MemberOptions;
use quorate_seams::{OsDisk, SharedDisk, disk};
use quorate_types::{ClusterId, MemberId};
use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

const FORMAT: &str = "quorate-member 1";
/// The line in `identity` of a member that was added to an existing cluster or restored from a
/// backup.
const FORMS_NO_CLUSTER: &str = "forms no cluster";
/// The line in `identity` of a member that has had a log.
const LOG_CREATED: &str = "log created";
/// The line in `identity` from a restore until the first start.
const NOT_STARTED: &str = "not started";

/// A data directory that this process owns until the value is dropped.
#[derive(Debug)]
pub(crate) struct DataDir {
    path: PathBuf,
    /// The contents of the file `identity`.
    identity: String,
    _lock: File,
}

impl DataDir {
    /// As [`DataDir::open`], after writing `identity` again if that is lost.
    pub(crate) fn of_member(
        disk: &SharedDisk,
        options: &MemberOptions,
        may_form: bool,
    ) -> Result<Self, Error> {
        let MemberOptions { data_dir: path, wal_dir, cluster, id, .. } = options;
        check_user(path)?;
        if derived_owner(disk, path, wal_dir.as_deref())? == Some((*cluster, *id)) {
            let _lock = lock(path)?;
            let file = path.join("identity");
            tracing::warn!("{} is missing or damaged; writing it again", file.display());
            // Each of these lines only makes the start more careful.
            let facts = [FORMS_NO_CLUSTER, NOT_STARTED, LOG_CREATED].join("\n");
            let text = format!("{FORMAT}\ncluster {cluster}\nmember {id}\n{facts}\n");
            disk::replace(&**disk, &file, text.as_bytes()).map_err(Error::io(&file))?;
        }
        Self::open(disk, path, *cluster, *id, may_form)
    }

    /// Opens and locks the directory for a member. A new directory becomes that member's, and
    /// records whether it may form a cluster.
    pub(crate) fn open(
        disk: &SharedDisk,
        path: &Path,
        cluster: ClusterId,
        member: MemberId,
        may_form: bool,
    ) -> Result<Self, Error> {
        check_user(path)?;
        disk.create_dir_all(path).map_err(Error::io(path))?;
        let lock = lock(path)?;
        let mut dir = Self { path: path.to_owned(), identity: String::new(), _lock: lock };
        let file = path.join("identity");
        if disk.exists(&file) {
            let bytes = disk::read(&**disk, &file).map_err(Error::io(&file))?;
            dir.identity = String::from_utf8_lossy(&bytes).into_owned();
            dir.check(cluster, member)?;
            restrict(path);
        } else if disk.exists(&dir.log()) || disk.exists(&dir.state()) {
            let reason = "it contains a log or a state, but no file `identity`".to_owned();
            return Err(Error::Damaged { path: dir.path, reason });
        } else {
            dir.identity = format!("{FORMAT}\ncluster {cluster}\nmember {member}\n");
            if !may_form {
                dir.identity.extend([FORMS_NO_CLUSTER, "\n"]);
            }
            disk::replace(&**disk, &file, dir.identity.as_bytes()).map_err(Error::io(&file))?;
            warn_of_others(path);
            keep_private(path);
        }
        keep_etcd_out(disk, path);
        Ok(dir)
    }

    /// Checks that a member that has had a log still has it. Without the log it would have
    /// forgotten its votes and the entries that it acknowledged; a single-member cluster would
    /// silently start over.
    pub(crate) fn check_log(&self, disk: &SharedDisk, log: &Path) -> Result<(), Error> {
        let has_files = |log: &Path| {
            let names = disk.list(log).unwrap_or_default();
            names.iter().any(|name| name.ends_with(".log"))
        };
        // A restored member may have its former id, and would replay its former log over the backup.
        let (own, is_restored) = (self.log(), self.records(NOT_STARTED));
        if is_restored && own.canonicalize().ok() != log.canonicalize().ok() && has_files(&own) {
            let (own, log) = (own.display(), log.display());
            let reason = format!(
                "this member was restored without --wal-dir, so its log is in {own}: empty {log}, \
                 and move those files there"
            );
            return Err(Error::Options { reason });
        }
        // Earlier releases did not record the log; there, a state shows that there was one.
        let had_log = self.records(LOG_CREATED) || disk.exists(&self.state());
        if !had_log || has_files(log) {
            return Ok(());
        }
        let (path, log) = (self.path.clone(), log.display());
        let reason = format!("the log files in {log} are missing (is their disk mounted?)");
        Err(Error::Damaged { path, reason })
    }

    /// Records durably that the member has a log, if that is not recorded yet. Call this once the
    /// log exists durably, and before anything is acknowledged.
    pub(crate) fn record_log(&mut self, disk: &SharedDisk) -> Result<(), Error> {
        if self.records(NOT_STARTED) {
            return self.write(disk, self.identity.replace(&format!("{NOT_STARTED}\n"), ""));
        }
        if self.records(LOG_CREATED) {
            return Ok(());
        }
        self.write(disk, format!("{}\n{LOG_CREATED}\n", self.identity.trim_end()))
    }

    /// The same for the log that a restore has created.
    pub(crate) fn record_restore(&mut self, disk: &SharedDisk) -> Result<(), Error> {
        self.write(disk, format!("{}\n{NOT_STARTED}\n{LOG_CREATED}\n", self.identity.trim_end()))
    }

    fn write(&mut self, disk: &SharedDisk, text: String) -> Result<(), Error> {
        let file = self.path.join("identity");
        disk::replace(&**disk, &file, text.as_bytes()).map_err(Error::io(&file))?;
        self.identity = text;
        Ok(())
    }

    /// Whether the member may form a cluster while its log is empty.
    pub(crate) fn may_form(&self) -> bool {
        !self.records(FORMS_NO_CLUSTER)
    }

    fn records(&self, fact: &str) -> bool {
        self.identity.lines().any(|line| line == fact)
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.path.join("log")
    }

    pub(crate) fn state(&self) -> PathBuf {
        self.path.join("state")
    }

    pub(crate) fn transfer(&self) -> PathBuf {
        self.path.join("transfer")
    }

    fn check(&self, cluster: ClusterId, member: MemberId) -> Result<(), Error> {
        let path = self.path.clone();
        let (found_cluster, found_member) = parse(&path, &self.identity)?;
        if (found_cluster, found_member) == (cluster, member) {
            Ok(())
        } else {
            Err(Error::Foreign { path, found_cluster, found_member, cluster, member })
        }
    }
}

/// Checks that no other user has run a member in a data directory, unless its files were opened to their group, as
/// Kubernetes does for `fsGroup`. It changes nothing.
///
/// # Errors
/// The directory is another user's.
pub fn check_user(path: &Path) -> Result<(), Error> {
    let file = path.join("identity");
    let is_shared = file.metadata().is_ok_and(|found| found.permissions().mode() & 0o020 != 0);
    if is_shared { Ok(()) } else { OsDisk::check_owner(&file).map_err(Error::io(path)) }
}

/// The cluster and member that own a data directory; `None` if it has not been used yet.
///
/// # Errors
/// Neither the identity file nor the log can be read, or another version wrote them.
pub fn owner(disk: &SharedDisk, path: &Path) -> Result<Option<(ClusterId, MemberId)>, Error> {
    owner_with_log(disk, path, None)
}

/// As [`owner`], for a member with this [`MemberOptions::wal_dir`].
///
/// # Errors
/// As [`owner`].
pub fn owner_with_log(
    disk: &SharedDisk,
    path: &Path,
    wal_dir: Option<&Path>,
) -> Result<Option<(ClusterId, MemberId)>, Error> {
    match derived_owner(disk, path, wal_dir)? {
        None => recorded_owner(disk, path),
        derived => Ok(derived),
    }
}

/// The owner that the log names, if the directory has been used and its `identity` is lost.
fn derived_owner(
    disk: &SharedDisk,
    path: &Path,
    wal_dir: Option<&Path>,
) -> Result<Option<(ClusterId, MemberId)>, Error> {
    let is_lost = match recorded_owner(disk, path) {
        Err(Error::Damaged { .. }) => true,
        recorded => recorded?.is_none() && disk.exists(&path.join("state")),
    };
    let log = wal_dir.map_or_else(|| path.join("log"), Path::to_owned);
    if !is_lost || !disk.exists(&log) {
        return Ok(None);
    }
    let found = quorate_log::Survey::read(&**disk, &log);
    let found = found.map_err(|source| Error::Log { path: log, source })?;
    Ok(found.identity.map(|identity| (identity.cluster, identity.member)))
}

fn recorded_owner(disk: &SharedDisk, path: &Path) -> Result<Option<(ClusterId, MemberId)>, Error> {
    let file = path.join("identity");
    if !disk.exists(&file) {
        return Ok(None);
    }
    let bytes = disk::read(&**disk, &file).map_err(Error::io(&file))?;
    parse(path, &String::from_utf8_lossy(&bytes)).map(Some)
}

fn parse(path: &Path, text: &str) -> Result<(ClusterId, MemberId), Error> {
    let path = path.to_owned();
    let mut lines = text.lines();
    let found = lines.next().unwrap_or_default();
    let has_format =
        found.strip_prefix("quorate-member ").is_some_and(|it| it.parse::<u32>().is_ok());
    if has_format && found != FORMAT {
        let (found, expected) = (format!("{found:?}"), format!("{FORMAT:?}"));
        return Err(Error::Format { path, found, expected });
    }
    let mut number = |name: &str| {
        let line = lines.next()?.strip_prefix(name)?;
        line.strip_prefix(' ')?.parse::<u64>().ok()
    };
    let ids = number("cluster").zip(number("member")).filter(|_| has_format);
    let Some((found_cluster, found_member)) = ids else {
        let reason = "its file `identity` cannot be read".to_owned();
        return Err(Error::Damaged { path, reason });
    };
    Ok((ClusterId(found_cluster), MemberId(found_member)))
}

/// Puts a file where etcd needs its directory. etcd would otherwise see no data of its own, and
/// serve an empty store.
fn keep_etcd_out(disk: &SharedDisk, path: &Path) {
    const TEXT: &str = "This directory holds Quorate's data, which etcd cannot read. This file keeps \
        etcd from starting here with an empty store.\nTo move to etcd, run `etcdctl snapshot save` \
        against quorate-etcd, and restore that snapshot with etcdutl.\n";
    let file = path.join("member");
    let name = file.display();
    if disk.exists(&file.join("snap")) {
        tracing::warn!(
            "etcd has run on this directory: what it stored in {name} is not part of this store; \
             move that away, or etcd can start here again"
        );
    } else if !disk.exists(&file)
        && let Err(error) = disk::replace(&**disk, &file, TEXT.as_bytes())
    {
        tracing::warn!("cannot write {name}, which keeps etcd from starting here: {error}");
    }
}

/// Removes other users' access to a member's directory and everything in it. Earlier releases let
/// them read it.
fn restrict(path: &Path) {
    let mut left = vec![path.to_owned()];
    while let Some(path) = left.pop() {
        match OsDisk::restrict(&path) {
            // Files may be deleted meanwhile, and a simulated disk has none in the real file
            // system.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => tracing::warn!(
                "cannot restrict the mode of {}, so other users may be able to read it: {error}",
                path.display()
            ),
            Ok(()) if path.is_symlink() => {}
            Ok(()) => {
                keep_private(&path);
                let entries = std::fs::read_dir(&path).into_iter().flatten().flatten();
                left.extend(entries.map(|entry| entry.path()));
            }
        }
    }
}

/// RocksDB creates files that others may read. Where the file system cannot prevent that, the mode
/// of the directory keeps others out.
fn keep_private(path: &Path) {
    if path.is_dir()
        && let Err(error) = OsDisk::keep_private(path)
    {
        tracing::debug!(
            path = %path.display(),
            %error,
            "cannot set a default ACL; new files keep the modes that their creator chooses"
        );
    }
}

/// Warns about the mode of a directory that existed before: it is its creator's to change. What is
/// created inside is private.
fn warn_of_others(path: &Path) {
    let mode = std::fs::metadata(path).map_or(0, |found| found.permissions().mode() & 0o777);
    if mode & 0o077 != 0 {
        let path = path.display();
        tracing::warn!("directory {path} has mode {mode:o}; set it to 700 to keep other users out");
    }
}

/// The operating system releases the lock when the process ends, however it ends.
fn lock(path: &Path) -> Result<File, Error> {
    let file = path.join("lock");
    let mut options = File::options();
    let lock = options.create(true).truncate(false).write(true).mode(0o600).open(&file);
    take_lock(path, lock.map_err(Error::io(&file))?)
}

/// Locks a directory without writing to it. If it has no lock file, no member runs there.
pub(crate) fn lock_if_used(path: &Path) -> Result<Option<File>, Error> {
    match File::open(path.join("lock")) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        lock => take_lock(path, lock.map_err(Error::io(path))?).map(Some),
    }
}

fn take_lock(path: &Path, lock: File) -> Result<File, Error> {
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(Error::InUse { path: path.to_owned() }),
        Err(TryLockError::Error(error)) => Err(Error::io(path.join("lock"))(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_log::{Identity, Options, RaftLog};
    use quorate_seams::{Crash, Disk, Seams, SimDisk};
    use quorate_test_support::{Need, require};

    const CLUSTER: ClusterId = ClusterId(7);
    const MEMBER: MemberId = MemberId(1);

    fn open(path: &Path, cluster: ClusterId, member: MemberId) -> Result<DataDir, Error> {
        DataDir::open(&Seams::system().disk, path, cluster, member, true)
    }

    /// Does what a member does with its directory on a simulated disk when it starts.
    fn start(disk: &SimDisk, path: &Path) -> Result<(), Error> {
        let disk = disk.shared();
        let mut dir = DataDir::open(&disk, path, CLUSTER, MEMBER, true)?;
        let log = dir.log();
        dir.check_log(&disk, &log)?;
        let identity = Identity { cluster: CLUSTER, member: MEMBER };
        let options = Options { segment_bytes: 4096, ..Options::default() };
        let opened = RaftLog::open(SharedDisk::clone(&disk), &log, identity, options);
        drop(opened.map_err(|source| Error::Log { path: log, source })?);
        dir.record_log(&disk)
    }

    #[test]
    fn a_directory_is_taken_once_and_only_by_its_member() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("data");
        let held = open(&path, CLUSTER, MEMBER).unwrap();
        assert!(matches!(open(&path, CLUSTER, MEMBER), Err(Error::InUse { .. })));
        drop(held);
        drop(open(&path, CLUSTER, MEMBER).unwrap());
        let before = std::fs::read(path.join("identity")).unwrap();
        for (cluster, member) in [(ClusterId(8), MEMBER), (CLUSTER, MemberId(2))] {
            let error = open(&path, cluster, member).unwrap_err();
            assert!(matches!(error, Error::Foreign { .. }), "{error}");
            assert!(error.to_string().contains(path.to_str().unwrap()), "{error}");
        }
        assert_eq!(std::fs::read(path.join("identity")).unwrap(), before);
    }

    #[test]
    fn etcd_cannot_create_its_directory_but_keeps_one_that_it_has() {
        let root = tempfile::tempdir().unwrap();
        let etcds = root.path().join("member");
        // A new directory, then one of an earlier release.
        for _ in 0..2 {
            drop(open(root.path(), CLUSTER, MEMBER).unwrap());
            std::fs::create_dir_all(etcds.join("snap")).unwrap_err();
            std::fs::remove_file(&etcds).unwrap();
        }
        std::fs::create_dir_all(etcds.join("snap")).unwrap();
        drop(open(root.path(), CLUSTER, MEMBER).unwrap());
        assert!(etcds.join("snap").is_dir());
    }

    #[test]
    fn the_directory_of_another_user_is_refused_unless_it_is_shared() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join("identity");
        drop(open(root.path(), CLUSTER, MEMBER).unwrap());
        let given = std::os::unix::fs::chown(&file, Some(4711), None);
        let Some(()) = require(Need::Privilege("root, for chown"), given) else { return };
        let error = open(root.path(), CLUSTER, MEMBER).unwrap_err().to_string();
        assert!(error.contains("belongs to user 4711"), "{error}");
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o660)).unwrap();
        open(root.path(), CLUSTER, MEMBER).unwrap();
    }

    #[test]
    fn opening_restricts_the_permissions_of_an_earlier_release() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("data");
        drop(open(&path, CLUSTER, MEMBER).unwrap());
        std::fs::create_dir_all(path.join("log")).unwrap();
        std::fs::write(path.join("log/1.log"), "").unwrap();
        let all = ["", "identity", "lock", "log", "log/1.log"].map(|name| path.join(name));
        for path in &all {
            let open = if path.is_dir() { 0o755 } else { 0o644 };
            std::fs::set_permissions(path, PermissionsExt::from_mode(open)).unwrap();
        }
        drop(open(&path, CLUSTER, MEMBER).unwrap());
        for path in &all {
            let mode = std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
            let wanted = if path.is_dir() { 0o700 } else { 0o600 };
            assert_eq!(mode, wanted, "{}: {mode:o}", path.display());
        }
    }

    #[test]
    fn a_state_without_its_log_is_refused_and_the_log_named() {
        let root = tempfile::tempdir().unwrap();
        let disk = Seams::system().disk;
        let dir = open(root.path(), CLUSTER, MEMBER).unwrap();
        let log = dir.log();
        dir.check_log(&disk, &log).unwrap();
        std::fs::create_dir(dir.state()).unwrap();
        let error = dir.check_log(&disk, &log).unwrap_err().to_string();
        assert!(error.contains(log.to_str().unwrap()), "{error}");
        std::fs::create_dir(&log).unwrap();
        std::fs::write(log.join("1.spare"), "").unwrap();
        assert!(matches!(dir.check_log(&disk, &log), Err(Error::Damaged { .. })));
        std::fs::write(log.join("1.log"), "").unwrap();
        dir.check_log(&disk, &log).unwrap();
    }

    #[test]
    fn a_missing_log_is_detected_without_a_state() {
        let root = tempfile::tempdir().unwrap();
        let disk = SimDisk::new();
        start(&disk, root.path()).unwrap();
        let disk = disk.crash(Crash::LoseAll, 0);
        let log = root.path().join("log");
        for name in disk.list(&log).unwrap() {
            disk.remove_file(&log.join(name)).unwrap();
        }
        let error = start(&disk, root.path()).unwrap_err();
        assert!(matches!(error, Error::Damaged { .. }), "{error}");
        assert!(error.to_string().contains(log.to_str().unwrap()), "{error}");
    }

    #[test]
    fn a_first_start_that_is_cut_off_anywhere_can_be_repeated() {
        let root = tempfile::tempdir().unwrap();
        for changes in 0.. {
            let disk = SimDisk::new();
            disk.power_off_after(changes);
            let done = start(&disk, root.path()).is_ok();
            for crash in [Crash::KeepAll, Crash::LoseAll, Crash::Prefix, Crash::Tear] {
                start(&disk.crash(crash, changes), root.path()).unwrap();
            }
            if done {
                break;
            }
        }
    }

    #[test]
    fn the_log_marker_is_appended_once_and_backward_compatibly() {
        let root = tempfile::tempdir().unwrap();
        let (disk, file) = (SimDisk::new(), root.path().join("identity"));
        let open = || DataDir::open(&disk.shared(), root.path(), CLUSTER, MEMBER, true).unwrap();
        let mut dir = open();
        let before = disk::read(&disk, &file).unwrap();
        dir.record_log(&disk.shared()).unwrap();
        drop(dir);
        let syncs = disk.data_syncs();
        open().record_log(&disk.shared()).unwrap();
        assert_eq!(disk.data_syncs(), syncs);
        let after = disk::read(&disk, &file).unwrap();
        assert_eq!(after, [&before[..], b"log created\n"].concat());
    }

    #[test]
    fn other_versions_and_ownerless_data_are_refused_untouched() {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("identity"), "quorate-member 9\n").unwrap();
        assert!(matches!(open(root.path(), CLUSTER, MEMBER), Err(Error::Format { .. })));
        for damaged in [format!("{FORMAT}\ncluster x\n"), "\0".repeat(512), String::new()] {
            std::fs::write(root.path().join("identity"), damaged).unwrap();
            assert!(matches!(open(root.path(), CLUSTER, MEMBER), Err(Error::Damaged { .. })));
        }
        std::fs::remove_file(root.path().join("identity")).unwrap();
        std::fs::create_dir(root.path().join("log")).unwrap();
        assert!(matches!(open(root.path(), CLUSTER, MEMBER), Err(Error::Damaged { .. })));
        assert!(!root.path().join("identity").exists());
    }
}
