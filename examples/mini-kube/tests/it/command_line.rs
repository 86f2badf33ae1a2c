//! The parts of the command line that need a process: variables, exit codes and output.

use super::harness::{failed, mini_kube, ok, program, succeeded, text};

#[test]
fn options_come_from_the_environment_unless_the_command_line_has_them() {
    let run = |line: &str| {
        let mut command = program(line);
        command.env("MINI_KUBE_KUBECONFIG", "/missing/variable").env("MINI_KUBE_DATA_DIR", "");
        command.env("MINI_KUBE_TOKEN", "sesame").env("MINI_KUBE_POD_NETWORKS", "1");
        command.output().unwrap()
    };
    for (line, cause) in [
        ("store status", "/missing/variable"),
        ("store status --data-dir /missing/option", "/missing/option/kubeconfig"),
        ("dev --data-dir /dev/null/d --shared-network", "exclude each other"),
    ] {
        failed(&run(line), cause);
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
        let mut command = program(&format!("agent {flags}"));
        command.env("MINI_KUBE_CONFIG", file.path()).envs([variable]);
        failed(&command.output().unwrap(), cause);
    }
}

#[test]
fn version_and_completions_succeed_and_usage_errors_exit_with_2() {
    assert!(ok("--version").starts_with(concat!("mini-kube ", env!("CARGO_PKG_VERSION"))));
    assert!(ok("completions bash").contains("--data-dir"));
    assert_eq!(mini_kube("dev").status.code(), Some(2));
}

#[test]
fn a_closed_pipe_causes_no_panic() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = program("completions bash").stdout(writer).output().unwrap();
    assert_eq!((output.status.code(), &*text(&output.stderr)), (Some(1), ""));
}

#[test]
fn commands_for_servers_recognize_the_directory_of_an_agent() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("node.pem"), "").unwrap();
    for command in [
        "token create",
        "status",
        "member list",
        "store status",
        "certificate list",
        "blob list",
        "push program",
        "salvage backup",
        "force-new-cluster",
    ] {
        let output = mini_kube(&format!("{command} --data-dir {}", dir.path().display()));
        failed(&output, "of an agent: run this command on a server");
    }
}

#[test]
fn a_backup_is_not_written_to_a_url() {
    for command in ["store backup", "salvage"] {
        failed(&mini_kube(&format!("{command} s3://backups/a --data-dir /missing")), "--backup-s3");
    }
}
