//! Runs mini-kube in its own process, and programs that connect to it.
//!
//! Nodes change the network in which they run. Each test therefore has its own network, if this
//! process may create one.

use quorate_test_support::netns::own_network;
use quorate_test_support::process::{Process, Signal};
use quorate_test_support::tcp;
use std::io::{self, Write};
use std::net::ToSocketAddrs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// A running mini-kube, which ends when this value is dropped.
pub(crate) struct MiniKube {
    process: Process,
    pub(crate) kubeconfig: String,
    /// The directory for the tests' files.
    pub(crate) dir: PathBuf,
    kubectl: PathBuf,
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
        let mut process = Process::spawn(command.stdout(Stdio::piped()));
        let kubeconfig = process
            .lines()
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
        assert!(self.process.stop(signal).success());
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
    tcp::exchange(
        address,
        &format!("GET {path} HTTP/1.1\r\nhost: hello\r\nconnection: close\r\n\r\n"),
    )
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
