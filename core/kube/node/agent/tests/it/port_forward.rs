//! Connections to the ports of pods in the shared network.

use crate::world::{World, key, run_once, task, with_main};
use quorate_agent::{Agent, Error};
use quorate_executor::{Observed, Started};
use serde_json::json;
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};
use tokio::net::{TcpListener, TcpSocket};

async fn refusal(agent: &Agent, pod: &str, port: u16) -> Option<String> {
    agent.connect(&key(pod), port).await.err().as_ref().map(Error::to_string)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_has_ended_does_not_lead_to_whoever_has_its_address() {
    let (world, agent) = World::with_agent().await;
    let uid = world.pod("job", run_once()).await;
    let address: IpAddr = world.running("job").await.pod_ip.unwrap().parse().unwrap();
    let listener = TcpListener::bind((address, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    assert_eq!(refusal(&agent, "job", port).await, None);
    world.executor.exit(&task(&uid, 0), Some(0), None);
    world.in_phase("job", "Succeeded").await;
    assert!(refusal(&agent, "job", port).await.unwrap().contains("the pod does not run"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_was_not_admitted_does_not_lead_to_its_node() {
    let world = World::new().await;
    let agent = world.small_agent("1").await;
    world.pod("large", with_main(json!({"resources": {"requests": {"cpu": "2"}}}))).await;
    let status = world.in_phase("large", "Failed").await;
    let node = world.options().pod_addresses.host();
    let listener = TcpListener::bind((node, 0)).await.unwrap();
    let refusal = refusal(&agent, "large", listener.local_addr().unwrap().port()).await;
    assert!(refusal.is_some_and(|it| it.contains("does not run")), "{status:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_socket_on_all_addresses_is_reached_only_through_the_pod_that_has_it() {
    let lists_children = std::fs::exists("/proc/thread-self/children").unwrap();
    let (world, agent) = World::with_agent().await;
    // Only this machine can connect to it.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind_device(Some(b"lo")).unwrap();
    socket.bind(([0, 0, 0, 0], 0).into()).unwrap();
    let listener = socket.listen(8).unwrap().into_std().unwrap();
    let port = listener.local_addr().unwrap().port();
    let mut processes = Vec::new();
    for (name, output) in [("owner", OwnedFd::from(listener).into()), ("other", Stdio::null())] {
        let uid = world.run_simple_pod(name).await;
        processes.push(Command::new("cat").stdin(Stdio::piped()).stdout(output).spawn().unwrap());
        let pid = processes.last().map(std::process::Child::id);
        let started = Started { pid, ..Started::new(0, name) };
        world.executor.state().tasks.insert(task(&uid, 0), Observed::Running(started));
    }
    assert_eq!(refusal(&agent, "owner", port).await, None);
    let refused = refusal(&agent, "other", port).await;
    assert_eq!(refused.is_some_and(|it| it.contains("not one of the pod")), lists_children);
    for mut process in processes {
        process.wait().unwrap();
    }
}
