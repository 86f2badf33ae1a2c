//! Compares URLs by the address that they lead to: a host can be given by name or by address.

use quorate_member::net::Url;
use quorate_seams::{SharedClock, timeout};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

/// How long to retry a name lookup: in a new cluster, DNS names are often available only a little
/// later.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The URLs that match none of the others. Names are resolved only if the texts differ.
pub(crate) async fn unmatched(urls: &[Url], among: &[Url], clock: &SharedClock) -> Vec<Url> {
    let mut missing = Vec::new();
    for url in urls.iter().filter(|url| !among.contains(url)) {
        let mut found = false;
        for other in among.iter().filter(|other| may_be_same(url, other)) {
            found =
                found || !addresses(url, clock).await.is_disjoint(&addresses(other, clock).await);
        }
        if !found {
            missing.push(url.clone());
        }
    }
    missing
}

/// Whether each URL in either list matches one in the other.
pub(crate) async fn are_same(one: &[Url], other: &[Url], clock: &SharedClock) -> bool {
    unmatched(one, other, clock).await.is_empty() && unmatched(other, one, clock).await.is_empty()
}

fn may_be_same(one: &Url, other: &Url) -> bool {
    let port = |url: &Url| url.host_and_port().map(|(_, port)| port);
    one.scheme() == other.scheme() && port(one).is_some() && port(one) == port(other)
}

async fn addresses(url: &Url, clock: &SharedClock) -> BTreeSet<SocketAddr> {
    let Some(host) = url.host_and_port() else { return BTreeSet::new() };
    let look = async {
        loop {
            match tokio::net::lookup_host(host).await {
                Ok(found) => return found.collect(),
                Err(error) => tracing::warn!(%url, %error, "failed to resolve URL Host"),
            }
            clock.sleep(RETRY_INTERVAL).await;
        }
    };
    timeout(&**clock, RESOLVE_TIMEOUT, look).await.unwrap_or_default()
}

/// Joins URLs to the format of the membership.
pub(crate) fn join(urls: &[Url]) -> String {
    urls.iter().map(Url::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::SystemClock;

    #[tokio::test]
    async fn a_host_name_equals_its_resolved_address() {
        let clock = SystemClock::shared();
        let urls = |text: &str| Url::list(text).unwrap();
        let same = async |one: &str, other: &str| are_same(&urls(one), &urls(other), &clock).await;
        assert!(same("http://localhost:1", "http://127.0.0.1:1").await);
        assert!(
            same("http://localhost:1,http://127.0.0.1:2", "http://127.0.0.1:2,http://localhost:1")
                .await
        );
        assert!(!same("http://localhost:1", "http://127.0.0.1:2").await, "another port");
        assert!(!same("http://localhost:1", "https://127.0.0.1:1").await, "another protocol");
        assert!(!same("http://127.0.0.1:1", "http://127.0.0.2:1").await);
    }
}
