//! Serializes hash maps, hash sets and heaps in a fixed order, so that equal values have equal bytes.
//!
//! Invariant: all else reaches the serializer as it would without the wrapper. A collection whose order has a meaning keeps it.

use crate::value::TOO_DEEP;
use serde::ser::{self, Serialize, SerializeSeq, Serializer};
use std::any::type_name;

type Name = &'static str;

/// Is told what a value consists of, while it is written.
///
/// An observer has no size, because the encoder looks for bytes only in lists whose items are as small as a pointer.
pub(crate) trait Observer: Copy {
    /// A part of this type begins. Returns whether it may be written.
    fn enter(self, _type_name: Name) -> bool {
        true
    }

    /// That part has ended.
    fn leave(self, _type_name: Name) {}

    /// A variant is written, or a field is skipped.
    fn choice(self, _name: Name) {}

    /// Tells whether the next thing that is written is all that a `Some` holds.
    fn within_some(self, _is_within: bool) {}

    /// `None` or a unit is written.
    fn null(self) {}
}

impl Observer for () {}

/// Wraps a value, and in turn the serializer and each of its parts.
pub(crate) struct Canonical<T, O = ()>(pub(crate) T, pub(crate) O);

impl<T: Serialize, O: Observer> Serialize for Canonical<T, O> {
    #[inline]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(value, observer) = self;
        if !observer.enter(type_name::<T>()) {
            return Err(ser::Error::custom(TOO_DEEP));
        }
        let written = value.serialize(Canonical(serializer, *observer));
        observer.leave(type_name::<T>());
        written
    }
}

/// Serde does not tell whether an order is an accident. Only the name of the type does.
fn is_unordered<T>() -> bool {
    let path = type_name::<T>().split('<').next().unwrap_or_default();
    ["HashMap", "HashSet", "BinaryHeap"].iter().any(|name| path.ends_with(name))
        && !path.contains("Linked")
}

/// If the item cannot be encoded, that is reported when it is written.
fn sort_key(item: &impl Serialize, observer: impl Observer) -> Vec<u8> {
    rmp_serde::to_vec(&Canonical(item, observer)).unwrap_or_default()
}

macro_rules! leaves {
    ($($method:ident($($name:ident: $type:ty),*) $(tells $event:ident($($detail:ident)?))?;)*) => { $(
        #[inline]
        fn $method(self, $($name: $type),*) -> Result<S::Ok, S::Error> {
            $(self.1.$event($($detail)?);)?
            self.0.$method($($name),*)
        }
    )* };
}

macro_rules! openers {
    ($($method:ident($($name:ident: $type:ty),*) $(of $variant:ident)? -> $container:ident;)*) => { $(
        type $container = Canonical<S::$container, O>;

        fn $method(self, $($name: $type),*) -> Result<Self::$container, S::Error> {
            let Self(serializer, observer) = self;
            observer.within_some(false);
            $(observer.choice($variant);)?
            serializer.$method($($name),*).map(|container| Canonical(container, observer))
        }
    )* };
}

impl<S: Serializer, O: Observer> Serializer for Canonical<S, O> {
    type Ok = S::Ok;
    type Error = S::Error;

    leaves! {
        serialize_i8(value: i8); serialize_i16(value: i16); serialize_i32(value: i32); serialize_i64(value: i64);
        serialize_u8(value: u8); serialize_u16(value: u16); serialize_u32(value: u32); serialize_u64(value: u64);
        serialize_i128(value: i128); serialize_u128(value: u128); serialize_f32(value: f32); serialize_f64(value: f64);
        serialize_bool(value: bool); serialize_char(value: char); serialize_str(value: &str); serialize_bytes(value: &[u8]);
        serialize_none() tells null(); serialize_unit() tells null(); serialize_unit_struct(name: Name) tells null();
        serialize_unit_variant(name: Name, index: u32, variant: Name) tells choice(variant);
    }

    openers! {
        serialize_seq(length: Option<usize>) -> SerializeSeq;
        serialize_tuple(length: usize) -> SerializeTuple;
        serialize_tuple_struct(name: Name, length: usize) -> SerializeTupleStruct;
        serialize_tuple_variant(name: Name, index: u32, variant: Name, length: usize) of variant -> SerializeTupleVariant;
        serialize_map(length: Option<usize>) -> SerializeMap;
        serialize_struct(name: Name, length: usize) -> SerializeStruct;
        serialize_struct_variant(name: Name, index: u32, variant: Name, length: usize) of variant -> SerializeStructVariant;
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        let Self(serializer, observer) = self;
        observer.within_some(true);
        let written = serializer.serialize_some(&Canonical(value, observer));
        observer.within_some(false);
        written
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: Name,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        self.0.serialize_newtype_struct(name, &Canonical(value, self.1))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        index: u32,
        variant: Name,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        let Self(serializer, observer) = self;
        observer.within_some(false);
        observer.choice(variant);
        serializer.serialize_newtype_variant(name, index, variant, &Canonical(value, observer))
    }

