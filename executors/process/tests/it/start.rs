//! The environment in which a task starts, and starts that fail.

use crate::support::{Node, lines, open, open_with, permit, pod, processes, write_script};
use quorate_executor::{Error, Executor, ExitCause, Observed, Pull, Seccomp, TaskMount};
use quorate_process::{ShimCommand, testing};
use quorate_test_support::{Need, eventually, require};
use std::path::Path;

#[tokio::test]
async fn a_program_that_cannot_run_is_a_failed_start_with_the_reason() {
    let node = Node::new();
    let pod = pod();
    let missing = node.task(&pod, "missing", &["/nonexistent/program", "-x"]);
    let directory = node.task(&pod, "directory", &["/tmp"]);
    let mut cwd = node.task(&pod, "cwd", &["/bin/true"]);
    cwd.working_dir = Some("/nonexistent/dir".into());
    let expected = [
        (missing, "/nonexistent/program: No such file or directory"),
        (directory, "/tmp: Permission denied"),
        (cwd, "working directory /nonexistent/dir: No such file"),
    ];
    for (spec, reason) in expected {
        node.executor.create_task(&spec).await.unwrap();
        for _ in 0..2 {
            let error = node.executor.start(&spec.id).await.unwrap_err();
            assert!(matches!(error, Error::Start { .. }) && !error.is_transient(), "{error}");
            assert!(error.to_string().contains(reason), "{error}");
        }
        let Observed::Exited(record) = node.executor.observe(&spec.id).await else { panic!() };
        assert_eq!((record.code, record.signal), (None, None), "a failed start has no exit code");
        let ExitCause::StartFailed(text) = record.cause else { panic!() };
        assert!(text.contains(reason), "{text}");
        node.executor.remove(&spec.id).await.unwrap();
    }
}

#[tokio::test]
async fn a_task_has_exactly_its_environment_and_arguments() {
    let node = Node::new();
    let mut spec = node.task(&pod(), "main", &["/usr/bin/env"]);
    spec.env = [("Z", "last first"), ("A", "ü=1"), ("Z", "again"), ("EMPTY", "")]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .to_vec();
    let mut given = node.output(&spec).await;
    // The default variables follow. None comes from the agent.
    let usual: Vec<String> = given.split_off(4);
    let names = usual.iter().map(|line| line.split('=').next().unwrap()).collect::<Vec<_>>();
    assert_eq!(names, ["stdout F PATH", "stdout F HOME"]);
    let expected = ["Z=last first", "A=ü=1", "Z=again", "EMPTY="];
    assert_eq!(given, expected.map(|line| format!("stdout F {line}")));

    let mut spec = node.shell(&pod(), "main", "pwd; for x in \"$@\"; do echo \"<$x>\"; done");
    spec.args = ["zero", "a b", "", "*"].map(str::to_owned).to_vec();
    spec.working_dir = Some("/usr".into());
    assert_eq!(
        node.output(&spec).await,
        ["/usr", "<a b>", "<>", "<*>"].map(|line| format!("stdout F {line}"))
    );
}

#[tokio::test]
async fn a_task_inherits_no_descriptor_and_no_signal_state() {
    let node = Node::new();
    // The shell itself expands the glob, so only the task opens descriptors: three for the streams
    // and one for reading the directory.
    let script = "cd /proc/self/fd; echo *; grep -E '^Sig(Blk|Ign):' /proc/self/status; \
                  cat /proc/self/oom_score_adj; pwd -P >/dev/null; readlink /proc/self/fd/0";
    let spec = node.shell(&pod(), "main", script);
    let started = node.run(&spec).await;
    assert!(node.exit(&spec.id).await.succeeded());
    let lines = lines(&spec);
    let own = std::fs::read_to_string("/proc/self/oom_score_adj").unwrap();
    assert!(["stdout F 0 1 2", "stdout F 0 1 2 3"].contains(&lines[0].as_str()), "{lines:?}");
    assert_eq!(lines[1], "stdout F SigBlk:\t0000000000000000");
    assert_eq!(lines[2], "stdout F SigIgn:\t0000000000000000");
    assert_eq!(lines[3], format!("stdout F {}", own.trim()));
    assert_eq!(lines[4], "stdout F /dev/null");
    assert_eq!(started.external_id, format!("process://{}", started.pid.unwrap()));
}

