//! Ways to a server, and the race between them.

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use quorate_http::Io;
use quorate_seams::{Clock, timeout};
use std::collections::BTreeMap;
use std::time::Duration;
use std::{fmt, io};

pub(crate) type Dialling<'a> = BoxFuture<'a, io::Result<Box<dyn Io>>>;

/// A way to a server, such as a tunnel: see [`Channel::with_routes`](crate::Channel::with_routes).
pub struct Route {
    pub(crate) head_start: Duration,
    pub(crate) dial: Box<dyn Fn() -> Dialling<'static> + Send + Sync>,
}

impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Route").field("head_start", &self.head_start).finish_non_exhaustive()
    }
}

impl Route {
    /// `dial` opens a stream within a time limit of its own. After `head_start`, the next route is tried beside it.
    pub fn new<F>(head_start: Duration, dial: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<Box<dyn Io>>> + Send + 'static,
    {
        Self { head_start, dial: Box::new(move || dial().boxed()) }
    }
}

/// Starts each attempt when the one before has had its head start, or one has failed. Returns the position and the
/// result of the first that succeeds, or all errors in order.
pub(crate) async fn race<T>(
    clock: &dyn Clock,
    attempts: Vec<(Duration, BoxFuture<'_, io::Result<T>>)>,
) -> Result<(usize, T), Vec<io::Error>> {
    let mut untried = attempts.into_iter().enumerate();
    let (mut running, mut errors) = (FuturesUnordered::new(), BTreeMap::new());
    loop {
        let ended = match untried.next() {
            Some((at, (head_start, attempt))) => {
                running.push(async move { (at, attempt.await) });
                timeout(clock, head_start, running.next()).await
            }
            None => Some(running.next().await),
        };
        match ended {
            Some(Some((at, Ok(won)))) => return Ok((at, won)),
            Some(Some((at, Err(error)))) => drop(errors.insert(at, error)),
            Some(None) => return Err(errors.into_values().collect()),
            None => {}
        }
    }
}
