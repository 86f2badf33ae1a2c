//! A custom control plane: a kind, its reconciler, scheduler plugins, and nodes that run pods.
//!
//! Run it in this folder: `cargo run`. It applies `app.yaml`, whose game becomes a pod with the program
//! `images/server/latest`, and runs until Ctrl-C. Meanwhile `KUBECONFIG=data/kubeconfig kubectl get games,pods` shows
//! both. The pod keeps running, and the next start finds it again; `mini-kube stop-pods --data-dir data` stops it.

use quorate::ServeOptions;
use quorate::kinds::Pod;
use quorate::prelude::*;
use quorate::reconcile::Error;
use quorate::resources::Change;
use quorate::scheduler::SchedulerProfile;
use quorate::serde::{Deserialize, Serialize};

/// A game that is played on a server of its own.
#[derive(Clone, Debug, Serialize, Deserialize, Kind)]
#[serde(crate = "quorate::serde")]
#[kind(group = "example.dev", version = "v1", column(name = "Phase", path = ".status.phase"))]
struct Game {
    metadata: Metadata,
    spec: GameSpec,
    status: Option<GameStatus>,
}

#[derive(Clone, Debug, Serialize, Deserialize, Schema)]
#[serde(crate = "quorate::serde")]
struct GameSpec {
    image: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, Schema)]
#[serde(crate = "quorate::serde")]
struct GameStatus {
    phase: String,
}

/// Creates a pod for every game, and copies the pod's phase to the status of the game.
#[derive(Debug)]
struct Games;

#[async_trait]
impl Reconciler for Games {
    fn name(&self) -> &'static str {
        "game"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![Watch::own(Game::group_kind()), Watch::owned(Pod::group_kind(), Game::group_kind())]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let Some(game) = cx.snapshot().try_get::<Game>(key)? else { return Ok(Next::Done) };
        if game.metadata().is_deleting() {
            return Ok(Next::Done);
        }
        let Some(pod) = cx.snapshot().get::<Pod>(key) else {
            let pod = Object::from_value(json!({
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {
                    "name": key.name,
                    "namespace": key.namespace,
                    "ownerReferences": [game.object.owner_reference()],
                },
                "spec": { "containers": [{ "name": "server", "image": game.spec.image }] },
            }));
            cx.commit(vec![Change::Create(pod.map_err(Error::failed)?)]).await?;
            return Ok(Next::Done);
        };
        let phase = pod.status.as_ref().and_then(|status| status.phase.clone());
        let phase = phase.unwrap_or_else(|| "Pending".to_owned());
        cx.update_status(&game, GameStatus { phase }).await?;
        Ok(Next::Done)
    }
}

/// Keeps games off the first node.
#[derive(Debug)]
struct NotOnNode1;

impl Plugin for NotOnNode1 {
    type State = ();

    fn name(&self) -> &'static str {
        "NotOnNode1"
    }

    fn filter(&self, _: &(), _: PodView<'_>, node: NodeView<'_>) -> Result<(), Refusal> {
        if node.name == "node-1" { Err(Refusal("node-1 is for others".to_owned())) } else { Ok(()) }
    }
}

/// Prefers nodes that have pods already.
#[derive(Debug)]
struct Packed;

impl Plugin for Packed {
    type State = ();

    fn name(&self) -> &'static str {
        "Packed"
    }

    fn score(&self, _: &(), _: PodView<'_>, node: NodeView<'_>) -> i64 {
        node.requested.pods.min(100)
    }
}

#[quorate::main]
async fn main() -> quorate::Result<()> {
    let profile = SchedulerProfile::default().plugin(NotOnNode1).weighted_plugin(Packed, 10);
    let cluster = Cluster::builder()
        .data_dir("data")
        .images("images")
        .agents(3)
        .register::<Game>()
        .reconciler(Games)
        .scheduler_profile(profile)
        .store(|store| store.history(Duration::from_secs(3600)).quota(4 << 30))
        .serve(ServeOptions::new("127.0.0.1:0").tls())
        .start()
        .await?;
    cluster.load_file("app.yaml").await?;
    cluster.run_until_signal().await
}