    fn is_human_readable(&self) -> bool {
        self.0.is_human_readable()
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<S::Ok, S::Error> {
        let observer = self.1;
        observer.within_some(false);
        if !is_unordered::<I>() {
            return self
                .0
                .collect_seq(items.into_iter().map(move |item| Canonical(item, observer)));
        }
        let mut items: Vec<_> = items.into_iter().collect();
        items.sort_by_cached_key(|item| sort_key(item, observer));
        // `collect_seq` would write a set of `u8` as bytes.
        let mut list = self.serialize_seq(Some(items.len()))?;
        items.iter().try_for_each(|item| list.serialize_element(item))?;
        list.end()
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
        self,
        entries: I,
    ) -> Result<S::Ok, S::Error> {
        let observer = self.1;
        observer.within_some(false);
        let entries = entries
            .into_iter()
            .map(|(key, value)| (Canonical(key, observer), Canonical(value, observer)));
        if !is_unordered::<I>() {
            return self.0.collect_map(entries);
        }
        let mut entries: Vec<_> = entries.collect();
        entries.sort_by_cached_key(|(key, _)| sort_key(&key.0, observer));
        self.0.collect_map(entries)
    }
}

macro_rules! containers {
    ($($trait:ident: $($method:ident($($name:ident)?))* $(, $skip:ident)?;)*) => { $(
        impl<S: ser::$trait, O: Observer> ser::$trait for Canonical<S, O> {
            type Ok = S::Ok;
            type Error = S::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Result<(), S::Error> {
                self.0.$method($($name,)? &Canonical(value, self.1))
            })*

            $(fn $skip(&mut self, name: Name) -> Result<(), S::Error> {
                self.1.choice(name);
                self.0.$skip(name)
            })?

            fn end(self) -> Result<S::Ok, S::Error> {
                self.0.end()
            }
        }
    )* };
}

containers! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key() serialize_value();
    SerializeStruct: serialize_field(name), skip_field;
    SerializeStructVariant: serialize_field(name), skip_field;
}

#[cfg(test)]
mod tests {
    use crate::unstable::is_same;
    use crate::{from_slice, to_vec};
    use serde::{Deserialize, Serialize};
    use std::collections::{BTreeMap, HashMap, HashSet};

    type Nested = Option<Vec<HashMap<String, HashSet<u8>>>>;

    fn nested() -> Nested {
        Some(vec![(0..8).map(|it| (it.to_string(), (0..20).collect())).collect()])
    }

    #[test]
    fn equal_values_have_equal_bytes() {
        let bytes = to_vec(&nested()).unwrap();
        assert_eq!(to_vec(&nested()).unwrap(), bytes);
        assert_eq!(from_slice::<Nested>(&bytes).unwrap(), nested());
    }

    #[test]
    fn values_that_were_written_in_any_order_are_the_same() {
        #[derive(Serialize, Deserialize)]
        struct Flat {
            #[serde(flatten)]
            rest: HashMap<String, u8>,
        }
        let unsorted = || rmp_serde::to_vec_named(&nested()).unwrap();
        assert!(is_same::<Nested>(&unsorted(), &unsorted()));

        let flat = |value| {
            to_vec(&Flat { rest: (0..8).map(|it| (it.to_string(), value)).collect() }).unwrap()
        };
        assert!(is_same::<Flat>(&flat(1), &flat(1)));
        assert!(!is_same::<Flat>(&flat(1), &flat(2)));
    }

    #[test]
    fn the_order_of_a_list_and_a_field_that_the_type_ignores_are_differences() {
        #[derive(Serialize, Deserialize)]
        struct Older {
            a: u8,
        }
        let list = |items: [u32; 2]| to_vec(&items.to_vec()).unwrap();
        assert!(!is_same::<Vec<u32>>(&list([1, 2]), &list([2, 1])));
        let newer = |b: u8| to_vec(&BTreeMap::from([('a', 1), ('b', b)])).unwrap();
        assert!(!is_same::<Older>(&newer(1), &newer(2)));
    }
}
