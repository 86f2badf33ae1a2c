//! Which changes of a type pass, and what is said about the others.

use super::KeyType;
use crate::{Descending, Key, key};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::time::SystemTime;

macro_rules! keys {
    ($($item:item)*) => { $(
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        $item
    )* };
}

keys! {
    enum Status { Waiting, Done }
    enum Appended { Waiting, Done, Failed(u8, u8) }
    enum Inserted { Waiting, Failed, Done }
    enum Renamed { Waiting, #[serde(alias = "Done")] Finished }
    enum RenamedAndMoved { Waiting, Failed, #[serde(alias = "Done")] Finished }
    struct Seat { row: u8, column: u8 }
    struct Turned { column: u8, row: u8 }
    struct Aliased { #[serde(alias = "row")] line: u8, column: u8 }
    struct User(u64);
    struct Tenant(u64);
    enum Tree { Branch(Vec<Tree>, u8), Pair { left: Box<Tree> }, Leaf(u16) }
    #[serde(try_from = "String")]
    struct Email(String);
    #[serde(try_from = "String")]
    struct Picky(String);
}

impl TryFrom<String> for Email {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.contains('@') { Ok(Self(text)) } else { Err("no address") }
    }
}

impl TryFrom<String> for Picky {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.starts_with("id_") { Ok(Self(text)) } else { Err("no id") }
    }
}

fn shown<K: Key>() -> String {
    KeyType::of::<K>().shape.to_string()
}

fn difference<Old: Key, New: Key>() -> Option<String> {
    KeyType::of::<New>().difference(KeyType::of::<Old>().record().as_bytes())
}

#[test]
fn a_trace_reaches_every_variant_and_gets_past_types_that_check_their_content() {
    assert_eq!(shown::<(Email, NonZeroU32, Descending<i8>)>(), "(string, u32, descending i8)");
    assert_eq!(
        shown::<Option<Vec<Appended>>>(),
        "{None, Some([Appended: {Waiting, Done, Failed(u8, u8)}])}"
    );
    assert_eq!(shown::<Renamed>(), "Renamed: {Waiting, Done|Finished}");
    assert_eq!(shown::<Aliased>(), "(line|row: u8, column: u8)");
    assert_eq!(shown::<(Picky, u8)>(), "(string, ..)");
    assert!(shown::<(Tree, bool)>().ends_with("Leaf(u16)}, bool)"));
    assert!(KeyType::of::<(IpAddr, SystemTime, Option<Option<char>>, ())>().is_complete);
}

#[test]
fn harmless_changes_pass() {
    assert_eq!(difference::<Status, Appended>(), None);
    assert_eq!(difference::<Appended, Status>(), None);
    assert_eq!(difference::<Status, Renamed>(), None);
    assert_eq!(difference::<Seat, Aliased>(), None);
    assert_eq!(difference::<Seat, (u8, (u8, ()))>(), None);
    assert_eq!(difference::<(u64, u64), (User, Tenant)>(), None);
    assert_eq!(difference::<Tree, Tree>(), None);
}

#[test]
fn other_changes_are_named() {
    for (found, expected) in [
        (difference::<u32, u64>(), "they are stored as u32, but this release has u64"),
        (difference::<u32, i32>(), "has i32"),
        (difference::<u8, Descending<u8>>(), "has descending u8"),
        (difference::<u8, (u8, u8)>(), "has (u8, u8)"),
        (difference::<(Email, u32), (Email, i32)>(), "has (string, i32)"),
        (difference::<Option<Status>, Option<Inserted>>(), "the variant `Done` has moved"),
        (difference::<Status, RenamedAndMoved>(), "the variant `Done|Finished` has moved"),
        (difference::<Seat, Turned>(), "`column` has moved"),
        (difference::<(User, Tenant), (Tenant, User)>(), "`Tenant` has moved"),
    ] {
        assert!(found.as_ref().is_some_and(|it| it.ends_with(expected)), "{found:?}: {expected}");
    }
}

#[test]
fn a_record_keeps_the_variants_that_an_earlier_release_lacks() {
    let later = KeyType::of::<Appended>();
    let record = KeyType::of::<Status>().admit(Some(later.record().as_bytes()), &[&[0]]).unwrap();
    assert!(record.contains("Failed"), "{record}");
}

#[test]
fn the_stored_keys_decide_what_no_record_tells() {
    let stored = key::to_vec(&("id_1", 7_u32)).unwrap();
    assert!(KeyType::of::<(String, u32)>().admit(None, &[&stored]).is_ok());
    assert!(KeyType::of::<(String, u64)>().admit(None, &[&stored]).is_err());
    let record = KeyType::of::<(Picky, u32)>().admit(None, &[&stored]).unwrap();
    let wider = KeyType::of::<(Picky, u64)>();
    assert!(!wider.is_current(record.as_bytes()));
    assert!(wider.admit(Some(record.as_bytes()), &[&stored]).unwrap_err().contains("too short"));
}
