//! A process of a cluster, as the bench sees it.

use super::WAIT_LIMIT;
use crate::Outcome;
use quorate_seams::{Task, spawn};
use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::process::{ExitStatus, Stdio};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

pub(crate) struct Process {
    child: Child,
    input: ChildStdin,
    /// `None` once `reader` has the output.
    output: Option<Lines<BufReader<ChildStdout>>>,
    reader: Option<Task<()>>,
}

impl Process {
    pub(super) fn spawn(command: &mut Command) -> Outcome<Self> {
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let input = child.stdin.take().ok_or("a process has no input")?;
        let output = child.stdout.take().map(|output| BufReader::new(output).lines());
        Ok(Self { child, input, output, reader: None })
    }

    pub(crate) fn pid(&self) -> Outcome<u32> {
        Ok(self.child.id().ok_or("a process has ended")?)
    }

    pub(crate) async fn send(&mut self, request: &impl Serialize) -> Outcome<()> {
        Ok(self.input.write_all((serde_json::to_string(request)? + "\n").as_bytes()).await?)
    }

    pub(crate) async fn ask<T: DeserializeOwned>(
        &mut self,
        request: &impl Serialize,
    ) -> Outcome<T> {
        self.send(request).await?;
        let output = self.output.as_mut().ok_or("a process with events has no answers")?;
        Ok(serde_json::from_str(&output.next_line().await?.ok_or("a process has ended")?)?)
    }

    /// Passes each line of the output to `record`, in the background.
    pub(crate) fn read_events<T: DeserializeOwned + 'static>(
        &mut self,
        mut record: impl FnMut(T) + Send + 'static,
    ) {
        let Some(mut output) = self.output.take() else { return };
        self.reader = Some(spawn(async move {
            while let Ok(Some(line)) = output.next_line().await {
                match serde_json::from_str(&line) {
                    Ok(event) => record(event),
                    Err(_) => eprintln!("a process says: {line}"),
                }
            }
        }));
    }

    /// Sends a signal, and waits until the process has ended and all its events are recorded.
    pub(crate) async fn stop(mut self, signal: Signal) -> Outcome<ExitStatus> {
        kill_process(
            Pid::from_raw(self.pid()?.cast_signed()).ok_or("a process has no id")?,
            signal,
        )?;
        let status = timeout(WAIT_LIMIT, self.child.wait())
            .await
            .map_err(|_| "a process does not stop")??;
        if let Some(reader) = self.reader {
            reader.join().await;
        }
        Ok(status)
    }
}
