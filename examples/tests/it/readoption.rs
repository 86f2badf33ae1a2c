//! A process with one member and one node with 20 pods is killed. When it starts again, it finds all pods: the running
//! ones still run, none was restarted, and those that have ended meanwhile have the right exit codes.

use super::support::Host;
use quorate_test_support::until;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Container {
    phase: String,
    restarts: u32,
    what: String,
}

/// The container of each pod, by the name of the pod.
type Pods = BTreeMap<String, Container>;

impl Host {
    fn ask(&mut self, command: &str) -> String {
        self.send(command);
        self.line()
    }

    fn pods(&mut self) -> Pods {
        let mut pods = BTreeMap::new();
        let mut line = self.ask("pods");
        while line != "end" {
            let fields: Vec<&str> = line.split(' ').collect();
            let [name, phase, restarts, what] = fields[..] else { panic!("host said {line:?}") };
            let restarts = restarts.parse().expect("a number of restarts");
            let container = Container { phase: phase.to_owned(), restarts, what: what.to_owned() };
            pods.insert(name.to_owned(), container);
            line = self.line();
        }
        pods
    }

    fn until(&mut self, what: &str, wanted: impl Fn(&Pods) -> bool) -> Pods {
        until(what, || {
            let pods = self.pods();
            if wanted(&pods) { Ok(pods) } else { Err(format!("{pods:#?}")) }
        })
    }
}

/// Ten pods that run until they are stopped, and ten that exit with the codes 0 to 9 once the file `go` exists.
fn manifest(go: &Path) -> String {
    let mut text = "apiVersion: v1\nkind: Namespace\nmetadata: {name: crash}\n".to_owned();
    let wait = format!("while [ ! -e {} ]; do sleep 0.02; done", go.display());
    for number in 0..20 {
        let script = if number < 10 {
            "exec sleep 3600".to_owned()
        } else {
            format!("{wait}; exit {}", number - 10)
        };
        write!(
            text,
            "---\napiVersion: v1\nkind: Pod\nmetadata: {{name: pod-{number:02}, namespace: crash}}\n\
             spec:\n  restartPolicy: Never\n  terminationGracePeriodSeconds: 1\n  runtimeClassName: process\n  \
             containers:\n  - name: main\n    image: file:///bin/sh\n    args: [\"-c\", \"{script}\"]\n"
        )
        .expect("a string takes text");
    }
    text
}

fn is_alive(pid: &str) -> bool {
    // A zombie has ended, too; its parent has just not waited for it yet.
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"));
    stat.is_ok_and(|stat| !stat.rsplit(')').next().unwrap_or("").trim_start().starts_with('Z'))
}

fn pid(container: &Container) -> &str {
    container.what.strip_prefix("pid=").unwrap_or_else(|| panic!("{container:?} has no pid"))
}

#[test]
fn a_killed_host_finds_all_twenty_pods_again_and_restarts_none() {
    let dir = tempfile::tempdir().expect("a directory");
    let (data, go, file) =
        (dir.path().join("data"), dir.path().join("go"), dir.path().join("pods.yaml"));
    fs::write(&file, manifest(&go)).expect("a manifest");

    let mut host = Host::start(&data);
    assert_eq!(host.ask(&format!("apply {}", file.display())), "applied 21");
    let running = |pods: &Pods| {
        pods.len() == 20
            && pods.values().all(|pod| pod.phase == "Running" && pod.what.starts_with("pid="))
    };
    let before = host.until("20 running pods", running);
    host.process.kill();

    fs::write(&go, "").expect("the word to end");
    let ending: Vec<&str> = before.values().skip(10).map(pid).collect();
    until("the tasks end", || !ending.iter().any(|pid| is_alive(pid)));

    let mut host = Host::start(&data);
    let settled = |pods: &Pods| pods.values().skip(10).all(|pod| pod.what.starts_with("exit="));
    let after = host.until("ten exit codes", settled);
    assert_eq!(after.len(), 20);
    for (number, (name, pod)) in after.iter().enumerate() {
        assert_eq!(pod.restarts, 0, "{name} was restarted");
        if number < 10 {
            assert_eq!(pod, &before[name], "{name} runs on as the same process");
            assert!(is_alive(pid(pod)), "{name} runs");
        } else {
            assert_eq!(pod.what, format!("exit={}", number - 10), "exit code of {name}");
            assert_eq!(pod.phase, if number == 10 { "Succeeded" } else { "Failed" }, "{name}");
        }
    }

    assert_eq!(host.ask("delete crash"), "deleted");
    for (name, pod) in before.iter().take(10) {
        assert!(!is_alive(pid(pod)), "{name} is gone with its namespace");
    }
    host.send("quit");
    assert!(host.process.wait().success());
}
