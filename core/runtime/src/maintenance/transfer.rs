//! Streams a backup from a voter to an instance that has no data.
//!
//! The request is the cluster's id. Each reply begins with a tag: any number of [`DATA`], and then
//! [`END`] or [`FAILED`].

use crate::{Error, Instance, Result};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use quorate_embedded::ScratchDir;
use quorate_remote::{Network, Replies, SharedNetwork};
use quorate_seams::{OsDisk, Task, disk, spawn, spawn_blocking};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};

const SERVICE: &str = "backup";
/// The next bytes of the backup follow.
const DATA: u8 = 0;
/// The backup is complete.
const END: u8 = 1;
/// The text of an error follows.
const FAILED: u8 = 2;
const MAX_CHUNK_BYTES: usize = 256 * 1024;
const QUEUED_CHUNKS: usize = 4;

pub(super) fn network(instance: &Instance) -> Option<SharedNetwork> {
    Some(instance.backend().ok()?.autopilot()?.network())
}

/// Answers other instances' requests until the task is dropped.
pub(crate) fn serve_backups(instance: Instance) -> Task<()> {
    let service = network(&instance).map(|network| {
        network.services().insert(SERVICE, move |request| replies(instance.clone(), request))
    });
    spawn(async move {
        let _service = service;
        std::future::pending::<()>().await;
    })
}

fn replies(instance: Instance, request: Bytes) -> BoxStream<'static, Bytes> {
    // A simulation has one thread, on which the writer cannot wait for the receiver.
    let is_simulated = instance.shared.settings.platform.is_some();
    let capacity = if is_simulated { Semaphore::MAX_PERMITS } else { QUEUED_CHUNKS };
    let (sender, receiver) = mpsc::channel(capacity);
    let writer = spawn(async move {
        let last = match send(&instance, &request, ChunkWriter(sender.clone())).await {
            Ok(()) => reply(END, &[]),
            Err(error) => reply(FAILED, error.to_string().as_bytes()),
        };
        // This fails only if the caller has gone.
        let _ = sender.send(last).await;
    });
    let replies = stream::unfold((receiver, writer), |(mut receiver, writer)| async move {
        Some((receiver.recv().await?, (receiver, writer)))
    });
    replies.boxed()
}

async fn send(instance: &Instance, request: &[u8], writer: ChunkWriter) -> Result<()> {
    if request != instance.cluster_id().0.to_be_bytes() {
        return Err(Error::other("it belongs to another cluster"));
    }
    let maintenance = instance.maintenance();
    // The caller could not tell that a backup is out of date, and can ask another voter.
    maintenance.any()?.store().range(quorate_store::RangeRequest::key("/quorate")).await?;
    maintenance.backup_to(writer).await.map(drop)
}

fn reply(tag: u8, body: &[u8]) -> Bytes {
    [&[tag], body].concat().into()
}

struct ChunkWriter(mpsc::Sender<Bytes>);

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = &bytes[..bytes.len().min(MAX_CHUNK_BYTES)];
        self.0.blocking_send(reply(DATA, chunk)).map_err(|_| ErrorKind::BrokenPipe)?;
        Ok(chunk.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Asks one voter after the other. The file gets its name once it is complete and synced.
pub(super) async fn fetch(instance: &Instance, network: &dyn Network, file: &Path) -> Result<u64> {
    let io_error = |source| Error::Io { path: file.to_owned(), source };
    if file.exists() {
        return Err(io_error(ErrorKind::AlreadyExists.into()));
    }
    let target = std::path::absolute(file).map_err(io_error)?;
    let random = instance.shared.settings.seams.random.next_u64();
    let request = Bytes::copy_from_slice(&instance.cluster_id().0.to_be_bytes());
    let mut failures = String::from("no voter has sent a backup");
    for voter in instance.voters() {
        let scratch = ScratchDir::new(target.with_file_name(format!(".backup-{random:016x}")))?;
        let partial = scratch.path().join("backup");
        let replies = network.call(&voter, SERVICE, request.clone());
        match receive(replies, &partial).await.map_err(io_error)? {
            Ok(()) => return blocking(move || publish(&partial, &target)).await.map_err(io_error),
            Err(reason) => failures += &format!("; {voter}: {reason}"),
        }
    }
    Err(quorate_store::Error::unavailable(failures).into())
}

/// The outer error is this machine's, the inner one the voter's or the network's.
async fn receive(mut replies: Replies, path: &Path) -> io::Result<Result<(), String>> {
    let file = Arc::new(OsDisk::create_private(path)?);
    while let Some(reply) = replies.next().await {
        let reply = match reply {
            Ok(reply) => reply,
            Err(error) => return Ok(Err(error.to_string())),
        };
        let mut file = Arc::clone(&file);
        match reply.first() {
            Some(&DATA) => blocking(move || file.write_all(&reply[1..])).await?,
            Some(&END) => return blocking(move || disk::sync_file(&file)).await.map(Ok),
            Some(&FAILED) => return Ok(Err(String::from_utf8_lossy(&reply[1..]).into_owned())),
            _ => break,
        }
    }
    Ok(Err("the backup is incomplete".to_owned()))
}

/// Renames a file durably, unless the target exists, and returns its size.
fn publish(partial: &Path, target: &Path) -> io::Result<u64> {
    let size = partial.metadata()?.len();
    OsDisk::rename_new(partial, target)?;
    disk::sync_file(&File::open(target.parent().unwrap_or(target))?)?;
    Ok(size)
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await.unwrap_or_else(|| Err(io::Error::other("writing panicked")))
}
