//! A supervisor's directory: its identity, its lock, and a record for each program. All calls block.
//!
//! A record is synced before its program's first start, and removed after its last task. It never changes: what
//! happens to the program is in the journal.

use crate::journal::{FileError, failed};
use crate::support::if_exists;
use crate::{Program, SupervisorOptions};
use quorate_executor::{LogFile, TaskId, Uid, record, remove_tree};
use quorate_seams::{OsDisk, Seams, SharedDisk, disk};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The format of the records that this program reads and writes.
const FORMAT: u32 = 1;
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// What a cluster adds to a program.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Extras {
    /// It runs only until the deadline that [`Entry::extend`](crate::unstable::Entry::extend) gives it.
    pub has_deadline: bool,
    /// How far ahead such a deadline lies at most; unknown in records of release 0.5.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_length: Option<Duration>,
    /// Further variables.
    pub env: Vec<(String, String)>,
    /// The resources that are reserved for it.
    pub needs: BTreeMap<String, u64>,
    /// Its devices, by resource. It must not use a resource that is listed without names.
    pub devices: BTreeMap<String, Vec<String>>,
}

/// What is stored of a program.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) name: String,
    /// The pod of its tasks.
    pub(super) uid: Uid,
    pub(super) executor: String,
    /// Without the values of its secrets.
    pub(super) program: Program,
    pub(super) ports: BTreeMap<String, u16>,
    pub(super) extras: Extras,
}

#[derive(Serialize, Deserialize)]
struct Numbered<T> {
    format: u32,
    record: T,
}

#[derive(Debug)]
pub(super) struct Directory {
    pub(super) disk: SharedDisk,
    pub(super) path: PathBuf,
    /// Random, and the same for as long as the directory exists.
    pub(super) id: String,
    /// The kernel's boot id; empty if it is unknown.
    pub(super) boot: String,
    /// Differs after a reboot, and for a copy of the directory.
    pub(super) incarnation: String,
    /// `None` in a simulation.
    lock: Option<File>,
}

impl Directory {
    /// Fails with [`ErrorKind::WouldBlock`] while another supervisor has it.
    pub(super) fn open(options: &SupervisorOptions, seams: &Seams) -> Result<Self, FileError> {
        let mut this = Self {
            disk: seams.disk.clone(),
            path: options.dir.clone(),
            id: String::new(),
            boot: String::new(),
            incarnation: String::new(),
            lock: None,
        };
        match &options.simulated {
            Some((disk, boot)) => {
                this.disk = disk.clone();
                this.boot.clone_from(boot);
                this.incarnation.clone_from(boot);
            }
            None => this.take(seams).map_err(failed("cannot use the directory", &options.dir))?,
        }
        let programs = this.programs();
        this.disk.create_dir_all(&programs).map_err(failed("cannot create", &programs))?;
        let path = this.path.join("id");
        this.id = this.read_id(&path, seams).map_err(failed("cannot use", &path))?;
        Ok(this)
    }

    fn take(&mut self, seams: &Seams) -> io::Result<()> {
        self.path = OsDisk::private_dir(&self.path)?;
        let lock = File::options().append(true).create(true).open(self.path.join("lock"))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                io::Error::new(ErrorKind::WouldBlock, "another supervisor has it")
            }
            TryLockError::Error(error) => error,
        })?;
        self.boot = fs::read_to_string(BOOT_ID).unwrap_or_default().trim().to_owned();
        let file = lock.metadata()?;
        self.incarnation = if self.boot.is_empty() {
            // Without a boot id, nothing shows that this is the machine of the previous supervisor.
            format!("{:016x}", seams.random.next_u64())
        } else {
            format!("{}/{}/{}", self.boot, file.dev(), file.ino())
        };
        self.lock = Some(lock);
        Ok(())
    }

    fn read_id(&self, path: &Path, seams: &Seams) -> io::Result<String> {
        let stored = if_exists(disk::read(&*self.disk, path))?;
        if let Some(id) = stored.and_then(|bytes| record::decode(&bytes).ok()) {
            return Ok(id);
        }
        let id = format!("{:016x}", seams.random.next_u64());
        disk::replace(&*self.disk, path, &record::encode(&id)?)?;
        Ok(id)
    }

    pub(super) fn is_real(&self) -> bool {
        self.lock.is_some()
    }

    /// All records. Damaged ones are renamed, with a warning; one of another format is an error.
    pub(super) fn load(&self) -> Result<Vec<Record>, FileError> {
        let dir = self.programs();
        let names = self.disk.list(&dir).map_err(failed("cannot list", &dir))?;
        let mut records = Vec::new();
        for name in names.iter().filter(|name| name.ends_with(".json")) {
            let path = dir.join(name);
            records.extend(self.load_file(&path).map_err(failed("cannot read", &path))?);
        }
        Ok(records)
    }

    fn load_file(&self, path: &Path) -> io::Result<Option<Record>> {
        let bytes = disk::read(&*self.disk, path)?;
        match record::decode::<Numbered<IgnoredAny>>(&bytes) {
            Ok(Numbered { format: FORMAT, .. }) => {
                Ok(Some(record::decode::<Numbered<Record>>(&bytes)?.record))
            }
            Ok(Numbered { format, .. }) => Err(io::Error::other(format!(
                "it has format {format}, but this program reads format {FORMAT}: use the version that wrote it"
            ))),
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "damaged record of a program, whose tasks will be killed");
                disk::rename(&*self.disk, path, &record::damaged_path(path)).map(|()| None)
            }
        }
    }

    pub(super) fn save(&self, record: &Record) -> io::Result<()> {
        let bytes = record::encode(&Numbered { format: FORMAT, record })?;
        disk::replace(&*self.disk, &self.record_path(&record.uid), &bytes)
    }

    /// Writes and removes a file as large as a record.
    pub(super) fn try_writing(&self) -> io::Result<()> {
        let path = self.programs().join("probe");
        disk::replace(&*self.disk, &path, &[0; 16 << 10])?;
        disk::remove_file(&*self.disk, &path)
    }

    /// Removes a program's files and logs, and then its record.
    pub(super) fn remove(&self, uid: &Uid) -> io::Result<()> {
        if self.is_real() {
            remove_tree(&self.pod_dir(uid))?;
        }
        disk::remove_file(&*self.disk, &self.record_path(uid))
    }

    /// Creates the directory of a run, and removes the log of the run before the previous one.
    pub(super) fn prepare(&self, task: &TaskId) -> io::Result<()> {
        if !self.is_real() {
            return Ok(());
        }
        OsDisk::create_dir_unsynced(&self.pod_dir(&task.pod))?;
        let Some(attempt) = task.attempt.checked_sub(2) else { return Ok(()) };
        for file in LogFile::parts(&self.log_path(&task.pod, attempt)) {
            if let Err(error) = fs::remove_file(&file) {
                tracing::warn!(path = %file.display(), %error, "cannot remove the log of an earlier run");
            }
        }
        Ok(())
    }

    pub(super) fn pod_dir(&self, uid: &Uid) -> PathBuf {
        self.path.join("tasks").join(uid.as_str())
    }

    pub(super) fn log_path(&self, uid: &Uid, attempt: u32) -> PathBuf {
        self.pod_dir(uid).join(format!("{attempt}.log"))
    }

    pub(super) fn record_path(&self, uid: &Uid) -> PathBuf {
        self.programs().join(format!("{uid}.json"))
    }

    fn programs(&self) -> PathBuf {
        self.path.join("programs")
    }
}
