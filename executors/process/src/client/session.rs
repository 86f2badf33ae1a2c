//! The agent's side of `exec` and `attach`.
//!
//! The streams of an additional command are pipes, or a terminal, between the command and the
//! agent. No data passes through the shim, a full pipe blocks its writer, and after the session the
//! reaper discards the output. For the main process of a task, the shim forwards the output, because that
//! also goes to the log, and hands over the descriptor of the input.

use super::pod::Pod;
use crate::os::{seqpacket, terminal};
use crate::protocol::convert::unreachable;
use crate::protocol::exec_request::ExecStatus;
use crate::protocol::wire::{ReceiveBuffer, Reply, decode};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::future::BoxFuture;
use futures::sink::{SinkExt, drain, unfold as sink};
use futures::stream::{StreamExt, try_unfold, unfold};
use quorate_executor::{
    Error, ExecConfig, ExecEvent, ExecInput, ExecResize, ExecSession, TaskId, TerminalSize,
};
use quorate_seams::{Task, spawn};
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::pipe::{PipeFlags, pipe_with};
use std::convert::Infallible;
use std::fs::OpenOptions;
use std::future::pending;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncReadExt, Interest};
use tokio::net::UnixStream;

/// Maximum number of bytes per read.
const READ_BYTES: usize = 32 * 1024;

/// Number of chunks of input that are buffered for a command.
const STDIN_BUFFER_CHUNKS: usize = 8;

/// Maximum number of bytes that are read after a command has exited. This is more than a pipe
/// holds, and limits the output of processes that it has left running.
const MAX_DRAIN_BYTES: usize = 1 << 20;

/// One end of a pipe, a terminal or a [`seqpacket::pair`].
#[derive(Clone, Debug)]
pub(super) struct End(Arc<AsyncFd<OwnedFd>>);

impl End {
    #[allow(unsafe_code, reason = "the runtime wants to be told that a descriptor stays open")]
    pub(super) fn new(descriptor: OwnedFd) -> io::Result<Self> {
        fcntl_setfl(&descriptor, OFlags::NONBLOCK)?;
        // SAFETY: the descriptor is owned, and nothing replaces or closes it before it is dropped.
        Ok(Self(Arc::new(unsafe { AsyncFd::register(descriptor) }?)))
    }

    /// Waits for bytes; returns none at the end.
    pub(super) async fn read(&self) -> io::Result<Bytes> {
        self.0.async_io(Interest::READABLE, read).await
    }

    /// Waits for the next message of a socket; returns no bytes at the end.
    pub(super) async fn receive(&self) -> io::Result<Vec<u8>> {
        let mut message = vec![0; READ_BYTES];
        let receive = |socket: &OwnedFd| Ok(seqpacket::receive(socket, &mut message)?);
        let (length, _) = self.0.async_io(Interest::READABLE, receive).await?;
        message.truncate(length);
        Ok(message)
    }

    /// Returns the available bytes; none at the end or if there are none now.
    fn read_now(&self) -> Bytes {
        // This reads directly, because the runtime may not have noticed yet that there is data.
        read(self.0.get_ref()).unwrap_or_default()
    }

    pub(super) async fn write_all(&self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let write = |descriptor: &OwnedFd| Ok(rustix::io::write(descriptor, bytes)?);
            let length = self.0.async_io(Interest::WRITABLE, write).await?;
            bytes = &bytes[length..];
        }
        Ok(())
    }
}

fn read(descriptor: &OwnedFd) -> io::Result<Bytes> {
    let mut buffer = vec![0; READ_BYTES];
    match rustix::io::read(descriptor, &mut buffer) {
        Ok(length) => {
            buffer.truncate(length);
            Ok(buffer.into())
        }
        // The other end of the terminal is closed.
        Err(rustix::io::Errno::IO) => Ok(Bytes::new()),
        Err(errno) => Err(errno.into()),
    }
}

/// Runs a command in a task.
pub(crate) async fn exec(
    pod: &Pod,
    task: &TaskId,
    spec: &ExecConfig,
) -> Result<ExecSession, Error> {
    let failed = |error| Error::io(format!("making streams for a command in {task}"), error);
    let (ours, theirs) = streams(spec).map_err(failed)?;
    pod.exec(task, spec, &theirs).await?;
    drop(theirs);
    let (input, writing) = input(ours.input);
    let listening = Listening {
        outputs: [Some(ours.stdout), ours.stderr],
        phase: Phase::Runs(Box::pin(status(ours.status.clone()))),
        _status: ours.status,
        task: task.clone(),
        command: spec.command.join(" "),
        _writing: writing,
    };
    let resize = resize(ours.terminal);
    Ok(ExecSession { input, resize, events: unfold(listening, Listening::next).boxed() })
}

