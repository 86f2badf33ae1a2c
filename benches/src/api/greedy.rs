//! How well-behaved clients fare beside authenticated clients that overload the server:
//! `quorate-bench api greedy --minutes 60`.
//!
//! The greedy clients request long lists without reading them, send request bodies of the maximum
//! size, hold 10,000 watches, and send requests without waiting for responses. Another client reads
//! and writes a small object at a fixed rate, in turn alone and beside them.
//!
//! In reality, all clients run on other machines. Here the greedy ones have idle priority, and the
//! measured one has real-time priority, so that any slowdown is caused by the server and not by
//! competition for the CPU.

use super::ms;
use super::process::MiniKube;
use crate::Outcome;
use crate::figure::{print, quantile};
use crate::http::Connection;
use crate::usage::{growth_mib, resident_mib};
use quorate::seams::spawn_detached;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, sink};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::sleep;

const READ_BUFFER_BYTES: usize = 1 << 16;
const MAPS: &str = "/api/v1/namespaces/default/configmaps";
/// The namespace with long lists: 25 MiB.
const LARGE: &str = "/api/v1/namespaces/large/configmaps";
const OBJECTS: usize = 100;
const OBJECT_BYTES: usize = 256 * 1024;
/// The namespace with few changes and many watches.
const QUIET_NAMESPACE: &str = "/api/v1/namespaces/quiet/configmaps";
const WATCHES: u32 = 10_000;
/// Number of connections per kind of greedy client, apart from watches.
const CONNECTIONS_PER_KIND: usize = 50;
/// Accepted as a request body, but too large for an object.
const MAX_BODY_BYTES: usize = (3 << 20) - 1024;

/// The longest round. Watches end after half an hour at the earliest, so all of them last for it.
const ROUND_MINUTES: u32 = 10;
/// How often to check whether the server is idle again.
const IDLE_CHECKS: usize = 60;
/// How long to measure without greedy clients in each round.
const BASELINE_TIME: Duration = Duration::from_secs(20);
const REQUESTS_PER_SECOND: u32 = 100;
/// One in this many requests is a write.
const WRITES: u32 = 10;
/// How long a client that reads nothing waits before its next request.
const STALL_TIME: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_secs(1);
/// The lowest normal priority.
const LOWEST_PRIORITY: i32 = 19;

/// Measures one client's latency alone and beside greedy clients, in turn, until those have run for
/// some minutes.
pub(crate) async fn beside(server: &MiniKube, minutes: u32) -> Outcome<()> {
    prepare(server.address).await?;
    let count = minutes.div_ceil(ROUND_MINUTES).max(1);
    let mut rounds = Vec::new();
    for _ in 0..count {
        rounds.push(round(server, Duration::from_secs(60) * minutes / count).await?);
    }
    let each = |value: fn(&Round) -> f64| rounds.iter().map(value).collect::<Vec<_>>();
    let most = |value: fn(&Round) -> f64| each(value).into_iter().fold(0.0, f64::max);
    let grown = most(|round| round.peak) - rounds[0].resident;
    print("small requests alone, p99", "ms", each(|round| round.alone));
    print("small requests beside greedy clients, p99", "ms", each(|round| round.beside));
    print("the ratio of both", "x", each(|round| round.beside / round.alone));
    print("the client's own waits for a CPU, p99", "ms", each(|round| round.own));
    print("held for clients, at most", "MiB", [most(|round| round.held)]);
    print("more memory for greedy clients, at most", "MiB", [grown]);
    print("of that for 10,000 watches that wait", "MiB", [rounds[0].watching]);
    Ok(())
}

/// The figures of one round.
struct Round {
    /// The p99 of the latency without greedy clients, in milliseconds.
    alone: f64,
    /// The same with them.
    beside: f64,
    /// The p99 of the client's own waits for a CPU.
    own: f64,
    /// The server's memory before the greedy clients start, in MiB.
    resident: f64,
    /// By how much it grows with their watches.
    watching: f64,
    /// Its peak.
    peak: f64,
    /// The most that the server reports as held for clients.
    held: f64,
}

/// Measures without greedy clients, and then for `length` with them.
async fn round(server: &MiniKube, length: Duration) -> Outcome<Round> {
    let address = server.address;
    until_idle(address).await?;
    let alone = watched(address, BASELINE_TIME).await?.0;
    let resident = resident_mib(server.pid())?;
    let measured = async {
        let greedy = Greedy::begin(address).await?;
        let watching = resident_mib(server.pid())? - resident;
        greedy.begin_to_ask(address);
        let (seen, held) = watched(address, length).await?;
        Outcome::Ok((seen, held, watching))
    };
    let ((seen, held, watching), grown) = growth_mib(server.pid(), measured).await?;
    let own = p99(alone.waits).max(p99(seen.waits));
    let (alone, beside) = (p99(alone.took), p99(seen.took));
    Ok(Round { alone, beside, own, resident, watching, peak: resident + grown, held })
}

