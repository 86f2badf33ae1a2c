//! Servers that authenticate each other, with certificates made by the commands in the docs.

use super::harness::{below, client, finish, succeeded, text};
use super::processes::{NAMES, Release, World};
use quorate_test_support::{installed, until};
use std::fs;
use std::path::Path;
use std::process::Output;

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs");

fn shell(dir: &Path, script: &str) -> Output {
    let mut shell = client(Path::new("sh"), Path::new("/dev/null"), dir);
    finish(shell.args(["-euc", script]).current_dir(dir), b"")
}

/// Runs the code block that contains a text, from any page, for the server of this name.
fn run_documented(dir: &Path, part: &str, name: &str) {
    let pages = below(Path::new(DOCS)).into_iter().filter_map(|page| fs::read_to_string(page).ok());
    let pages: String = pages.collect();
    let mut blocks = pages.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let commands = blocks.find(|block| block.contains(part)).expect(part);
    // Servers of a test listen at one loopback address, and connect from another one.
    let own = quorate_seams::unused_loopback(1).unwrap()[0].ip();
    let script = format!("NAME={name} ADDRESS={own},IP:127.0.0.1\n{commands}");
    succeeded(commands, &shell(dir, &script));
}

#[test]
fn a_server_gets_a_new_certificate_and_counts_towards_the_majority_again() {
    let Some(_) = installed("openssl") else { return };
    let files = tempfile::tempdir().unwrap();
    let dir = files.path();
    let issue = |name| run_documented(dir, "-CAkey peer-ca.key", name);
    run_documented(dir, "-out peer-ca.crt", "");
    NAMES.into_iter().for_each(issue);
    let at = dir.display();
    let tls = |name: &str| {
        format!("--peer-ca {at}/peer-ca.crt --peer-cert {at}/{name}.crt --peer-key {at}/{name}.key")
    };
    let Some(mut world) = World::of_servers(&Release::current(), 3, tls) else { return };
    world.kubectl(2, "create configmap before", "");

    world.servers[2].kill();
    issue("c");
    world.servers[2].restart().ready();
    let shown = text(&shell(dir, &format!("openssl s_client -connect {}", world.peer(2))).stdout);
    assert!(shown.contains(&fs::read_to_string(dir.join("c.crt")).unwrap()), "{shown}");

    world.servers[0].kill();
    until("the others have a quorum", || {
        world.run(2, "get configmap before --request-timeout=5s", "").status.success()
    });
    world.kubectl(2, "create configmap after", "");
}
