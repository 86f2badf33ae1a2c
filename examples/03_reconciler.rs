//! A reconciler for a custom kind, without pods, nodes or disk.
//!
//! Shows: a kind derived from a struct, a reconciler that writes status, waiting for a condition.
//! Next: `quickstart`, the whole cluster.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate::prelude::*;
use quorate::reconcile;
use serde::{Deserialize, Serialize};

/// A robot, and how many arms it should have.
#[derive(Clone, Debug, Serialize, Deserialize, Kind)]
#[kind(group = "example.dev", version = "v1")]
struct Robot {
    metadata: Metadata,
    spec: RobotSpec,
    status: Option<RobotStatus>,
}

#[derive(Clone, Debug, Serialize, Deserialize, Schema)]
struct RobotSpec {
    arms: u32,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, Schema)]
struct RobotStatus {
    mounted: u32,
}

/// Mounts one arm per pass until the robot has all of them.
#[derive(Debug)]
struct Workshop;

#[async_trait]
impl Reconciler for Workshop {
    fn name(&self) -> &'static str {
        "workshop"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(Robot::group_kind())]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, reconcile::Error> {
        let Some(robot) = cx.snapshot().try_get::<Robot>(key)? else { return Ok(Next::Done) };
        let mounted = robot.status.as_ref().map_or(0, |status| status.mounted);
        if mounted < robot.spec.arms {
            cx.update_status(&robot, RobotStatus { mounted: mounted + 1 }).await?;
        }
        Ok(Next::Done)
    }
}

#[quorate::main]
async fn main() -> quorate::Result<()> {
    let cluster =
        Cluster::builder().register::<Robot>().reconciler(Workshop).bare().start().await?;
    let manifest =
        "{apiVersion: example.dev/v1, kind: Robot, metadata: {name: r2}, spec: {arms: 3}}";
    cluster.load("robot.yaml", manifest).await?;
    let key = ObjectKey::namespaced("default", "r2");
    let mounted = cluster.until(Duration::from_secs(10), |snapshot| {
        let mounted = snapshot.get::<Robot>(&key)?.status.as_ref()?.mounted;
        (mounted == 3).then_some(mounted)
    });
    println!("mounted {:?} arms", mounted.await.unwrap_or(0));
    cluster.shutdown().await
}
