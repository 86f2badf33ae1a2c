//! Lists, uploads, downloads and deletes files. None is held in memory as a whole.

use super::client::{Access, Answer, Client, PAUSES, element};
use crate::Error;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::StatusCode;
use hyper::header::{CONTENT_RANGE, ETAG, HeaderName};
use quorate_types::io_context;
use rusty_s3::S3Action;
use rusty_s3::actions::{CreateMultipartUpload, ListObjectsV2, ListObjectsV2Response};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use tokio::fs::File;
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};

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
    pub(super) access: Access,
    pub(super) key: String,
    /// Sent when an object is created.
    pub(super) upload_headers: BTreeMap<String, String>,
}

impl Location {
    /// The names of the objects in this folder, without those in folders below it.
    pub(in crate::raft) async fn list(&self) -> Result<Vec<String>, Error> {
        let prefix = self.key_of("");
        let mut names = Vec::new();
        let failed = |error| self.error("list", &prefix, error);
        let client = self.access.client().await.map_err(failed)?;
        let mut action = client.bucket.list_objects_v2(Some(&client.credentials));
        action.with_prefix(prefix.clone());
        action.with_delimiter("/");
        let mut bytes = 0;
        for _ in 0..MAX_PAGES {
            let answer = client.send(action.clone(), Bytes::new()).await.map_err(failed)?;
            let (page, is_truncated) = client.parse(answer, parse_page).await.map_err(failed)?;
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
            match (page.next_continuation_token, page.contents.last()) {
                (Some(token), _) => action.with_continuation_token(token),
                (None, _) if !is_truncated => return Ok(names),
                // Such a server knows only the first version of listings, or leaves the token out.
                (None, object) => {
                    let folder = page.common_prefixes.last().map(|it| &it.prefix);
                    let last = object.map(|it| &it.key).max(folder);
                    let last =
                        last.filter(|it| action.query_mut().get("marker") != Some(it.as_str()));
                    let stuck = || {
                        failed(io::Error::other(
                            "the listing is truncated, and cannot be continued",
                        ))
                    };
                    let last = last.ok_or_else(stuck)?;
                    action.query_mut().insert("marker", last.clone());
                    action.with_start_after(last.clone());
                }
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
        self.put(file, &key).await.map_err(|error| self.error("upload", &key, error))
    }

    /// Deletes an object of this folder.
    pub(in crate::raft) async fn delete(&self, name: &str) -> Result<(), Error> {
        let key = self.key_of(name);
        let failed = |error| self.error("delete", &key, error);
        let client = self.access.client().await.map_err(failed)?;
        let action = client.bucket.delete_object(Some(&client.credentials), &key);
        client.send(action, Bytes::new()).await.map(drop).map_err(failed)
    }

    /// Copies this object into a directory, and returns its path.
    pub(super) async fn download(&self, dir: &Path) -> Result<PathBuf, Error> {
        let name = self.key.rsplit('/').next().unwrap_or_default();
        let file = dir.join(name);
        let done = match name {
            "" => Err(io::Error::other(self.offer().await?)),
            _ => self.get(&file).await,
        };
        done.map(|()| file).map_err(|error| self.error("download", &self.key, error))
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

    /// A download that breaks is resumed for as long as it gets further.
    async fn get(&self, file: &Path) -> io::Result<()> {
        let mut client = self.access.client().await?;
        let action = client.bucket.get_object(Some(&client.credentials), &self.key);
        let mut answer = client.send(action, Bytes::new()).await?;
        let version = header(&answer, ETAG).map(str::to_owned);
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(file).await?;
        let (mut furthest, mut pauses) = (0, PAUSES.into_iter());
        loop {
            let Some(broken) = Self::receive(&client, answer, &mut file).await? else {
                return Ok(());
            };
            let length = file.stream_position().await?;
            if length > furthest {
                (furthest, pauses) = (length, PAUSES.into_iter());
            }
            let pause = pauses.next().ok_or(broken)?;
            self.access.seams.clock.sleep(pause).await;
            client = self.access.client().await?;
            let mut action = client.bucket.get_object(Some(&client.credentials), &self.key);
            action.headers_mut().insert("range", format!("bytes={length}-"));
            answer = client.send(action, Bytes::new()).await?;
            if header(&answer, ETAG) != version.as_deref() {
                return Err(io::Error::other("the object was replaced meanwhile"));
            }
            let range = header(&answer, CONTENT_RANGE).unwrap_or_default();
            if answer.response.status() != StatusCode::PARTIAL_CONTENT {
                file.set_len(0).await?;
                file.rewind().await?;
            } else if !range.starts_with(&format!("bytes {length}-")) {
                return Err(io::Error::other(
                    "the server has sent another range than was asked for",
                ));
            }
        }
    }

    /// Appends a body to a file. It fails if the file does, and returns the reason if the body has broken off.
    async fn receive(
        client: &Client<'_>,
        mut answer: Answer,
        file: &mut File,
    ) -> io::Result<Option<io::Error>> {
        let body = answer.response.body_mut();
        loop {
            let next = async { body.frame().await.transpose().map_err(io::Error::other) };
            match client.in_time(next).await {
                Ok(Some(frame)) => file.write_all(&frame.into_data().unwrap_or_default()).await?,
                ended => return file.flush().await.map(|()| ended.err()),
            }
        }
    }

    /// In parts even if one is enough: a server that refuses a request with a body may hang up before its reason is read.
    async fn put(&self, file: &Path, key: &str) -> io::Result<()> {
        let file = File::open(file).await?;
        let client = self.access.client().await?;
        let mut create = client.bucket.create_multipart_upload(Some(&client.credentials), key);
        for (name, value) in &self.upload_headers {
            create.headers_mut().insert(name.clone(), value.clone());
        }
        let answer = client.send(create, Bytes::new()).await?;
        let upload = client.parse(answer, CreateMultipartUpload::parse_response).await?;
        let done = self.put_parts(file, key, upload.upload_id()).await;
        if done.is_err() {
            let client = self.access.client().await.unwrap_or(client);
            let credentials = Some(&client.credentials);
            let abort = client.bucket.abort_multipart_upload(credentials, key, upload.upload_id());
            // If this fails too, the first error says why.
            let _ = client.send(abort, Bytes::new()).await;
        }
        done
    }

    async fn put_parts(&self, mut file: File, key: &str, upload: &str) -> io::Result<()> {
        let part_bytes = file.metadata().await?.len().div_ceil(MAX_PARTS.into()).max(PART_BYTES);
        let mut tags = Vec::new();
        for number in 1..=MAX_PARTS {
            let part = read(&mut file, part_bytes).await?;
            if part.is_empty() {
                break;
            }
            let client = self.access.client().await?;
            let action = client.bucket.upload_part(Some(&client.credentials), key, number, upload);
            let answer = client.send(action, part).await?;
            let tag = header(&answer, ETAG);
            tags.push(tag.ok_or_else(|| io::Error::other("the answer has no ETag"))?.to_owned());
        }
        let tags: Vec<&str> = tags.iter().map(String::as_str).collect();
        let client = self.access.client().await?;
        let credentials = Some(&client.credentials);
        let action =
            client.bucket.complete_multipart_upload(credentials, key, upload, tags.into_iter());
        let answer = client.send(action.clone(), action.body().into()).await?;
        // Vendors differ in what the result contains, and some call it a response.
        let is_complete = |xml: &str| {
            xml.starts_with("<CompleteMultipartUpload").then_some(()).ok_or("it has no result")
        };
        client.parse(answer, is_complete).await
    }

    fn key_of(&self, name: &str) -> String {
        match self.key.trim_end_matches('/') {
            "" => name.to_owned(),
            folder => format!("{folder}/{name}"),
        }
    }

    fn error(&self, verb: &str, key: &str, error: io::Error) -> Error {
        let path = format!("s3://{}/{key}", self.access.bucket.name()).into();
        Error::Io { path, source: io_context(format!("cannot {verb}"), error) }
    }
}

/// A page of a listing, and whether more follow. `rusty-s3` would refuse one that is truncated and has no token.
fn parse_page(xml: &str) -> io::Result<(ListObjectsV2Response, bool)> {
    let page = ListObjectsV2::parse_response(&xml.replace("<IsTruncated>true</IsTruncated>", ""));
    Ok((page.map_err(io::Error::other)?, element(xml, "IsTruncated") == Some("true")))
}

fn header(answer: &Answer, name: HeaderName) -> Option<&str> {
    answer.response.headers().get(name)?.to_str().ok()
}

/// Reads this many bytes, or the rest.
async fn read(file: &mut File, bytes: u64) -> io::Result<Bytes> {
    let mut part = Vec::with_capacity(bytes.try_into().unwrap_or_default());
    file.take(bytes).read_to_end(&mut part).await?;
    Ok(part.into())
}
