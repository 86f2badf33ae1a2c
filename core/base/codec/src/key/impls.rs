//! The keys among the types of the standard library. Each describes what its `Serialize` writes.

use super::{Descending, Key};
use crate::shape::Place;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::num::NonZero;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

macro_rules! scalars {
    ($($name:literal: $($key:ty),+;)*) => { $($(
        impl Key for $key {
            fn describe(place: &mut Place<'_>) {
                place.scalar($name);
            }
        }
    )+)* };
}

scalars! {
    "u8": u8, NonZero<u8>;
    "u16": u16, NonZero<u16>;
    "u32": u32, NonZero<u32>;
    "u64": u64, NonZero<u64>, usize, NonZero<usize>;
    "u128": u128, NonZero<u128>;
    "i8": i8, NonZero<i8>;
    "i16": i16, NonZero<i16>;
    "i32": i32, NonZero<i32>;
    "i64": i64, NonZero<i64>, isize, NonZero<isize>;
    "i128": i128, NonZero<i128>;
    "bool": bool;
    "char": char;
    "string": String, Box<str>, Arc<str>, Cow<'static, str>;
}

macro_rules! stored_as {
    ($($key:ty => $form:ty;)*) => { $(
        impl Key for $key {
            fn describe(place: &mut Place<'_>) {
                <$form>::describe(place);
            }
        }
    )* };
}

stored_as! {
    Ipv4Addr => [u8; 4];
    Ipv6Addr => [u8; 16];
    SocketAddrV4 => (Ipv4Addr, u16);
    SocketAddrV6 => (Ipv6Addr, u16);
}

#[cfg(feature = "uuid")]
stored_as! {
    uuid::Uuid => Vec<u8>;
}

macro_rules! lists {
    ($($list:ty),*) => { $(
        impl<T: Key> Key for $list {
            fn describe(place: &mut Place<'_>) {
                place.list(T::describe);
            }

            fn is_encoded_as_declared(&self) -> bool {
                self.iter().all(T::is_encoded_as_declared)
            }
        }
    )* };
}

lists!(Vec<T>, VecDeque<T>, BTreeSet<T>, Box<[T]>, Arc<[T]>);

macro_rules! pointers {
    ($($pointer:ty),*) => { $(
        impl<T: Key> Key for $pointer {
            fn describe(place: &mut Place<'_>) {
                T::describe(place);
            }

            fn is_encoded_as_declared(&self) -> bool {
                T::is_encoded_as_declared(self)
            }
        }
    )* };
}

pointers!(Box<T>, Arc<T>);

macro_rules! tuples {
    ($(($($field:ident $at:tt),+))*) => { $(
        impl<$($field: Key),+> Key for ($($field,)+) {
            fn describe(place: &mut Place<'_>) {
                $(place.field("", $field::describe);)+
            }

            fn is_encoded_as_declared(&self) -> bool {
                $(self.$at.is_encoded_as_declared())&&+
            }
        }
    )* };
}

tuples! {
    (A 0)
    (A 0, B 1)
    (A 0, B 1, C 2)
    (A 0, B 1, C 2, D 3)
    (A 0, B 1, C 2, D 3, E 4)
    (A 0, B 1, C 2, D 3, E 4, F 5)
    (A 0, B 1, C 2, D 3, E 4, F 5, G 6)
    (A 0, B 1, C 2, D 3, E 4, F 5, G 6, H 7)
    (A 0, B 1, C 2, D 3, E 4, F 5, G 6, H 7, I 8)
    (A 0, B 1, C 2, D 3, E 4, F 5, G 6, H 7, I 8, J 9)
    (A 0, B 1, C 2, D 3, E 4, F 5, G 6, H 7, I 8, J 9, K 10)
    (A 0, B 1, C 2, D 3, E 4, F 5, G 6, H 7, I 8, J 9, K 10, L 11)
}

impl Key for () {
    fn describe(_: &mut Place<'_>) {}
}

impl<T: Key, const N: usize> Key for [T; N]
where
    Self: Serialize + DeserializeOwned,
{
    fn describe(place: &mut Place<'_>) {
        for _ in 0..N {
            place.field("", T::describe);
        }
    }

    fn is_encoded_as_declared(&self) -> bool {
        self.iter().all(T::is_encoded_as_declared)
    }
}

impl<T: Key> Key for Option<T> {
    fn describe(place: &mut Place<'_>) {
        place.variants("", &[("None", <()>::describe), ("Some", T::describe)]);
    }

    fn is_encoded_as_declared(&self) -> bool {
        self.as_ref().is_none_or(T::is_encoded_as_declared)
    }
}

impl<T: Key, E: Key> Key for Result<T, E> {
    fn describe(place: &mut Place<'_>) {
        place.variants("Result", &[("Ok", T::describe), ("Err", E::describe)]);
    }

    fn is_encoded_as_declared(&self) -> bool {
        self.as_ref().map_or_else(E::is_encoded_as_declared, T::is_encoded_as_declared)
    }
}

impl<T: Key> Key for Descending<T> {
    fn describe(place: &mut Place<'_>) {
        place.descending(T::describe);
    }

    fn is_encoded_as_declared(&self) -> bool {
        self.0.is_encoded_as_declared()
    }
}

impl Key for Duration {
    fn describe(place: &mut Place<'_>) {
        place.field("secs", u64::describe);
        place.field("nanos", u32::describe);
    }
}

impl Key for SystemTime {
    fn describe(place: &mut Place<'_>) {
        place.field("secs_since_epoch", u64::describe);
        place.field("nanos_since_epoch", u32::describe);
    }
}

impl Key for IpAddr {
    fn describe(place: &mut Place<'_>) {
        place.variants("IpAddr", &[("V4", Ipv4Addr::describe), ("V6", Ipv6Addr::describe)]);
    }
}

impl Key for SocketAddr {
    fn describe(place: &mut Place<'_>) {
        let variants = [("V4", SocketAddrV4::describe as _), ("V6", SocketAddrV6::describe as _)];
        place.variants("SocketAddr", &variants);
    }
}
