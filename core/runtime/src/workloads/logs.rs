//! Carries the logs of an allocation from its instance to any other.

use super::rows::program_name;
use super::{AllocationStatus, LogChunk, LogOptions, LogPosition};
use crate::{
    CallError, CallErrorKind, Callee, Handling, Instance, Replies, Responder, Result, StreamMethod,
    TaskError,
};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use quorate_seams::SharedClock;
use quorate_supervisor::Supervisor;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const LOGS: StreamMethod<Request, Vec<u8>> = StreamMethod::new("quorate.workloads.logs");
const CHUNKS: StreamMethod<(Request, Option<LogPosition>), (Vec<u8>, LogPosition)> =
    StreamMethod::new("quorate.workloads.log-chunks");
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// How long a reader waits for an instance that is down.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Serialize, Deserialize)]
struct Request {
    program: String,
    follows: bool,
    previous: bool,
    tail_lines: Option<usize>,
    since_ms: Option<i64>,
    timestamps: bool,
    limit_bytes: u64,
}

impl Request {
    fn new(allocation: &AllocationStatus, options: LogOptions, follows: bool) -> Self {
        let LogOptions { previous, tail_lines, since_ms, timestamps, limit_bytes } = options;
        let program = program_name(&(allocation.workload.clone(), allocation.id));
        Self { program, follows, previous, tail_lines, since_ms, timestamps, limit_bytes }
    }

    fn options(&self) -> LogOptions {
        let Self { previous, tail_lines, since_ms, timestamps, limit_bytes, .. } = *self;
        LogOptions { previous, tail_lines, since_ms, timestamps, limit_bytes }
    }
}

pub(super) fn read(
    instance: &Instance,
    allocation: &AllocationStatus,
    options: LogOptions,
    follows: bool,
) -> BoxStream<'static, Result<Bytes>> {
    let request = Request::new(allocation, options, follows);
    let callee = instance.to(&allocation.instance).timeout(OPEN_TIMEOUT);
    let replies = stream::once(open(callee, LOGS, request, instance.clock())).try_flatten();
    replies.map_ok(Bytes::from).err_into().boxed()
}

pub(super) fn read_chunks(
    instance: &Instance,
    allocation: &AllocationStatus,
    after: Option<LogPosition>,
    options: LogOptions,
    follows: bool,
) -> BoxStream<'static, Result<LogChunk>> {
    let request = (Request::new(allocation, options, follows), after);
    let callee = instance.to(&allocation.instance).timeout(OPEN_TIMEOUT);
    let replies = stream::once(open(callee, CHUNKS, request, instance.clock())).try_flatten();
    replies
        .map_ok(|(bytes, position)| LogChunk { bytes: bytes.into(), position })
        .err_into()
        .boxed()
}

/// An instance that is starting or stopping takes calls for a moment in which it does not offer logs.
async fn open<Q, R>(
    callee: Callee,
    method: StreamMethod<Q, R>,
    request: Q,
    clock: SharedClock,
) -> Result<Replies<R>, CallError>
where
    Q: Clone + Serialize + DeserializeOwned + Send + Sync + 'static,
    R: Serialize + DeserializeOwned + Send + Sync + 'static,
{
    let deadline = clock.now() + OPEN_TIMEOUT;
    loop {
        match callee.stream(method, request.clone()).await {
            Err(error)
                if error.kind() == CallErrorKind::UnknownMethod && clock.now() < deadline => {}
            opened => return opened,
        }
        clock.sleep(RETRY_INTERVAL).await;
    }
}

/// Answers until the result is dropped.
pub(super) async fn serve(instance: &Instance, supervisor: &Supervisor) -> [Handling; 2] {
    loop {
        match offer(instance, supervisor).await {
            Ok(handlings) => return handlings,
            Err(error) => tracing::info!(%error, "cannot offer the logs of workloads yet"),
        }
        instance.clock().sleep(RETRY_INTERVAL).await;
    }
}

async fn offer(instance: &Instance, supervisor: &Supervisor) -> Result<[Handling; 2]> {
    let own = supervisor.clone();
    let logs = instance
        .handle_stream(LOGS, move |request, responder| answer(own.clone(), request, responder))
        .await?;
    let own = supervisor.clone();
    let handler = move |request, responder| answer_with_chunks(own.clone(), request, responder);
    Ok([logs, instance.handle_stream(CHUNKS, handler).await?])
}

async fn answer(
    supervisor: Supervisor,
    request: Request,
    responder: Responder<Vec<u8>>,
) -> Result<(), TaskError> {
    let mut chunks = if request.follows {
        supervisor.follow_logs(&request.program, request.options())?
    } else {
        supervisor.logs(&request.program, request.options()).await?
    };
    // A reader must not keep the supervisor running.
    drop(supervisor);
    while let Some(chunk) = chunks.try_next().await? {
        responder.send(chunk.into()).await?;
    }
    Ok(())
}

async fn answer_with_chunks(
    supervisor: Supervisor,
    (request, after): (Request, Option<LogPosition>),
    responder: Responder<(Vec<u8>, LogPosition)>,
) -> Result<(), TaskError> {
    let read = if request.follows { Supervisor::follow_log_chunks } else { Supervisor::log_chunks };
    let mut chunks = read(&supervisor, &request.program, after, request.options())?;
    drop(supervisor);
    while let Some(LogChunk { bytes, position }) = chunks.try_next().await? {
        responder.send((bytes.into(), position)).await?;
    }
    Ok(())
}
