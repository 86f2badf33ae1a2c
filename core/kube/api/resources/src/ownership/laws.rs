//! Properties of server-side apply, for random managers and configurations.

use super::extract::extract;
use super::tests::{by, schema};
use super::*;
use proptest::prelude::*;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// A configuration without empty lists: the owner of an empty list owns no items that others could share.
fn config() -> impl Strategy<Value = Value> {
    let parts = proptest::collection::btree_map("[a-c]", proptest::option::of("[x-z]"), 0..3);
    let tags = proptest::collection::btree_set("[a-c]", 0..3);
    let words = proptest::collection::vec("[a-c]", 0..3);
    (proptest::option::of(0..3i64), parts, tags, words).prop_map(|(size, parts, tags, words)| {
        let parts: Vec<Value> = parts.into_iter().map(|(name, image)| part(&name, image)).collect();
        let mut spec = Map::new();
        if let Some(size) = size {
            spec.insert("size".into(), json!(size));
        }
        let lists = [("parts", json!(parts)), ("tags", json!(tags)), ("words", json!(words))];
        for (name, list) in lists.into_iter().filter(|(_, list)| *list != json!([])) {
            spec.insert(name.into(), list);
        }
        if spec.is_empty() { json!({}) } else { json!({ "spec": spec }) }
    })
}

fn part(name: &str, image: Option<String>) -> Value {
    match image {
        Some(image) => json!({ "name": name, "image": image }),
        None => json!({ "name": name }),
    }
}

fn steps() -> impl Strategy<Value = Vec<(&'static str, Value)>> {
    let who = prop_oneof![Just("one"), Just("two"), Just("three")];
    proptest::collection::vec((who, config()), 1..8)
}

type State = (Value, Vec<ManagedFields>);

fn run(steps: &[(&'static str, Value)]) -> State {
    let mut state: State = (Value::Null, Vec::new());
    for (who, config) in steps {
        let (live, entries) = state;
        let applied = apply(entries, &live, config, schema(), &by(who), true);
        state = applied.expect("what is forced has no conflicts");
    }
    state
}

proptest! {
    #[test]
    fn fields_v1_is_compared_and_extended_like_its_set(one in config(), other in config()) {
        let sets = [&one, &other, &json!({ "spec": {} })].map(|it| {
            [extract, extract::whole].map(|f| write::ownable(f(it, schema())))
        });
        for one in sets.as_flattened() {
            for other in sets.as_flattened() {
                let (mut json, both) = (one.to_json(), one.union(other));
                prop_assert_eq!(other.equals(&json), one == other);
                prop_assert_eq!(other.clone().add_to(json.as_object_mut().unwrap()), both != *one);
                prop_assert_eq!(json, both.to_json());
            }
        }
    }

    #[test]
    fn the_last_applied_fields_are_present(steps in steps()) {
        let (live, _) = run(&steps);
        let (_, last) = steps.last().expect("there is one");
        let mut wanted = extract(last, schema());
        wanted.here = false;
        let missing = wanted.difference(&extract(&live, schema()));
        prop_assert!(missing.paths().is_empty(), "{live} lacks {:?}", missing.paths());
        if let Some(words) = last.pointer("/spec/words") {
            prop_assert_eq!(live.pointer("/spec/words"), Some(words));
        }
    }

    #[test]
    fn applying_again_changes_nothing(mut steps in steps()) {
        let once = run(&steps);
        steps.push(steps.last().cloned().expect("there is one"));
        prop_assert_eq!(run(&steps), once);
    }

    #[test]
    fn absent_fields_have_no_manager(steps in steps()) {
        let (live, entries) = run(&steps);
        let there = extract(&live, schema());
        for entry in entries {
            let dangling = entry.set().difference(&there);
            prop_assert!(dangling.is_empty(), "{}: {:?} in {live}", entry.manager, dangling.paths());
        }
    }

    #[test]
    fn fields_that_all_managers_drop_are_removed(mut steps in steps()) {
        let managers: BTreeSet<&str> = steps.iter().map(|(who, _)| *who).collect();
        steps.extend(managers.into_iter().map(|who| (who, json!({}))));
        prop_assert_eq!(run(&steps), (json!({}), Vec::new()));
    }

    #[test]
    fn updates_own_the_fields_they_set(old in config(), new in config()) {
        let entries = write(Vec::new(), &Value::Null, &old, schema(), &by("one"));
        let entries = write(entries, &old, &new, schema(), &by("two"));
        let all = entries.iter().fold(FieldSet::default(), |all, entry| all.union(&entry.set()));
        let mut brought = extract(&new, schema());
        brought.here = false;
        let missing = brought.difference(&all);
        prop_assert!(missing.is_empty(), "{:?}", missing.paths());
    }
}
