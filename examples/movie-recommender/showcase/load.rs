//! Clients that request recommendations at a fixed rate, however long the responses take.
//!
//! They have a thread of their own, so that the cluster in this process does not distort what they measure.

use crate::report::{Failure, time};
use movie_recommender::web::HttpClient;
use quorate_seams::sync::Mutex;
use quorate_seams::{SystemClock, spawn_blocking};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use tokio::task::JoinSet;

/// Number of simultaneous clients.
const CLIENTS: u32 = 32;

/// The results of the requests since the last count.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) failed: usize,
    pub(crate) last_failure: Option<String>,
    /// The numbers of the models that were used.
    pub(crate) models: BTreeSet<u64>,
    times: Vec<Duration>,
}

/// Sends requests until it is dropped.
pub(crate) struct Load {
    tally: Arc<Mutex<Tally>>,
    stop: Stop,
    thread: JoinHandle<Result<(), std::io::Error>>,
}

/// Stops the clients when it is dropped.
struct Stop(Arc<AtomicBool>);

impl Drop for Stop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Load {
    /// Starts to request recommendations for the first viewers in turn, from the Service at an address.
    pub(crate) fn start(address: &str, per_second: u32, viewers: u32) -> Self {
        let (tally, stop) =
            (Arc::new(Mutex::new(Tally::default())), Arc::new(AtomicBool::new(false)));
        let (seen, stopped, address) = (tally.clone(), stop.clone(), address.to_owned());
        let thread = thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async {
                let mut clients = JoinSet::new();
                for number in 0..CLIENTS {
                    let client = Client { address: address.clone(), number, per_second, viewers };
                    clients.spawn(client.run(seen.clone(), stopped.clone()));
                }
                clients.join_all().await;
            });
            Ok(())
        });
        Self { tally, stop: Stop(stop), thread }
    }

    fn lock(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock()
    }

    /// The number of responses since the last count.
    pub(crate) fn answered(&self) -> usize {
        self.lock().times.len()
    }

    /// Returns the results so far, and starts a new count.
    pub(crate) fn take(&self) -> Tally {
        std::mem::take(&mut *self.lock())
    }

    /// Stops the clients, and returns the results since the last count.
    pub(crate) async fn finish(self) -> Result<Tally, Failure> {
        drop(self.stop);
        let (tally, thread) = (self.tally, self.thread);
        let ended = spawn_blocking(move || thread.join()).await;
        ended.and_then(Result::ok).ok_or("the clients have panicked")??;
        let tally = tally.lock().clone();
        Ok(tally)
    }
}

struct Client {
    address: String,
    number: u32,
    per_second: u32,
    viewers: u32,
}

impl Client {
    async fn run(self, tally: Arc<Mutex<Tally>>, stop: Arc<AtomicBool>) {
        let clock = SystemClock::shared();
        // A pool of its own, so that each client keeps its connection.
        let http = HttpClient::default();
        let start = clock.now();
        for request in (self.number..).step_by(CLIENTS as usize) {
            let due = start + Duration::from_secs(1) * request / self.per_second;
            let mut asked = clock.now();
            if asked < due {
                clock.sleep_until(due).await;
                asked = clock.now();
            } else {
                // The request before it took too long. A user would have waited since `due`.
                asked = due;
            }
            if stop.load(Ordering::Relaxed) {
                return;
            }
            let viewer = request % self.viewers;
            let url = format!("http://{}/recommendations/viewer-{viewer:04}", self.address);
            let answer = http.get(&url).await;
            let took = clock.now() - asked;
            let mut tally = tally.lock();
            match answer.map(|answer| (model(&answer.body), answer)) {
                Ok((Some(model), _)) => {
                    tally.models.insert(model);
                    tally.times.push(took);
                }
                Ok((None, answer)) => {
                    tally.fail(String::from_utf8_lossy(&answer.body).into_owned());
                }
                Err(lost) => tally.fail(lost.to_string()),
            }
        }
    }
}

/// The number of the model, with which every response starts. Parsing the whole response would cost more than making
/// it.
fn model(body: &[u8]) -> Option<u64> {
    let text = body.strip_prefix(b"{\"model\":")?;
    let end = text.iter().position(|byte| !byte.is_ascii_digit())?;
    std::str::from_utf8(&text[..end]).ok()?.parse().ok()
}

impl Tally {
    fn fail(&mut self, reason: String) {
        self.failed += 1;
        self.last_failure = Some(reason);
    }

    /// The time within which this percentage of the requests was answered.
    pub(crate) fn within(&self, percent: usize) -> Duration {
        let mut times = self.times.clone();
        times.sort_unstable();
        let at = (times.len() * percent / 100).min(times.len().saturating_sub(1));
        times.get(at).copied().unwrap_or_default()
    }

    pub(crate) fn add(&mut self, later: Self) {
        self.failed += later.failed;
        self.last_failure = later.last_failure.or(self.last_failure.take());
        self.models.extend(later.models);
        self.times.extend(later.times);
    }

    /// Fails if any request has failed.
    pub(crate) fn unfailing(self) -> Result<Self, Failure> {
        match self.failed {
            0 => Ok(self),
            _ => Err(format!("requests have failed: {self}").into()),
        }
    }

    /// Fails if any request has failed, or none was answered.
    pub(crate) fn flawless(self) -> Result<Self, Failure> {
        if self.times.is_empty() {
            return Err(format!("nobody answers: {self}").into());
        }
        self.unfailing()
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (half, most) = (time(self.within(50)), time(self.within(99)));
        write!(f, "{} answered, 50 % within {half}, 99 % within {most}", self.times.len())?;
        match &self.last_failure {
            Some(reason) => write!(f, ", {} failed ({reason})", self.failed),
            None => write!(f, ", none failed"),
        }
    }
}
