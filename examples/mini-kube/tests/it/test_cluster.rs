//! `mini-kube test`: a cluster for one command.

use super::harness::{finish, mini_kube, program, succeeded, text};
use quorate_test_support::installed;
use std::process::Command;

fn shell(options: &str, script: &str) -> Command {
    let mut command = program(&format!("test {options} -- sh -ec"));
    command.arg(script);
    command
}

#[test]
fn clusters_side_by_side_are_fresh_and_leave_nothing() {
    let Some(kubectl) = installed("kubectl") else { return };
    let (temporary, home) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let whole = "$0 create deployment web --image web; $0 rollout status deployment web; $0 get nodes -o name";
    let bare =
        "$0 create deployment web --image web; all=$($0 get no,rs -o name); test -z \"$all\"";
    std::thread::scope(|scope| {
        for (options, script, expected) in [
            ("", whole, "node/simulated-1"),
            ("--simulated-nodes=2", whole, "node/simulated-2"),
            ("--bare", bare, "created"),
        ] {
            let mut command = shell(options, script);
            command.arg(&kubectl).env("TMPDIR", temporary.path()).env("HOME", home.path());
            scope.spawn(move || {
                let said = succeeded(script, &finish(&mut command, b""));
                assert!(said.contains(expected), "{said}");
            });
        }
    });
    assert_eq!(temporary.path().read_dir().unwrap().count(), 0);
}

#[test]
fn the_command_gets_its_arguments_variables_and_signals_and_sets_the_exit_status() {
    let mut echo =
        shell("--bare", "echo $0 $USE_EXISTING_CLUSTER $KUBERNETES_SERVICE_HOST; exit 7");
    let output = finish(echo.arg("--help").env("KUBERNETES_SERVICE_HOST", "127.0.0.1"), b"");
    assert_eq!((text(&output.stdout).trim(), output.status.code()), ("--help true", Some(7)));
    let output = finish(&mut shell("--bare", "kill -TERM $PPID; exec sleep 600"), b"");
    assert_eq!(output.status.code(), Some(143));
    assert_eq!(mini_kube("test -- /missing").status.code(), Some(127));
}
