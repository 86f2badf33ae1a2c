//! What a process can access on its machine, as described in docs/operations/security.md: tasks try to access
//! a file, a process and a socket of these tests.

use crate::support::{Node, permit, pod};
use quorate_executor::{Error, Executor, Seccomp, Security};
use quorate_test_support::{Need, require};
use rustix::process::geteuid;
use std::net::{Ipv4Addr, TcpListener};

/// A file of the test's user, in a directory that everybody may enter.
struct UserFile {
    dir: tempfile::TempDir,
}

impl UserFile {
    fn new(mode: u32) -> Self {
        let note = Self { dir: tempfile::tempdir().unwrap() };
        std::fs::write(note.path(), "written\n").unwrap();
        permit(note.path().as_ref(), mode);
        permit(note.dir.path(), 0o755);
        note
    }

    fn path(&self) -> String {
        self.dir.path().join("note").display().to_string()
    }
}

/// The output of a script that runs to its end; `None` if tasks cannot have this security context.
async fn said(security: Security, script: &str) -> Option<Vec<String>> {
    let node = Node::new();
    let mut spec = node.shell(&pod(), "main", script);
    spec.security = security;
    let created = node.executor.create_task(&spec).await;
    assert!(matches!(created, Ok(()) | Err(Error::Unsupported { .. })), "{created:?}");
    require(Need::Platform("support for this securityContext"), created)?;
    Some(node.output(&spec).await.iter().map(|line| line.replacen("stdout F ", "", 1)).collect())
}

/// A line from this process's own status.
fn own_status(name: &str) -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    status.lines().find(|line| line.starts_with(name)).unwrap().to_owned()
}

#[tokio::test]
async fn a_process_has_the_access_of_the_agents_user() {
    let (note, own) = (UserFile::new(0o600), std::process::id());
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    // In the format of the kernel's list.
    let (host, port) = (u32::from_ne_bytes([127, 0, 0, 1]), listener.local_addr().unwrap().port());
    // Signal 0 only checks whether other signals could be sent.
    let script = format!(
        "id -u; cat {note}; echo changed >{note}; kill -0 {own} && echo may end it; \
         grep -c '{host:08X}:{port:04X} 00000000:0000 0A' /proc/net/tcp; grep Seccomp: /proc/self/status",
        note = note.path()
    );
    let said = said(Security::default(), &script).await.unwrap();
    let user = geteuid().as_raw().to_string();
    let calls = own_status("Seccomp:");
    assert_eq!(said, [user.as_str(), "written", "may end it", "1", calls.as_str()]);
    assert_eq!(std::fs::read_to_string(note.path()).unwrap(), "changed\n");
}

#[tokio::test]
async fn run_as_user_has_only_that_users_access() {
    let Some(()) = require(Need::Privilege("root"), geteuid().is_root()) else { return };
    let (open, closed, own) = (UserFile::new(0o644), UserFile::new(0o600), std::process::id());
    let script = format!(
        "id -u; id -g; cat {}; cat {} 2>/dev/null || echo closed; kill -0 {own} 2>/dev/null || echo may not end it",
        open.path(),
        closed.path()
    );
    let security = Security { user: Some(4321), ..Security::default() };
    let Some(said) = said(security, &script).await else { return };
    // Without runAsGroup, it is in the group root.
    assert_eq!(said, ["4321", "0", "written", "closed", "may not end it"]);
}

#[tokio::test]
async fn privileged_adds_no_capabilities_beyond_the_agents() {
    let script = "grep Cap /proc/self/status";
    let security = Security { privileged: true, ..Security::default() };
    let Some(privileged) = said(security, script).await else { return };
    assert_eq!(Some(privileged), said(Security::default(), script).await);
}

#[tokio::test]
async fn the_seccomp_filter_leaves_privilege_escalation_to_its_own_setting() {
    let Some(()) = require(Need::Privilege("root"), geteuid().is_root()) else { return };
    for no_new_privileges in [false, true] {
        let (seccomp, user) = (Seccomp::RuntimeDefault, Some(4321));
        let security = Security { seccomp, user, no_new_privileges, ..Security::default() };
        let script = "grep -E '^(NoNewPrivs|Seccomp):' /proc/self/status";
        let Some(said) = said(security, script).await else { return };
        let set =
            if no_new_privileges { "NoNewPrivs:\t1".into() } else { own_status("NoNewPrivs") };
        assert_eq!(said, [set.as_str(), "Seccomp:\t2"]);
    }
}

#[tokio::test]
async fn a_read_only_root_denies_writes_and_allows_reads() {
    let note = UserFile::new(0o600);
    let script = format!(
        "cat {note}; (echo changed >{note}) 2>/dev/null || echo not written; echo >/dev/null && echo dev; \
         echo 500 >/proc/self/oom_score_adj && echo proc",
        note = note.path()
    );
    let security = Security { read_only_root: true, ..Security::default() };
    let Some(said) = said(security, &script).await else { return };
    assert_eq!(said, ["written", "not written", "dev", "proc"]);
}
