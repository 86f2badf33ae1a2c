//! Serves the blobs. `docs/reference/formats.md` describes the requests.

use super::PATH;
use super::store::{BlobStore, CHUNK_BYTES, MAX_PUSH_BYTES};
use futures::{StreamExt, stream};
use quorate_images::Digest;
use quorate_kinds::k8s_openapi::ByteString;
use quorate_server::{PathReply, PathRequest, Paths};
use quorate_store::Error;
use serde::Deserialize;
use serde_json::{Value, json};
use std::io;

#[derive(Debug)]
pub(crate) struct BlobPaths(pub(crate) BlobStore);

#[derive(Deserialize)]
struct Chunk {
    index: usize,
    data: ByteString,
}

#[quorate_macros::async_impl]
impl Paths for BlobPaths {
    fn contains(&self, path: &str) -> bool {
        path.strip_prefix(PATH).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    async fn answer(&self, request: PathRequest<'_>) -> PathReply {
        let name = request.path.strip_prefix(PATH).unwrap_or_default().trim_start_matches('/');
        let reply = match (request.method, name.parse::<Digest>()) {
            // Nodes may read all that lies below the path, so no other spelling leads to the list.
            ("GET", _) if request.path == PATH => self.list().await,
            (_, Err(reason)) => Ok(PathReply::refused(404, reason)),
            ("GET", Ok(digest)) => self.read(digest).await,
            ("POST", Ok(digest)) => self.put_chunk(digest, request.body).await,
            ("PUT", Ok(digest)) => self.commit(digest, request.body).await,
            ("DELETE", Ok(digest)) => self.0.remove(&digest).await.map(|()| done()),
            (method, _) => Ok(PathReply::refused(405, format!("blobs have no method {method}"))),
        };
        reply.unwrap_or_else(|error| {
            PathReply::refused(if error.is_transient() { 503 } else { 409 }, error.to_string())
        })
    }
}

impl BlobPaths {
    async fn list(&self) -> Result<PathReply, Error> {
        let mut all = json!({});
        for digest in self.0.incomplete().await? {
            all[digest.to_string()] = Value::Null;
        }
        for (digest, length) in self.0.list().await? {
            all[digest.to_string()] = length.into();
        }
        Ok(PathReply::value(&all))
    }

    async fn read(&self, digest: Digest) -> Result<PathReply, Error> {
        let Some(length) = self.0.length(&digest).await? else {
            return Ok(PathReply::refused(404, format!("the blob {digest} does not exist")));
        };
        let count = usize::try_from(length).unwrap_or(usize::MAX).div_ceil(CHUNK_BYTES);
        let store = self.0.clone();
        let chunks = stream::iter(0..count).then(move |at| read_chunk(store.clone(), digest, at));
        Ok(PathReply::try_stream(chunks.boxed()))
    }

    async fn put_chunk(&self, digest: Digest, body: &Value) -> Result<PathReply, Error> {
        let Chunk { index, data } = match Chunk::deserialize(body) {
            Ok(chunk) => chunk,
            Err(error) => return Ok(PathReply::refused(400, format!("invalid chunk: {error}"))),
        };
        if data.0.len() > CHUNK_BYTES || index.saturating_mul(CHUNK_BYTES) as u64 >= MAX_PUSH_BYTES
        {
            let reason =
                format!("a blob may have {MAX_PUSH_BYTES} bytes, in chunks of {CHUNK_BYTES}");
            return Ok(PathReply::refused(413, reason));
        }
        let stored = self.0.put_chunk(&digest, index, data.0).await;
        // An upload that does not fit must not leave the store full.
        if stored.as_ref().is_err_and(|it| !it.is_transient())
            && self.0.length(&digest).await?.is_none()
        {
            self.0.remove(&digest).await?;
        }
        stored.map(|()| done())
    }

    async fn commit(&self, digest: Digest, body: &Value) -> Result<PathReply, Error> {
        let Some(length) = body["length"].as_u64() else {
            return Ok(PathReply::refused(400, "the length of the blob is missing"));
        };
        Ok(PathReply::value(&json!({ "complete": self.0.commit(&digest, length).await? })))
    }
}

async fn read_chunk(store: BlobStore, digest: Digest, at: usize) -> io::Result<bytes::Bytes> {
    let chunk = store.chunk(&digest, at).await.map_err(io::Error::other)?;
    chunk.map(Into::into).ok_or_else(|| io::Error::other("the blob has been deleted"))
}

fn done() -> PathReply {
    PathReply::value(&json!({}))
}
