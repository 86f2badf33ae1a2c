//! Lists, uploads, downloads and deletes files. None is held in memory as a whole.

use super::client::Client;
use crate::Error;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::header::ETAG;
use rusty_s3::actions::{CompleteMultipartUploadResponse, CreateMultipartUpload, ListObjectsV2};
use std::io;
use std::path::{Path, PathBuf};
use tokio::fs::File;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Files are uploaded in parts of this size, unless there would be too many.
const PART_BYTES: u64 = 8 << 20;
/// The limit of S3.
const MAX_PARTS: u16 = 10_000;
/// The limits of a listing, which a faulty server may never end. A page has up to 1,000 names.
const MAX_PAGES: usize = 1000;
const MAX_LISTED_BYTES: usize = 64 << 20;
/// How many backups are offered to whoever names a folder.
const OFFERED: usize = 15;

/// What an `s3://` URL names: a folder or an object.
pub(in crate::raft) struct Location {
    pub(super) client: Client,
    pub(super) key: String,
}

impl Location {
    /// The names of the objects in this folder, without those in folders below it.
    pub(in crate::raft) async fn list(&self) -> Result<Vec<String>, Error> {
        let client @ Client { bucket, credentials, .. } = &self.client;
        let (prefix, mut names) = (self.key_of(""), Vec::new());
        let failed = |error| self.error("list", &prefix, &error);
        let mut action = bucket.list_objects_v2(Some(credentials));
        action.with_prefix(prefix.clone());
        action.with_delimiter("/");
        let mut bytes = 0;
        for _ in 0..MAX_PAGES {
            let answer = client.send(action.clone(), Bytes::new()).await.map_err(failed)?;
            let page = client.parse(answer, ListObjectsV2::parse_response).await.map_err(failed)?;
            bytes +=
                page.contents.iter().map(|it| size_of::<String>() + it.key.len()).sum::<usize>();
            if bytes > MAX_LISTED_BYTES {
                break;
            }
            names.extend(
                page.contents
                    .iter()
                    .filter_map(|it| Some(it.key.strip_prefix(&prefix)?.to_owned())),
            );
            match page.next_continuation_token.filter(|token| !token.is_empty()) {
                Some(token) => action.with_continuation_token(token),
                None => return Ok(names),
            }
        }
        Err(failed(io::Error::other(format!(
            "the listing does not end within {MAX_PAGES} pages and {} MiB: give backups a folder of their own",
            MAX_LISTED_BYTES >> 20
        ))))
    }

    /// Copies a file into this folder. It appears there whole or not at all.
    pub(in crate::raft) async fn upload(&self, file: &Path, name: &str) -> Result<(), Error> {
        let key = self.key_of(name);
        self.put(file, &key).await.map_err(|error| self.error("upload", &key, &error))
    }

    /// Deletes an object of this folder.
    pub(in crate::raft) async fn delete(&self, name: &str) -> Result<(), Error> {
        let client @ Client { bucket, credentials, .. } = &self.client;
        let key = self.key_of(name);
        let answer = client.send(bucket.delete_object(Some(credentials), &key), Bytes::new()).await;
        answer.map(drop).map_err(|error| self.error("delete", &key, &error))
    }

    /// Copies this object into a directory, and returns its path.
    pub(super) async fn download(&self, dir: &Path) -> Result<PathBuf, Error> {
        let name = self.key.rsplit('/').next().unwrap_or_default();
        let file = dir.join(name);
        let done = match name {
            "" => Err(io::Error::other(self.offer().await?)),
            _ => self.get(&file).await,
        };
        done.map(|()| file).map_err(|error| self.error("download", &self.key, &error))
    }

    /// A machine that replaces a lost one may have no other client of S3.
    async fn offer(&self) -> Result<String, Error> {
        let mut names = self.list().await?;
        names.retain(|name| name.ends_with(".backup"));
        names.sort();
        Ok(match &names[names.len().saturating_sub(OFFERED)..] {
            [] => "it is a folder without backups".to_owned(),
            newest => format!("it is a folder, whose newest backups are:\n{}", newest.join("\n")),
        })
    }

