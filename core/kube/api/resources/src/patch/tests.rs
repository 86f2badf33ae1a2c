use super::*;
use crate::GroupKind;
use crate::schema::Schemas;
use serde_json::{Value, json};

#[test]
fn json_patch_runs_all_operations_or_none() {
    let document = json!({ "a": [1, 2], "b/c": { "d": true } });
    let check = |patch: Value| json_patch(&document, &patch);
    let patched = check(json!([
        { "op": "add", "path": "/a/1", "value": 7 },
        { "op": "add", "path": "/a/-", "value": 8 },
        { "op": "move", "from": "/b~1c/d", "path": "/e" },
        { "op": "copy", "from": "/e", "path": "/f" },
        { "op": "test", "path": "/f", "value": true },
        { "op": "remove", "path": "/a/0" },
        { "op": "replace", "path": "/e", "value": null },
    ]));
    assert_eq!(patched, Ok(json!({ "a": [7, 2, 8], "b/c": {}, "e": null, "f": true })));
    let refused = [
        json!([{ "op": "remove", "path": "/x" }]),
        json!([{ "op": "replace", "path": "/x/y", "value": 1 }]),
        json!([{ "op": "replace", "path": "/a/2", "value": 1 }]),
        json!([{ "op": "remove", "path": "/a/-3" }]),
        json!([{ "op": "add", "path": "/a/01", "value": 1 }]),
        json!([{ "op": "add", "path": "/a/9", "value": 1 }]),
        json!([{ "op": "test", "path": "/a/0", "value": 2 }]),
    ];
    for patch in refused {
        assert!(matches!(check(patch.clone()), Err(PatchError::Inapplicable(_))), "{patch}");
    }
    let malformed = [
        json!({}),
        json!([{ "op": "grow", "path": "/a" }]),
        json!([{ "op": "add", "path": "a", "value": 1 }]),
        json!([{ "op": "move", "from": "/b~1c", "path": "/b~1c/d" }]),
    ];
    for patch in malformed {
        assert!(matches!(check(patch.clone()), Err(PatchError::Malformed(_))), "{patch}");
    }
}

#[test]
fn json_patch_is_as_lenient_as_that_of_kubernetes() {
    let patch = json!([
        { "op": "replace", "path": "/-1", "value": 1 },
        { "op": "add", "path": "/empty" },
        { "op": "add", "path": "/a/-1", "value": {} },
        { "op": "replace", "path": "/a/-1/b", "value": 3 },
        { "op": "remove", "path": "/a/-2" },
        { "op": "move", "from": "/a/0", "path": "/a/-1" },
    ]);
    let expected = json!({ "-1": 1, "empty": null, "a": [{ "b": 3 }, 1] });
    assert_eq!(json_patch(&json!({ "a": [1, 2] }), &patch), Ok(expected));
}

