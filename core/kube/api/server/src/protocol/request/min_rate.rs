//! Ends uploads that stall or trickle, but not those that are merely large for their link.

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use quorate_seams::{Clock, timeout};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// In each such time, a body has to end or to grow by [`MIN_BYTES`]. It holds memory meanwhile.
const PERIOD: Duration = Duration::from_secs(60);
/// That is 70 kbit/s.
const MIN_BYTES: usize = 512 * 1024;

/// The bytes of a body that have arrived in the current period.
#[derive(Debug, Default)]
pub(crate) struct MinRate(AtomicUsize);

impl MinRate {
    pub(crate) fn count<'a, B>(&'a self, body: Pin<&'a mut B>) -> Counted<'a, B> {
        Counted { body, rate: self }
    }

    /// Runs what reads the body; `None` if that arrives too slowly.
    pub(crate) async fn enforce<F: Future>(
        &self,
        clock: &dyn Clock,
        reading: F,
    ) -> Option<F::Output> {
        let mut reading = pin!(reading);
        loop {
            let read = timeout(clock, PERIOD, reading.as_mut()).await;
            if read.is_some() || self.0.swap(0, Ordering::Relaxed) < MIN_BYTES {
                return read;
            }
        }
    }
}

pub(crate) struct Counted<'a, B> {
    body: Pin<&'a mut B>,
    rate: &'a MinRate,
}

impl<B: Body<Data = Bytes>> Body for Counted<'_, B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let frame = ready!(self.body.as_mut().poll_frame(cx));
        if let Some(Ok(frame)) = &frame {
            self.rate.0.fetch_add(frame.data_ref().map_or(0, Bytes::len), Ordering::Relaxed);
        }
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::StreamExt;
    use http_body_util::{BodyExt, StreamBody};
    use quorate_seams::ManualClock;

    #[tokio::test]
    async fn a_slow_upload_ends_only_if_it_trickles() {
        for (piece, arrives) in [(MIN_BYTES / 2, true), (100, false)] {
            let (clock, rate) = (ManualClock::new(), MinRate::default());
            let pieces = futures::stream::iter(0..12).then(|_| async {
                clock.advance(PERIOD / 4);
                tokio::task::yield_now().await;
                Ok::<_, ()>(Frame::data(Bytes::from(vec![0; piece])))
            });
            let body = pin!(StreamBody::new(pieces));
            assert_eq!(rate.enforce(&*clock, rate.count(body).collect()).await.is_some(), arrives);
        }
    }
}
