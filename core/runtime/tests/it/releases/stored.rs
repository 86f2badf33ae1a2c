//! The directories and backups of the archive.

use super::contents;
use super::shop::{Facts, Placements, clustered, lone};
use futures::future::{join_all, try_join_all};
use quorate_runtime::seams::unused_loopback;
use quorate_runtime::{Error, Instance, Policy, Schema, State, StateMachine, Table};
use quorate_test_support::{eventually, soon};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

const ARCHIVE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/releases/0.4.0.tar.gz");

struct Recording {
    dir: PathBuf,
    facts: Facts,
    /// Others than at the time of the recording.
    addresses: Vec<String>,
    _root: TempDir,
}

impl Recording {
    fn unpack(name: &str) -> Self {
        let root = tempfile::tempdir().unwrap();
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf", ARCHIVE, "-C"]).arg(root.path()).arg(name);
        assert!(tar.status().unwrap().success());
        let dir = root.path().join(name);
        let facts = serde_json::from_slice(&fs::read(dir.join("facts.json")).unwrap()).unwrap();
        let addresses = unused_loopback(4).unwrap().iter().map(ToString::to_string).collect();
        Self { dir, facts, addresses, _root: root }
    }

    /// The ids in the files `instance.json`.
    fn ids(&self) -> Vec<String> {
        let id = |number: usize| {
            let file = fs::read(self.dir.join(format!("{number}/instance.json"))).unwrap();
            let state: serde_json::Value = serde_json::from_slice(&file).unwrap();
            state["id"].as_str().unwrap().to_owned()
        };
        (0..self.facts.names.len()).map(id).collect()
    }

    fn assert_identities(&self, instances: &[Instance], ids: &[String]) {
        assert_eq!(instances.iter().map(Instance::name).collect::<Vec<_>>(), self.facts.names);
        assert!(instances.iter().all(|instance| instance.cluster_id().0 == self.facts.cluster_id));
        assert_eq!(self.ids(), ids);
    }

    fn remove_directories(&self) {
        for number in 0..self.facts.names.len() {
            fs::remove_dir_all(self.dir.join(number.to_string())).unwrap();
        }
    }

    /// No even spread gives one of three instances three of the six shards.
    async fn assert_pins_and_drain(&self, instances: &[Instance], placements: &Placements) {
        let Placements { shards, orders, .. } = placements;
        let pinned = &self.facts.names[1];
        let drained = &self.facts.names[3];
        eventually("the pins", async || {
            let mut owners = (0..3).map(|key| shards.owner(&key)).chain([orders.owner(&1)]);
            owners.all(|owner| owner.is_ok_and(|owner| owner.name() == pinned))
        })
        .await;
        let load = || shards.loads().unwrap().into_iter().find(|it| it.instance.name == *drained);
        eventually("the drain", async || {
            load().is_some_and(|load| load.instance.draining && load.keys.is_empty())
        })
        .await;
        instances[0].undrain_instance(drained).await.unwrap();
        eventually("its end", async || load().is_some_and(|load| !load.keys.is_empty())).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_instance_opens_whole() {
    let recording = Recording::unpack("lone");
    let ids = recording.ids();
    let instances = [soon(lone(&recording.dir).start()).await.unwrap()];
    recording.assert_identities(&instances, &ids);
    contents::check(&instances, &recording.facts).await;
    instances[0].shutdown().await.unwrap();
}

/// A release of the shop whose orders have narrower keys.
struct Narrow;

impl StateMachine for Narrow {
    const NAME: &'static str = "shop";
    const VERSION: u32 = 3;
    type Command = ();
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.table(Table::<u32, ()>::new("orders"));
    }

    fn apply(&self, _: &mut State<'_>, (): ()) -> Result<(), ()> {
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_without_a_record_refuse_a_type_that_does_not_decode_them() {
    let recording = Recording::unpack("lone");
    let narrow = Instance::builder(recording.dir.join("0")).machine(Narrow);
    let error = soon(narrow.start()).await.unwrap_err().to_string();
    assert!(error.contains(r#"the table "orders" have another type"#), "{error}");

    let instances = [soon(lone(&recording.dir).start()).await.unwrap()];
    let error = instances[0].placement::<u64, ()>("shards", Policy::new()).await.unwrap_err();
    assert!(error.to_string().contains("is no u64"), "{error}");
    contents::check(&instances, &recording.facts).await;
    instances[0].shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_encrypted_cluster_opens_whole() {
    let recording = Recording::unpack("cluster");
    let ids = recording.ids();
    let start = |number| clustered(&recording.dir, &recording.addresses, number).start();
    let instances = soon(try_join_all((0..4).map(start))).await.unwrap();
    recording.assert_identities(&instances, &ids);
    eventually("the votes", async || instances[..3].iter().all(Instance::is_voter)).await;
    let placements = contents::check(&instances, &recording.facts).await;
    recording.assert_pins_and_drain(&instances, &placements[0]).await;
    assert_eq!(instances[0].outdated_encrypted_values().await.unwrap(), 0);
    join_all(instances.iter().map(Instance::kill)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_backup_of_a_lone_instance_is_restored() {
    let recording = Recording::unpack("lone");
    recording.remove_directories();
    let restored = lone(&recording.dir).offline().restore(recording.dir.join("backup")).await;
    let instances = [soon(restored.unwrap().start()).await.unwrap()];
    contents::check(&instances, &recording.facts).await;
    instances[0].shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_backup_of_a_cluster_is_restored_only_with_its_key() {
    let recording = Recording::unpack("cluster");
    recording.remove_directories();
    let backup = recording.dir.join("backup");
    let builder = |number: usize| {
        clustered(&recording.dir, &recording.addresses, number).name(&recording.facts.names[number])
    };
    let error = lone(&recording.dir).offline().check_backup(&backup).await.unwrap_err();
    assert!(matches!(error, Error::Encryption(_)), "{error}");

    let _restored = builder(0).offline().restore(&backup).await.unwrap();
    let instances = soon(try_join_all((0..4).map(|number| builder(number).start()))).await.unwrap();
    let placements = contents::check(&instances, &recording.facts).await;
    recording.assert_pins_and_drain(&instances, &placements[0]).await;
    join_all(instances.iter().map(Instance::kill)).await;
}
