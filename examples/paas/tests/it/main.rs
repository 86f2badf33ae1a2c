//! Five real instances of the platform run apps, while they restart, die, stand still and are cut off.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod systemd;

use platform::{Addresses, BoxError, Platform, Signal, ask_replicas, request, retry};
use quorate_test_support::process::processes;
use quorate_test_support::{Need, netns, on_path, require, until};
use serde_json::{Value, json};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_paas");
const HELLO: &str = env!("CARGO_BIN_EXE_paas-hello");
const ALL: [usize; 5] = [0, 1, 2, 3, 4];
/// The deadline of the apps that must not run twice, in seconds.
const DEADLINE: u64 = 5;

/// Removes the containers and the image of a platform however the test ends, and waits for its shims to kill the rest.
struct Leftovers {
    dir: PathBuf,
    image: Option<String>,
}

/// Bind the two in this order, so that the platform is dropped first.
fn platform(program: &Path, addresses: Vec<Addresses>) -> Result<(Leftovers, Platform), BoxError> {
    let platform = Platform::new(program, addresses)?;
    Ok((Leftovers { dir: platform.dir().to_owned(), image: None }, platform))
}

impl Leftovers {
    /// Makes an image of the app and its libraries; `None` without an engine.
    fn import_image(&mut self) -> Option<String> {
        on_path(&["docker", "grep", "ldd", "tar", "xargs"])?;
        require(Need::Peer("a Docker Engine"), shell("docker version").is_ok())?;
        let image = format!("paas-test{}:1", self.dir.file_name()?.to_str()?.to_lowercase());
        let files = format!("{HELLO} $(ldd {HELLO} | grep -o '/[^ ]*')");
        let entry = format!(r#"--change 'ENTRYPOINT ["{HELLO}"]'"#);
        shell(&format!("tar -chf - {files} | docker import {entry} - {image}")).unwrap();
        Some(self.image.insert(image).clone())
    }
}

impl Drop for Leftovers {
    fn drop(&mut self) {
        if let Some(image) = &self.image {
            let containers = format!("docker ps -aq --filter ancestor={image}");
            drop(shell(&format!("{containers} | xargs -r docker rm -f; docker rmi {image}")));
        }
        if !std::thread::panicking() {
            until("the end of all shims", || processes(&self.dir).is_empty());
        }
    }
}

fn shell(script: &str) -> Result<(), BoxError> {
    let output = Command::new("sh").args(["-c", script]).output()?;
    if output.status.success() { Ok(()) } else { Err(format!("{script}: {output:?}").into()) }
}

async fn start_all(platform: &mut Platform) -> Result<(), BoxError> {
    ALL.into_iter().try_for_each(|instance| platform.start(instance))?;
    all_serving(platform).await
}

async fn all_serving(platform: &Platform) -> Result<(), BoxError> {
    for instance in ALL {
        platform.serving(instance).await?;
    }
    Ok(())
}

fn is_in_a_file(text: &str, dir: &Path) -> bool {
    Command::new("grep").args(["-rqsF", text]).arg(dir).status().unwrap().success()
}

#[cfg(all(feature = "docker", feature = "wasm"))]
#[tokio::test]
async fn apps_of_every_runtime_are_updated_and_outlive_restarts_and_upgrades()
-> Result<(), BoxError> {
    const SECRET: &str = "correct-horse-battery";
    let programs = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
    let [older, newer] = ["older", "newer"].map(|name| programs.path().join(name));
    [&older, &newer].into_iter().try_for_each(|link| fs::hard_link(PROGRAM, link))?;
    let (mut leftovers, mut platform) = platform(&older, Addresses::on_loopback(5)?)?;
    let Some(image) = leftovers.import_image() else { return Ok(()) };
    let component = platform.dir().join("service.wasm");
    fs::write(
        &component,
        wat::parse_str(include_str!("../../../../executors/wasm/tests/it/service.wat"))?,
    )?;
    platform.runtimes = vec!["process", "docker", "wasm"];
    start_all(&mut platform).await?;

    let mut apps = [
        ("process", json!({"image": HELLO, "replicas": 5, "secrets": {"KEY": SECRET}})),
        ("container", json!({"image": image, "runtime": "docker", "replicas": 2})),
        ("component", json!({"image": component, "runtime": "wasm"})),
    ];
    for greeting in ["one", "two"] {
        for (name, app) in &mut apps {
            app["env"] = json!({"GREETING": greeting});
            platform.deploy(name, app).await?;
        }
        for (name, _) in &apps {
            let replicas = platform.ready(name).await?;
            assert!(
                *name == "component" || replicas.iter().all(|it| it.1.starts_with(greeting)),
                "{replicas:?}"
            );
            platform.ask("GET", &format!("/{name}"), "").await?;
        }
    }
    for name in ["process", "container"] {
        let log =
            retry(async || platform.ask("GET", &format!("/apps/{name}/logs"), "").await).await?;
        assert!(log.starts_with("serving two"), "{log}");
    }

    let before = runs(&platform, &apps).await?;
    for (instance, signal) in ALL.into_iter().zip([Signal::TERM, Signal::KILL].into_iter().cycle())
    {
        platform.stop(instance, signal).await?;
        platform.program.clone_from(&newer);
        platform.start(instance)?;
        all_serving(&platform).await?;
    }
    fs::remove_file(older)?;
    for instance in ALL {
        platform.stop(instance, Signal::KILL).await?;
    }
    // Without any instance, the apps go on serving.
    for (status, answers) in &before {
        assert_eq!(ask_replicas(status).await?, *answers);
    }
    start_all(&mut platform).await?;
    assert_eq!(runs(&platform, &apps).await?, before);

    assert!(is_in_a_file("GREETING", platform.dir()) && !is_in_a_file(SECRET, platform.dir()));
    for (name, _) in &apps {
        platform.remove(name).await?;
    }
    Ok(())
}

/// The status of each app, which counts its restarts, and the answers of its replicas.
async fn runs(
    platform: &Platform,
    apps: &[(&str, Value)],
) -> Result<Vec<(Value, Vec<(usize, String)>)>, BoxError> {
    let has_ended = |it: &Value| it["program"]["state"] == "Stopped";
    let is_settled = |status: &Value| {
        let mut allocations = status["allocations"].as_array().into_iter().flatten();
        status["state"] == "Ready"
            && allocations.all(|it| has_ended(it) || it["program"]["is_healthy"] == true)
    };
    let mut runs = Vec::new();
    for (name, _) in apps {
        let status = platform.status(name, is_settled).await?;
        let answers = ask_replicas(&status).await?;
        runs.push((status, answers));
    }
    Ok(runs)
}

fn sole(lock: &Path) -> Value {
    let volume = lock.parent().unwrap();
    fs::create_dir_all(volume).unwrap();
    json!({"image": HELLO, "env": {"GREETING": "db", "LOCK": lock}, "volumes": [volume], "at_most_once": DEADLINE})
}

/// Returns the instance on which an app is ready, and makes another one the contact.
async fn home(platform: &mut Platform, name: &str) -> Result<usize, BoxError> {
    let instance = platform.ready(name).await?[0].0;
    platform.contact = (instance + 1) % ALL.len();
    Ok(instance)
}

async fn moved_from(platform: &Platform, name: &str, instance: usize) -> Result<(), BoxError> {
    retry(async || match &platform.ready(name).await?[..] {
        [(other, _)] if *other != instance => Ok(()),
        replicas => Err(format!("{name} runs as {replicas:?}").into()),
    })
    .await
}

#[tokio::test]
async fn a_process_that_forbids_it_never_runs_twice_when_its_instance_is_killed_or_paused()
-> Result<(), BoxError> {
    let (_leftovers, mut platform) = platform(PROGRAM.as_ref(), Addresses::on_loopback(5)?)?;
    let lock = platform.dir().join("volume/lock");
    start_all(&mut platform).await?;
    platform.deploy("db", &sole(&lock)).await?;

    let killed = home(&mut platform, "db").await?;
    platform.stop(killed, Signal::KILL).await?;
    moved_from(&platform, "db", killed).await?;
    platform.start(killed)?;
    all_serving(&platform).await?;

    let paused = home(&mut platform, "db").await?;
    platform.signal(paused, Signal::STOP)?;
    moved_from(&platform, "db", paused).await?;
    platform.signal(paused, Signal::CONT)?;
    all_serving(&platform).await?;

    let mut updated = sole(&lock);
    updated["env"]["GREETING"] = json!("updated");
    platform.deploy("db", &updated).await?;
    assert!(platform.ready("db").await?[0].1.starts_with("updated"));
    assert_eq!(fs::read_to_string(&lock)?, "");

    // The app does notice a second copy.
    platform.deploy("copy", &sole(&lock)).await?;
    platform.ready("copy").await?;
    assert_ne!(fs::read_to_string(&lock)?, "");
    Ok(())
}

#[cfg(feature = "docker")]
#[tokio::test]
async fn a_container_that_forbids_it_never_runs_twice_when_its_instance_is_killed()
-> Result<(), BoxError> {
    let (mut leftovers, mut platform) = platform(PROGRAM.as_ref(), Addresses::on_loopback(5)?)?;
    let Some(image) = leftovers.import_image() else { return Ok(()) };
    let volume = platform.dir().join("volume");
    platform.runtimes = vec!["docker"];
    start_all(&mut platform).await?;
    let mut app = sole(&volume.join("lock"));
    app["image"] = json!(image);
    app["runtime"] = json!("docker");
    platform.deploy("db", &app).await?;

    let killed = home(&mut platform, "db").await?;
    platform.stop(killed, Signal::KILL).await?;
    moved_from(&platform, "db", killed).await?;
    assert_eq!(fs::read_to_string(volume.join("lock"))?, "");
    platform.remove("db").await
}

/// Each instance has a network namespace, and the test's own is the router between them. So the test still reaches the
/// apps of an instance that is cut off from the others.
#[tokio::test]
async fn a_partition_stops_only_the_app_that_must_not_run_twice() -> Result<(), BoxError> {
    let privilege = Need::Privilege("CAP_SYS_ADMIN, for network namespaces");
    if on_path(&["ip"]).and_then(|()| require(privilege, netns::own_network())).is_none() {
        return Ok(());
    }
    let addresses = (0..5).map(|net| Addresses {
        cluster: SocketAddr::from(([10, 0, net, 2], 7400)),
        http: SocketAddr::from(([10, 0, net, 2], 8000)),
    });
    let (_leftovers, mut platform) = platform(PROGRAM.as_ref(), addresses.collect())?;
    for instance in ALL {
        let namespace = netns::neighbour(&format!("link{instance}"), &format!("10.0.{instance}"));
        forward(instance, true)?;
        netns::inside(&namespace, || {
            netns::run(&format!("ip route add default via 10.0.{instance}.1"));
            platform.start(instance)
        })?;
    }
    all_serving(&platform).await?;
    let lock = platform.dir().join("volume/lock");
    platform.deploy("db", &sole(&lock)).await?;
    let isolated = home(&mut platform, "db").await?;
    platform
        .deploy("web", &json!({"image": HELLO, "env": {"GREETING": "web"}, "replicas": 5}))
        .await?;
    let web = platform.status("web", |status| status["state"] == "Ready").await?;
    let answers = ask_replicas(&web).await?;
    assert!(answers.iter().any(|(instance, _)| *instance == isolated), "{answers:?}");

    forward(isolated, false)?;
    moved_from(&platform, "db", isolated).await?;
    assert_eq!(ask_replicas(&web).await?, answers);
    forward(isolated, true)?;
    all_serving(&platform).await?;
    platform.ready("web").await?;
    assert_eq!(fs::read_to_string(&lock)?, "");
    Ok(())
}

/// Sets whether the router passes on the packets of an instance.
fn forward(instance: usize, is_on: bool) -> std::io::Result<()> {
    fs::write(
        format!("/proc/sys/net/ipv4/conf/link{instance}/forwarding"),
        u8::from(is_on).to_string(),
    )
}

#[tokio::test]
async fn no_route_answers_without_the_token() -> Result<(), BoxError> {
    let (_leftovers, mut platform) = platform(PROGRAM.as_ref(), Addresses::on_loopback(3)?)?;
    let without = Command::new(PROGRAM)
        .arg("127.0.0.1:0")
        .arg(platform.dir())
        .env_remove("PAAS_TOKEN")
        .output()?;
    assert!(String::from_utf8(without.stderr)?.contains("set PAAS_TOKEN"));
    (0..3).try_for_each(|instance| platform.start(instance))?;
    platform.serving(0).await?;
    let app = json!({"image": HELLO}).to_string();
    for (method, path) in [
        ("PUT", "apps/a"),
        ("GET", "apps/a"),
        ("DELETE", "apps/a"),
        ("GET", "apps/a/logs"),
        ("GET", "a"),
    ] {
        for token in ["", "wrong"] {
            let url = format!("http://{}/{path}", platform.addresses[0].http);
            let error = request(method, &url, token, &app).await.unwrap_err();
            assert!(error.to_string().starts_with("status 401"), "{method} {path}: {error}");
        }
    }
    Ok(())
}

#[test]
fn the_program_has_at_most_160_lines() {
    assert!(include_str!("../../main.rs").lines().count() <= 160);
}
