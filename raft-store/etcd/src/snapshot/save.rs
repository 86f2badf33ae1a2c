//! Writes a state to a file, as `etcdctl snapshot save` would.

use super::error::Error;
use super::export::{ExportError, PAGE_BYTES, fill};
use crate::bolt::Writer;
use quorate_member::History;
use quorate_seams::OsDisk;
use quorate_seams::disk::{Unfinished, sync_file};
use ring::digest::{Context as Digest, SHA256};
use std::io::{self, BufWriter, Write};
use std::path::Path;

/// Writes a state to a new snapshot file, which lists no members. Blocks.
///
/// # Errors
/// The file exists or cannot be written, or the state cannot be read. No partial file is left.
pub fn save(history: &History<'_>, path: &Path) -> Result<(), Error> {
    let write = || {
        let unfinished = Unfinished::new(path)?;
        let file = OsDisk::create_private(unfinished.temporary())?;
        let mut hashed = Hashed { out: BufWriter::new(&file), digest: Digest::new(&SHA256) };
        export(history, &mut hashed).map_err(io::Error::other)?;
        let Hashed { mut out, digest } = hashed;
        out.write_all(digest.finish().as_ref())?;
        out.flush()?;
        sync_file(&file)?;
        unfinished.finish()
    };
    write().map_err(|source| Error::Io { path: path.to_owned(), source })
}

fn export(history: &History<'_>, out: impl Write) -> Result<(), ExportError> {
    let layout = fill(Writer::measuring(PAGE_BYTES), history, &[], &|| true)?;
    fill(Writer::new(out, layout)?, history, &[], &|| true).map(drop)
}

/// Computes the checksum of what is written.
struct Hashed<W> {
    out: W,
    digest: Digest,
}

impl<W: Write> Write for Hashed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.digest.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
