//! What a container can access on its node, as docs/operations/security.md describes: tests a file, a process
//! and a socket of this test.

use crate::bench::Bench;
use quorate_conformance::read_log;
use quorate_conformance::testing::{pod, run_out};
use quorate_executor::TaskMount;
use std::net::{Ipv4Addr, TcpListener};

#[tokio::test(flavor = "multi_thread")]
async fn a_container_reaches_its_image_its_volumes_and_the_machines_network() {
    let dir = tempfile::tempdir().unwrap();
    let Some(bench) = Bench::open(dir.path()).await else { return };
    let (volume, secret) = (dir.path().join("volume"), dir.path().join("secret"));
    std::fs::create_dir(&volume).unwrap();
    std::fs::write(volume.join("given"), "from the machine").unwrap();
    std::fs::write(&secret, "secret").unwrap();
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let write = format!("refused={}", secret.display());
    let connect = format!("connect={}", listener.local_addr().unwrap());
    // The container does not see this process, so reading it fails.
    let spy = format!("read=/proc/{}/comm", std::process::id());
    let steps = ["user", "read=/volume/given", &write, &connect, &spy];
    let mut spec = bench.task(&pod(), "main", &steps);
    spec.mounts = vec![TaskMount::new(volume, "/volume").with_read_only(true)];
    let record = run_out(&*bench.executor, &spec).await;
    let lines = read_log(&spec.log_path).unwrap();
    bench.clean().await;
    let said = lines.iter().filter(|line| line.stream == "stdout").map(|line| line.text.as_str());
    let said: Vec<&str> = said.collect();
    assert_eq!(said, ["user 0", "read from the machine", "refused", "connected"]);
    assert_eq!(record.code, Some(97), "it sees a process of the machine");
    assert_eq!(std::fs::read_to_string(secret).unwrap(), "secret");
}
