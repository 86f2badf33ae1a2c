//! Processes of the service, and clients that write to all of them without a pause.

mod client;

pub use axum::BoxError;
pub use rustix::process::Signal;

use client::{Acknowledged, PARTITIONS, request};
use quorate_runtime::Secret;
use quorate_runtime::seams::sync::Mutex;
use quorate_runtime::seams::{SystemClock, Task, spawn, timeout, unused_loopback};
use rustix::process::{Pid, kill_process};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

const FOUNDERS: usize = 3;
const WAIT_LIMIT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Where an instance listens.
#[derive(Clone, Copy, Debug)]
pub struct Addresses {
    /// For other instances.
    pub cluster: SocketAddr,
    /// For clients.
    pub http: SocketAddr,
}

impl Addresses {
    /// Unused addresses of this machine, for a number of instances.
    pub fn on_loopback(instances: usize) -> io::Result<Vec<Self>> {
        let unused = unused_loopback(2 * instances)?;
        Ok(unused.chunks(2).map(|pair| Self { cluster: pair[0], http: pair[1] }).collect())
    }
}

/// The instances of one cluster, numbered from 0. Dropping it kills them and removes their data.
#[derive(Debug)]
pub struct Fleet {
    program: PathBuf,
    addresses: Vec<Addresses>,
    secret: Secret,
    processes: BTreeMap<usize, Child>,
    writers: Vec<Task<()>>,
    acknowledged: Arc<Mutex<Vec<Acknowledged>>>,
    data: TempDir,
}

impl Fleet {
    /// Starts the clients, but no instance. The first three addresses are the seeds.
    pub fn new(program: impl Into<PathBuf>, addresses: Vec<Addresses>) -> io::Result<Self> {
        let acknowledged = Arc::default();
        let writers = addresses.iter().enumerate().map(|(instance, addresses)| {
            spawn(client::write(instance, addresses.http, Arc::clone(&acknowledged)))
        });
        Ok(Self {
            program: program.into(),
            secret: Secret::generate(),
            processes: BTreeMap::new(),
            writers: writers.collect(),
            addresses,
            acknowledged,
            data: tempfile::tempdir()?,
        })
    }

    /// Sets the program of the instances that start from now on.
    pub fn set_program(&mut self, program: impl Into<PathBuf>) {
        self.program = program.into();
    }

    /// Starts an instance, with the data that it has.
    pub fn start(&mut self, instance: usize) -> io::Result<()> {
        let Addresses { cluster, http } = self.addresses[instance];
        let seeds = self.addresses[..FOUNDERS].iter().map(|seed| seed.cluster.to_string());
        let process = Command::new(&self.program)
            .arg(http.to_string())
            .env("QUORATE_DATA_DIR", self.data.path().join(instance.to_string()))
            .env("QUORATE_ADDRESS", cluster.to_string())
            .env("QUORATE_SEEDS", seeds.collect::<Vec<_>>().join(","))
            .env("QUORATE_SECRET", self.secret.expose())
            .env("QUORATE_LEASE", "3s")
            .env("RUST_LOG", std::env::var("RUST_LOG").unwrap_or_else(|_| "off".to_owned()))
            .spawn()?;
        self.processes.insert(instance, process);
        Ok(())
    }

    /// Sends a signal to an instance.
    pub fn signal(&self, instance: usize, signal: Signal) -> io::Result<()> {
        Ok(kill_process(Pid::from_child(&self.processes[&instance]), signal)?)
    }

    /// Ends an instance by a signal. Unless that is `SIGKILL`, it must exit with success.
    pub async fn stop(&mut self, instance: usize, signal: Signal) -> Result<(), BoxError> {
        self.signal(instance, signal)?;
        let process = self.processes.get_mut(&instance).ok_or("no such instance")?;
        let status = retry(async || Ok(process.try_wait()?.ok_or("it does not exit")?)).await?;
        self.processes.remove(&instance);
        if signal != Signal::KILL && !status.success() {
            return Err(format!("instance {instance} ended with {status}").into());
        }
        Ok(())
    }

    /// Waits until all partitions take writes, evenly spread over exactly these instances. Returns how many each has.
    pub async fn served_by(&self, instances: &[usize]) -> Result<Vec<usize>, BoxError> {
        let earlier = self.acknowledged.lock().len();
        retry(async || {
            let owners = self.owners_since(earlier);
            let share = |instance| owners.values().filter(|owner| *owner == instance).count();
            let shares: Vec<usize> = instances.iter().map(share).collect();
            let is_even = shares.iter().all(|share| *share >= PARTITIONS / instances.len());
            if !is_even || shares.iter().sum::<usize>() < PARTITIONS {
                return Err(format!("expected the owners {instances:?}, found {owners:?}").into());
            }
            Ok(shares)
        })
        .await
    }

    /// The instance that has last acknowledged a write to each partition.
    fn owners_since(&self, earlier: usize) -> BTreeMap<usize, usize> {
        let acknowledged = self.acknowledged.lock();
        acknowledged[earlier..].iter().map(|write| (write.partition, write.instance)).collect()
    }

    /// Writes to each partition through one instance, and follows its redirect to the owner.
    pub async fn write_through(&self, instance: usize) -> Result<(), BoxError> {
        for partition in 0..PARTITIONS {
            let url = format!("http://{}/{partition}", self.addresses[instance].http);
            retry(async || {
                let response = request("POST", &url, "hello").await?;
                match &response.location {
                    Some(owner) => request("POST", owner, "hello").await?.success(),
                    None => response.success(),
                }
            })
            .await?;
        }
        Ok(())
    }

    /// Stops the clients, and reads every acknowledged message from an instance. Returns their number.
    pub async fn read_back(&mut self, instance: usize) -> Result<usize, BoxError> {
        self.writers.clear();
        let acknowledged = std::mem::take(&mut *self.acknowledged.lock());
        for Acknowledged { path, text, .. } in &acknowledged {
            let url = format!("http://{}{path}", self.addresses[instance].http);
            let found = retry(async || request("GET", &url, "").await?.success()).await?;
            if found != *text {
                return Err(format!("{path} was acknowledged as {text:?}, but is {found:?}").into());
            }
        }
        Ok(acknowledged.len())
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        for process in self.processes.values_mut() {
            // It may have ended by itself.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// Repeats an attempt until it succeeds, or returns its last error.
async fn retry<T>(mut attempt: impl AsyncFnMut() -> Result<T, BoxError>) -> Result<T, BoxError> {
    let clock = SystemClock::shared();
    let mut last_error = BoxError::from("no answer");
    let attempts = async {
        loop {
            match attempt().await {
                Ok(value) => return value,
                Err(error) => last_error = error,
            }
            clock.sleep(POLL_INTERVAL).await;
        }
    };
    let value = timeout(&*clock, WAIT_LIMIT, attempts).await;
    value.ok_or(last_error)
}
