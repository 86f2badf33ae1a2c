//! Which changes of a type pass, and what is said about the others.

use super::KeyType;
use crate::{ByEncoding, Descending, Key, Sortable, key};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

macro_rules! keys {
    ($($item:item)*) => { $(
        #[derive(Clone, Debug, PartialEq, Eq, Key, Serialize, Deserialize)]
        #[key(crate = "crate")]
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
    #[serde(try_from = "String", into = "String")]
    struct Email(String);
    enum Level { Low, High(u8), Pair(u8, User), Named { at: u16, #[serde(alias = "whom")] who: User } }
    #[serde(rename_all = "kebab-case", rename_all_fields = "camelCase")]
    enum Spelt { TimedOut { retry_count: u8 }, #[serde(rename = "ok", alias = "fine")] Good }
    #[serde(rename = "Place", rename_all = "UPPERCASE")]
    struct Spot { x_pos: i8, r#type: (User, u8), rest: Descending<User> }
    struct Pair(User, u8);
    struct Unit;
    #[serde(transparent)]
    struct Clear(User);
    struct Nested(Seat);
    struct Generic<T>(T);
    #[serde(rename = "Id")]
    struct Wrapped(User);
}

impl TryFrom<String> for Email {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.contains('@') { Ok(Self(text)) } else { Err("no address") }
    }
}

impl From<Email> for String {
    fn from(email: Email) -> Self {
        email.0
    }
}

fn shown<K: Key>() -> String {
    KeyType::of::<K>().shape.to_string()
}

fn difference<Old: Key, New: Key>() -> Option<String> {
    KeyType::of::<New>().difference(KeyType::of::<Old>().record().as_bytes())
}

/// The expected texts are what release 0.5 has found for the same types.
#[test]
fn shapes_are_those_that_release_0_5_has_recorded() {
    for (found, expected) in [
        (
            shown::<(usize, isize, u128, i16, bool, char, (), String)>(),
            "(u64, i64, u128, i16, bool, char, string)",
        ),
        (
            shown::<(
                Box<str>,
                Arc<User>,
                Box<[u8]>,
                Vec<u8>,
                [User; 2],
                BTreeSet<u8>,
                VecDeque<User>,
            )>(),
            "(string, User: u64, [u8], [u8], User: u64, User: u64, [u8], [User: u64])",
        ),
        (
            shown::<(Option<User>, Result<User, u8>)>(),
            "({None, Some(User: u64)}, Result: {Ok(User: u64), Err(u8)})",
        ),
        (
            shown::<(SystemTime, Duration)>(),
            "(secs_since_epoch: u64, nanos_since_epoch: u32, secs: u64, nanos: u32)",
        ),
        (shown::<(IpAddr, Ipv6Addr)>(), "(IpAddr: {V4(u8, u8, u8, u8), V6(SIXTEEN)}, SIXTEEN)"),
        (shown::<SocketAddr>(), "SocketAddr: {V4(u8, u8, u8, u8, u16), V6(SIXTEEN, u16)}"),
        (
            shown::<(NonZeroU32, Descending<(User, Descending<u8>)>)>(),
            "(u32, User: descending u64, u8)",
        ),
        (
            shown::<Level>(),
            "Level: {Low, High(u8), Pair(u8, User: u64), Named(at: u16, who|whom: u64)}",
        ),
        (shown::<Spelt>(), "Spelt: {timed-out(retryCount: u8), fine|ok}"),
        (
            shown::<(Spot, Pair, Unit, Clear)>(),
            "(X_POS: i8, TYPE.User: u64, TYPE: u8, REST: descending u64, User: u64, u8, User: u64)",
        ),
        (
            shown::<(Nested, Generic<Status>, Wrapped, Aliased)>(),
            "(Nested.row: u8, Nested.column: u8, Generic: {Waiting, Done}, Id: u64, line|row: u8, column: u8)",
        ),
        (shown::<(Tree, bool)>(), "(Tree: {Branch([..], u8), Pair(left: ..), Leaf(u16)}, bool)"),
        (
            shown::<(Sortable<rust_decimal::Decimal>, Sortable<chrono::NaiveDate>)>(),
            "(Number: {Negative(descending i16, descending [u8]), Zero, Positive(i16, [u8])}, i32, u16)",
        ),
        (shown::<(Email, NonZeroU32, Descending<i8>)>(), "(string, u32, descending i8)"),
        (
            shown::<Option<Vec<Appended>>>(),
            "{None, Some([Appended: {Waiting, Done, Failed(u8, u8)}])}",
        ),
        (shown::<Renamed>(), "Renamed: {Waiting, Done|Finished}"),
    ] {
        assert_eq!(found, expected.replace("SIXTEEN", &["u8"; 16].join(", ")));
    }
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
    assert_eq!(difference::<(u8, String), (u8, ByEncoding<std::path::PathBuf>)>(), None);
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
    let record = KeyType::of::<(ByEncoding<String>, u32)>().admit(None, &[&stored]).unwrap();
    let wider = KeyType::of::<(ByEncoding<String>, u64)>();
    assert!(!wider.is_current(record.as_bytes()));
    assert!(wider.admit(Some(record.as_bytes()), &[&stored]).unwrap_err().contains("too short"));
}
