//! What confines a container, with both runtimes. Processes have the same system calls and capabilities.

use crate::containers::open;
use crate::layers::unpacked;
use crate::support::{IMAGE, configuration, dir, save, tar};
use futures::StreamExt;
use libc::{ENOSYS, EPERM, c_long};
use quorate_conformance::Probe;
use quorate_conformance::testing::{kill_task, pod, run_out, run_task, task_id};
use quorate_executor::{
    ExecConfig, ExecEvent, Seccomp, Security, SharedExecutor, TaskConfig, TaskId, TaskMount,
};
use quorate_process::{ProcessExecutor, ProcessOptions, ShimCommand};
use quorate_seams::Seams;
use quorate_test_support::installed;
use rustix::fs::{CWD, FileType, Mode, XattrFlags, makedev, mknodat, setxattr};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use tar::EntryType::{Directory, Link, Regular, Symlink, XHeader};
use tempfile::TempDir;

/// An executor, and where its tasks find the probe.
struct Node {
    name: &'static str,
    executor: SharedExecutor,
    image: String,
    probe: String,
    logs: TempDir,
}

/// Nodes with crun, runc and processes. Their probe has a copy `PROBE-bind` with the file capability `NET_BIND_SERVICE`.
fn nodes() -> Option<(TempDir, [Node; 3])> {
    let (temporary, crun, runc) = (dir()?, installed("crun")?, installed("runc")?);
    let dir = temporary.path();
    fs::set_permissions(dir, PermissionsExt::from_mode(0o755)).unwrap();
    let probe = Probe::build(dir).unwrap().path().display().to_string();
    let (program, copy) = (fs::read(&probe).unwrap(), format!("{probe}-bind"));
    let value = [0x0200_0001_u32, 0x400, 0, 0, 0].map(u32::to_le_bytes).concat();
    fs::copy(&probe, &copy).unwrap();
    setxattr(&copy, "security.capability", &value, XattrFlags::empty()).unwrap();
    let record = [&b"57 SCHILY.xattr.security.capability="[..], &value, b"\n"].concat();
    let layer = tar(&[
        ("probe", Regular, &program),
        ("pax", XHeader, &record),
        ("probe-bind", Regular, &program),
    ]);
    save(dir, &configuration(&[&layer], &json!({})), &[&layer]);
    let options =
        ProcessOptions { shim: ShimCommand::beside(), ..ProcessOptions::new(dir.join("run")) };
    let executor = ProcessExecutor::new(options, Seams::system()).unwrap();
    let (image, logs) = (format!("file://{probe}"), TempDir::new().unwrap());
    let processes = Node { name: "process", executor, image, probe, logs };
    let nodes = [Node::oci(dir, "crun", &crun), Node::oci(dir, "runc", &runc), processes];
    Some((temporary, nodes))
}

impl Node {
    fn oci(dir: &Path, name: &'static str, runtime: &Path) -> Self {
        let (executor, logs) = (open(&dir.join(name), dir, runtime), TempDir::new().unwrap());
        Self { name, executor, image: IMAGE.to_owned(), probe: Probe::IN_IMAGE.to_owned(), logs }
    }

    fn task(&self, step: &str) -> TaskConfig {
        let pod = pod();
        let dir = self.logs.path().join(pod.as_str());
        fs::create_dir(&dir).unwrap();
        let mut spec = TaskConfig::new(task_id(&pod, "main"), &self.image, dir);
        (spec.command, spec.args) = (vec![self.probe.clone()], vec![step.to_owned()]);
        spec
    }

    /// Runs a task to its end, and returns its log.
    async fn run(&self, spec: &TaskConfig) -> String {
        let exit = run_out(&*self.executor, spec).await;
        let log = fs::read_to_string(&spec.log_path).unwrap();
        self.executor.remove_pod(&spec.id.pod).await.unwrap();
        assert!(exit.succeeded(), "{}: {exit:?}: {log}", self.name);
        log
    }

    async fn exec(&self, task: &TaskId, step: &str) -> String {
        let exec = ExecConfig::new(vec![self.probe.clone(), step.to_owned()]);
        let mut events = self.executor.exec_task(task, &exec).await.unwrap().events;
        let mut said = String::new();
        while let Some(Ok(ExecEvent::Stdout(bytes) | ExecEvent::Stderr(bytes))) =
            events.next().await
        {
            said += &String::from_utf8_lossy(&bytes);
        }
        said
    }
}

