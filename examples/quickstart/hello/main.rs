//! The demo's workload: a small HTTP server.
//!
//! `hello --listen ADDRESS:PORT` answers `GET /` with a greeting, its pod, its node and its version, and `/healthz`
//! and `/readyz` with `ok`. The version is the name of its executable file. After SIGTERM it serves until
//! connections stop arriving, answers all that it has, and exits.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use std::env;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

/// As in Kubernetes, SIGTERM may come before the proxy has learnt that the pod is terminating, and by any length of time.
/// Closing the listener resets connections that arrive at that moment, so it stays open until none has come for this long.
/// A later one is refused, and the proxy takes it to another pod.
const QUIET: Duration = Duration::from_millis(500);

struct Identity {
    greeting: String,
    pod: String,
    node: String,
    version: String,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> io::Result<()> {
    let args: Vec<String> = env::args().collect();
    let [_, flag, address] = &args[..] else { return usage() };
    if flag != "--listen" {
        return usage();
    }
    let identity = Arc::new(Identity::read());
    let mut term = signal(SignalKind::terminate())?;
    let listener = TcpListener::bind(address).await?;
    println!("hello {} listens on {}", identity.version, listener.local_addr()?);
    let (mut requests, mut draining) = (JoinSet::new(), false);
    loop {
        tokio::select! {
            biased;
            _ = term.recv(), if !draining => {
                println!("told to stop, draining");
                draining = true;
            }
            // An error here means that the client closed the connection.
            Some(_) = requests.join_next() => {}
            accepted = listener.accept() => drop(requests.spawn(answer(accepted?.0, identity.clone()))),
            () = quiet(), if draining => break,
        }
    }
    // The kernel may have accepted connections that the runtime has not heard of yet.
    let listener = listener.into_std()?;
    while let Ok((stream, _)) = listener.accept() {
        stream.set_nonblocking(true)?;
        requests.spawn(answer(TcpStream::from_std(stream)?, identity.clone()));
    }
    drop(listener);
    println!("no longer listening");
    requests.join_all().await;
    Ok(())
}

fn usage() -> io::Result<()> {
    Err(io::Error::new(io::ErrorKind::InvalidInput, "usage: hello --listen ADDRESS:PORT"))
}

#[allow(clippy::disallowed_methods, reason = "a workload outside the cluster has its own time")]
async fn quiet() {
    tokio::time::sleep(QUIET).await;
}

impl Identity {
    fn read() -> Self {
        let variable = |name: &str| env::var(name).unwrap_or_else(|_| format!("no {name}"));
        let program = env::current_exe().unwrap_or_default();
        let version = program.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Self {
            greeting: variable("GREETING"),
            pod: variable("POD_NAME"),
            node: variable("NODE_NAME"),
            version,
        }
    }

    fn answer(&self, path: &str) -> (&'static str, String) {
        match path {
            "/" => {
                let Self { greeting, pod, node, version } = self;
                ("200 OK", format!("{greeting}\npod: {pod}\nnode: {node}\nversion: {version}\n"))
            }
            "/healthz" | "/readyz" => ("200 OK", "ok\n".to_owned()),
            other => ("404 Not Found", format!("no {other} here\n")),
        }
    }
}

async fn answer(mut stream: TcpStream, identity: Arc<Identity>) -> io::Result<()> {
    let mut request = Vec::with_capacity(1024);
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        if request.len() > 16 * 1024 || stream.read_buf(&mut request).await? == 0 {
            return Ok(());
        }
    }
    let head = String::from_utf8_lossy(&request);
    let path = head.split_whitespace().nth(1).unwrap_or("/").to_owned();
    let (status, body) = identity.answer(&path);
    let length = body.len();
    let text = format!(
        "HTTP/1.1 {status}\r\ncontent-type: text/plain\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}"
    );
    stream.write_all(text.as_bytes()).await?;
    stream.shutdown().await
}
