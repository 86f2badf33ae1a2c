//! The journal: one small file per pod that records which runs were begun and how they ended.
//!
//! The pod worker writes the record before it carries out the decision that changed it. After a
//! crash of the agent, each step has therefore either not been done, or the executor knows its
//! result under the task's identity.
//!
//! Invariants: a record is replaced as a whole (temporary file, rename), so readers see either the
//! old or the new one. A write is not synced to disk: the page cache survives a crash of the agent,
//! which is all that the order above requires. After a crash of the machine, none of the node's
//! tasks is running. A record that is then missing, torn or outdated is corrected from the executor's
//! tasks and the pod's status (see the agent's `supervise`). A run that neither of them shows is repeated, so
//! the record is synced once its pod has ended, before that is reported. A run that must not be
//! repeated also gets a durable file of its own before its task starts (see `launch`).
//!
//! Records have checksums, and each has a backup that stands in for it if it is damaged. The backup
//! is written first, so it is never the older of the two.
//!
//! The format number of a record also stands for the files that executors keep of that pod. An
//! agent does not start on a record of another format: it would take the pod for lost.
//!
//! Unstable: only for Quorate's own crates.

mod launch;

pub use launch::Launch;

use crate::machine::{Notes, PodRecord};
use crate::support::{if_exists, ignore_not_found};
use quorate_executor::record;
use quorate_seams::disk::{self, Open};
use quorate_seams::{SharedDisk, spawn_blocking};
use quorate_types::Uid;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

/// The extensions of a pod's files.
const RECORD: &str = "json";
const BACKUP: &str = "backup";
const TEMPORARY: &str = "tmp";

/// The format that this program reads and writes.
const FORMAT: u32 = 1;

/// The content of a file: its format, and the fields of `T`.
#[derive(Serialize, Deserialize)]
struct Numbered<T> {
    /// Records of the first release have format 1 without saying so.
    format: Option<u32>,
    #[serde(flatten)]
    content: T,
}

/// The journal's entry for a pod. Its file holds the fields of the record and one more field for
/// the notes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    #[serde(flatten)]
    pub record: PodRecord,
    /// Missing in entries of earlier releases.
    #[serde(default)]
    pub notes: Notes,
}

/// A file or directory cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{what} {}: {source}", path.display())]
pub struct FileError {
    /// The operation that failed.
    pub what: &'static str,
    pub path: PathBuf,
    pub source: io::Error,
}

/// The records of all pods on a node.
#[derive(Clone, Debug)]
pub struct Journal {
    disk: SharedDisk,
    dir: PathBuf,
}

impl Journal {
    /// Opens the journal in a directory, creating it if need be.
    pub fn open(disk: SharedDisk, dir: PathBuf) -> Result<Self, FileError> {
        disk.create_dir_all(&dir).map_err(failed("cannot create the journal's directory", &dir))?;
        Ok(Self { disk, dir })
    }

    /// The entries of all pods. Damaged files are renamed, with a warning; one of another format is
    /// an error.
    pub fn load(&self) -> Result<Vec<Entry>, FileError> {
        let names = self.disk.list(&self.dir).map_err(failed("cannot list", &self.dir))?;
        let files = names.iter().filter_map(|name| name.rsplit_once('.'));
        let pods: BTreeSet<&str> =
            files.filter(|(_, kind)| [RECORD, BACKUP].contains(kind)).map(|(pod, _)| pod).collect();
        let mut entries = Vec::new();
        for pod in pods {
            let [record, backup] = [RECORD, BACKUP].map(|kind| self.path(pod, kind));
            entries.extend(self.load_file(&record)?.or(self.load_file(&backup)?));
        }
        self.add_launches(&names, &mut entries)?;
        for entry in &entries {
            // This replaces damaged files, and adds checksums to those of earlier releases.
            if let Err(error) = self.save(entry) {
                tracing::warn!(pod = %entry.record.name, %error, "cannot rewrite a journal record");
            }
        }
        Ok(entries)
    }

