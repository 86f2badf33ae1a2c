//! Processes of the platform on this machine.

mod client;

pub use axum::BoxError;
pub use client::{request, retry};
pub use rustix::process::Signal;

use quorate_runtime::seams::unused_loopback;
use quorate_runtime::{EncryptionKey, Secret};
use rustix::process::{Pid, kill_process};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::{fs, io};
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

/// The instances of one cluster, named by their numbers from 0. Dropping it kills them and removes their data, after
/// which the shims kill the apps that are left.
#[derive(Debug)]
pub struct Platform {
    /// The program of the instances that start from now on.
    pub program: PathBuf,
    /// Their runtimes.
    pub runtimes: Vec<&'static str>,
    /// The first three are the seeds.
    pub addresses: Vec<Addresses>,
    /// The instance that gets the requests.
    pub contact: usize,
    secret: Secret,
    token: String,
    processes: BTreeMap<usize, Child>,
    data: TempDir,
}

impl Platform {
    /// Starts no instance yet.
    pub fn new(program: impl Into<PathBuf>, addresses: Vec<Addresses>) -> io::Result<Self> {
        let data = tempfile::tempdir()?;
        fs::write(data.path().join("keys"), EncryptionKey::generate().expose())?;
        Ok(Self {
            program: program.into(),
            runtimes: vec!["process"],
            addresses,
            contact: 0,
            secret: Secret::generate(),
            token: Secret::generate().expose().to_string(),
            processes: BTreeMap::new(),
            data,
        })
    }

    /// The directory with the data of all instances.
    #[must_use]
    pub fn dir(&self) -> &Path {
        self.data.path()
    }

    /// Starts an instance, with the data that it has.
    pub fn start(&mut self, instance: usize) -> io::Result<()> {
        let Addresses { cluster, http } = self.addresses[instance];
        let seeds = self.addresses[..FOUNDERS].iter().map(|seed| seed.cluster.to_string());
        let dir = self.dir().join(instance.to_string());
        let process = Command::new(&self.program)
            .arg(http.to_string())
            .arg(dir.join("apps"))
            .args(&self.runtimes)
            .env("PAAS_TOKEN", &self.token)
            .env("QUORATE_NAME", instance.to_string())
            .env("QUORATE_DATA_DIR", dir.join("store"))
            .env("QUORATE_ADDRESS", cluster.to_string())
            .env("QUORATE_SEEDS", seeds.collect::<Vec<_>>().join(","))
            .env("QUORATE_MAY_FOUND", "true")
            .env("QUORATE_SECRET", self.secret.expose())
            .env("QUORATE_ENCRYPTION_KEYS_FILE", self.dir().join("keys"))
            .env("QUORATE_LEASE", "3s")
            .env("RUST_LOG", std::env::var("RUST_LOG").unwrap_or_else(|_| "off".to_owned()))
            .spawn()?;
        self.processes.insert(instance, process);
        Ok(())
    }

    /// Waits until an instance answers from a current copy of the workloads.
    pub async fn serving(&self, instance: usize) -> Result<(), BoxError> {
        self.gone_from(instance, "nothing").await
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

    /// Makes one request of the contact.
    pub async fn ask(&self, method: &str, path: &str, body: &str) -> Result<String, BoxError> {
        request(
            method,
            &format!("http://{}{path}", self.addresses[self.contact].http),
            &self.token,
            body,
        )
        .await
    }

    /// Creates or changes an app.
    pub async fn deploy(&self, name: &str, app: &Value) -> Result<(), BoxError> {
        retry(async || self.ask("PUT", &format!("/apps/{name}"), &app.to_string()).await)
            .await
            .map(drop)
    }

    /// Removes an app, and waits until it is gone.
    pub async fn remove(&self, name: &str) -> Result<(), BoxError> {
        retry(async || self.ask("DELETE", &format!("/apps/{name}"), "").await).await?;
        self.gone_from(self.contact, name).await
    }

    /// The status of an app, once it fulfils a condition.
    pub async fn status(
        &self,
        name: &str,
        condition: impl Fn(&Value) -> bool,
    ) -> Result<Value, BoxError> {
        retry(async || {
            let status: Value = self.ask("GET", &format!("/apps/{name}"), "").await?.parse()?;
            if condition(&status) { Ok(status) } else { Err(format!("{name} is {status}").into()) }
        })
        .await
    }

    /// Waits until an app is ready. Returns the instance and the answer of each replica, sorted.
    pub async fn ready(&self, name: &str) -> Result<Vec<(usize, String)>, BoxError> {
        retry(async || {
            ask_replicas(&self.status(name, |status| status["state"] == "Ready").await?).await
        })
        .await
    }

    async fn gone_from(&self, instance: usize, name: &str) -> Result<(), BoxError> {
        let url = format!("http://{}/apps/{name}", self.addresses[instance].http);
        retry(async || match request("GET", &url, &self.token, "").await {
            Err(error) if error.to_string().starts_with("status 404") => Ok(()),
            other => Err(format!("{url}: {other:?}").into()),
        })
        .await
    }
}

/// The instance and the answer of each healthy replica in a status, sorted.
pub async fn ask_replicas(status: &Value) -> Result<Vec<(usize, String)>, BoxError> {
    let allocations = status["allocations"].as_array().ok_or("no allocations")?;
    let mut answers = Vec::new();
    for allocation in allocations.iter().filter(|it| it["program"]["is_healthy"] == true) {
        let address = allocation["program"]["ports"]["http"].as_str().ok_or("no port")?;
        let instance = allocation["instance"].as_str().ok_or("no instance")?.parse()?;
        answers.push((instance, request("GET", &format!("http://{address}/"), "", "").await?));
    }
    answers.sort();
    Ok(answers)
}

impl Drop for Platform {
    fn drop(&mut self) {
        for process in self.processes.values_mut() {
            // It may have ended by itself.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