/// Appendix A of RFC 6902, without A.13, which no parser of JSON lets through.
#[test]
fn json_patch_follows_the_examples_of_its_rfc() {
    let patched = [
        (
            json!({"foo":"bar"}),
            json!([{"op":"add","path":"/baz","value":"qux"}]),
            json!({"baz":"qux","foo":"bar"}),
        ),
        (
            json!({"foo":["bar","baz"]}),
            json!([{"op":"add","path":"/foo/1","value":"qux"}]),
            json!({"foo":["bar","qux","baz"]}),
        ),
        (
            json!({"baz":"qux","foo":"bar"}),
            json!([{"op":"remove","path":"/baz"}]),
            json!({"foo":"bar"}),
        ),
        (
            json!({"foo":["bar","qux","baz"]}),
            json!([{"op":"remove","path":"/foo/1"}]),
            json!({"foo":["bar","baz"]}),
        ),
        (
            json!({"baz":"qux","foo":"bar"}),
            json!([{"op":"replace","path":"/baz","value":"boo"}]),
            json!({"baz":"boo","foo":"bar"}),
        ),
        (
            json!({"foo":{"bar":"baz","waldo":"fred"},"qux":{"corge":"grault"}}),
            json!([{"op":"move","from":"/foo/waldo","path":"/qux/thud"}]),
            json!({"foo":{"bar":"baz"},"qux":{"corge":"grault","thud":"fred"}}),
        ),
        (
            json!({"foo":["all","grass","cows","eat"]}),
            json!([{"op":"move","from":"/foo/1","path":"/foo/3"}]),
            json!({"foo":["all","cows","eat","grass"]}),
        ),
        (
            json!({"baz":"qux","foo":["a",2,"c"]}),
            json!([{"op":"test","path":"/baz","value":"qux"},{"op":"test","path":"/foo/1","value":2}]),
            json!({"baz":"qux","foo":["a",2,"c"]}),
        ),
        (
            json!({"foo":"bar"}),
            json!([{"op":"add","path":"/child","value":{"grandchild":{}}}]),
            json!({"foo":"bar","child":{"grandchild":{}}}),
        ),
        (
            json!({"foo":"bar"}),
            json!([{"op":"add","path":"/baz","value":"qux","xyz":123}]),
            json!({"foo":"bar","baz":"qux"}),
        ),
        (
            json!({"/":9,"~1":10}),
            json!([{"op":"test","path":"/~01","value":10}]),
            json!({"/":9,"~1":10}),
        ),
        (
            json!({"foo":["bar"]}),
            json!([{"op":"add","path":"/foo/-","value":["abc","def"]}]),
            json!({"foo":["bar",["abc","def"]]}),
        ),
    ];
    for (document, patch, expected) in patched {
        assert_eq!(json_patch(&document, &patch), Ok(expected), "{patch}");
    }
    let refused = [
        (json!({"baz":"qux"}), json!([{"op":"test","path":"/baz","value":"bar"}])),
        (json!({"foo":"bar"}), json!([{"op":"add","path":"/baz/bat","value":"qux"}])),
        (json!({"/":9,"~1":10}), json!([{"op":"test","path":"/~01","value":"10"}])),
    ];
    for (document, patch) in refused {
        let result = json_patch(&document, &patch);
        assert!(matches!(result, Err(PatchError::Inapplicable(_))), "{patch}: {result:?}");
    }
}

#[test]
fn a_missing_value_tests_as_null_as_in_kubernetes() {
    let test = |path: &str, value: Value| {
        json_patch(&json!({ "a": 1 }), &json!([{ "op": "test", "path": path, "value": value }]))
    };
    assert!(test("/b", Value::Null).is_ok());
    let failed = "testing value /b failed: test failed".to_owned();
    assert_eq!(test("/b", json!(1)), Err(PatchError::Inapplicable(failed)));
}

#[test]
fn a_refusal_names_the_path_that_is_missing() {
    let refused = |operation: Value| json_patch(&json!({ "a": 1 }), &json!([operation]));
    let missing = |path: &str| {
        Err(PatchError::Inapplicable(format!("the path {path} does not exist: missing value")))
    };
    assert_eq!(refused(json!({ "op": "remove", "path": "/b" })), missing("/b"));
    assert_eq!(refused(json!({ "op": "copy", "from": "/b", "path": "/c" })), missing("/b"));
    assert_eq!(refused(json!({ "op": "move", "from": "/a", "path": "/b/c" })), missing("/b/c"));
}

/// Twenty copies of a list into itself make a million of it.
#[test]
fn copies_cannot_blow_a_document_up() {
    let copy = json!({ "op": "copy", "from": "/a", "path": "/a/-" });
    let double = |times: usize| json_patch(&json!({ "a": ["text"] }), &json!(vec![&copy; times]));
    assert_eq!(double(2), Ok(json!({ "a": ["text", ["text"], ["text", ["text"]]] })));
    assert!(matches!(double(20), Err(PatchError::Inapplicable(_))));
}

#[test]
fn operations_cannot_nest_a_document_without_end() {
    let path = |levels: usize| "/a".repeat(levels);
    let hundred = (0..100).fold(json!({}), |inner, _| json!({ "a": inner }));
    let add = |at: &str| json!({ "op": "add", "path": at, "value": hundred });
    for (op, levels, fits) in [("add", 20, true), ("add", 100, false), ("replace", 100, false)] {
        let second = json!({ "op": op, "path": path(levels), "value": hundred });
        assert_eq!(json_patch(&json!({}), &json!([add("/a"), second])).is_ok(), fits, "{op}");
    }
    for (op, levels) in [("copy", 20), ("copy", 100), ("move", 20), ("move", 100)] {
        let third = json!({ "op": op, "from": "/b", "path": path(levels) });
        let patched = json_patch(&json!({}), &json!([add("/a"), add("/b"), third]));
        assert_eq!(patched.is_ok(), levels == 20, "{op} {levels}");
    }
}

