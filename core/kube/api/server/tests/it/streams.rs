//! `exec`, `cp` and `port-forward` with the real kubectl, in this machine's version and in 1.20, and with the
//! protocols of client libraries. Commands run as processes of this machine; ports are those of an echo
//! server.

use crate::script::Kubectl;
use crate::world::{World, create, listen, pod};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::channel::mpsc;
use futures::stream::{BoxStream, StreamExt, iter, once, select, unfold};
use futures::{SinkExt, sink};
use hyper::header::{AUTHORIZATION, ORIGIN, SEC_WEBSOCKET_PROTOCOL};
use quorate_macros::async_impl;
use quorate_resources::ObjectKey;
use quorate_seams::{Task, spawn, spawn_detached};
use quorate_server::access::{Access, Tokens};
use quorate_server::{
    Api, LogQuery, PodCommand, PodConnection, PodLogs, PodOutput, PodSession, PodStreamError,
    PodStreams, Server,
};
use quorate_test_support::eventually;
use serde_json::json;
use std::io;
use std::net::SocketAddr;
use std::process::{Output, Stdio};
use std::sync::Arc;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async};

/// A node whose containers are this machine, and whose ports are all the same.
#[derive(Debug)]
struct Machine {
    echo: SocketAddr,
}

#[async_impl]
impl PodStreams for Machine {
    async fn exec(
        &self,
        _: &ObjectKey,
        _: &str,
        command: &PodCommand,
    ) -> Result<PodSession, PodStreamError> {
        let (program, arguments) = command.command.split_first().unwrap();
        let child = Command::new(program)
            .args(arguments)
            .stdin(if command.stdin { Stdio::piped() } else { Stdio::null() })
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn();
        Ok(session(child.map_err(PodStreamError::of)?))
    }

    async fn attach(&self, _: &ObjectKey, _: &str, _: bool) -> Result<PodSession, PodStreamError> {
        Err(PodStreamError("there is nothing to join".to_owned()))
    }

    async fn connect(&self, _: &ObjectKey, port: u16) -> Result<PodConnection, PodStreamError> {
        if port != 7 {
            return Err(PodStreamError("nobody listens".to_owned()));
        }
        let stream = TcpStream::connect(self.echo).await.map_err(PodStreamError::of)?;
        Ok(Box::new(stream))
    }
}

