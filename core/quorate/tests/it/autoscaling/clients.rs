//! Clients that send work to the pods. The number of those that wait is the application's metric.

use async_trait::async_trait;
use quorate::controllers::{Metrics, MetricsError};
use quorate::kinds::LabelSelector;
use quorate::seams::{SharedClock, timeout};
use quorate::types::Quantity;
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The time limit of an attempt.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Clone, Debug)]
pub(crate) struct Clients {
    clock: SharedClock,
    waiting: Arc<AtomicI64>,
    /// The pods that have answered.
    answered: Arc<Mutex<BTreeSet<String>>>,
}

/// Counts a waiting client until it is dropped.
struct Waiting(Arc<AtomicI64>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Clients {
    pub(crate) fn new(clock: SharedClock) -> Self {
        Self { clock, waiting: Arc::default(), answered: Arc::default() }
    }

    /// Requests work until a pod has done it; returns the pod's address.
    pub(crate) async fn ask(&self, service: SocketAddr) -> String {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(self.waiting.clone());
        loop {
            match timeout(&*self.clock, REQUEST_TIMEOUT, attempt(service)).await {
                Some(Ok(answer)) if !answer.is_empty() => return answer,
                _ => self.clock.sleep(PAUSE).await,
            }
        }
    }

    /// Sends one request after the other.
    pub(crate) async fn keep_asking(&self, service: SocketAddr) {
        loop {
            let pod = self.ask(service).await;
            self.answered.lock().unwrap().insert(pod);
        }
    }

    /// Waits until this number of pods have answered.
    pub(crate) async fn served_by(&self, pods: usize) {
        let all = async {
            while self.answered.lock().unwrap().len() < pods {
                self.clock.sleep(PAUSE).await;
            }
        };
        let done = timeout(&*self.clock, super::LIMIT, all).await;
        assert!(done.is_some(), "only {:?} have answered", self.answered);
    }
}

async fn attempt(service: SocketAddr) -> io::Result<String> {
    let mut stream = TcpStream::connect(service).await?;
    stream.write_all(b"work\n").await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer)
}

#[async_trait]
impl Metrics for Clients {
    async fn external(
        &self,
        _: &str,
        metric: &str,
        _: Option<&LabelSelector>,
    ) -> Result<Vec<Quantity>, MetricsError> {
        match metric {
            "waiting-clients" => {
                Ok(vec![Quantity::from_units(self.waiting.load(Ordering::Relaxed))])
            }
            _ => Err(MetricsError::Unsupported(metric.to_owned())),
        }
    }
}
