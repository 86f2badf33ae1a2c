//! A registry on loopback that gives scripted responses and records the requests.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::Response;
use hyper::header::{CONTENT_LENGTH, CONTENT_RANGE, HeaderName};
use quorate_executor::Pull;
use quorate_images::{Digest, Failure, ImageOptions, Images, Platform, Reference};
use quorate_seams::{SystemClock, Task, TaskSet, spawn};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Barrier;

/// With an `Arc<Barrier>` as an extension, it is sent only after that.
pub(crate) type Answer = Response<Full<Bytes>>;

/// As an extension of an answer: the connection ends after this many bytes of the body.
#[derive(Clone)]
pub(crate) struct BreakAfter(pub(crate) usize);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecordedRequest {
    pub(crate) method: String,
    /// With the query.
    pub(crate) path: String,
    pub(crate) authorization: Option<String>,
    /// The first byte of its range.
    pub(crate) offset: usize,
    pub(crate) body: String,
}

pub(crate) struct Registry {
    pub(crate) address: SocketAddr,
    asked: Arc<Mutex<Vec<RecordedRequest>>>,
    _accepting: Task<()>,
}

impl Registry {
    pub(crate) async fn start(
        answer: impl Fn(&RecordedRequest) -> Answer + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let (asked, answer) = (Arc::<Mutex<Vec<RecordedRequest>>>::default(), Arc::new(answer));
        let log = Arc::clone(&asked);
        let accepting = spawn(async move {
            let connections = TaskSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (log, answer) = (Arc::clone(&log), Arc::clone(&answer));
                connections.spawn(async move {
                    let mut stream = BufReader::new(stream);
                    // A client may disconnect.
                    let Ok(asked) = receive(&mut stream).await else { return };
                    let said = answer(&asked);
                    let said =
                        if asked.method == "HEAD" { extended(said, BreakAfter(0)) } else { said };
                    log.lock().unwrap().push(asked);
                    let _ = send(stream.get_mut(), said).await;
                });
            }
        });
        Self { address, asked, _accepting: accepting }
    }

    /// A registry that has this content at any path with its digest.
    pub(crate) async fn of(content: &[Bytes]) -> Self {
        let content = content.to_vec();
        Self::start(move |asked| held(&content, asked)).await
    }

    /// The program of a manifest, as a new node fetches it.
    pub(crate) async fn fetch(&self, manifest: &[u8], pull: &Pull) -> Result<Vec<u8>, Failure> {
        let dir = tempfile::tempdir().unwrap();
        let path = images(dir.path()).fetch(&self.reference(manifest), pull).await?;
        Ok(std::fs::read(path).unwrap())
    }

    pub(crate) fn asked(&self) -> Vec<RecordedRequest> {
        self.asked.lock().unwrap().clone()
    }

    pub(crate) fn reference(&self, manifest: &[u8]) -> Reference {
        format!("oci://{}/team/web@{}", self.address, Digest::of(manifest)).parse().unwrap()
    }
}

async fn receive(stream: &mut BufReader<TcpStream>) -> io::Result<RecordedRequest> {
    let mut head = String::new();
    while stream.read_line(&mut head).await? > 2 {}
    let header = |start: &str| head.lines().find_map(|line| line.strip_prefix(start));
    let number = |start| header(start).map_or(0, |it| it.trim_end_matches('-').parse().unwrap());
    let mut body = vec![0; number("content-length: ")];
    stream.read_exact(&mut body).await?;
    let word = |at| head.split(' ').nth(at).map(str::to_owned).ok_or(io::ErrorKind::UnexpectedEof);
    Ok(RecordedRequest {
        method: word(0)?,
        path: word(1)?,
        authorization: header("authorization: ").map(str::to_owned),
        offset: number("range: bytes="),
        body: String::from_utf8(body).unwrap(),
    })
}

async fn send(stream: &mut TcpStream, answer: Answer) -> io::Result<()> {
    let (head, body) = answer.into_parts();
    if let Some(barrier) = head.extensions.get::<Arc<Barrier>>() {
        barrier.wait().await;
    }
    let mut body = body.collect().await.unwrap().to_bytes();
    let mut text = format!("HTTP/1.1 {}\r\n{CONTENT_LENGTH}: {}\r\n", head.status, body.len());
    for (name, value) in &head.headers {
        text += &format!("{name}: {}\r\n", value.to_str().unwrap());
    }
    body.truncate(head.extensions.get::<BreakAfter>().map_or(usize::MAX, |it| it.0));
    stream.write_all(&[text.as_bytes(), b"\r\n", &body].concat()).await
}

pub(crate) fn held(content: &[Bytes], asked: &RecordedRequest) -> Answer {
    let found = content.iter().find(|bytes| asked.path.contains(&Digest::of(bytes).to_string()));
    match (found, asked.offset) {
        (None, _) => status(404),
        (Some(bytes), 0) => Response::new(bytes.clone().into()),
        (Some(bytes), offset) if offset >= bytes.len() => status(416),
        (Some(bytes), offset) => partial(bytes, offset, bytes.len()),
    }
}

pub(crate) fn partial(bytes: &[u8], first: usize, end: usize) -> Answer {
    let range = format!("bytes {first}-{}/{}", end - 1, bytes.len());
    with_header(206, CONTENT_RANGE, &range).map(|_| bytes[first..end].to_vec().into())
}

pub(crate) fn extended(mut answer: Answer, with: impl Clone + Send + Sync + 'static) -> Answer {
    answer.extensions_mut().insert(with);
    answer
}

pub(crate) fn with_header(status: u16, name: HeaderName, value: &str) -> Answer {
    Response::builder().status(status).header(name, value).body(Full::default()).unwrap()
}

pub(crate) fn status(status: u16) -> Answer {
    Response::builder().status(status).body(Full::default()).unwrap()
}

/// A manifest with one layer.
pub(crate) fn manifest(program: &[u8]) -> Bytes {
    let digest = Digest::of(program);
    format!(r#"{{"layers":[{{"mediaType":"application/wasm","digest":"{digest}","size":1}}]}}"#)
        .into()
}

pub(crate) fn images(dir: &Path) -> Images {
    let options = ImageOptions::new(dir.join("images"), Platform::wasm());
    Images::open(options, SystemClock::shared()).unwrap()
}
