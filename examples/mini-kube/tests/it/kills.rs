//! An agent is killed at random moments while pods are created, terminate and are deleted. In any
//! case, each container starts once, its log is complete, and its exit is reported correctly.
//!
//! Set `QUORATE_AGENT_KILLS=2000` for many kills, and `QUORATE_SEED` for other moments.

use super::processes::World;
use kube::api::{Api, DeleteParams, ListParams, LogParams, PostParams};
use kube::{Client, Config};
use quorate::kinds::Pod;
use quorate_seams::{Random, SeededRandom};
use quorate_test_support::eventually;
use quorate_test_support::process::Process;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// Number of kills after which all results are checked.
const ROUND: u64 = 50;

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

/// `kubectl proxy`, so that the test can speak plain HTTP.
fn proxy(kubectl: &Path, kubeconfig: &Path) -> (Process, Client) {
    let mut command = Command::new(kubectl);
    command.args(["proxy", "--port=0"]).env("KUBECONFIG", kubeconfig);
    let mut process = Process::spawn(command.stdout(Stdio::piped()));
    let line = process.lines().next().unwrap();
    let address = line.trim().rsplit(' ').next().unwrap();
    let config = Config::new(format!("http://{address}").parse().unwrap());
    (process, Client::try_from(config).unwrap())
}

/// The expected behaviour of a pod.
struct Task {
    lines: u64,
    code: i32,
    deleted: bool,
}

impl Task {
    fn log(&self) -> String {
        (0..self.lines).map(|line| format!("line {line}\n")).collect()
    }
}

struct Churn {
    pods: Api<Pod>,
    marks: PathBuf,
    random: SeededRandom,
    tasks: BTreeMap<String, Task>,
    made: u64,
}

impl Churn {
    async fn create(&mut self) {
        let name = format!("task-{}", self.made);
        self.made += 1;
        let lines = 1 + self.random.below(30);
        let code = i32::try_from(self.random.below(4)).unwrap();
        let script = format!(
            "echo $$ >>{}/{name}; i=0; while [ $i -lt {lines} ]; do echo line $i; i=$((i+1)); \
             sleep 0.0{}; done; exit {code}",
            self.marks.display(),
            self.random.below(9),
        );
        let pod = serde_json::json!({
            "metadata": {"name": name},
            "spec": {
                "restartPolicy": "Never",
                "terminationGracePeriodSeconds": 1,
                "containers": [{"name": "main", "image": "sh", "args": ["-c", script]}],
            },
        });
        let pod = serde_json::from_value(pod).unwrap();
        self.pods.create(&PostParams::default(), &pod).await.unwrap();
        self.tasks.insert(name, Task { lines, code, deleted: false });
    }

    async fn delete_one(&mut self) {
        let at = usize::try_from(self.random.below(self.tasks.len() as u64)).unwrap();
        let (name, task) = self.tasks.iter_mut().nth(at).unwrap();
        if !task.deleted {
            task.deleted = true;
            self.pods.delete(name, &DeleteParams::default()).await.unwrap();
        }
    }

    /// The pods, once all that should terminate have done so and the deleted ones are gone.
    async fn ended(&self) -> Vec<Pod> {
        let ended = |pod: &Pod| {
            let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
            matches!(phase, Some("Succeeded" | "Failed"))
        };
        let kept = self.tasks.values().filter(|task| !task.deleted).count();
        eventually("all pods end", async || {
            let pods = self.pods.list(&ListParams::default()).await.unwrap().items;
            let open: Vec<_> = pods.iter().filter(|pod| !ended(pod)).collect();
            if pods.len() == kept && open.is_empty() {
                return Ok(pods);
            }
            Err(format!("{} pods, {kept} expected; not at their end: {open:?}", pods.len()))
        })
        .await
    }

    /// The output of a pod, once its node responds again.
    async fn log(&self, name: &str) -> String {
        let log = async || self.pods.logs(name, &LogParams::default()).await;
        eventually(&format!("the log of {name}"), log).await
    }

    /// The process IDs with which the pod's container was started.
    fn starts(&self, name: &str) -> Vec<String> {
        let marks = fs::read_to_string(self.marks.join(name)).unwrap_or_default();
        marks.lines().map(str::to_owned).collect()
    }

    /// Compares all results with the expected ones, and starts a new round.
    async fn settle(&mut self) {
        for pod in self.ended().await {
            let name = pod.metadata.name.as_deref().unwrap();
            let task = &self.tasks[name];
            let status = &pod.status.as_ref().unwrap().container_statuses.as_ref().unwrap()[0];
            let state = status.state.as_ref().and_then(|state| state.terminated.as_ref());
            let code = state.map(|state| state.exit_code);
            assert_eq!((code, status.restart_count), (Some(task.code), 0), "{name}: {status:?}");
            assert_eq!(self.starts(name).len(), 1, "{name} is started once");
            assert_eq!(self.log(name).await, task.log(), "log of {name}");
        }
        for (name, _) in self.tasks.iter().filter(|(_, task)| task.deleted) {
            let starts = self.starts(name);
            assert!(starts.len() <= 1, "{name} is started at most once");
            let left = starts.iter().find(|id| Path::new("/proc").join(id).exists());
            assert_eq!(left, None, "{name} is deleted, and runs");
        }
        self.pods
            .delete_collection(&DeleteParams::default(), &ListParams::default())
            .await
            .unwrap();
        for task in self.tasks.values_mut() {
            task.deleted = true;
        }
        self.ended().await;
        self.tasks.clear();
    }
}

#[tokio::test]
async fn a_killed_agent_neither_loses_nor_duplicates_containers() {
    let (kills, seed) = (number("QUORATE_AGENT_KILLS", 10), number("QUORATE_SEED", 1));
    let Some(mut world) = World::start(1, 1) else { return };
    world.kubectl(0, "wait node --all --for=condition=Ready --timeout=120s", "");
    let (_proxy, client) = proxy(&world.root.kubectl, &world.root.path().join("a/kubeconfig"));
    let marks = world.root.path().join("marks");
    fs::create_dir(&marks).unwrap();
    let random = SeededRandom::new(seed);
    let pods = Api::default_namespaced(client);
    let mut churn = Churn { pods, marks, random, tasks: BTreeMap::new(), made: 0 };
    for kill in 1..=kills {
        for _ in 0..churn.random.below(3) {
            churn.create().await;
        }
        if churn.random.below(4) == 0 && !churn.tasks.is_empty() {
            churn.delete_one().await;
        }
        let alive = Duration::from_micros(churn.random.below(400_000));
        #[allow(clippy::disallowed_methods, reason = "the moment of a kill is drawn")]
        tokio::time::sleep(alive).await;
        world.agents[0].kill();
        world.agents[0].restart();
        if kill % ROUND == 0 || kill == kills {
            churn.settle().await;
            println!("{kill} kills, {} pods: nothing lost, doubled or invented", churn.made);
        }
    }
    assert!(churn.made > kills / 2);
}
