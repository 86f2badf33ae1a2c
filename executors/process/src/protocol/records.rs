//! The records of a pod's tasks in its runtime directory.
//!
//! The shim writes them, or the agent while it holds the pod's lock. Both read them. Each task has
//! up to three files: `<name>.<attempt>.task` says that it exists and where it runs, `.run` that it
//! was started (written before the start), and `.exit` how it ended. Only the last one is synced to
//! disk. The others only have to survive processes. The `.task` file contains the boot ID and the
//! directory: after a crash of the machine, and in a copy of the directory, a task without an exit
//! record counts as lost, whatever the other files say. So does a task whose records are damaged. A
//! running shim does not depend on them.
//!
//! Invariant: no arguments or variables are written, because they may hold the values of Secrets.

use super::launch::Launch;
use crate::cgroup::Group;
use quorate_executor::{ExitCause, ExitRecord, TaskId, record};
use quorate_seams::disk::{OsDisk, replace};
use quorate_types::Uid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Name of the socket in a pod's runtime directory.
pub(crate) const SOCKET: &str = "s";

/// The records of one pod.
#[derive(Clone, Debug)]
pub(crate) struct Records {
    dir: PathBuf,
    pod: Uid,
}

/// Records that a task has been started, or was about to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Run {
    pub(crate) started_ms: i64,
    /// The process ID and the start time of the main process, once it is running. For a confined task, those of its reaper,
    /// which the kernel lets end only after all other processes of the task.
    pub(crate) process: Option<(i32, u64)>,
}

/// The state of a task according to its records alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stored {
    Created(Box<Launch>),
    Started(Run),
    Exited(ExitRecord),
    /// The task exists but is not running, because the machine has crashed since, or the record is
    /// damaged or a copy.
    Lost,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TaskFile {
    boot: String,
    /// The pod's runtime directory; missing in records of earlier releases.
    #[serde(default)]
    dir: Option<PathBuf>,
    pub(crate) launch: Launch,
}

impl TaskFile {
    /// Whether this is a copy of a record that still exists in its original place. The processes in
    /// it then belong to the original. If a directory is moved, its tasks move with it.
    fn is_copy(&self, dir: &Path) -> bool {
        let place = |dir: &Path| fs::metadata(dir).ok().map(|dir| (dir.dev(), dir.ino()));
        let original = self.dir.as_deref().and_then(place);
        // The same directory can have several paths.
        original.is_some_and(|original| place(dir) != Some(original))
    }
}

impl Records {
    /// The records in a pod's runtime directory.
    pub(crate) fn new(dir: PathBuf, pod: Uid) -> Self {
        Self { dir, pod }
    }

    /// The runtime directory.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Records that a task exists.
    pub(crate) fn create(&self, launch: &Launch) -> io::Result<()> {
        // An interrupted removal may have left these files.
        record::remove(&self.path(&launch.id, "run"))?;
        record::remove(&self.path(&launch.id, "exit"))?;
        self.update(launch)
    }

    /// Records a change of a task that exists.
    pub(crate) fn update(&self, launch: &Launch) -> io::Result<()> {
        let dir = Some(self.dir.clone());
        let file = TaskFile { boot: boot()?, dir, launch: launch.without_values() };
        record::write(&self.path(&launch.id, "task"), &file)
    }

    /// Records that a task is about to start, and again when it is running. This does not use a
    /// rename, which would delay the start. Even a torn record says that the task may have run.
    pub(crate) fn run(&self, task: &TaskId, run: Run) -> io::Result<()> {
        OsDisk::write_private(&self.path(task, "run"), &record::encode(&run)?)
    }

    /// Durably records how a task ended. The reason for a failed start may quote its values, so that
    /// is left out.
    pub(crate) fn exit(&self, task: &TaskId, record: &ExitRecord) -> io::Result<()> {
        let mut record = record.clone();
        if let ExitCause::StartFailed(reason) = &mut record.cause {
            *reason = "the reason was lost with the pod's shim".to_owned();
        }
        replace(&OsDisk, &self.path(task, "exit"), &record::encode(&record)?)
    }

    /// Removes the records of a task, starting with the file that says that it exists.
    pub(crate) fn remove(&self, task: &TaskId) -> io::Result<()> {
        self.remove_groups(task);
        ["task", "run", "exit"].iter().try_for_each(|kind| record::remove(&self.path(task, kind)))
    }

