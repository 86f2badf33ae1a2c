//! The simulated machine and its pods. Each pod has a network namespace with a process of this
//! program.

use super::pod::PORT;
use super::{ROLE, WAIT_TIMEOUT, limited, reached, until};
use crate::Outcome;
use quorate::resources::Object;
use quorate::seams::Seams;
use quorate_kinds::registry;
use quorate_network::{Proxy, ProxyMode};
use quorate_pod_network::{Error, PodNetwork, ServiceRules, Subnet};
use quorate_reconcile::{Cache, Feeder};
use serde_json::{Value, json};
use std::env;
use std::fs::File;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Instant;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

/// Runs this program again in an empty network namespace, and returns its result.
pub(super) fn start_again() -> Outcome<()> {
    let mut inside = std::process::Command::new("unshare");
    if !PodNetwork::is_permitted() {
        // Without root privileges, use a user namespace to get them.
        inside.args(["--user", "--map-root-user"]);
    }
    inside.arg("--net").arg(env::current_exe()?).args(env::args_os().skip(1));
    let ended = inside.env(ROLE, "machine").status();
    let ended = ended.map_err(|error| format!("unshare, of util-linux, is needed: {error}"))?;
    if ended.success() { Ok(()) } else { Err("the benches have not ended well".into()) }
}

/// Enables the loopback interface.
pub(super) async fn begin() -> Outcome<()> {
    let ended = Command::new("ip").args(["link", "set", "lo", "up"]).status().await;
    let ended = ended.map_err(|error| format!("ip, of iproute2, is needed: {error}"))?;
    if ended.success() {
        Ok(())
    } else {
        Err("the loopback interface cannot be switched on".into())
    }
}

/// A node's part of the machine.
pub(super) struct Machine {
    pub(super) network: PodNetwork,
    node: Subnet,
    pods: u8,
}

impl Machine {
    /// Creates a node whose pod addresses start here.
    pub(super) fn new(node: Ipv4Addr) -> Outcome<Self> {
        let node = Subnet::new(node, 24);
        Ok(Self { network: PodNetwork::open(node)?, node, pods: 0 })
    }

    /// Starts a new pod, which serves at its address.
    pub(super) async fn pod(&mut self, name: &str) -> Outcome<Pod> {
        self.pods += 1;
        let address = Ipv4Addr::from_bits(self.node.first().to_bits() + 1 + u32::from(self.pods));
        let mut process = Command::new("unshare");
        process.arg("--net").arg(env::current_exe()?).arg("net").env(ROLE, format!("pod {name}"));
        // The pod prints a line once it is listening.
        let (_, process) = HeldProcess::start(process, name).await?;
        let number = process.process.id().ok_or("a pod has ended")?;
        let namespace = format!("/proc/{number}/ns/net");
        let begin = Instant::now();
        self.network.connect(File::open(&namespace)?, address)?;
        let connected = begin.elapsed().as_secs_f64() * 1e3;
        let address = SocketAddrV4::new(address, PORT);
        let pod = Pod { address, connected, namespace, _process: process };
        reached(pod.address).await?;
        Ok(pod)
    }
}

/// A pod, until it is dropped.
pub(super) struct Pod {
    pub(super) address: SocketAddrV4,
    /// How long it took to connect the pod to the network, in milliseconds.
    pub(super) connected: f64,
    namespace: String,
    _process: HeldProcess,
}

impl Pod {
    /// A client in the pod's network namespace.
    fn client(&self, role: &str) -> Outcome<Command> {
        let mut client = Command::new("nsenter");
        client.arg(format!("--net={}", self.namespace)).arg(env::current_exe()?).arg("net");
        client.env(ROLE, role).stdout(Stdio::piped()).kill_on_drop(true);
        Ok(client)
    }

    /// Runs a client and returns its measurements.
    pub(super) async fn run(&self, role: &str) -> Outcome<Vec<f64>> {
        let mut client = self.client(role)?;
        let ended = limited(WAIT_TIMEOUT, async { Ok(client.output().await?) }).await;
        let ended = ended.map_err(|error| format!("client {role:?}: {error}"))?;
        let numbers = String::from_utf8_lossy(&ended.stdout).into_owned();
        let numbers = numbers.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
        if ended.status.success() {
            Ok(numbers)
        } else {
            let said = String::from_utf8_lossy(&ended.stderr).into_owned();
            Err(format!("client {role:?} failed: {said}").into())
        }
    }

    /// Starts a client that holds connections. Returns the first line that it prints.
    pub(super) async fn hold(&self, role: &str) -> Outcome<(String, HeldProcess)> {
        HeldProcess::start(self.client(role)?, role).await
    }
}

