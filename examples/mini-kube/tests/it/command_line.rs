//! The parts of the command line that need a process: variables, exit codes and output.

use super::harness::{mini_kube, succeeded, text};
use std::process::Command;

#[test]
fn options_come_from_the_environment_unless_the_command_line_has_them() {
    let run = |line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_mini-kube"));
        command.env("MINI_KUBE_KUBECONFIG", "/missing/variable").env("MINI_KUBE_DATA_DIR", "");
        command.env("MINI_KUBE_TOKEN", "sesame").env("MINI_KUBE_POD_NETWORKS", "1");
        command.args(line.split(' ')).output().unwrap()
    };
    for (line, cause) in [
        ("store status", "/missing/variable"),
        ("store status --data-dir /missing/option", "/missing/option/kubeconfig"),
        ("dev --data-dir /dev/null/d --shared-network", "exclude each other"),
    ] {
        let error = text(&run(line).stderr);
        assert!(error.contains(cause), "{line}: {error}");
    }
    let help = succeeded("help", &run("agent --help"));
    assert!(help.contains("MINI_KUBE_TOKEN") && !help.contains("sesame"), "{help}");
}

#[test]
fn variables_override_the_configuration_file_and_flags_override_both() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let content = "{server: 'https://127.0.0.1:1', name: n1, token-file: /missing/file, data-dir: /dev/null/d}";
    std::fs::write(&file, content).unwrap();
    for (variable, flags, cause) in [
        (("MINI_KUBE_TOKEN_FILE", ""), "", "/missing/file"),
        (("MINI_KUBE_TOKEN_FILE", "/missing/variable"), "", "/missing/variable"),
        (("MINI_KUBE_TOKEN", "sesame"), "", "invalid join token"),
        (("MINI_KUBE_TOKEN", "sesame"), "--token-file /missing/flag", "/missing/flag"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_mini-kube"));
        command.env("MINI_KUBE_CONFIG", file.path()).envs([variable]);
        let error =
            text(&command.arg("agent").args(flags.split_whitespace()).output().unwrap().stderr);
        assert!(error.contains(cause), "{variable:?} {flags}: {error}");
    }
}

#[test]
fn version_and_completions_succeed_and_usage_errors_exit_with_2() {
    let output = |line| succeeded(line, &mini_kube(line));
    assert!(output("--version").starts_with(concat!("mini-kube ", env!("CARGO_PKG_VERSION"))));
    assert!(output("completions bash").contains("--data-dir"));
    assert_eq!(mini_kube("dev").status.code(), Some(2));
}

#[test]
fn a_closed_pipe_causes_no_panic() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = Command::new(env!("CARGO_BIN_EXE_mini-kube"));
    let output = command.args(["completions", "bash"]).stdout(writer).output().unwrap();
    assert_eq!((output.status.code(), &*text(&output.stderr)), (Some(1), ""));
}
