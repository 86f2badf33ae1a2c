//! The protocol between agent and shim: one JSON value per frame. A frame consists of its length as
//! four big-endian bytes, followed by that many bytes.
//!
//! Both sides use this module, which performs no I/O. Each request contains the version of the
//! protocol, and a shim rejects newer versions. A newer agent keeps using old versions for as long
//! as old shims may exist.

use super::launch::Launch;
use crate::cgroup::Group;
use quorate_executor::{ExitRecord, Started, Stop, TaskId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io;
use std::time::Duration;

/// Version of the protocol. Version 2 has added `exec` and `attach`, version 3 sandboxes, version 4
/// deadlines, version 5 resizing and sysctls, version 6 isolation, version 7 containers, version 8
/// [`Op::LeftProcesses`] and attaching before the start, version 9 signals and tasks without a network, version 10
/// confined tasks and containers with pasta.
pub(crate) const VERSION: u32 = 10;

/// Version of the requests to the shim for jobs. A shim refuses a later version than its own.
pub(crate) const JOB_VERSION: u8 = 3;

/// Maximum length of a frame in bytes. The kernel accepts at most 6 MiB of arguments and
/// environment.
pub(crate) const MAX_FRAME: usize = 8 << 20;

/// A request from the agent.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    /// Version of the protocol.
    pub(crate) v: u32,
    /// The operation.
    pub(crate) op: Op,
}

impl Request {
    /// A request with the oldest version that supports the operation, so that shims of earlier
    /// releases accept it.
    pub(crate) fn new(op: Op) -> Self {
        let v = match &op {
            Op::Create(launch) if launch.is_confined_or_connected() => 10,
            Op::Signal { .. } => 9,
            Op::Create(launch) if launch.no_network => 9,
            Op::LeftProcesses(_) => 8,
            Op::Create(launch) if launch.container.is_some() => 7,
            Op::Create(launch) if launch.isolation.is_some() => 6,
            Op::Resize { .. } => 5,
            Op::Create(launch) if !launch.sysctls.is_empty() => 5,
            Op::StartUntil { .. } | Op::ExtendDeadline(_) => 4,
            Op::Sandbox { .. } => 3,
            Op::Exec { .. } | Op::Attach { .. } => 2,
            _ => 1,
        };
        Self { v, op }
    }
}

/// An operation.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Op {
    /// Creates the pod's sandbox unless it exists. The reply comes with its network namespace.
    Sandbox {
        host_name: Option<String>,
    },
    Create(Box<Launch>),
    Start(TaskId),
    /// Starts a task that is killed at this time of `CLOCK_BOOTTIME`.
    StartUntil {
        task: TaskId,
        deadline: Duration,
    },
    /// Postpones the deadlines of all running tasks.
    ExtendDeadline(Duration),
    /// Changes the control groups of a running task, and adds those that it lacks.
    Resize {
        task: TaskId,
        groups: Vec<Group>,
    },
    Observe(TaskId),
    /// Asks whether a task has succeeded while other processes of it still ran.
    LeftProcesses(TaskId),
    Stop {
        task: TaskId,
        how: Stop,
    },
    /// Sends a signal to the main process of a task, if it runs.
    Signal {
        task: TaskId,
        signal: u8,
    },
    Remove(TaskId),
    /// Runs an additional command in a running task. The request comes with the command's three
    /// streams and the pipe for the report about its exit.
    Exec {
        task: TaskId,
        argv: Vec<String>,
        tty: bool,
        /// When it is killed. Shims that do not know this field let it run.
        #[serde(default)]
        timeout: Option<Duration>,
        /// Whether the reaper discards its output once the agent has closed the pipe for the report.
        #[serde(default)]
        drain: bool,
    },
    /// The reply is [`Reply::Attached`], followed by the task's output until it ends.
    Attach {
        task: TaskId,
        /// Whether to get access to its input as well.
        stdin: bool,
    },
    List,
    /// The reply is a [`Reply::Changed`] for each existing task, and for each change from then on.
    Subscribe,
    /// Removes the runtime directory and stops the shim.
    Shutdown,
}

