//! Servers and agents as separate processes, which can be killed one by one.

use super::harness::{TestDir, image, succeeded};
use quorate_test_support::built;
use quorate_test_support::netns::own_network;
use quorate_test_support::process::{Process, Signal, kill_all};
use serde_json::json;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};

pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];

/// A build of mini-kube.
#[derive(Clone)]
pub(crate) struct Release {
    pub(crate) program: PathBuf,
}

impl Release {
    pub(crate) fn current() -> Self {
        Self { program: env!("CARGO_BIN_EXE_mini-kube").into() }
    }

    fn spawn(&self, line: &str, log: &Path) -> Process {
        let log = File::options().create(true).append(true).open(log).unwrap();
        let mut command = Command::new(&self.program);
        command.args(line.split_whitespace()).env("RUST_LOG", "info,openraft=warn");
        Process::spawn(command.stdout(Stdio::piped()).stderr(log))
    }
}

/// A program that is killed when this value is dropped.
pub(crate) struct Program {
    /// The arguments with which the program was started.
    pub(crate) line: String,
    log: PathBuf,
    process: Process,
}

impl Program {
    pub(crate) fn start(release: &Release, line: &str, log: PathBuf) -> Self {
        Self { process: release.spawn(line, &log), line: line.to_owned(), log }
    }

    /// Waits until the program reports that it is running.
    pub(crate) fn ready(&mut self) {
        let ready = self.process.lines().any(|line| line.starts_with("mini-kube "));
        assert!(ready, "{:?} has ended; {}", self.line, tail(&self.log));
    }

    /// Kills the program with SIGKILL, so that it can neither flush nor notify others.
    pub(crate) fn kill(&mut self) {
        self.process.kill();
    }

    pub(crate) fn restart(&mut self) -> &mut Self {
        self.restart_with("")
    }

    /// Restarts the program with additional options, for this run only.
    pub(crate) fn restart_with(&mut self, options: &str) -> &mut Self {
        self.process = Release::current().spawn(&format!("{} {options}", self.line), &self.log);
        self
    }

    /// Stops the program in order, and restarts it as another release with the same options.
    pub(crate) fn switch_to(&mut self, release: &Release) {
        self.process.stop(Signal::TERM);
        self.process = release.spawn(&self.line, &self.log);
        self.ready();
    }

    /// Checks that the program ends with an error, and that its log has this reason.
    pub(crate) fn fails(&mut self, reason: &str) {
        assert!(!self.ended().success() && self.log().contains(reason), "{}", self.log());
    }

    /// Waits until the program exits by itself.
    pub(crate) fn ended(&mut self) -> ExitStatus {
        self.process.wait()
    }

    /// The program's log so far.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}

pub(crate) struct World {
    urls: String,
    pub(crate) servers: Vec<Program>,
    pub(crate) agents: Vec<Program>,
    pub(crate) root: TestDir,
}

/// Pods outlive the other processes, so everything that is left of this test is killed here.
impl Drop for World {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for program in self.servers.iter().chain(&self.agents) {
                println!("{}", tail(&program.log));
            }
        }
        self.agents.clear();
        self.servers.clear();
        kill_all(self.root.path());
    }
}

impl World {
    /// Starts servers, and agents that know all of them; `None` if a prerequisite is missing.
    pub(crate) fn start(servers: usize, agents: usize) -> Option<Self> {
        let mut world = Self::of_servers(&Release::current(), servers, |_| String::new())?;
        let at = world.root.path().display().to_string();
        fs::create_dir(format!("{at}/images/hello")).unwrap();
        for version in ["1.0", "2.0"] {
            fs::copy(built("hello")?, format!("{at}/images/hello/{version}")).unwrap();
        }
        for name in &NAMES[..agents] {
            let more = format!("--images {at}/images --manifests {at}/manifests");
            let options = format!("--token-file {at}/a/join-token {more}");
            let name = format!("node-{name}");
            world.agents.push(world.agent_of(&Release::current(), &name, &options));
        }
        world.agents.iter_mut().for_each(Program::ready);
        Some(world)
    }

    /// Starts only servers, with further options for the server of each name.
    pub(crate) fn of_servers(
        release: &Release,
        servers: usize,
        more: impl Fn(&str) -> String,
    ) -> Option<Self> {
        let root = TestDir::new()?;
        own_network();
        image(root.path(), "sh", Path::new("/bin/sh"));
        let addresses = quorate_seams::unused_loopback(2 * servers).unwrap();
        let (peers, apis) = addresses.split_at(servers);
        let peers = NAMES.iter().zip(peers).map(|(name, at)| format!("{name}={at}"));
        let (peers, at) = (peers.collect::<Vec<_>>().join(","), root.path().display());
        let server = |(name, api): (&&str, _)| {
            let line = format!("server --data-dir {at}/{name} --name {name} --listen {api}");
            let line = format!("{line} {} --peers {peers}", more(name));
            Program::start(release, &line, root.path().join(format!("server-{name}.log")))
        };
        let mut servers: Vec<Program> = NAMES.iter().zip(apis).map(server).collect();
        servers.iter_mut().for_each(Program::ready);
        let urls: Vec<String> = apis.iter().map(|api| format!("https://{api}")).collect();
        Some(Self { urls: urls.join(","), servers, agents: Vec::new(), root })
    }

    /// The address of a server for the other servers.
    pub(crate) fn peer(&self, server: usize) -> String {
        let peers = self.servers[server].line.rsplit(' ').next().unwrap();
        let own = format!("{}=", NAMES[server]);
        peers.split(',').find_map(|peer| peer.strip_prefix(&own)).unwrap().to_owned()
    }

    /// Starts another agent with its own token.
    pub(crate) fn agent(&self, name: &str, token: &str) -> Program {
        self.agent_of(&Release::current(), name, &format!("--token {token}"))
    }

    pub(crate) fn agent_of(&self, release: &Release, name: &str, options: &str) -> Program {
        let (dir, urls) = (self.root.path().join(name), &self.urls);
        let line = format!("agent --server {urls} --name {name} --data-dir {}", dir.display());
        Program::start(release, &format!("{line} {options}"), dir.with_extension("log"))
    }

    /// Runs kubectl against one of the servers.
    pub(crate) fn run(&self, server: usize, line: &str, input: &str) -> Output {
        self.root.run(&format!("{}/kubeconfig", NAMES[server]), line, input)
    }

    /// Runs kubectl with the certificate of a node.
    pub(crate) fn run_as_node(&self, node: &str, line: &str) -> Output {
        let file = self.root.path().join(node).join("node.pem");
        let user = json!({ "client-certificate": file, "client-key": file });
        self.root.run_as("a/kubeconfig", user, line)
    }

    /// The output of a kubectl command, which has to succeed.
    pub(crate) fn kubectl(&self, server: usize, line: &str, input: &str) -> String {
        let what = format!("kubectl {line} at {}", NAMES[server]);
        succeeded(&what, &self.run(server, line, input))
    }
}

fn tail(log: &Path) -> String {
    let text = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    format!("{}:\n{}", log.display(), lines[lines.len().saturating_sub(40)..].join("\n"))
}
