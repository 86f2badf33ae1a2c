//! A registry on loopback that gives scripted responses and records the requests.

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::AUTHORIZATION;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use quorate_images::{Digest, ImageOptions, Images, Platform, Reference};
use quorate_seams::{SystemClock, Task, TaskSet, spawn};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use tokio::net::TcpListener;

pub(crate) type Answer = Response<Full<Bytes>>;

/// A request: its path with the query, and its credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordedRequest {
    pub(crate) path: String,
    pub(crate) authorization: Option<String>,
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
                let service = service_fn(move |request: Request<Incoming>| {
                    let authorization = request.headers().get(AUTHORIZATION);
                    let authorization =
                        authorization.map(|value| value.to_str().unwrap().to_owned());
                    let asked = RecordedRequest { path: request.uri().to_string(), authorization };
                    let said = answer(&asked);
                    log.lock().unwrap().push(asked);
                    async move { Ok::<_, Infallible>(said) }
                });
                connections.spawn(async move {
                    // A client may disconnect.
                    let _ =
                        http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
                });
            }
        });
        Self { address, asked, _accepting: accepting }
    }

    /// A registry that has this content at any path that ends with its digest.
    pub(crate) async fn of(content: &[Bytes]) -> Self {
        let content = content.to_vec();
        Self::start(move |asked| held(&content, asked)).await
    }

    pub(crate) fn asked(&self) -> Vec<RecordedRequest> {
        self.asked.lock().unwrap().clone()
    }

    pub(crate) fn reference(&self, manifest: &[u8]) -> Reference {
        format!("oci://{}/team/web@{}", self.address, Digest::of(manifest)).parse().unwrap()
    }
}

pub(crate) fn held(content: &[Bytes], asked: &RecordedRequest) -> Answer {
    let found = content.iter().find(|bytes| asked.path.ends_with(&Digest::of(bytes).to_string()));
    found.map_or_else(|| status(404), |bytes| Response::new(Full::new(bytes.clone())))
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