/// A reply from the shim.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    Done,
    Started(Started),
    State(State),
    States(Vec<(TaskId, State)>),
    Changed(TaskId),
    LeftProcesses(bool),
    /// Comes with the descriptor of the task's input or terminal.
    Attached,
    /// Output of a task, for attached clients.
    Output {
        stderr: bool,
        #[serde(with = "latin1")]
        bytes: Vec<u8>,
    },
    /// The output has ended.
    Ended,
    Refused(Refusal),
}

/// The state of a task as its shim knows it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    Created,
    Running(Started),
    Exited(ExitRecord),
    Absent,
}

/// Why the shim rejects a request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Refusal {
    Absent,
    Runs(TaskId),
    Exited(TaskId),
    Start {
        command: String,
        reason: String,
    },
    Version {
        speaks: u32,
    },
    NoDeadline(TaskId),
    Malformed(String),
    Io {
        what: String,
        reason: String,
        /// The error's number, if the kernel has given one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        errno: Option<i32>,
    },
}

/// Encodes each byte as one character, which keeps data that is mostly text short.
mod latin1 {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&bytes.iter().copied().map(char::from).collect::<String>())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
        let text = String::deserialize(from)?;
        let bytes = text.chars().map(u8::try_from).collect::<Result<_, _>>();
        bytes.map_err(|_| D::Error::custom("a character beyond U+00FF stands for no byte"))
    }
}

/// Encodes a value as a frame.
pub(crate) fn encode<T: Serialize>(value: &T) -> io::Result<Vec<u8>> {
    let body = serde_json::to_vec(value)?;
    let length = u32::try_from(body.len()).ok().filter(|_| body.len() <= MAX_FRAME);
    let Some(length) = length else { return Err(too_long(body.len())) };
    let mut frame = length.to_be_bytes().to_vec();
    frame.extend(body);
    Ok(frame)
}

/// The length from the first four bytes of a frame.
pub(crate) fn announced(head: [u8; 4]) -> io::Result<usize> {
    let length = usize::try_from(u32::from_be_bytes(head)).map_err(io::Error::other)?;
    if length > MAX_FRAME { Err(too_long(length)) } else { Ok(length) }
}

/// Decodes the body of a frame.
pub(crate) fn decode<T: DeserializeOwned>(body: &[u8]) -> io::Result<T> {
    Ok(serde_json::from_slice(body)?)
}

/// Received bytes that do not form a complete frame yet.
#[derive(Debug, Default)]
pub(crate) struct ReceiveBuffer(Vec<u8>);

impl ReceiveBuffer {
    /// Adds received bytes.
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// Takes the body of the next complete frame.
    pub(crate) fn take(&mut self) -> io::Result<Option<Vec<u8>>> {
        let Some(head) = self.0.first_chunk::<4>() else { return Ok(None) };
        let end = 4 + announced(*head)?;
        if self.0.len() < end {
            return Ok(None);
        }
        let body = self.0[4..end].to_vec();
        self.0.drain(..end);
        Ok(Some(body))
    }
}

fn too_long(length: usize) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("frame of {length} bytes exceeds the limit of {MAX_FRAME}"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_come_out_whole_however_they_are_cut() {
        let frames: Vec<u8> = [Reply::Done, Reply::State(State::Created)]
            .iter()
            .flat_map(|r| encode(r).unwrap())
            .collect();
        let mut incoming = ReceiveBuffer::default();
        let mut got = Vec::new();
        for byte in frames {
            incoming.push(&[byte]);
            while let Some(body) = incoming.take().unwrap() {
                got.push(decode::<Reply>(&body).unwrap());
            }
        }
        assert_eq!(got, [Reply::Done, Reply::State(State::Created)]);
    }

    #[test]
    fn every_byte_of_output_survives() {
        let output = Reply::Output { stderr: true, bytes: (0..=255).collect() };
        let frame = encode(&output).unwrap();
        assert_eq!(decode::<Reply>(&frame[4..]).unwrap(), output);
    }

    #[test]
    fn an_announced_length_over_the_limit_is_an_error() {
        let mut incoming = ReceiveBuffer::default();
        incoming.push(&u32::MAX.to_be_bytes());
        assert!(incoming.take().is_err());
    }
}
