use super::*;
use crate::testing::{
    World, config_map, deployment, find, key, kind, names_of, owned_by, pod, pod_on, replica_set,
    staying, with_uid,
};
use quorate_resources::Propagation;
use serde_json::json;

/// A ConfigMap with owners.
fn owned(name: &str, owners: &[&Object]) -> Object {
    let mut map = config_map(name);
    let reference = |it: &&Object| OwnerReference { controller: false, ..it.owner_reference() };
    map.metadata.owner_references.extend(owners.iter().map(reference));
    map
}

fn maps(snapshot: &Snapshot) -> Vec<String> {
    names_of(snapshot, "/ConfigMap")
}

#[tokio::test]
async fn dependents_are_deleted_with_their_last_owner() {
    let world = World::new().await;
    let (one, two) = (world.create(owned("one", &[])).await, world.create(owned("two", &[])).await);
    let of_one = world.create(owned("of-one", &[&one])).await;
    world.create(owned("of-both", &[&one, &two])).await;
    world.create(owned("of-none", &[])).await;
    let (world, _running) = world.run(GarbageCollector, [owned("grandchild", &[&of_one])]).await;
    world.delete("/ConfigMap", Some("shop"), "one").await;
    let expected = ["of-both", "of-none", "two"];
    world.wait("dependents of one are gone", |s| maps(s) == expected).await;
    world.object_when("/ConfigMap", "of-both", |it| it.metadata.owner_references.len() == 1).await;
    world.delete("/ConfigMap", Some("shop"), "two").await;
    world.wait("only the free one is left", |s| maps(s) == ["of-none"]).await;
}

#[tokio::test]
async fn an_owner_of_the_same_name_is_not_the_same_owner() {
    let world = World::new().await;
    let first = world.create(owned("one", &[])).await;
    world.delete("/ConfigMap", Some("shop"), "one").await;
    world.create(owned("one", &[])).await;
    let (world, _running) = world.run(GarbageCollector, [owned("child", &[&first])]).await;
    world.wait("the child of the first is gone", |s| maps(s) == ["one"]).await;
}

#[tokio::test]
async fn an_owner_of_an_unknown_kind_counts_as_being_there() {
    let world = World::new().await;
    let mut stranger = with_uid(owned("stranger", &[]), "somewhere");
    stranger.kind = "Widget".to_owned();
    stranger.api_version = "example.com/v1".to_owned();
    let gone = world.create(owned("gone", &[])).await;
    world.delete("/ConfigMap", Some("shop"), "gone").await;
    world.create(owned("of-stranger", &[&stranger])).await;
    world.create(owned("of-gone", &[&gone])).await;
    let _running = world.start(vec![Arc::new(GarbageCollector)]);
    world.wait("one is collected", |s| maps(s) == ["of-stranger"]).await;
    assert_eq!(maps(&world.settled().await), ["of-stranger"]);
}

#[tokio::test]
async fn a_foreground_deletion_ends_with_the_owner() {
    let world = World::new().await;
    let set = world.create(replica_set("web", 0)).await;
    for name in ["a", "b"] {
        world.create(owned_by(pod_on(name, "n1"), &set)).await;
    }
    let _running = world.start(vec![Arc::new(GarbageCollector)]);
    world.delete_as("apps/ReplicaSet", Some("shop"), "web", Propagation::Foreground).await;
    world
        .pods_when("both are told to end", |pods| pods.len() == 2 && staying(pods).is_empty())
        .await;
    assert!(find(&world.settled().await, "apps/ReplicaSet", "web").is_some(), "it waits for them");
    // The node agent confirms.
    for name in ["a", "b"] {
        world.confirm_end(name).await;
    }
    world.gone("apps/ReplicaSet", "web").await;
}

#[tokio::test]
async fn the_objects_in_a_cycle_of_owners_do_not_wait_for_each_other() {
    for length in 1..=4 {
        let world = World::new().await;
        let mut last = world.create(owned("map-0", &[])).await;
        for number in 1..length {
            last = world.create(owned(&format!("map-{number}"), &[&last])).await;
        }
        let refer = |one: &mut Object| one.metadata.owner_references.push(last.owner_reference());
        world.edit("/ConfigMap", key("map-0"), refer).await;
        let _running = world.start(vec![Arc::new(GarbageCollector)]);
        world.delete_as("/ConfigMap", Some("shop"), "map-0", Propagation::Foreground).await;
        world.wait("all are gone", |s| maps(s).is_empty()).await;
    }
}

#[tokio::test]
async fn orphan_deletion_keeps_dependents_and_removes_their_owner_reference() {
    let world = World::new().await;
    let owner = world.create(deployment("web", 0)).await;
    let (world, _running) = world.run(GarbageCollector, [owned("child", &[&owner])]).await;
    world.delete_as("apps/Deployment", Some("shop"), "web", Propagation::Orphan).await;
    world.gone("apps/Deployment", "web").await;
    world.object_when("/ConfigMap", "child", |it| it.metadata.owner_references.is_empty()).await;
}

#[tokio::test]
async fn an_owner_reference_must_match_kind_name_and_namespace() {
    let world = World::new().await;
    let one = world.create(owned("one", &[])).await;
    let two = world.create(replica_set("web", 0)).await;
    let mut elsewhere = owned("elsewhere", &[&one]);
    elsewhere.metadata.namespace = Some("default".to_owned());
    let mut renamed = owned("renamed", &[&one]);
    renamed.metadata.owner_references[0].name = "other".to_owned();
    let mut of_another_kind = owned("of-another-kind", &[&two]);
    of_another_kind.metadata.owner_references[0].kind = "Deployment".to_owned();
    let dependents = [elsewhere, renamed, of_another_kind, owned("right", &[&one])];
    let (world, _running) = world.run(GarbageCollector, dependents).await;
    world.wait("only the right one stays", |s| maps(s) == ["one", "right"]).await;
    let there = ObjectKey::namespaced("default", "elsewhere");
    world.wait("its owner is elsewhere", |s| !s.contains(&kind("/ConfigMap"), &there)).await;
}

#[tokio::test]
async fn a_status_update_of_a_dependent_enqueues_no_owner() {
    let world = World::new().await;
    let set = world.create(replica_set("web", 0)).await;
    world.settled().await;
    let (_, mut changes) = world.cache.subscribe();
    let mut asked = async || {
        let update = changes.next().await.unwrap();
        update.changes.iter().map(|change| concerned(&update.snapshot, change).len()).sum::<usize>()
    };
    world.create(owned_by(pod("a", "web"), &set)).await;
    assert_eq!(asked().await, 0, "the owner exists");
    world.set_pod_status("a", json!({ "phase": "Running" })).await;
    assert_eq!(asked().await, 0);
    world.delete("/Pod", Some("shop"), "a").await;
    assert_eq!(asked().await, 0);
    world.delete("apps/ReplicaSet", Some("shop"), "web").await;
    assert_eq!(asked().await, 0, "nothing depends on the set any more");
}
