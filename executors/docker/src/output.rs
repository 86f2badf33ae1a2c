//! Copies the output of containers from the engine to the tasks' log files.
//!
//! Each running container has a follower, which writes output as it arrives. Before an exit is
//! reported, the rest is drained. Both may run at the same time: under one lock, they check every
//! message against the file's cursor (see `stream`), so each message is written once.

use crate::calls::Calls;
use crate::engine::{EngineError, EngineResult, Message};
use crate::names;
use crate::stream::{Cursor, Reading};
use futures::stream::StreamExt;
use quorate_executor::{LogFile, TaskId};
use quorate_seams::TaskSet;
use quorate_seams::sync::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of messages per write.
const BATCH: usize = 512;

/// How long to wait before connecting to the engine again.
const RECONNECT_DELAY: Duration = Duration::from_millis(200);

/// How long to wait after a failed write to the log file.
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The output of one task.
#[derive(Debug)]
struct Output {
    path: PathBuf,
    /// Opened on first use, and again after a failure.
    file: Mutex<Option<(Cursor, LogFile)>>,
    state: Mutex<Progress>,
    is_closed: Arc<RwLock<bool>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    followed: bool,
    /// The file contains the complete output.
    drained: bool,
}

/// The output of all tasks of a node.
#[derive(Debug)]
pub(crate) struct Outputs {
    calls: Calls,
    tasks: Mutex<BTreeMap<TaskId, Arc<Output>>>,
    followers: TaskSet,
    /// Read for as long as a file is in use.
    is_closed: Arc<RwLock<bool>>,
}

impl Outputs {
    pub(crate) fn new(calls: Calls) -> Self {
        Self {
            calls,
            tasks: Mutex::default(),
            followers: TaskSet::new(),
            is_closed: Arc::new(RwLock::new(false)),
        }
    }

    /// Ends all writing, so that another executor can take the files over.
    pub(crate) fn close(&self) {
        *self.is_closed.write() = true;
    }

    /// Follows the output of a running container, unless it is already being followed.
    pub(crate) fn follow(&self, task: &TaskId, path: PathBuf) {
        let output = self.output(task, path);
        let mut state = output.state.lock();
        if std::mem::replace(&mut state.followed, true) || state.drained {
            return;
        }
        drop(state);
        let (calls, name) = (self.calls.clone(), names::container(task));
        self.followers.spawn(async move { output.follow(&calls, &name).await });
    }

    /// Writes the remaining output of a container that has exited.
    pub(crate) async fn drain(&self, task: &TaskId, path: PathBuf) -> EngineResult<()> {
        let output = self.output(task, path);
        if output.progress().drained {
            return Ok(());
        }
        let name = names::container(task);
        match output.read(&self.calls, &name, false).await {
            Err(EngineError::Lost(reason)) => return Err(EngineError::Lost(reason)),
            // The engine has responded and has no more output, and the task has exited in any case.
            Err(fault) => tracing::warn!(%task, %fault, "output may be incomplete"),
            Ok(()) => {}
        }
        output.state.lock().drained = true;
        Ok(())
    }

    /// Forgets a task.
    pub(crate) fn forget(&self, task: &TaskId) {
        self.tasks.lock().remove(task);
    }

    fn output(&self, task: &TaskId, path: PathBuf) -> Arc<Output> {
        let mut tasks = self.tasks.lock();
        let new = || Output {
            path,
            file: Mutex::default(),
            state: Mutex::default(),
            is_closed: Arc::clone(&self.is_closed),
        };
        tasks.entry(task.clone()).or_insert_with(|| Arc::new(new())).clone()
    }
}

impl Output {
    fn progress(&self) -> Progress {
        *self.state.lock()
    }

    async fn follow(&self, calls: &Calls, name: &str) {
        while let Err(fault) = self.read(calls, name, true).await {
            let wait = match fault {
                EngineError::Lost(_) | EngineError::Failed(_) => RECONNECT_DELAY,
                // The disk may have free space again.
                _ if self.has_failed() => WRITE_RETRY_DELAY,
                _ => return,
            };
            if self.progress().drained {
                return;
            }
            calls.clock.sleep(wait).await;
        }
    }

    /// Copies messages from the end of the file on, until the stream ends. Unless it follows, the time limit
    /// applies to each batch: a long output may take any time, as long as it keeps coming.
    async fn read(&self, calls: &Calls, name: &str, follow: bool) -> EngineResult<()> {
        let since_secs = self.with_file(|cursor, _| Ok(cursor.since_secs()));
        let since_secs = since_secs.map_err(|error| self.unusable(&error))?;
        let mut reading = Reading::default();
        let messages = calls.engine.logs(name, since_secs, follow);
        let mut batches = messages.ready_chunks(BATCH);
        loop {
            let next = async { Ok(batches.next().await) };
            let batch = if follow { next.await } else { calls.ask(next).await };
            let Some(batch) = batch? else { return Ok(()) };
            self.write(&mut reading, batch)?;
        }
    }

    fn write(&self, reading: &mut Reading, batch: Vec<EngineResult<Message>>) -> EngineResult<()> {
        let mut fault = Ok(());
        let written = self.with_file(|cursor, file| {
            let mut lines = Vec::new();
            for message in batch {
                match message {
                    Ok(message) if reading.is_new(cursor, &message) => {
                        lines.extend(cursor.line(&message));
                    }
                    Ok(_) => {}
                    Err(other) => fault = Err(other),
                }
            }
            file.append(&lines)
        });
        written.map_err(|error| self.unusable(&error))?;
        fault
    }

    /// Whether the last use of the file failed.
    fn has_failed(&self) -> bool {
        self.file.lock().is_none()
    }

    /// Calls `act` with the log file, which is opened on first use. After a failure, the file is
    /// read again, because the cursor already counts lines that were not written.
    fn with_file<T>(
        &self,
        act: impl FnOnce(&mut Cursor, &LogFile) -> io::Result<T>,
    ) -> io::Result<T> {
        let is_closed = self.is_closed.read();
        if *is_closed {
            return Err(io::Error::other("its executor has ended"));
        }
        let mut open = self.file.lock();
        let (mut cursor, file) = match open.take() {
            Some(known) => known,
            None => (Cursor::of_file(&self.path)?, LogFile::open(&self.path)?),
        };
        let done = act(&mut cursor, &file)?;
        *open = Some((cursor, file));
        Ok(done)
    }

    fn unusable(&self, error: &io::Error) -> EngineError {
        EngineError::Refused(format!("log file {}: {error}", self.path.display()))
    }
}
