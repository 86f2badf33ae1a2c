//! The paths that a pod without rights names lead to nothing that its user cannot reach, and change
//! nothing on the machine.

use crate::isolation::{IDLE, USER, idle, inside, isolated, node, run, start, task};
use crate::support::{Node, lines, permit, pod, write_script};
use quorate_executor::{Executor, Pull, TaskConfig, TaskMount};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::fs;
use std::os::unix::fs::{chown, symlink};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

fn directory(parent: &Path, name: &str, mode: u32) -> PathBuf {
    let dir = parent.join(name);
    fs::create_dir_all(&dir).unwrap();
    permit(&dir, mode);
    dir
}

/// A directory that is open to everybody, within one that only root can enter. It has the script
/// `file`.
fn private(node: &Node) -> PathBuf {
    let open = directory(&directory(node.dir.path(), "private", 0o700), "open", 0o755);
    script(&open.join("file"));
    open
}

fn script(path: &Path) {
    write_script(path, "#!/bin/sh\necho marker\n");
}

fn entries(dir: &Path) -> Vec<String> {
    let name = |entry: std::io::Result<fs::DirEntry>| entry.unwrap().file_name().into_string();
    fs::read_dir(dir).unwrap().map(|entry| name(entry).unwrap()).collect()
}

/// The log of an isolated task, or why it does not start.
async fn outcome(node: &Node, spec: &TaskConfig) -> Result<String, String> {
    let started = start(node, spec).await;
    if started.is_ok() {
        node.exit(&spec.id).await;
    }
    node.executor.remove(&spec.id).await.unwrap();
    started.map(|_| lines(spec).join("\n")).map_err(|error| error.to_string())
}

#[tokio::test]
async fn mount_points_and_termination_logs_create_nothing_on_the_machine() {
    let Some(node) = node() else { return };
    let (open, public) = (private(&node), directory(node.dir.path(), "public", 0o755));
    let (volume, log) = (directory(node.dir.path(), "volume", 0o755), node.dir.path().join("log"));
    script(&volume.join("own"));
    fs::write(&log, "").unwrap();
    permit(&log, 0o666);
    let mut spec = task(&node, &pod(), "main", IDLE);
    // Whether a file of that name exists in the private directory makes no difference.
    let points = [public.join("a/b"), open.join("c"), open.join("file/d")];
    spec.mounts = points.iter().map(|point| TaskMount::new(&volume, point)).collect();
    spec.mounts.push(TaskMount::new(&log, public.join("message")));
    spec.termination_log = Some(public.join("message"));
    start(&node, &spec).await.unwrap();
    for point in points {
        assert_eq!(inside(&node, &spec, &format!("{}/own", point.display())).await, "marker\n");
    }
    inside(&node, &spec, &format!("echo done >{}/message", public.display())).await;
    assert_eq!(fs::read_to_string(log).unwrap(), "done\n");
    assert_eq!((entries(&public), entries(&open)), (vec![], vec!["file".to_owned()]));
}

/// CVE-2021-25741
#[tokio::test]
async fn a_mount_source_that_has_become_a_link_is_not_mounted() {
    let Some(node) = node() else { return };
    let (open, source) = (private(&node), directory(node.dir.path(), "volume/sub", 0o755));
    let mut spec = task(&node, &pod(), "main", "cat /m/file");
    spec.mounts = vec![TaskMount::new(source.canonicalize().unwrap(), "/m")];
    spec.mounts[0].exact = true;
    node.executor.create_task(&isolated(&spec)).await.unwrap();
    fs::remove_dir(&source).unwrap();
    symlink(open, &source).unwrap();
    let refused = node.executor.start(&spec.id).await.unwrap_err().to_string();
    assert!(refused.contains("is a symbolic link"), "{refused}");
}

/// CVE-2021-30465
#[tokio::test]
async fn a_mount_point_that_is_exchanged_for_a_link_changes_nothing_on_the_machine() {
    let Some(node) = node() else { return };
    let (open, machine) = (private(&node), directory(node.dir.path(), "machine", 0o755));
    fs::write(machine.join("file"), "of the machine").unwrap();
    let volume = directory(node.dir.path(), "volume", 0o777);
    let (sub, link) = (directory(&volume, "sub", 0o777), volume.join("link"));
    fs::write(sub.join("file"), "").unwrap();
    symlink(&machine, &link).unwrap();
    let (pod, done) = (pod(), std::sync::Arc::new(AtomicBool::new(false)));
    let stop = done.clone();
    let exchanging = std::thread::spawn(move || {
        let exchange = || renameat_with(CWD, &sub, CWD, &link, RenameFlags::EXCHANGE).is_ok();
        while !stop.load(Ordering::Relaxed) && exchange() {}
    });
    let mut started = 0;
    for attempt in 0..20 {
        let mut spec = task(&node, &pod, &format!("task-{attempt}"), "true");
        spec.mounts = vec![TaskMount::new(&volume, "/m"), TaskMount::new(&open, "/m/sub/new")];
        started += usize::from(outcome(&node, &spec).await.is_ok());
    }
    done.store(true, Ordering::Relaxed);
    exchanging.join().unwrap();
    assert!(started > 0);
    assert_eq!(entries(&machine), ["file"]);
    assert_eq!(fs::read_to_string(machine.join("file")).unwrap(), "of the machine");
}

