//! Nodes that no server can dial, and who may use their tunnels.

use crate::fake::FakeExecutor;
use crate::servers::{joining, server};
use crate::{LIMIT, eventually, shut_down};
use quorate::agent::Ports;
use quorate::client::{Call, Channel, ClientIdentity, ClientOptions};
use quorate::executor::ExecConfig;
use quorate::server::{Kubeconfig, KubeconfigUser};
use quorate::types::{GroupKind, ObjectKey};
use quorate::{Cluster, Worker};
use quorate_seams::{SystemClock, timeout};
use quorate_test_support::netns::{on_machine, run};
use quorate_test_support::on_path;
use std::path::Path;
use tokio::io::AsyncReadExt;

const POD: &str = "apiVersion: v1\nkind: Pod\nmetadata: {name: web, namespace: default}\n\
    spec: {nodeName: edge, runtimeClassName: fake, containers: [{name: main, image: app}]}";
const OPEN: &str = "/quorate/tunnel";
const RELAY: &str = "/quorate/tunnel/relay?node=edge";
const FORWARD: &str = "/quorate/tunnel/forward?node=edge&port=kubelet";

async fn node(dir: &Path, name: &str, cluster: &Cluster, port: u16) -> Worker {
    let node = Worker::builder(name, dir.join(name)).executor(|_| Ok(FakeExecutor::new()));
    let node = node
        .disable(quorate::Component::ServiceProxy)
        .node(|node| node.ports(Ports::default().kubelet(port)));
    // Two URLs of one server.
    let url = cluster.api_url().unwrap();
    let alias = format!("https://localhost:{}", cluster.api_address().unwrap().port());
    node.join([url, &alias], cluster.join_token().unwrap()).await.unwrap()
}

async fn first_server(dir: &Path) -> Cluster {
    let builder = Cluster::builder()
        .data_dir(dir.join("a"))
        .server_name("a")
        .network(|network| network.pod_networks(false));
    builder.advertise("127.0.0.1:6443").start().await.unwrap()
}

/// Runs a test on a machine that drops all packets for the ports in the set `closed`, at first 10250.
fn behind_firewall(test: impl AsyncFnOnce(&Path) + Send + 'static) {
    let Some(()) = on_path(&["nft"]) else { return };
    on_machine(|| {
        run("nft add table ip wall");
        run("nft add set ip wall closed { type inet_service ; elements = { 10250 } ; }");
        run("nft add chain ip wall in { type filter hook input priority 0 ; }");
        run("nft add rule ip wall in tcp dport @closed drop");
        let dir = tempfile::tempdir().unwrap();
        tokio::runtime::Runtime::new().unwrap().block_on(test(dir.path()));
    });
}

async fn reaches_the_pod(cluster: &Cluster) {
    let exec = ExecConfig { command: vec!["/bin/hang".to_owned()], ..ExecConfig::default() };
    let pod = ObjectKey::namespaced("default", "web");
    let phase = || {
        cluster.handle().snapshot().get::<quorate::kinds::Pod>(&pod)?.status.as_ref()?.phase.clone()
    };
    eventually("the pod runs", async || phase().as_deref() == Some("Running")).await;
    eventually("exec", async || cluster.exec(&pod, "main", &exec).await.is_ok()).await;
}

#[test]
fn a_node_is_reached_also_by_a_server_that_it_cannot_dial() {
    behind_firewall(async |dir| {
        let a = first_server(dir).await;
        let b = joining(server(dir, "b"), &a).start().await.unwrap();
        run(&format!("nft add element ip wall closed {{ {} }}", b.api_address().unwrap().port()));
        let edge = node(dir, "edge", &a, 10_250).await;
        eventually("a node offers the class", async || a.load("pod.yaml", POD).await.is_ok()).await;
        reaches_the_pod(&a).await;
        reaches_the_pod(&b).await;
        edge.shutdown().await.unwrap();
        shut_down([b, a]).await;
    });
}

#[test]
fn a_tunnel_gives_no_access_and_ends_with_its_node() {
    behind_firewall(async |dir| {
        let a = first_server(dir).await;
        let (edge, other) = tokio::join!(node(dir, "edge", &a, 10_250), node(dir, "other", &a, 0));
        other.shutdown().await.unwrap();
        let (url, token, clock) =
            (a.api_url().unwrap(), a.join_token().unwrap(), SystemClock::shared());
        let anonymous = ClientOptions::new([url]).unwrap().trust(token.trust());
        let certified = |certificate: &str, key: &str| {
            let identity = ClientIdentity::new();
            identity.replace(certificate, key).unwrap();
            anonymous.clone().identity(identity)
        };
        let ask = async |options: &ClientOptions, path: &str| {
            let channel = Channel::new(options.clone(), clock.clone()).unwrap().for_upgrades(url);
            let answer = channel.unwrap().try_upgrade(&Call::get(path), "quorate-tunnel").await;
            answer.unwrap().map_err(|(status, _)| status.as_u16())
        };
        let kubeconfig = Kubeconfig::read(a.kubeconfig().unwrap()).unwrap();
        let KubeconfigUser::Certificate(admin) = kubeconfig.credentials() else { panic!() };
        let pem = std::fs::read_to_string(dir.join("other/node.pem")).unwrap();
        let (other, all) = (certified(&pem, &pem), [OPEN, RELAY, FORWARD]);
        for (who, options, paths) in [
            ("anybody", anonymous.clone(), &all[..]),
            ("a join token", anonymous.clone().token(token.secret()).unwrap(), &all[..]),
            ("an administrator", certified(&admin.certificate, &admin.key), &all[..]),
            ("a node without a pod network", other.clone(), &all[1..]),
        ] {
            for path in paths {
                assert_eq!(ask(&options, path).await.err(), Some(403), "{who} at {path}");
            }
        }

        // A node's tunnel is its own, whatever it says.
        eventually("a node offers the class", async || a.load("pod.yaml", POD).await.is_ok()).await;
        let mut tunnel = ask(&other, &format!("{OPEN}?node=edge")).await.unwrap();
        let again = format!("{OPEN}?connected=1,{}", tunnel.read_u64().await.unwrap());
        assert_eq!(ask(&other, &again).await.err(), Some(409));
        reaches_the_pod(&a).await;

        let mut tunnel = ask(&other, OPEN).await.unwrap();
        let (kind, key) = (GroupKind::new("", "Node"), ObjectKey::cluster("other"));
        a.objects().delete(&kind, &key, Default::default()).await.unwrap();
        // A silent tunnel would last longer.
        assert!(
            timeout(&*clock, LIMIT * 3 / 4, tunnel.read_to_end(&mut Vec::new())).await.is_some()
        );
        assert_eq!(ask(&other, OPEN).await.err(), Some(401));
        edge.shutdown().await.unwrap();
        a.shutdown().await.unwrap();
    });
}
