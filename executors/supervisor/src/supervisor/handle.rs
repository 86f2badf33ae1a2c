//! The type [`Supervisor`].

use super::directory::{Directory, Extras, Record};
use super::health::NodeHealth;
use super::node::{Backend, Node, Slots};
use super::slot::{Desired, Entry, Slot, View};
use super::{adopt, output, removal, worker};
use crate::guard::{Guard, Guarded};
use crate::journal::{self, FileError, Journal};
use crate::{
    Error, LogChunk, LogOptions, LogPosition, Program, ProgramState, ProgramStatus,
    SupervisorOptions,
};
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_executor::{SharedExecutor, is_plain_name};
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, TaskSet, spawn_blocking};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

const MAX_NAME_BYTES: usize = 96;
/// A supervisor that was just dropped holds its lock until its tasks have ended.
const LOCK_ATTEMPTS: u32 = 100;
const LOCK_INTERVAL: Duration = Duration::from_millis(20);

/// Keeps [programs](Program) running on this machine. It is cheap to clone.
///
/// Dropping the last clone leaves the programs as they are. The next supervisor of the directory adopts them, and
/// restarts those that have ended meanwhile.
#[derive(Clone, Debug)]
pub struct Supervisor {
    node: Arc<Node>,
    tasks: Arc<TaskSet>,
}

/// What a directory holds.
type Contents = (Directory, Journal, Vec<Record>, Vec<journal::Entry>);

impl Supervisor {
    /// Opens the directory, and takes over the programs that are on record there. It does not wait for the executors.
    ///
    /// # Errors
    /// The directory cannot be used, another supervisor has it, or a later release has written it.
    #[quorate_macros::boxed]
    pub async fn start(options: SupervisorOptions, seams: Seams) -> Result<Self, Error> {
        let (directory, journal, records, entries) = open(&options, &seams).await?;
        let guard = Guard::new(seams.clock.clone());
        let backend = |executor: &SharedExecutor| Backend {
            executor: Guarded::wrap(executor, &guard, None),
            found: watch::Sender::new(None),
            strays: Mutex::default(),
        };
        let (removals, to_remove) = mpsc::unbounded_channel();
        let node = Arc::new(Node {
            clock: seams.clock,
            random: seams.random,
            directory,
            journal,
            backends: options.executors.iter().map(backend).collect(),
            host: options.host.unwrap_or(Ipv4Addr::LOCALHOST.into()),
            ports: options.ports,
            back_off: options.back_off,
            slots: Default::default(),
            changes: watch::Sender::new(()),
            disk_problem: Mutex::default(),
            removals,
        });
        let this = Self { node, tasks: Arc::default() };
        this.tasks.spawn(removal::attend(Arc::clone(&this.node), to_remove));
        let mut entries: BTreeMap<_, _> =
            entries.into_iter().map(|it| (it.record.uid.clone(), it)).collect();
        for record in records {
            let entry = entries.remove(&record.uid);
            this.adopt(record, entry);
        }
        for uid in entries.into_keys() {
            let node = Arc::clone(&this.node);
            this.tasks.spawn(async move { drop(removal::erase(&node, &uid).await) });
        }
        for backend in 0..this.node.backends.len() {
            this.tasks.spawn(adopt::attend(Arc::clone(&this.node), backend));
        }
        Ok(this)
    }

    /// Keeps a program running under a name of 1 to 96 letters, digits, `-`, `_` and `.`. Returns when that is on the
    /// disk, which is before the program starts.
    ///
    /// If the name has the same program, nothing changes, unless that was [stopped](Self::stop). Otherwise the former
    /// one is [removed](Self::remove) first. After an adoption, a program with secrets is not restarted until this call
    /// has given them again.
    ///
    /// # Errors
    /// [`Error::Refused`], or the disk fails. The supervisor then keeps trying.
    pub async fn run(&self, name: &str, program: impl Into<Program>) -> Result<(), Error> {
        self.run_program(name, program.into()).await
    }