#[tokio::test]
async fn images_come_from_the_artefact_directory_or_are_reported_missing() {
    let node = Node::new();
    let pod = pod();
    let mut spec = node.task(&pod, "main", &[]);
    spec.image = "hello:1".into();
    spec.args = vec!["world".into()];
    let path = node.dir.path().join("images/hello/1");
    for result in [
        node.executor.pull("hello:1", &Pull::default()).await,
        node.executor.create_task(&spec).await,
    ] {
        let error = result.unwrap_err();
        assert!(matches!(error, Error::Artifact { .. }), "{error}");
        assert!(error.to_string().contains(path.to_str().unwrap()), "{error}");
    }
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    write_script(&path, "#!/bin/sh\necho hello $1\n");
    node.executor.pull("hello:1", &Pull::default()).await.unwrap();
    assert_eq!(node.output(&spec).await, ["stdout F hello world"]);

    // If there is an image, the command replaces it and is looked up in the task's own `PATH`.
    spec.id.attempt = 1;
    spec.command = vec!["echo".into(), "other".into()];
    assert_eq!(node.output(&spec).await[1..], ["stdout F other world"]);
    spec.id.attempt = 2;
    spec.env = vec![("PATH".into(), "/nowhere".into())];
    let error = node.start_error(&spec).await;
    assert!(error.to_string().contains("PATH=/nowhere"), "{error}");
}

#[tokio::test]
async fn umask_priority_and_file_limit_do_not_depend_on_the_agent() {
    let mut node = Node::new();
    // Shims inherit these settings from their agent, which may have been started this way.
    let (shim, strict) =
        (Path::new(env!("CARGO_BIN_EXE_quorate-shim")), node.dir.path().join("strict"));
    let path = shim.parent().unwrap().display();
    let script = format!("#!/bin/sh\numask 077\nPATH='{path}'\nexec quorate-shim \"$@\"\n");
    write_script(&strict, &script);
    node.executor =
        open_with(node.dir.path(), |options| options.shim = ShimCommand::Program(strict));
    let spec = node.shell(&pod(), "main", "umask; nice; test $(ulimit -Sn) -ge 1024 && echo files");
    assert_eq!(node.output(&spec).await, ["stdout F 0022", "stdout F 0", "stdout F files"]);
}

#[tokio::test]
async fn a_task_has_the_name_of_its_pod_as_a_host() {
    let Some(node) = Node::privileged() else { return };
    let mut spec = node.shell(&pod(), "main", "cat /proc/sys/kernel/hostname; echo $HOSTNAME");
    spec.host_name = Some("web-0".to_owned());
    assert_eq!(node.output(&spec).await, ["stdout F web-0", "stdout F web-0"]);
}

#[tokio::test]
async fn a_task_gets_its_oom_score_adj() {
    let node = Node::new();
    let mut spec = node.shell(&pod(), "main", "cat /proc/self/oom_score_adj");
    spec.oom_score = Some(987);
    assert_eq!(node.output(&spec).await, ["stdout F 987"]);
}

#[tokio::test]
async fn a_script_in_place_of_a_program_is_a_failed_start_however_long_it_is() {
    let node = Node::new();
    let script = "/bin/echo hello\n".repeat(1000);
    let spec = node.task(&pod(), "main", &[&script]);
    let error = node.start_error(&spec).await;
    assert!(matches!(&error, Error::Start { reason, .. } if reason.len() < 1000), "{error}");
    assert!(error.to_string().ends_with("…: File name too long"), "{error}");
}

#[tokio::test]
async fn a_process_that_the_machine_refuses_is_a_failed_start() {
    let (node, pod) = (Node::new(), pod());
    let groups = ["/sys/fs/cgroup/pids", "/sys/fs/cgroup"].map(Path::new);
    let root = groups.into_iter().find(|group| group.join("cgroup.procs").exists());
    let Some(root) = require(Need::Platform("cgroups"), root) else { return };
    assert!(node.run_out(&node.shell(&pod, "first", "true")).await.succeeded());
    let (group, shim) = (root.join(format!("quorate-test-{pod}")), node.shim(&pod).to_string());
    // This is enough for the shim and a reaper, but not for the task.
    let confined = std::fs::create_dir(&group)
        .and_then(|()| std::fs::write(group.join("pids.max"), "2"))
        .and_then(|()| std::fs::write(group.join("cgroup.procs"), &shim));
    if require(Need::Platform("a writable pids cgroup"), confined).is_none() {
        // The group exists if only setting the limit has failed.
        let _ = std::fs::remove_dir(&group);
        return;
    }
    let spec = node.shell(&pod, "second", "true");
    let error = node.start_error(&spec).await;
    std::fs::write(root.join("cgroup.procs"), &shim).unwrap();
    eventually("nobody is left in the group", async || std::fs::remove_dir(&group).is_ok()).await;
    assert!(
        matches!(&error, Error::Start { reason, .. } if reason.contains("its process")),
        "{error}"
    );
}

#[tokio::test]
async fn a_missing_interpreter_is_named() {
    let node = Node::new();
    let script = node.dir.path().join("script");
    write_script(&script, "#!/opt/none/python\n");
    let spec = node.task(&pod(), "main", &[script.to_str().unwrap()]);
    let error = node.start_error(&spec).await.to_string();
    assert!(error.contains("script needs /opt/none/python, which does not exist"), "{error}");
}

