//! Programs that the cluster keeps in its store, each under the digest of its content.
//!
//! This is where `quorate-images` finds `blob://` images.
//!
//! A blob is stored in chunks, because requests have a size limit. Its entry is written last: a blob without an entry
//! does not exist. If two processes store the same content, they write the same keys and values.

mod upload;

pub(super) use upload::pack;

use quorate_images::{Blobs, Digest};
use quorate_macros::async_impl;
use quorate_store::{Error, KeyRange, Op, RangeRequest, SharedStore, Txn};
use std::fmt;
use std::io;

/// Prefixes of the keys of entries and chunks; the digest follows.
const ENTRIES: &str = "/quorate/blobs/entries/";
const CHUNKS: &str = "/quorate/blobs/pieces/";

/// The size of each chunk of a blob but the last.
pub(super) const CHUNK_BYTES: usize = 1 << 20;
/// The largest blob that is pushed. Nodes fetch no larger one.
pub(super) const MAX_PUSH_BYTES: u64 = 256 << 20;

/// Programs in the cluster's store. Pods on any node run them as the image `blob://sha256:…`.
#[derive(Clone)]
pub struct BlobStore {
    store: SharedStore,
}

impl BlobStore {
    /// Access to the blobs in this store.
    #[must_use]
    pub fn new(store: SharedStore) -> Self {
        Self { store }
    }

    /// Stores a program and returns its digest, for `image: blob://…`.
    ///
    /// # Errors
    /// The store has not accepted all of it. It is safe to retry.
    pub async fn put(&self, content: &[u8]) -> Result<Digest, Error> {
        let digest = Digest::of(content);
        if self.length(&digest).await?.is_some() {
            return Ok(digest);
        }
        for (at, chunk) in content.chunks(CHUNK_BYTES).enumerate() {
            self.put_chunk(&digest, at, chunk.to_vec()).await?;
        }
        let length = content.len().to_string();
        self.store.txn(Txn::put(entry_key(&digest), length)).await?;
        Ok(digest)
    }

    /// Stores a file, a directory, or what a tar or zip file contains. Unlike with [`Self::put`], pods get the files
    /// under their names. Returns the digest, for `image: blob://…`.
    ///
    /// # Errors
    /// A file cannot be read, the directory is empty, the blob would exceed 256 MiB, or the store has not accepted all of
    /// the blob. It is safe to retry.
    pub async fn push(&self, path: impl Into<std::path::PathBuf>) -> io::Result<Digest> {
        self.put(&pack(path.into()).await?).await.map_err(io::Error::other)
    }

    /// Reads the chunk with this index, if it exists.
    ///
    /// # Errors
    /// The store does not answer.
    pub async fn chunk(&self, digest: &Digest, at: usize) -> Result<Option<Vec<u8>>, Error> {
        let found = self.store.range(RangeRequest::key(chunk_key(digest, at))).await?;
        Ok(found.kvs.first().map(|kv| kv.value.to_vec()))
    }

    /// Joins the chunks of a blob of this length; `None` if one is missing.
    async fn assemble(&self, digest: &Digest, length: u64) -> Result<Option<Vec<u8>>, Error> {
        let mut content = Vec::new();
        for at in 0..usize::try_from(length).unwrap_or(usize::MAX).div_ceil(CHUNK_BYTES) {
            let Some(chunk) = self.chunk(digest, at).await? else { return Ok(None) };
            content.extend(chunk);
        }
        Ok(Some(content))
    }

    /// Deletes a program. Pods that already run it are not affected.
    ///
    /// # Errors
    /// The store does not answer.
    pub async fn remove(&self, digest: &Digest) -> Result<(), Error> {
        self.store.txn(Txn::delete(entry_key(digest))).await?;
        let range = KeyRange::prefix(format!("{CHUNKS}{}/", digest.hex()));
        self.store.txn(Txn::ops([Op::Delete { range, prev_kv: false }])).await?;
        Ok(())
    }

    /// Lists the digests of all programs, with their lengths in bytes.
    ///
    /// # Errors
    /// The store does not answer.
    pub async fn list(&self) -> Result<Vec<(Digest, u64)>, Error> {
        let found = self.store.range(RangeRequest::prefix(ENTRIES)).await?;
        let entry = |key: &[u8], value: &[u8]| {
            let hex = str::from_utf8(key.strip_prefix(ENTRIES.as_bytes())?).ok()?;
            Some((format!("sha256:{hex}").parse().ok()?, number(value)?))
        };
        Ok(found.kvs.iter().filter_map(|kv| entry(&kv.key, &kv.value)).collect())
    }

    /// The length of a blob; `None` if it does not exist.
    ///
    /// # Errors
    /// The store does not answer.
    pub async fn length(&self, digest: &Digest) -> Result<Option<u64>, Error> {
        let found = self.store.range(RangeRequest::key(entry_key(digest))).await?;
        Ok(found.kvs.first().and_then(|kv| number(&kv.value)))
    }
}

#[async_impl]
impl Blobs for BlobStore {
    async fn read(&self, digest: &Digest, limit: u64) -> io::Result<Option<Vec<u8>>> {
        let Some(length) = self.length(digest).await.map_err(io::Error::other)? else {
            return Ok(None);
        };
        if length > limit {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.assemble(digest, length).await.map_err(io::Error::other)
    }
}

impl fmt::Debug for BlobStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BlobStore")
    }
}

fn entry_key(digest: &Digest) -> String {
    format!("{ENTRIES}{}", digest.hex())
}

fn chunk_key(digest: &Digest, at: usize) -> String {
    format!("{CHUNKS}{}/{at:06}", digest.hex())
}

fn number(text: &[u8]) -> Option<u64> {
    str::from_utf8(text).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::SystemClock;
    use quorate_store::MemoryStore;

    #[tokio::test]
    async fn content_of_any_length_comes_back() {
        let blobs = BlobStore::new(MemoryStore::new(SystemClock::shared()));
        let mut all = Vec::new();
        for length in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES] {
            let content: Vec<u8> = (0..=255).cycle().take(length).collect();
            let digest = blobs.put(&content).await.unwrap();
            assert_eq!(blobs.put(&content).await.unwrap(), digest);
            assert_eq!(blobs.read(&digest, 1 << 30).await.unwrap(), Some(content));
            all.push((digest, length as u64));
        }
        all.sort_unstable();
        assert_eq!(blobs.list().await.unwrap(), all);
        let (digest, length) = all[0];
        blobs.remove(&digest).await.unwrap();
        assert_eq!(blobs.read(&digest, length).await.unwrap(), None);
        assert_eq!(blobs.list().await.unwrap(), all[1..]);
    }

    #[tokio::test]
    async fn a_blob_above_the_limit_is_not_read() {
        let blobs = BlobStore::new(MemoryStore::new(SystemClock::shared()));
        let digest = blobs.put(&[7; 100]).await.unwrap();
        let refused = blobs.read(&digest, 99).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::FileTooLarge);
        assert_eq!(blobs.read(&digest, 100).await.unwrap(), Some(vec![7; 100]));
    }
}
