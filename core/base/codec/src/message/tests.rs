use super::*;
use crate::ErrorKind;
use serde::{Deserialize, Deserializer};
use std::cell::Cell;
use std::collections::HashMap;

thread_local! {
    static DECODED: Cell<usize> = const { Cell::new(0) };
}

/// Counts how often it is decoded.
#[derive(Clone, Serialize)]
struct Counted;

impl<'de> Deserialize<'de> for Counted {
    fn deserialize<D: Deserializer<'de>>(decoder: D) -> Result<Self, D::Error> {
        DECODED.set(DECODED.get() + 1);
        serde::de::IgnoredAny::deserialize(decoder).map(|_| Self)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Number {
    Small(u8),
    Large(u64),
}

fn warm_up<T: Serialize + DeserializeOwned>(value: &T) {
    for _ in 0..WARM_UP {
        to_message(value).unwrap();
    }
}

#[track_caller]
fn assert_altered<T: Serialize + DeserializeOwned>(value: &T) {
    assert_eq!(to_message(value).unwrap_err().kind(), ErrorKind::Altered);
}

#[test]
fn a_usual_message_is_no_longer_read_back_and_has_the_bytes_of_a_stored_value() {
    #[derive(Serialize, Deserialize)]
    enum Change {
        Put { data: Vec<u8>, note: Option<String>, more: Option<Vec<Option<f32>>> },
    }
    let put = Change::Put { data: vec![200; 300], note: None, more: Some(vec![None, Some(0.5)]) };
    let value =
        (Counted, put, HashMap::from([(1, -1_i128), (2, 2)]), std::net::IpAddr::from([1; 4]));
    let stored = to_vec(&value).unwrap();
    warm_up(&value);
    DECODED.set(0);
    assert_eq!(to_message(&value).unwrap(), stored);
    assert_eq!(DECODED.get(), 0);
}

#[test]
fn some_none_is_always_refused() {
    #[derive(Serialize, Deserialize)]
    struct Inner(Option<u16>);
    warm_up(&vec![None, Some(Inner(Some(1)))]);
    assert_altered(&vec![None, Some(Inner(None))]);
}

#[test]
fn an_untagged_enum_is_always_read_back() {
    warm_up(&Number::Large(1000));
    assert_altered(&Number::Large(1));
}

#[test]
fn a_part_that_no_earlier_message_had_is_read_back() {
    warm_up(&Vec::<Number>::new());
    to_message(&vec![Number::Large(1000)]).unwrap();
    assert_altered(&vec![Number::Large(1)]);

    #[derive(Serialize, Deserialize)]
    enum Level {
        Low,
        #[serde(skip_deserializing)]
        High,
    }
    warm_up(&(Level::Low,));
    to_message(&(Level::High,)).unwrap_err();

    #[derive(Serialize, Deserialize)]
    struct Retry {
        #[serde(skip_serializing_if = "Option::is_none", default = "three")]
        limit: Option<u8>,
    }
    fn three() -> Option<u8> {
        Some(3)
    }
    warm_up(&Retry { limit: Some(1) });
    assert_altered(&Retry { limit: None });
}

#[test]
fn the_limit_of_depth_is_that_of_stored_values() {
    #[derive(Serialize, Deserialize)]
    enum Nested {
        Leaf,
        Variant { inner: Box<Self> },
    }
    quorate_test_support::on_small_stack(|| {
        let nested =
            |depth| (0..depth).fold(Nested::Leaf, |it, _| Nested::Variant { inner: it.into() });
        warm_up(&nested(2));
        for depth in (0..MAX_DEPTH).chain([500]) {
            assert_eq!(to_message(&nested(depth)), to_vec(&nested(depth)), "{depth}");
        }
    });
}
