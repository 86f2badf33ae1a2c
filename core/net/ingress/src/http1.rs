//! An HTTP/1 connection to a pod.

use crate::alarm::Alarm;
use crate::pool::{Sent, Tasks};
use crate::upload::Deadline;
use hyper::body::Incoming;
use hyper::client::conn::TrySendError;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::rt::Executor;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use quorate_seams::Clock;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use tokio::net::TcpStream;

/// A connection that takes one request after another.
#[derive(Debug)]
pub(crate) struct Http1 {
    pub(crate) sender: SendRequest<Sent>,
    alarm: Alarm,
}

impl Http1 {
    pub(crate) async fn over(stream: TcpStream, tasks: &Tasks) -> hyper::Result<Self> {
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tasks.execute(connection.with_upgrades());
        Ok(Self { sender, alarm: Alarm::default() })
    }

    /// Sends a request. If it could not be sent, the error contains it. Returns `None` on a timeout.
    pub(crate) async fn send(
        &mut self,
        request: Request<Sent>,
        clock: &dyn Clock,
        limit: Duration,
    ) -> Option<Result<Response<Incoming>, TrySendError<Request<Sent>>>> {
        let deadline = Deadline::new(request.body(), clock, limit);
        let mut answer = pin!(self.sender.try_send_request(request));
        let alarm = &mut self.alarm;
        poll_fn(|cx| match answer.as_mut().poll(cx) {
            Poll::Ready(answer) => Poll::Ready(Some(answer)),
            Poll::Pending => alarm.poll(cx, clock, deadline.at()).map(|()| None),
        })
        .await
    }
}
