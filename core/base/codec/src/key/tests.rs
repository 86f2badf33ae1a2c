use super::*;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::TestRunner;
use std::cmp::Reverse;
use std::time::{Duration, UNIX_EPOCH};

#[derive(Clone, Debug, PartialEq, Eq, crate::Key, Serialize, Deserialize)]
#[key(crate = "crate")]
enum Owner {
    Nobody,
    User(i8),
    Group { name: String, is_open: bool },
}

fn sorts_and_is_read_back<K: Key>(keys: impl Strategy<Value = K>) {
    let checked = TestRunner::deterministic().run(&(&keys, &keys), |(a, b)| {
        let [first, second] = [&a, &b].map(|key| to_vec_checked(key).unwrap());
        prop_assert_eq!(first.cmp(&second), a.cmp(&b));
        prop_assert_eq!(first.starts_with(&second), a == b);
        Ok(())
    });
    checked.unwrap();
}

fn bytes() -> impl Strategy<Value = Vec<u8>> {
    vec(select(vec![0, 1, 2, 254, 255]), 0..3)
}

#[test]
fn bytes_sort_as_keys_do() {
    let text = "[\\x00\\x01aé]{0,2}";
    sorts_and_is_read_back(any::<(Option<i64>, Option<u128>, char)>());
    sorts_and_is_read_back((text, bytes().prop_map(Descending), bytes()));
    sorts_and_is_read_back((vec(Just(()), 0..2), vec(bytes(), 0..3)));
    sorts_and_is_read_back(vec(bytes().prop_map(Descending), 0..3).prop_map(Descending));
    sorts_and_is_read_back((0..3000_u64).prop_map(|it| UNIX_EPOCH + Duration::from_millis(it)));
    sorts_and_is_read_back(any::<u128>().prop_map(uuid::Uuid::from_u128));
    sorts_and_is_read_back(any::<(std::net::IpAddr, [i8; 2], Result<bool, u8>)>());
    sorts_and_is_read_back(any::<std::net::SocketAddrV4>());
    sorts_and_is_read_back(proptest::collection::btree_set(0..3_u8, 0..3));
    sorts_and_is_read_back("[a/.]{0,3}".prop_map(|it| ByEncoding(std::path::PathBuf::from(it))));
    sorts_and_is_read_back(prop_oneof![
        Just(Owner::Nobody),
        any::<i8>().prop_map(Owner::User),
        (text, any::<bool>()).prop_map(|(name, is_open)| Owner::Group { name, is_open }),
    ]);
}

#[test]
fn the_format_is_the_documented_one() {
    let key = ("a\0", 258_u16, Owner::User(-1), Descending(3_u8), vec![1_u8, 9]);
    assert_eq!(to_vec(&key).unwrap(), [b'a', 1, 0, 0, 1, 2, 1, 0x7f, 0xfc, 1, 1, 9, 0]);
    assert_eq!(text_prefix("a\0"), [b'a', 1, 0]);
}

#[test]
fn bytes_of_another_type_are_refused() {
    let bytes = to_vec(&u32::MAX).unwrap();
    assert!(from_slice::<u64>(&bytes).is_err());
    assert!(from_slice::<u16>(&bytes).is_err());
    assert!(from_slice::<Owner>(&bytes).is_err());
    assert!(from_slice::<Vec<()>>(&bytes).is_err());
}

#[test]
fn keys_that_would_not_sort_or_come_back_are_refused() {
    #[derive(Clone, Debug, PartialEq, Eq, crate::Key, Deserialize)]
    #[key(crate = "crate")]
    #[serde(try_from = "String")]
    struct Decimal(u32);

    impl Serialize for Decimal {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.serialize_str(&self.0.to_string())
        }
    }

    impl TryFrom<String> for Decimal {
        type Error = std::num::ParseIntError;

        fn try_from(text: String) -> Result<Self, Self::Error> {
            text.parse().map(Self)
        }
    }

    assert!(to_vec(&(1, Reverse(2))).unwrap_err().to_string().contains("Descending"));
    let refusal = to_vec_checked(&(1, vec![Some(Decimal(10))])).unwrap_err();
    assert!(refusal.to_string().contains("ByEncoding"), "{refusal}");
    assert_eq!(to_vec_checked(&ByEncoding(Decimal(10))).unwrap(), b"10\0");
}

#[test]
fn a_deep_key_is_refused_before_it_overflows_the_stack() {
    struct Deep(u32);
    impl Serialize for Deep {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            self.0.checked_sub(1).map(Self).serialize(serializer)
        }
    }
    assert_eq!(to_vec(&Deep(3)).unwrap(), [1, 1, 1, 0]);
    assert!(to_vec(&Deep(1_000_000)).unwrap_err().to_string().contains("nesting"));
}