#[tokio::test]
async fn a_start_retries_while_the_program_file_is_busy() {
    let node = Node::new();
    let script = node.dir.path().join("script");
    write_script(&script, "#!/bin/sh\nwhile :; do sleep 1; done\n");
    let writing = std::fs::File::options().append(true).open(&script).unwrap();
    let (pod, path) = (pod(), script.to_str().unwrap());
    let spec = node.task(&pod, "main", &[path]);
    node.executor.create_task(&spec).await.unwrap();
    // Three processes: the shim, the reaper, and the one that will become the task.
    let runtime = node.runtime().join(pod.as_str()).display().to_string();
    let tried = async {
        let is_tried = || processes(&runtime).len() > 2 || !processes(path).is_empty();
        eventually("it is tried", async || is_tried()).await;
        drop(writing);
    };
    let (started, ()) = tokio::join!(node.executor.start(&spec.id), tried);
    started.unwrap();
    assert_eq!(node.kill(&spec.id).await.signal, Some(9));
}

#[tokio::test]
async fn a_script_runs_as_another_user_where_only_root_may_go() {
    let node = Node::new();
    let privileged =
        rustix::process::geteuid().is_root() && node.executor.capabilities().file_mounts;
    let Some(()) = require(Need::Privilege("root with CAP_SYS_ADMIN"), privileged) else { return };
    let script = node.dir.path().join("closed/script");
    std::fs::create_dir(script.parent().unwrap()).unwrap();
    write_script(&script, "#!/bin/sh\nid -u\n");
    permit(script.parent().unwrap(), 0o700);
    let mut spec = node.task(&pod(), "main", &[script.to_str().unwrap()]);
    spec.security.user = Some(1000);
    assert_eq!(node.output(&spec).await, ["stdout F 1000"]);
}

#[tokio::test]
async fn a_command_is_looked_up_in_the_tasks_mount_namespace() {
    let node = Node::new();
    let mounts = node.executor.capabilities().mounts;
    let Some(()) = require(Need::Privilege("mount namespaces"), mounts) else { return };
    let tools = node.dir.path().join("tools");
    std::fs::create_dir(&tools).unwrap();
    write_script(&tools.join("greet"), "#!/bin/sh\necho hello\n");
    let mut spec = node.task(&pod(), "main", &["greet"]);
    spec.image = "file:///bin/sh".into();
    spec.env = vec![("PATH".into(), "/srv/none:/tools:/bin".into())];
    spec.mounts = vec![TaskMount::new(tools, "/tools").with_read_only(true)];
    assert_eq!(node.output(&spec).await, ["stdout F hello"]);
}

#[tokio::test]
async fn unsupported_and_invalid_specs_are_rejected() {
    let node = Node::new();
    let pod = pod();
    let mut filtered = node.shell(&pod, "main", "true");
    filtered.security.seccomp = Seccomp::Localhost("/etc/profile.json".into());
    let error = node.executor.create_task(&filtered).await.unwrap_err();
    assert!(matches!(error, Error::Unsupported { .. }), "{error}");
    let mut relative = node.task(&pod, "main", &["sh"]);
    let error = node.executor.create_task(&relative).await.unwrap_err();
    assert!(matches!(error, Error::Invalid { field: "command", .. }), "{error}");
    relative.id.name = "../up".into();
    relative.command = vec!["/bin/sh".into()];
    let error = node.executor.create_task(&relative).await.unwrap_err();
    assert!(matches!(error, Error::Invalid { field: "name", .. }), "{error}");
}

#[tokio::test]
async fn a_runtime_directory_may_have_a_path_longer_than_any_socket_address() {
    let mut node = Node::new();
    let deep = node.dir.path().join("x".repeat(100)).join("y".repeat(100));
    std::fs::create_dir_all(&deep).unwrap();
    node.executor = open(&deep);
    let spec = node.shell(&pod(), "main", "exit 4");
    assert_eq!(node.run_out(&spec).await.code, Some(4));
    node.executor.remove(&spec.id).await.unwrap();
    node.executor.remove_pod(&spec.id.pod).await.unwrap();
}

#[test]
fn a_program_is_asked_whether_it_becomes_a_shim() {
    let shim = ShimCommand::Program(env!("CARGO_BIN_EXE_quorate-shim").into());
    shim.check().unwrap();
    for (program, said) in [("/bin/true", "no error output"), ("/bin/ls", "No such file")] {
        let error = ShimCommand::Program(program.into()).check().unwrap_err().to_string();
        assert!(error.contains(program) && error.contains(said), "{error}");
    }
    let missing = ShimCommand::Program("/nonexistent/shim".into()).check().unwrap_err();
    assert!(missing.to_string().contains("/nonexistent/shim is not an executable"), "{missing}");
}

#[test]
fn the_shim_program_is_found_from_a_test() {
    let found = testing::shim_program().unwrap().canonicalize().unwrap();
    let built = Path::new(env!("CARGO_BIN_EXE_quorate-shim")).canonicalize().unwrap();
    assert_eq!(found, built);
}
