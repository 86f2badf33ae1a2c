use super::*;
use crate::key::begins_with;
use crate::{Descending, Sortable};
use chrono::{DateTime, FixedOffset, Utc};
use serde::{Deserialize, Serialize};
use std::cmp::{Ordering, Reverse};
use std::net::{IpAddr, SocketAddrV4};
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::SystemTime;

macro_rules! derived {
    ($($item:item)*) => { $(
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        $item
    )* };
}

/// A wrapper that sorts by a function of its content.
macro_rules! sorted_by {
    ($name:ident($type:ty), $by:expr) => {
        #[derive(Clone, Debug, Serialize, Deserialize)]
        struct $name($type);

        impl Ord for $name {
            fn cmp(&self, other: &Self) -> Ordering {
                $by(&self.0).cmp(&$by(&other.0))
            }
        }

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.cmp(other).is_eq()
            }
        }

        impl Eq for $name {}
    };
}

derived! {
    struct Id(NonZeroU64);
    struct Name(String);
    struct Shelf { name: Name, slot: Option<u16>, since: SystemTime, hash: [u8; 32], tags: Vec<String> }
    enum Tree { Leaf(char), Pair(Box<Self>, Box<Self>), List(Vec<Self>) }
    enum Priority { Normal = 0, Urgent = -10 }
    enum Owner { Nobody, Team { id: Id, priority: Option<Priority> } }
    #[serde(try_from = "String")]
    struct OrderId(String);
}

impl TryFrom<String> for OrderId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.starts_with("order_") { Ok(Self(text)) } else { Err("no order") }
    }
}

sorted_by!(Caseless(String), |text: &String| text.to_lowercase());

#[test]
fn ordinary_types_are_sorted() {
    assert!(is_sorted_by_name(type_name::<(Option<i8>, Descending<Vec<String>>, [u8; 4], ())>()));
    assert_eq!(Order::of::<(Id, Name)>(), Order::Sorted);
    assert_eq!(Order::of::<Shelf>(), Order::Sorted);
    assert_eq!(Order::of::<Tree>(), Order::Sorted);
    assert_eq!(Order::of::<(IpAddr, SocketAddrV4)>(), Order::Sorted);
    assert_eq!(Order::of::<(Name, Sortable<DateTime<FixedOffset>>)>(), Order::Sorted);
    assert_eq!(Order::of::<Descending<Sortable<jiff::Zoned>>>(), Order::Sorted);
    assert_eq!(Order::of::<Sortable<rust_decimal::Decimal>>(), Order::Sorted);
}

#[test]
fn types_that_sort_otherwise_are_found_at_any_depth() {
    sorted_by!(Backwards(u32), |number: &u32| Reverse(*number));
    sorted_by!(SecondFirst((u8, u8)), |pair: &(u8, u8)| (pair.1, pair.0));
    sorted_by!(ShortFirst(String), |text: &String| (text.len(), text.clone()));
    sorted_by!(Signed(u64), |bits: &u64| bits.cast_signed());
    sorted_by!(Switched((bool, u8)), |it: &(bool, u8)| (it.0, if it.0 { !it.1 } else { it.1 }));

    assert_eq!(Order::of::<(String, Vec<Owner>)>(), Order::Unsorted);
    assert_eq!(Order::of::<(u8, DateTime<Utc>, DateTime<Utc>)>(), Order::Unsorted);
    assert_eq!(Order::of::<jiff::Timestamp>(), Order::Unsorted);
    assert_eq!(Order::of::<Option<Backwards>>(), Order::Unsorted);
    assert_eq!(Order::of::<Box<Reverse<u8>>>(), Order::Unsorted);
    assert_eq!(Order::of::<SecondFirst>(), Order::Unsorted);
    assert_eq!(Order::of::<ShortFirst>(), Order::Unsorted);
    assert_eq!(Order::of::<Signed>(), Order::Unsorted);
    assert_eq!(Order::of::<Switched>(), Order::Unsorted);
}

#[test]
fn types_with_several_forms_of_one_key_are_ambiguous() {
    sorted_by!(FirstOnly((u8, String)), |pair: &(u8, String)| pair.0);
    sorted_by!(Panicking(String), |text: &String| text.parse::<u32>().unwrap());

    assert_eq!(Order::of::<(u8, Caseless)>(), Order::Ambiguous);
    assert_eq!(Order::of::<PathBuf>(), Order::Ambiguous);
    assert_eq!(Order::of::<DateTime<FixedOffset>>(), Order::Ambiguous);
    assert_eq!(Order::of::<FirstOnly>(), Order::Ambiguous);
    assert_eq!(Order::of::<Panicking>(), Order::Ambiguous);
}

#[test]
fn a_type_with_a_format_of_its_own_is_tested_once_a_key_shows_the_format() {
    sorted_by!(Natural(OrderId), |id: &OrderId| (id.0.len(), id.0.clone()));
    let id = OrderId("order_17".to_owned());

    assert_eq!(Order::of::<OrderId>(), Order::Ambiguous);
    assert_eq!(Order::with(&id), Order::Sorted);
    assert_eq!(Order::with(&None::<OrderId>), Order::Ambiguous);
    assert_eq!(Order::with(&Some(id.clone())), Order::Sorted);
    assert_eq!(Order::with(&Natural(id)), Order::Unsorted);
}

#[test]
fn a_real_key_can_contradict_the_samples() {
    sorted_by!(LobbyFirst(String), |text: &String| (text != "lobby", text.clone()));

    assert_eq!(Order::with(&LobbyFirst("other".to_owned())), Order::Sorted);
    assert_eq!(Order::with(&LobbyFirst("lobby".to_owned())), Order::Ambiguous);
    assert_eq!(Order::of::<LobbyFirst>(), Order::Ambiguous);
}

#[test]
fn a_prefix_is_compared_as_the_key_is() {
    let key = (PathBuf::from("a//b"), Caseless("Ada".to_owned()), 7_u8);
    assert!(begins_with(&key, &to_vec("a/b").unwrap()));
    assert!(begins_with(&key, &to_vec(&("a/b/", "ADA")).unwrap()));
    assert!(!begins_with(&key, &to_vec("a").unwrap()));
    assert!(!begins_with(&key, &to_vec(&("a/b", "Ad")).unwrap()));
}
