//! What has arrived of some content, in memory or in a file.

use crate::Digest;
use quorate_seams::spawn_blocking;
use ring::digest::{Context, SHA256};
use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;

/// How much is written between two looks at the disk.
const CHECK_BYTES: u64 = 4 << 20;

/// Frees space for this many more bytes, or fails. Blocks.
pub(crate) type MakeRoom = Arc<dyn Fn(u64) -> io::Result<()> + Send + Sync>;

pub(crate) struct Download {
    /// Open for appending. Without it, the content is in `bytes`.
    file: Option<File>,
    pub(super) bytes: Vec<u8>,
    pub(super) length: u64,
    /// Whether more than one response was needed for it.
    pub(super) is_resumed: bool,
    hash: Context,
    /// For a file whose space has not been taken beforehand.
    make_room: Option<MakeRoom>,
    /// The length at which `make_room` is called again.
    next_check: u64,
}

impl Download {
    pub(super) fn in_memory() -> Self {
        let hash = Context::new(&SHA256);
        Self {
            file: None,
            bytes: Vec::new(),
            length: 0,
            is_resumed: false,
            hash,
            make_room: None,
            next_check: 0,
        }
    }

    /// Continues after what a file contains, which was just opened to read and append. Blocks.
    pub(crate) fn in_file(mut file: File) -> io::Result<Self> {
        let (mut download, mut buffer) = (Self::in_memory(), vec![0; 1 << 16]);
        while let length @ 1.. = io::Read::read(&mut file, &mut buffer)? {
            download.count(&buffer[..length]);
        }
        Ok(Self { file: Some(file), ..download })
    }

    /// Fills an empty file that is open for appending, with content whose size is not known yet.
    pub(crate) fn in_growing_file(file: File, make_room: MakeRoom) -> Self {
        Self { file: Some(file), make_room: Some(make_room), ..Self::in_memory() }
    }

    /// Fails unless the disk can take the rest of `total` bytes, which is zero if it is not known.
    pub(super) async fn check_room(&mut self, total: u64) -> io::Result<()> {
        if self.length < self.next_check {
            return Ok(());
        }
        self.next_check = self.length + CHECK_BYTES;
        let Some(make_room) = self.make_room.clone() else { return Ok(()) };
        let rest = if total > self.length { total - self.length } else { CHECK_BYTES };
        let made = spawn_blocking(move || make_room(rest)).await;
        made.unwrap_or_else(|| Err(io::Error::other("a call panicked")))
    }

    pub(super) fn append(&mut self, data: &[u8]) -> io::Result<()> {
        match &mut self.file {
            Some(file) => file.write_all(data)?,
            None => self.bytes.extend_from_slice(data),
        }
        self.count(data);
        Ok(())
    }

    fn count(&mut self, data: &[u8]) {
        self.hash.update(data);
        self.length += data.len() as u64;
    }

    pub(super) fn clear(&mut self) -> io::Result<()> {
        self.file.iter().try_for_each(|file| file.set_len(0))?;
        *self =
            Self { file: self.file.take(), make_room: self.make_room.take(), ..Self::in_memory() };
        Ok(())
    }

    pub(super) fn digest(&self) -> Digest {
        let mut digest = [0; 32];
        digest.copy_from_slice(self.hash.clone().finish().as_ref());
        Digest(digest)
    }
}
