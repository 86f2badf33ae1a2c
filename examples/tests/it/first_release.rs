//! Programs that were written for the first release compile and run as before: whatever has been renamed is still
//! available by its old name. The examples 01, 02, 04 and 05 are such programs, too.

#![allow(deprecated, reason = "these programs know no other names")]

use quorate::Cluster;
use quorate::kinds::{Event, Pod};
use quorate::reconcile::{Context, Error, EventType, News, Next, Reconciler, Recorder, Watch};
use quorate::resources::{Change, Kind, KindInfo, Object, Typed};
use quorate::scheduler::{
    Amounts, ClusterState, Decision, Judge, NodeInfo, PodInfo, PreFilter, Profile, Refusal, plan,
};
use quorate::types::ObjectKey;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A robot, and how many arms it should have.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Robot {
    metadata: Value,
    spec: RobotSpec,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<RobotStatus>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct RobotSpec {
    arms: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct RobotStatus {
    mounted: u32,
}

impl Kind for Robot {
    const GROUP: &'static str = "example.dev";
    const VERSION: &'static str = "v1";
    const KIND: &'static str = "Robot";
    const PLURAL: &'static str = "robots";
    const NAMESPACED: bool = true;
}

/// Mounts one arm per pass until the robot has all of them.
#[derive(Debug)]
struct Workshop;

#[async_trait::async_trait]
impl Reconciler for Workshop {
    fn name(&self) -> &'static str {
        "workshop"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(Robot::group_kind())]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let Some(robot) = cx.snapshot().get::<Robot>(key) else { return Ok(Next::Done) };
        let mounted = robot.status.as_ref().map_or(0, |status| status.mounted);
        if mounted < robot.spec.arms {
            let mut object = (*robot.object).clone();
            object.body.insert("status".to_owned(), json!({ "mounted": mounted + 1 }));
            let old = Some(robot.object.clone());
            cx.commit(vec![Change::UpdateStatus { object, old }]).await?;
        }
        Ok(Next::Done)
    }
}

#[tokio::test]
async fn first_release_reconcilers_and_event_recorders_work() {
    let builder = Cluster::builder().kind(KindInfo::of::<Robot>()).reconciler(Workshop).bare();
    let cluster = builder.start().await.unwrap();
    let manifest = "apiVersion: example.dev/v1\nkind: Robot\nmetadata: {name: r2, namespace: default}\nspec: {arms: 3}\n";
    cluster.apply("robot.yaml", manifest).await.unwrap();
    let key = ObjectKey::namespaced("default", "r2");
    let ready = cluster.until(TIMEOUT, |snapshot| {
        let mounted = snapshot.get::<Robot>(&key)?.status.as_ref()?.mounted;
        snapshot.object(&Robot::group_kind(), &key).filter(|_| mounted == 3)
    });
    let regarding = ready.await.expect("the robot has its arms");

    let recorder = Recorder::start("host", cluster.cache().clone(), cluster.objects().clone());
    let message = "all arms are mounted".to_owned();
    recorder.tell(News { regarding, kind: EventType::Normal, reason: "Ready", message });
    let event = cluster.until(TIMEOUT, |snapshot| {
        let mut events = snapshot.list::<Event>();
        events.find(|event| event.reason.as_deref() == Some("Ready"))?.message.clone()
    });
    assert_eq!(event.await.as_deref(), Some("all arms are mounted"));
    cluster.shutdown().await.unwrap();
}

/// Keeps pods off nodes that have more pods than another node.
#[derive(Debug)]
struct Emptiest;

impl PreFilter for Emptiest {
    fn name(&self) -> &'static str {
        "Emptiest"
    }

    fn look<'a>(&self, _: &'a PodInfo, state: &'a ClusterState) -> Option<Judge<'a>> {
        let fewest = state.nodes.iter().map(|node| node.pods.len()).min()?;
        Some(Box::new(move |node| {
            if node.pods.len() == fewest {
                return Ok(());
            }
            Err(Refusal("node(s) had more pods than others".to_owned()))
        }))
    }
}

#[test]
fn first_release_scheduler_plugins_are_called() {
    let pod = |name: &str| {
        let manifest = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": { "name": name, "namespace": "default" },
            "spec": { "containers": [{ "name": "web", "image": "web" }] },
        });
        let pod = Typed::<Pod>::decode(Object::from_value(manifest).unwrap()).unwrap();
        PodInfo::read(&pod).unwrap()
    };
    let node = |name: &str, ready: bool| {
        let allocatable = Amounts { cpu_milli: 4000, memory_bytes: 8 << 30, pods: 110 };
        NodeInfo { name: name.to_owned(), ready, allocatable, ..NodeInfo::default() }
    };
    let nodes = vec![node("one", true), node("two", false)];
    let mut state = ClusterState { nodes, ..ClusterState::default() };
    let profile = Profile::default().with_pre_filter(Emptiest);
    let decisions = plan(&mut state, vec![pod("first"), pod("second")], &profile);
    assert!(matches!(&decisions[0], Decision::Bind { node, .. } if node == "one"));
    // Node two has fewer pods, and is not ready.
    let Decision::Unschedulable { why, .. } = &decisions[1] else { panic!("{decisions:?}") };
    let refusal = Refusal("node(s) had more pods than others".to_owned());
    assert_eq!(why.reasons.get(&refusal), Some(&1), "{why:?}");
}
