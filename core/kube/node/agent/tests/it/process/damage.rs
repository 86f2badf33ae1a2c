//! A record of a running pod is damaged while its agent is down.

use super::Machine;
use quorate_kinds::PodStatus;
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};

fn halve(bytes: &mut Vec<u8>) {
    bytes.truncate(bytes.len() / 2);
}

/// Flips the lowest bit of the byte that lies this far behind the start of a text.
fn flip(bytes: &mut [u8], text: &str, offset: isize) {
    let at = bytes.windows(text.len()).position(|window| window == text.as_bytes()).unwrap();
    bytes[at.checked_add_signed(offset).unwrap()] ^= 1;
}

/// The files and directories with this text in their names, down to a depth.
pub(super) fn named(dir: &Path, text: &str, depth: u32) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().contains(text) {
            found.push(entry.path());
        } else if depth > 0 && entry.file_type().is_ok_and(|it| it.is_dir()) {
            found.extend(named(&entry.path(), text, depth - 1));
        }
    }
    found
}

fn identity(status: PodStatus) -> impl PartialEq + std::fmt::Debug {
    (status.pod_ip, status.container_statuses)
}

/// Damages a file, in whose path `{}` stands for the pod. The pod and its neighbour keep running,
/// a new pod gets an address of its own, and the pod's deletion leaves nothing behind.
async fn survives(file: &str, damage: impl FnOnce(&mut Vec<u8>)) {
    let Some(machine) = Machine::new().await else { return };
    let (agent, dir) = (machine.agent().await, machine.dir.path());
    let script = format!("echo started >>{}/starts; exec sleep 600", dir.display());
    let limits = json!({"resources": {"limits": {"memory": "64Mi"}}});
    machine.pod_with("victim", &script, limits, json!({})).await;
    let victim = machine.ready("victim").await;
    machine.pod("neighbour", "exec sleep 600").await;
    let neighbour = machine.ready("neighbour").await;
    let uid = machine.uid("victim");
    agent.stop(quorate_agent::StopMode::LeaveTasks).await.unwrap();
    let path = dir.join(file.replace("{}", &uid));
    let mut bytes = fs::read(&path).unwrap();
    damage(&mut bytes);
    fs::write(&path, &bytes).unwrap();

    // Its name makes it the first pod that the next agent starts.
    machine.pod("a-new-one", "exec sleep 600").await;
    let agent = machine.agent().await;
    let new = machine.ready("a-new-one").await;
    assert!(new.pod_ip != victim.pod_ip && new.pod_ip != neighbour.pod_ip, "{:?}", new.pod_ip);
    if file.starts_with("journal") {
        assert_eq!(fs::read(path.with_added_extension("damaged")).unwrap(), bytes);
    }
    assert_eq!(identity(machine.ready("victim").await), identity(victim.clone()));
    machine.delete("victim").await;
    assert_eq!(identity(machine.ready("neighbour").await), identity(neighbour));
    assert_eq!(fs::read_to_string(dir.join("starts")).unwrap(), "started\n");
    let process = victim.container_statuses.unwrap()[0].container_id.clone().unwrap();
    assert!(!Path::new(&process.replace("process://", "/proc/")).exists());
    let left = [named(dir, &uid, 3), named(Path::new("/sys/fs/cgroup"), &uid, 2)].concat();
    for name in ["neighbour", "a-new-one"] {
        machine.delete(name).await;
    }
    agent.kill();
    assert!(left.is_empty(), "{left:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_truncated_journal_record() {
    survives("journal/{}.json", halve).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_truncated_task_record() {
    survives("run/{}/main.0.task", halve).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_truncated_run_record() {
    survives("run/{}/main.0.run", halve).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_attempt() {
    survives("journal/{}.json", |bytes| flip(bytes, r#""attempt":"#, 10)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_uid() {
    survives("journal/{}.json", |bytes| flip(bytes, r#""uid":""#, 21)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flipped_address_which_is_that_of_the_neighbour() {
    survives("journal/{}.json", |bytes| flip(bytes, r#"","grace_seconds"#, -1)).await;
}
