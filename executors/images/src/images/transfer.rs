//! Brings content into unfinished files of the cache. Only documents and the cluster's blobs pass through memory.

use super::{Images, NO_LIMIT};
use crate::failure::over_limit;
use crate::layers::{Space, blocking};
use crate::registry::{Download, MakeRoom, RepositoryClient};
use crate::{Digest, Failure};
use hyper::Uri;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use tempfile::NamedTempFile;

/// The most that the cluster's store takes.
const MAX_BLOB_BYTES: u64 = 256 << 20;

/// What has been fetched for a digest.
pub(super) enum Content {
    /// Not verified yet.
    Bytes(Vec<u8>),
    /// A new file of the cache, which has that digest.
    File(NamedTempFile),
}

impl From<Vec<u8>> for Content {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Bytes(bytes)
    }
}

impl Images {
    pub(super) async fn of_blobs(&self, digest: &Digest) -> Result<Content, Failure> {
        let none = "this node has no blobs; use file:///path or oci://host/name@sha256:<digest>";
        let blobs = self.options.blobs.as_ref().ok_or_else(|| Failure::Source(none.to_owned()))?;
        let limit = self.limit_or(MAX_BLOB_BYTES);
        let read = blobs.read(digest, limit).await.map_err(|error| {
            if error.kind() == io::ErrorKind::FileTooLarge { over_limit(limit) } else { error }
        });
        let read = read.map_err(Failure::io(format!("the blob {digest}")))?;
        read.map(Content::Bytes).ok_or_else(|| Failure::Missing(format!("the blob {digest}")))
    }

    pub(super) async fn of_url(&self, url: &Uri, digest: Digest) -> Result<Content, Failure> {
        let (file, download) = self.begin_download(Vec::new()).await?;
        self.registries.download(url, digest, self.options.max_bytes, download).await?;
        Ok(Content::File(file))
    }

    /// `needed` is not deleted to make room for it.
    pub(super) async fn of_registry(
        &self,
        client: &RepositoryClient<'_>,
        digest: Digest,
        needed: Vec<Digest>,
    ) -> Result<Content, Failure> {
        let (file, download) = self.begin_download(needed).await?;
        client.download(digest, self.options.max_bytes, download).await?;
        Ok(Content::File(file))
    }

    /// Copies a file of a tree, whose digest the caller has computed.
    pub(super) async fn of_tree(
        &self,
        path: PathBuf,
        needed: Vec<Digest>,
    ) -> Result<Content, Failure> {
        let keep = Arc::clone(&self.keep);
        let make_room = self.room_keeping(needed);
        let copy = move || -> io::Result<Content> {
            let mut source = File::open(path)?;
            make_room(source.metadata()?.len())?;
            let mut file = keep.new_file()?;
            io::copy(&mut source, &mut file)?;
            Ok(Content::File(file))
        };
        blocking(move || copy().map_err(Failure::io("storing its program"))).await
    }

    /// The configured limit, or else this one, for content that the disk does not limit.
    pub(super) fn limit_or(&self, default: u64) -> u64 {
        if self.options.max_bytes == NO_LIMIT { default } else { self.options.max_bytes }
    }

    async fn begin_download(
        &self,
        needed: Vec<Digest>,
    ) -> Result<(NamedTempFile, Download), Failure> {
        let keep = Arc::clone(&self.keep);
        let make_room = self.room_keeping(needed);
        let begin = move || -> io::Result<(NamedTempFile, Download)> {
            let file = keep.new_file()?;
            let download = Download::in_growing_file(file.as_file().try_clone()?, make_room);
            Ok((file, download))
        };
        blocking(move || begin().map_err(Failure::io("storing a download"))).await
    }

    /// Frees space as for layers, but never by deleting `needed`.
    fn room_keeping(&self, needed: Vec<Digest>) -> MakeRoom {
        let keep = Arc::clone(&self.keep);
        let trees = Arc::clone(&self.trees);
        let dir = self.options.dir.clone();
        Arc::new(move |bytes: u64| -> io::Result<()> {
            let make_room = |lacking: u64| trees.make_room(lacking.max(bytes), &needed);
            Space::new(&dir, &make_room).take(bytes)?;
            keep.reserve(bytes, &needed);
            Ok(())
        })
    }
}
