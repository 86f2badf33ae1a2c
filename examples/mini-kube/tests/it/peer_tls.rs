//! Servers that authenticate each other, with certificates made as docs/operations/api-server.md describes.

use super::harness::{client, find, finish, succeeded, text};
use super::processes::{NAMES, World, pause};
use std::fs;
use std::path::Path;
use std::process::Output;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operations/api-server.md");

fn shell(dir: &Path, script: &str) -> Output {
    let mut shell = client(Path::new("sh"), Path::new("/dev/null"), dir);
    finish(shell.args(["-euc", script]).current_dir(dir), b"")
}

/// Runs the page's commands that contain a text, for the server of this name.
fn follow_page(dir: &Path, part: &str, name: &str) {
    let page = fs::read_to_string(PAGE).unwrap();
    let mut blocks = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let commands = blocks.find(|block| block.contains(part)).expect(part);
    // Servers of a test listen at one loopback address, and connect from another one.
    let own = quorate_seams::unused_loopback(1).unwrap()[0].ip();
    let script = format!("NAME={name} ADDRESS={own},IP:127.0.0.1\n{commands}");
    succeeded(commands, &shell(dir, &script));
}

#[test]
fn a_server_gets_a_new_certificate_and_counts_towards_the_majority_again() {
    if find("kubectl").is_none() || find("openssl").is_none() {
        return;
    }
    let files = tempfile::tempdir().unwrap();
    let dir = files.path();
    let issue = |name| follow_page(dir, "-CAkey peer-ca.key", name);
    follow_page(dir, "-out peer-ca.crt", "");
    NAMES.into_iter().for_each(issue);
    let mut world = World::start_with(3, 0, |name| {
        let at = dir.display();
        let files = format!("--peer-cert {at}/{name}.crt --peer-key {at}/{name}.key");
        format!("--peer-ca {at}/peer-ca.crt {files}").split(' ').map(str::to_owned).collect()
    });
    world.kubectl(2, "create configmap before", "");

    world.servers[2].kill();
    issue("c");
    world.servers[2].restart();
    world.servers[2].ready();
    let shown = text(&shell(dir, &format!("openssl s_client -connect {}", world.peer(2))).stdout);
    assert!(shown.contains(&fs::read_to_string(dir.join("c.crt")).unwrap()), "{shown}");

    world.servers[0].kill();
    while !world.run(2, "get configmap before --request-timeout=5s", "").status.success() {
        pause();
    }
    world.kubectl(2, "create configmap after", "");
}