/// The agent's ends of a command's streams.
struct AgentEnds {
    input: Option<End>,
    stdout: End,
    stderr: Option<End>,
    terminal: Option<End>,
    status: End,
}

/// Creates the streams of a command. The command's ends are standard input, output and error, and
/// the pipe for the report about its exit.
fn streams(spec: &ExecConfig) -> io::Result<(AgentEnds, [OwnedFd; 4])> {
    let (status, reported) = pipe_with(PipeFlags::CLOEXEC)?;
    let status = End::new(status)?;
    if spec.tty {
        let (ours, theirs) = terminal::open()?;
        if let Some(size) = spec.size {
            terminal::resize(&ours, size)?;
        }
        let ours = End::new(ours)?;
        let theirs = [theirs.try_clone()?, theirs.try_clone()?, theirs, reported];
        let (input, terminal) = (spec.stdin.then(|| ours.clone()), Some(ours.clone()));
        return Ok((AgentEnds { input, stdout: ours, stderr: None, terminal, status }, theirs));
    }
    let (stdin, input) = if spec.stdin {
        let (reading, writing) = pipe_with(PipeFlags::CLOEXEC)?;
        (reading, Some(End::new(writing)?))
    } else {
        (OpenOptions::new().read(true).open("/dev/null")?.into(), None)
    };
    let (stdout, out) = pipe_with(PipeFlags::CLOEXEC)?;
    let (stderr, err) = pipe_with(PipeFlags::CLOEXEC)?;
    let (stdout, stderr) = (End::new(stdout)?, Some(End::new(stderr)?));
    Ok((AgentEnds { input, stdout, stderr, terminal: None, status }, [stdin, out, err, reported]))
}

/// A sink for input, and the task that writes it to the pipe. Closing the sink ends the input.
pub(super) fn input(end: Option<End>) -> (ExecInput, Option<Task<()>>) {
    let Some(end) = end else {
        return (Box::pin(drain::<Bytes>().sink_map_err(none)), None);
    };
    let (sender, mut receiver) = mpsc::channel::<Bytes>(STDIN_BUFFER_CHUNKS);
    let writing = spawn(async move {
        while let Some(bytes) = receiver.next().await {
            if end.write_all(&bytes).await.is_err() {
                // The command does not read its input any more.
                return;
            }
        }
    });
    let ended =
        |_| Error::io("sending input", io::Error::other("the command has closed its input"));
    (Box::pin(sender.sink_map_err(ended)), Some(writing))
}

fn resize(terminal: Option<End>) -> ExecResize {
    let Some(terminal) = terminal else {
        return Box::pin(drain::<TerminalSize>().sink_map_err(none));
    };
    Box::pin(sink(terminal, |terminal: End, size: TerminalSize| async move {
        let done = terminal::resize(terminal.0.get_ref().as_fd(), size);
        done.map_err(|error| Error::io("resizing a terminal", error))?;
        Ok(terminal)
    }))
}

/// Converts the error of an infallible operation.
fn none(never: Infallible) -> Error {
    match never {}
}

/// Reads the report about a command's exit; `None` if its task ended before the exit could be
/// reported.
async fn status(end: End) -> io::Result<Option<ExecStatus>> {
    let mut reported = Vec::new();
    loop {
        let bytes = end.read().await?;
        reported.extend_from_slice(&bytes);
        if bytes.is_empty() || bytes.ends_with(b"\n") {
            return ExecStatus::read(&reported);
        }
    }
}

/// The events of a running command.
struct Listening {
    /// Standard output and error, until each reaches its end.
    outputs: [Option<End>; 2],
    phase: Phase,
    task: TaskId,
    command: String,
    /// While this is open, the reaper leaves the output alone.
    _status: End,
    /// Ends with the session.
    _writing: Option<Task<()>>,
}

