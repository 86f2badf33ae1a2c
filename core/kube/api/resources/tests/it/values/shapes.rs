//! Serde types of many shapes, and random values of them.

use quorate_macros::Schema;
use quorate_seams::{Random, SeededRandom};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap, HashSet};

pub(super) trait Draw {
    fn draw(random: &SeededRandom) -> Self;
}

pub(super) fn any<T: Draw>(random: &SeededRandom) -> T {
    T::draw(random)
}

fn some<T: Draw, C: FromIterator<T>>(random: &SeededRandom) -> C {
    (0..random.below(4)).map(|_| any(random)).collect()
}

/// Implements [`Draw`] as a choice of expressions.
macro_rules! draw {
    ($r:ident; $([$($parameter:ident)*] $type:ty => $($choice:expr),+;)*) => { $(
        impl<$($parameter: Draw),*> Draw for $type {
            fn draw($r: &SeededRandom) -> Self {
                let choices: &[&dyn Fn(()) -> Self] = &[$(&|()| $choice),+];
                choices[usize::try_from($r.below(choices.len() as u64)).unwrap()](())
            }
        }
    )* };
}

draw! { r;
    [] u32 => 0, 3, u32::MAX;
    [] u64 => 0, u64::MAX, r.next_u64();
    [] i64 => -1, i64::MIN, r.next_u64().cast_signed();
    [] f32 => 0.1, 2.0, 7.038_531e-26, f32::MAX, f32::from_bits(r.below(0x7f80_0000).try_into().unwrap());
    [] f64 => 0.1, 2.0, -0.0, 1.0 / 11.0, 1e19, f64::from_bits(r.below(0x7ff << 52));
    [] String => String::new(), "a".into(), "b.c".into(), "\"é\n".into(), "null".into();
    [T] Option<T> => None, Some(any(r));
    [T] Vec<T> => some::<T, _>(r);
    [A B] (A, B) => (any(r), any(r));
    [T] BTreeMap<String, T> => some::<(String, T), _>(r);
    [T] HashMap<u64, T> => some::<(u64, T), _>(r);
    [] HashSet<u64> => some::<u64, _>(r);
    [] Value => Value::Null, json!(any::<u64>(r)), json!(any::<f64>(r)), json!(2), "1.50".parse().unwrap(),
        json!({ "z": any::<Self>(r), "a": null }), json!(any::<Vec<Self>>(r));
    [] Float => Float(any(r)), Float(any(r)), Float(f64::NAN), Float(f64::NEG_INFINITY);
    [T] Newtype<T> => Newtype(any(r));
    [T] External<T> => Self::Unit, Self::One(any(r)), Self::Two(any(r), any(r)), Self::Named { it: any(r) };
    [T] Internal<T> => Self::Unit, Self::Named { it: any(r) }, Self::Other { it: any(r) };
    [T] Adjacent<T> => Self::Unit, Self::One(any(r));
    [T] Untagged<T> => Self::Small(any(r)), Self::Large(any(r)), Self::Named { it: any(r) }, Self::Unit;
    [T] Flat<T> => Self { it: any(r), inner: any(r), rest: any(r) };
    [] Defaults => Self { three: any(r), plain: any(r), list: any(r), twice: any(r) };
    [] Omitted => Self { three: any(r) };
}

/// A float that need not be finite.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Schema)]
pub(super) struct Float(pub(super) f64);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Schema)]
pub(super) struct Newtype<T>(T);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Schema)]
pub(super) enum External<T> {
    Unit,
    One(T),
    Two(T, i64),
    Named { it: T },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Schema)]
#[serde(tag = "type")]
pub(super) enum Internal<T> {
    Unit,
    Named { it: T },
    Other { it: Option<f32> },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Schema)]
#[serde(tag = "type", content = "content")]
pub(super) enum Adjacent<T> {
    Unit,
    One(T),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Schema)]
#[serde(untagged)]
pub(super) enum Untagged<T> {
    Small(u32),
    Large(u64),
    Named { it: T },
    Unit,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Schema)]
pub(super) struct Flat<T> {
    it: T,
    #[serde(flatten)]
    inner: Defaults,
    #[serde(flatten)]
    rest: BTreeMap<String, T>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Schema)]
pub(super) struct Defaults {
    #[serde(default = "three")]
    three: Option<u32>,
    plain: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    list: Vec<Option<u32>>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    twice: Option<Option<u32>>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Schema)]
pub(super) struct Omitted {
    #[serde(default = "three", skip_serializing_if = "Option::is_none")]
    three: Option<u32>,
}

fn three() -> Option<u32> {
    Some(3)
}

fn present<'de, D: Deserializer<'de>>(json: D) -> Result<Option<Option<u32>>, D::Error> {
    Option::deserialize(json).map(Some)
}