/// CVE-2019-16884, CVE-2019-19921
#[tokio::test]
async fn a_volume_cannot_replace_proc_or_the_root() {
    let Some(node) = node() else { return };
    let volume = directory(node.dir.path(), "volume", 0o755);
    let target = node.dir.path().join("target");
    symlink(&target, directory(&volume, "self", 0o755).join("oom_score_adj")).unwrap();
    symlink("/proc", volume.join("link")).unwrap();
    for point in ["/proc", "/proc/self", "/proc/new", "/m/link", "/m/../proc", "/m/..", "/"] {
        let mut spec = task(&node, &pod(), "main", "true");
        spec.mounts = vec![TaskMount::new(&volume, "/m"), TaskMount::new(&volume, point)];
        let refused = outcome(&node, &spec).await.unwrap_err();
        assert!(
            refused.contains("in /proc") || refused.contains("the root directory"),
            "{refused}"
        );
    }
    assert!(!target.exists());
}

/// CVE-2024-21626
#[tokio::test]
async fn no_descriptor_of_the_shim_is_a_working_directory_or_reaches_a_task() {
    let Some(node) = node() else { return };
    let (open, file, pod) = (private(&node), node.dir.path().join("own"), pod());
    fs::write(&file, "").unwrap();
    // A reaper holds the directory of each mounted file.
    let mounts = vec![TaskMount::new(&file, open.join("file"))];
    for number in 3..40 {
        let mut spec = task(&node, &pod, &format!("task-{number}"), "true");
        spec.mounts.clone_from(&mounts);
        spec.working_dir = Some(format!("/proc/self/fd/{number}").into());
        let refused = outcome(&node, &spec).await.unwrap_err();
        assert!(refused.contains("working directory"), "{refused}");
    }
    let mut spec = task(&node, &pod, "main", IDLE);
    spec.mounts = mounts;
    let main = run(&node, &spec).await;
    assert_eq!(entries(Path::new(&format!("/proc/{main}/fd"))), ["0", "1", "2"]);
    assert_eq!(inside(&node, &spec, "ls /proc/$$/fd; :").await, "0\n1\n2\n");
}

#[tokio::test]
async fn a_private_program_is_neither_run_nor_described() {
    let Some(node) = node() else { return };
    let (open, pod) = (private(&node), pod());
    let mut told = Vec::new();
    for name in ["file", "none"] {
        let path = open.join(name).display().to_string();
        let mut spec = task(&node, &pod, "main", "");
        spec.command = vec![path.clone()];
        let as_command = outcome(&node, &spec).await.unwrap_err();
        (spec.image, spec.command) = (format!("file://{path}"), Vec::new());
        // A volume that hides an image does not help either.
        spec.mounts = vec![TaskMount::new(directory(node.dir.path(), "volume", 0o755), &open)];
        node.executor.pull(&spec.image, &Pull::default()).await.unwrap();
        let as_image = outcome(&node, &spec).await.unwrap_err();
        told.push([as_command, as_image].map(|text| text.replace(&path, "PATH")));
    }
    assert_eq!(told[0], told[1]);
    assert!(told[0].iter().all(|text| text.contains("Permission denied")), "{told:?}");
}

#[tokio::test]
async fn images_of_the_node_and_public_files_run_wherever_they_lie() {
    let Some(node) = node() else { return };
    let images = directory(node.dir.path(), "images", 0o700);
    script(&directory(&images, "script", 0o755).join("latest"));
    let public = directory(node.dir.path(), "public", 0o755);
    script(&public.join("script"));
    let (volume, file) = (directory(node.dir.path(), "volume", 0o755), public.join("script"));
    for image in ["script".to_owned(), format!("file://{}", file.display())] {
        for mounts in
            [vec![], vec![TaskMount::new(&volume, &images), TaskMount::new(&volume, &public)]]
        {
            let mut spec = task(&node, &pod(), "main", "");
            spec.image = image.clone();
            spec.command = Vec::new();
            spec.mounts = mounts;
            assert_eq!(outcome(&node, &spec).await.unwrap(), "stdout F marker", "{image}");
        }
    }
}

/// CVE-2019-5736
#[tokio::test]
async fn a_task_cannot_get_at_the_program_of_its_shim() {
    let Some(node) = node() else { return };
    let spec = idle(&node).await;
    let script = "for p in 1 $PPID; do grep -ao ^quorate-shim /proc/$p/cmdline; \
                  test -e /proc/$p/exe -o -e /proc/$p/root || echo closed; done";
    let said = inside(&node, &spec, script).await;
    assert_eq!(said.lines().filter(|line| *line == "closed").count(), 2, "{said}");
    assert!(said.starts_with("quorate-shim"), "{said}");
}

#[tokio::test]
async fn a_read_only_root_leaves_an_isolated_task_its_volumes_and_shared_memory() {
    let Some(node) = node() else { return };
    let volume = directory(node.dir.path(), "volume", 0o755);
    chown(&volume, Some(USER), None).unwrap();
    let script = "for d in /tmp /dev/shm /tmp/volume; do touch $d/new 2>/dev/null && echo $d; done";
    let mut spec = task(&node, &pod(), "main", script);
    spec.security.read_only_root = true;
    spec.mounts = vec![TaskMount::new(&volume, "/tmp/volume")];
    assert_eq!(outcome(&node, &spec).await.unwrap(), "stdout F /dev/shm\nstdout F /tmp/volume");
}

#[tokio::test]
async fn a_missing_mount_point_among_too_many_files_is_refused() {
    let Some(node) = node() else { return };
    let volume = directory(node.dir.path(), "volume", 0o755);
    (0..8193).for_each(|name| fs::write(volume.join(name.to_string()), "").unwrap());
    let mut spec = task(&node, &pod(), "main", "true");
    spec.mounts = vec![TaskMount::new(&volume, "/m"), TaskMount::new(&volume, "/m/new")];
    let refused = outcome(&node, &spec).await.unwrap_err();
    assert!(refused.contains("limit of 8192 entries"), "{refused}");
}
