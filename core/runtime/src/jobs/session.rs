//! The caller's side of a job that another instance has started.

use super::link::{Link, Replies};
use super::wire::{Reply, Request};
use crate::InstanceInfo;
use bytes::Bytes;
use futures::channel::mpsc;
use futures::future::ready;
use futures::{FutureExt, SinkExt, StreamExt, stream};
use quorate_embedded::remote::CallError;
use quorate_executor::{Error, JobControl, JobErrorKind, JobEvent, JobSession};
use quorate_seams::spawn;
use std::io;

/// `held` is dropped with the session.
pub(super) fn new(
    link: Link,
    instance: InstanceInfo,
    id: u64,
    replies: Replies,
    held: impl Send + 'static,
) -> JobSession {
    let what = format!("instance {}", instance.name);
    let (input, chunks) = mpsc::channel(1);
    // Without a part of its input, the job must not go on.
    let sending = spawn(send_input(link.clone(), instance.clone(), id, chunks));
    let failure =
        sending.join().map(|failure| stream::iter(failure.flatten().map(Err))).flatten_stream();
    let events = stream::select(replies, failure).map(move |reply| {
        let _held = &held;
        let cause = match reply {
            Ok((Reply::Stdout, bytes)) => return Ok(JobEvent::Stdout(bytes)),
            Ok((Reply::Stderr, bytes)) => return Ok(JobEvent::Stderr(bytes)),
            Ok((Reply::Exited(record), _)) => return Ok(JobEvent::Exited(record)),
            Ok((Reply::Failed { reason, .. }, _)) => io::Error::other(reason),
            Ok((other, _)) => io::Error::other(format!("unexpected reply {other:?}")),
            Err(error) => io::Error::other(error),
        };
        Err(Error::io(&what, cause))
    });
    let closed = |_| Error::io("sending input", io::ErrorKind::BrokenPipe.into());
    JobSession::new(Box::pin(input.sink_map_err(closed)), events.boxed())
        .with_control(move |control| send_control(link.clone(), instance.clone(), id, control))
}

async fn send_control(
    link: Link,
    instance: InstanceInfo,
    id: u64,
    control: JobControl,
) -> Result<(), Error> {
    let name = &instance.name;
    let cause = match link.call(&instance, &Request::Control { id, control }, &[]).next().await {
        Some(Ok((Reply::Controlled, _))) => return Ok(()),
        Some(Ok((Reply::Failed { kind: JobErrorKind::Refused, reason }, _))) => {
            return Err(Error::Unsupported {
                executor: "of the pool",
                what: format!("this on instance {name}: {reason}"),
            });
        }
        Some(Ok((Reply::Failed { reason, .. }, _))) => io::Error::other(reason),
        Some(Err(error)) => io::Error::other(error),
        other => io::Error::other(format!("unexpected reply {other:?}")),
    };
    Err(Error::io(format!("instance {name}"), cause))
}

async fn send_input(
    link: Link,
    instance: InstanceInfo,
    id: u64,
    chunks: mpsc::Receiver<Bytes>,
) -> Option<CallError> {
    let mut chunks =
        chunks.filter(|chunk| ready(!chunk.is_empty())).chain(stream::iter([Bytes::new()])).boxed();
    loop {
        let chunk = chunks.next().await?;
        match link.call(&instance, &Request::Input { id }, &chunk).next().await? {
            Ok((Reply::Written, _)) => {}
            other => return other.err(),
        }
    }
}
