//! Deletion: the grace period, SIGKILL after it, and no leftovers.

use crate::world::{World, key, task, with_fields, with_main};
use quorate_executor::{ExecConfig, Stop};
use quorate_types::GroupKind;
use serde_json::json;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_pod_is_stopped_with_grace_and_leaves_nothing_behind() {
    let (world, agent) = World::with_agent().await;
    let uid = world.run_simple_pod("web").await;
    let pod_dir = world.pod_dir(&uid);
    assert!(pod_dir.exists());
    world.remove_pod("web").await;
    assert_eq!(
        world.executor.state().stops[&task(&uid, 0)],
        Stop::Graceful { grace: Duration::from_secs(30) }
    );
    assert!(world.executor.state().tasks.is_empty() && world.executor.state().freed.contains(&uid));
    assert!(!pod_dir.exists());
    let journal = world.dir.path().join("journal");
    let files = std::fs::read_dir(journal).unwrap().map(|file| file.unwrap().file_name());
    assert_eq!(files.collect::<Vec<_>>(), [""; 0]);
    assert!(agent.logs(&key("web"), None, Default::default()).await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_is_stopping_still_serves_and_is_killed_when_it_outlives_its_grace() {
    let (world, _agent) = World::with_agent().await;
    world.executor.state().stubborn = true;
    let uid = world.run_simple_pod("web").await;
    world.delete_pod("web").await;
    world.asked_to_stop(&uid).await;
    world.pass(Duration::from_secs(10)).await;
    world.running("web").await;
    world.passing(world.gone("web")).await;
    assert_eq!(world.executor.state().stops[&task(&uid, 0)], Stop::Kill);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_is_deleted_while_its_task_is_created_does_not_start() {
    let (world, _agent) = World::with_agent().await;
    world.executor.state().held = true;
    let containers =
        json!([{"name": "first", "image": "app"}, {"name": "main", "image": "held-at-creation"}]);
    world.pod("web", json!({"containers": containers})).await;
    world.eventually("both are created", || world.executor.state().tasks.len() == 2).await;
    world.eventually("one runs", || world.executor.state().starts.len() == 1).await;
    world.delete_pod("web").await;
    world.eventually("that one is stopped", || !world.executor.state().stops.is_empty()).await;
    world.executor.state().held = false;
    world.passing(world.gone("web")).await;
    assert_eq!(world.executor.state().starts.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_cannot_come_up_can_be_deleted() {
    let (world, _agent) = World::with_agent().await;
    world.pod("pulling", json!({"containers": [{"name": "main", "image": "endless"}]})).await;
    world.pod("missing", json!({"containers": [{"name": "main", "image": "missing"}]})).await;
    let spec =
        json!({"runtimeClassName": "docker", "containers": [{"name": "main", "image": "x"}]});
    world.pod("foreign", spec).await;
    world.waiting("missing", "ErrImagePull").await;
    world.waiting("foreign", "CreateContainerConfigError").await;
    for name in ["pulling", "missing", "foreign"] {
        world.remove_pod(name).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_whose_executor_is_cut_off_stays_until_its_end_is_proven() {
    let (world, _agent) = World::with_agent().await;
    world.run_simple_pod("web").await;
    world.executor.cut(true);
    world.delete_pod("web").await;
    world.pass(Duration::from_secs(300)).await;
    let kind = GroupKind::new("", "Pod");
    assert!(world.cache.snapshot().object(&kind, &key("web")).is_some());
    world.executor.cut(false);
    world.gone("web").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_can_be_deleted_although_the_journal_is_unwritable() {
    let (world, _agent) = World::with_agent().await;
    let uid = world.run_simple_pod("web").await;
    // The journal creates this file before it replaces a record. Writing therefore fails as on a
    // full disk, where files can only be removed.
    let taken = world.dir.path().join("journal").join(format!("{uid}.tmp"));
    std::fs::create_dir(taken).unwrap();
    world.delete_pod("web").await;
    world.passing(world.gone("web")).await;
    assert!(world.executor.state().tasks.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_pod_with_a_finalizer_gets_its_final_status() {
    let (world, _agent) = World::with_agent().await;
    let metadata = json!({"finalizers": ["example.test/count"]});
    let uid = world.pod_with("job", metadata, with_main(json!({}))).await;
    world.running("job").await;
    world.executor.state().stubborn = true;
    world.delete_pod("job").await;
    world.asked_to_stop(&uid).await;
    world.executor.exit(&task(&uid, 0), Some(0), None);
    world.in_phase("job", "Succeeded").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_has_ended_keeps_its_output_and_no_volume() {
    let (world, agent) = World::with_agent().await;
    let volumes = json!([{"name": "cache", "emptyDir": {}}]);
    let spec = with_fields(json!({"restartPolicy": "Never", "volumes": volumes}));
    let uid = world.run_pod("job", spec).await;
    let spec = world.executor.state().specs[&task(&uid, 0)].clone();
    std::fs::write(&spec.log_path, "T stdout F done\n").unwrap();
    let volume = spec.pod_dir.join("volumes/cache");
    assert!(volume.exists());
    world.executor.exit(&task(&uid, 0), Some(0), None);
    world.eventually("its volume is gone", || !volume.exists()).await;
    let said = agent.logs(&key("job"), None, Default::default()).await;
    assert_eq!(said.unwrap(), "done\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exec_reaches_the_current_pod_of_a_reused_name() {
    let (world, agent) = World::with_agent().await;
    world.executor.state().stubborn = true;
    for name in ["a", "b", "c", "d"] {
        world.run_simple_pod(name).await;
        world.force_delete_pod(&key(name)).await;
        // The previous pod still exists.
        let uid = world.simple_pod(name).await;
        world.until("it is known", |snapshot| snapshot.by_uid(&uid).map(drop)).await;
        world.running(name).await;
        let command = ExecConfig { command: vec!["/bin/who".to_owned()], ..ExecConfig::default() };
        agent.exec(&key(name), "main", &command).await.unwrap();
        let (asked, _) = world.executor.state().commands.last().cloned().unwrap();
        assert_eq!(asked.pod, uid);
    }
}
