//! Files for communication with workers, in one directory per task.
//!
//! `values/order` is written before the worker starts; it is in memory, because variables may
//! contain the values of Secrets. The worker writes `state`, which it replaces atomically.

use crate::aot::Name;
use crate::egress::EgressRules;
use crate::records::Records;
use crate::{Network, WasmOptions};
use quorate_executor::{ExitRecord, TaskConfig, TaskId, memory, record, remove_tree};
use quorate_seams::disk::{OsDisk, replace};
use quorate_types::io_context;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// The size of the pool for a task without ports, which has only one guest.
const POOL: u32 = 128;

/// The link to the directory of the order.
const VALUES: &str = "values";

/// The directory of the worker's own executor.
const EXECUTOR: &str = "executor";

/// What a worker has to run, and its settings.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct WorkerSpec {
    pub(super) spec: TaskConfig,
    /// The directory with the node's compiled programs.
    pub(super) programs: PathBuf,
    /// The task's image is a file that the node has fetched.
    #[serde(default)]
    pub(super) is_fetched: bool,
    /// The program that the agent has compiled for the task.
    pub(super) compiled: Option<Name>,
    /// The rules until the worker asks for newer ones.
    #[serde(default)]
    pub(super) egress: EgressRules,
    pool: Option<u32>,
    node: String,
    max_module_bytes: u64,
    cache_bytes: u64,
    threads: usize,
    network: Network,
}

/// The state of a worker's guest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum State {
    Runs,
    Ended(ExitRecord),
}

impl WorkerSpec {
    pub(super) fn new(spec: TaskConfig, is_fetched: bool, options: &WasmOptions) -> Self {
        Self {
            pool: if spec.serves.is_empty() { None } else { Some(options.pool.max(POOL)) },
            compiled: None,
            egress: EgressRules::default(),
            spec,
            is_fetched,
            programs: options.dir.join("programs"),
            node: options.node.clone(),
            max_module_bytes: options.max_module_bytes,
            cache_bytes: options.cache_bytes,
            threads: options.threads,
            network: options.network.clone(),
        }
    }

    /// Settings for an executor in this directory that runs this task.
    pub(super) fn options(&self, dir: &Path) -> WasmOptions {
        WasmOptions {
            node: self.node.clone(),
            max_module_bytes: self.max_module_bytes,
            cache_bytes: self.cache_bytes,
            threads: if self.spec.serves.is_empty() { self.threads.min(2) } else { self.threads },
            network: self.network.clone(),
            pool: self.pool.unwrap_or(POOL),
            ..WasmOptions::new(dir.join(EXECUTOR))
        }
    }
}

/// The directories of all workers.
#[derive(Clone, Debug)]
pub(super) struct WorkerDirs {
    pub(super) dir: PathBuf,
}

impl WorkerDirs {
    pub(super) fn open(dir: PathBuf) -> io::Result<Self> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
        Ok(Self { dir })
    }

    /// The directory of a task's worker.
    pub(super) fn dir(&self, task: &TaskId) -> PathBuf {
        self.dir.join(format!("{}.{}.{}", task.pod, task.name, task.attempt))
    }

    /// Writes the order for a task, in place of any earlier files.
    pub(super) fn write(&self, order: &WorkerSpec) -> io::Result<()> {
        self.remove(&order.spec.id)?;
        let dir = self.dir(&order.spec.id);
        fs::create_dir(&dir)?;
        memory::link(&dir.join(VALUES))?;
        fs::write(dir.join(VALUES).join("order"), record::encode(order)?)
    }

    /// The last state that a worker has written; `None` if it is missing, unreadable or damaged.
    pub(super) fn state(&self, task: &TaskId) -> Option<State> {
        if !task.is_possible() {
            return None;
        }
        record::read(&self.dir(task).join("state")).ok()?
    }

    pub(super) fn remove(&self, task: &TaskId) -> io::Result<()> {
        if !task.is_possible() {
            return Ok(());
        }
        let dir = self.dir(task);
        memory::remove(&dir.join(VALUES))?;
        if dir.join(EXECUTOR).exists() {
            Records::open(dir.join(EXECUTOR).join("tasks"))?.remove(task)?;
        }
        remove_tree(&dir)
    }
}

/// Reads the order in a worker's directory.
pub(super) fn read(dir: &Path) -> io::Result<WorkerSpec> {
    // Earlier releases wrote it to the disk.
    let former = Some(dir.join("order")).filter(|path| path.exists());
    let path = former.unwrap_or_else(|| dir.join(VALUES).join("order"));
    let order = fs::read(&path).and_then(|bytes| record::decode(&bytes));
    order.map_err(|error| io_context(path.display(), error))
}

/// Durably records the state of the guest.
pub(super) fn write_state(dir: &Path, state: &State) -> io::Result<()> {
    replace(&OsDisk, &dir.join("state"), &record::encode(state)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Uid;

    #[test]
    fn states_are_read_with_and_without_a_checksum_unless_they_are_damaged() {
        let root = tempfile::tempdir().unwrap();
        let orders = WorkerDirs::open(root.path().to_owned()).unwrap();
        let task = TaskId { pod: Uid::from_stored("pod"), name: "web".into(), attempt: 0 };
        let (dir, file) = (orders.dir(&task), orders.dir(&task).join("state"));
        fs::create_dir(&dir).unwrap();
        let ended =
            r#"{"Ended":{"code":1,"signal":null,"cause":"Normal","started_ms":5,"finished_ms":6}}"#;
        let failed = State::Ended(ExitRecord::exited(1, 5, 6));
        for (old, state) in [(r#""Runs""#, State::Runs), (ended, failed)] {
            fs::write(&file, old).unwrap();
            assert_eq!(orders.state(&task).as_ref(), Some(&state));
            write_state(&dir, &state).unwrap();
            assert_eq!(orders.state(&task), Some(state));
        }
        let text = fs::read_to_string(&file).unwrap();
        fs::write(&file, text.replace(r#""code":1"#, r#""code":0"#)).unwrap();
        assert_eq!(orders.state(&task), None);
    }

    #[test]
    fn an_order_is_in_memory_and_one_of_an_earlier_release_is_read() {
        let root = tempfile::tempdir().unwrap();
        let orders = WorkerDirs::open(root.path().to_owned()).unwrap();
        let task = TaskId { pod: Uid::from_stored("pod"), name: "web".into(), attempt: 0 };
        let (spec, dir) = (TaskConfig::new(task.clone(), "/a.wasm", "/tmp"), orders.dir(&task));
        let order = WorkerSpec::new(spec.clone(), true, &WasmOptions::new(root.path()));
        orders.write(&order).unwrap();
        let real = dir.join(VALUES).canonicalize().unwrap();
        assert!(dir.join(VALUES).is_symlink() && read(&dir).unwrap().is_fetched);
        orders.remove(&task).unwrap();
        assert!(!real.exists());
        let mut former = serde_json::to_value(order).unwrap();
        former.as_object_mut().unwrap().remove("is_fetched");
        fs::create_dir(&dir).unwrap();
        fs::write(dir.join("order"), record::encode(&former).unwrap()).unwrap();
        assert_eq!(read(&dir).unwrap().spec, spec);
    }
}