/// Waits until the server has nothing left to do for the greedy clients of the last round.
async fn until_idle(address: SocketAddr) -> Outcome<()> {
    let mut connection = Connection::open(address, READ_BUFFER_BYTES).await?;
    for _ in 0..IDLE_CHECKS {
        let page = connection.ask("GET", "/metrics", "").await?;
        let is_idle = held(&String::from_utf8_lossy(&page))? < 0.1;
        // Also after the last check: closing the watches holds no memory, but takes a moment.
        sleep(PAUSE).await;
        if is_idle {
            return Ok(());
        }
    }
    Err("the server still holds memory for clients that have gone".into())
}

fn p99(values: Vec<f64>) -> f64 {
    quantile(&values, 0.99)
}

fn config_map(name: &str, bytes: usize) -> String {
    let data = "x".repeat(bytes);
    format!(
        r#"{{"apiVersion":"v1","kind":"ConfigMap","metadata":{{"name":"{name}"}},"data":{{"a":"{data}"}}}}"#
    )
}

async fn prepare(address: SocketAddr) -> Outcome<()> {
    let mut connection = Connection::open(address, READ_BUFFER_BYTES).await?;
    for name in ["large", "quiet"] {
        let space =
            format!(r#"{{"apiVersion":"v1","kind":"Namespace","metadata":{{"name":"{name}"}}}}"#);
        connection.ask("POST", "/api/v1/namespaces", &space).await?;
    }
    for number in 0..OBJECTS {
        let map = config_map(&format!("m{number}"), OBJECT_BYTES);
        connection.ask("POST", LARGE, &map).await?;
    }
    connection.ask("POST", QUIET_NAMESPACE, &config_map("told", 10)).await?;
    connection.ask("POST", MAPS, &config_map("own", 200)).await?;
    Ok(())
}

/// What a client measures for each request, in milliseconds.
#[derive(Default)]
struct Latencies {
    took: Vec<f64>,
    /// How long the client's own thread was ready to run meanwhile but had no CPU. If this is not
    /// close to 0, `took` says little about the server.
    waits: Vec<f64>,
}

/// The latencies of a client that sends requests for `length`. It has its own thread, so that it
/// never waits for the greedy clients in this process.
async fn work(address: SocketAddr, length: Duration) -> Outcome<Latencies> {
    let (done, ends) = oneshot::channel();
    std::thread::spawn(move || {
        // The receiver may have been dropped.
        let _ = done.send(on_this_thread(address, length));
    });
    ends.await.map_err(|_| "the thread that works has panicked")?
}

fn on_this_thread(address: SocketAddr, length: Duration) -> Outcome<Latencies> {
    // If this fails, the client also waits for threads of the server that have a CPU.
    let _ = set_policy("--fifo", "1");
    let runtime = Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(requests(address, length))
}

async fn requests(address: SocketAddr, length: Duration) -> Outcome<Latencies> {
    let mut connection = Connection::open(address, READ_BUFFER_BYTES).await?;
    let (path, body) = (format!("{MAPS}/own"), config_map("own", 200));
    let (mut due, mut number, mut seen) = (Instant::now(), 0, Latencies::default());
    let end = due + length;
    while due < end {
        if Instant::now() >= end {
            // Requests that were due before the end have waited at least until now.
            seen.took.push(ms(due.elapsed()));
            due += Duration::from_secs(1) / REQUESTS_PER_SECOND;
            continue;
        }
        let waits = Instant::now() < due;
        tokio::time::sleep_until(due.into()).await;
        let waited = waited_for_cpu();
        let sent = if waits { Instant::now() } else { due };
        match number % WRITES {
            0 => connection.ask("PUT", &path, &body).await?,
            _ => connection.ask("GET", &path, "").await?,
        };
        seen.took.push(ms(sent.elapsed()));
        seen.waits.push(waited_for_cpu() - waited);
        due += Duration::from_secs(1) / REQUESTS_PER_SECOND;
        number += 1;
    }
    Ok(seen)
}

/// For how many milliseconds in total this thread was ready to run but had no CPU: the second field
/// of `schedstat`. 0 if the kernel does not count that.
fn waited_for_cpu() -> f64 {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanoseconds = stat.split_whitespace().nth(1).and_then(|field| field.parse::<f64>().ok());
    nanoseconds.unwrap_or_default() / 1e6
}

/// Runs this client and also returns the maximum memory in MiB that the server used for its
/// clients.
async fn watched(address: SocketAddr, length: Duration) -> Outcome<(Latencies, f64)> {
    let mut connection = Connection::open(address, READ_BUFFER_BYTES).await?;
    let mut working = pin!(work(address, length));
    let mut most = 0.0_f64;
    loop {
        tokio::select! {
            seen = &mut working => return Ok((seen?, most)),
            () = sleep(PAUSE) => {
                let page = connection.ask("GET", "/metrics", "").await?;
                most = most.max(held(&String::from_utf8_lossy(&page))?);
                // Sends an event to the watches.
                let told = format!("{QUIET_NAMESPACE}/told");
                connection.ask("PUT", &told, &config_map("told", page.len() % 100)).await?;
            }
        }
    }
}

fn held(page: &str) -> Outcome<f64> {
    let name = "apiserver_client_backlog_bytes ";
    let bytes = page.lines().find_map(|line| line.strip_prefix(name));
    let bytes: f64 = bytes.ok_or("the server does not say what it holds")?.parse()?;
    Ok(bytes / f64::from(1 << 20))
}

/// The greedy clients, until this is dropped.
struct Greedy(Option<Runtime>);

impl Greedy {
    /// Starts those that watch.
    async fn begin(address: SocketAddr) -> Outcome<Self> {
        let mut runtime = Builder::new_multi_thread();
        let runtime = runtime.enable_all().on_thread_start(step_back).build()?;
        let begun = runtime.spawn(watch(address));
        let greedy = Self(Some(runtime));
        begun.await??;
        Ok(greedy)
    }

    /// Starts all others.
    fn begin_to_ask(&self, address: SocketAddr) {
        if let Some(runtime) = &self.0 {
            drop(runtime.spawn(async move { ask(address) }));
        }
    }
}

/// Lets this thread run only when the CPU is otherwise idle. A low normal priority is not enough:
/// other threads would still wait for the end of its time slice.
fn step_back() {
    if !set_policy("--idle", "0") {
        // If this fails, the figures can only get worse.
        let _ = rustix::process::nice(LOWEST_PRIORITY);
    }
}

/// Gives this thread a policy and priority of `chrt`; returns whether that was possible.
fn set_policy(policy: &str, priority: &str) -> bool {
    let thread = std::fs::read_link("/proc/thread-self").unwrap_or_default();
    let Some(thread) = thread.file_name() else { return false };
    let mut chrt = Command::new("chrt");
    chrt.args([policy, "--pid", priority]).arg(thread);
    let told = chrt.stdout(Stdio::null()).stderr(Stdio::null()).status();
    told.is_ok_and(|status| status.success())
}

impl Drop for Greedy {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// Opens all watches on the current runtime, and waits until each has a response.
async fn watch(address: SocketAddr) -> Outcome<()> {
    let answered = Arc::new(Semaphore::new(0));
    for _ in 0..WATCHES {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(&request("GET", &format!("{QUIET_NAMESPACE}?watch=1"), "")).await?;
        let answered = Arc::clone(&answered);
        drop(spawn_detached(async move {
            // The server may close some connections to make room for others.
            let _ = stream.read_u8().await;
            answered.add_permits(1);
            let _ = copy(&mut stream, &mut sink()).await;
        }));
    }
    drop(answered.acquire_many(WATCHES).await?);
    Ok(())
}

/// Starts all other greedy clients on the current runtime.
fn ask(address: SocketAddr) {
    let long = request("POST", LARGE, &config_map("long", MAX_BODY_BYTES));
    for _ in 0..CONNECTIONS_PER_KIND {
        drop(spawn_detached(silent(address)));
        for often in [request("GET", LARGE, ""), request("GET", QUIET_NAMESPACE, ""), long.clone()]
        {
            drop(spawn_detached(without_waiting(address, often)));
        }
    }
}

/// Formats a request of a greedy client.
fn request(method: &str, path: &str, body: &str) -> Vec<u8> {
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: bench\r\nimpersonate-user: greedy\r\nimpersonate-group: system:masters\r\n\
         accept-encoding: gzip\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}"
    );
    request.into_bytes()
}

/// Repeatedly requests a long list without reading it.
async fn silent(address: SocketAddr) {
    loop {
        let asked = async {
            let mut stream = TcpStream::connect(address).await?;
            stream.write_all(&request("GET", LARGE, "")).await?;
            io::Result::Ok(stream)
        };
        // Wait even if the connection was refused.
        let _stream = asked.await;
        sleep(STALL_TIME).await;
    }
}

/// Sends the same request as fast as the server accepts it, and ignores the responses.
async fn without_waiting(address: SocketAddr, request: Vec<u8>) {
    loop {
        if let Ok(stream) = TcpStream::connect(address).await {
            let (mut answers, mut requests) = stream.into_split();
            let mut nowhere = sink();
            let sending = async {
                // In pieces: the kernel copies what one call writes without letting the server in.
                for piece in request.chunks(READ_BUFFER_BYTES).cycle() {
                    if requests.write_all(piece).await.is_err() {
                        return;
                    }
                }
            };
            tokio::select! {
                _ = copy(&mut answers, &mut nowhere) => {}
                () = sending => {}
            }
        }
        sleep(PAUSE).await;
    }
}
