//! Several writers of one object: applies and patches.

use crate::world::{Widget, World, key, kind, widget};
use quorate_resources::{Action, Api, ApplyOptions, Error, Object, Patch};
use serde_json::{Value, json};

fn labelled(labels: Value) -> Value {
    json!({ "metadata": { "name": "a", "labels": labels } })
}

async fn labels(world: &World) -> Value {
    json!(world.read("a").await.unwrap().metadata.labels)
}

#[tokio::test]
async fn an_apply_removes_only_what_its_manager_has_given_up() {
    for is_user_first in [true, false] {
        let world = World::new().await;
        let (api, own) =
            (Api::<Widget>::new(world.objects.clone(), Some("shop")), ApplyOptions::new("own"));
        world.widget("a").await;
        for is_user in [is_user_first, !is_user_first] {
            match is_user {
                true => api
                    .patch("a", &Patch::Merge(labelled(json!({ "theme": "dark" }))))
                    .await
                    .unwrap(),
                false => api.apply(labelled(json!({ "tier": "web" })), &own).await.unwrap(),
            };
        }
        assert_eq!(labels(&world).await, json!({ "theme": "dark", "tier": "web" }));
        api.apply(labelled(Value::Null), &own).await.unwrap();
        assert_eq!(labels(&world).await, json!({ "theme": "dark" }));

        let light = labelled(json!({ "theme": "light" }));
        let refused = api.apply(light.clone(), &own).await;
        let Err(Error::FieldConflict { conflicts, .. }) = refused else { panic!("{refused:?}") };
        assert_eq!(conflicts[0].path, ".metadata.labels.theme");
        api.apply(light, &own.force()).await.unwrap();
        assert_eq!(labels(&world).await, json!({ "theme": "light" }));
    }
}

#[tokio::test]
async fn an_apply_writes_only_what_differs_and_only_to_the_object_that_it_means() {
    let (world, own) = (World::new().await, ApplyOptions::new("own"));
    for (size, action) in [(1, Action::Created), (1, Action::Unchanged), (2, Action::Configured)] {
        world.clock.advance(std::time::Duration::from_secs(5));
        let applied = world.objects.server_side_apply(widget("a", json!({ "size": size })), &own);
        assert_eq!(applied.await.unwrap().action, action);
    }
    let read = world.read("a").await.unwrap();
    world
        .objects
        .update(widget("a", json!({ "size": 2, "parts": [{ "name": "b" }] })))
        .await
        .unwrap();
    assert!(matches!(
        world.objects.server_side_apply(read.clone(), &own).await,
        Err(Error::Conflict { .. })
    ));
    world.objects.delete(&kind(), &key("a"), Default::default()).await.unwrap();
    assert!(world.objects.server_side_apply(read, &own).await.unwrap_err().is_not_found());
}

#[tokio::test]
async fn concurrent_patches_all_take_effect() {
    let world = World::new().await;
    let api = Api::<Widget>::new(world.objects.clone(), Some("shop"));
    let first = world.widget("a").await;
    let patches = ["b", "c", "d"].map(|name| Patch::Merge(labelled(json!({ name: "" }))));
    futures::future::try_join_all(patches.iter().map(|it| api.patch("a", it))).await.unwrap();
    assert_eq!(labels(&world).await, json!({ "b": "", "c": "", "d": "" }));

    let both = Patch::Merge(json!({ "spec": { "size": 2 }, "status": { "ready": true } }));
    let patched = api.patch_status("a", &both).await.unwrap();
    assert!(patched.spec.size == 1 && patched.status.is_some());
    assert!(api.patch("b", &both).await.unwrap_err().is_not_found());
    assert!(matches!(
        api.patch("a", &Patch::Merge(json!(first))).await,
        Err(Error::Conflict { .. })
    ));
    let test = Patch::Json(json!([{ "op": "test", "path": "/spec/size", "value": 2 }]));
    assert!(matches!(api.patch("a", &test).await, Err(Error::Patch { .. })));
    let rename = Patch::Merge(json!({ "metadata": { "name": "b" } }));
    assert!(matches!(api.patch("a", &rename).await, Err(Error::Invalid { .. })));
}

fn with_part(name: &str) -> Object {
    widget("a", json!({ "size": 1, "host": "secret", "parts": [{ "name": name }] }))
}

#[tokio::test]
async fn each_reconciler_has_its_own_last_manifest() {
    let world = World::new().await;
    let [one, other] = ["one", "The other"].map(|name| world.objects.clone().for_reconciler(name));
    for (writer, part) in
        [(&world.objects, "a"), (&one, "b"), (&other, "c"), (&one, "d"), (&world.objects, "a")]
    {
        writer.client_side_apply(with_part(part)).await.unwrap();
    }
    let read = world.read("a").await.unwrap();
    assert_eq!(
        read.body["spec"]["parts"],
        json!([{ "name": "d" }, { "name": "c" }, { "name": "a" }])
    );
    assert!(!read.metadata.annotations["last-applied.quorate.dev/one"].contains("secret"));
}

#[tokio::test]
async fn a_reconciler_finds_the_manifest_of_its_child_where_earlier_releases_kept_it() {
    let world = World::new().await;
    let owner = world.widget("owner").await.owner_reference();
    for (writer, part) in
        [(world.objects.clone(), "old"), (world.objects.clone().for_reconciler("one"), "new")]
    {
        let mut child = with_part(part);
        child.metadata.owner_references.push(owner.clone());
        let applied = writer.client_side_apply(child).await.unwrap().object;
        assert_eq!(applied.body["spec"]["parts"], json!([{ "name": part }]));
        assert_eq!(applied.metadata.annotations.len(), 1);
    }
}
