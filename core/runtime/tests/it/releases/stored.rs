//! The directories and backups of release 0.4.0.

use super::contents;
use super::recording::Recording;
use super::shop::{clustered, lone};
use futures::future::{join_all, try_join_all};
use quorate_runtime::{Error, Instance, Policy, Schema, State, StateMachine, Table};
use quorate_test_support::{eventually, soon};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_instance_opens_whole() {
    let recording = Recording::unpack("0.4.0", "lone");
    let ids = recording.ids();
    let instances = [soon(lone(&recording.dir).start()).await.unwrap()];
    recording.assert_identities(&instances, &ids);
    contents::check(&instances, &recording).await;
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
    let recording = Recording::unpack("0.4.0", "lone");
    let narrow = Instance::builder(recording.dir.join("0")).machine(Narrow);
    let error = soon(narrow.start()).await.unwrap_err().to_string();
    assert!(error.contains(r#"the table "orders" have another type"#), "{error}");

    let instances = [soon(lone(&recording.dir).start()).await.unwrap()];
    let error = instances[0].placement::<u64, ()>("shards", Policy::new()).await.unwrap_err();
    assert!(error.to_string().contains("is no u64"), "{error}");
    contents::check(&instances, &recording).await;
    instances[0].shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_encrypted_cluster_opens_whole() {
    let recording = Recording::unpack("0.4.0", "cluster");
    let ids = recording.ids();
    let start = |number| clustered(&recording.dir, &recording.addresses, number).start();
    let instances = soon(try_join_all((0..4).map(start))).await.unwrap();
    recording.assert_identities(&instances, &ids);
    eventually("the votes", async || instances[..3].iter().all(Instance::is_voter)).await;
    let placements = contents::check(&instances, &recording).await;
    recording.assert_pins_and_drain(&instances, &placements[0]).await;
    // That release has stored the values of maps in plain text.
    let is_encrypted = async || instances[0].outdated_encrypted_values().await.unwrap() == 0;
    eventually("the encryption of all values", is_encrypted).await;
    join_all(instances.iter().map(Instance::kill)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_backup_of_a_lone_instance_is_restored() {
    let recording = Recording::unpack("0.4.0", "lone");
    recording.remove_directories();
    let restored = lone(&recording.dir).offline().restore(recording.dir.join("backup")).await;
    let instances = [soon(restored.unwrap().start()).await.unwrap()];
    contents::check(&instances, &recording).await;
    instances[0].shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_backup_of_a_cluster_is_restored_only_with_its_key() {
    let recording = Recording::unpack("0.4.0", "cluster");
    recording.remove_directories();
    let backup = recording.dir.join("backup");
    let builder = |number: usize| {
        clustered(&recording.dir, &recording.addresses, number).name(&recording.facts.names[number])
    };
    let error = lone(&recording.dir).offline().check_backup(&backup).await.unwrap_err();
    assert!(matches!(error, Error::Encryption(_)), "{error}");

    let _restored = builder(0).offline().restore(&backup).await.unwrap();
    let instances = soon(try_join_all((0..4).map(|number| builder(number).start()))).await.unwrap();
    let placements = contents::check(&instances, &recording).await;
    recording.assert_pins_and_drain(&instances, &placements[0]).await;
    join_all(instances.iter().map(Instance::kill)).await;
}
