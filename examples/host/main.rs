//! A cluster with one member and one node that reads commands from standard input: for tests that kill the process
//! of a cluster.
//!
//! `host DATA_DIR` prints `ready` and then answers, line by line: `apply FILE` with `applied N`; `pods` with a line per
//! container (`pod phase restarts pid=…` or `exit=…`) and `end`; `delete NAMESPACE` with `deleted`. `quit` shuts the
//! cluster down; `wait` does so at a signal, and hangs if there is a ConfigMap named `stuck`. `host answer ADDRESS
//! WORD` is a workload, see [`answer`].

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

mod answer;

use quorate::kinds::{ConfigMap, ContainerStatus, Namespace, Pod};
use quorate::resources::DeleteOptions;
use quorate::{NodeTiming, prelude::*, reconcile};
use std::error::Error;
use tokio::io::{AsyncBufReadExt, BufReader};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A reconciler that blocks its thread forever once it sees a ConfigMap named `stuck`.
#[derive(Debug)]
struct Stuck;

#[async_trait]
impl Reconciler for Stuck {
    fn name(&self) -> &'static str {
        "stuck"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(ConfigMap::group_kind())]
    }

    async fn reconcile(&self, _: &Context, key: &ObjectKey) -> Result<Next, reconcile::Error> {
        if key.name == "stuck" {
            println!("stuck");
            loop {
                tokio::task::block_in_place(std::thread::park);
            }
        }
        Ok(Next::Done)
    }
}

#[quorate::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &arguments[..] {
        [command, address, word] if command == "answer" => Ok(answer::serve(address, word)?),
        [dir] => run(dir).await,
        _ => Err("usage: host DATA_DIR".into()),
    }
}

async fn run(dir: &str) -> Result<(), Box<dyn Error>> {
    let timing = NodeTiming {
        heartbeat: Duration::from_secs(1),
        lease: Duration::from_secs(60),
        evict_after: Duration::from_secs(60),
    };
    let builder = Cluster::builder().data_dir(dir).agents(1).nodes(|nodes| nodes.timing(timing));
    let cluster = builder.reconciler(Stuck).start().await?;
    cluster.ready(TIMEOUT).await?;
    println!("ready");
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        match line.split_once(' ').unwrap_or((&line, "")) {
            ("apply", file) => {
                let applied = cluster.load(file, &std::fs::read_to_string(file)?).await?;
                println!("applied {}", applied.len());
            }
            ("pods", _) => print_pods(&cluster),
            ("delete", name) => {
                let key = ObjectKey::cluster(name);
                let kind = Namespace::group_kind();
                let _ = cluster.objects().delete(&kind, &key, DeleteOptions::default()).await?;
                let gone = |s: &Snapshot| s.object(&kind, &key).is_none().then_some(());
                cluster.until(TIMEOUT, gone).await.ok_or("the namespace did not vanish")?;
                println!("deleted");
            }
            ("quit", _) => break,
            ("wait", _) => return Ok(cluster.run_until_signal().await?),
            _ => println!("unknown command {line:?}"),
        }
    }
    cluster.shutdown().await?;
    Ok(())
}

fn print_pods(cluster: &Cluster) {
    for pod in cluster.snapshot().list::<Pod>() {
        for status in statuses(&pod) {
            let state = status.state.clone().unwrap_or_default();
            let what = match (state.terminated, &status.container_id) {
                (Some(ended), _) => format!("exit={}", ended.exit_code),
                (None, Some(id)) => format!("pid={}", id.trim_start_matches("process://")),
                (None, None) => "waiting".to_owned(),
            };
            let phase = pod.status.as_ref().and_then(|status| status.phase.clone());
            let phase = phase.unwrap_or_else(|| "none".to_owned());
            println!("{} {phase} {} {what}", pod.metadata().name, status.restart_count);
        }
    }
    println!("end");
}

fn statuses(pod: &Typed<Pod>) -> Vec<ContainerStatus> {
    let status = pod.status.as_ref().and_then(|status| status.container_statuses.clone());
    status.unwrap_or_default()
}