fn only(capabilities: &str) -> Security {
    Security {
        drop_capabilities: vec!["ALL".to_owned()],
        add_capabilities: capabilities.split_whitespace().map(str::to_owned).collect(),
        seccomp: Seccomp::RuntimeDefault,
        ..Security::default()
    }
}

/// Calls without effect: the number, the first argument, the filter's answer, and the capabilities that allow it.
const CALLS: [(c_long, i32, Option<i32>, &str); 18] = [
    (libc::SYS_socket, libc::AF_INET, None, ""),
    (libc::SYS_socket, libc::AF_ALG, Some(EPERM), ""),
    (libc::SYS_socket, libc::AF_VSOCK, Some(EPERM), ""),
    (libc::SYS_socket, libc::AF_XDP, None, ""),
    (libc::SYS_personality, 0, None, ""),
    (libc::SYS_personality, libc::ADDR_NO_RANDOMIZE, Some(EPERM), ""),
    (libc::SYS_keyctl, -1, Some(EPERM), ""),
    (libc::SYS_move_pages, -1, Some(EPERM), ""),
    (libc::SYS_bpf, -1, Some(EPERM), "BPF SYS_ADMIN"),
    (libc::SYS_perf_event_open, -1, Some(EPERM), "PERFMON SYS_ADMIN"),
    (libc::SYS_syslog, -1, Some(EPERM), "SYSLOG SYS_ADMIN"),
    (libc::SYS_get_mempolicy, -1, Some(EPERM), "SYS_NICE"),
    (libc::SYS_process_madvise, -1, Some(EPERM), "SYS_PTRACE"),
    (libc::SYS_chroot, -1, Some(EPERM), "SYS_CHROOT"),
    (libc::SYS_quotactl_fd, -1, Some(EPERM), "SYS_ADMIN"),
    (libc::SYS_clone, libc::CLONE_NEWNS | libc::CLONE_FS, Some(EPERM), "SYS_ADMIN"),
    (libc::SYS_clone3, -1, Some(ENOSYS), "SYS_ADMIN"),
    // `file_getattr`, which is newer than the profile.
    (468, -1, Some(ENOSYS), ""),
];

