//! A kind that gets a new API version over three releases.

use crate::releases::Release;
use quorate_macros::{Kind, Schema};
use quorate_resources::{Action, KindInfo, Metadata};
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(Clone, Debug, Serialize, Deserialize, Kind)]
#[kind(group = "test.example", version = "v1", kind = "Timer", cluster_scoped)]
struct V1 {
    metadata: Metadata,
    spec: Minutes,
}

#[derive(Clone, Debug, Serialize, Deserialize, Schema)]
struct Minutes {
    minutes: u32,
    /// Not in v2.
    note: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, Schema)]
struct Seconds {
    seconds: u32,
    /// Not in v1.
    sound: Option<String>,
}

macro_rules! v2 {
    ($name:ident, $role:ident) => {
        #[derive(Clone, Debug, Serialize, Deserialize, Kind)]
        #[kind(group = "test.example", version = "v2", kind = "Timer", cluster_scoped, $role = V1)]
        struct $name {
            metadata: Metadata,
            spec: Seconds,
        }

        impl From<V1> for $name {
            fn from(V1 { metadata, spec }: V1) -> Self {
                Self { metadata, spec: Seconds { seconds: spec.minutes * 60, sound: None } }
            }
        }

        impl From<$name> for V1 {
            fn from($name { metadata, spec }: $name) -> Self {
                Self { metadata, spec: Minutes { minutes: spec.seconds / 60, note: None } }
            }
        }
    };
}

v2!(Introduced, storage);
v2!(Migrated, served);

fn releases() -> [Release; 3] {
    let first = Release::first(KindInfo::of::<V1>());
    let (second, third) =
        (first.beside(KindInfo::of::<Introduced>()), first.beside(KindInfo::of::<Migrated>()));
    [first, second, third]
}

#[tokio::test]
async fn a_new_version_is_stored_as_the_old_one_at_first() {
    let [first, second, _] = releases();
    second.create(json!({ "seconds": 120 })).await.unwrap();
    assert_eq!(first.spec().await, json!({ "minutes": 2 }));
    first.edit(|it| it.body["spec"] = json!({ "minutes": 3, "note": "tea" })).await.unwrap();
    assert_eq!(second.api::<Introduced>().get("a").await.unwrap().spec.seconds, 180);
    second.label("a").await;
    second.edit(|it| it.body["spec"]["seconds"] = json!(240)).await.unwrap();
    assert_eq!(first.spec().await, json!({ "minutes": 4, "note": "tea" }));
    first.finalize().await;
}

#[tokio::test]
async fn a_value_that_the_storage_version_would_lose_is_refused() {
    let [_, second, _] = releases();
    for (spec, path) in [
        (json!({ "seconds": 90 }), "spec.seconds"),
        (json!({ "seconds": 60, "sound": "bell" }), "spec.sound"),
    ] {
        let error = second.create(spec).await.unwrap_err();
        assert!(
            error.causes()[0].path == path && error.to_string().contains("stored as v1"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn the_next_release_migrates_objects_when_it_writes_them() {
    let [first, second, third] = releases();
    first.create(json!({ "minutes": 1 })).await.unwrap();
    third.edit(|it| it.body["spec"]["sound"] = json!("bell")).await.unwrap();
    second.label("a").await;
    let stored = third.stored().await;
    assert_eq!(stored["apiVersion"], "test.example/v2");
    assert_eq!(stored["spec"], json!({ "seconds": 60, "sound": "bell" }));
    assert!(first.api::<V1>().get("a").await.is_err());
    first.label("b").await;
    assert_eq!(third.spec().await, stored["spec"]);
}

#[tokio::test]
async fn a_manifest_of_the_old_version_keeps_the_fields_of_the_new_one() {
    let [first, _, third] = releases();
    third.create(json!({ "seconds": 60, "sound": "bell" })).await.unwrap();
    for action in [Action::Configured, Action::Unchanged] {
        let applied =
            third.objects.client_side_apply(first.manifest("a", json!({ "minutes": 2 }))).await;
        assert_eq!(applied.unwrap().action, action);
        assert_eq!(third.spec().await, json!({ "seconds": 120, "sound": "bell" }));
    }
    let mixed = third.objects.client_side_apply(first.manifest("a", json!({ "seconds": 2 }))).await;
    assert_eq!(mixed.unwrap_err().causes()[0].path, "spec.seconds");
}

#[tokio::test]
async fn an_object_that_cannot_be_converted_is_an_error_and_can_be_deleted() {
    let [first, _, third] = releases();
    // It would fit the type of v2.
    let object = first.manifest("a", json!({ "minutes": "many", "seconds": 1 }));
    first.overwrite("a", json!(object).to_string()).await;
    assert!(third.api::<Migrated>().get("a").await.is_err());
    third.label("a").await;
    assert_eq!(third.stored().await["spec"], object.body["spec"]);
    third.finalize().await;
}
