//! A backup in a directory: the files of the state, and one that lists them.
//!
//! ```text
//! BACKUP   "quorate backup directory 1\n", then the header frame of a snapshot transfer, which lists
//!          every file with length and CRC-32C, then a u32 (little-endian): CRC-32C of that frame
//! state/   the files
//! ```
//!
//! Files are copied, not linked: damage to a file of the state leaves its backup intact.

use super::format;
use crate::snapshot::OutgoingSnapshot;
use crate::wire::{Chunk, File, Frame, Header};
use bytes::Bytes;
use quorate_seams::disk::{Unfinished, sync_tree};
use quorate_seams::{Disk, OsDisk};
use std::fs;
use std::io::{self, Read, Write};
use std::path::Path;

const MAGIC: &str = "quorate backup directory 1\n";
const CHUNK_BYTES: usize = 1024 * 1024;

/// Copies and syncs all files, then renames the directory to its final name.
pub(super) fn write(copied: &OutgoingSnapshot, unfinished: Unfinished) -> Result<u64, io::Error> {
    let (directory, state) = (unfinished.temporary(), unfinished.temporary().join("state"));
    OsDisk.create_dir_all(&state)?;
    let mut bytes = 0;
    for file in copied.files() {
        copy(&copied.path(file), &state.join(&file.name), file)?;
        bytes += file.length;
    }
    let frame = copied.header().encode();
    let mut list = OsDisk::create_private(&directory.join("BACKUP"))?;
    list.write_all(MAGIC.as_bytes())?;
    list.write_all(&frame)?;
    list.write_all(&crc32c::crc32c(&frame).to_le_bytes())?;
    sync_tree(directory)?;
    unfinished.finish()?;
    Ok(bytes)
}

fn copy(from: &Path, to: &Path, file: &File) -> Result<(), io::Error> {
    let (mut from, mut to) = (fs::File::open(from)?, OsDisk::create_private(to)?);
    let mut buffer = vec![0; CHUNK_BYTES];
    let mut crc = 0;
    loop {
        let count = from.read(&mut buffer)?;
        if count == 0 {
            break;
        }
        crc = crc32c::crc32c_append(crc, &buffer[..count]);
        to.write_all(&buffer[..count])?;
    }
    if Some(crc) != file.crc {
        return Err(damaged(&file.name));
    }
    Ok(())
}

fn damaged(name: &str) -> io::Error {
    let reason = format!("file {name:?} of the backup is damaged");
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

/// The content of a backup as the frames of a snapshot transfer.
pub(super) fn frames(
    path: &Path,
) -> Result<impl Iterator<Item = Result<Bytes, io::Error>> + use<>, io::Error> {
    let header = header(path)?;
    let state = path.join("state");
    let files = header.files.clone();
    let chunks = (0_u32..).zip(files).flat_map(move |(number, file)| {
        let chunks = Chunks::open(number, &state.join(&file.name), file.length);
        chunks.unwrap_or_else(|error| Chunks { failed: Some(error), ..Chunks::default() })
    });
    let first = std::iter::once(Ok(Frame::Header(header).encode()));
    Ok(first.chain(chunks).chain(std::iter::once(Ok(Frame::End.encode()))))
}

fn header(path: &Path) -> Result<Header, io::Error> {
    let list = fs::read(path.join("BACKUP"))?;
    let mut frame = &list[..];
    format::check(&mut frame, MAGIC, path)?;
    let (frame, crc) = frame.split_last_chunk::<4>().ok_or_else(|| damaged("BACKUP"))?;
    if crc32c::crc32c(frame) != u32::from_le_bytes(*crc) {
        return Err(damaged("BACKUP"));
    }
    match Frame::decode(Bytes::copy_from_slice(frame))? {
        // Every backup has the checksums of its files.
        Frame::Header(header) if header.files.iter().all(|file| file.crc.is_some()) => Ok(header),
        _ => Err(damaged("BACKUP")),
    }
}

/// The chunks of one file; the receiver of the transfer checks them against length and checksum.
#[derive(Default)]
struct Chunks {
    number: u32,
    file: Option<fs::File>,
    offset: u64,
    failed: Option<io::Error>,
}

impl Chunks {
    fn open(number: u32, path: &Path, length: u64) -> Result<Self, io::Error> {
        let file = fs::File::open(path)?;
        if file.metadata()?.len() != length {
            return Err(damaged(&path.display().to_string()));
        }
        Ok(Self { number, file: Some(file), offset: 0, failed: None })
    }

    fn read(&mut self) -> Result<Option<Bytes>, io::Error> {
        let Some(file) = &mut self.file else { return Ok(None) };
        let mut data = vec![0; CHUNK_BYTES];
        let mut count = 0;
        while count < data.len() {
            match file.read(&mut data[count..])? {
                0 => break,
                more => count += more,
            }
        }
        data.truncate(count);
        if count == 0 {
            return Ok(None);
        }
        let crc = crc32c::crc32c(&data);
        let chunk = Chunk { file: self.number, offset: self.offset, data: data.into(), crc };
        self.offset += count as u64;
        Ok(Some(Frame::Chunk(chunk).encode()))
    }
}

impl Iterator for Chunks {
    type Item = Result<Bytes, io::Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(reason) = self.failed.take() {
            return Some(Err(reason));
        }
        match self.read() {
            Ok(frame) => frame.map(Ok),
            Err(error) => {
                self.file = None;
                Some(Err(error))
            }
        }
    }
}