    async fn get(&self, file: &Path) -> io::Result<()> {
        let client @ Client { bucket, credentials, .. } = &self.client;
        let action = bucket.get_object(Some(credentials), &self.key);
        let mut answer = client.send(action, Bytes::new()).await?;
        let (body, mut file) = (answer.response.body_mut(), File::create(file).await?);
        loop {
            let next = async { body.frame().await.transpose().map_err(io::Error::other) };
            let Some(frame) = client.in_time(next).await? else { return file.flush().await };
            file.write_all(&frame.into_data().unwrap_or_default()).await?;
        }
    }

    /// In parts even if one is enough: a server that refuses a request with a body may hang up before its reason is read.
    async fn put(&self, file: &Path, key: &str) -> io::Result<()> {
        let client @ Client { bucket, credentials, .. } = &self.client;
        let file = File::open(file).await?;
        let create = bucket.create_multipart_upload(Some(credentials), key);
        let answer = client.send(create, Bytes::new()).await?;
        let upload = client.parse(answer, CreateMultipartUpload::parse_response).await?;
        let done = self.put_parts(file, key, upload.upload_id()).await;
        if done.is_err() {
            let abort = bucket.abort_multipart_upload(Some(credentials), key, upload.upload_id());
            // If this fails too, the first error says why.
            let _ = client.send(abort, Bytes::new()).await;
        }
        done
    }

    async fn put_parts(&self, mut file: File, key: &str, upload: &str) -> io::Result<()> {
        let client @ Client { bucket, credentials, .. } = &self.client;
        let part_bytes = file.metadata().await?.len().div_ceil(MAX_PARTS.into()).max(PART_BYTES);
        let mut tags = Vec::new();
        for number in 1..=MAX_PARTS {
            let part = read(&mut file, part_bytes).await?;
            if part.is_empty() {
                break;
            }
            let action = bucket.upload_part(Some(credentials), key, number, upload);
            let answer = client.send(action, part).await?;
            let tag = answer.response.headers().get(ETAG).and_then(|tag| tag.to_str().ok());
            tags.push(tag.ok_or_else(|| io::Error::other("the answer has no ETag"))?.to_owned());
        }
        let tags: Vec<&str> = tags.iter().map(String::as_str).collect();
        let action =
            bucket.complete_multipart_upload(Some(credentials), key, upload, tags.into_iter());
        let answer = client.send(action.clone(), action.body().into()).await?;
        client.parse(answer, CompleteMultipartUploadResponse::parse).await.map(drop)
    }

    fn key_of(&self, name: &str) -> String {
        match self.key.trim_end_matches('/') {
            "" => name.to_owned(),
            folder => format!("{folder}/{name}"),
        }
    }

    fn error(&self, verb: &str, key: &str, error: &io::Error) -> Error {
        let path = format!("s3://{}/{key}", self.client.bucket.name()).into();
        Error::Io { path, source: io::Error::new(error.kind(), format!("cannot {verb}: {error}")) }
    }
}

/// Reads this many bytes, or the rest.
async fn read(file: &mut File, bytes: u64) -> io::Result<Bytes> {
    let mut part = Vec::with_capacity(bytes.try_into().unwrap_or_default());
    file.take(bytes).read_to_end(&mut part).await?;
    Ok(part.into())
}

#[cfg(test)]
mod tests {
    use super::super::S3Options;
    use super::*;
    use quorate_seams::Seams;
    use tokio::io::{AsyncBufReadExt, BufReader};
    use tokio::net::TcpListener;

    const PAGE: &[u8] = b"HTTP/1.1 200 OK\r\n\r\n<ListBucketResult xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">\
        <NextContinuationToken>more</NextContinuationToken></ListBucketResult>";

    #[tokio::test]
    async fn a_listing_without_an_end_fails() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let options = S3Options::default().endpoint(endpoint).credentials("id", "secret");
        let folder = options.locate("s3://b/c", &Seams::system()).unwrap();
        let serve = async {
            for _ in 0..2 * MAX_PAGES {
                let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
                while lines.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
                lines.get_mut().write_all(PAGE).await.unwrap();
            }
        };
        let error = tokio::select! {
            listed = folder.list() => listed.unwrap_err().to_string(),
            () = serve => panic!("the client still asks for more"),
        };
        assert!(error.contains("does not end within 1000 pages"), "{error}");
    }
}
