//! Single requests to a bucket.

use super::credentials::Source;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use futures::stream;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::header::{CONTENT_LENGTH, HOST};
use hyper::{Request, Response, StatusCode};
use jiff::Timestamp;
use md5::{Digest, Md5};
use quorate_http::Connection;
use quorate_seams::{Seams, timeout};
use quorate_tls::Verifier;
use rustls::ClientConfig;
use rusty_s3::{Bucket, Credentials, Method, S3Action};
#[cfg(target_os = "linux")]
use socket2::SockRef;
use std::convert::Infallible;
use std::fmt::Display;
use std::io::{Error, ErrorKind, Result};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// How long a signature is valid: as much as S3 lets clocks differ.
const VALIDITY: Duration = Duration::from_secs(900);
/// The pauses before a request is repeated.
pub(super) const PAUSES: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(2)];
/// The limit of answers that are not objects. A page of a listing has 1,000 keys of up to 1 KiB.
const MAX_TEXT_BYTES: usize = 8 << 20;
/// A body is handed to the connection in pieces of this size, each of which counts as progress.
const CHUNK_BYTES: usize = 8 << 10;
/// How much the kernel may hold that it has not sent yet. By default, megabytes would seem to have left at once.
#[cfg(target_os = "linux")]
const UNSENT_BYTES: u32 = 128 << 10;
/// The only namespace that `rusty-s3` reads.
const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";

type Body = BoxBody<Bytes, Infallible>;

/// How a bucket is reached.
pub(super) struct Access {
    pub(super) bucket: Bucket,
    pub(super) credentials: Source,
    pub(super) ca_file: Option<PathBuf>,
    pub(super) timeout: Duration,
    pub(super) seams: Seams,
}

/// Has the credentials of one moment, so it serves one request.
pub(super) struct Client<'s> {
    pub(super) bucket: &'s Bucket,
    pub(super) credentials: Credentials,
    ca_file: Option<&'s Path>,
    timeout: Duration,
    seams: &'s Seams,
}

/// A response, with the connection on which its body arrives.
pub(super) struct Answer {
    pub(super) response: Response<Incoming>,
    _connection: Connection<Body>,
}

impl Access {
    /// Gets the current credentials.
    pub(super) async fn client(&self) -> Result<Client<'_>> {
        let late = || Error::new(ErrorKind::TimedOut, format!("no answer in {:?}", self.timeout));
        let credentials = timeout(&*self.seams.clock, self.timeout, self.credentials.get()).await;
        let credentials = credentials
            .unwrap_or_else(|| Err(late()))
            .map_err(|it| Error::new(it.kind(), format!("there are no credentials: {it}")))?;
        Ok(Client {
            bucket: &self.bucket,
            credentials,
            ca_file: self.ca_file.as_deref(),
            timeout: self.timeout,
            seams: &self.seams,
        })
    }
}

