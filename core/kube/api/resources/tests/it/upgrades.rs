//! Kinds whose fields change between two releases.

use crate::releases::Release;
use quorate_macros::{Kind, Schema};
use quorate_resources::{
    Action, Change, Claims, DeleteOptions, Error, FieldReason, ForKind, Kind, KindInfo, Metadata,
    Object, ObjectKey, Objects, Operation, Selector, TypedAdmission,
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;

/// Written by hand, and generic in its spec.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Backup<S> {
    metadata: Metadata,
    spec: S,
}

impl<S> Kind for Backup<S>
where
    S: Serialize + serde::de::DeserializeOwned + Clone + std::fmt::Debug + Send + Sync + 'static,
{
    const GROUP: &'static str = "test.example";
    const VERSION: &'static str = "v1";
    const KIND: &'static str = "Backup";
    const PLURAL: &'static str = "backups";
    const NAMESPACED: bool = false;
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Plain {
    volume: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Timed {
    volume: String,
    hours: u32,
}

fn timed() -> KindInfo {
    let default = |backup: &mut Object| {
        backup.body["spec"].as_object_mut().unwrap().entry("hours").or_insert(json!(24));
    };
    KindInfo { default, ..KindInfo::of::<Backup<Timed>>() }
}

#[tokio::test]
async fn stored_objects_get_the_default_of_an_added_field() {
    let old = Release::first(KindInfo::of::<Backup<Plain>>());
    old.create(json!({ "volume": "photos" })).await.unwrap();
    let new = old.beside(timed());
    let backups = new.api::<Backup<Timed>>();
    assert_eq!(backups.get("a").await.unwrap().spec.hours, 24);
    assert_eq!(backups.list(&Selector::everything()).await.unwrap().1[0].spec.hours, 24);
    assert_eq!(new.label("a").await.metadata.generation, Some(1), "a default is not a change");
}

#[tokio::test]
async fn a_removed_field_blocks_neither_labels_nor_finalizers() {
    let old = Release::first(timed());
    old.create(json!({ "volume": "photos", "hours": 1 })).await.unwrap();
    let new = old.beside(KindInfo::of::<Backup<Plain>>());
    assert_eq!(new.label("a").await.body["spec"], json!({ "volume": "photos" }));
    assert_eq!(old.spec().await["hours"], 1, "the old release still uses it");
    let sent = new.edit(|it| it.body["spec"]["hours"] = json!(1)).await.unwrap_err();
    assert_eq!(sent.causes()[0].reason, FieldReason::Unknown);
    new.finalize().await;
}

mod old {
    use super::*;

    #[derive(Clone, Debug, Serialize, Deserialize, Kind)]
    #[kind(group = "test.example", version = "v1", cluster_scoped)]
    pub(super) struct Build {
        pub(super) metadata: Metadata,
        pub(super) spec: Spec,
        pub(super) status: Option<Status>,
    }

    #[derive(Clone, Debug, Serialize, Deserialize, Schema)]
    pub(super) struct Spec {
        pub(super) repo: String,
        cache: Option<bool>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub(super) steps: Vec<Step>,
    }

    #[derive(Clone, Debug, Serialize, Deserialize, Schema)]
    pub(super) struct Step {
        run: String,
    }

    #[derive(Clone, Debug, Serialize, Deserialize, Schema)]
    pub(super) struct Status {
        pub(super) runs: u32,
    }
}

mod new {
    use super::*;

    #[derive(Clone, Debug, Serialize, Deserialize, Kind)]
    #[kind(group = "test.example", version = "v1", cluster_scoped)]
    pub(super) struct Build {
        metadata: Metadata,
        spec: Spec,
        status: Option<Status>,
    }

    #[derive(Clone, Debug, Serialize, Deserialize, Schema)]
    #[schema(removed = "cache")]
    struct Spec {
        #[schema(renamed_from = "repo", max_length = 8)]
        repository: String,
        #[schema(default = 600)]
        timeout: u32,
        steps: Option<Vec<Step>>,
    }

    #[derive(Clone, Debug, Serialize, Deserialize, Schema)]
    struct Step {
        #[schema(renamed_from = "run")]
        command: String,
        retries: Option<u32>,
    }

    #[derive(Clone, Debug, Serialize, Deserialize, Schema)]
    struct Status {
        runs: u32,
        node: Option<String>,
    }
}

fn side_by_side() -> (Release, Release) {
    let old = Release::first(KindInfo::of::<old::Build>());
    let new = old.beside(KindInfo::of::<new::Build>());
    (old, new)
}

#[tokio::test]
async fn the_new_release_adds_renames_and_removes_fields_of_stored_objects() {
    let (old, new) = side_by_side();
    old.create(json!({ "repo": "longer than allowed now", "cache": true })).await.unwrap();
    let expected = json!({ "repository": "longer than allowed now", "timeout": 600 });
    assert_eq!(new.spec().await, expected);
    assert_eq!(new.label("a").await.body["spec"], expected);
    assert_eq!(
        new.stored().await["spec"],
        json!({ "repo": "longer than allowed now", "timeout": 600 })
    );
    new.finalize().await;
}

#[tokio::test]
async fn the_old_release_keeps_what_the_new_one_wrote() {
    let (old, new) = side_by_side();
    let (make, test) = (json!({ "command": "make", "retries": 1 }), json!({ "command": "test" }));
    let spec = json!({ "repository": "a", "timeout": 5, "steps": [make, test] });
    let mut created = new.create(spec).await.unwrap();
    created.body.insert("status".into(), json!({ "runs": 1, "node": "n" }));
    new.objects.update_status(created).await.unwrap();
    assert_eq!(
        old.spec().await,
        json!({ "repo": "a", "steps": [{ "run": "make" }, { "run": "test" }] })
    );

    // As a reconciler writes: based on its cached object.
    let seen = old.label("a").await;
    let mut object = seen.clone();
    object.body["status"] = json!({ "runs": 2 });
    old.objects
        .commit(vec![Change::UpdateStatus { object, old: Some(Arc::new(seen)) }])
        .await
        .unwrap();
    let mut build = old::Build::clone(&old.api::<old::Build>().get("a").await.unwrap());
    build.spec.repo = "b".to_owned();
    build.spec.steps.reverse();
    old.api().update(&build).await.unwrap();

    let found = new.get().await.unwrap();
    assert_eq!(
        found.body["spec"],
        json!({ "repository": "b", "timeout": 5, "steps": [test, make] })
    );
    assert_eq!(found.body["status"], json!({ "runs": 2, "node": "n" }));
    old.finalize().await;
}

#[tokio::test]
async fn manifests_may_use_either_name_of_a_renamed_field() {
    let (_, new) = side_by_side();
    for (spec, action, expected) in [
        (json!({ "repo": "a" }), Action::Created, "a"),
        (json!({ "repo": "a" }), Action::Unchanged, "a"),
        (json!({ "repo": "b" }), Action::Configured, "b"),
        (json!({ "repository": "c" }), Action::Configured, "c"),
    ] {
        let applied = new.objects.client_side_apply(new.manifest("a", spec)).await.unwrap();
        assert_eq!(applied.action, action);
        assert_eq!(new.spec().await, json!({ "repository": expected, "timeout": 600 }));
    }
}

#[derive(Debug)]
struct AdmitsAll;

#[async_trait::async_trait]
impl TypedAdmission<Backup<Timed>> for AdmitsAll {
    fn name(&self) -> &'static str {
        "AdmitsAll"
    }

    async fn admit(
        &self,
        _: &Objects,
        _: Operation,
        _: &mut Backup<Timed>,
        _: Option<&Backup<Timed>>,
    ) -> Result<Claims, Error> {
        Ok(Claims::default())
    }
}

/// A release with the object `a`, which does not fit its type, `b`, which does, and `c`, which is damaged.
async fn with_undecodable() -> Release {
    let release = Release::first(timed());
    let mut mistyped = release.manifest("a", json!({ "volume": 7 }));
    mistyped.metadata.finalizers = vec!["test.example/a".into(), "test.example/b".into()];
    release.overwrite("a", json!(mistyped).to_string()).await;
    release.objects.create(release.manifest("b", json!({ "volume": "b" }))).await.unwrap();
    release.overwrite("c", "{".to_owned()).await;
    release
}

#[tokio::test]
async fn an_undecodable_object_is_an_error_of_its_own() {
    let backups = with_undecodable().await.api::<Backup<Timed>>();
    let error = backups.get("a").await.unwrap_err().to_string();
    assert!(error.contains(" a is invalid: spec.volume"), "{error}");
    let (_, listed) = backups.list(&Selector::everything()).await.unwrap();
    assert_eq!(Vec::from_iter(listed.iter().map(|it| it.spec.volume.as_str())), ["b"]);
    let (_, each) = backups.list_each(&Selector::everything()).await.unwrap();
    let [Err(mistyped), Ok(_), Err(damaged)] = &each[..] else { panic!("{each:?}") };
    assert_eq!(mistyped.to_string(), error);
    assert!(damaged.to_string().contains("backups/c"), "{damaged}");
}

#[tokio::test]
async fn an_undecodable_object_can_be_deleted() {
    let mut release = with_undecodable().await;
    release.label("a").await;
    assert!(release.edit(|it| it.body["spec"]["volume"] = json!(8)).await.is_err());
    release.objects = release.objects.with_admission(Arc::new(ForKind::new(AdmitsAll)));
    let backups = release.api::<Backup<Timed>>();
    assert!(!backups.delete("a", DeleteOptions::default()).await.unwrap().is_removed());
    for _ in 0..2 {
        release.edit(|it| drop(it.metadata.finalizers.pop())).await.unwrap();
    }
    assert!(backups.delete("c", DeleteOptions::default()).await.unwrap().is_removed());
    let (_, left) = backups.list_each(&Selector::everything()).await.unwrap();
    assert!(
        matches!(&left[..], [Ok(it)] if it.object.key() == ObjectKey::cluster("b")),
        "{left:?}"
    );
}

#[tokio::test]
async fn an_undecodable_object_can_be_corrected() {
    let mut release = with_undecodable().await;
    release.objects = release.objects.with_admission(Arc::new(ForKind::new(AdmitsAll)));
    release.edit(|it| it.body["spec"]["volume"] = json!("a")).await.unwrap();
    assert_eq!(release.api::<Backup<Timed>>().get("a").await.unwrap().spec.volume, "a");
}
