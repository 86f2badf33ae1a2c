//! Many groups of changes, of which some are refused.

use crate::world::{Plugin, World, key, kind, widget, with_spec};
use quorate_resources::{Change, DeleteOptions, Error, Object};
use quorate_seams::{Random, SeededRandom};
use quorate_store::Txn;
use serde_json::json;
use std::sync::Arc;

/// Refuses objects whose labels say so: each alone, or all changes together.
const PICKY: Plugin =
    Plugin { each: |it, _| labelled(it, "alone"), together: |it| labelled(it, "together") };

fn labelled(object: &Object, label: &str) -> Result<(), Error> {
    if !object.metadata.labels.contains_key(label) {
        return Ok(());
    }
    Err(Error::denied(object, label))
}

/// Why a group is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Exists,
    Missing,
    Stale,
    Invalid,
    Alone,
    Together,
    Namespace,
    Twice,
    LargeObject,
    LargeGroup,
}

const FAULTS: [Fault; 10] = [
    Fault::Exists,
    Fault::Missing,
    Fault::Stale,
    Fault::Invalid,
    Fault::Alone,
    Fault::Together,
    Fault::Namespace,
    Fault::Twice,
    Fault::LargeObject,
    Fault::LargeGroup,
];

/// A widget whose JSON has about this many bytes.
fn sized(name: &str, bytes: usize) -> Object {
    let part = json!({ "name": "x".repeat(bytes), "weight": 1 });
    widget(name, json!({ "size": 1, "parts": [part] }))
}

/// The changes that make a group faulty. `stale` is an outdated version of an existing widget.
fn faulty(fault: Fault, name: &str, stale: &Object) -> Vec<Change> {
    let labelled = |label: &str| {
        let mut object = sized(name, 10);
        object.metadata.labels.insert(label.to_owned(), "yes".to_owned());
        vec![Change::Create(object)]
    };
    match fault {
        Fault::Exists => vec![Change::Create(widget("there", json!({ "size": 1 })))],
        Fault::Missing => vec![Change::Update { object: widget(name, json!({})), old: None }],
        Fault::Stale => {
            let object = with_spec(stale.clone(), json!({ "size": 9 }));
            vec![Change::Update { object, old: Some(Arc::new(stale.clone())) }]
        }
        Fault::Invalid => vec![Change::Create(widget(name, json!({ "size": "x" })))],
        Fault::Alone => labelled("alone"),
        Fault::Together => labelled("together"),
        Fault::Namespace => {
            let mut object = sized(name, 10);
            object.metadata.namespace = Some("nowhere".to_owned());
            vec![Change::Create(object)]
        }
        Fault::Twice => vec![Change::Create(sized(name, 10)), Change::Create(sized(name, 10))],
        Fault::LargeObject => vec![Change::Create(sized(name, 1_600_000))],
        Fault::LargeGroup => {
            let part = |at: u8| Change::Create(sized(&format!("{name}-{at}"), 800_000));
            vec![part(0), part(1)]
        }
    }
}

fn is_of(error: &Error, fault: Fault) -> bool {
    use quorate_store::Error as Store;
    match fault {
        Fault::Exists => error.is_already_exists(),
        Fault::Missing => error.is_not_found(),
        Fault::Stale => error.is_conflict(),
        Fault::Invalid => matches!(error, Error::Invalid { .. }),
        Fault::Alone | Fault::Together => matches!(error, Error::Denied { .. }),
        Fault::Namespace => matches!(error, Error::NamespaceMissing { .. }),
        Fault::Twice => matches!(error, Error::Twice { .. }),
        Fault::LargeObject => matches!(error, Error::TooLarge { .. }),
        Fault::LargeGroup => matches!(error, Error::Store(Store::TooLarge { .. })),
    }
}

#[tokio::test]
async fn exactly_the_acceptable_groups_are_stored_whatever_their_sizes() {
    for seed in 0..24 {
        let random = SeededRandom::new(seed);
        let world = World::new().await;
        let stale = world.widget("there").await;
        world.objects.update(with_spec(stale.clone(), json!({ "size": 2 }))).await.unwrap();
        let objects = world.objects.clone().with_admission(Arc::new(PICKY));
        let count = usize::try_from(random.below(60)).unwrap();
        let mut wanted = Vec::new();
        let mut groups = Vec::new();
        for group in 0..count {
            let names: Vec<String> =
                (0..=random.below(3)).map(|at| format!("g{group}-{at}")).collect();
            let bytes = [10, 3_000, 60_000, 300_000][usize::try_from(random.below(4)).unwrap()];
            let creation = |name: &String| Change::Create(sized(name, bytes));
            let mut changes: Vec<Change> = names.iter().map(creation).collect();
            let fault = FAULTS.get(usize::try_from(random.below(20)).unwrap()).copied();
            if let Some(fault) = fault {
                let at = usize::try_from(random.below(names.len() as u64 + 1)).unwrap();
                let name = format!("g{group}-bad");
                drop(changes.splice(at..at, faulty(fault, &name, &stale)));
            }
            groups.push(changes);
            wanted.push((names, fault));
        }
        let results = objects.commit_each(groups).await.unwrap();
        assert_eq!(results.len(), count, "seed {seed}");
        for (result, (names, fault)) in results.iter().zip(&wanted) {
            match (result, fault) {
                (Ok(committed), None) => assert_eq!(committed.objects.len(), names.len()),
                (Err(error), Some(fault)) => {
                    assert!(is_of(error, *fault), "seed {seed}: {fault:?} gave {error}");
                }
                (result, fault) => panic!("seed {seed}, {names:?}: {fault:?} gave {result:?}"),
            }
            for name in names {
                let stored = world.read(name).await.is_some();
                assert_eq!(stored, fault.is_none(), "seed {seed}: {name}, {fault:?}");
            }
        }
    }
}

