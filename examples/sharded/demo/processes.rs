//! The processes of a service whose only argument is the address for its clients.

use crate::{BoxError, Signal, retry};
use quorate_runtime::Secret;
use quorate_runtime::seams::unused_loopback;
use rustix::process::{Pid, kill_process};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command};
use tempfile::TempDir;

const FOUNDERS: usize = 3;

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
pub struct Processes {
    program: PathBuf,
    addresses: Vec<Addresses>,
    secret: Secret,
    processes: BTreeMap<usize, Child>,
    data: TempDir,
}

impl Processes {
    /// Starts no instance. The first three addresses are the seeds.
    pub fn new(program: impl Into<PathBuf>, addresses: Vec<Addresses>) -> io::Result<Self> {
        Ok(Self {
            program: program.into(),
            addresses,
            secret: Secret::generate(),
            processes: BTreeMap::new(),
            data: tempfile::tempdir()?,
        })
    }

    /// Where the clients reach an instance.
    #[must_use]
    pub fn http(&self, instance: usize) -> SocketAddr {
        self.addresses[instance].http
    }

    /// Where the other instances reach an instance.
    #[must_use]
    pub fn address(&self, instance: usize) -> SocketAddr {
        self.addresses[instance].cluster
    }

    /// Sets the program of the instances that start from now on.
    pub fn set_program(&mut self, program: impl Into<PathBuf>) {
        self.program = program.into();
    }

    /// Starts an instance, with the data that it has.
    pub fn start(&mut self, instance: usize) -> io::Result<()> {
        let process = self.command(instance).arg(self.http(instance).to_string()).spawn()?;
        self.processes.insert(instance, process);
        Ok(())
    }

    /// The program with the settings of an instance, and without arguments.
    #[must_use]
    pub fn command(&self, instance: usize) -> Command {
        let seeds = self.addresses[..FOUNDERS].iter().map(|seed| seed.cluster.to_string());
        let mut command = Command::new(&self.program);
        command
            .env("QUORATE_DATA_DIR", self.data.path().join(instance.to_string()))
            .env("QUORATE_ADDRESS", self.addresses[instance].cluster.to_string())
            .env("QUORATE_SEEDS", seeds.collect::<Vec<_>>().join(","))
            .env("QUORATE_MAY_FOUND", "true")
            .env("QUORATE_SECRET", self.secret.expose())
            .env("QUORATE_LEASE", "3s")
            .env("RUST_LOG", std::env::var("RUST_LOG").unwrap_or_else(|_| "off".to_owned()));
        command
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
}

impl Drop for Processes {
    fn drop(&mut self) {
        for process in self.processes.values_mut() {
            // It may have ended by itself.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
