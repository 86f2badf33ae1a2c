//! Uploads in steps, for clients that reach the store through a server: chunk by chunk, and then the entry.

use super::{BlobStore, CHUNKS, MAX_PUSH_BYTES, chunk_key, entry_key};
use quorate_images::Digest;
use quorate_seams::spawn_blocking;
use quorate_store::{Compare, Error, RangeRequest, Txn};
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;

/// The blob that [`BlobStore::push`] stores for a path.
///
/// # Errors
/// A file cannot be read, the directory is empty, or the blob would exceed [`MAX_PUSH_BYTES`].
pub(crate) async fn pack(path: PathBuf) -> io::Result<Vec<u8>> {
    let packed = spawn_blocking(move || quorate_images::pack(&path, MAX_PUSH_BYTES)).await;
    packed.unwrap_or_else(|| Err(io::Error::other("packing it panicked")))
}

impl BlobStore {
    /// Stores the chunk with this index, unless the blob is complete already.
    ///
    /// # Errors
    /// The store has not accepted it. It is safe to retry.
    pub async fn put_chunk(&self, digest: &Digest, at: usize, chunk: Vec<u8>) -> Result<(), Error> {
        let put = Txn::put(chunk_key(digest, at), chunk).when(Compare::absent(entry_key(digest)));
        self.store.txn(put).await.map(drop)
    }

    /// Completes a blob if its chunks have this length and digest. Returns whether they do.
    ///
    /// # Errors
    /// The store does not answer. It is safe to retry.
    pub async fn commit(&self, digest: &Digest, length: u64) -> Result<bool, Error> {
        let Some(content) = self.assemble(digest, length).await? else { return Ok(false) };
        let found = spawn_blocking(move || (Digest::of(&content), content.len() as u64)).await;
        if found != Some((*digest, length)) {
            return Ok(false);
        }
        self.store.txn(Txn::put(entry_key(digest), length.to_string())).await?;
        Ok(true)
    }

    /// The blobs whose upload is under way or was interrupted. [`Self::remove`] frees their space too.
    ///
    /// # Errors
    /// The store does not answer.
    pub async fn incomplete(&self) -> Result<BTreeSet<Digest>, Error> {
        let chunks = self.store.range(RangeRequest::prefix(CHUNKS).keys_only()).await?;
        let owner = |key: &[u8]| {
            let (hex, _) = str::from_utf8(key).ok()?.strip_prefix(CHUNKS)?.split_once('/')?;
            format!("sha256:{hex}").parse().ok()
        };
        let mut begun: BTreeSet<Digest> =
            chunks.kvs.iter().filter_map(|kv| owner(&kv.key)).collect();
        for (complete, _) in self.list().await? {
            begun.remove(&complete);
        }
        Ok(begun)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_images::Blobs;
    use quorate_seams::SystemClock;
    use quorate_store::MemoryStore;

    #[tokio::test]
    async fn an_upload_counts_only_with_the_right_content_and_cannot_change_a_blob() {
        let blobs = BlobStore::new(MemoryStore::new(SystemClock::shared()));
        let digest = Digest::of(b"right");
        blobs.put_chunk(&digest, 0, b"wrong".to_vec()).await.unwrap();
        assert!(!blobs.commit(&digest, 5).await.unwrap());
        assert_eq!(blobs.incomplete().await.unwrap(), [digest].into());
        blobs.put_chunk(&digest, 0, b"right".to_vec()).await.unwrap();
        assert!(!blobs.commit(&digest, 4).await.unwrap());
        assert!(blobs.commit(&digest, 5).await.unwrap());
        blobs.put_chunk(&digest, 0, b"wrong".to_vec()).await.unwrap();
        assert_eq!(blobs.read(&digest, 5).await.unwrap().unwrap(), b"right");
        assert!(blobs.incomplete().await.unwrap().is_empty());
    }
}
