//! The cost of WebAssembly: an instance, a start, an idle guest and a request; and whether CPU
//! limits hold.

use super::task::{end, start, task, with_p99};
use crate::Outcome;
use crate::figure::Figure;
use quorate::executor::{Executor, TaskSpec};
use quorate::seams::{Seams, unused_loopback};
use quorate_wasm::{WasmExecutor, WasmOptions};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;

/// A component that sleeps, one that answers HTTP requests, and a module that computes.
const IDLE: &str = include_str!("../../../executors/wasm/tests/it/idle.wat");
const SERVICE: &str = include_str!("../../../executors/wasm/tests/it/service.wat");
const BUSY: &str = r#"(module (func (export "_start") (loop (br 0))))"#;

const INSTANCES: usize = 2000;
const STARTS: usize = 300;
const RESTARTS: usize = 30;
const GUESTS: u32 = 5000;
const CONNECTIONS: usize = 16;
const MEASURED: Duration = Duration::from_secs(5);

/// An executor with its programs.
struct Fixture {
    dir: tempfile::TempDir,
    executor: Arc<WasmExecutor>,
}

impl Fixture {
    fn new() -> Outcome<Self> {
        let dir = tempfile::tempdir()?;
        for (name, text) in [("idle", IDLE), ("service", SERVICE), ("busy", BUSY)] {
            std::fs::write(dir.path().join(name), wat::parse_str(text)?)?;
        }
        let executor = open(dir.path())?;
        Ok(Self { dir, executor })
    }

    fn task(&self, program: &str) -> TaskSpec {
        let dir = self.dir.path();
        task(dir, &format!("file://{}", dir.join(program).display()))
    }

    /// Microseconds per instance, for `INSTANCES` instances.
    async fn instances(&self, program: &str) -> Outcome<Vec<f64>> {
        let spec = self.task(program);
        let mut values = Vec::new();
        for _ in 0..INSTANCES {
            values.push(self.executor.instantiation(&spec).await?.as_secs_f64() * 1e6);
        }
        Ok(values)
    }

    /// Milliseconds from an image on disk to a running component whose program is already loaded.
    async fn starts(&self) -> Outcome<Vec<f64>> {
        let mut values = Vec::new();
        for _ in 0..STARTS {
            values.push(self.timed_start().await?);
        }
        Ok(values)
    }

    async fn timed_start(&self) -> Outcome<f64> {
        let (spec, begin) = (self.task("idle"), Instant::now());
        start(&*self.executor, &spec).await?;
        let took = begin.elapsed();
        end(&*self.executor, &spec).await?;
        Ok(took.as_secs_f64() * 1e3)
    }

    /// The same after a restart, with the compiled program from the cache on disk.
    async fn first_starts(mut self) -> Outcome<(Self, Vec<f64>)> {
        let mut values = Vec::new();
        for _ in 0..RESTARTS {
            self.executor.close().await;
            let Self { dir, executor } = self;
            drop(executor);
            let executor = open(dir.path())?;
            self = Self { dir, executor };
            values.push(self.timed_start().await?);
        }
        Ok((self, values))
    }

    /// Memory of this process in KiB per idle component.
    async fn density(&self) -> Outcome<f64> {
        let before = resident_kib()?;
        let specs: Vec<TaskSpec> = (0..GUESTS).map(|_| self.task("idle")).collect();
        for spec in &specs {
            start(&*self.executor, spec).await?;
        }
        for spec in &specs {
            while self.executor.usage(&spec.id).await?.memory_bytes == 0 {
                sleep(Duration::from_millis(1)).await;
            }
        }
        let each = (resident_kib()? - before) / f64::from(GUESTS);
        for spec in &specs {
            end(&*self.executor, spec).await?;
        }
        Ok(each)
    }

