//! Runs mini-kube in its own process, and programs that connect to it.
//!
//! Nodes change the network in which they run. Each test therefore has its own network, if this
//! process may create one.

use quorate_test_support::netns;
use rustix::process::{Pid, Signal, kill_process};
use rustix::thread::{self, UnshareFlags};
use std::cell::OnceCell;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

/// A running mini-kube, which ends when this value is dropped.
pub(crate) struct MiniKube {
    process: Child,
    pub(crate) kubeconfig: String,
    /// The directory for the tests' files.
    pub(crate) dir: PathBuf,
    kubectl: PathBuf,
}

impl Drop for MiniKube {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

thread_local! {
    static OWN_NETWORK: OnceCell<bool> = const { OnceCell::new() };
}

/// Moves this thread, and everything that it starts from now on, into its own network. Returns
/// whether that has succeeded.
pub(crate) fn own_network() -> bool {
    OWN_NETWORK.with(|own| *own.get_or_init(enter_new))
}

#[expect(deprecated, reason = "its successor is unsafe for flags that are not used here")]
fn enter_new() -> bool {
    let has_ip = Command::new("ip").arg("-V").output().is_ok();
    let entered = has_ip && thread::unshare(UnshareFlags::NEWNET).is_ok();
    if entered {
        netns::run("ip link set lo up");
    }
    entered
}

impl MiniKube {
    /// Starts `mini-kube dev`. The programs in `dir/images` are available as images.
    pub(crate) fn start(dir: &Path, kubectl: &Path, more: &[&str]) -> Self {
        Self::start_with(dir, kubectl, more, |command| command)
    }

    /// The same, with changes to the command.
    pub(crate) fn start_with(
        dir: &Path,
        kubectl: &Path,
        more: &[&str],
        change: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Self {
        own_network();
        let mut command = Command::new(env!("CARGO_BIN_EXE_mini-kube"));
        command.args(["dev", "--port", "0", "--data-dir"]).arg(dir.join("data")).args(more);
        let images = dir.join("images");
        if images.is_dir() {
            command.arg("--images").arg(images);
        } else {
            // The names of images must not be looked up in registries.
            command.arg("--disable-oci");
        }
        Self::spawn(change(&mut command), dir, kubectl)
    }

    /// Starts `mini-kube server` with the data directory `data` in `dir`.
    pub(crate) fn server(dir: &Path, kubectl: &Path, data: &str, options: &str) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_mini-kube"));
        command.args(["server", "--disable-oci", "--data-dir"]).arg(dir.join(data));
        Self::spawn(command.args(options.split_whitespace()), dir, kubectl)
    }

    pub(crate) fn spawn(command: &mut Command, dir: &Path, kubectl: &Path) -> Self {
        let mut process = command.stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let kubeconfig = lines
            .map_while(Result::ok)
            .find_map(|line| line.strip_prefix("export KUBECONFIG=").map(str::to_owned))
            .expect("mini-kube says where it serves");
        Self { process, kubeconfig, dir: dir.to_owned(), kubectl: kubectl.to_owned() }
    }

    /// Prepares a program that connects to this cluster as to any other, with its output piped.
    pub(crate) fn command(&self, program: &Path) -> Command {
        client(program, Path::new(&self.kubeconfig), &self.dir.join("home"))
    }

    pub(crate) fn kubectl(&self) -> Command {
        self.command(&self.kubectl)
    }

    /// Runs kubectl with the words of a line as its arguments.
    pub(crate) fn run(&self, line: &str, input: &str) -> Output {
        finish(self.kubectl().args(line.split_whitespace()), input.as_bytes())
    }

    /// The output of a kubectl command, which has to succeed.
    pub(crate) fn ok(&self, line: &str, input: &str) -> String {
        let output = self.run(line, input);
        if !output.status.success() {
            for question in ["get pods -A -o wide", "get events -A"] {
                println!("{}", text(&self.run(question, "").stdout));
            }
        }
        succeeded(&format!("kubectl {line}"), &output)
    }

    /// Stops the cluster with SIGTERM.
    pub(crate) fn stop(self) {
        self.stop_with(Signal::TERM);
    }

    /// Stops the cluster with a signal.
    pub(crate) fn stop_with(mut self, signal: Signal) {
        kill_process(Pid::from_child(&self.process), signal).unwrap();
        assert!(self.process.wait().unwrap().success());
    }
}

/// Prepares a program that finds the cluster through its environment.
pub(crate) fn client(program: &Path, kubeconfig: &Path, home: &Path) -> Command {
    let mut command = Command::new(program);
    command
        .env("KUBECONFIG", kubeconfig)
        .env("HOME", home)
        // It ends before its garbage matters.
        .env("GOGC", "1000")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

/// Runs a program until it exits.
pub(crate) fn finish(command: &mut Command, input: &[u8]) -> Output {
    let mut child = command.spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            // A command may exit before it has read all of its input.
            let _ = stdin.write_all(input);
        });
        child.wait_with_output().unwrap()
    })
}

/// The output of a program, which has to have succeeded.
pub(crate) fn succeeded(what: &str, output: &Output) -> String {
    assert!(output.status.success(), "{what}: {}{}", text(&output.stderr), text(&output.stdout));
    text(&output.stdout)
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The response to a GET request. An empty one is an error.
pub(crate) fn http_get(address: impl ToSocketAddrs, path: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    let request = format!("GET {path} HTTP/1.1\r\nhost: hello\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    if answer.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(answer) }
}

/// Runs mini-kube until it exits.
pub(crate) fn mini_kube(line: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_mini-kube")).args(line.split_whitespace()).output().unwrap()
}

/// Copies a program to the place where mini-kube looks for images.
pub(crate) fn image(dir: &Path, name: &str, program: &Path) {
    let image = dir.join("images").join(name);
    std::fs::create_dir_all(&image).unwrap();
    symlink(program, image.join("latest")).unwrap();
}

/// All files and directories below a directory.
pub(crate) fn below(root: &Path) -> Vec<PathBuf> {
    let (mut found, mut left) = (Vec::new(), vec![root.to_owned()]);
    while let Some(path) = left.pop() {
        if path.is_dir() && !path.is_symlink() {
            left.extend(std::fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        }
        found.push(path);
    }
    found
}
