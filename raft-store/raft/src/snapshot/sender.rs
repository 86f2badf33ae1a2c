//! A copy of the state, and the frames that transfer it.

use super::checksums::Checksums;
use super::traffic::Traffic;
use crate::scratch::{Scratch, ScratchDir};
use crate::types::Vote;
use crate::wire::{Chunk, File, Frame, Header, LogIdMsg};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use quorate_mvcc::{Applied, Mvcc};
use quorate_seams::spawn_blocking;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const CHUNK_BYTES: u64 = 1024 * 1024;

/// A copy of the state, ready to be sent.
pub(crate) struct OutgoingSnapshot {
    copy: ScratchDir,
    header: Header,
}

impl OutgoingSnapshot {
    /// Copies the state (hard links and a flush) and computes the checksums of its files; blocks.
    pub(crate) fn copy(
        state: &Mvcc,
        scratch: &Scratch,
        checksums: &Checksums,
        vote: Vote,
        incarnation: u64,
    ) -> Result<Self, io::Error> {
        let copy = scratch.dir("send")?;
        let dir = copy.join("state");
        let applied = state.checkpoint(&dir).map_err(io::Error::other)?;
        let header = Header {
            vote,
            last: last_of(&applied)?,
            membership: applied.membership,
            files: files_in(&dir, checksums)?,
            incarnation,
        };
        Ok(Self { copy, header })
    }

    /// The files of the copy.
    pub(crate) fn files(&self) -> &[File] {
        &self.header.files
    }

    /// The header frame, which lists the files.
    pub(crate) fn header(&self) -> Frame {
        Frame::Header(self.header.clone())
    }

    /// The directory of the copy.
    pub(super) fn dir(&self) -> PathBuf {
        self.copy.join("state")
    }

    /// The path of a file in the copy.
    pub(crate) fn path(&self, file: &File) -> PathBuf {
        self.dir().join(&file.name)
    }

    /// Replaces the sender's vote in the header.
    pub(crate) fn with_vote(mut self, vote: Vote) -> Self {
        self.header.vote = vote;
        self
    }

    /// Skips what the receiver has: `held` bytes at the start of each file.
    pub(crate) fn without(mut self, held: &[u64]) -> Self {
        for (file, held) in self.header.files.iter_mut().zip(held) {
            file.from = (*held).min(file.length);
        }
        self
    }

    /// The frames of the transfer. If a file cannot be read, they end early, which the receiver
    /// notices.
    pub(crate) fn frames(self, traffic: &Traffic) -> BoxStream<'static, Bytes> {
        let pieces = pieces(&self.header.files);
        let dir = self.dir();
        let names: Arc<[File]> = self.header.files.clone().into();
        let header = stream::once(async move { Frame::Header(self.header).encode() });
        let copy = self.copy;
        let traffic = traffic.clone();
        let chunks = stream::iter(pieces)
            .then(move |piece| {
                traffic.sent_bytes(piece.2);
                read_piece(dir.clone(), Arc::clone(&names), piece)
            })
            .chain(stream::once(async { Ok(Frame::End.encode()) }))
            .scan((), move |(), frame| {
                let _keep_until_sent = &copy;
                let frame = frame.inspect_err(|error| {
                    tracing::error!(%error, "stopped sending a snapshot: cannot read its files");
                });
                std::future::ready(frame.ok())
            });
        header.chain(chunks).boxed()
    }
}

fn last_of(applied: &Applied) -> Result<LogIdMsg, io::Error> {
    let index = applied.index.ok_or_else(|| io::Error::other("the state is empty"))?;
    Ok(LogIdMsg { term: applied.term.0, index: index.0 })
}

/// The files of a directory, by name.
pub(super) fn files_in(dir: &Path, checksums: &Checksums) -> Result<Vec<File>, io::Error> {
    let mut files = std::fs::read_dir(dir)?
        .map(|entry| {
            let entry = entry?;
            let name = entry.file_name().into_string().map_err(|name| {
                io::Error::other(format!("file name {} is not text", name.display()))
            })?;
            let (length, crc) = (entry.metadata()?.len(), checksums.of(&entry.path())?);
            Ok(File { name, length, crc: Some(crc), from: 0 })
        })
        .collect::<Result<Vec<_>, io::Error>>()?;
    files.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(files)
}

/// A part of a file: position in the list, offset, length.
type Piece = (u32, u64, u64);

fn pieces(files: &[File]) -> Vec<Piece> {
    let mut pieces = Vec::new();
    for (number, file) in (0u32..).zip(files) {
        let mut offset = file.from;
        while offset < file.length {
            let length = CHUNK_BYTES.min(file.length - offset);
            pieces.push((number, offset, length));
            offset += length;
        }
    }
    pieces
}

async fn read_piece(dir: PathBuf, files: Arc<[File]>, piece: Piece) -> Result<Bytes, io::Error> {
    let (number, offset, length) = piece;
    let read = spawn_blocking(move || {
        let at = usize::try_from(number).map_err(io::Error::other)?;
        let file = std::fs::File::open(dir.join(&files[at].name))?;
        let mut data = vec![0; usize::try_from(length).map_err(io::Error::other)?];
        file.read_exact_at(&mut data, offset)?;
        let crc = crc32c::crc32c(&data);
        Ok(Frame::Chunk(Chunk { file: number, offset, data: data.into(), crc }).encode())
    });
    read.await.ok_or_else(|| io::Error::other("reading panicked"))?
}