    /// CPU use of a computing guest in percent of a core. Its limit is half a core.
    async fn share(&self) -> Outcome<f64> {
        let mut spec = self.task("busy");
        spec.resources.cpu_milli = Some(500);
        start(&*self.executor, &spec).await?;
        sleep(Duration::from_millis(500)).await;
        let (begin, before) = (Instant::now(), self.executor.usage(&spec.id).await?.cpu_us);
        sleep(MEASURED).await;
        let used = Duration::from_micros(self.executor.usage(&spec.id).await?.cpu_us - before);
        let share = used.as_secs_f64() / begin.elapsed().as_secs_f64() * 100.0;
        end(&*self.executor, &spec).await?;
        Ok(share)
    }

    /// Requests per second, each answered by a new instance.
    async fn requests(&self) -> Outcome<f64> {
        let mut spec = self.task("service");
        let address = unused_loopback(1)?.remove(0);
        spec.serves = vec![address];
        start(&*self.executor, &spec).await?;
        let rate = requests_per_second(address).await?;
        end(&*self.executor, &spec).await?;
        Ok(rate)
    }
}

/// How many requests a server answers per second, over `CONNECTIONS` connections.
async fn requests_per_second(address: SocketAddr) -> Outcome<f64> {
    let begin = Instant::now();
    let clients = (0..CONNECTIONS).map(|_| client(address, begin + MEASURED));
    let answered: u32 = futures::future::try_join_all(clients).await?.iter().sum();
    Ok(f64::from(answered) / begin.elapsed().as_secs_f64())
}

fn open(dir: &Path) -> Outcome<Arc<WasmExecutor>> {
    let mut options = WasmOptions::new(dir.join("wasm"));
    options.pool = GUESTS + 100;
    let executor = WasmExecutor::open(options, Seams::system())?;
    if !executor.is_pooled() {
        return Err("there is no address space for a pool of instances here".into());
    }
    Ok(executor)
}

/// Sends requests one after the other, and returns how many were answered.
async fn client(address: SocketAddr, end: Instant) -> std::io::Result<u32> {
    let mut stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let (mut answered, mut answer) = (0, Vec::with_capacity(4096));
    while Instant::now() < end {
        stream.write_all(b"GET / HTTP/1.1\r\nhost: bench\r\n\r\n").await?;
        answer.clear();
        // An empty chunk ends the response, which has no `Content-Length`.
        while !answer.ends_with(b"\r\n0\r\n\r\n") {
            if stream.read_buf(&mut answer).await? == 0 {
                return Err(std::io::ErrorKind::UnexpectedEof.into());
            }
            if answer.get(9..12).is_some_and(|status| status != b"200") {
                return Err(std::io::Error::other(String::from_utf8_lossy(&answer)));
            }
        }
        answered += 1;
    }
    Ok(answered)
}

fn resident_kib() -> Outcome<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).ok_or("no VmRSS")?;
    Ok(line.trim().trim_end_matches(" kB").parse()?)
}

/// Runs all measurements and prints each figure as soon as it is known.
pub(crate) async fn run() -> Outcome<()> {
    Figure::heading();
    let place = Fixture::new()?;
    let one = |name, unit, target, value| Figure { name, unit, target, values: vec![value] };
    let print = |figures: [Figure; 2]| figures.into_iter().for_each(Figure::print);
    let names = ["instance of a module", "the same, p99"];
    print(with_p99(names, "us", ["p50 <= 60 us", ""], place.instances("busy").await?));
    let names = ["instance of a component", "the same, p99"];
    print(with_p99(names, "us", ["p50 <= 60 us", ""], place.instances("idle").await?));
    let names = ["component to running, loaded", "the same, p99"];
    print(with_p99(names, "ms", ["", "p99 <= 5 ms"], place.starts().await?));
    let (place, values) = place.first_starts().await?;
    let names = ["component to running, from the disk", "the same, p99"];
    print(with_p99(names, "ms", ["", "p99 <= 5 ms"], values));
    one("CPU of a guest whose share is half a core", "%", "42.5..57.5 %", place.share().await?)
        .print();
    one("requests, an instance each", "/s", "", place.requests().await?).print();
    one("memory of an idle component, of 5000", "KiB", "<= 250 KiB", place.density().await?)
        .print();
    Ok(())
}
