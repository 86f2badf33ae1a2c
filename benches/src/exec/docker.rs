//! The overhead of the Docker executor compared with the engine's own create and start, alternately
//! and with the same image.

use super::task::{end, start, task};
use crate::Outcome;
use crate::figure::{Figure, quantile};
use quorate::executor::TaskSpec;
use quorate::seams::{OsRandom, Random, Seams};
use quorate_conformance::Probe;
use quorate_docker::{DockerExecutor, DockerOptions};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

const ROUNDS: usize = 40;
/// The argument of the probe that makes it idle.
const COMMAND: &str = "hang";

struct Fixture {
    dir: tempfile::TempDir,
    executor: Arc<DockerExecutor>,
    socket: PathBuf,
    image: String,
}

impl Fixture {
    async fn new() -> Outcome<Self> {
        let dir = tempfile::tempdir()?;
        let unique = format!("{:016x}", OsRandom.next_u128() >> 64);
        let options = DockerOptions::new(format!("bench-{unique}"), dir.path().join("notes"));
        let socket = options.socket.clone();
        let executor = DockerExecutor::connect(options, Seams::system()).await?;
        let image = format!("quorate-bench-{unique}:1");
        let rootfs = Probe::build(dir.path())?.rootfs()?;
        executor.import(rootfs.into(), &image, &[Probe::IN_IMAGE.to_owned()]).await?;
        Ok(Self { dir, executor, socket, image })
    }

    fn task(&self) -> TaskSpec {
        let mut spec = task(self.dir.path(), &self.image);
        spec.args = vec![COMMAND.to_owned()];
        spec
    }

    /// Milliseconds from an assignment to a running container.
    async fn ours(&self) -> Outcome<f64> {
        let (spec, begin) = (self.task(), Instant::now());
        start(&*self.executor, &spec).await?;
        let took = begin.elapsed().as_secs_f64() * 1e3;
        end(&*self.executor, &spec).await?;
        Ok(took)
    }

    /// The same through the engine's API only.
    async fn engines(&self) -> Outcome<f64> {
        let host = json!({"NetworkMode": "host", "LogConfig": {"Type": "local"}});
        let container = json!({"Image": self.image, "Cmd": [COMMAND], "HostConfig": host});
        let begin = Instant::now();
        let made = ask(&self.socket, "POST", "/containers/create", &container).await?;
        let id = made["Id"].as_str().ok_or("the engine names no container")?;
        ask(&self.socket, "POST", &format!("/containers/{id}/start"), &json!({})).await?;
        let took = begin.elapsed().as_secs_f64() * 1e3;
        ask(&self.socket, "DELETE", &format!("/containers/{id}?force=1"), &json!({})).await?;
        Ok(took)
    }
}

/// Sends one request on a new connection. Returns the response's JSON, if any.
async fn ask(socket: &Path, method: &str, path: &str, body: &Value) -> Outcome<Value> {
    let mut stream = UnixStream::connect(socket).await?;
    let body = body.to_string();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: engine\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(format!("{head}{body}").as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    let (head, said) = answer.split_once("\r\n\r\n").ok_or("the engine does not answer")?;
    if !head.starts_with("HTTP/1.1 2") {
        return Err(format!("{method} {path}: {answer}").into());
    }
    Ok(serde_json::from_str(said).unwrap_or_default())
}

/// Measures both and prints the difference.
pub(crate) async fn run() -> Outcome<()> {
    Figure::heading();
    let place = Fixture::new().await?;
    let (mut ours, mut engines) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        engines.push(place.engines().await?);
        ours.push(place.ours().await?);
    }
    let median = |values: &mut Vec<f64>| {
        values.sort_by(f64::total_cmp);
        quantile(values, 0.5)
    };
    let added = vec![median(&mut ours) - median(&mut engines)];
    place.executor.remove_image(&place.image).await?;
    let figure = |name, target, values| Figure { name, unit: "ms", target, values }.print();
    figure("create and start, the engine alone", "", engines);
    figure("assignment to running container", "", ours);
    figure("what the executor adds", "<= 25 ms", added);
    Ok(())
}
