//! One Deployment: the time from its creation until all its pods are bound.

use super::Bench;
use super::options::Size;
use super::table::{Row, Unit, number};
use super::world::{Elapsed, PodTarget, World, is_bound};
use crate::Outcome;
use quorate::json;
use quorate::kinds::Deployment;
use quorate::resources::{Kind, Object};

/// Nodes, pods, and the seconds that Kubernetes 1.20 with etcd 3.4 needs on two cores.
const SIZES: [(u32, u32, f64); 3] = [(100, 1000, 5.1), (1000, 1000, 21.0), (1000, 5000, 86.0)];
/// Size of an annotation that makes the pods so large that they do not all fit into one
/// transaction.
const LARGE: usize = 6000;

pub(crate) async fn measure(bench: &Bench) -> Outcome<()> {
    let mut late = Vec::new();
    for (nodes, pods, kubernetes) in SIZES {
        let size = bench.options.size(nodes, pods);
        let passed = one(bench, size, 0).await?;
        let (pods, nodes) = (number(size.pods.into()), number(size.nodes.into()));
        if passed.pods < size.pods {
            let (bound, seconds) = (number(passed.pods.into()), number(passed.seconds));
            late.push(format!("{bound} of {pods} pods on {nodes} nodes bound after {seconds} s"));
            continue;
        }
        let what = format!("a Deployment of {pods} pods on {nodes} nodes, bound");
        bench.row(&Row {
            kubernetes: size.is_usual.then_some(kubernetes),
            cpu: passed.cpu_per_pod(),
            ..Row::new(what, Unit::Seconds, passed.seconds)
        });
    }
    let size = bench.options.size(100, 400);
    let passed = one(bench, size, LARGE).await?;
    let (pods, seconds) = (number(size.pods.into()), number(passed.seconds));
    let what = format!("a Deployment of {pods} pods of 6 KB, bound after {seconds} s");
    bench.row(&Row {
        bounds: size.is_usual.then_some((400.0, 400.0)),
        kubernetes: size.is_usual.then_some(400.0),
        cpu: passed.cpu_per_pod(),
        ..Row::new(what, Unit::Pods, passed.pods.into())
    });
    if late.is_empty() { Ok(()) } else { Err(late.join(", ").into()) }
}

/// How many pods are bound within the time limit, and how long that takes.
async fn one(bench: &Bench, size: Size, notes: usize) -> Outcome<Elapsed> {
    let world = World::start(bench, size.nodes).await?;
    let time_limit = Some(bench.options.stretched(20));
    let until = PodTarget { pods: size.pods, reached: &is_bound, time_limit };
    let deployment = deployment(size.pods, notes)?;
    let created = async { world.write([deployment]).await.map(drop) };
    let passed = world.measure(until, created).await?;
    // Otherwise, cleaning up would slow down the next measurement.
    world.cluster.shutdown().await?;
    Ok(passed)
}

fn deployment(replicas: u32, notes: usize) -> Outcome<Object> {
    let labels = json!({ "app": "web" });
    let notes = json!({ "example.dev/notes": "x".repeat(notes) });
    Ok(Object::from_value(json!({
        "apiVersion": Deployment::api_version(), "kind": Deployment::KIND,
        "metadata": { "name": "web", "namespace": "default" },
        "spec": {
            "replicas": replicas,
            "selector": { "matchLabels": labels },
            "template": {
                "metadata": { "labels": labels, "annotations": notes },
                "spec": { "containers": [{ "name": "main", "image": "web:1" }] },
            },
        },
    }))?)
}
