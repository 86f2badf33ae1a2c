//! Client affinity: remembers the last pod of each client, for Services with `sessionAffinity:
//! ClientIP`.

use quorate_seams::Monotonic;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// The most clients that are remembered; any others go to any pod.
const MAX_CLIENTS: usize = 65_536;
/// The shortest time between two searches for expired clients.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The last pod of each client.
#[derive(Debug)]
pub(crate) struct Affinity {
    /// How long a client is remembered after it has connected.
    timeout: Duration,
    clients: BTreeMap<IpAddr, (SocketAddr, Monotonic)>,
    searched: Option<Monotonic>,
}

impl Affinity {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self { timeout, clients: BTreeMap::new(), searched: None }
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// The last pod of a client, unless it has expired.
    pub(crate) fn pod(&self, client: IpAddr, now: Monotonic) -> Option<SocketAddr> {
        let (pod, at) = self.clients.get(&client)?;
        (now - *at < self.timeout).then_some(*pod)
    }

    /// Records the pod of a client.
    pub(crate) fn note(&mut self, client: IpAddr, pod: SocketAddr, now: Monotonic) {
        if self.clients.len() >= MAX_CLIENTS && !self.clients.contains_key(&client) {
            if self.searched.is_some_and(|at| now - at < SWEEP_INTERVAL) {
                return;
            }
            self.searched = Some(now);
            let timeout = self.timeout;
            self.clients.retain(|_, (_, at)| now - *at < timeout);
            if self.clients.len() >= MAX_CLIENTS {
                return;
            }
        }
        self.clients.insert(client, (pod, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn affinity_entries_expire_and_are_bounded() {
        let (pod, start) = (SocketAddr::from(([10, 20, 1, 2], 80)), Monotonic::default());
        let client = |number: u32| IpAddr::from(number.to_be_bytes());
        let mut affinity = Affinity::new(Duration::from_secs(10));
        for number in 0..70_000 {
            affinity.note(client(number), pod, start);
        }
        assert_eq!(affinity.clients.len(), MAX_CLIENTS);
        assert_eq!(affinity.pod(client(1), start), Some(pod));
        assert_eq!(affinity.pod(client(69_999), start), None);
        let later = start + Duration::from_secs(10);
        assert_eq!(affinity.pod(client(1), later), None);
        affinity.note(client(69_999), pod, later);
        assert_eq!(affinity.clients.len(), 1, "the others are forgotten by then");
    }
}