    /// Stops a program within its grace period, and waits for its end. Its status and its logs stay.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub async fn stop(&self, name: &str) -> Result<ProgramStatus, Error> {
        let slot = self.slot(name)?;
        slot.stop();
        Ok(slot.until(|view| view.status.state.has_ended()).await.status)
    }

    /// Stops a program, and removes it with its logs and files. Does nothing if there is none.
    pub async fn remove(&self, name: &str) {
        if let Some(slot) = self.node.slot(name) {
            slot.remove();
            slot.until(|view| view.is_removed).await;
        }
    }

    /// The status of each program, by its name.
    #[must_use]
    pub fn programs(&self) -> BTreeMap<String, ProgramStatus> {
        self.entries().into_iter().map(|(name, entry)| (name, entry.status)).collect()
    }

    /// Waits until the status of a program fulfils a condition, and returns it.
    ///
    /// # Errors
    /// [`Error::NotFound`], also if it is removed meanwhile.
    pub async fn wait_for(
        &self,
        name: &str,
        mut condition: impl FnMut(&ProgramStatus) -> bool,
    ) -> Result<ProgramStatus, Error> {
        let view = self.slot(name)?.until(|view| view.is_removed || condition(&view.status)).await;
        if view.is_removed { Err(Error::NotFound(name.to_owned())) } else { Ok(view.status) }
    }

    /// What the latest run of a program has written so far, to both of its streams.
    ///
    /// # Errors
    /// [`Error::NotFound`], or the log cannot be read. If that happens later, the last item is the error.
    pub async fn logs(
        &self,
        name: &str,
        options: LogOptions,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
        output::read(&self.node, &*self.slot(name)?, options).await
    }

    /// Like [`logs`](Self::logs), but goes on with new output, across restarts, until the program has ended for good.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub fn follow_logs(
        &self,
        name: &str,
        options: LogOptions,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
        Ok(output::follow(&self.node, self.slot(name)?, &options))
    }

    /// The output of a program up to now, in chunks that say where they end. It begins just after a position that an
    /// earlier chunk had, and goes on across rotations and restarts. Without a position, it begins where the options say.
    /// `limit_bytes` cuts no chunk, and ends the stream after the chunk that reaches the limit.
    ///
    /// # Errors
    /// [`Error::NotFound`]. If output after the position may have been deleted, the last item is an error of the kind
    /// [`NotFound`](ErrorKind::NotFound).
    pub fn log_chunks(
        &self,
        name: &str,
        after: Option<LogPosition>,
        options: LogOptions,
    ) -> Result<BoxStream<'static, io::Result<LogChunk>>, Error> {
        Ok(output::chunks(&self.node, self.slot(name)?, after, &options, false))
    }

    /// Like [`log_chunks`](Self::log_chunks), but goes on with new output until the program has ended for good.
    ///
    /// # Errors
    /// As for [`log_chunks`](Self::log_chunks).
    pub fn follow_log_chunks(
        &self,
        name: &str,
        after: Option<LogPosition>,
        options: LogOptions,
    ) -> Result<BoxStream<'static, io::Result<LogChunk>>, Error> {
        Ok(output::chunks(&self.node, self.slot(name)?, after, &options, true))
    }

    #[quorate_macros::boxed]
    async fn run_program(&self, name: &str, mut program: Program) -> Result<(), Error> {
        program.set_of_release_0_5(false);
        if let Some(slot) = self.node.slot(name) {
            let mut stored = program.without_secrets();
            stored.continue_as(&slot.record.program);
            program.set_of_release_0_5(stored.is_of_release_0_5());
        }
        let program = &program;
        let slot = loop {
            let (slot, is_new) = self.insert(name, program, None)?;
            // Only a worker that has read its journal knows whether the program was stopped.
            let view =
                if is_new { View::default() } else { slot.until(|view| view.is_settled).await };
            let is_stopped = slot.desired.borrow().is_stopping
                || matches!(view.status.state, ProgramState::Stopping | ProgramState::Stopped);
            if !is_stopped && slot.complete(program) {
                break slot;
            }
            slot.remove();
            slot.until(|view| view.is_removed).await;
        };
        let view = slot.until(|view| view.is_recorded || view.status.message.is_some()).await;
        match view.status.message {
            Some(reason) if !view.is_recorded => Err(Error::Io {
                what: "cannot write",
                path: self.node.directory.record_path(&slot.record.uid),
                source: io::Error::other(reason),
            }),
            _ => Ok(()),
        }
    }

    /// The kind of the executor that can run a program.
    fn executor_for(
        &self,
        name: &str,
        program: &Program,
        has_deadline: bool,
    ) -> Result<&'static str, Error> {
        let refused = |reason| Error::Refused { name: name.to_owned(), reason };
        if !is_plain_name(name, MAX_NAME_BYTES) {
            let allowed = "letters, digits, '-', '_' and '.', and not begin with '.'";
            return Err(refused(format!("its name must have 1 to {MAX_NAME_BYTES} {allowed}")));
        }
        let Some(Backend { executor, .. }) = self.node.backend_for(program.job()) else {
            return Err(refused("the supervisor has no executor for it".to_owned()));
        };
        let kind = executor.kind();
        if has_deadline && !executor.capabilities().deadlines {
            return Err(refused(format!("executor {kind} does not support deadlines")));
        }
        let fault = program.fault().or_else(|| program.fault_on(kind, executor.capabilities()));
        fault.map_or(Ok(kind), |fault| Err(refused(fault)))
    }

    fn ports_for(
        &self,
        name: &str,
        program: &Program,
        slots: &Slots,
    ) -> Result<BTreeMap<String, u16>, Error> {
        self.node.choose_ports(program.port_names(), slots).ok_or_else(|| Error::Refused {
            name: name.to_owned(),
            reason: "too few ports are free".to_owned(),
        })
    }

    /// Starts a worker for a program, unless the name has one. Returns the name's slot, and whether that is new.
    fn insert(
        &self,
        name: &str,
        program: &Program,
        of_cluster: Option<Extras>,
    ) -> Result<(Arc<Slot>, bool), Error> {
        let may_be_refused = of_cluster.is_some();
        let extras = of_cluster.unwrap_or_default();
        let node = &self.node;
        let executor = self.executor_for(name, program, extras.has_deadline)?;
        let mut slots = node.slots.lock();
        if let Some(slot) = slots.by_name.get(name) {
            return Ok((Arc::clone(slot), false));
        }
        let record = Record {
            name: name.to_owned(),
            uid: node.new_uid(),
            executor: executor.to_owned(),
            program: program.without_secrets(),
            ports: self.ports_for(name, program, &slots)?,
            extras,
        };
        let slot = Arc::new(Slot {
            ports: Mutex::new(record.ports.clone()),
            record,
            desired: watch::Sender::new(Desired {
                program: Some(Arc::new(program.clone())),
                ..Desired::default()
            }),
            view: watch::Sender::new(View { is_settled: true, ..View::default() }),
            may_be_refused,
            removals: node.removals.downgrade(),
        });
        slots.insert(&slot);
        self.tasks.spawn(worker::run(Arc::clone(node), Arc::clone(&slot), None));
        Ok((slot, true))
    }

    fn adopt(&self, record: Record, entry: Option<journal::Entry>) {
        let program = (!record.program.has_secrets()).then(|| Arc::new(record.program.clone()));
        let status = ProgramStatus { state: ProgramState::Unknown, ..ProgramStatus::default() };
        let runs = entry.iter().flat_map(|entry| entry.record.containers.values());
        let attempt = runs.map(|run| run.attempt).max().unwrap_or_default();
        let slot = Arc::new(Slot {
            ports: Mutex::new(record.ports.clone()),
            record,
            desired: watch::Sender::new(Desired { program, ..Desired::default() }),
            view: watch::Sender::new(View {
                status,
                attempt,
                is_recorded: true,
                ..View::default()
            }),
            may_be_refused: false,
            removals: self.node.removals.downgrade(),
        });
        self.node.slots.lock().insert(&slot);
        self.tasks.spawn(worker::run(Arc::clone(&self.node), slot, entry));
    }

    fn slot(&self, name: &str) -> Result<Arc<Slot>, Error> {
        self.node.slot(name).ok_or_else(|| Error::NotFound(name.to_owned()))
    }
}

