//! Content that the cluster stores.

use crate::Digest;
use crate::failure::over_limit;
use crate::layers::Hashed;
use async_trait::async_trait;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Stores content by digest. It need not be trusted: callers verify the digest.
#[async_trait]
pub trait Blobs: Send + Sync + fmt::Debug + 'static {
    /// The content with this digest, if it has at most `limit` bytes; `None` if there is none.
    ///
    /// # Errors
    /// It cannot be read now, and retrying may help; [`io::ErrorKind::FileTooLarge`] if it is
    /// larger than `limit`.
    async fn read(&self, digest: &Digest, limit: u64) -> io::Result<Option<Vec<u8>>>;
}

/// Content in the files of a directory. The name of each file is the digest in hexadecimal.
#[derive(Clone, Debug)]
pub struct BlobDir {
    dir: PathBuf,
}

impl BlobDir {
    /// Uses this directory.
    #[must_use]
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into() }
    }
}

#[quorate_macros::async_impl]
impl Blobs for BlobDir {
    async fn read(&self, digest: &Digest, limit: u64) -> io::Result<Option<Vec<u8>>> {
        let path = self.dir.join(digest.hex());
        let read = quorate_seams::spawn_blocking(move || read_up_to(&path, limit)).await;
        match read.unwrap_or_else(|| Err(io::Error::other("reading it panicked"))) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            other => other.map(Some),
        }
    }
}

/// Reads a file of at most `limit` bytes.
pub(crate) fn read_up_to(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
    let fits = u64::try_from(bytes.len()).is_ok_and(|length| length <= limit);
    fits.then_some(bytes).ok_or_else(|| over_limit(limit))
}

/// The digest of a file of at most `limit` bytes.
pub(crate) fn digest_up_to(path: &Path, limit: u64) -> io::Result<Digest> {
    let file = File::open(path)?;
    if file.metadata()?.len() > limit {
        return Err(over_limit(limit));
    }
    Hashed::new(file).finish()
}