/// A process of this program that waits until this value is dropped.
pub(super) struct HeldProcess {
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    process: Child,
}

impl HeldProcess {
    /// Starts the process. Returns the first line that it prints.
    pub(super) async fn start(mut program: Command, role: &str) -> Outcome<(String, Self)> {
        program.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = program.spawn()?;
        let pipes = process.stdin.take().zip(process.stdout.take());
        let (input, output) = pipes.ok_or("a process has no input and output")?;
        let output = BufReader::new(output).lines();
        let mut held = Self { input, output, process };
        let said = held.said().await.map_err(|error| format!("{role:?}: {error}"))?;
        Ok((said, held))
    }

    /// Sends an empty line, and returns the line that the process prints.
    pub(super) async fn ask(&mut self) -> Outcome<String> {
        self.input.write_all(b"\n").await?;
        self.said().await
    }

    async fn said(&mut self) -> Outcome<String> {
        let said = limited(WAIT_TIMEOUT, async { Ok(self.output.next_line().await?) }).await?;
        Ok(said.ok_or("the process has ended")?)
    }
}

/// Removes the nftables rules for Services, which outlive the process that created them.
pub(super) async fn clear() -> Outcome<()> {
    let range = Subnet::new([10, 77, 0, 0].into(), 16);
    let is_held = || match ServiceRules::remove_abandoned(range) {
        Err(Error::Kernel { source, .. }) => source.kind() == ErrorKind::PermissionDenied,
        _ => false,
    };
    until("the rules for Services are nobody's any more", async || !is_held()).await
}

/// Services with pods, and the proxy that serves them.
pub(super) struct ProxiedServices {
    pub(super) proxy: Proxy,
    pub(super) cache: Arc<Cache>,
    pub(super) feeder: Feeder,
    /// Milliseconds until all Services were served.
    pub(super) after: f64,
}

/// The objects of a Service `web-N` with these pods.
pub(super) fn service(number: usize, address: SocketAddrV4, pods: &[Ipv4Addr]) -> [Value; 2] {
    let name = format!("web-{number}");
    let endpoint =
        |pod: &Ipv4Addr| json!({ "addresses": [pod.to_string()], "conditions": { "ready": true } });
    let endpoints: Value = pods.iter().map(endpoint).collect();
    let service = json!({ "apiVersion": "v1", "kind": "Service",
        "metadata": { "name": name, "namespace": "shop" },
        "spec": { "clusterIP": address.ip().to_string(), "ports": [{ "port": address.port() }] } });
    let slice = json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": { "name": name, "namespace": "shop", "labels": { "kubernetes.io/service-name": name } },
        "addressType": "IPv4", "endpoints": endpoints,
        "ports": [{ "name": "", "port": PORT, "protocol": "TCP" }] });
    [service, slice]
}

impl ProxiedServices {
    /// Serves Services at these addresses, and waits until all are reachable.
    pub(super) async fn start(
        mode: ProxyMode,
        addresses: &[SocketAddrV4],
        pods: &[&Pod],
    ) -> Outcome<Self> {
        let pods: Vec<Ipv4Addr> = pods.iter().map(|pod| *pod.address.ip()).collect();
        Self::to(mode, addresses, &pods).await
    }

    /// The same with pods of another process.
    pub(super) async fn to(
        mode: ProxyMode,
        addresses: &[SocketAddrV4],
        pods: &[Ipv4Addr],
    ) -> Outcome<Self> {
        let (cache, feeder) = Cache::builder().synced(Arc::new(registry()), []);
        for (number, address) in addresses.iter().enumerate() {
            for object in service(number, *address, pods) {
                feeder.put(Object::from_value(object)?);
            }
        }
        let (policies, seams, begin) = (Arc::clone(&cache), Seams::system(), Instant::now());
        let proxy = Proxy::start_with_policies(
            mode,
            Arc::clone(&cache),
            policies,
            seams,
            Default::default(),
        );
        let mut served = Self { proxy, cache, feeder, after: 0.0 };
        if mode == ProxyMode::Nftables {
            let has_all = async || served.proxy.in_kernel() == addresses.len();
            until("the kernel takes over Services", has_all).await?;
        } else {
            for address in addresses {
                reached(*address).await?;
            }
        }
        served.after = begin.elapsed().as_secs_f64() * 1e3;
        Ok(served)
    }

    /// Stops serving, and waits until nothing answers at these addresses.
    pub(super) async fn end(self, addresses: &[SocketAddrV4]) -> Outcome<()> {
        drop(self);
        clear().await?;
        for address in addresses {
            let is_gone = async || TcpStream::connect(*address).await.is_err();
            until(&format!("nobody answers at {address}"), is_gone).await?;
        }
        Ok(())
    }
}
