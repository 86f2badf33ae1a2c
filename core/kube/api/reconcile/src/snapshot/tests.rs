use super::*;
use crate::testing::{Child, Parent, child, child_kind, parent, parent_kind};
use proptest::prelude::*;
use quorate_types::ObjectKey;
use std::collections::BTreeMap;

fn indexed_by(nick: fn(&Object) -> Option<String>) -> Snapshot {
    let index = Definition { name: "nick", values: Values::One(nick) };
    Snapshot::empty(Arc::new([index]), Arc::default())
}

fn empty() -> Snapshot {
    indexed_by(|object| object.metadata.labels.get("nick").cloned())
}

fn stored(mut object: Object, uid: &str, revision: i64) -> Object {
    object.metadata.uid = Some(Uid::from_stored(uid));
    object.metadata.resource_version = Some(Revision(revision));
    object
}

#[test]
fn an_older_snapshot_does_not_see_later_changes() {
    let mut snapshot = empty();
    let key = ObjectKey::cluster("a");
    snapshot.put(&parent_kind(), key.clone(), stored(parent("a", 1), "u1", 2));
    let before = snapshot.clone();
    snapshot.put(&parent_kind(), key.clone(), stored(parent("a", 5), "u1", 3));
    snapshot.put(&child_kind(), ObjectKey::cluster("b"), stored(child("b", None), "u2", 4));
    assert_eq!(before.get::<Parent>(&key).unwrap().spec.children, 1);
    assert_eq!(snapshot.get::<Parent>(&key).unwrap().spec.children, 5);
    assert_eq!((before.len(), snapshot.len()), (1, 2));
}

#[test]
fn a_panic_in_an_index_leaves_out_only_its_object() {
    let mut snapshot = indexed_by(|object| Some(object.metadata.labels["nick"].clone()));
    let mut named = stored(parent("b", 1), "u2", 3);
    named.metadata.labels.insert("nick".to_owned(), "bee".to_owned());
    snapshot.put(&parent_kind(), ObjectKey::cluster("a"), stored(parent("a", 1), "u1", 2));
    snapshot.put(&parent_kind(), ObjectKey::cluster("b"), named);
    assert_eq!((snapshot.len(), snapshot.keys_by("nick", "bee").len()), (2, 1));
}

#[test]
fn a_typed_object_is_decoded_once() {
    let mut snapshot = empty();
    let key = ObjectKey::cluster("a");
    snapshot.put(&parent_kind(), key.clone(), stored(parent("a", 1), "u1", 2));
    let (one, two) = (snapshot.get::<Parent>(&key).unwrap(), snapshot.clone().get(&key).unwrap());
    assert!(Arc::ptr_eq(&one.value, &two.value));
}

#[test]
fn an_object_that_does_not_fit_its_type_is_left_out_of_typed_lists_only() {
    let mut snapshot = empty();
    let mut bad = stored(parent("bad", 0), "u1", 2);
    bad.body.insert("spec".into(), serde_json::json!({ "children": "many" }));
    snapshot.put(&parent_kind(), ObjectKey::cluster("bad"), bad);
    snapshot.put(&parent_kind(), ObjectKey::cluster("good"), stored(parent("good", 1), "u2", 3));
    let names: Vec<_> = snapshot.list::<Parent>().map(|p| p.object.metadata.name.clone()).collect();
    assert_eq!(names, ["good"]);
    assert_eq!(snapshot.objects(&parent_kind()).count(), 2);
}

#[test]
fn a_namespace_is_listed_without_its_neighbours() {
    let mut snapshot = empty();
    for (namespace, name) in [("a", "x"), ("ab", "x"), ("a", "b"), ("b", "x")] {
        let mut object = child(name, None);
        object.metadata.namespace = Some(namespace.to_owned());
        snapshot.put(&child_kind(), object.key(), object);
    }
    let names: Vec<_> =
        snapshot.objects_in(&child_kind(), "a").map(|object| object.key().to_string()).collect();
    assert_eq!(names, ["a/b", "a/x"]);
}

#[test]
fn only_the_controller_counts_as_owner_of_typed_objects() {
    let mut snapshot = empty();
    let owner = stored(parent("p", 1), "u1", 2);
    let mut second = child("second", Some(&owner));
    second.metadata.owner_references[0].controller = false;
    snapshot.put(&child_kind(), ObjectKey::cluster("first"), child("first", Some(&owner)));
    snapshot.put(&child_kind(), ObjectKey::cluster("second"), second);
    let mut other = parent("other", 0);
    other.metadata.owner_references.push(owner.owner_reference());
    snapshot.put(&parent_kind(), ObjectKey::cluster("other"), other);
    let uid = owner.metadata.uid.unwrap();
    assert_eq!(snapshot.owned_by::<Child>(&uid).len(), 1);
    assert_eq!(snapshot.owned_by::<Parent>(&uid).len(), 1);
    assert_eq!(snapshot.owned_objects(&uid).len(), 3);
}

