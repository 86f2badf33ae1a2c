//! Scheduler plugins with state: pods take whole GPUs of their node, and the pods of a gang run together or not at all.
//!
//! Shows: `Plugin`, the trait with all extension points of the scheduling framework. The page
//! `docs/extending/writing-a-scheduler-plugin.md` explains it.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate::kinds::Pod;
use quorate::prelude::*;
use quorate::scheduler::Gang;

/// Nodes say in the label `gpus` how many they have, pods in the annotation `gpus` how many they need.
#[derive(Debug)]
struct Gpus;

fn number(text: Option<&str>) -> usize {
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

fn gpus(pod: PodView<'_>) -> usize {
    number(pod.annotation("gpus"))
}

impl Plugin for Gpus {
    type State = usize;

    fn name(&self) -> &'static str {
        "Gpus"
    }

    fn pre_filter(
        &self,
        needed: &mut usize,
        pod: PodView<'_>,
        _: &ClusterState,
    ) -> Result<(), Refusal> {
        *needed = gpus(pod);
        Ok(())
    }

    fn filter(&self, needed: &usize, _: PodView<'_>, node: NodeView<'_>) -> Result<(), Refusal> {
        let taken: usize = node.pod_views().map(gpus).sum();
        if taken + needed <= number(node.label("gpus")) {
            return Ok(());
        }
        Err(Refusal("Insufficient GPUs".to_owned()))
    }
}

/// Pods with the same label `gang` run if there is room for as many of them as the annotation `gang-size` says.
#[derive(Debug)]
struct Gangs;

impl Plugin for Gangs {
    type State = ();

    fn name(&self) -> &'static str {
        "Gangs"
    }

    fn gang(&self, pod: PodView<'_>) -> Option<Gang> {
        Some(Gang::new(pod.label("gang")?, number(pod.annotation("gang-size"))))
    }
}

/// Starts a gang whose pods need two GPUs each.
async fn start(cluster: &Cluster, gang: &str, size: usize) -> quorate::Result<()> {
    for number in 0..size {
        let annotations = json!({ "gpus": "2", "gang-size": size.to_string() });
        let pod = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "name": format!("{gang}-{number}"), "labels": { "gang": gang }, "annotations": annotations,
            },
            "spec": { "containers": [{ "name": "main", "image": "file:///bin/sleep", "args": ["60"] }] },
        });
        cluster.load("pod.json", &pod.to_string()).await?;
    }
    Ok(())
}

#[quorate::main]
async fn main() -> quorate::Result<()> {
    let cluster = Cluster::builder()
        .data_dir("data")
        .agents(2)
        .nodes(|nodes| nodes.label("gpus", "2"))
        .plugin(Gpus)
        .plugin(Gangs)
        .start()
        .await?;
    cluster.ready(Duration::from_secs(60)).await?;
    let limit = Duration::from_secs(60);

    // Three pods need six GPUs, and there are four: none of them runs.
    start(&cluster, "large", 3).await?;
    let last = ObjectKey::namespaced("default", "large-2");
    let refused = cluster.until(limit, |objects| {
        let conditions = objects.get::<Pod>(&last)?.status.as_ref()?.conditions.clone()?;
        conditions.into_iter().find(|condition| condition.type_ == "PodScheduled")?.message
    });
    println!("large-2: {}", refused.await.unwrap_or_default());

    // They keep no GPU for themselves, so that a smaller gang can run.
    start(&cluster, "small", 2).await?;
    cluster.until(limit, |objects| (nodes(objects, "small") == 2).then_some(())).await;
    for gang in ["large", "small"] {
        println!("{gang}: {} pods are scheduled", nodes(&cluster.snapshot(), gang));
    }
    cluster.shutdown().await
}

/// How many pods of a gang have a node.
fn nodes(objects: &Snapshot, gang: &str) -> usize {
    let pods = objects.list_in::<Pod>("default");
    let pods = pods.filter(|pod| pod.metadata().labels.get("gang").is_some_and(|one| one == gang));
    pods.filter(|pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some())).count()
}
