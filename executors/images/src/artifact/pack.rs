//! Packs a file or a directory as one blob.

use super::{Format, walk};
use crate::blobs::read_up_to;
use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_types::io_context;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use tar::{Builder, EntryType, Header};

/// The content of a blob that unpacks to this file, or to what this directory or archive contains. Owners and times
/// are left out, so the same files give the same blob. Blocks.
///
/// # Errors
/// A file cannot be read, the directory is empty, or the blob would have more than `limit` bytes.
pub fn pack(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let found = path.metadata()?;
    let mut archive =
        Builder::new(GzEncoder::new(Bounded { bytes: Vec::new(), limit }, Compression::default()));
    if found.is_dir() {
        let entries = walk(path)?;
        if entries.is_empty() {
            return Err(io::Error::new(ErrorKind::InvalidInput, "the directory is empty"));
        }
        for (name, _) in entries {
            let added = append(&mut archive, &path.join(&name), &name);
            added.map_err(|error| io_context(name.display(), error))?;
        }
    } else if found.is_file() && matches!(Format::detect(path, path)?, Format::Tar | Format::Zip) {
        return if found.len() > limit { Err(too_large(limit)) } else { read_up_to(path, limit) };
    } else {
        append(&mut archive, &path.canonicalize()?, path.file_name().unwrap_or_default().as_ref())?;
    }
    Ok(archive.into_inner()?.finish()?.bytes)
}

fn append(archive: &mut Builder<impl Write>, source: &Path, name: &Path) -> io::Result<()> {
    let found = source.symlink_metadata()?;
    let mut header = Header::new_gnu();
    header.set_mode(if found.mode() & 0o100 == 0 { 0o644 } else { 0o755 });
    header.set_size(0);
    if found.is_file() {
        header.set_size(found.len());
        archive.append_data(&mut header, name, File::open(source)?)
    } else if found.is_dir() {
        header.set_entry_type(EntryType::Directory);
        archive.append_data(&mut header, name, io::empty())
    } else if found.is_symlink() {
        header.set_entry_type(EntryType::Symlink);
        archive.append_link(&mut header, name, source.read_link()?)
    } else {
        Err(io::Error::new(ErrorKind::InvalidInput, "is not a file, a directory or a link"))
    }
}

/// A buffer that does not grow beyond a limit.
struct Bounded {
    bytes: Vec<u8>,
    limit: u64,
}

impl Write for Bounded {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        if (self.bytes.len() + data.len()) as u64 > self.limit {
            return Err(too_large(self.limit));
        }
        self.bytes.write(data)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn too_large(limit: u64) -> io::Error {
    io::Error::new(
        ErrorKind::FileTooLarge,
        format!("the artifact is larger than the limit of {limit} bytes"),
    )
}
