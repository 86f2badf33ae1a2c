//! Streams a snapshot to a client: the file in parts, followed by its SHA-256 checksum.
//!
//! The state is read twice from one view, first to determine the size of the file, then to write
//! it. So nothing is written to disk here, and the client knows how much remains. Only the thread
//! that reads waits for the client, and it ends when the client disconnects.

use super::export::{ExportError, PAGE_BYTES, fill};
use crate::bolt::{WriteError, Writer};
use crate::context::Context;
use crate::errors::status;
use crate::proto::etcdserverpb as pb;
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt};
use quorate_member::History;
use quorate_seams::spawn;
use ring::digest::{Context as Digest, SHA256};
use std::io::{self, Write};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Bytes of one part.
const PIECE_BYTES: usize = 64 * 1024;
/// Number of parts that wait for the client.
const PIECES: usize = 4;

type Piece = Result<pb::SnapshotResponse, Status>;

/// Streams a snapshot of the member's state.
pub(crate) fn stream(context: &Context, members: Vec<pb::Member>) -> BoxStream<'static, Piece> {
    let (sender, receiver) = mpsc::channel(PIECES);
    let member = context.member.clone();
    let (failed, slots) = (sender.clone(), context.snapshots.clone());
    let sending = spawn(async move {
        // The semaphore is never closed.
        let Ok(slot) = slots.acquire_owned().await else { return };
        let told = member
            .history(move |history| {
                // Held until the thread is free, even if the client has disconnected.
                let _slot = slot;
                Ok(send(history, &members, &sender))
            })
            .await;
        let error = match told {
            Ok(Ok(())) => return,
            Ok(Err(ExportError::Write(WriteError::Output(_)))) => return,
            Ok(Err(ExportError::Write(error))) => Status::internal(format!("snapshot: {error}")),
            Ok(Err(ExportError::State(error))) | Err(error) => status(error),
        };
        // A disconnected client needs no response.
        drop(failed.send(Err(error)).await);
    });
    ReceiverStream::new(receiver)
        .map(move |piece| {
            let _keep_until_read = &sending;
            piece
        })
        .boxed()
}

fn send(
    history: &History<'_>,
    members: &[pb::Member],
    sender: &mpsc::Sender<Piece>,
) -> Result<(), ExportError> {
    let wanted = || !sender.is_closed();
    let layout = fill(Writer::measuring(PAGE_BYTES), history, members, &wanted)?;
    let mut pieces = Pieces {
        sender,
        digest: Digest::new(&SHA256),
        pending: Vec::with_capacity(PIECE_BYTES),
        remaining: layout.bytes(),
    };
    fill(Writer::new(&mut pieces, layout)?, history, members, &wanted)?;
    pieces.end().map_err(|error| ExportError::Write(error.into()))
}

/// Splits the written bytes into parts and sends them.
struct Pieces<'a> {
    sender: &'a mpsc::Sender<Piece>,
    digest: Digest,
    pending: Vec<u8>,
    remaining: u64,
}

impl Pieces<'_> {
    fn send(&mut self) -> io::Result<()> {
        let piece = std::mem::replace(&mut self.pending, Vec::with_capacity(PIECE_BYTES));
        self.digest.update(&piece);
        self.remaining = self.remaining.saturating_sub(piece.len() as u64);
        self.pass_on(piece.into())
    }

    fn pass_on(&self, blob: Bytes) -> io::Result<()> {
        let piece = pb::SnapshotResponse {
            remaining_bytes: self.remaining,
            blob,
            ..pb::SnapshotResponse::default()
        };
        self.sender.blocking_send(Ok(piece)).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    /// Sends the rest, then the checksum of everything.
    fn end(mut self) -> io::Result<()> {
        if !self.pending.is_empty() {
            self.send()?;
        }
        let digest = self.digest.clone().finish();
        self.pass_on(Bytes::copy_from_slice(digest.as_ref()))
    }
}

impl Write for Pieces<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let room = PIECE_BYTES - self.pending.len();
        let taken = bytes.len().min(room);
        self.pending.extend_from_slice(&bytes[..taken]);
        if self.pending.len() == PIECE_BYTES {
            self.send()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
