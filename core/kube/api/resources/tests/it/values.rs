//! What is acknowledged is read back, from kinds, state machines and maps.
//!
//! These tests must also pass with `serde_json`'s features `preserve_order`, `arbitrary_precision` and `raw_value`.

mod shapes;

use crate::releases::Release;
use quorate_machine::testing::Harness;
use quorate_machine::{State, StateMachine};
use quorate_macros::{Kind, Schema};
use quorate_resources::{ApplyOptions, Error, KindInfo, Metadata, Object, Typed};
use quorate_seams::{Random, SeededRandom};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shapes::{
    Adjacent, Defaults, External, Flat, Float, Internal, Newtype, Omitted, Untagged, any,
};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Display;

const SEEDS: u64 = 300;

/// Defines `Shapes`, of which a value has one field set.
macro_rules! shapes {
    ($($name:ident: $type:ty,)*) => {
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, Schema)]
        struct Shapes {
            $(#[serde(skip_serializing_if = "Option::is_none")] $name: Option<Holder<$type>>,)*
        }

        /// A value, and the path of its field. Consecutive seeds often have the same shape.
        fn draw(seed: u64) -> (Shapes, String) {
            let (random, names) = (SeededRandom::new(seed), [$(stringify!($name)),*]);
            let name = names[usize::try_from(seed / 4).unwrap() % names.len()];
            let spare = (random.below(2) == 0).then_some(1);
            let value = Shapes { $($name: (name == stringify!($name)).then(|| Holder { it: any(&random), spare }),)* };
            (value, format!("{name}.it"))
        }
    };
}

shapes! {
    unsigned: u64,
    single: Vec<f32>,
    float: Float,
    option: Vec<Option<Float>>,
    twice: Option<Option<i64>>,
    json: Value,
    maybe_json: Option<Value>,
    map: BTreeMap<String, Option<String>>,
    hashed: HashMap<u64, HashSet<u64>>,
    newtype: Newtype<Option<u32>>,
    external: External<Option<Float>>,
    internal: Internal<BTreeMap<String, Option<u64>>>,
    adjacent: Adjacent<Value>,
    untagged: Untagged<Option<f64>>,
    flat: Flat<Option<u64>>,
    defaults: Vec<Defaults>,
    omitted: Omitted,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Schema)]
struct Holder<T> {
    it: T,
    spare: Option<u32>,
}

#[derive(Clone, Debug, Serialize, Deserialize, Kind)]
#[kind(group = "test.example", version = "v1", cluster_scoped)]
struct Sample {
    metadata: Metadata,
    spec: Shapes,
    also: Option<u32>,
    status: Option<Shapes>,
}

fn sample(spec: Shapes) -> Sample {
    Sample {
        metadata: Metadata { name: "a".into(), ..Metadata::default() },
        spec,
        also: None,
        status: None,
    }
}

/// A value is read back, or refused with its field. Only one that `serde_json` itself loses may be refused.
#[track_caller]
fn judge(seed: u64, read: Result<Shapes, impl Display>) {
    let (written, path) = draw(seed);
    match read.map_err(|error| error.to_string()) {
        Ok(read) => assert_eq!(read, written, "seed {seed}"),
        Err(error) => {
            let plain = serde_json::from_str(&serde_json::to_string(&written).unwrap()).ok();
            assert!(
                plain != Some(written) && error.contains(&path),
                "seed {seed}, {path}: {error}"
            );
        }
    }
}

#[tokio::test]
async fn maps_read_back_or_refuse() {
    let store = Release::first(KindInfo::of::<Sample>()).objects.store().clone();
    let (map, mut refused) = (quorate_coordination::Map::new(store, "/m/"), 0);
    for seed in 0..SEEDS {
        let put = map.insert("a", &draw(seed).0).await.inspect_err(|_| refused += 1);
        let read = map.get("a").await.unwrap();
        judge(seed, put.map(|_| read.unwrap().value));
    }
    assert!((SEEDS / 20..SEEDS / 3).contains(&refused), "{refused} values are refused");
}

#[tokio::test]
async fn an_unknown_field_in_an_enum_is_refused() {
    let release = Release::first(KindInfo::of::<Sample>());
    let objects = &release.objects;
    let with = |name: &str| {
        release.manifest("a", json!({ "internal": { "it": { "type": "Other", name: 1.5 } } }))
    };
    let created = objects.create(with("ti")).await;
    let stored = objects.create(with("it")).await.unwrap();
    for refused in [created, objects.update(Object { body: with("ti").body, ..stored }).await] {
        let refusal = refused.unwrap_err().to_string();
        assert!(refusal.contains("spec.internal.it.ti: unknown field"), "{refusal}");
    }
}

#[tokio::test]
async fn a_null_that_is_a_value_survives_many_that_are_not() {
    let objects = Release::first(KindInfo::of::<Sample>()).objects;
    let (many, value) = (vec![json!({ "list": null }); 40], json!({ "it": { "a": null } }));
    let mut object = Object::from_kind(&sample(Shapes::default())).unwrap();
    object.body.insert("spec".to_owned(), json!({ "defaults": { "it": many }, "json": value }));
    assert_eq!(objects.create(object).await.unwrap().body["spec"]["json"], value);
}

struct Keeper;