#[tokio::test]
async fn groups_share_as_few_transactions_as_they_fit_into() {
    let world = World::new().await;
    let table = [(900, 10, 1), (400, 6_000, 2), (30, 200_000, 5)];
    for (round, (count, bytes, transactions)) in table.into_iter().enumerate() {
        let before = world.store.transactions();
        let create = |at| vec![Change::Create(sized(&format!("w{round}-{at}"), bytes))];
        let results = world.objects.commit_each((0..count).map(create).collect()).await.unwrap();
        assert!(results.iter().all(Result::is_ok));
        let revisions: Vec<_> = results.iter().flatten().map(|done| done.revision).collect();
        assert!(revisions.is_sorted(), "they keep their order");
        assert_eq!(world.store.transactions() - before, transactions, "{count} of {bytes} bytes");
    }
}

#[tokio::test]
async fn groups_denied_by_admission_do_not_block_others() {
    let world = World::new().await;
    let objects = world.objects.clone().with_admission(Arc::new(PICKY));
    let refused = |at: usize| at >= 20 && at % 10 != 3;
    let create = |at| {
        let fault = refused(at).then_some("together");
        let mut object = sized(&format!("w{at}"), 10);
        object.metadata.labels.extend(fault.map(|label| (label.to_owned(), "yes".to_owned())));
        vec![Change::Create(object)]
    };
    let results = objects.commit_each((0..100).map(create).collect()).await.unwrap();
    for (at, result) in results.iter().enumerate() {
        assert_eq!(result.is_err(), refused(at), "{at}: {result:?}");
        assert_eq!(world.read(&format!("w{at}")).await.is_some(), !refused(at), "{at}");
    }
}

#[tokio::test]
async fn a_conflict_fails_only_its_group() {
    let world = World::new().await;
    let mut groups = Vec::new();
    for name in ["a", "b", "c"] {
        let old = world.widget(name).await;
        let object = with_spec(old.clone(), json!({ "size": 2 }));
        groups.push(vec![Change::Update { object, old: Some(Arc::new(old)) }]);
    }
    world.store.run_before_next(Txn::delete("/registry/test.example/widgets/shop/b"));
    let results = world.objects.commit_each(groups).await.unwrap();
    let [Ok(_), Err(error), Ok(_)] = &results[..] else { panic!("{results:?}") };
    assert!(error.is_not_found(), "{error}");
    assert_eq!(world.read("c").await.unwrap().pointer("/spec/size"), Some(&json!(2)));
}

#[tokio::test]
async fn groups_that_change_the_same_object_build_on_each_other() {
    let world = World::new().await;
    let made = world.widget("a").await;
    let resize =
        |size| vec![Change::Update { object: widget("a", json!({ "size": size })), old: None }];
    let going = Change::Delete {
        kind: kind(),
        key: key("a"),
        options: DeleteOptions { uid: made.metadata.uid.clone(), ..DeleteOptions::default() },
        old: None,
    };
    let groups = vec![resize(2), resize(3), vec![going], resize(4)];
    let results = world.objects.commit_each(groups).await.unwrap();
    let [Ok(_), Ok(second), Ok(gone), Err(late)] = &results[..] else { panic!("{results:?}") };
    assert_eq!(second.objects[0].as_ref().unwrap().metadata.generation, Some(3));
    assert_eq!(gone.objects, [None]);
    assert!(late.is_not_found(), "{late}");
}

#[tokio::test]
async fn a_store_that_does_not_answer_ends_the_request() {
    let world = World::new().await;
    world.store.lose_next_answer();
    let create = |name| vec![Change::Create(sized(name, 1_000_000))];
    let error = world.objects.commit_each(vec![create("a"), create("b")]).await.unwrap_err();
    assert_eq!(error.certainty(), quorate_store::Certainty::Unknown);
    assert!(world.read("a").await.is_some() && world.read("b").await.is_none());
}
