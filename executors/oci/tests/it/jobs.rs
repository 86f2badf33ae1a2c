//! The network and the devices that the container of a job or a workload gets.

use crate::containers::open;
use crate::support::{IMAGE, dir, save_probe};
use quorate_conformance::cdi::assert_job_gets_its_device;
use quorate_conformance::testing::{exit, pod, task_id};
use quorate_executor::procfs::{Process, descendants};
use quorate_executor::{Job, Pull, SharedExecutor, TaskConfig};
use quorate_test_support::{Need, eventually, installed, netns, require};
use rustix::process::Signal;
use std::io::Write;
use std::net::{SocketAddr, TcpListener, TcpStream};
use tempfile::TempDir;

fn executor() -> Option<(TempDir, SharedExecutor)> {
    let (dir, runtime) = dir().zip(installed("crun"))?;
    save_probe(dir.path());
    let executor = open(dir.path(), dir.path(), &runtime);
    require(Need::Peer("pasta"), !executor.capabilities().refuses_own_network)?;
    Some((dir, executor))
}

/// A machine with the address 198.51.100.2.
fn own_machine(has_route: bool) -> Option<()> {
    require(Need::Privilege("CAP_SYS_ADMIN, for network namespaces"), netns::own_network())?;
    for line in [
        "ip link add near type veth peer name far",
        "ip address add 198.51.100.2/24 dev near",
        "ip link set near up",
        "ip link set far up",
    ] {
        netns::run(line);
    }
    if has_route {
        netns::run("ip route add default via 198.51.100.1");
    }
    Some(())
}

async fn calls_out_and_is_called(has_route: bool, hosts: &[&str]) {
    let Some((dir, executor)) = own_machine(has_route).and_then(|()| executor()) else { return };
    let _machine = TcpListener::bind("198.51.100.2:9000").unwrap();
    let _loopback = TcpListener::bind("127.0.0.1:9001").unwrap();
    let targets = ["198.51.100.2:9000", "127.0.0.1:9001", "0.0.0.0:9001"];
    let output = Job::new(IMAGE)
        .args(targets.iter().map(|it| format!("connect={it}")))
        .output(&executor)
        .await
        .unwrap();
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        "connected\nnot connected\nnot connected\n"
    );

    for host in hosts {
        let address: SocketAddr = format!("{host}:8000").parse().unwrap();
        let mut task = TaskConfig::new(task_id(&pod(), "main"), IMAGE, dir.path().join(host));
        std::fs::create_dir(&task.pod_dir).unwrap();
        task.args = ["listen=8000", "out=called", "hang"].map(str::to_owned).into();
        task.own_network = true;
        task.serves = vec![address];
        executor.pull(IMAGE, &Pull::default()).await.unwrap();
        executor.create_task(&task).await.unwrap();
        let main = executor.start(&task.id).await.unwrap().pid.unwrap().cast_signed();
        let has_said =
            |text| std::fs::read_to_string(&task.log_path).is_ok_and(|log| log.contains(text));
        eventually("it listens", async || has_said("port 8000")).await;
        let mut client = TcpStream::connect(address).unwrap();
        client.write_all(b"request").unwrap();
        eventually("it is called", async || has_said("called")).await;

        // The port is free also if nothing is left to stop pasta.
        let reaper = Process::read(Process::read(main).unwrap().parent).unwrap();
        assert_eq!(descendants(reaper.pid, &[]).len(), 2);
        let helpers = [reaper, Process::read(reaper.parent).unwrap()];
        for signal in [Signal::STOP, Signal::KILL] {
            helpers.iter().for_each(|helper| helper.signal(signal));
        }
        exit(&*executor, &task.id).await;
        eventually("its port is free", async || TcpListener::bind(address).is_ok()).await;
        executor.remove_pod(&task.id.pod).await.unwrap();
    }
}

#[tokio::test]
async fn a_container_calls_out_and_its_ports_are_published() {
    calls_out_and_is_called(true, &["127.0.0.1", "198.51.100.2"]).await;
}

#[tokio::test]
async fn a_container_needs_no_default_route() {
    calls_out_and_is_called(false, &["127.0.0.1", "198.51.100.2"]).await;
}

#[tokio::test]
async fn a_job_gets_the_device_of_a_cdi_spec() {
    let Some((_dir, executor)) = executor() else { return };
    assert_job_gets_its_device(&executor, Job::new(IMAGE)).await;
}