#[derive(Serialize, Deserialize)]
enum Command {
    Echo(Box<Shapes>),
    Put(u64),
    Answer(u64),
}

impl StateMachine for Keeper {
    const NAME: &'static str = "keeper";
    type Command = Command;
    type Response = Shapes;
    type Rejection = ();
    type Value = Shapes;

    fn apply(&self, state: &mut State<'_, Shapes>, command: Command) -> Result<Shapes, ()> {
        match command {
            Command::Echo(value) => Ok(*value),
            Command::Answer(seed) => Ok(draw(seed).0),
            Command::Put(seed) => {
                state.put("a", &draw(seed).0);
                state.get("a").ok_or(())
            }
        }
    }
}

#[test]
fn state_machines_read_back_or_refuse() {
    let mut machine = Harness::new(Keeper);
    for seed in 0..SEEDS {
        for command in
            [Command::Echo(draw(seed).0.into()), Command::Put(seed), Command::Answer(seed)]
        {
            match machine.execute(command) {
                Err(quorate_machine::Error::Answer { .. }) => {}
                answer => judge(seed, answer.map(Result::unwrap)),
            }
        }
    }
}

#[tokio::test]
async fn kinds_read_back_or_refuse() {
    for info in [KindInfo::of::<Sample>(), KindInfo { custom: None, ..KindInfo::of::<Sample>() }] {
        let [updated, applied] =
            [info.clone(), info].map(|info| Release::first(info).api::<Sample>());
        updated.create(&sample(Shapes::default())).await.unwrap();
        for seed in 0..SEEDS {
            let value = sample(draw(seed).0);
            let written = applied.apply(&value, &ApplyOptions::new("test")).await;
            judge(seed, written.and(applied.get("a").await).map(|it| it.spec.clone()));
            let written = updated.update(&value).await;
            judge(seed, written.and(updated.get("a").await).map(|it| it.spec.clone()));
            let written = updated
                .update_status(&Sample { status: Some(value.spec), ..sample(Shapes::default()) })
                .await;
            let read = updated.get("a").await.unwrap();
            judge(seed, written.map(|_| read.status.clone().unwrap()));

            let again = updated.update(&read).await.unwrap();
            assert_eq!(again.object, read.object, "seed {seed}");
            let status = Typed::encode_status(&read, &draw(seed).0)
                .map(|it| assert_eq!(Typed::with_status(&read, it), None));
            judge(seed, status.map(|()| read.status.clone().unwrap()));
        }
    }
}

#[tokio::test]
async fn a_typed_write_keeps_the_json_of_what_it_does_not_change() {
    let release = Release::first(KindInfo::of::<Sample>());
    let mut spec = json!({
        "single": { "it": [0.1, 2, 0.123_456_789_012] },
        "hashed": { "it": { "1": [9, 3, 7, 3, 1] } },
        "defaults": { "it": [{ "three": 3, "list": [] }] },
        "json": { "it": 2 },
    });
    let mut manifest = release.manifest("a", spec.clone());
    manifest.body = [("also".to_owned(), json!(1))].into_iter().chain(manifest.body).collect();
    release.objects.create(manifest).await.unwrap();
    let api = release.api::<Sample>();
    let mut value = Sample::clone(&api.get("a").await.unwrap());
    value.metadata.resource_version = None;
    value.metadata.labels.insert("seen".into(), "yes".into());
    assert_eq!(api.update(&value).await.unwrap().metadata().generation, Some(1));
    value.spec.json.as_mut().unwrap().it = json!(2.0);
    let written = release.objects.update(Object::from_kind(&value).unwrap()).await.unwrap();
    spec["json"]["it"] = json!(2.0);
    assert_eq!((written.metadata.generation, release.spec().await), (Some(2), spec));
}

#[tokio::test]
async fn only_the_nulls_of_a_manifest_that_are_values_are_stored() {
    for info in [KindInfo::of::<Sample>(), KindInfo { custom: None, ..KindInfo::of::<Sample>() }] {
        let release = Release::first(info);
        release.create(json!({ "json": { "it": { "cpu": 1 } } })).await.unwrap();
        let spec = json!({
            "json": { "it": { "cpu": null }, "spare": null },
            "hashed": { "it": { "1": null } },
            "defaults": { "it": [{ "three": null, "plain": null, "list": null }] },
        });
        release.objects.client_side_apply(release.manifest("a", spec)).await.unwrap();
        let expected = json!({ "json": { "it": { "cpu": null } }, "hashed": { "it": {} }, "defaults": { "it": [{ "three": null }] } });
        assert_eq!(release.spec().await, expected);
    }
}

#[tokio::test]
async fn a_null_that_a_given_schema_would_remove_is_refused() {
    let within =
        |inner: Value, name: &str| json!({ "type": "object", "properties": { name: inner } });
    let schema =
        ["PROXY", "it", "map", "spec"].into_iter().fold(json!({ "type": "string" }), within);
    let api = Release::first(KindInfo::of::<Sample>().with_schema(schema)).api::<Sample>();
    let map = Some(Holder { it: [("PROXY".to_owned(), None)].into(), spare: None });
    let error: Error = api.create(&sample(Shapes { map, ..Shapes::default() })).await.unwrap_err();
    assert_eq!(error.causes()[0].path, "spec.map.it.PROXY");
}