enum Phase {
    Runs(BoxFuture<'static, io::Result<Option<ExecStatus>>>),
    /// The command has exited. The number is the limit for the rest of its output.
    Ended(io::Result<Option<ExecStatus>>, usize),
    Over,
}

impl Listening {
    async fn next(mut self) -> Option<(Result<ExecEvent, Error>, Self)> {
        while let Phase::Runs(status) = &mut self.phase {
            let [stdout, stderr] = &self.outputs;
            let (at, piece) = tokio::select! {
                status = status => {
                    self.phase = Phase::Ended(status, MAX_DRAIN_BYTES);
                    break;
                }
                piece = read_chunk(stdout.as_ref()) => (0, piece),
                piece = read_chunk(stderr.as_ref()) => (1, piece),
            };
            match piece {
                Ok(bytes) if !bytes.is_empty() => return Some((Ok(said(at, bytes)), self)),
                // The stream is at its end. One that cannot be read is treated the same way.
                _ => self.outputs[at] = None,
            }
        }
        self.rest()
    }

    /// The rest of the output in the pipes, then the exit.
    fn rest(mut self) -> Option<(Result<ExecEvent, Error>, Self)> {
        let Phase::Ended(status, left) = std::mem::replace(&mut self.phase, Phase::Over) else {
            return None;
        };
        for at in 0..self.outputs.len() {
            let bytes = self.outputs[at].as_ref().map(End::read_now).unwrap_or_default();
            if !bytes.is_empty() && left > 0 {
                self.phase = Phase::Ended(status, left.saturating_sub(bytes.len()));
                return Some((Ok(said(at, bytes)), self));
            }
        }
        let end = match status {
            Ok(Some(ExecStatus::Exited(code))) => Ok(ExecEvent::Exited(code)),
            Ok(Some(ExecStatus::Killed(signal))) => Ok(ExecEvent::Exited(128 + signal)),
            Ok(Some(ExecStatus::Failed(reason))) => {
                let command = std::mem::take(&mut self.command);
                Err(Error::Start { task: self.task.clone(), command, reason })
            }
            Ok(None) => Err(unreachable(format!("task {} ended with all its commands", self.task))),
            Err(error) => Err(Error::io(format!("listening to a command in {}", self.task), error)),
        };
        Some((end, self))
    }
}

async fn read_chunk(end: Option<&End>) -> io::Result<Bytes> {
    match end {
        Some(end) => end.read().await,
        None => pending().await,
    }
}

fn said(stream: usize, bytes: Bytes) -> ExecEvent {
    if stream == 0 { ExecEvent::Stdout(bytes) } else { ExecEvent::Stderr(bytes) }
}

/// A connection on which a shim sends a task's output, with the data that has been received.
#[derive(Debug)]
pub(crate) struct Attached {
    pub(crate) stream: UnixStream,
    pub(crate) incoming: ReceiveBuffer,
    /// The descriptor of the task's input, or of its terminal.
    pub(crate) input: Option<OwnedFd>,
}

/// Attaches to a task's main process.
pub(crate) async fn attach(pod: &Pod, task: &TaskId, stdin: bool) -> Result<ExecSession, Error> {
    let Attached { stream, incoming, input: end } = pod.attach(task, stdin).await?;
    let failed = |error| Error::io(format!("attaching to {task}"), error);
    let end = end.map(End::new).transpose().map_err(failed)?;
    let terminal = end.clone().filter(|end| rustix::termios::isatty(end.0.get_ref()));
    let (input, writing) = input(end.filter(|_| stdin));
    let reported =
        try_unfold((stream, incoming, writing), |(mut stream, mut incoming, writing)| async move {
            let event = next_output(&mut stream, &mut incoming).await.map_err(lost)?;
            Ok(event.map(|event| (event, (stream, incoming, writing))))
        });
    Ok(ExecSession { input, resize: resize(terminal), events: reported.boxed() })
}

/// The next chunk of output; `None` when the task has ended.
async fn next_output(
    stream: &mut UnixStream,
    incoming: &mut ReceiveBuffer,
) -> io::Result<Option<ExecEvent>> {
    let mut buffer = vec![0; READ_BYTES];
    loop {
        if let Some(body) = incoming.take()? {
            return Ok(match decode(&body)? {
                Reply::Output { stderr, bytes } => Some(said(usize::from(stderr), bytes.into())),
                _ => None,
            });
        }
        match stream.read(&mut buffer).await? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            length => incoming.push(&buffer[..length]),
        }
    }
}

#[allow(clippy::needless_pass_by_value, reason = "fits map_err")]
fn lost(error: io::Error) -> Error {
    unreachable(format!("the shim's connection failed: {error}"))
}
