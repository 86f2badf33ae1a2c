//! Devices of a plugin reach the containers that request them, and only those.

use super::world::{World, task, with_main};
use quorate_agent::StopMode;
use quorate_agent::devices::{Allocation, Device, DevicePlugin, Result};
use serde_json::json;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Offers two ordinary device files, by their names in a CDI spec.
#[derive(Debug)]
struct Plugin;

#[quorate_macros::async_impl]
impl DevicePlugin for Plugin {
    fn resource_name(&self) -> &'static str {
        "example.com/file"
    }

    async fn list(&self) -> Result<Vec<Device>> {
        Ok(vec![Device::new("broken", false), Device::new("full", true), Device::new("zero", true)])
    }

    async fn allocate(&self, ids: &[String]) -> Result<Allocation> {
        let mut allocation = Allocation::default();
        allocation.cdi_devices = ids.iter().map(|id| format!("example.com/file={id}")).collect();
        Ok(allocation)
    }
}

/// Runs a pod, and returns the device files that it gets.
async fn files(world: &World, name: &str, count: &str) -> Vec<PathBuf> {
    let resources = json!({"limits": {"example.com/file": count}});
    let uid = world.run_pod(name, with_main(json!({"resources": resources}))).await;
    let state = world.executor.state();
    state.specs[&task(&uid, 0)].devices.iter().map(|device| device.host_path.clone()).collect()
}

#[tokio::test]
async fn a_device_belongs_to_one_pod_also_after_a_restart() {
    let (world, cdi) = (World::new().await, tempfile::tempdir().unwrap());
    let devices = ["full", "zero"].map(|name| {
        let node = json!({"path": "/dev/given", "hostPath": format!("/dev/{name}")});
        json!({"name": name, "containerEdits": {"deviceNodes": [node]}})
    });
    let spec = json!({"cdiVersion": "0.6.0", "kind": "example.com/file", "devices": devices});
    std::fs::write(cdi.path().join("files.json"), spec.to_string()).unwrap();
    let start = || {
        let mut options = world.options();
        options.device_plugins.push(Arc::new(Plugin));
        options.cdi_dirs = vec![cdi.path().to_owned()];
        world.try_agent(options)
    };
    let agent = start().await.unwrap();
    assert!(files(&world, "none", "0").await.is_empty());
    assert_eq!(files(&world, "first", "1").await, [PathBuf::from("/dev/full")]);
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    drop(agent);
    let _agent = start().await.unwrap();
    assert_eq!(files(&world, "second", "1").await, [PathBuf::from("/dev/zero")]);
}

#[tokio::test]
async fn a_container_waits_for_its_plugin_if_the_record_of_resources_is_damaged() {
    let world = World::new().await;
    std::fs::write(world.dir.path().join("devices.json"), "{\"exam").unwrap();
    let _agent = world.agent().await;
    let resources = json!({"limits": {"example.com/file": "1"}});
    let uid = world.pod("gpu", with_main(json!({"resources": resources}))).await;
    let names_it = |status: &quorate_kinds::PodStatus| {
        json!(status).to_string().contains("has not registered").then_some(())
    };
    world.status("gpu", "waiting for the plugin", names_it).await;
    assert!(!world.executor.state().starts.contains_key(&task(&uid, 0)));
}

/// Its first allocation panics, and its second one hangs.
#[derive(Debug, Default)]
struct Faulty(AtomicU32);

#[quorate_macros::async_impl]
impl DevicePlugin for Faulty {
    fn resource_name(&self) -> &'static str {
        Plugin.resource_name()
    }

    async fn list(&self) -> Result<Vec<Device>> {
        Plugin.list().await
    }

    async fn allocate(&self, _: &[String]) -> Result<Allocation> {
        match self.0.fetch_add(1, Ordering::Relaxed) {
            0 => panic!("the plugin has a bug"),
            1 => std::future::pending().await,
            _ => Ok(Allocation::default()),
        }
    }
}

#[tokio::test]
async fn a_plugin_that_panics_or_hangs_is_asked_again() {
    let world = World::new().await;
    let mut options = world.options();
    options.device_plugins.push(Arc::new(Faulty::default()));
    let agent = world.agent_with(options).await;
    files(&world, "none", "0").await;
    world.passing(files(&world, "one", "1")).await;
    assert_eq!(agent.panics()[&("example.com/file".to_owned(), "Allocate")], 1);
}