impl Client<'_> {
    /// Sends a request, and repeats it after a failure that may pass. A refusal is an error.
    pub(super) async fn send<'a>(
        &self,
        mut action: impl S3Action<'a>,
        body: Bytes,
    ) -> Result<Answer> {
        let mut pauses = PAUSES.into_iter();
        loop {
            let request = self.sign(&mut action, body.clone())?;
            let error = match self.while_progressing(request).await {
                Ok(answer) if answer.response.status().is_success() => return Ok(answer),
                Ok(answer) => {
                    let status = answer.response.status();
                    let text = self.text(answer).await.unwrap_or_default();
                    if !may_pass(status, &text) {
                        return Err(self.refusal(status, &text));
                    }
                    self.refusal(status, &text)
                }
                Err(error) => error,
            };
            let pause = pauses.next().ok_or(error)?;
            self.seams.clock.sleep(pause).await;
        }
    }

    /// Parses an answer, which can be a refusal although its status has promised otherwise.
    pub(super) async fn parse<T, E: Display>(
        &self,
        answer: Answer,
        parser: fn(&str) -> std::result::Result<T, E>,
    ) -> Result<T> {
        let text = self.text(answer).await?;
        let text = in_amazons_namespace(&text).unwrap_or(text);
        parser(&text).map_err(|error| match element(&text, "Code") {
            Some(_) => self.refusal(StatusCode::OK, &text),
            None => Error::other(format!("the answer is not that of S3: {error}")),
        })
    }

    /// Sends a request once. The time limit starts anew whenever the server takes more of the body.
    async fn while_progressing(&self, request: Request<Bytes>) -> Result<Answer> {
        let progress = Arc::new(Notify::new());
        let request = request.map(|body| in_chunks(body, Arc::clone(&progress)));
        let mut exchange = pin!(self.exchange(request));
        loop {
            let step = async {
                tokio::select! {
                    answer = &mut exchange => answer.map(Some),
                    () = progress.notified() => Ok(None),
                }
            };
            if let Some(answer) = self.in_time(step).await? {
                return Ok(answer);
            }
        }
    }

    /// Waits for the server, and names it in errors.
    pub(super) async fn in_time<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let late = || Error::new(ErrorKind::TimedOut, format!("no answer in {:?}", self.timeout));
        let done = timeout(&*self.seams.clock, self.timeout, work).await;
        let server = self.bucket.base_url().authority();
        done.unwrap_or_else(|| Err(late()))
            .map_err(|it| Error::new(it.kind(), format!("{server}: {it}")))
    }

    fn sign<'a, A: S3Action<'a>>(&self, action: &mut A, body: Bytes) -> Result<Request<Bytes>> {
        let mut request = Request::builder().method(A::METHOD.to_str());
        if matches!(A::METHOD, Method::Put | Method::Post) {
            request = request.header(CONTENT_LENGTH, body.len());
        }
        // The signature covers the body only through this. Buckets with Object Lock require it.
        if matches!(A::METHOD, Method::Put) {
            let checksum = BASE64_STANDARD.encode(Md5::digest(&body));
            action.headers_mut().insert("content-md5", checksum);
        }
        for (name, value) in action.headers_mut().iter() {
            request = request.header(name, value);
        }
        let now = Timestamp::from_second(self.seams.clock.wall().as_secs()).unwrap_or_default();
        let url = action.sign_with_time(VALIDITY, &now);
        let target = format!("{}?{}", url.path(), url.query().unwrap_or_default());
        request.uri(target).header(HOST, url.authority()).body(body).map_err(Error::other)
    }

    async fn exchange(&self, request: Request<Body>) -> Result<Answer> {
        let url = self.bucket.base_url();
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let tls = if url.scheme() == "https" { Some((self.tls()?, host)) } else { None };
        let stream = quorate_http::dial(host, url.port_or_known_default().unwrap_or(443)).await?;
        // Without it, progress is only seen later.
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES);
        let mut connection = Connection::open(stream, tls).await?;
        let response = connection.send(request).await.map_err(Error::other)?;
        Ok(Answer { response, _connection: connection })
    }

    /// Read each time, so that a new CA needs no restart.
    fn tls(&self) -> Result<Arc<ClientConfig>> {
        let verifier = self.ca_file.map_or_else(Verifier::of_system, Verifier::of_file)?;
        quorate_tls::client_config(Arc::new(verifier), &[]).map(Arc::new).map_err(Error::other)
    }

    async fn text(&self, answer: Answer) -> Result<String> {
        let body = Limited::new(answer.response.into_body(), MAX_TEXT_BYTES).collect();
        let body = self.in_time(async { body.await.map_err(Error::other) }).await?;
        Ok(String::from_utf8_lossy(&body.to_bytes()).into_owned())
    }

    /// Only these elements are quoted: others repeat the request, with its token.
    fn refusal(&self, status: StatusCode, text: &str) -> Error {
        let reason = ["Code", "Message", "Endpoint"].into_iter().filter_map(|it| element(text, it));
        let reason = reason.fold(status.to_string(), |all, part| format!("{all}: {part}"));
        let reason = reason.replace("&#39;", "'").replace("&apos;", "'");
        // Some servers name the access key in their message.
        Error::other(reason.replace(self.credentials.key(), "…"))
    }
}

fn may_pass(status: StatusCode, text: &str) -> bool {
    status.is_server_error()
        || matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT)
        || element(text, "Code") == Some("RequestTimeout")
}

fn in_chunks(mut body: Bytes, progress: Arc<Notify>) -> Body {
    if body.is_empty() {
        return Body::default();
    }
    let chunks = std::iter::from_fn(move || {
        progress.notify_one();
        (!body.is_empty()).then(|| Ok(Frame::data(body.split_to(CHUNK_BYTES.min(body.len())))))
    });
    StreamBody::new(stream::iter(chunks)).boxed()
}

/// The root element of an answer. Other vendors give it a namespace of their own, or none, and some send blanks before it.
fn in_amazons_namespace(xml: &str) -> Option<String> {
    let mut tags = xml.match_indices('<').map(|(at, _)| &xml[at + 1..]);
    let (root, content) = tags.find(|tag| !tag.starts_with(['?', '!']))?.split_once('>')?;
    let root: Vec<&str> = root.split_whitespace().filter(|it| !it.starts_with("xmlns=")).collect();
    Some(format!("<{} xmlns=\"{NAMESPACE}\">{}", root.join(" "), content.trim_end()))
}

pub(super) fn element<'t>(xml: &'t str, name: &str) -> Option<&'t str> {
    Some(xml.split_once(&format!("<{name}>"))?.1.split_once('<')?.0)
}
