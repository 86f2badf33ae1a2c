//! Backups that a server sends and this machine stores.

use super::{Connection, refusal};
use crate::admin::error::{Error, Result};
use quorate_api_client::Call;
use quorate_metrics::Progress;
use quorate_seams::disk::{Unfinished, sync_file};
use quorate_seams::{OsDisk, spawn_blocking};
use quorate_types::ContextError;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The server sends the length of the backup after it, in this many bytes.
const LENGTH_BYTES: usize = 8;

impl Connection {
    /// Downloads a backup to a new file that only its owner can read, and returns its size in bytes.
    pub async fn backup(&self, file: impl Into<PathBuf> + Send) -> Result<u64> {
        let path = file.into();
        let failed = |source| Error::Io { path: path.clone(), source };
        let mut file = BackupFile::create(&path).map_err(failed)?;
        let call = Call::get("/maintenance/backup");
        let mut answer = self.client.channel().download(&call).await.map_err(Error::other)?;
        if !answer.status().is_success() {
            return Err(refusal(&answer.next().await.map_err(Error::other)?.unwrap_or_default()));
        }
        let writing = Progress::new(format!("writing {}", path.display()));
        let broken = |error: io::Error| {
            let message = format!("the backup is incomplete ({error}); the server's log says why");
            Error::other(ContextError::new(message).with_source(error))
        };
        while let Some(piece) = answer.next().await.map_err(broken)? {
            writing.add(piece.len() as u64);
            file = blocking(move || file.write(&piece).map(|()| file)).await.map_err(failed)?;
        }
        blocking(move || file.finish()).await.map_err(failed)
    }
}

/// Runs blocking work on a thread that may block.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let done = spawn_blocking(work).await;
    done.unwrap_or_else(|| Err(io::Error::other("writing the backup panicked")))
}

/// A backup that is being received.
struct BackupFile {
    unfinished: Unfinished,
    file: File,
    /// The last bytes received, which may be the length.
    held: Vec<u8>,
    written: u64,
}

impl BackupFile {
    fn create(path: &Path) -> io::Result<Self> {
        let unfinished = Unfinished::new(path)?;
        let file = OsDisk::create_private(unfinished.temporary())?;
        Ok(Self { unfinished, file, held: Vec::new(), written: 0 })
    }

    fn write(&mut self, piece: &[u8]) -> io::Result<()> {
        self.held.extend_from_slice(piece);
        let whole = self.held.len().saturating_sub(LENGTH_BYTES);
        self.file.write_all(&self.held[..whole])?;
        self.held.drain(..whole);
        self.written += whole as u64;
        Ok(())
    }

    fn finish(self) -> io::Result<u64> {
        if self.held != self.written.to_le_bytes() {
            let reason = "the backup is incomplete; the server's log says why";
            return Err(io::Error::other(reason));
        }
        sync_file(&self.file)?;
        self.unfinished.finish()?;
        Ok(self.written)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn an_incomplete_backup_leaves_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("backup");
        let files = || fs::read_dir(dir.path()).unwrap().count();
        let receive = |sent: &[u8], size: usize| -> io::Result<u64> {
            let mut file = BackupFile::create(&path)?;
            sent.chunks(size).try_for_each(|piece| file.write(piece))?;
            file.finish()
        };
        let sent = [&b"everything"[..], &10_u64.to_le_bytes()].concat();
        for missing in [1, 8, 12] {
            let error = receive(&sent[..sent.len() - missing], 4).unwrap_err();
            assert!(error.to_string().contains("incomplete"), "{error}");
            assert_eq!(files(), 0);
        }
        assert_eq!(receive(&sent, 3).unwrap(), 10);
        assert_eq!((fs::read(&path).unwrap(), files()), (b"everything".to_vec(), 1));
        let again = receive(&sent, 100).unwrap_err();
        assert_eq!((again.kind(), files()), (io::ErrorKind::AlreadyExists, 1));
    }

    #[test]
    fn a_concurrent_backup_does_not_overwrite_the_first() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("backup");
        let begin = || BackupFile::create(&path).unwrap();
        let (mut first, mut last) = (begin(), begin());
        first.write(b"one").unwrap();
        last.write(b"another").unwrap();
        first.write(&3_u64.to_le_bytes()).unwrap();
        last.write(&7_u64.to_le_bytes()).unwrap();
        assert_eq!(first.finish().unwrap(), 3);
        assert_eq!(fs::read(&path).unwrap(), b"one");
        let refused = last.finish().unwrap_err();
        assert!(refused.to_string().contains("choose another name"), "{refused}");
        assert_eq!(fs::read(&path).unwrap(), b"one");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing else is left");
    }
}