#[async_impl]
impl PodLogs for Machine {
    async fn output(
        &self,
        _: &ObjectKey,
        container: &str,
        _: &LogQuery,
        _: bool,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, String> {
        Ok(iter([Ok(Bytes::from(format!("{container} is alive\n")))]).boxed())
    }
}

fn session(mut child: Child) -> PodSession {
    let (input, mut inputs) = mpsc::channel::<Bytes>(4);
    if let Some(mut stdin) = child.stdin.take() {
        drop(spawn_detached(async move {
            while let Some(bytes) = inputs.next().await {
                if stdin.write_all(&bytes).await.is_err() {
                    return;
                }
            }
        }));
    }
    let stdout = pieces(child.stdout.take().unwrap()).map(|bytes| Ok(PodOutput::Stdout(bytes)));
    let stderr = pieces(child.stderr.take().unwrap()).map(|bytes| Ok(PodOutput::Stderr(bytes)));
    let end = once(async move {
        let status = child.wait().await.map_err(PodStreamError::of)?;
        Ok(PodOutput::Exited(status.code().unwrap_or(-1)))
    });
    PodSession {
        input: Box::pin(input.sink_map_err(PodStreamError::of)),
        resize: Box::pin(sink::drain().sink_map_err(PodStreamError::of)),
        output: select(stdout, stderr).chain(end).boxed(),
    }
}

fn pieces(from: impl AsyncRead + Send + Unpin + 'static) -> BoxStream<'static, Bytes> {
    unfold(from, |mut from| async move {
        let mut buffer = vec![0; 8192];
        let length = from.read(&mut buffer).await.ok().filter(|length| *length > 0)?;
        buffer.truncate(length);
        Some((buffer.into(), from))
    })
    .boxed()
}

async fn echo(listener: TcpListener) {
    while let Ok((mut stream, _)) = listener.accept().await {
        drop(spawn_detached(async move {
            let (mut from, mut to) = stream.split();
            let _ = tokio::io::copy(&mut from, &mut to).await;
            let _ = to.shutdown().await;
        }));
    }
}

/// A control plane with a pod `box` that can be reached.
struct Fixture {
    server: Server,
    _world: World,
    _echo: Task<()>,
}

impl Fixture {
    async fn start(access: Access) -> Self {
        let world = World::start().await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let machine = Machine { echo: listener.local_addr().unwrap() };
        let api = Api::new(world.objects.clone()).with_access(access);
        let machine = Arc::new(machine);
        let api = api.with_streams(machine.clone()).with_logs(machine);
        let server = listen(api).await;
        create(&world.objects, pod("box", "any")).await;
        let key = ObjectKey::namespaced("default", "box");
        let kind = quorate_resources::GroupKind::new("", "Pod");
        let phase =
            async || world.objects.get(&kind, &key).await.unwrap().body["status"]["phase"].clone();
        eventually("running", async || phase().await == "Running").await;
        Self { server, _world: world, _echo: spawn(echo(listener)) }
    }

    fn kubectl(&self, program: &std::path::Path, arguments: &[&str]) -> Command {
        let mut command = Command::new(program);
        command
            .arg("--server")
            .arg(format!("http://{}", self.server.address()))
            .args(arguments)
            .env("KUBECONFIG", "/dev/null")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command
    }

    /// Runs kubectl until it ends, with some input.
    async fn run(&self, program: &std::path::Path, arguments: &[&str], input: &[u8]) -> Output {
        let mut child = self.kubectl(program, arguments).spawn().unwrap();
        let (mut stdin, input) = (child.stdin.take().unwrap(), input.to_vec());
        let writing = spawn(async move {
            // A command may end before it has read everything.
            let _ = stdin.write_all(&input).await;
        });
        let output = child.wait_with_output().await.unwrap();
        writing.stop().await;
        output
    }

    async fn websocket(
        &self,
        path: &str,
        protocol: &str,
    ) -> Result<WebSocketStream<TcpStream>, Error> {
        let address = self.server.address();
        let url = format!("ws://{address}/api/v1/namespaces/default/pods/box/{path}");
        let mut request = url.into_client_request().unwrap();
        request.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, protocol.parse().unwrap());
        request.headers_mut().insert(AUTHORIZATION, "Bearer bob-token".parse().unwrap());
        // Go's library always sends one.
        request.headers_mut().insert(ORIGIN, "http://localhost".parse().unwrap());
        let stream = TcpStream::connect(address).await.unwrap();
        Ok(client_async(request, stream).await?.0)
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Bytes that are hard to compress.
fn noise(length: usize) -> Vec<u8> {
    let mut state = 0x9e37_79b9_u32;
    let mut next = || {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        state.to_be_bytes()[0]
    };
    (0..length).map(|_| next()).collect()
}

async fn commands(kubectl: Kubectl) {
    let Some(program) = kubectl.find() else { return };
    let fixture = Fixture::start(Access::open()).await;
    let script = "echo to be heard; echo a complaint >&2; exit 7";
    let output = fixture.run(&program, &["exec", "box", "--", "sh", "-c", script], b"").await;
    assert_eq!(output.status.code(), Some(7), "{output:?}");
    assert_eq!(text(&output.stdout), "to be heard\n");
    let complaint = text(&output.stderr);
    assert!(complaint.starts_with("a complaint\n"), "{complaint}");
    assert!(complaint.contains("command terminated with exit code 7"), "{complaint}");

    let input = noise(3 << 20);
    let output = fixture.run(&program, &["exec", "-i", "box", "--", "cat"], &input).await;
    assert!(output.status.success() && output.stdout == input, "{} bytes", output.stdout.len());

    // Ends although there is unread input.
    let output = fixture.run(&program, &["exec", "-i", "box", "--", "true"], &input).await;
    assert!(output.status.success(), "{output:?}");

    for (arguments, wanted) in [
        ("exec none -- true", "pods \"none\" not found"),
        ("exec box -c other -- true", "other"),
        ("exec box -- /no/such/program", "No such file"),
        ("attach box", "there is nothing to join"),
    ] {
        let arguments: Vec<&str> = arguments.split(' ').collect();
        let output = fixture.run(&program, &arguments, b"").await;
        let told = text(&output.stderr);
        assert!(!output.status.success() && told.contains(wanted), "{arguments:?}: {told}");
    }
}

async fn files(kubectl: Kubectl) {
    let Some(program) = kubectl.find() else { return };
    let fixture = Fixture::start(Access::open()).await;
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let content = noise(2 << 20);
    std::fs::create_dir_all(path("here/deep")).unwrap();
    std::fs::create_dir_all(path("there")).unwrap();
    std::fs::write(path("here/deep/file"), &content).unwrap();
    let there = format!("box:{}", path("there"));
    let output = fixture.run(&program, &["cp", &path("here"), &there], b"").await;
    assert!(output.status.success(), "{output:?}");
    assert!(std::fs::read(path("there/here/deep/file")).unwrap() == content);
    let from = format!("box:{}", path("there/here"));
    let output = fixture.run(&program, &["cp", &from, &path("back")], b"").await;
    assert!(output.status.success(), "{output:?}");
    assert!(std::fs::read(path("back/deep/file")).unwrap() == content);
}

/// Sends everything while it reads what comes back.
async fn exchange(address: &str, data: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let (mut from, mut to) = stream.split();
    let mut back = Vec::new();
    let sending = async {
        to.write_all(data).await.unwrap();
        to.shutdown().await.unwrap();
    };
    let (_, read) = tokio::join!(sending, from.read_to_end(&mut back));
    read.unwrap();
    back
}

async fn ports(kubectl: Kubectl) {
    let Some(program) = kubectl.find() else { return };
    let fixture = Fixture::start(Access::open()).await;
    let arguments = ["port-forward", "--address", "127.0.0.1", "box", ":7", ":8"];
    let mut child = fixture.kubectl(&program, &arguments).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut local = Vec::new();
    while local.len() < 2 {
        let line = lines.next_line().await.unwrap().expect("kubectl says where it listens");
        let address = line.strip_prefix("Forwarding from ").and_then(|line| line.split(' ').next());
        local.extend(address.map(str::to_owned));
    }
    // It prints every connection, and its output must be read.
    let _reading = spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
    let data = noise(1 << 20);
    let all = (0..8).map(|_| exchange(&local[0], &data));
    for back in futures::future::join_all(all).await {
        assert!(back == data, "{} bytes came back", back.len());
    }
    assert!(exchange(&local[0], b"").await.is_empty());
    assert!(exchange(&local[1], b"").await.is_empty(), "nobody listens there");
    let mut complaints = BufReader::new(child.stderr.take().unwrap()).lines();
    let complaint = complaints.next_line().await.unwrap().expect("kubectl complains");
    assert!(
        complaint.contains("error forwarding port 8 to pod box: nobody listens"),
        "{complaint}"
    );
    child.kill().await.unwrap();
}

macro_rules! both {
    ($($name:ident: $test:ident, $kubectl:expr;)*) => {
        $(
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $name() {
                $test($kubectl).await;
            }
        )*
    };
}

both!(
    commands_run: commands, Kubectl::New;
    commands_run_for_an_old_client: commands, Kubectl::Old;
    files_are_copied: files, Kubectl::New;
    files_are_copied_for_an_old_client: files, Kubectl::Old;
    ports_are_forwarded: ports, Kubectl::New;
    ports_are_forwarded_for_an_old_client: ports, Kubectl::Old;
);

/// The messages on each channel until the server closes the connection.
async fn channels(socket: &mut WebSocketStream<TcpStream>) -> Vec<(u8, Vec<u8>)> {
    let mut said: Vec<(u8, Vec<u8>)> = Vec::new();
    while let Some(Ok(message)) = socket.next().await {
        let (channel, bytes) = match message {
            Message::Binary(bytes) => (bytes[0], bytes[1..].to_vec()),
            Message::Text(text) => {
                (text[..1].parse().unwrap(), STANDARD.decode(&text[1..]).unwrap())
            }
            _ => continue,
        };
        match said.iter_mut().find(|(known, _)| *known == channel) {
            Some((_, all)) => all.extend(bytes),
            None => said.push((channel, bytes)),
        }
    }
    said
}

#[tokio::test]
async fn websocket_channel_protocols_work() {
    let fixture = Fixture::start(Access::open()).await;
    let path = "exec?command=sh&command=-c&command=read+x;+echo+got+$x&stdin=1&stdout=1&stderr=1";
    for (protocol, line) in [
        ("v5.channel.k8s.io, v4.channel.k8s.io", Message::binary(b"\0this\n".to_vec())),
        ("v4.channel.k8s.io", Message::binary(b"\0this\n".to_vec())),
        ("v4.channel.k8s.io", Message::text("\0this\n")),
        ("v4.base64.channel.k8s.io", Message::text(format!("0{}", STANDARD.encode("this\n")))),
    ] {
        let mut socket = fixture.websocket(path, protocol).await.unwrap();
        socket.send(line).await.unwrap();
        let said = channels(&mut socket).await;
        let status = json!({ "metadata": {}, "status": "Success" }).to_string().into_bytes();
        assert_eq!(said, [(1, b"got this\n".to_vec()), (3, status)], "{protocol}");
    }
    // With version 5 the input can be closed.
    let path = "exec?command=cat&stdin=1&stdout=1";
    let mut socket = fixture.websocket(path, "v5.channel.k8s.io").await.unwrap();
    socket.send(Message::binary(b"\0all".to_vec())).await.unwrap();
    socket.send(Message::binary(vec![255, 0])).await.unwrap();
    assert_eq!(channels(&mut socket).await[0], (1, b"all".to_vec()));

    let mut socket = fixture.websocket("portforward?ports=7,8", "v4.channel.k8s.io").await.unwrap();
    socket.send(Message::binary(b"\0back to me".to_vec())).await.unwrap();
    let mut heard = Vec::new();
    while heard.len() < 6 {
        if let Message::Binary(bytes) = socket.next().await.unwrap().unwrap() {
            heard.push(bytes.to_vec());
        }
    }
    heard.sort();
    assert_eq!(heard[..2], [vec![0, 7, 0], b"\0back to me".to_vec()]);
    assert_eq!(heard[2..4], [vec![1, 7, 0], vec![2, 8, 0]]);
    assert_eq!(heard[4], [3, 8, 0]);
    assert!(text(&heard[5]).ends_with("pod box: nobody listens"), "{heard:?}");
}

#[tokio::test]
async fn the_first_channel_protocol_reports_only_failures() {
    let fixture = Fixture::start(Access::open()).await;
    for protocol in ["channel.k8s.io", "base64.channel.k8s.io"] {
        let socket = fixture.websocket("exec?command=echo&command=a&stdout=1", protocol).await;
        assert_eq!(channels(&mut socket.unwrap()).await, [(1, b"a\n".to_vec())]);
        let socket = fixture.websocket("exec?command=false&stdout=1", protocol).await;
        let failure = b"command terminated with non-zero exit code: exit status 1".to_vec();
        assert_eq!(channels(&mut socket.unwrap()).await, [(1, Vec::new()), (3, failure)]);
    }
}

#[tokio::test]
async fn a_log_is_sent_through_a_websocket() {
    let (fixture, log) = (Fixture::start(Access::open()).await, "main is alive\n");
    for (protocol, expected) in [
        ("binary.k8s.io", Message::binary(log.as_bytes())),
        ("base64.binary.k8s.io", Message::text(STANDARD.encode(log))),
    ] {
        let mut socket = fixture.websocket("log", protocol).await.unwrap();
        assert_eq!(socket.next().await.unwrap().unwrap(), expected);
        assert!(socket.next().await.unwrap().unwrap().is_close());
    }
    let refused = fixture.websocket("log?container=none", "binary.k8s.io").await;
    assert!(matches!(refused, Err(Error::Http(answer)) if answer.status() == 400));
}

#[tokio::test]
async fn forbidden_and_invalid_stream_requests_get_a_status() {
    let code = async |access: Access, path: &str| {
        let fixture = Fixture::start(access).await;
        match fixture.websocket(path, "v4.channel.k8s.io").await {
            Err(Error::Http(answer)) => {
                (answer.status().as_u16(), text(answer.body().as_deref().unwrap_or_default()))
            }
            other => panic!("{path}: {:?}", other.map(drop)),
        }
    };
    let tokens = Tokens::parse("bob-token,bob,7\n").unwrap();
    let bob = Access::new().with_authenticator(Arc::new(tokens));
    let exec = "exec?command=true&stdout=1";
    let (status, told) = code(bob, exec).await;
    assert!(status == 403 && told.contains("cannot get resource \\\"pods/exec\\\""), "{told}");
    for (path, wanted) in [
        ("exec?command=true", "at least 1 of stdin, stdout, stderr"),
        ("exec?stdout=1", "at least one command"),
        ("exec?command=true&stdout=maybe", "stdout"),
        ("portforward?ports=none", "ports"),
    ] {
        let (status, told) = code(Access::open(), path).await;
        assert!(status == 400 && told.contains(wanted), "{path}: {status} {told}");
    }
}
