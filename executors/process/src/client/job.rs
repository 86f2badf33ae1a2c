//! The caller's side of a job: its pipes, and the socket to its reaper.

use super::job_shim::JobShim;
use super::session::{End, input};
use super::survivors::Survivors;
use crate::os::seqpacket;
use crate::protocol::convert::unsupported;
use crate::protocol::launch::Launch;
use crate::protocol::records::lost;
use crate::shared::Shared;
use crate::shim::{KILL, Report, SIGNAL, TERMINATE};
use bytes::Bytes;
use futures::channel::{mpsc, oneshot};
use futures::stream::{self, Stream, StreamExt};
use quorate_executor::{Error, ExitRecord, JobControl, JobEvent, JobSession, TaskId};
use quorate_seams::spawn_blocking;
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::pipe::{PipeFlags, pipe_with};
use std::fs::File;
use std::future::ready;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Duration;

/// How often to look whether the processes of a job without a reaper are gone.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Starts a job, sends its session, and returns when its processes are gone. After an error, it has not run.
pub(crate) async fn run(
    shim: &JobShim,
    shared: &Arc<Shared>,
    launch: &Launch,
    reply: oneshot::Sender<JobSession>,
) -> Result<(), Error> {
    if reply.is_canceled() {
        return Ok(());
    }
    let (streams, reaper, theirs) =
        connect(launch).map_err(|error| Error::io("creating the pipes of a job", error))?;
    let clock = &shared.seams.clock;
    // This is read early, in case the caller is paused before it learns of the start.
    let started_ms = clock.wall().as_millis();
    shim.submit(shared, launch, theirs).await?;
    let first = next_report(&reaper).await;
    if let Some(Report::Failed(reason)) = first {
        next_report(&reaper).await;
        return Err(Error::Start { task: launch.id.clone(), command: launch.program(), reason });
    }
    let (orders, mut ordered) = mpsc::unbounded();
    let task = launch.id.clone();
    // The channel is closed if the job has ended.
    let control =
        move |control| ready(order(&task, control).map(|it| drop(orders.unbounded_send(it))));
    let (mut exit, exited) = oneshot::channel();
    drop(reply.send(streams.into_session(exited).with_control(control)));
    // Orders fail if the reaper has ended meanwhile.
    let last = loop {
        tokio::select! {
            biased;
            last = next_report(&reaper) => break last,
            () = exit.cancellation() => {
                let _ = reaper.write_all(&[KILL]).await;
                break next_report(&reaper).await;
            }
            Some(order) = ordered.next() => drop(reaper.write_all(&[order]).await),
        }
    };
    if last.is_none() {
        let leader = if let Some(Report::Started { pid, .. }) = first { Some(pid) } else { None };
        let survivors = Survivors { groups: launch.groups.clone(), leader, ticks: None };
        loop {
            let survivors = survivors.clone();
            if spawn_blocking(move || survivors.kill()).await != Some(true) {
                break;
            }
            clock.sleep(EXIT_POLL_INTERVAL).await;
        }
    }
    let now_ms = clock.wall().as_millis();
    drop(exit.send(match last {
        Some(Report::Ended(status)) => status.record(launch, started_ms, now_ms),
        _ => lost(started_ms, now_ms),
    }));
    Ok(())
}

/// The order to the reaper for a request of the caller.
fn order(task: &TaskId, control: JobControl) -> Result<u8, Error> {
    match control {
        JobControl::Stop { .. } => Ok(TERMINATE),
        JobControl::Signal(signal) => Ok(SIGNAL | task.check_signal(signal)?),
        _ => Err(unsupported(format!("{control:?} for a job"))),
    }
}

/// The caller's ends of a job's pipes.
struct Streams {
    stdin: Option<End>,
    stdout: End,
    stderr: End,
}

impl Streams {
    fn into_session(self, exited: oneshot::Receiver<ExitRecord>) -> JobSession {
        let (input, writing) = input(self.stdin);
        let exit = stream::once(async move {
            let _writing = writing;
            exited
                .await
                .map(JobEvent::Exited)
                .map_err(|error| Error::io("waiting for a job", io::Error::other(error)))
        });
        let output = stream::select(
            chunks(self.stdout, JobEvent::Stdout),
            chunks(self.stderr, JobEvent::Stderr),
        );
        JobSession::new(input, output.chain(exit).boxed())
    }
}

/// Returns the caller's streams, its socket to the reaper, and the descriptors for the shim.
fn connect(launch: &Launch) -> io::Result<(Streams, End, [OwnedFd; 5])> {
    let file = File::from(memfd_create("job", MemfdFlags::CLOEXEC)?);
    file.write_all_at(&serde_json::to_vec(launch)?, 0)?;
    let (their_stdin, stdin) = if launch.console.stdin {
        let (reading, writing) = pipe_with(PipeFlags::CLOEXEC)?;
        (reading, Some(End::new(writing)?))
    } else {
        (File::open("/dev/null")?.into(), None)
    };
    let (stdout, their_stdout) = pipe_with(PipeFlags::CLOEXEC)?;
    let (stderr, their_stderr) = pipe_with(PipeFlags::CLOEXEC)?;
    let (reaper, control) = seqpacket::pair()?;
    let streams = Streams { stdin, stdout: End::new(stdout)?, stderr: End::new(stderr)? };
    Ok((
        streams,
        End::new(reaper)?,
        [file.into(), their_stdin, their_stdout, their_stderr, control],
    ))
}

fn chunks(end: End, event: fn(Bytes) -> JobEvent) -> impl Stream<Item = Result<JobEvent, Error>> {
    stream::try_unfold(end, move |end| async move {
        match end.read().await {
            Ok(bytes) if bytes.is_empty() => Ok(None),
            Ok(bytes) => Ok(Some((event(bytes), end))),
            Err(error) => Err(Error::io("reading the output of a job", error)),
        }
    })
}

/// `None` if the reaper is gone.
async fn next_report(reaper: &End) -> Option<Report> {
    loop {
        match reaper.receive().await {
            // A reaper that exits with an unread order causes one reset, before its last reports.
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {}
            read => return serde_json::from_slice(&read.ok()?).ok(),
        }
    }
}
