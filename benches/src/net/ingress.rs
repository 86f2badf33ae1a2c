//! The Ingress proxy compared with nginx, if installed: the same clients and pods, alternately.

use super::machine::{Machine, Pod, ProxiedServices};
use super::{Rounds, busy, print, ratios, until};
use crate::Outcome;
use crate::http::Connection;
use quorate::resources::Object;
use quorate::seams::Seams;
use quorate_ingress::{IngressOptions, IngressProxy};
use quorate_network::ProxyMode;
use serde_json::json;
use std::env;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::process::Stdio;
use tokio::process::{Child, Command};

/// This machine's address in the pod network.
const NODE_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 1, 1);

pub(super) async fn run(extent: Rounds) -> Outcome<()> {
    let mut machine = Machine::new([10, 77, 1, 0].into())?;
    let client = machine.pod("client").await?;
    let pods = [machine.pod("a").await?, machine.pod("b").await?];
    let service = SocketAddrV4::new([10, 77, 130, 1].into(), 80);
    let served = ProxiedServices::start(ProxyMode::Nftables, &[service], &pods.each_ref()).await?;
    for object in [
        json!({ "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
            "metadata": { "name": "quorate" }, "spec": { "controller": quorate_ingress::CONTROLLER } }),
        json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": { "name": "web", "namespace": "shop" },
            "spec": { "ingressClassName": "quorate", "defaultBackend":
                { "service": { "name": "web-0", "port": { "number": 80 } } } } }),
    ] {
        served.feeder.put(Object::from_value(object)?);
    }
    let options = IngressOptions::default().ports(8000, 443).address(NODE_ADDRESS.into());
    let _ours = IngressProxy::start_for_node(&served.cache, Seams::system(), options, |_| {});
    let dir = tempfile::tempdir()?;
    let (ours, theirs) =
        (SocketAddrV4::new(NODE_ADDRESS, 8000), SocketAddrV4::new(NODE_ADDRESS, 8001));
    until("the Ingress has its page", async || has_page(ours).await).await?;
    let mut nginx = nginx(dir.path(), &pods).await;
    if nginx.is_ok() {
        let begun = until("nginx has the page", async || has_page(theirs).await);
        nginx = begun.await.and(nginx);
    }
    let sides = [ours, theirs];
    let sides = if nginx.is_ok() { &sides[..] } else { &sides[..1] };

    let [mut rates, mut times, mut costs] = [(); 3].map(|()| vec![Vec::new(); sides.len()]);
    for _ in 0..extent.often() {
        for (at, side) in sides.iter().enumerate() {
            let before = busy()?;
            let seen = client.run(&format!("get {side} {}", extent.millis())).await?;
            costs[at].push((busy()? - before) * 1e6 / (seen[0] * extent.turn.as_secs_f64()));
            rates[at].push(seen[0]);
            times[at].push(seen[1]);
        }
    }
    for (at, name) in ["Ingress", "nginx"].iter().enumerate().take(sides.len()) {
        print(format!("{name}: requests"), "/s", &rates[at]);
        print(format!("{name}: median"), "us", &times[at]);
        print(format!("{name}: CPU of a request, with client and pod"), "us", &costs[at]);
    }
    if let [ours, theirs] = &rates[..] {
        print("Ingress: requests, relative to nginx", "%", ratios(ours, theirs));
    }
    nginx.map(drop).map_err(|error| format!("nginx does not run beside it: {error}").into())
}

/// Whether a server already returns the pods' page.
async fn has_page(server: SocketAddrV4) -> bool {
    let page = async { Connection::open(server.into(), 4096).await?.ask("GET", "/page", "").await };
    page.await.is_ok()
}

/// The headers that nginx adds, the same as the Ingress proxy.
const FORWARDED_HEADERS: [&str; 6] = [
    "Host $http_host",
    "X-Forwarded-For $remote_addr",
    "X-Forwarded-Host $http_host",
    "X-Forwarded-Port $server_port",
    "X-Forwarded-Proto $scheme",
    "X-Real-IP $remote_addr",
];

/// nginx as a reverse proxy for the pods, configured as its manual recommends.
async fn nginx(dir: &std::path::Path, pods: &[Pod; 2]) -> Outcome<Child> {
    let servers = pods.each_ref().map(|pod| format!("server {};", pod.address)).concat();
    let told = FORWARDED_HEADERS.map(|header| format!("proxy_set_header {header};")).concat();
    let dir = dir.display();
    let config = format!(
        "daemon off; user root; worker_processes auto; pid {dir}/pid; error_log stderr error; events {{ worker_connections 1024; }}
        http {{ access_log off; client_body_temp_path {dir}/1; proxy_temp_path {dir}/2; fastcgi_temp_path {dir}/3;
        uwsgi_temp_path {dir}/4; scgi_temp_path {dir}/5; keepalive_requests 1000000;
        upstream pods {{ {servers} keepalive 64; keepalive_requests 1000000; }}
        server {{ listen {NODE_ADDRESS}:8001; location / {{ proxy_pass http://pods; proxy_http_version 1.1;
        proxy_set_header Connection \"\"; {told} }} }} }}"
    );
    let path = format!("{dir}/nginx.conf");
    std::fs::write(&path, config)?;
    // Debian installs nginx where only root's `PATH` leads.
    let places = format!("{}:/usr/sbin", env::var("PATH").unwrap_or_default());
    let version = Command::new("nginx").arg("-v").env("PATH", &places).output().await;
    version.map_err(|error| format!("nginx: {error}"))?;
    // nginx's workers survive when it is killed. In a separate PID namespace, they end with it.
    let mut nginx = Command::new("unshare");
    nginx.args(["--pid", "--fork", "--kill-child", "nginx", "-c", &path]).env("PATH", places);
    Ok(nginx.stdin(Stdio::null()).kill_on_drop(true).spawn()?)
}