/// Appendix A of RFC 7396.
#[test]
fn merge_patch_follows_the_examples_of_its_rfc() {
    let cases = [
        (json!({"a":"b"}), json!({"a":"c"}), json!({"a":"c"})),
        (json!({"a":"b"}), json!({"b":"c"}), json!({"a":"b","b":"c"})),
        (json!({"a":"b"}), json!({"a":null}), json!({})),
        (json!({"a":"b","b":"c"}), json!({"a":null}), json!({"b":"c"})),
        (json!({"a":["b"]}), json!({"a":"c"}), json!({"a":"c"})),
        (json!({"a":"c"}), json!({"a":["b"]}), json!({"a":["b"]})),
        (json!({"a":{"b":"c"}}), json!({"a":{"b":"d","c":null}}), json!({"a":{"b":"d"}})),
        (json!({"a":[{"b":"c"}]}), json!({"a":[1]}), json!({"a":[1]})),
        (json!(["a", "b"]), json!(["c", "d"]), json!(["c", "d"])),
        (json!({"a":"b"}), json!(["c"]), json!(["c"])),
        (json!({"a":"foo"}), json!(null), json!(null)),
        (json!({"a":"foo"}), json!("bar"), json!("bar")),
        (json!({"e":null}), json!({"a":1}), json!({"e":null,"a":1})),
        (json!([1, 2]), json!({"a":"b","c":null}), json!({"a":"b"})),
        (json!({}), json!({"a":{"bb":{"ccc":null}}}), json!({"a":{"bb":{}}})),
    ];
    for (mut document, patch, expected) in cases {
        merge_patch(&mut document, &patch);
        assert_eq!(document, expected, "{patch}");
    }
}

fn strategic(document: Value, patch: Value) -> Result<Value, PatchError> {
    let text = json!({ "type": "string" });
    let mut schemas = Schemas::new();
    let list = |items: Value, key: Option<&str>| {
        let mut list =
            json!({ "type": "array", "items": items, "x-kubernetes-patch-strategy": "merge" });
        if let Some(key) = key {
            list["x-kubernetes-patch-merge-key"] = json!(key);
        }
        list
    };
    let item = json!({ "properties": { "name": text, "image": text } });
    schemas.add(
        "Box",
        json!({ "properties": {
            "parts": list(item, Some("name")), "tags": list(text.clone(), None),
            "words": { "type": "array", "items": text }, "how": { "properties": {} },
        } }),
    );
    let kind = GroupKind::new("", "Box");
    schemas.root(kind.clone(), "Box");
    strategic_patch(&document, &patch, schemas.of(&kind))
}

#[test]
fn strategic_patch_merges_items_and_obeys_directives() {
    let parts =
        || json!({ "parts": [{ "name": "a", "image": "1" }, { "name": "b" }], "words": ["x"] });
    let cases = [
        (
            json!({ "parts": [{ "name": "b", "image": "2" }, { "name": "c" }], "words": ["y"] }),
            json!({ "parts": [{ "name": "a", "image": "1" }, { "name": "b", "image": "2" }, { "name": "c" }], "words": ["y"] }),
        ),
        (
            json!({ "parts": [{ "name": "a", "$patch": "delete" }], "words": null }),
            json!({ "parts": [{ "name": "b" }] }),
        ),
        (
            json!({ "parts": [{ "$patch": "replace" }, { "name": "z" }] }),
            json!({ "parts": [{ "name": "z" }], "words": ["x"] }),
        ),
        (
            json!({ "$setElementOrder/parts": [{ "name": "b" }, { "name": "a" }] }),
            json!({ "parts": [{ "name": "b" }, { "name": "a", "image": "1" }], "words": ["x"] }),
        ),
        (json!({ "$patch": "replace", "words": ["z"] }), json!({ "words": ["z"] })),
        (json!({ "$retainKeys": ["words"], "words": ["z"] }), json!({ "words": ["z"] })),
    ];
    for (patch, expected) in cases {
        assert_eq!(strategic(parts(), patch.clone()), Ok(expected), "{patch}");
    }
    let tags = strategic(
        json!({ "tags": ["a", "b"] }),
        json!({ "tags": ["c"], "$deleteFromPrimitiveList/tags": ["a"] }),
    );
    assert_eq!(tags, Ok(json!({ "tags": ["c", "b"] })));
    assert!(strategic(parts(), json!({ "parts": [{ "image": "1" }] })).is_err(), "no merge key");
    assert!(strategic(parts(), json!({ "$patch": "grow" })).is_err());
}