    /// The state of a task; `None` if it does not exist.
    pub(crate) fn load(&self, task: &TaskId) -> io::Result<Option<Stored>> {
        if !self.path(task, "task").try_exists()? {
            return Ok(None);
        }
        if let Some(record) = self.parse::<ExitRecord>(task, "exit")? {
            return Ok(Some(Stored::Exited(record)));
        }
        let Some(file) = self.parse::<TaskFile>(task, "task")? else {
            return Ok(Some(Stored::Lost));
        };
        if file.boot != boot()? || file.is_copy(&self.dir) {
            return Ok(Some(Stored::Lost));
        }
        if !self.path(task, "run").exists() {
            return Ok(Some(Stored::Created(Box::new(file.launch))));
        }
        Ok(Some(self.parse::<Run>(task, "run")?.map_or(Stored::Lost, Stored::Started)))
    }

    /// All existing tasks in order of name; empty if the directory does not exist.
    pub(crate) fn list(&self) -> io::Result<Vec<TaskId>> {
        let entries = match fs::read_dir(&self.dir) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        let mut tasks = Vec::new();
        for entry in entries {
            tasks.extend(entry?.file_name().to_str().and_then(|name| self.task_of(name)));
        }
        tasks.sort();
        Ok(tasks)
    }

    /// Removes the runtime directory with all its contents. The caller has to hold the lock.
    ///
    /// FUSE and NFS keep an open file, such as the lock, under a hidden name until it is closed. There,
    /// the directory itself stays.
    pub(crate) fn remove_all(&self) -> io::Result<()> {
        self.list()?.iter().for_each(|task| self.remove_groups(task));
        match fs::remove_dir_all(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Removes a task's control groups, which have no processes any more. If the record is damaged,
    /// they are removed with the pod.
    fn remove_groups(&self, task: &TaskId) {
        self.groups(task).iter().for_each(Group::remove);
    }

    /// A task's control groups; none if its record is damaged.
    pub(crate) fn groups(&self, task: &TaskId) -> Vec<Group> {
        let file = self.parse::<TaskFile>(task, "task").ok().flatten();
        file.map(|file| file.launch.groups).unwrap_or_default()
    }

    pub(crate) fn path(&self, task: &TaskId, kind: &str) -> PathBuf {
        self.dir.join(format!("{}.{}.{kind}", task.name, task.attempt))
    }

    fn task_of(&self, file: &str) -> Option<TaskId> {
        let (name, attempt) = file.strip_suffix(".task")?.rsplit_once('.')?;
        Some(TaskId {
            pod: self.pod.clone(),
            name: name.to_owned(),
            attempt: attempt.parse().ok()?,
        })
    }

    /// Reads a record, if it exists and is intact.
    pub(crate) fn parse<T: DeserializeOwned>(
        &self,
        task: &TaskId,
        kind: &str,
    ) -> io::Result<Option<T>> {
        record::read(&self.path(task, kind))
    }
}

/// The exit record of a task whose exit was not observed.
pub(crate) fn lost(started_ms: i64, finished_ms: i64) -> ExitRecord {
    ExitRecord::ended(ExitCause::ExecutorLost, started_ms, finished_ms)
}

fn boot() -> io::Result<String> {
    Ok(fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUN: Run = Run { started_ms: 5, process: Some((9, 99)) };

    fn fixture() -> (tempfile::TempDir, Records, Launch) {
        let dir = tempfile::tempdir().unwrap();
        let pod = Uid::from_random(7);
        let id = TaskId { pod: pod.clone(), name: "web.v1".into(), attempt: 3 };
        let launch = Launch {
            id,
            argv: vec!["/bin/true".into()],
            env: Vec::new(),
            cwd: "/".into(),
            log: "/tmp/log".into(),
            console: Default::default(),
            mounts: Vec::new(),
            security: Default::default(),
            writable: None,
            groups: Vec::new(),
            host_name: None,
            sandbox: false,
            oom_score: None,
            stop_signal: None,
            sysctls: Vec::new(),
            downstream: Default::default(),
            exact: Default::default(),
            isolation: None,
            private_root: None,
            no_network: false,
            job_timeout: None,
            container: None,
        };
        let records = Records::new(dir.path().into(), pod);
        (dir, records, launch)
    }

    #[test]
    fn a_task_goes_from_created_over_started_to_exited_and_is_forgotten() {
        let (_dir, records, launch) = fixture();
        let id = launch.id.clone();
        assert_eq!(records.load(&id).unwrap(), None);
        records.create(&launch).unwrap();
        assert_eq!(records.list().unwrap(), std::slice::from_ref(&id));
        assert_eq!(
            records.load(&id).unwrap(),
            Some(Stored::Created(Box::new(launch.without_values())))
        );
        records.run(&id, RUN).unwrap();
        assert_eq!(records.load(&id).unwrap(), Some(Stored::Started(RUN)));
        records.exit(&id, &lost(5, 6)).unwrap();
        assert_eq!(records.load(&id).unwrap(), Some(Stored::Exited(lost(5, 6))));
        records.remove(&id).unwrap();
        assert_eq!(records.load(&id).unwrap(), None);
    }

    #[test]
    fn a_task_of_an_earlier_boot_or_with_a_torn_record_is_lost_never_created() {
        let (dir, records, launch) = fixture();
        let id = launch.id.clone();
        let path = dir.path().join("web.v1.3.task");
        records.create(&launch).unwrap();
        record::write(&path, &TaskFile { boot: "another".into(), dir: None, launch }).unwrap();
        assert_eq!(records.load(&id).unwrap(), Some(Stored::Lost));
        fs::write(&path, "").unwrap();
        assert_eq!(records.load(&id).unwrap(), Some(Stored::Lost));
        records.exit(&id, &lost(1, 2)).unwrap();
        assert_eq!(records.load(&id).unwrap(), Some(Stored::Exited(lost(1, 2))));
    }

    #[test]
    fn records_of_the_first_release_are_read() {
        let (dir, records, launch) = fixture();
        let id = launch.id.clone();
        let write = |kind: &str, text: &str| {
            fs::write(dir.path().join(format!("web.v1.3.{kind}")), text).unwrap();
        };
        let task = serde_json::json!({
            "boot": boot().unwrap(),
            "launch": {
                "id": { "pod": id.pod.to_string(), "name": "web.v1", "attempt": 3 },
                "argv": ["/bin/true"], "env": [], "cwd": "/", "log": "/tmp/log",
                "console": { "stdin": false, "stdin_once": false, "tty": false },
                "mounts": [],
                "security": {
                    "user": null, "group": null, "groups": [], "non_root": false, "read_only_root": false,
                    "no_new_privileges": false, "privileged": false, "add_capabilities": [],
                    "drop_capabilities": [], "seccomp": "unspecified",
                },
                "writable": null,
                "groups": [{
                    "dir": "/sys/fs/cgroup/pids/quorate/it",
                    "settings": [{ "file": "pids.max", "value": "9", "optional": false }],
                    "memory": null,
                }],
            },
        });
        write("task", &task.to_string());
        let Some(Stored::Created(found)) = records.load(&id).unwrap() else { panic!() };
        assert_eq!(found.groups.len(), 1);
        assert_eq!(*found, Launch { groups: found.groups.clone(), ..launch });
        write("run", r#"{"started_ms":5,"process":[9,99]}"#);
        assert_eq!(records.load(&id).unwrap(), Some(Stored::Started(RUN)));
        let exit = r#"{"code":3,"signal":null,"cause":"Normal","started_ms":5,"finished_ms":6}"#;
        write("exit", exit);
        assert_eq!(records.load(&id).unwrap(), Some(Stored::Exited(ExitRecord::exited(3, 5, 6))));
    }

    #[test]
    fn a_copied_record_names_no_running_task_and_a_moved_one_does() {
        let (root, _, launch) = fixture();
        let at = |name: &str| Records::new(root.path().join(name), launch.id.pod.clone());
        fs::create_dir(at("original").dir()).unwrap();
        at("original").create(&launch).unwrap();
        at("original").run(&launch.id, RUN).unwrap();
        fs::create_dir(at("copy").dir()).unwrap();
        for entry in fs::read_dir(at("original").dir()).unwrap() {
            let path = entry.unwrap().path();
            fs::copy(&path, at("copy").dir().join(path.file_name().unwrap())).unwrap();
        }
        assert_eq!(at("copy").load(&launch.id).unwrap(), Some(Stored::Lost));
        fs::rename(at("original").dir(), at("moved").dir()).unwrap();
        assert_eq!(at("moved").load(&launch.id).unwrap(), Some(Stored::Started(RUN)));
    }

    #[test]
    fn a_damaged_record_is_never_believed_and_never_lets_a_task_start_again() {
        let (dir, records, launch) = fixture();
        let id = &launch.id;
        let check = |kind: &str, expected: Stored| {
            let path = records.path(id, kind);
            let whole = fs::read(&path).unwrap();
            for at in 0..whole.len() {
                let mut flipped = whole.clone();
                flipped[at] ^= 1;
                for damaged in [&flipped, &whole[..at]] {
                    fs::write(&path, damaged).unwrap();
                    assert_eq!(records.load(id).unwrap().unwrap(), expected, "{kind} at {at}");
                    assert_eq!(fs::read(record::damaged_path(&path)).unwrap(), damaged);
                }
            }
            fs::write(&path, whole).unwrap();
        };
        records.create(&launch).unwrap();
        check("task", Stored::Lost);
        records.run(id, RUN).unwrap();
        check("run", Stored::Lost);
        records.exit(id, &ExitRecord::exited(3, 5, 6)).unwrap();
        check("exit", Stored::Started(RUN));
        records.remove(id).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    /// A `.task` file of commit 90ea89c9, the last one without checksums, with shorter lists and paths.
    const UNCHECKED: &str = r#"{"boot":"BOOT","dir":"/gone/run/process/u","launch":{"id":{"pod":"u","name":"main",
        "attempt":0},"argv":["/bin/sleep","3000"],"env":[["HOSTNAME","web"]],"cwd":"/",
        "log":"/gone/pods/u/logs/main-0.log","console":{"stdin":false,"stdin_once":false,
        "tty":false},"mounts":[{"host_path":"/gone/pods/u/etc-hosts","task_path":"/etc/hosts",
        "read_only":false}],"security":{"user":null,"group":null,"groups":[],"non_root":false,
        "read_only_root":false,"no_new_privileges":false,"privileged":false,
        "add_capabilities":[],"drop_capabilities":[],"seccomp":"unspecified"},"writable":null,
        "groups":[{"dir":"/sys/fs/cgroup/memory/quorate/u_main_0",
        "settings":[{"file":"memory.limit_in_bytes","value":"67108864","optional":false,
        "lenient":false},{"file":"memory.memsw.limit_in_bytes","value":"67108864",
        "optional":true,"lenient":false}],"memory":{"kills":"memory.oom_control",
        "limit_bytes":67108864}}],"host_name":"web","sandbox":false,"oom_score":998,
        "stop_signal":null}}"#;

    #[test]
    fn values_in_a_record_of_an_earlier_release_are_removed_once_its_task_has_started() {
        let dir = tempfile::tempdir().unwrap();
        let records = Records::new(dir.path().into(), Uid::from_stored("u"));
        let path = dir.path().join("main.0.task");
        let former = UNCHECKED.replace("BOOT", &boot().unwrap()).replace("3000", "argument");
        fs::write(&path, &former).unwrap();
        let id = records.list().unwrap().remove(0);
        records.forget_values(&id).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), former, "it may still have to start");
        records.run(&id, RUN).unwrap();
        records.forget_values(&id).unwrap();
        let now = fs::read_to_string(&path).unwrap();
        assert!(!now.contains("argument") && !now.contains("HOSTNAME"), "{now}");
        assert!(now.contains("/sys/fs/cgroup/memory/quorate/u_main_0"), "{now}");
        assert_eq!(records.load(&id).unwrap(), Some(Stored::Started(RUN)));
    }

    #[test]
    fn records_of_a_running_shim_without_checksums_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let records = Records::new(dir.path().into(), Uid::from_stored("u"));
        fs::write(dir.path().join("main.0.task"), UNCHECKED.replace("BOOT", &boot().unwrap()))
            .unwrap();
        let id = records.list().unwrap().remove(0);
        let Some(Stored::Created(launch)) = records.load(&id).unwrap() else { panic!() };
        assert_eq!((&launch.id, launch.groups.len(), launch.oom_score), (&id, 1, Some(998)));
        let run = r#"{"started_ms":1798269242723,"process":[12118,189347]}"#;
        fs::write(dir.path().join("main.0.run"), run).unwrap();
        let run = Run { started_ms: 1_798_269_242_723, process: Some((12118, 189_347)) };
        assert_eq!(records.load(&id).unwrap(), Some(Stored::Started(run)));
    }
}
