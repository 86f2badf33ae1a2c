//! Reaches the API for pods as their node does, if the endpoints of its Service do not answer.
//!
//! The endpoints are the servers' own addresses. A node at another provider knows a server only by its public address,
//! and a firewall or a load balancer may pass nothing but the port of the API itself.

use futures::future::{Either, select, select_ok};
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, timeout};
use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::watch;

/// The head start of the preferred way: enough to repeat a lost packet, or to skip a failed server.
const HEAD_START: Duration = Duration::from_millis(1500);
/// The same if the last connection has taken the other way.
const SHORT_HEAD_START: Duration = Duration::from_millis(50);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(12);

/// The other ways to the API.
#[derive(Debug, Default)]
pub(crate) struct ApiFallback {
    urls: Mutex<Option<watch::Receiver<Vec<String>>>>,
    /// Endpoints are preferred, because a server without a majority is none.
    pub(super) endpoints: Preference,
    /// The port for pods is preferred, because a pod that was created long ago may trust only its certificate.
    pod_port: Preference,
}

impl ApiFallback {
    pub(super) fn set_urls(&self, urls: watch::Receiver<Vec<String>>) {
        *self.urls.lock() = Some(urls);
    }

    /// Connects to any of the node's servers. `pod_port` is that of the Service's endpoints.
    pub(super) async fn connect(&self, pod_port: u16, clock: &dyn Clock) -> Option<TcpStream> {
        let urls = self.urls.lock().clone()?;
        let servers: BTreeSet<_> =
            urls.borrow().iter().filter_map(|url| host_and_port(url)).collect();
        let for_pods = servers.iter().map(|(host, _)| (host.clone(), pod_port)).collect();
        let connected =
            self.pod_port.race(connect_to_any(for_pods), connect_to_any(servers), clock);
        timeout(clock, CONNECT_TIMEOUT, connected).await?
    }
}

/// Chooses between two ways, as Happy Eyeballs does.
#[derive(Debug, Default)]
pub(super) struct Preference {
    has_lost: AtomicBool,
}

impl Preference {
    /// The first success. `other` starts once `preferred` has failed, or used up its head start.
    pub(super) async fn race<T: Send>(
        &self,
        preferred: impl Future<Output = Option<T>> + Send,
        other: impl Future<Output = Option<T>> + Send,
        clock: &dyn Clock,
    ) -> Option<T> {
        let head_start =
            if self.has_lost.load(Ordering::Relaxed) { SHORT_HEAD_START } else { HEAD_START };
        let mut preferred = pin!(async {
            preferred.await.inspect(|_| self.has_lost.store(false, Ordering::Relaxed))
        });
        let other =
            pin!(async { other.await.inspect(|_| self.has_lost.store(true, Ordering::Relaxed)) });
        match timeout(clock, head_start, preferred.as_mut()).await {
            Some(Some(found)) => Some(found),
            Some(None) => other.await,
            None => match select(preferred, other).await {
                Either::Left((Some(found), _)) | Either::Right((Some(found), _)) => Some(found),
                Either::Left((None, other)) => other.await,
                Either::Right((None, preferred)) => preferred.await,
            },
        }
    }
}

async fn connect_to_any(servers: BTreeSet<(String, u16)>) -> Option<TcpStream> {
    if servers.is_empty() {
        return None;
    }
    let attempts: Vec<_> = servers.into_iter().map(|it| Box::pin(TcpStream::connect(it))).collect();
    select_ok(attempts).await.ok().map(|(stream, _)| stream)
}

/// `None` for a server without TLS, which clients in pods cannot use.
fn host_and_port(url: &str) -> Option<(String, u16)> {
    let authority = url.strip_prefix("https://")?.split('/').next()?;
    let with_port =
        authority.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) = with_port.unwrap_or((authority, 443));
    Some((host.trim_matches(['[', ']']).to_owned(), port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use quorate_seams::ManualClock;
    use std::future::{pending, ready};

    #[tokio::test]
    async fn a_way_that_has_lost_gets_a_short_head_start_until_it_works_again() {
        let clock = ManualClock::new();
        let preference = Preference::default();
        for _ in 0..2 {
            for head_start in [HEAD_START, SHORT_HEAD_START] {
                let mut race = pin!(preference.race(pending(), ready(Some(2)), &*clock));
                for _ in 0..2 {
                    assert!(poll!(&mut race).is_pending());
                    clock.advance(head_start / 2);
                }
                assert_eq!(race.await, Some(2));
            }
            assert_eq!(preference.race(ready(None), ready(Some(2)), &*clock).await, Some(2));
            assert_eq!(preference.race(ready(Some(1)), ready(Some(2)), &*clock).await, Some(1));
        }
    }
}
