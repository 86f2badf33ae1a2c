//! The two ends of an upgraded connection, such as a WebSocket. Each direction is sent as a body.

use super::Body;
use crate::TaskError;
use bytes::BytesMut;
use futures::future::{join, ready};
use futures::stream;
use http::{Method, Request, Response, StatusCode};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use hyper::service::service_fn;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use quorate_seams::sync::Mutex;
use std::convert::Infallible;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, duplex};

const BUFFER_BYTES: usize = 64 << 10;
/// A connection is idle most of the time, and holds this much then.
const READ_BYTES: usize = 8 << 10;

/// Whether a response turns its connection over to another protocol.
pub(super) fn is_upgrade(method: &Method, status: StatusCode) -> bool {
    status == StatusCode::SWITCHING_PROTOCOLS || (method == Method::CONNECT && status.is_success())
}

/// A connection in memory, and the handle by which a service gets its other end. Servers such as axum
/// accept only hyper's handle, which only an exchange with hyper creates.
pub(super) async fn open() -> Result<(DuplexStream, OnUpgrade), TaskError> {
    let (mut own, served) = duplex(BUFFER_BYTES);
    let handle = Mutex::new(None);
    let switch = service_fn(|mut request: Request<_>| {
        *handle.lock() = Some(hyper::upgrade::on(&mut request));
        let mut response = Response::new(Body::default());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        ready(Ok::<_, Infallible>(response))
    });
    let mut server = hyper::server::conn::http1::Builder::new();
    let served = server.auto_date_header(false).serve_connection(TokioIo::new(served), switch);
    let ask = async {
        own.write_all(b"GET / HTTP/1.1\r\nupgrade: tunnel\r\n\r\n").await?;
        let mut response = Vec::new();
        while !response.ends_with(b"\r\n\r\n") {
            response.push(own.read_u8().await?);
        }
        Ok::<_, io::Error>(())
    };
    let (served, asked) = join(served.with_upgrades(), ask).await;
    served?;
    asked?;
    Ok((own, handle.into_inner().ok_or("hyper has not offered an upgrade")?))
}

/// What arrives on a connection.
pub(super) fn read(connection: impl AsyncRead + Send + Unpin + 'static) -> Body {
    let frames = stream::try_unfold(connection, async |mut connection| {
        let mut data = BytesMut::with_capacity(READ_BYTES);
        let has_ended = connection.read_buf(&mut data).await? == 0;
        Ok::<_, io::Error>((!has_ended).then(|| (Frame::data(data.freeze()), connection)))
    });
    Body::new(StreamBody::new(frames))
}

/// Writes a body to a connection, and then closes that direction, also after a failure.
pub(super) async fn write(mut body: Body, mut connection: impl AsyncWrite + Unpin) {
    while let Some(Ok(frame)) = body.frame().await {
        let data = frame.into_data().unwrap_or_default();
        if connection.write_all(&data).await.is_err() || connection.flush().await.is_err() {
            break;
        }
    }
    // The other direction notices a broken connection by itself.
    let _ = connection.shutdown().await;
}
