//! Flow control: shares memory, concurrency, bandwidth and processors among users, so that no user can starve the
//! others or exhaust the server.
//!
//! [`FlowControl`] holds the limits of an API. It gives each connection a [`Client`] and each request a [`Flow`],
//! through which the request takes what it needs. Requests from the same process have no client, and only their streams
//! are limited.
//!
//! A request meets the limits in this order:
//!
//! | when | limit | when it is reached | module |
//! |---|---|---|---|
//! | connecting | connections of a server | the user with the most loses one | `connection_table` |
//! | each poll after authentication | polls of one user at once | waits | `cpu_share`, `wakeups` |
//! | before a body is read over HTTP/2 | unread bytes of such bodies | status 429 | `uploads` |
//! | before the body is read | memory held for clients | waits; stalled clients are disconnected | `backlog` |
//! | before a large body is read | bytes per second of one user | waits, while others are active | `rate_limit` |
//! | before a large body is read | large bodies at once | waits, then status 429 | `large_body` |
//! | before it is handled | reads at once, writes at once | waits, then status 429 | `fair_semaphore` |
//! | before a stream to a node opens | streams of a user and of a namespace | status 429 | `stream_table` |
//! | long work: decoding, lists, gzip | worker threads of one user | waits | `cpu_pool`, `offload` |
//! | each part of the response | memory, bytes per second, polls | as above | as above |
//!
//! Long work runs on `workers`, threads with a low priority.
//!
//! Invariants: memory is reserved before a permit is taken, and a request that must wait for more gives up its permit
//! among the reads or writes; of memory and of each kind of permit, a user gets more only if at least as much as it
//! holds stays free.
//!
//! With the default limits, the memory held for clients should stay below 512 MiB. The second and third lines are
//! estimates; `quorate-bench api greedy` measures the total, and the second line on its own:
//!
//! ```text
//! responses not read yet, bodies, lists being encoded or compressed   128 MiB   `backlog`
//! connections and watches that wait: 10,000 with some 15 KiB each     150 MiB   `connection_table`
//! large bodies as objects: 8, a few times their 3 MiB                 100 MiB   `large_body`
//! bodies that wait in the windows of HTTP/2                            64 MiB   `uploads`
//! chunks of lists being read: one for each processor, 512 KiB each      1 MiB   `cpu_pool`
//! ```
//!
//! In addition, a connection whose request headers are incomplete may hold 128 KiB for up to 30 seconds, and a
//! connection with TLS holds up to 16 KiB of encrypted data that is not sent yet. A stream into a pod holds up to
//! 1 MiB, an estimate too, while neither side reads.

mod backlog;
mod connection_table;
mod cpu_pool;
mod cpu_share;
mod fair_semaphore;
mod flow;
mod large_body;
mod metrics;
mod offload;
mod rate_limit;
mod stream_table;
mod uploads;
mod wakeups;
mod workers;

pub(crate) use backlog::{Backlog, Client, Reservation};
pub(crate) use connection_table::{ConnectionPermit, ConnectionTable};
pub(crate) use cpu_pool::CpuPool;
pub(crate) use fair_semaphore::FairSemaphore;
pub(crate) use flow::Flow;
pub(crate) use large_body::{LARGE_BYTES, LargeBodyPermit};
pub(crate) use offload::offload;
pub(crate) use stream_table::{StreamKey, StreamPermit, StreamShare, StreamTable};

use crate::protocol::response::Failure;
use quorate_seams::SharedClock;
use std::num::NonZero;
use std::sync::Arc;
use workers::Workers;

/// The limits of concurrent requests: those that read and, below, those that write. One user gets at most half of
/// each. Watches, logs and connections to pods do not count.
const MAX_READS: usize = 256;
const MAX_WRITES: usize = 512;
/// How many requests with large bodies are handled at once, at most half of them for one user: a decoded body takes
/// many times its length.
const MAX_LARGE_BODIES: usize = 8;

/// The limits of an API. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct FlowControl {
    clock: SharedClock,
    backlog: Backlog,
    reads: FairSemaphore,
    writes: FairSemaphore,
    large_bodies: FairSemaphore,
    streams: StreamTable,
    /// Permits for work that occupies a processor; see [`CpuPool`].
    cpu_permits: FairSemaphore,
    workers: Arc<Workers>,
}

impl FlowControl {
    /// With the default limits for this machine.
    pub(crate) fn new(clock: SharedClock) -> Self {
        let processors = processors().max(2);
        Self {
            backlog: Backlog::new(Arc::clone(&clock)),
            clock,
            reads: FairSemaphore::new(MAX_READS),
            writes: FairSemaphore::new(MAX_WRITES),
            large_bodies: FairSemaphore::new(MAX_LARGE_BODIES),
            streams: StreamTable::default(),
            // One user can occupy half of the processors with long work.
            cpu_permits: FairSemaphore::new(processors),
            workers: Arc::new(Workers::new(processors)),
        }
    }

    /// Changes the limits that are given: of the memory held for all clients, and of each user's rate.
    pub(crate) fn configure(&self, bytes: Option<usize>, bytes_per_second: Option<NonZero<u64>>) {
        if let Some(bytes) = bytes {
            self.backlog.limit(bytes);
        }
        if let Some(rate) = bytes_per_second {
            self.backlog.rate_limit().set(rate);
        }
    }

    /// A client that has just connected; its user is not known yet.
    pub(crate) fn client(&self) -> Client {
        self.backlog.client()
    }

    /// The flow of a request that has been authenticated as this user.
    pub(crate) fn flow(&self, client: Option<&Client>, user: &str, is_long_running: bool) -> Flow {
        let client = client.map(|client| client.named(user));
        let client = if is_long_running { client.map(Client::long_running) } else { client };
        let cpu_pool =
            |client: &Client| CpuPool::new(&self.cpu_permits, client.user(), &self.workers);
        let cpu_pool = client.as_ref().map(cpu_pool).unwrap_or_default();
        Flow::new(client, cpu_pool, self.streams.clone())
    }

    /// The permit that a request needs if its body turns out to be large. It is not acquired yet.
    pub(crate) fn large_body_permit(&self, flow: &Flow) -> LargeBodyPermit {
        let Some(client) = &flow.client else { return LargeBodyPermit::default() };
        LargeBodyPermit::new(&self.large_bodies, client.user(), Arc::clone(&self.clock))
    }

    /// Waits until the request may be handled, and gives its flow the permit.
    pub(crate) async fn admit(&self, flow: &Flow, is_reading: bool) -> Result<(), Failure> {
        let Some(client) = &flow.client else { return Ok(()) };
        let semaphore = if is_reading { &self.reads } else { &self.writes };
        flow.hold(
            semaphore
                .acquire_in_time(&*self.clock, Arc::clone(client.user()))
                .await
                .ok_or(Failure::Busy)?,
        );
        Ok(())
    }
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, NonZero::get)
}
