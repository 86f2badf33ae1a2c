//! Compresses large responses for clients that accept gzip.

use super::gzip_encoder::Encoder;
use crate::protocol::flow_control::{Client, CpuPool, Reservation};
use crate::protocol::response::{BodyError, Reply, ResponseBody, Streamed};
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Body, Frame};
use hyper::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, HeaderValue, VARY};
use hyper::{HeaderMap, Method, StatusCode};
use std::io;

/// Smaller responses are not compressed, as in Kubernetes.
const MIN_BYTES: u64 = 128 * 1024;
/// The memory of an encoder, according to zlib's documentation.
const ENCODER_BYTES: usize = 256 * 1024;

/// Whether the client accepts a compressed response to this request.
pub(crate) fn wanted(method: &Method, headers: &HeaderMap) -> bool {
    let encodings = headers.get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok());
    let takes = |clause: &str| {
        let (name, weight) = clause.split_once(';').unwrap_or((clause, ""));
        name.trim().eq_ignore_ascii_case("gzip") && weight.trim() != "q=0"
    };
    *method == Method::GET && encodings.is_some_and(|text| text.split(',').any(takes))
}

/// A piece that keeps its memory reserved until it is compressed: very many may wait for their turn with one each.
pub(crate) fn to_pack(piece: Vec<u8>, reservation: Option<Reservation>) -> Bytes {
    match reservation {
        Some(reservation) => {
            reservation.shrink(piece.len());
            reservation.around(piece.into())
        }
        None => piece.into(),
    }
}

