//! Reads and writes the blobs of a cluster through its API.

use super::PATH;
use super::store::{CHUNK_BYTES, pack};
use crate::{Error, Result};
use hyper::{Method, StatusCode};
use quorate_api_client::{Call, Client};
use quorate_images::{Blobs, Digest};
use quorate_kinds::k8s_openapi::ByteString;
use quorate_metrics::Progress;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// A server reads and verifies the whole blob before it completes an upload.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The [`BlobStore`](crate::BlobStore) of a cluster that runs in other processes.
#[derive(Clone, Debug)]
pub struct BlobClient(Client);

impl BlobClient {
    /// Uses the servers and the credentials of this client.
    #[must_use]
    pub fn new(client: Client) -> Self {
        Self(client)
    }

    /// Uploads a file, a directory, or what a tar or zip file contains. Returns the digest, for `image: blob://…`.
    ///
    /// # Errors
    /// The files cannot be read or are too large, or the cluster has not accepted all of them. It is safe to retry.
    pub async fn push(&self, path: impl Into<PathBuf>) -> Result<Digest> {
        let path = path.into();
        let progress = Progress::new(format!("pushing {}", path.display()));
        let content = pack(path.clone()).await.map_err(|source| Error::Io { path, source })?;
        let digest = Digest::of(&content);
        let commit = Call::new(
            Method::PUT,
            path_of(&digest),
            json!({ "length": content.len() }).to_string(),
        );
        // The cluster may have it already.
        if self.ask(commit.clone()).await?["complete"] == true {
            return Ok(digest);
        }
        progress.set_total(content.len() as u64);
        for (index, chunk) in content.chunks(CHUNK_BYTES).enumerate() {
            let body = json!({ "index": index, "data": ByteString(chunk.to_vec()) });
            self.ask(Call::post(path_of(&digest), body.to_string())).await?;
            progress.add(chunk.len() as u64);
        }
        if self.ask(commit).await?["complete"] == true {
            Ok(digest)
        } else {
            Err(Error::other(format!(
                "the blob {digest} was deleted or changed during the upload; push it again"
            )))
        }
    }

    /// Lists all blobs with their lengths in bytes. An upload that is under way or was interrupted has none.
    ///
    /// # Errors
    /// No server answers, or it refuses.
    pub async fn list(&self) -> Result<BTreeMap<Digest, Option<u64>>> {
        let all = self.ask(Call::get(PATH)).await?;
        let entries = all.as_object().into_iter().flatten();
        Ok(entries
            .filter_map(|(name, length)| Some((name.parse().ok()?, length.as_u64())))
            .collect())
    }

    /// Deletes a blob. Pods that already run it are not affected.
    ///
    /// # Errors
    /// No server answers, or it refuses.
    pub async fn remove(&self, digest: &Digest) -> Result<()> {
        self.ask(Call::new(Method::DELETE, path_of(digest), "")).await.map(drop)
    }

    async fn ask(&self, call: Call) -> Result<Value> {
        let (status, body) =
            self.0.channel().ask(&call.timeout(TIMEOUT)).await.map_err(Error::other)?;
        if !status.is_success() {
            return Err(Error::other(refusal(status, &body)));
        }
        serde_json::from_slice(&body).map_err(Error::other)
    }
}

#[quorate_macros::async_impl]
impl Blobs for BlobClient {
    async fn read(&self, digest: &Digest, limit: u64) -> io::Result<Option<Vec<u8>>> {
        let call = Call::get(path_of(digest));
        let mut download = self.0.channel().download(&call).await.map_err(io::Error::other)?;
        let mut body = Vec::new();
        while let Some(piece) = download.next().await? {
            body.extend_from_slice(&piece);
            if body.len() as u64 > limit {
                return Err(io::ErrorKind::FileTooLarge.into());
            }
        }
        match download.status() {
            StatusCode::OK => Ok(Some(body)),
            StatusCode::NOT_FOUND => Ok(None),
            status => Err(io::Error::other(refusal(status, &body))),
        }
    }
}

fn path_of(digest: &Digest) -> String {
    format!("{PATH}/{digest}")
}

fn refusal(status: StatusCode, body: &[u8]) -> String {
    let details: Value = serde_json::from_slice(body).unwrap_or_default();
    format!(
        "the server responded with {status}: {}",
        details["message"].as_str().unwrap_or("no reason")
    )
}
