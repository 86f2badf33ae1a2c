//! Streams a backup from a voter to a program that has no data.

use super::fetch::{DATA, END, FAILED, SERVICE};
use crate::{Error, Instance, Result};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use quorate_embedded::remote::SharedNetwork;
use quorate_seams::{Task, spawn};
use std::io::{self, ErrorKind, Write};
use tokio::sync::{Semaphore, mpsc};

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
