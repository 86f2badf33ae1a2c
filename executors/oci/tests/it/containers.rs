//! The conformance suite for executors, and what a container takes from its image.

use crate::support::{IMAGE, archives, configuration, dir, save, save_probe, tar};
use quorate_conformance::testing::{exit, pod, run_out, task_id};
use quorate_conformance::{Case, Probe, Subject, cases, run_side_by_side};
use quorate_executor::{Pull, Seccomp, SharedExecutor, TaskConfig, TaskId};
use quorate_oci::{OciExecutor, OciOptions};
use quorate_seams::Seams;
use quorate_test_support::installed;
use serde_json::{Value, json};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tar::EntryType::{Regular, Symlink};
use tempfile::TempDir;

/// An executor with its files in `dir`, for the archives in `images`.
pub(crate) fn open(dir: &Path, images: &Path, runtime: &Path) -> SharedExecutor {
    let mut options = OciOptions::default();
    (options.images, options.runtime) = (archives(images), Some(runtime.to_owned()));
    OciExecutor::new(dir.join("run"), options, Seams::system()).unwrap()
}

/// Requires root and runc. The variable `RUNC` may name another runtime.
fn with_runc() -> Option<(TempDir, PathBuf)> {
    Some((dir()?, installed("runc")?))
}

#[tokio::test(flavor = "multi_thread")]
async fn with_runc_it_holds_to_the_contract() {
    run_suite("runc", &cases()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_crun_it_holds_to_the_contract() {
    run_suite("crun", &cases()).await;
}

/// With `RUNC` and `CRUN`, the tests above run all cases on them.
#[tokio::test(flavor = "multi_thread")]
async fn current_runtimes_pass_the_cases_that_depend_on_a_runtime() {
    let areas = ["attach.", "exec.a_", "limits.", "mounts.", "namespaces.", "security."];
    let mut chosen = cases();
    chosen.retain(|case| areas.iter().any(|area| case.name.starts_with(area)));
    for runtime in ["runc-current", "crun-current"] {
        run_suite(runtime, &chosen).await;
    }
}

pub(crate) async fn run_suite(runtime: &str, cases: &[Case]) {
    let Some((dir, runtime)) = dir().zip(installed(runtime)) else { return };
    save_probe(dir.path());
    let subjects = ["a", "b", "c", "d"].map(|name| {
        let (images, runtime) = (dir.path().to_owned(), runtime.clone());
        let dir = images.join(name);
        let kit = dir.join("kit");
        let opener = Subject::opener(move || std::future::ready(Ok(open(&dir, &images, &runtime))));
        let mut subject = Subject::new(opener, IMAGE, Path::new(Probe::IN_IMAGE), kit);
        subject.missing_image = "localhost/missing:1".to_owned();
        subject
    });
    let report = run_side_by_side(&subjects, cases).await;
    assert!(report.failures().next().is_none(), "{runtime:?}: {report}");
    assert!(report.passed() > cases.len() * 2 / 3, "{runtime:?}: {report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_has_the_files_and_the_user_of_its_image_and_is_confined() {
    let Some(dir) = dir() else { return };
    run_layered_image(dir.path()).await;
}

pub(crate) async fn run_layered_image(dir: &Path) {
    let Some(runtime) = installed("runc") else { return };
    let probe = Probe::build(dir).unwrap().rootfs().unwrap();
    let lower = tar(&[
        ("etc/passwd", Regular, b"web:x:7:8::/:\n"),
        ("etc/group", Regular, b"staff:x:50:web\n"),
        ("gone", Regular, b""),
        ("srv/old", Regular, b""),
    ]);
    let upper = tar(&[
        (".wh.gone", Regular, b""),
        ("srv/.wh..wh..opq", Regular, b""),
        ("srv/new", Regular, b"fresh"),
        ("srv/empty", Regular, b""),
    ]);
    // The user owns the hidden files, so it could write them if they were still there.
    let steps = [
        "refused=/gone",
        "refused=old",
        "read=new",
        "write=new:changed",
        "write=empty:filled",
        "read=/proc/self/status",
        "read=/proc/mounts",
    ];
    let config = json!({ "Entrypoint": [Probe::IN_IMAGE], "Cmd": steps, "User": "web", "WorkingDir": "/srv" });
    let layers = [&probe[..], &lower, &probe, &upper];
    save(dir, &configuration(&layers, &config), &layers);
    let (executor, pod) = (open(dir, dir, &runtime), pod());
    for attempt in 0..2 {
        let spec =
            TaskConfig::new(TaskId { pod: pod.clone(), name: "main".into(), attempt }, IMAGE, dir);
        executor.create_task(&spec).await.unwrap();
        executor.remove_unused_images().await.unwrap();
        executor.start(&spec.id).await.unwrap();
        exit(&*executor, &spec.id).await;
        let log = std::fs::read_to_string(&spec.log_path).unwrap();
        assert_eq!(log.matches("F refused\n").count(), 2, "{log}");
        for text in [
            "read fresh",
            "Uid:\t7\t",
            "Groups:\t8 50",
            "Seccomp:\t2",
            "/proc/sys proc ro",
            " /sys/firmware ",
        ] {
            assert!(log.contains(text), "{text}: {log}");
        }
        let written = executor.written(&spec.id).await.unwrap();
        assert!(written > 0 && written < probe.len() as u64 / 2, "{written}");
        executor.remove(&spec.id).await.unwrap();
    }
    executor.remove_pod(&pod).await.unwrap();
    executor.remove_unused_images().await.unwrap();
    for left in ["run/containers", "run/images/layers"] {
        assert_eq!(dir.join(left).read_dir().unwrap().count(), 0, "{left}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seccomp_profile_of_the_node_applies_or_is_refused() {
    let Some((dir, runtime)) = with_runc() else { return };
    let dir = dir.path();
    save_probe(dir);
    let (executor, pod) = (open(dir, dir, &runtime), pod());
    let (file, listener) = (dir.join("profile.json"), TcpListener::bind("127.0.0.1:0").unwrap());
    let mut spec = TaskConfig::new(task_id(&pod, "main"), IMAGE, dir);
    spec.args = vec![format!("connect={}", listener.local_addr().unwrap())];
    spec.security.seccomp = Seccomp::Localhost(file.clone());
    let profile = |rule: Value| json!({ "defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule] });
    let conditional = profile(json!({ "includes": { "caps": ["CAP_SYS_ADMIN"] } }));
    for (text, cause) in [(json!({}), "no defaultAction"), (conditional, "only Docker")] {
        std::fs::write(&file, text.to_string()).unwrap();
        let error = executor.create_task(&spec).await.unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
    for (denied, connects) in [("reboot", true), ("connect", false)] {
        let text = profile(json!({ "names": [denied], "action": "SCMP_ACT_ERRNO" }));
        std::fs::write(&file, format!("\u{feff}{text}\r\n")).unwrap();
        spec.id.attempt += 1;
        spec.log_path = dir.join(denied);
        assert_eq!(run_out(&*executor, &spec).await.code, Some(0));
        let log = std::fs::read_to_string(&spec.log_path).unwrap();
        assert_eq!(log.contains("F connected"), connects, "{denied}: {log}");
        executor.remove(&spec.id).await.unwrap();
    }
    executor.remove_pod(&spec.id.pod).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn volumes_of_the_image_are_writable_and_the_host_name_is_the_pod_s() {
    let Some((dir, runtime)) = with_runc() else { return };
    let dir = dir.path();
    let probe = Probe::build(dir).unwrap().rootfs().unwrap();
    let files = tar(&[
        ("etc/hostname", Regular, b"builder"),
        ("srv/old", Regular, b"kept"),
        ("data", Symlink, b"/srv"),
    ]);
    let steps = [
        "refused=/file",
        "write=/data/a:1",
        "write=/new/dir/a:1",
        "read=/data/old",
        "read=/etc/hostname",
        "write=/etc/hosts:own",
    ];
    let config = json!({ "Entrypoint": [Probe::IN_IMAGE], "Cmd": steps, "Volumes": { "/data": {}, "new/dir": {} } });
    save(dir, &configuration(&[&probe, &files], &config), &[&probe, &files]);
    let executor = open(dir, dir, &runtime);
    for user_namespace in [false, true] {
        let mut spec = TaskConfig::new(task_id(&pod(), "main"), IMAGE, dir);
        spec.id.attempt = user_namespace.into();
        spec.security.read_only_root = true;
        (spec.host_name, spec.user_namespace) = (Some("web-0".to_owned()), user_namespace);
        let code = run_out(&*executor, &spec).await.code;
        let log = std::fs::read_to_string(&spec.log_path).unwrap();
        assert_eq!(code, Some(0), "{log}");
        assert!(
            ["F refused\n", "read kept", "read web-0"].iter().all(|it| log.contains(it)),
            "{log}"
        );
        let hosts = std::fs::read_to_string(spec.pod_dir.join(TaskConfig::HOSTS)).unwrap();
        assert_eq!(hosts.trim_end(), "own", "it has written to its pod's copy");
        executor.remove_pod(&spec.id.pod).await.unwrap();
    }
}

/// Edits the bundle at `create`, and fails at the call that the file `fail` beside it names.
const WRAPPER: &str = r#"#!/bin/sh
for word; do
  case $last in --bundle) bundle=$word;; --log) log=$word;; esac
  case $word in create|start|run) verb=$word;; esac
  last=$word
done
if [ "$verb" = "$(cat "${0%/*}/fail")" ]; then echo "{\"msg\": \"no $verb\"}" >>"$log"; exit 1; fi
if [ "$verb" = create ]; then sed -i s/exit=1/exit=7/ "$bundle/config.json"; fi
exec RUNTIME "$@"
"#;

#[tokio::test(flavor = "multi_thread")]
async fn a_wrapper_of_the_runtime_acts_on_create_and_may_fail_at_either_call() {
    let Some((dir, runtime)) = with_runc() else { return };
    let dir = dir.path();
    let wrapper = dir.join("wrapper");
    std::fs::write(&wrapper, WRAPPER.replace("RUNTIME", runtime.to_str().unwrap())).unwrap();
    std::fs::set_permissions(&wrapper, PermissionsExt::from_mode(0o755)).unwrap();
    let layer = Probe::build(dir).unwrap().rootfs().unwrap();
    save(dir, &configuration(&[&layer], &json!({ "Cmd": [Probe::IN_IMAGE, "exit=1"] })), &[&layer]);
    let (executor, pod) = (open(dir, dir, &wrapper), pod());
    for (failing, code) in [("create", None), ("start", None), ("neither", Some(7))] {
        std::fs::write(dir.join("fail"), failing).unwrap();
        let spec = TaskConfig::new(task_id(&pod, failing), IMAGE, dir);
        executor.create_task(&spec).await.unwrap();
        let started = format!("{:?}", executor.start(&spec.id).await);
        assert_eq!(started.contains(&format!("no {failing}")), code.is_none(), "{started}");
        assert_eq!(exit(&*executor, &spec.id).await.code, code);
        executor.remove(&spec.id).await.unwrap();
    }
    executor.remove_pod(&pod).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_layers_of_an_image_fill_a_volume_that_outlives_them() {
    let Some((dir, runtime)) = with_runc() else { return };
    let lower = tar(&[("gone", Regular, b""), ("srv/model", Regular, b"old")]);
    let upper = tar(&[(".wh.gone", Regular, b""), ("srv/model", Regular, b"new")]);
    let layers = [&lower[..], &upper];
    save(dir.path(), &configuration(&layers, &json!({})), &layers);
    let executor = open(dir.path(), dir.path(), &runtime);
    let volume = tempfile::tempdir().unwrap();
    let digest = executor.pull_volume(IMAGE, &Pull::default()).await.unwrap();
    assert!(executor.copy_volume(IMAGE, "sha256:other", volume.path()).await.is_err());
    executor.copy_volume(IMAGE, &digest, volume.path()).await.unwrap();
    executor.remove_unused_images().await.unwrap();
    assert_eq!(std::fs::read_to_string(volume.path().join("srv/model")).unwrap(), "new");
    assert_eq!(volume.path().read_dir().unwrap().count(), 1);
}