proptest! {
    /// Compares what the index of labels finds with a search through all objects.
    #[test]
    fn a_selector_finds_matching_objects(
        steps in prop::collection::vec((0u8..8, prop::option::of((0u8..3, 0u8..3))), 1..60),
    ) {
        let (mut snapshot, pod) = (empty(), GroupKind::new("", "Pod"));
        for (name, labels) in &steps {
            let key = ObjectKey::namespaced(["a", "b"][usize::from(name % 2)], format!("p{name}"));
            let Some((app, tier)) = labels else {
                snapshot.remove(&pod, key, Revision(9));
                continue;
            };
            let mut object = child(&key.name, None);
            object.metadata.namespace.clone_from(&key.namespace);
            object.metadata.labels.insert("app".into(), format!("{app}"));
            object.metadata.labels.insert("tier".into(), format!("{tier}"));
            snapshot.put(&pod, key, object);
        }
        for text in ["app=1", "app=1,tier=2", "tier in (0,1)", "tier in (0,1),app=0", "!app", ""] {
            let selector = Selector::parse(text).unwrap();
            let all = snapshot.objects_in(&pod, "a");
            let expected: Vec<_> =
                all.filter(|object| selector.matches_map(&object.metadata.labels)).collect();
            prop_assert_eq!(snapshot.select_objects(&pod, "a", &selector), expected, "{}", text);
        }
    }

    /// Compares indexes and differences with plain maps, over random puts and removals.
    #[test]
    fn indexes_and_differences_agree_with_the_objects(
        steps in prop::collection::vec((0u8..6, prop::option::of((0u8..3, 0u8..3))), 1..60),
        cut in 0usize..60,
    ) {
        let mut snapshot = empty();
        let mut model: BTreeMap<ObjectKey, (u8, u8)> = BTreeMap::new();
        let mut middle = snapshot.clone();
        for (at, (name, what)) in steps.iter().enumerate() {
            if at == cut {
                middle = snapshot.clone();
            }
            let key = ObjectKey::cluster(format!("c{name}"));
            let revision = Revision(i64::try_from(at).unwrap() + 2);
            snapshot.advance(revision);
            let Some((nick, owner)) = what else {
                let change = snapshot.remove(&child_kind(), key.clone(), revision);
                prop_assert_eq!(change.is_some(), model.remove(&key).is_some());
                continue;
            };
            let owner_object = stored(parent("p", 0), &format!("owner{owner}"), 1);
            let mut object = stored(child(&key.name, Some(&owner_object)), &key.name, revision.0);
            object.metadata.labels.insert("nick".into(), format!("n{nick}"));
            snapshot.put(&child_kind(), key.clone(), object);
            model.insert(key, (*nick, *owner));
        }
        for value in 0u8..3 {
            let expected = |f: fn(&(u8, u8)) -> u8| -> Vec<ObjectKey> {
                model.iter().filter(|(_, v)| f(v) == value).map(|(key, _)| key.clone()).collect()
            };
            let keys = |objects: Vec<Arc<Object>>| -> Vec<ObjectKey> {
                objects.iter().map(|object| object.key()).collect()
            };
            let uid = Uid::from_stored(format!("owner{value}"));
            prop_assert_eq!(keys(snapshot.objects_by("nick", &format!("n{value}"))), expected(|v| v.0));
            prop_assert_eq!(keys(snapshot.owned_objects(&uid)), expected(|v| v.1));
        }
        for key in model.keys() {
            let found = snapshot.by_uid(&Uid::from_stored(key.name.clone()));
            prop_assert!(found.is_some() && found == snapshot.object(&child_kind(), key));
        }
        prop_assert_eq!(snapshot.len(), model.len());
        let mut replayed = middle.clone();
        for change in middle.changes_to(&snapshot) {
            match &change.new {
                Some(new) => drop(replayed.put(&change.kind, change.key, (**new).clone())),
                None => drop(replayed.remove(&change.kind, change.key, change.revision)),
            }
        }
        let all = |snapshot: &Snapshot| snapshot.objects(&child_kind()).collect::<Vec<_>>();
        prop_assert_eq!(all(&replayed), all(&snapshot));
    }
}
