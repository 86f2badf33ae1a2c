//! The tests of `programs` with containers. Their images consist of programs of this machine: nothing is downloaded.

use super::blocking::BlockingCluster;
use super::cluster::PYTHON;
use super::machine::with_machine;
use super::programs::{
    CACHE, NGINX, POSTGRES, REDIS, REDIS_CLIENT, WEB, database, finds_its_primary, keeps_its_data,
    meet, share_a_node,
};
use quorate::docker::{DockerExecutor, DockerOptions};
use quorate::executor::{Executor, Health};
use quorate::seams::Seams;
use quorate_test_support::{Need, require};
use serde_json::json;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The socket of the Docker Engine in `DOCKER_HOST`, or the default one.
fn engine() -> PathBuf {
    let named = std::env::var("DOCKER_HOST").unwrap_or_default();
    named.strip_prefix("unix://").unwrap_or("/var/run/docker.sock").into()
}

/// A tar archive of these files and programs, with all shared libraries that they need.
fn archive(programs: &[&str], files: &[&str]) -> Vec<u8> {
    // Python's module for TLS has shared libraries of its own.
    let modules = files.iter().filter_map(|dir| fs::read_dir(format!("{dir}/lib-dynload")).ok());
    let modules = modules.flatten().map(|module| module.unwrap().path());
    let modules = modules.filter(|path| path.to_string_lossy().contains("/_ssl."));
    let linked = Command::new("ldd").args(programs).args(modules).output().unwrap().stdout;
    let linked = String::from_utf8_lossy(&linked).into_owned();
    let libraries = linked.split_whitespace().filter(|word| word.starts_with('/'));
    // `ldd` also prints the name of each program, with a colon.
    let libraries = libraries.filter(|word| !word.ends_with(':'));
    let all = programs.iter().chain(files).copied().chain(libraries);
    let all: BTreeSet<&str> = all.map(|file| file.trim_start_matches('/')).collect();
    let mut tar = Command::new("tar");
    // Links are replaced by their targets.
    tar.args(["-C", "/", "-c", "--dereference", "--hard-dereference", "--exclude=bitcode"]);
    // The modules of nginx would need further libraries.
    tar.arg("--exclude=modules-enabled");
    let made = tar.args(all).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    made.stdout
}

/// A manifest with containers of an image in place of the processes that run these programs.
fn in_containers(manifest: &str, programs: &[&str], image: &str) -> String {
    let mut found = BTreeSet::new();
    let lines = manifest.lines().map(|line| {
        let (indent, text) = line.split_at(line.len() - line.trim_start().len());
        let program = text.strip_prefix("image: file://");
        if let Some(program) = program.filter(|program| programs.contains(program)) {
            found.insert(program);
            format!("{indent}image: {image}\n{indent}command: [{program}]\n")
        } else if text.starts_with("terminationGracePeriodSeconds:") {
            format!("{line}\n{indent}runtimeClassName: docker\n")
        } else {
            format!("{line}\n")
        }
    });
    let containers = lines.collect();
    assert_eq!(found, programs.iter().copied().collect(), "{manifest}");
    containers
}

/// Runs a test with a cluster that has Docker, and the name of an image with these programs and files.
fn with_image(
    name: &'static str,
    (programs, files): (&'static [&str], &'static [&str]),
    test: impl FnOnce(&BlockingCluster, &str) + Send + 'static,
) {
    with_machine(&[programs, files].concat(), move |machine| {
        let (dir, runtime) = (tempfile::tempdir().unwrap(), &machine.runtime);
        let mut options = DockerOptions::new(name, dir.path().join("notes"));
        options.socket = engine();
        let connected = DockerExecutor::connect(options, Seams::system());
        let executor = runtime.block_on(connected).unwrap();
        let health = match runtime.block_on(executor.health()) {
            Health::Unhealthy(reason) => Err(reason),
            _ => Ok(()),
        };
        let Some(()) = require(Need::Peer("a Docker Engine"), health) else { return };
        let image = format!("quorate-test-{name}-{}:1", std::process::id());
        let rootfs = archive(programs, files);
        let entry = ["/bin/sh".to_owned()];
        runtime.block_on(executor.import(rootfs.into(), &image, &entry)).unwrap();
        machine.run(machine.builder().docker(engine()), |cluster| test(cluster, &image));
        runtime.block_on(executor.remove_image(&image)).unwrap();
    });
}