#[tokio::test(flavor = "multi_thread")]
async fn the_default_seccomp_profile_is_the_same_everywhere_and_follows_capabilities() {
    let Some((_dir, nodes)) = nodes() else { return };
    let answers = async |node: &Node, security: Security| -> Vec<i32> {
        let mut spec = node.task("");
        spec.security = security;
        spec.args = CALLS.map(|(number, first, ..)| format!("syscall={number}:{first}")).into();
        let log = node.run(&spec).await;
        log.lines().map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect()
    };
    for held in ["", "BPF PERFMON SYSLOG SYS_NICE SYS_PTRACE SYS_CHROOT", "SYS_ADMIN"] {
        let mut expected =
            answers(&nodes[0], Security { seccomp: Seccomp::Unconfined, ..only(held) }).await;
        for (at, (_, _, refusal, allowing)) in CALLS.into_iter().enumerate() {
            if !allowing.split_whitespace().any(|it| held.contains(it)) {
                expected[at] = refusal.unwrap_or(expected[at]);
            }
        }
        for node in &nodes {
            assert_eq!(answers(node, only(held)).await, expected, "{} with {held:?}", node.name);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_added_capability_is_ambient_only_for_a_process_that_is_not_isolated() {
    let Some((_dir, nodes)) = nodes() else { return };
    for node in &nodes {
        for (suffix, no_new_privileges, isolated) in [
            ("-bind", false, false),
            ("-bind", true, false),
            ("-bind", true, true),
            ("", true, false),
        ] {
            let mut spec = node.task("read=/proc/self/status");
            spec.command[0] += suffix;
            spec.security = Security { no_new_privileges, ..only("NET_BIND_SERVICE KILL") };
            spec.security.user = Some(100_000);
            spec.isolated = isolated;
            // A file with capabilities clears the ambient ones.
            let (held, inheritable, ambient) = match (node.name == "process", isolated, suffix) {
                (true, true, _) | (false, _, "") => (0, 0, 0),
                (true, false, "") => (0x420, 0x420, 0x420),
                (true, false, _) => (0x400, 0x420, 0),
                (false, ..) => (0x400, 0, 0),
            };
            let log = node.run(&spec).await;
            for (set, bits) in
                [("Eff", held), ("Prm", held), ("Inh", inheritable), ("Amb", ambient)]
            {
                let line = format!("Cap{set}:\t{bits:016x}");
                assert!(log.contains(&line), "{}: {set}: {log}", node.name);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_and_its_commands_have_its_cgroup_filter_and_masks_and_no_devices() {
    let Some((_dir, nodes)) = nodes() else { return };
    for (node, user_namespace) in nodes[..2].iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut spec = node.task("hang");
        spec.user_namespace = user_namespace;
        let pid = run_task(&*node.executor, &spec).await.pid.unwrap();
        let read = |name: &str| fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap();
        let (groups, mounts) = (read("cgroup"), read("mounts"));
        let mut steps = vec![
            (format!("syscall={}:{}", libc::SYS_socket, libc::AF_ALG), "errno 1\n"),
            ("read=/proc/self/status".to_owned(), "CapInh:\t0000000000000000"),
        ];
        if !user_namespace {
            // No driver has this number, so only the cgroup answers with EPERM.
            let file = format!("/proc/{pid}/root/dev/unused");
            mknodat(CWD, file, FileType::CharacterDevice, Mode::RUSR, makedev(60, 0)).unwrap();
            steps.push(("read=/dev/unused".to_owned(), "(os error 1)"));
        }
        let mut said = Vec::new();
        for (step, expected) in steps {
            said.push((node.exec(&spec.id, &step).await, expected));
        }
        kill_task(&*node.executor, &spec.id).await;
        node.executor.remove_pod(&spec.id.pod).await.unwrap();
        for (text, expected) in said {
            assert!(text.contains(expected), "{}: {expected}: {text}", node.name);
        }
        assert!(groups.contains(spec.id.pod.as_str()), "{groups}");
        for kind in ["sysfs", "cgroup", "cgroup2"] {
            assert!(!mounts.contains(&format!(" {kind} rw")), "{mounts}");
        }
        for masked in ["/sys/firmware", "/sys/devices/virtual/powercap"] {
            assert_eq!(mounts.contains(masked), Path::new(masked).exists(), "{mounts}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_an_image_nor_a_volume_replaces_dev_proc_or_the_root() {
    // The image has no program, and the links lead nowhere but into it.
    let links = tar(&[("devices", Symlink, b"none/../dev"), ("a/top", Symlink, b"..")]);
    let refusal = async |layer: &[u8], config: Value, mount: Option<&str>| {
        let (dir, runtime) = dir().zip(installed("crun"))?;
        save(dir.path(), &configuration(&[layer], &config), &[layer]);
        let node = Node::oci(dir.path(), "crun", &runtime);
        let (mut spec, volume) = (node.task(""), TempDir::new().unwrap());
        spec.mounts.extend(mount.map(|path| TaskMount::new(volume.path(), path)));
        node.executor.create_task(&spec).await.unwrap();
        let error = node.executor.start(&spec.id).await.unwrap_err().to_string();
        node.executor.remove_pod(&spec.id.pod).await.unwrap();
        Some(error)
    };
    for name in ["dev", "proc", "sys"] {
        let Some(error) = refusal(&tar(&[(name, Symlink, b"other")]), json!({}), None).await else {
            return;
        };
        assert!(error.contains(&format!("/{name} is a symbolic link")), "{error}");
    }
    for (path, why) in [
        ("/devices", "replace /dev"),
        ("/a/top", "replace /"),
        ("/a/top/dev/pts/", "replace /dev/pts"),
        ("/a/../proc/sys", "replace /proc/sys"),
        ("/a\0b", "zero byte"),
    ] {
        for (config, mount) in [(json!({}), Some(path)), (json!({ "Volumes": { path: {} } }), None)]
        {
            let error = refusal(&links, config, mount).await.unwrap();
            assert!(error.contains(why), "{path}: {error}");
        }
    }
}

#[tokio::test]
async fn a_layer_changes_no_owner_or_mode_through_a_link() {
    let Some((dir, outside)) = dir().zip(dir()) else { return };
    let (dir, file) = (dir.path(), outside.path().join("file"));
    fs::write(&file, "mine").unwrap();
    let state = || {
        [outside.path(), &file]
            .map(|it| it.metadata().map(|it| (it.uid(), it.mode(), it.nlink(), it.len())).unwrap())
    };
    let before = state();
    for target in [outside.path(), &file] {
        let link = |name| (name, Symlink, target.as_os_str().as_bytes());
        let layer = tar(&[
            link("a"),
            ("hard", Link, b"a"),
            link("b"),
            ("b", Directory, b""),
            link("c"),
            ("c", Regular, b"x"),
        ]);
        unpacked(dir, &[&layer]).await;
        assert_eq!(state(), before);
    }
}
