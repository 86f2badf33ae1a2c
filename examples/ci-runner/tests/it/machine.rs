//! Machines on one network, each with network and mount namespaces of its own, and with DNS names.

use quorate_test_support::netns::{link, run};
use quorate_test_support::process::{Process, Signal, kill_all};
use quorate_test_support::until;
use serde_json::Value;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) const ADMIN_TOKEN: &str = "a-token-of-this-test";

/// The network. When it is dropped, it kills the pods that its machines have left.
pub(crate) struct Network {
    pub(crate) root: tempfile::TempDir,
}

impl Network {
    /// Makes the caller's network namespace the switch.
    pub(crate) fn new() -> Self {
        run("ip link add switch type bridge");
        run("ip addr add 192.168.77.1/24 dev switch");
        run("ip link set switch up");
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("hosts"), "127.0.0.1 localhost\n").unwrap();
        Self { root }
    }

    /// Adds a machine at an address that ends in `number`. Its name means this machine from now on.
    pub(crate) fn machine(&self, name: &str, number: u8) -> Machine {
        let (dir, hosts) =
            (self.root.path().join(number.to_string()), self.root.path().join("hosts"));
        fs::create_dir(&dir).unwrap();
        let holder =
            Process::spawn(Command::new("unshare").args(["--net", "--mount", "sleep", "900"]));
        let pid = holder.0.id();
        let is_ready = || fs::read_to_string(format!("/proc/{pid}/comm")).unwrap() == "sleep\n";
        until("the namespaces exist", is_ready);
        let mut machine =
            Machine { name: name.to_owned(), address: String::new(), dir, holder, program: None };
        link(&format!("port{number}"), &File::open(format!("/proc/{pid}/ns/net")).unwrap());
        run(&format!("ip link set port{number} master switch"));
        machine.inside("ip link set lo up");
        machine.inside(&format!("mount --bind {} /etc/hosts", hosts.display()));
        self.assign(&mut machine, number);
        machine
    }

    /// Gives a machine an address, and points its name to it.
    pub(crate) fn assign(&self, machine: &mut Machine, number: u8) {
        let Machine { name, .. } = &*machine;
        let (address, hosts) = (format!("192.168.77.{number}"), self.root.path().join("hosts"));
        let known = fs::read_to_string(&hosts).unwrap();
        let others: String =
            known.split_inclusive('\n').filter(|line| !line.contains(name)).collect();
        fs::write(hosts, format!("{others}{address} {name}\n")).unwrap();
        machine.inside("ip addr flush dev eth0");
        machine.inside(&format!("ip addr add {address}/24 dev eth0"));
        machine.inside("ip route replace default via 192.168.77.1");
        machine.address = address;
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        kill_all(self.root.path());
    }
}

pub(crate) struct Machine {
    pub(crate) name: String,
    address: String,
    dir: PathBuf,
    /// Keeps the namespaces alive.
    holder: Process,
    program: Option<Process>,
}

impl Machine {
    fn inside(&self, line: &str) {
        run(&format!("nsenter --target {} --net --mount {line}", self.holder.0.id()));
    }

    /// Starts a program with this machine's name as its last argument. `join` is a server and the file of its token.
    pub(crate) fn spawn(&mut self, program: &[&str], join: Option<(&Machine, &str)>) {
        let log = File::options().create(true).append(true).open(self.dir.join("log")).unwrap();
        let mut command = Command::new("nsenter");
        command.args(["--target", &self.holder.0.id().to_string(), "--net", "--mount"]);
        command.args(["env", "--chdir"]).arg(&self.dir).args(program).arg(&self.name).stderr(log);
        command.env("CI_LISTEN", "0.0.0.0:8080").env("CI_ADMIN_TOKEN", ADMIN_TOKEN);
        if let Some((server, file)) = join {
            command.env("QUORATE_URL", format!("https://{}:6443", server.name));
            command.env("QUORATE_TOKEN_FILE", server.dir.join("data").join(file));
        }
        self.program = Some(Process::spawn(&mut command));
    }

    /// Waits until its server has started.
    pub(crate) fn started(&mut self) {
        until("the server answers", || {
            assert!(self.is_running(), "{} has ended", self.name);
            self.request("GET", "/credits/any", None).0 == 200
        });
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.program.as_mut().is_some_and(|program| program.status().is_none())
    }

    /// Ends its program. Returns whether that succeeded.
    pub(crate) fn signal(&mut self, signal: Signal) -> bool {
        self.program.take().unwrap().stop(signal).success()
    }

    /// The status and the body of a request by the administrator; status 0 without an answer.
    pub(crate) fn request(&self, method: &str, path: &str, body: Option<&Value>) -> (u16, String) {
        self.request_with(ADMIN_TOKEN, method, path, body)
    }

    pub(crate) fn request_with(
        &self,
        token: &str,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> (u16, String) {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--noproxy", "*", "--max-time", "30"]);
        curl.args(["--write-out", "%{http_code}", "-X", method]);
        if !token.is_empty() {
            curl.args(["--oauth2-bearer", token]);
        }
        let kind = if method == "PATCH" { "merge-patch+json" } else { "json" };
        if let Some(body) = body {
            curl.args(["--data", &body.to_string()]);
            curl.args(["--header", &format!("Content-Type: application/{kind}")]);
        }
        let output = curl.arg(format!("http://{}:8080{path}", self.address)).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let (body, status) = text.split_at(text.len() - 3);
        (status.parse().unwrap(), body.to_owned())
    }

    /// Repeats a request for as long as the cluster is unavailable, and returns the answer.
    pub(crate) fn ok(&self, method: &str, path: &str, body: Option<&Value>) -> Value {
        let (mut answer, mut attempts) = ((0, String::new()), 0);
        until(path, || {
            (answer, attempts) = (self.request(method, path, body), attempts + 1);
            (1..500).contains(&answer.0)
        });
        let (status, text) = answer;
        // An earlier attempt may have been carried out.
        assert!(status < 300 || attempts > 1 && status == 409, "{method} {path}: {status} {text}");
        serde_json::from_str(&text).unwrap_or(Value::String(text))
    }
}

impl Drop for Machine {
    #[allow(clippy::print_stderr, reason = "a test that fails shows the logs")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- {}\n{}", self.name, read(&self.dir.join("log")));
        }
    }
}

pub(crate) fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}