#[test]
fn containers_that_listen_at_the_same_port_are_found_by_name() {
    let files = &["/usr/lib/python3.11"];
    with_image("python", (&[PYTHON, "/bin/sh"], files), |cluster, image| {
        let python = |program: &str| {
            let command = [PYTHON, "-c", program];
            format!("{{name: main, image: '{image}', command: {command:?}}}")
        };
        meet(cluster, "docker", python);
    });
}

#[test]
fn postgresql_in_a_container_has_its_data_after_it_was_killed() {
    const PROGRAMS: &[&str] =
        &["/usr/lib/postgresql/15/bin/postgres", "/usr/lib/postgresql/15/bin/initdb", "/bin/sh"];
    const FILES: &[&str] = &[
        "/usr/lib/postgresql/15/lib",
        "/usr/share/postgresql/15",
        "/usr/share/zoneinfo",
        "/etc/passwd",
        // For the test, not for the image.
        "/usr/bin/psql",
    ];
    with_image("postgres", (PROGRAMS, FILES), |cluster, image| {
        let postgres = format!("{POSTGRES}/postgres");
        let manifest = in_containers(&database(), &["/bin/sh", &postgres], image);
        keeps_its_data(cluster, &manifest);
    });
}

#[test]
fn three_containers_with_nginx_share_a_node() {
    const FILES: &[&str] = &["/etc/nginx", "/etc/passwd", "/etc/group", "/var/lib/nginx"];
    with_image("nginx", (&[NGINX, "/bin/sh"], FILES), |cluster, image| {
        share_a_node(cluster, &in_containers(WEB, &[NGINX], image));
    });
}

#[test]
fn a_container_with_redis_finds_its_primary_by_name() {
    // The client is for the test, not for the image.
    with_image("redis", (&[REDIS, "/bin/sh"], &[REDIS_CLIENT]), |cluster, image| {
        finds_its_primary(cluster, &in_containers(CACHE, &[REDIS], image));
    });
}

#[test]
fn containers_share_processes_and_have_their_sysctls() {
    const WAITS: &str = "echo one >/dev/shm/said; until test -e /dev/shm/heard; do sleep 0.1; done";
    const CHECKS: &str = "until test -s /dev/shm/said; do sleep 0.1; done
        trap 'echo >/dev/shm/heard' EXIT
        test $(cat /proc/sys/kernel/shm_rmid_forced) = 1
        test $(cat /proc/sys/net/ipv4/tcp_fin_timeout) = 17
        grep -q 'echo [o]ne' /proc/[0-9]*/cmdline";
    const PROGRAMS: &[&str] = &["/bin/sh", "/bin/cat", "/bin/grep", "/bin/sleep"];
    with_image("shared", (PROGRAMS, &[]), |cluster, image| {
        let containers = [("waits", WAITS), ("checks", CHECKS)].map(
            |(name, script)| json!({"name": name, "image": image, "command": ["/bin/sh", "-ec", script]}),
        );
        let sysctls = [("kernel.shm_rmid_forced", "1"), ("net.ipv4.tcp_fin_timeout", "17")]
            .map(|(name, value)| json!({"name": name, "value": value}));
        let spec = json!({
            "runtimeClassName": "docker", "restartPolicy": "Never", "shareProcessNamespace": true,
            "securityContext": {"sysctls": sysctls}, "containers": containers,
        });
        let pod =
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "both"}, "spec": spec});
        cluster.run(&pod.to_string());
    });
}
