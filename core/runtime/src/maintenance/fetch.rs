//! Fetches a backup from a voter.
//!
//! The request is the cluster's id. Each reply begins with a tag: any number of [`DATA`], and then
//! [`END`] or [`FAILED`].

use crate::{ClusterId, Error, Result};
use bytes::Bytes;
use futures::StreamExt;
use quorate_embedded::ScratchDir;
use quorate_embedded::remote::{Network, Replies};
use quorate_seams::{OsDisk, Seams, disk, spawn_blocking};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub(super) const SERVICE: &str = "backup";
/// The next bytes of the backup follow.
pub(super) const DATA: u8 = 0;
/// The backup is complete.
pub(super) const END: u8 = 1;
/// The text of an error follows.
pub(super) const FAILED: u8 = 2;

/// Where a backup comes from.
pub(crate) struct BackupSource<'a> {
    pub(crate) network: &'a dyn Network,
    pub(crate) cluster: ClusterId,
    pub(crate) voters: Vec<String>,
    pub(crate) seams: &'a Seams,
}

impl BackupSource<'_> {
    /// Asks one voter after the other, and counts the bytes that arrive. The file gets its name once it is complete and synced.
    pub(crate) async fn fetch(&self, file: &Path, received: &AtomicU64) -> Result<u64> {
        let io_error = |source| Error::Io { path: file.to_owned(), source };
        if file.exists() {
            return Err(io_error(io::Error::new(
                ErrorKind::AlreadyExists,
                "the file already exists",
            )));
        }
        let target = std::path::absolute(file).map_err(io_error)?;
        let random = self.seams.random.next_u64();
        let request = Bytes::copy_from_slice(&self.cluster.0.to_be_bytes());
        let mut failures = String::from("no voter has sent a backup");
        for voter in &self.voters {
            let scratch = ScratchDir::new(target.with_file_name(format!(".backup-{random:016x}")))?;
            let partial = scratch.path().join("backup");
            let replies = self.network.call(voter, SERVICE, request.clone());
            received.store(0, Ordering::Relaxed);
            match receive(replies, &partial, received).await.map_err(io_error)? {
                Ok(()) => {
                    return blocking(move || publish(&partial, &target)).await.map_err(io_error);
                }
                Err(reason) => failures += &format!("; {voter}: {reason}"),
            }
        }
        Err(quorate_store::Error::unavailable(failures).into())
    }
}

/// The outer error is this machine's, the inner one the voter's or the network's.
async fn receive(
    mut replies: Replies,
    path: &Path,
    received: &AtomicU64,
) -> io::Result<Result<(), String>> {
    let file = Arc::new(OsDisk::create_private(path)?);
    while let Some(reply) = replies.next().await {
        let reply = match reply {
            Ok(reply) => reply,
            Err(error) => return Ok(Err(error.to_string())),
        };
        let mut file = Arc::clone(&file);
        match reply.first() {
            Some(&DATA) => {
                received.fetch_add(reply.len() as u64 - 1, Ordering::Relaxed);
                blocking(move || file.write_all(&reply[1..])).await?;
            }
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