/// Compresses a response if it is large enough. Responses without a known end, such as watches, are not
/// compressed.
pub(crate) async fn pack(reply: Reply, cpu_pool: CpuPool) -> Reply {
    if reply.extensions().get::<Streamed>().is_some() {
        return pack_pieces(reply, cpu_pool);
    }
    let length = reply.body().size_hint().exact().unwrap_or(0);
    let packed = reply.headers().contains_key(CONTENT_ENCODING);
    if reply.status() != StatusCode::OK || length < MIN_BYTES || packed {
        return reply;
    }
    let (mut head, body) = reply.into_parts();
    // Reading cannot fail: the error type has no values.
    let plain = body.collect().await.map(http_body_util::Collected::to_bytes).unwrap_or_default();
    let kept = plain.clone();
    let packed = cpu_pool.run(move || compress(&plain)).await.flatten();
    if packed.is_some() {
        head.headers.remove(CONTENT_LENGTH);
        head.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    head.headers.append(VARY, HeaderValue::from_static("Accept-Encoding"));
    Reply::from_parts(head, Full::new(packed.unwrap_or(kept)).boxed_unsync())
}

/// Compresses each piece as it is sent.
fn pack_pieces(reply: Reply, cpu_pool: CpuPool) -> Reply {
    let (mut head, body) = reply.into_parts();
    head.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    head.headers.append(VARY, HeaderValue::from_static("Accept-Encoding"));
    let held = head.extensions.get::<Client>().map(|client| client.reserve_anyway(ENCODER_BYTES));
    let encoder = Some((Encoder::new(), held));
    let body_error = head.extensions.get_or_insert_default::<BodyError>().clone();
    let packing = GzipState { body, body_error: body_error.clone(), encoder, cpu_pool };
    let packed = body_error.record(stream::try_unfold(packing, pack_next));
    Reply::from_parts(head, StreamBody::new(packed.map(Ok)).boxed_unsync())
}

/// A response that is compressed while it is sent.
struct GzipState {
    body: ResponseBody,
    body_error: BodyError,
    /// `None` after the end.
    encoder: Option<(Encoder, Option<Reservation>)>,
    cpu_pool: CpuPool,
}

async fn pack_next(mut packing: GzipState) -> io::Result<Option<(Frame<Bytes>, GzipState)>> {
    let Some((mut encoder, held)) = packing.encoder.take() else { return Ok(None) };
    let Some(Ok(piece)) = packing.body.frame().await else {
        // The trailer would say that the data is complete.
        if packing.body_error.is_recorded() {
            return Ok(None);
        }
        return Ok(Some((Frame::data(encoder.finish()?.into()), packing)));
    };
    let piece = piece.into_data().unwrap_or_default();
    let packed = packing.cpu_pool.run(move || {
        let packed = encoder.piece(&piece)?;
        io::Result::Ok((packed, encoder))
    });
    let (packed, encoder) =
        packed.await.ok_or_else(|| io::Error::other("compression panicked"))??;
    packing.encoder = Some((encoder, held));
    Ok(Some((Frame::data(packed.into()), packing)))
}

fn compress(plain: &[u8]) -> Option<Bytes> {
    let mut encoder = Encoder::new();
    let mut packed = encoder.piece(plain).ok()?;
    packed.extend(encoder.finish().ok()?);
    Some(packed.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::flow_control::Backlog;
    use crate::protocol::media::Encoding;
    use crate::protocol::response::reply;
    use quorate_seams::ManualClock;
    use std::io::Read;

    #[tokio::test]
    async fn compression_memory_is_reserved_until_the_end() {
        let backlog = Backlog::new(ManualClock::new());
        let alice = backlog.client().named("alice");
        let piece = to_pack(b"pods".to_vec(), Some(alice.reserve(1000).await));
        assert_eq!(backlog.figures().0, 4, "it has become shorter than it might have been");
        let pieces = stream::iter([piece, Bytes::from_static(b"and more pods")]);
        let mut list = reply::pieces(pieces.map(Ok), Encoding::Json);
        list.extensions_mut().insert(alice);
        let mut body = pack(list, CpuPool::default()).await.into_body();
        assert_eq!(backlog.figures().0, 4 + ENCODER_BYTES);
        assert!(body.frame().await.is_some());
        assert_eq!(backlog.figures().0, ENCODER_BYTES);
        while body.frame().await.is_some() {}
        assert_eq!(backlog.figures().0, 0);
    }

    #[test]
    fn only_reads_that_accept_gzip_are_compressed() {
        let asks = |method: &Method, text: &str| {
            let headers = HeaderMap::from_iter([(ACCEPT_ENCODING, text.parse().unwrap())]);
            wanted(method, &headers)
        };
        assert!(asks(&Method::GET, "gzip") && asks(&Method::GET, "br, GZIP;q=0.5"));
        assert!(!asks(&Method::GET, "gzip;q=0") && !asks(&Method::GET, "identity"));
        assert!(!asks(&Method::POST, "gzip") && !wanted(&Method::GET, &HeaderMap::new()));
    }

    #[tokio::test]
    async fn compressed_responses_round_trip() {
        let text = "pods and more pods, ".repeat(10_000);
        let packed = pack(reply::text(200, text.clone()), CpuPool::default()).await;
        assert_eq!(packed.headers()[CONTENT_ENCODING], "gzip");
        let bytes = packed.into_body().collect().await.unwrap().to_bytes();
        assert!(bytes.len() < text.len() / 10);
        let mut plain = String::new();
        flate2::read::GzDecoder::new(&bytes[..]).read_to_string(&mut plain).unwrap();
        assert_eq!(plain, text);
        let pieces = vec![Bytes::from(text.clone()), Bytes::from_static(b"and the end")];
        let packed =
            pack(reply::pieces(stream::iter(pieces).map(Ok), Encoding::Json), CpuPool::default())
                .await;
        assert_eq!(packed.headers()[CONTENT_ENCODING], "gzip");
        let bytes = packed.into_body().collect().await.unwrap().to_bytes();
        plain.clear();
        flate2::read::GzDecoder::new(&bytes[..]).read_to_string(&mut plain).unwrap();
        assert_eq!(plain, text + "and the end");
        let short = pack(reply::text(200, "ok"), CpuPool::default()).await;
        assert!(!short.headers().contains_key(CONTENT_ENCODING));
    }
}
