//! The journal: one small file per pod that records which runs were begun and how they ended.
//!
//! The pod worker writes the record before it carries out the decision that changed it. After a
//! crash of the agent, each step has therefore either not been done, or the executor knows its
//! result under the task's identity.
//!
//! Invariants: a record is replaced as a whole (temporary file, rename), so readers see either the
//! old or the new one. Records are deliberately **not** synced to disk: the page cache survives a
//! crash of the agent, which is all that the order above requires. After a crash of the machine,
//! none of the node's tasks is running. A record that is then missing, torn or older than the
//! executor's tasks is corrected when the agent adopts them (see `supervise`). Losing an unsynced
//! write can cost restart counts, but never starts a second instance of a task.
//!
//! The format number of a record also stands for the files that executors keep of that pod. An
//! agent does not start on a record of another format: it would take the pod for lost.

use crate::Error;
use crate::machine::{Notes, PodRecord};
use quorate_seams::disk::{self, Open};
use quorate_seams::{SharedDisk, spawn_blocking};
use quorate_types::Uid;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};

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
pub(crate) struct Entry {
    #[serde(flatten)]
    pub(crate) record: PodRecord,
    /// Missing in entries of earlier releases.
    #[serde(default)]
    pub(crate) notes: Notes,
}

/// The records of all pods on a node.
#[derive(Clone, Debug)]
pub(crate) struct Journal {
    disk: SharedDisk,
    dir: PathBuf,
}

impl Journal {
    /// Opens the journal in a directory, creating it if need be.
    pub(crate) fn open(disk: SharedDisk, dir: PathBuf) -> Result<Self, Error> {
        disk.create_dir_all(&dir).map_err(|source| Error::Io {
            what: "cannot create the journal's directory",
            path: dir.clone(),
            source,
        })?;
        Ok(Self { disk, dir })
    }

    /// All readable records. Damaged ones are renamed, with a warning; one of another format is an
    /// error.
    pub(crate) fn load(&self) -> Result<Vec<Entry>, Error> {
        let failed = |what, path: &Path| {
            let path = path.to_owned();
            move |source| Error::Io { what, path, source }
        };
        let names = self.disk.list(&self.dir).map_err(failed("cannot list", &self.dir))?;
        let mut records = Vec::new();
        for name in names.iter().filter(|name| name.ends_with(".json")) {
            let path = self.dir.join(name);
            let bytes = disk::read(&*self.disk, &path).map_err(failed("cannot read", &path))?;
            check_format(&bytes).map_err(failed("cannot read", &path))?;
            match serde_json::from_slice(&bytes) {
                Ok(entry) => records.push(entry),
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "damaged journal record, renamed the file");
                    let aside = path.with_extension("damaged");
                    self.disk.rename(&path, &aside).map_err(failed("cannot rename", &path))?;
                }
            }
        }
        Ok(records)
    }

    /// Replaces the record of a pod.
    pub(crate) async fn write(&self, entry: &Entry) -> io::Result<()> {
        let bytes = serde_json::to_vec(&Numbered { format: Some(FORMAT), content: entry })?;
        let (disk, path) = (self.disk.clone(), self.path(&entry.record.uid));
        spawn_blocking(move || replace(&*disk, &path, &bytes))
            .await
            .unwrap_or_else(|| Err(io::Error::other("the thread that wrote the journal panicked")))
    }

    /// The record of a pod, if there is one.
    pub(crate) async fn read(&self, pod: &Uid) -> io::Result<Option<Entry>> {
        let (disk, path) = (self.disk.clone(), self.path(pod));
        let read = spawn_blocking(move || disk::read(&*disk, &path)).await;
        match read.unwrap_or_else(|| Err(io::Error::other("the thread that read it panicked"))) {
            Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(io::Error::other),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Removes the record of a pod, if there is one.
    pub(crate) async fn remove(&self, pod: &Uid) -> io::Result<()> {
        let (disk, path) = (self.disk.clone(), self.path(pod));
        let removed = spawn_blocking(move || disk.remove_file(&path)).await;
        match removed.unwrap_or(Ok(())) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    fn path(&self, pod: &Uid) -> PathBuf {
        self.dir.join(format!("{pod}.json"))
    }
}

/// Fails if a record says that it has another format.
fn check_format(record: &[u8]) -> io::Result<()> {
    match serde_json::from_slice::<Numbered<IgnoredAny>>(record) {
        Ok(Numbered { format: Some(found), .. }) if found != FORMAT => {
            let reason = format!(
                "it has format {found}, but this program reads format {FORMAT}: use the version that wrote it"
            );
            Err(io::Error::new(io::ErrorKind::InvalidData, reason))
        }
        _ => Ok(()),
    }
}

fn replace(disk: &dyn disk::Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    if disk.exists(&temporary) {
        disk.remove_file(&temporary)?;
    }
    disk.open(&temporary, Open::CreateNew)?.write_at(0, &[bytes])?;
    disk.rename(&temporary, path)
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
            namespace: "shop".into(),
            name: "web-0".into(),
            executor: "process".into(),
            pod_ip: Some([127, 10, 1, 2].into()),
            grace_seconds: 30,
            accepted_ms: 1,
            containers: BTreeMap::from([("main".into(), Default::default())]),
            eviction: None,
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
        assert!(std::fs::read_to_string(&path).unwrap().starts_with(r#"{"format":1,"#));
        std::fs::write(&path, r#"{"pod":{"uid":"a"},"format":2}"#).unwrap();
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
        journal.remove(&Uid::from_stored("b")).await.unwrap();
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
        assert!(dir.path().join("journal/c.damaged").exists());
    }
}
