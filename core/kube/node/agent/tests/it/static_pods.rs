//! Static pods.

use crate::world::{World, object, ready, restarts};
use quorate_agent::AgentOptions;
use quorate_executor::Observed;
use quorate_kinds::Pod;
use quorate_reconcile::Snapshot;
use quorate_types::{GroupKind, ObjectKey};
use std::path::PathBuf;

const MANIFEST: &str = "apiVersion: v1\nkind: Pod\nmetadata: {name: dns}\n\
    spec: {containers: [{name: main, image: app}]}\n";

fn shown() -> ObjectKey {
    ObjectKey::namespaced("default", "dns-node-1")
}

/// The image of the running container.
fn image(world: &World) -> Option<String> {
    let state = world.executor.state();
    let running = state.tasks.iter().find(|(_, seen)| matches!(seen, Observed::Running(_)));
    running.map(|(task, _)| state.specs[task].image.clone())
}

/// Writes the manifest. Returns its file, and options with which an agent finds it.
fn with_manifest(world: &World) -> (PathBuf, AgentOptions) {
    let dir = world.dir.path().join("manifests");
    std::fs::create_dir(&dir).unwrap();
    std::fs::write(dir.join("dns.yaml"), MANIFEST).unwrap();
    (dir.join("dns.yaml"), AgentOptions { manifests: Some(dir), ..world.options() })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_static_pod_runs_without_a_control_plane_and_has_a_mirror_pod() {
    let world = World::new().await;
    let (file, options) = with_manifest(&world);
    world.control_plane.cut(true);
    let _agent = world.faulty_agent(&world.cache, options).await;
    world.eventually("it runs", || image(&world).is_some()).await;
    world.control_plane.cut(false);
    world.create(object("Namespace", "default", serde_json::json!({}))).await;
    let mirror = async |but: Option<&quorate_types::Uid>| {
        let read = |snapshot: &Snapshot| {
            let pod = snapshot.get::<Pod>(&shown())?;
            let status = pod.value.status.clone().filter(ready)?;
            let uid = pod.object.metadata.uid.clone().filter(|uid| Some(uid) != but)?;
            Some((uid, restarts(&status)))
        };
        world.passing(world.until("it is shown", read)).await
    };
    let (first, _) = mirror(None).await;
    world.force_delete_pod(&shown()).await;
    let (_, restarts) = mirror(Some(&first)).await;
    assert_eq!((restarts, world.executor.state().starts.len()), (0, 1), "it never noticed");
    std::fs::write(&file, MANIFEST.replace("image: app", "image: newer")).unwrap();
    let is_newer = || image(&world).as_deref() == Some("newer");
    world.pass_until("the new one runs", is_newer).await;
    std::fs::remove_file(&file).unwrap();
    let is_gone = || world.executor.state().tasks.is_empty();
    world.pass_until("it is gone", is_gone).await;
    let kind = GroupKind::new("", "Pod");
    let unshown = |now: &Snapshot| now.object(&kind, &shown()).is_none().then_some(());
    world.passing(world.until("unshown", unshown)).await;
}

/// Users restart a static pod this way.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manifest_that_is_taken_away_and_put_back_runs_again() {
    let world = World::new().await;
    let (file, options) = with_manifest(&world);
    let _agent = world.agent_with(options).await;
    world.eventually("it runs", || image(&world).is_some()).await;
    let away = file.with_added_extension("away");
    std::fs::rename(&file, &away).unwrap();
    let is_gone = || world.executor.state().tasks.is_empty();
    world.pass_until("it is gone", is_gone).await;
    std::fs::rename(&away, &file).unwrap();
    world.pass_until("it runs again", || image(&world).is_some()).await;
}
