//! Clusters whose CA and tokens are generated before their first server starts.

use super::harness::{TestDir, failed, mini_kube, ok, succeeded, text};
use super::processes::{Program, Release};
use quorate_test_support::until;
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Output;

const FILES: [&str; 3] = ["credentials.json", "server-token", "join-token"];
const FIRST: &str = "server --advertise 127.0.0.1:6443 --disable-agent";
const CREDENTIALS: &str = "--credentials-file DIR/new/credentials.json";
const SECOND: &str = "server --advertise 127.0.0.1:7443 --disable-agent \
                      --join https://127.0.0.1:6443 --token-file DIR/new/server-token";

/// A directory with generated credentials in `new`. The first server has its data in `a`.
struct Site(TestDir);

impl Site {
    fn new() -> Option<Self> {
        let site = Self(TestDir::isolated()?);
        ok(&site.line("generate-credentials DIR/new"));
        Some(site)
    }

    fn line(&self, line: &str) -> String {
        line.replace("DIR", self.0.path().to_str().unwrap())
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap()
    }

    fn spawn(&self, name: &str, line: &str) -> Program {
        let line = self.line(&format!("{line} --name {name} --data-dir DIR/{name} --disable-oci"));
        Program::start(&Release::current(), &line, self.0.path().join(format!("{name}.log")))
    }

    fn start_first(&self, options: &str) -> Program {
        let mut server = self.spawn("a", &format!("{FIRST} {options}"));
        server.ready();
        server
    }

    fn kubectl(&self, line: &str) -> Output {
        self.0.run("a/kubeconfig", line, "")
    }

    /// Asks with the generated token of agents for something that it may not read.
    fn ask_with_join_token(&self) -> Output {
        let token = self.read("new/join-token");
        let user = json!({ "token": token.split_once('.').unwrap().0 });
        self.0.run_as("a/kubeconfig", user, "get --raw /api/v1/secrets")
    }
}

#[test]
fn generated_files_are_private_and_never_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let new = dir.path().join("new");
    let line = format!("generate-credentials {}", new.display());
    let output = ok(&line);
    for file in FILES {
        let mode = fs::metadata(new.join(file)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{file}");
        assert!(output.contains(file), "{output}");
    }
    let token = fs::read(new.join("join-token")).unwrap();
    fs::remove_file(new.join("credentials.json")).unwrap();
    failed(&mini_kube(&line), "exists already");
    assert!(!new.join("credentials.json").exists());
    assert_eq!(fs::read(new.join("join-token")).unwrap(), token);
}

#[test]
fn a_server_founds_no_cluster_without_its_credentials() {
    let Some(site) = Site::new() else { return };
    for (options, reason) in [
        ("--credentials-file DIR/missing", "missing: No such file"),
        ("--credentials-file DIR/new/join-token", "not the credentials of a cluster"),
    ] {
        site.spawn("a", &format!("{FIRST} {options}")).fails(reason);
    }
    site.spawn("a", &format!("server --listen 127.0.0.1 {CREDENTIALS}")).fails("fixed peers");
    assert!(!site.0.path().join("a/server.json").exists());
}

#[test]
fn machines_that_start_before_the_first_server_join_with_generated_tokens() {
    let Some(site) = Site::new() else { return };
    let tokens = ["join-token", "server-token"];
    let generated = tokens.map(|file| site.read(&format!("new/{file}")));
    for file in FILES.map(|file| format!("new/{file}")) {
        let saved = format!("\u{feff}{}\n", site.read(&file)).replace('\n', "\r\n");
        fs::write(site.0.path().join(file), saved).unwrap();
    }
    let mut agent =
        site.spawn("c", "agent --server https://127.0.0.1:6443 --token-file DIR/new/join-token");
    let mut second = site.spawn("b", SECOND);
    until("the agent waits", || agent.log().contains("retrying"));
    until("the second server waits", || second.log().contains("cannot join yet"));

    let _first = site.start_first(CREDENTIALS);
    second.ready();
    agent.ready();
    until("the node is ready", || text(&site.kubectl("get node c").stdout).contains(" Ready "));
    assert_eq!(tokens.map(|file| site.read(&format!("b/{file}"))), generated);
}

#[test]
fn a_restart_with_the_credentials_brings_back_no_expired_or_revoked_token() {
    let Some(site) = Site::new() else { return };
    let mut first = site.start_first(CREDENTIALS);
    first.switch_to(&Release::current());
    failed(&site.ask_with_join_token(), "Forbidden");

    let id: String = site.read("new/join-token").chars().take(6).collect();
    let expiration = json!({ "stringData": { "expiration": "2020-01-01T00:00:00Z" } });
    let patch = format!("-n kube-system patch secret bootstrap-token-{id} -p {expiration}");
    succeeded(&patch, &site.kubectl(&patch));
    first.switch_to(&Release::current());
    failed(&site.ask_with_join_token(), "must be logged in");

    ok(&site.line(&format!("token delete {id} --data-dir DIR/a")));
    ok(&site.line("member rotate-ca --data-dir DIR/a"));
    first.switch_to(&Release::current());
    failed(&site.ask_with_join_token(), "must be logged in");
    assert_ne!(site.read("a/join-token"), site.read("new/join-token"));
    site.spawn("b", SECOND).fails("was revoked");

    fs::remove_file(site.0.path().join("new/credentials.json")).unwrap();
    first.switch_to(&Release::current());
}

#[test]
fn a_cluster_with_another_ca_refuses_the_credentials_and_keeps_its_own() {
    let Some(site) = Site::new() else { return };
    let tokens = || ["a/join-token", "a/server-token"].map(|file| site.read(file));
    let mut first = site.start_first("");
    let before = tokens();
    first.kill();
    first.restart_with(&site.line(CREDENTIALS)).fails("has another CA");
    first.restart().ready();
    assert_eq!(tokens(), before);
}
