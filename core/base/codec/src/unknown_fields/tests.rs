use super::*;
use crate::to_vec;
use serde::Deserialize;
use serde_json::json;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    #[serde(default, alias = "items")]
    lines: Vec<Line>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    note: String,
    #[serde(default)]
    payments: BTreeMap<String, Payment>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Line {
    article: u32,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "by")]
enum Payment {
    Cash,
    Card { number: u64 },
}

#[test]
fn only_fields_that_would_be_lost_are_found() {
    for (stored, removed, expected) in [
        (json!({ "lines": [{ "article": 1 }], "note": "" }), &[][..], &[][..]),
        (json!({ "items": [{ "article": 1 }], "coupon": null }), &[], &[]),
        (json!({ "coupon": false, "to": { "zip": 0 } }), &[], &["coupon", "to"]),
        (
            json!({ "lines": [{ "article": 1 }, { "article": 1, "gift": "" }] }),
            &[],
            &["lines.gift"],
        ),
        (json!({ "items": [{ "article": 1, "gift": "" }] }), &[], &["items.gift"]),
        (json!({ "lines": [{ "article": 1, "gift": 1 }], "gift": 1 }), &["lines.gift"], &["gift"]),
        (json!({ "lines": [{ "article": 1, "gift": { "a": 1 } }], "gift": 1 }), &["gift"], &[]),
        (json!({ "regift": 1 }), &["gift"], &["regift"]),
        (
            json!({ "payments": { "a": { "by": "Card", "number": 1 }, "b": { "by": "Cash", "number": 2 } } }),
            &[],
            &["payments.b.number"],
        ),
    ] {
        for bytes in [tagged::to_vec(&stored).unwrap(), stored.to_string().into_bytes()] {
            let order: Order = tagged::from_slice(&bytes).unwrap();
            assert_eq!(find_tagged(&order, &bytes, removed), expected, "{stored}");
        }
    }
}

#[test]
fn a_type_that_keeps_unknown_fields_loses_none() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Later {
        id: u8,
        salt: Vec<u8>,
        wide: u128,
        ratio: f32,
        payment: Option<Payment>,
        lines: BTreeMap<(u8, i8), Line>,
    }
    #[derive(Serialize, Deserialize)]
    struct Earlier {
        id: u8,
        #[serde(flatten)]
        rest: UnknownFields,
    }
    let later = Later {
        id: 1,
        salt: vec![0, 200],
        wide: u128::MAX,
        ratio: 0.1,
        payment: Some(Payment::Card { number: u64::MAX }),
        lines: BTreeMap::from([((1, -1), Line { article: 2 })]),
    };
    let bytes = to_vec(&later).unwrap();
    let earlier: Earlier = from_slice(&bytes).unwrap();
    assert_eq!(find(&earlier, &bytes, &[]), [""; 0]);
    let rewritten = to_vec(&Earlier { id: 2, ..earlier }).unwrap();
    assert_eq!(from_slice(&rewritten), Ok(Later { id: 2, ..later }));
}

#[test]
fn missing_names_need_no_type() {
    let old = to_vec(&json!({ "a": 1, "b": null, "c": [{ "d": 1, "e": 1 }] })).unwrap();
    let new = to_vec(&json!({ "c": [{ "d": null }] })).unwrap();
    assert_eq!(Vec::from_iter(missing_names(&old, &new)), ["a", "e"]);
}
