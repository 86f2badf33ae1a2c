//! State machines on servers: only the leader runs a command, and a watch ends with its cluster.

use crate::servers::{joining, server};
use crate::{eventually, shut_down};
use futures::StreamExt;
use quorate::kinds::ConfigMap;
use quorate::machine::{State, StateMachine};
use quorate::resources::{Kind, Object};
use quorate::types::ObjectKey;
use quorate::{Cluster, json};

/// Its limit comes from outside of the state, as from a local file.
struct Limited(u64);

impl StateMachine for Limited {
    const NAME: &'static str = "limited";
    type Command = u64;
    type Response = ();
    type Rejection = ();
    type Value = u64;

    fn apply(&self, state: &mut State<'_, u64>, size: u64) -> Result<(), ()> {
        state.put("size", &size);
        if size <= self.0 { Ok(()) } else { Err(()) }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_alone_rejects_a_command_keeps_the_objects_of_the_others() {
    let (_alone, dir) = crate::alone();
    let limited = |name, limit| server(dir.path(), name).machine(Limited(limit));
    let a = limited("a", 100).start().await.unwrap();
    let b = joining(limited("b", 100), &a).start().await.unwrap();
    let c = joining(limited("c", 10), &a).start().await.unwrap();
    let machine = c.handle().machine::<Limited>().unwrap();
    assert_eq!(machine.execute_once(machine.request_id(), 50).await.unwrap(), Ok(()));

    let object = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "x", "namespace": "default" } });
    let mut object = a.objects().create(Object::from_value(object).unwrap()).await.unwrap();
    for (number, through) in [&a, &c].into_iter().enumerate() {
        object.body.insert("data".into(), json!({ "v": number.to_string() }));
        object = through.objects().update(object).await.unwrap();
        for server in [&a, &b, &c] {
            let (kind, key) = (ConfigMap::group_kind(), ObjectKey::namespaced("default", "x"));
            assert_eq!(server.objects().get(&kind, &key).await.unwrap(), object);
        }
    }
    assert_eq!(machine.get("size").await.unwrap(), Some(50));
    shut_down([c, b, a]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_watch_of_a_machine_ends_with_its_cluster() {
    let (_alone, dir) = crate::alone();
    let cluster =
        Cluster::builder().data_dir(dir.path()).bare().machine(Limited(1)).start().await.unwrap();
    let mut events = cluster.handle().machine::<Limited>().unwrap().watch("");
    events.next().await.unwrap().unwrap();
    cluster.shutdown().await.unwrap();
    eventually("the end", async || events.next().await.is_none()).await;
}