    fn load_file(&self, path: &Path) -> Result<Option<Entry>, FileError> {
        let read = if_exists(disk::read(&*self.disk, path)).map_err(failed("cannot read", path))?;
        let Some(bytes) = read else { return Ok(None) };
        check_format(&bytes).map_err(failed("cannot read", path))?;
        match record::decode(&bytes) {
            Ok(entry) => Ok(Some(entry)),
            Err(error) => {
                let aside = record::damaged_path(path);
                tracing::warn!(path = %path.display(), %error, moved_to = %aside.display(), "damaged journal record, renamed the file");
                disk::rename(&*self.disk, path, &aside).map_err(failed("cannot rename", path))?;
                Ok(None)
            }
        }
    }

    /// Replaces the record of a pod.
    pub async fn write(&self, entry: &Entry) -> io::Result<()> {
        let (journal, entry) = (self.clone(), entry.clone());
        spawn_blocking(move || journal.save(&entry))
            .await
            .unwrap_or_else(|| Err(io::Error::other("the thread that wrote the journal panicked")))
    }

    /// Makes the entry that was written last survive a power failure. It is written again, because a sync that follows
    /// a failed one proves nothing.
    pub async fn sync(&self, entry: &Entry) -> io::Result<()> {
        self.replace(self.path(entry.record.uid.as_str(), RECORD), encode(entry)?).await
    }

    async fn replace(&self, path: PathBuf, bytes: Vec<u8>) -> io::Result<()> {
        let disk = self.disk.clone();
        let replaced = spawn_blocking(move || disk::replace(&*disk, &path, &bytes));
        replaced.await.ok_or_else(|| io::Error::other("the thread that synced it panicked"))?
    }

    /// Writes the backup and the record, unless they are up to date.
    fn save(&self, entry: &Entry) -> io::Result<()> {
        let bytes = encode(entry)?;
        let [path, backup] = [RECORD, BACKUP].map(|it| self.path(entry.record.uid.as_str(), it));
        let disk = &*self.disk;
        let differs = |path: &Path| !disk::read(disk, path).is_ok_and(|known| known == bytes);
        if differs(&backup) {
            // Replacing a file atomically takes longer, and the record is intact meanwhile.
            create(disk, &backup, &bytes)?;
        }
        if differs(&path) {
            let temporary = path.with_extension(TEMPORARY);
            create(disk, &temporary, &bytes)?;
            disk.rename(&temporary, &path)?;
        }
        Ok(())
    }

    /// The record of a pod, if there is one.
    pub async fn read(&self, pod: &Uid) -> io::Result<Option<Entry>> {
        let disk = self.disk.clone();
        let [path, backup] = [RECORD, BACKUP].map(|kind| self.path(pod.as_str(), kind));
        let read = spawn_blocking(move || {
            let read = |path: &Path| record::decode::<Entry>(&disk::read(&*disk, path)?);
            read(&path).or_else(|error| match error.kind() {
                io::ErrorKind::InvalidData => read(&backup).map_err(|_| error),
                _ => Err(error),
            })
        });
        if_exists(read.await.ok_or_else(|| io::Error::other("the thread that read it panicked"))?)
    }

    /// Removes the files of a pod, including damaged and unfinished ones.
    pub async fn remove(&self, pod: &Uid) -> io::Result<()> {
        let Self { disk, dir } = self.clone();
        let prefix = format!("{pod}.");
        let record = self.path(pod.as_str(), RECORD);
        let remove = move || {
            let names = if_exists(disk.list(&dir))?.unwrap_or_default();
            for name in names.iter().filter(|name| name.starts_with(&prefix)) {
                let path = dir.join(name);
                if name.ends_with(TEMPORARY) {
                    // Nobody reads this one, so it must not hold up the pod's deletion.
                    drop(disk.remove_file(&path));
                } else if path != record {
                    ignore_not_found(disk.remove_file(&path))?;
                }
            }
            // It goes last, because the other files may be older.
            ignore_not_found(disk.remove_file(&record))
        };
        spawn_blocking(remove).await.unwrap_or(Ok(()))
    }

