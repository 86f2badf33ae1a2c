//! An HTTP/1 connection to a pod that is driven by whoever awaits the response: a request and its response pass through
//! one task, without a hand-off to another.
//!
//! Invariant: what has to continue while nobody awaits a response runs in a task of its own. That is the rest of a
//! request body whose response has begun, since a client may read the response only after it has sent everything, and
//! an upgraded connection.

use crate::alarm::Alarm;
use crate::pool::{Sent, Tasks};
use crate::upload::Deadline;
use hyper::body::{Body, Bytes, Frame, Incoming};
use hyper::client::conn::TrySendError;
use hyper::client::conn::http1::{Connection, SendRequest, handshake};
use hyper::header::UPGRADE;
use hyper::rt::Executor;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use quorate_seams::Clock;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::coop::unconstrained;

/// A connection that takes one request after another.
#[derive(Debug)]
pub(crate) struct Http1 {
    sender: SendRequest<Sent>,
    driver: Driver,
    alarm: Alarm,
    tasks: Tasks,
}

/// hyper's half that does the I/O. `None` if it has ended or runs in a task of its own.
#[derive(Debug)]
struct Driver(Option<Connection<TokioIo<TcpStream>, Sent>>);

impl Http1 {
    pub(crate) async fn over(stream: TcpStream, tasks: Tasks) -> hyper::Result<Self> {
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        Ok(Self { sender, driver: Driver(Some(connection)), alarm: Alarm::default(), tasks })
    }

    /// Sends a request. If it could not be sent, the error contains it. Returns `None` on a timeout.
    pub(crate) async fn send(
        &mut self,
        request: Request<Sent>,
        clock: &dyn Clock,
        limit: Duration,
    ) -> Option<Result<Response<Incoming>, TrySendError<Request<Sent>>>> {
        if request.headers().contains_key(UPGRADE) {
            self.detach();
        }
        let has_body = !request.body().is_end_stream();
        let deadline = Deadline::new(request.body(), clock, limit);
        let answer = {
            let Self { sender, driver, alarm, .. } = self;
            // When a task's budget is used up, tokio returns `Pending` and wakes the task, but the waker may be a no-op
            // here.
            let mut answer = pin!(unconstrained(sender.try_send_request(request)));
            poll_fn(|cx| match driver.poll(cx, |cx| answer.as_mut().poll(cx)) {
                Poll::Ready(answer) => Poll::Ready(Some(answer)),
                Poll::Pending => alarm.poll(cx, clock, deadline.at()).map(|()| None),
            })
            .await
        };
        if has_body && !self.is_ready() {
            self.detach();
        }
        answer
    }

    /// Polls the next frame of the response's body.
    pub(crate) fn poll_frame(
        &mut self,
        body: &mut Incoming,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        self.driver.poll(cx, |cx| Pin::new(&mut *body).poll_frame(cx))
    }

    /// Waits until the last exchange has ended and the next request can be sent; `false` if the connection is closed.
    pub(crate) async fn ready(&mut self) -> bool {
        let Self { sender, driver, .. } = self;
        poll_fn(|cx| driver.poll(cx, |cx| sender.poll_ready(cx))).await.is_ok()
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.sender.is_ready()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Moves the I/O into a task of its own.
    fn detach(&mut self) {
        if let Some(connection) = self.driver.0.take() {
            self.tasks.execute(connection.with_upgrades());
        }
    }
}

impl Driver {
    /// Drives the connection until `come` is ready.
    ///
    /// hyper's halves talk through channels. `come` polls them after each step of the connection, until no step is left
    /// to do. So no channel has to wake this task, which would cost another poll for nothing: only the last step
    /// registers the task's waker.
    fn poll<T>(
        &mut self,
        cx: &mut Context<'_>,
        mut come: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let (task, nobody) = (cx.waker(), Waker::noop());
        for waker in [nobody, task] {
            let Some(connection) = &mut self.0 else { break };
            if let Poll::Ready(item) = come(&mut Context::from_waker(nobody)) {
                return Poll::Ready(item);
            }
            if Pin::new(connection).poll(&mut Context::from_waker(waker)).is_ready() {
                self.0 = None;
            }
        }
        let waker = if self.0.is_some() { nobody } else { task };
        come(&mut Context::from_waker(waker))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::{Either, Empty};
    use quorate_seams::ManualClock;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::task::yield_now;

    /// Counts how often a task is woken.
    #[derive(Default)]
    struct Turns(AtomicUsize);

    impl Turns {
        fn count(&self) -> usize {
            self.0.load(Ordering::Relaxed)
        }
    }

    impl Wake for Turns {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[tokio::test]
    async fn a_response_needs_no_extra_task_and_one_poll() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut pod = listener.accept().await.unwrap().0;
        // The owner of the tasks is dropped, so none of them runs.
        let tasks = Tasks::of(&Arc::default());
        let mut connection = Http1::over(stream, tasks).await.unwrap();
        let (clock, turns) = (ManualClock::new(), Arc::new(Turns::default()));
        let waker = Waker::from(Arc::clone(&turns));
        let mut cx = Context::from_waker(&waker);
        for before in 0..3 {
            let request = Request::get("/").header("host", "a.test");
            let request = request.body(Either::Right(Empty::new())).unwrap();
            let answer = {
                let mut answer = pin!(connection.send(request, &*clock, Duration::from_secs(1)));
                assert!(answer.as_mut().poll(&mut cx).is_pending());
                assert_ne!(pod.read(&mut [0; 1024]).await.unwrap(), 0);
                assert_eq!(turns.count(), before);
                pod.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok").await.unwrap();
                while turns.count() == before {
                    yield_now().await;
                }
                answer.as_mut().poll(&mut cx)
            };
            let Poll::Ready(Some(Ok(answer))) = answer else { panic!("there is no answer") };
            let mut body = answer.into_body();
            let Poll::Ready(Some(Ok(frame))) = connection.poll_frame(&mut body, &mut cx) else {
                panic!("the answer has no body")
            };
            assert_eq!(frame.into_data().unwrap(), "ok");
            assert!(connection.is_ready());
            assert_eq!(turns.count(), before + 1);
        }
    }
}
