//! Instances whose addresses are names, each test in a network of its own.

use futures::future::try_join_all;
use quorate_runtime::{Instance, InstanceBuilder, Secret};
use quorate_test_support::{Need, netns, on_path, require, soon};
use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use tempfile::TempDir;
use tokio::runtime::Runtime;

struct Machine {
    dir: TempDir,
    secret: Secret,
}

impl Machine {
    /// Threads that are started later see this text in the place of a file.
    fn with_file(path: &str, text: &str) -> Option<Self> {
        let dir = TempDir::new().unwrap();
        let file = dir.path().join("file");
        std::fs::write(&file, text).unwrap();
        on_path(&["ip"])?;
        let is_apart = netns::own_network() && netns::replace_file(path, &file);
        require(Need::Privilege("CAP_SYS_ADMIN, for namespaces"), is_apart)?;
        Some(Self { dir, secret: Secret::generate() })
    }

    fn builder(&self, own: &str, seeds: &[&str]) -> InstanceBuilder {
        let builder = Instance::builder(self.dir.path().join(own)).secret(self.secret.clone());
        builder.address(own).seeds(seeds.iter().copied()).may_found(true)
    }

    async fn start(&self, seeds: &[&str]) -> Vec<Instance> {
        soon(try_join_all(seeds.iter().map(|own| self.builder(own, seeds).start()))).await.unwrap()
    }
}

/// Gives every name the address 127.0.0.1. It is silent while it is among the first `down` servers.
fn name_server(position: u8, down: Arc<AtomicUsize>) {
    let socket = UdpSocket::bind(format!("127.0.0.{}:53", position + 2)).unwrap();
    std::thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((_, client)) = socket.recv_from(&mut query) {
            let end = 12 + query[12..].iter().position(|byte| *byte == 0).unwrap() + 5;
            let is_for_ipv4 = query[end - 3] == 1;
            let header = [0x81, 0x80, 0, 1, 0, is_for_ipv4.into(), 0, 0, 0, 0];
            let mut answer = [&query[..2], &header, &query[12..end]].concat();
            if is_for_ipv4 {
                answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4, 127, 0, 0, 1]);
            }
            if usize::from(position) >= down.load(SeqCst) {
                socket.send_to(&answer, client).unwrap();
            }
        }
    });
}

#[test]
fn a_cluster_forms_while_one_name_server_is_down_and_restarts_without_both() {
    let servers = "nameserver 127.0.0.2\nnameserver 127.0.0.3\n";
    let Some(machine) = Machine::with_file("/etc/resolv.conf", servers) else { return };
    let down = Arc::new(AtomicUsize::new(1));
    name_server(0, Arc::clone(&down));
    name_server(1, Arc::clone(&down));
    Runtime::new().unwrap().block_on(async {
        let seeds = ["a.slow.test:7401", "b.slow.test:7402", "c.slow.test:7403"];
        let all = machine.start(&seeds).await;
        down.store(2, SeqCst);
        all[0].shutdown().await.unwrap();
        soon(machine.builder(seeds[0], &seeds).start()).await.unwrap();
    });
}

#[test]
fn names_of_either_family_form_one_cluster() {
    let hosts = "10.9.0.1 four.test\nfd00::1 six.test\n";
    let Some(machine) = Machine::with_file("/etc/hosts", hosts) else { return };
    netns::run("ip address add fd00::1/64 dev lo nodad");
    netns::run("ip address add 10.9.0.1/24 dev lo");
    Runtime::new().unwrap().block_on(async {
        let all = machine.start(&["four.test:7400", "six.test:7401"]).await;
        assert_eq!(all[0].cluster_id(), all[1].cluster_id());
    });
}
