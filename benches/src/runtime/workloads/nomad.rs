//! Three agents of Nomad on loopback, each a server and a client with the driver `raw_exec`.

use super::tree::Tree;
use super::{ARGUMENT, MACHINES, PROGRAM};
use crate::Outcome;
use quorate_seams::unused_loopback;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::sleep;

const WAIT_LIMIT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Its processes end with the [`Tree`].
pub(super) struct Nomad {
    apis: Vec<SocketAddr>,
    dir: PathBuf,
}

impl Nomad {
    /// Returns once all clients are ready.
    pub(super) async fn start(program: &Path, dir: &Path) -> Outcome<Self> {
        let dir = dir.canonicalize()?.join("nomad");
        fs::create_dir(&dir)?;
        let addresses = unused_loopback(3 * MACHINES)?;
        let agents: Vec<_> = addresses.chunks(3).collect();
        for slot in 0..MACHINES {
            let file = dir.join(format!("{slot}.hcl"));
            fs::write(&file, configuration(&agents, slot, &dir))?;
            let log = File::create(dir.join(format!("{slot}.log")))?;
            let mut agent = Command::new(program);
            agent
                .args(["agent", "-config"])
                .arg(file)
                .env_clear()
                .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
            agent.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?;
        }
        let nomad = Self { apis: agents.iter().map(|ports| ports[0]).collect(), dir };
        let is_ready = |node: &&Value| {
            node["Status"] == "ready" && node["Drivers"]["raw_exec"]["Healthy"] == true
        };
        let began = Instant::now();
        loop {
            let nodes =
                request(nomad.apis[0], "GET", "/v1/nodes", &Value::Null).await.unwrap_or_default();
            if nodes.as_array().into_iter().flatten().filter(is_ready).count() == MACHINES {
                return Ok(nomad);
            }
            if began.elapsed() > WAIT_LIMIT {
                return Err(format!(
                    "Nomad is not ready: {}",
                    fs::read_to_string(nomad.dir.join("0.log"))?
                )
                .into());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Submits a service with so many processes. It has no deployment, whose health checks would add to its cost.
    pub(super) async fn run(&self, count: u32) -> Outcome<()> {
        let task = json!({
            "Name": "sleep",
            "Driver": "raw_exec",
            "Config": {"command": PROGRAM, "args": [ARGUMENT]},
            "Resources": {"CPU": 1, "MemoryMB": 64},
            "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1},
        });
        let group = json!({
            "Name": "sleepers",
            "Count": count,
            "Update": {"MaxParallel": 0},
            "EphemeralDisk": {"SizeMB": 10},
            "Tasks": [task],
        });
        let job = json!({"Job": {"ID": "sleepers", "Type": "service", "TaskGroups": [group]}});
        request(self.apis[0], "POST", "/v1/jobs", &job).await.map(drop)
    }

    /// Stops the job, and has the clients unmount the directories of its tasks.
    pub(super) async fn clear(self, tree: &Tree) -> Outcome<()> {
        request(self.apis[0], "DELETE", "/v1/job/sleepers?purge=true", &Value::Null).await?;
        tree.wait_for_programs(0).await?;
        let began = Instant::now();
        while fs::read_to_string("/proc/self/mounts")?.contains(&*self.dir.to_string_lossy()) {
            if began.elapsed() > WAIT_LIMIT {
                return Err(format!("Nomad has left mounts below {}", self.dir.display()).into());
            }
            for api in &self.apis {
                request(*api, "GET", "/v1/client/gc", &Value::Null).await?;
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// Each agent has an address for HTTP, RPC and gossip. It looks for no cloud, no Consul, no other driver and no update.
fn configuration(agents: &[&[SocketAddr]], slot: usize, dir: &Path) -> String {
    let http = agents[slot][0];
    let rpc = agents[slot][1];
    let serf = agents[slot][2];
    let all =
        |port: usize| json!(Vec::from_iter(agents.iter().map(|ports| ports[port].to_string())));
    format!(
        r#"
name = "agent-{slot}"
data_dir = "{dir}/{slot}"
bind_addr = "{ip}"
log_level = "WARN"
disable_update_check = true
ports {{
  http = {http_port}
  rpc = {rpc_port}
  serf = {serf_port}
}}
advertise {{
  http = "{http}"
  rpc = "{rpc}"
  serf = "{serf}"
}}
server {{
  enabled = true
  bootstrap_expect = {MACHINES}
  server_join {{
    retry_join = {peers}
    retry_interval = "1s"
  }}
}}
client {{
  enabled = true
  servers = {servers}
  network_interface = "lo"
  cpu_total_compute = 100000
  memory_total_mb = 1000000
  gc_max_allocs = 10000
  options = {{
    "driver.allowlist" = "raw_exec"
    "fingerprint.allowlist" = "arch,cgroup,cpu,host,memory,network,nomad,signal,storage"
  }}
}}
consul {{
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}}
plugin "raw_exec" {{
  config {{
    enabled = true
  }}
}}
"#,
        dir = dir.display(),
        ip = http.ip(),
        http_port = http.port(),
        rpc_port = rpc.port(),
        serf_port = serf.port(),
        peers = all(2),
        servers = all(1),
    )
}

/// One exchange of HTTP/1.0, in which the body ends with the connection.
async fn request(api: SocketAddr, method: &str, path: &str, body: &Value) -> Outcome<Value> {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let mut stream = TcpStream::connect(api).await?;
    stream
        .write_all(
            format!("{method} {path} HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}", body.len())
                .as_bytes(),
        )
        .await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.split(' ').nth(1) == Some("200") => {
            Ok(body.parse().unwrap_or_default())
        }
        _ => Err(format!("Nomad answers {method} {path} with {response}").into()),
    }
}