/// For a cluster, which compares all programs with its rows whenever either change.
#[doc(hidden)]
impl Supervisor {
    /// The same for as long as its directory exists.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.node.directory.id
    }

    /// Two supervisors with the same id and incarnation see the same tasks, and do not run at the same time.
    #[must_use]
    pub fn incarnation(&self) -> &str {
        &self.node.directory.incarnation
    }

    #[must_use]
    pub fn entries(&self) -> BTreeMap<String, Entry> {
        let slots = self.node.slots.lock();
        slots.by_name.iter().map(|(name, slot)| (name.clone(), Entry::of(slot))).collect()
    }

    #[must_use]
    pub fn entry(&self, name: &str) -> Option<Entry> {
        self.node.slot(name).as_ref().map(Entry::of)
    }

    /// Signals each change of [`Self::entries`] and of [`Self::has_adopted`].
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.node.changes.subscribe()
    }

    /// Like [`Self::run`] for a new name, without waiting.
    pub fn submit(&self, name: &str, program: &Program, extras: Extras) -> Result<Entry, Error> {
        self.check_disk(name)?;
        self.insert(name, program, Some(extras)).map(|(slot, _)| Entry::of(&slot))
    }

    /// Why a program that was submitted is gone without having been started. The reason is returned once.
    #[must_use]
    pub fn take_refusal(&self, name: &str) -> Option<String> {
        self.node.slots.lock().refusals.remove(name)
    }

    fn check_disk(&self, name: &str) -> Result<(), Error> {
        self.node
            .disk_problem
            .lock()
            .clone()
            .map_or(Ok(()), |reason| Err(Error::Refused { name: name.to_owned(), reason }))
    }

    /// Fails as [`Self::submit`] would.
    pub fn check(&self, name: &str, program: &Program, has_deadline: bool) -> Result<(), Error> {
        self.check_disk(name)?;
        self.executor_for(name, program, has_deadline)?;
        self.ports_for(name, program, &self.node.slots.lock()).map(drop)
    }

    /// Whether it is certain that the executor of a program holds no task but those of [`Self::entries`].
    #[must_use]
    pub fn has_adopted(&self, program: &Program) -> bool {
        self.node.backend_for(program.job()).is_none_or(|backend| backend.found.borrow().is_some())
    }

    /// Asks the executors and the disk how they are.
    pub async fn health(&self) -> NodeHealth {
        self.node.health().await
    }
}

async fn open(options: &SupervisorOptions, seams: &Seams) -> Result<Contents, FileError> {
    let mut attempts = 1;
    loop {
        let own = (options.clone(), seams.clone());
        let opened = spawn_blocking(move || read(&own.0, &own.1)).await.unwrap_or_else(|| {
            Err(journal::failed("cannot open", &options.dir)(io::Error::other(
                "the thread panicked",
            )))
        });
        match opened {
            Err(error)
                if error.source.kind() == ErrorKind::WouldBlock && attempts < LOCK_ATTEMPTS =>
            {
                attempts += 1;
            }
            opened => return opened,
        }
        seams.clock.sleep(LOCK_INTERVAL).await;
    }
}

fn read(options: &SupervisorOptions, seams: &Seams) -> Result<Contents, FileError> {
    let directory = Directory::open(options, seams)?;
    let records = directory.load()?;
    let journal = Journal::open(directory.disk.clone(), directory.path.join("journal"))?;
    let entries = journal.load()?;
    Ok((directory, journal, records, entries))
}
