//! The paths that a server answers.

use crate::admin::request::{ROOT, Request};
use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{BoxStream, once, unfold};
use quorate_seams::spawn;
use quorate_server::{PathReply, PathRequest, Paths};
use serde_json::Value;
use std::fmt::{Debug, Display};
use std::io::{self, Write};
use tokio::sync::mpsc;

/// The size of the chunks in which a backup is sent, and how many of them may wait for a slow client.
const CHUNK_BYTES: usize = 64 * 1024;
const MAX_QUEUED_CHUNKS: usize = 16;

/// Carries out requests on the members in a server's process.
#[async_trait]
pub trait Maintainer: Clone + Debug + Send + Sync + 'static {
    /// Why a request has failed.
    type Error: Display + Send;
    /// Whether the same request may succeed later.
    fn is_transient(error: &Self::Error) -> bool;
    /// Carries out a request, and returns the answer.
    async fn perform(&self, request: Request<'_>) -> Result<Value, Self::Error>;
    /// Fails if the store cannot be backed up.
    async fn check_backup(&self) -> Result<(), Self::Error>;
    /// Writes a backup, and returns its length.
    async fn backup(&self, to: Box<dyn Write + Send>) -> Result<u64, Self::Error>;
}

/// Serves the paths below `/maintenance/`.
#[derive(Debug)]
pub struct MaintenancePaths<M>(M);

impl<M: Maintainer> MaintenancePaths<M> {
    /// Paths whose requests this carries out.
    pub fn new(maintainer: M) -> Self {
        Self(maintainer)
    }
}

#[quorate_macros::async_impl]
impl<M: Maintainer> Paths for MaintenancePaths<M> {
    fn contains(&self, path: &str) -> bool {
        path.starts_with(ROOT)
    }

    async fn answer(&self, request: PathRequest<'_>) -> PathReply {
        let path = request.path.strip_prefix(ROOT).unwrap_or_default();
        let reply = match Request::parse(request.method, path, request.body) {
            Ok(Some(request)) => {
                self.0.perform(request).await.map(|value| PathReply::value(&value))
            }
            Ok(None) if (request.method, path) == ("GET", "backup") => {
                let checked = self.0.check_backup().await;
                checked.map(|()| PathReply::try_stream(backup(self.0.clone())))
            }
            Ok(None) => return PathReply::refused(404, format!("there is no {ROOT}{path}")),
            Err(reason) => return PathReply::refused(409, reason.message()),
        };
        reply.unwrap_or_else(|error| {
            PathReply::refused(if M::is_transient(&error) { 503 } else { 409 }, error.to_string())
        })
    }
}

/// A writer whose output another task reads as a stream. Writing blocks while that task is slow.
struct ChunkWriter {
    buffer: Vec<u8>,
    to: mpsc::Sender<Bytes>,
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= CHUNK_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let chunk = std::mem::take(&mut self.buffer);
        self.to
            .blocking_send(chunk.into())
            .map_err(|_| io::Error::other("the client has disconnected"))
    }
}

/// Creates a backup while the client downloads it.
fn backup(maintainer: impl Maintainer) -> BoxStream<'static, io::Result<Bytes>> {
    let (to, from) = mpsc::channel(MAX_QUEUED_CHUNKS);
    let making = spawn(async move {
        let chunks = ChunkWriter { buffer: Vec::with_capacity(CHUNK_BYTES), to };
        match maintainer.backup(Box::new(chunks)).await {
            Ok(length) => Ok(Bytes::copy_from_slice(&length.to_le_bytes())),
            Err(error) => {
                tracing::warn!(%error, "backup failed");
                Err(io::Error::other(error.to_string()))
            }
        }
    });
    let chunks = unfold(from, |mut from| async move { Some((Ok(from.recv().await?), from)) });
    let panicked = || Err(io::Error::other("the backup panicked"));
    chunks.chain(once(async move { making.join().await.unwrap_or_else(panicked) })).boxed()
}