    fn path(&self, pod: &str, extension: &str) -> PathBuf {
        self.dir.join(format!("{pod}.{extension}"))
    }
}

fn encode(entry: &Entry) -> io::Result<Vec<u8>> {
    record::encode(&Numbered { format: Some(FORMAT), content: entry })
}

pub(crate) fn failed(
    what: &'static str,
    path: &Path,
) -> impl FnOnce(io::Error) -> FileError + use<> {
    let path = path.to_owned();
    move |source| FileError { what, path, source }
}

/// Fails if a record says that it has another format.
fn check_format(bytes: &[u8]) -> io::Result<()> {
    match record::decode::<Numbered<IgnoredAny>>(bytes) {
        Ok(Numbered { format: Some(found), .. }) if found != FORMAT => {
            let reason = format!(
                "it has format {found}, but this program reads format {FORMAT}: use the version that wrote it"
            );
            Err(io::Error::new(io::ErrorKind::InvalidData, reason))
        }
        _ => Ok(()),
    }
}

/// Writes a new file in place of any that exists.
fn create(disk: &dyn disk::Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    if disk.exists(path) {
        disk.remove_file(path)?;
    }
    disk.open(path, Open::CreateNew)?.write_at(0, &[bytes])
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::OsDisk;
    use std::collections::BTreeMap;
    use std::sync::Arc;

    fn entry(uid: &str) -> Entry {
        let record = PodRecord {
            uid: Uid::from_stored(uid),
            pod_ip: Some([127, 10, 1, 2].into()),
            containers: BTreeMap::from([("main".into(), Default::default())]),
            ..crate::machine::world::record()
        };
        let mut notes = Notes::default();
        notes.note_boot("b-1", &record);
        Entry { record, notes }
    }

    /// A record as the first release wrote it.
    const FIRST: &str = r#"{"uid":"a1","namespace":"shop","name":"web-0","executor":"process","pod_ip":"127.10.1.2",
        "grace_seconds":30,"accepted_ms":1767225600000,"containers":{"main":{"attempt":2,"started":{"started_ms":
        1767225601000,"pid":77,"external_id":"process://77"},"ended":null,"last":{"exit":{"code":1,"signal":null,"cause":
        "Normal","started_ms":1767225600100,"finished_ms":1767225600900},"external_id":"process://76"},"level":1}},
        "eviction":null}"#;

    /// A record as commit 90ea89c9 wrote it, the last one without checksums.
    const UNCHECKED: &str = r#"{"format":1,"uid":"33c6bc21-fdb4-4580-a984-74c3691f695f","namespace":"default",
        "name":"web","executor":"process","pod_ip":"127.16.1.2","grace_seconds":30,
        "accepted_ms":1798269242653,"containers":{"main":{"attempt":0,
        "started":{"started_ms":1798269242723,"pid":12118,"external_id":"process://12118"},
        "ended":null,"last":null,"level":0}},"eviction":null,
        "notes":{"boot":"4e2de311-85fd-4784-b806-b96d795d3148","runs":{"main":{"outdated":false,
        "image":"file:///bin/sleep","replaced":false,"interrupted":false}}}}"#;

    #[test]
    fn a_record_of_the_first_release_is_read() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("a1.json"), FIRST).unwrap();
        let journal = Journal::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
        let found = journal.load().unwrap();
        let [Entry { record, notes }] = &found[..] else { panic!("{found:?}") };
        assert_eq!((record.name.as_str(), notes), ("web-0", &Notes::default()));
        let main = &record.containers["main"];
        let running = main.started.as_ref().map(|started| started.external_id.as_str());
        assert_eq!((main.attempt, running), (2, Some("process://77")));
        assert_eq!(main.last.as_ref().and_then(|last| last.exit.code), Some(1));
    }

    #[tokio::test]
    async fn a_record_of_a_newer_format_is_refused_and_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Journal::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
        journal.write(&entry("a")).await.unwrap();
        let path = dir.path().join("a.json");
        assert!(std::fs::read_to_string(&path).unwrap().contains(r#","format":1,"#));
        let newer = serde_json::json!({"pod": {"uid": "a"}, "format": 2});
        std::fs::write(&path, record::encode(&newer).unwrap()).unwrap();
        let error = journal.load().unwrap_err().to_string();
        assert!(error.contains("a.json") && error.contains("format 2"), "{error}");
        assert!(path.exists());
    }

    #[tokio::test]
    async fn records_are_found_again_and_a_damaged_one_is_put_aside() {
        let dir = tempfile::tempdir().unwrap();
        let open = || Journal::open(Arc::new(OsDisk), dir.path().join("journal")).unwrap();
        let journal = open();
        journal.write(&entry("a")).await.unwrap();
        let mut changed = entry("a");
        changed.record.grace_seconds = 5;
        journal.write(&changed).await.unwrap();
        assert_eq!(journal.read(&changed.record.uid).await.unwrap(), Some(changed.clone()));
        journal.write(&entry("b")).await.unwrap();
        let unfinished = dir.path().join("journal/b.tmp");
        std::fs::write(&unfinished, "{").unwrap();
        journal.remove(&Uid::from_stored("b")).await.unwrap();
        assert!(!unfinished.exists());
        assert_eq!(journal.read(&Uid::from_stored("b")).await.unwrap(), None);
        journal.remove(&Uid::from_stored("b")).await.unwrap();
        std::fs::write(dir.path().join("journal/c.json"), b"\0\0\0").unwrap();
        assert_eq!(open().load().unwrap(), [changed.clone()]);
        // Earlier releases read only the record, and must be able to read what is written now.
        let path = dir.path().join("journal/a.json");
        let read: PodRecord = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        assert_eq!(read, changed.record);
        std::fs::write(path, serde_json::to_vec(&read).unwrap()).unwrap();
        assert_eq!(open().load().unwrap()[0].notes, Notes::default());
        assert!(dir.path().join("journal/c.json.damaged").exists());
    }

    #[tokio::test]
    async fn the_backup_stands_in_for_a_damaged_record() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Journal::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
        let (written, path) = (entry("a"), dir.path().join("a.json"));
        journal.write(&written).await.unwrap();
        let whole = std::fs::read(&path).unwrap();
        let all = [written.clone()];
        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 2;
            for damaged in [&flipped, &whole[..at]] {
                std::fs::write(&path, damaged).unwrap();
                assert_eq!(journal.read(&written.record.uid).await.unwrap().as_slice(), all);
                assert_eq!(journal.load().unwrap(), all, "at {at}");
                assert_eq!(std::fs::read(dir.path().join("a.json.damaged")).unwrap(), damaged);
            }
        }
        std::fs::write(dir.path().join("a.backup"), "{").unwrap();
        assert_eq!(journal.load().unwrap(), all);
        std::fs::remove_file(&path).unwrap();
        assert_eq!(journal.load().unwrap(), all, "the backup was written again");
        journal.remove(&written.record.uid).await.unwrap();
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_record_without_a_checksum_gets_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("33c6bc21-fdb4-4580-a984-74c3691f695f.json");
        std::fs::write(&path, UNCHECKED).unwrap();
        let journal = Journal::open(Arc::new(OsDisk), dir.path().to_owned()).unwrap();
        let found = journal.load().unwrap();
        assert_eq!(found[0].notes.image("main"), "file:///bin/sleep");
        assert_eq!(found[0].record.pod_ip, Some([127, 16, 1, 2].into()));
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, text.replace("127.16.1.2", "127.16.1.3")).unwrap();
        assert_eq!(journal.load().unwrap(), found);
    }
}
