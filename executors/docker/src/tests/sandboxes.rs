//! The container that holds a pod's network.

use super::fake::Injection;
use super::support::Node;
use crate::engine::{EngineError, Phase};
use crate::{container_config, names};
use quorate_executor::{Executor, NamespaceMode};

#[tokio::test]
async fn a_sandbox_survives_failures_until_its_pod_is_removed() {
    let mut node = Node::new().await;
    let (engine, pod) = (node.engine.clone(), node.spec.id.pod.clone());
    let name = names::sandbox(&pod);
    let phase = || engine.world().containers.get(&name).map(|found| found.phase);
    // Removing a pod without a sandbox needs no call to the engine.
    let asked = engine.count("inspect");
    node.executor.remove_pod(&pod).await.unwrap();
    assert_eq!(engine.count("inspect"), asked);

    // The image is created on first use.
    node.executor.open_sandbox(&pod, None).await.unwrap();
    node.executor.remove_pod(&pod).await.unwrap();
    engine.inject("create", Injection::LostAfter);
    let lost = node.executor.open_sandbox(&pod, Some("web-0")).await.unwrap_err();
    assert!(lost.is_transient(), "{lost}");
    node.executor.open_sandbox(&pod, Some("web-0")).await.unwrap();
    engine.exit(&name, 137);
    node.restart().await;
    node.executor.open_sandbox(&pod, Some("web-0")).await.unwrap();
    assert_eq!(phase(), Some(Phase::Running));
    assert!(node.executor.adopt().await.unwrap().is_empty(), "it is no task");

    engine.fail("remove", EngineError::Failed, "busy");
    node.executor.remove_pod(&pod).await.unwrap_err();
    node.executor.remove_pod(&pod).await.unwrap();
    assert_eq!(phase(), None);
}

#[tokio::test]
async fn tasks_share_the_sandboxs_network_and_host_name() {
    let mut node = Node::new().await;
    (node.spec.sandbox, node.spec.host_name) = (true, Some("web-0".to_owned()));
    let options = crate::DockerOptions::new("node-1", "/tmp");
    let joined = container_config::of(&node.spec, &options).unwrap();
    assert_eq!(joined.network, format!("container:{}", names::sandbox(&node.spec.id.pod)));
    assert_eq!(joined.host_name.as_deref(), Some("web-0"));
}

#[tokio::test]
async fn a_sandbox_holds_the_namespaces_that_the_tasks_of_a_pod_share() {
    let node = Node::new().await;
    let sandbox = names::sandbox(&node.spec.id.pod);
    let modes = async |attempt, pid, ipc| {
        let mut spec = node.spec.clone();
        (spec.id.attempt, spec.pid_namespace, spec.ipc_namespace) = (attempt, pid, ipc);
        node.executor.create_task(&spec).await.unwrap();
        let made = node.engine.world().configs[&names::container(&spec.id)].clone();
        (made.processes, made.ipc)
    };
    let (host, pod) = (Some("host".to_owned()), Some(format!("container:{sandbox}")));
    assert_eq!(modes(0, NamespaceMode::Task, NamespaceMode::Task).await, (None, None));
    assert_eq!(modes(1, NamespaceMode::Node, NamespaceMode::Node).await, (host.clone(), host));
    assert!(!node.engine.world().containers.contains_key(&sandbox), "none was needed");
    assert_eq!(modes(2, NamespaceMode::Pod, NamespaceMode::Pod).await, (pod.clone(), pod));
    // Earlier releases have created sandboxes whose IPC namespace nobody can join.
    node.engine.world().containers.get_mut(&sandbox).unwrap().shares_ipc = false;
    assert_eq!(modes(3, NamespaceMode::Task, NamespaceMode::Pod).await, (None, None));
}
