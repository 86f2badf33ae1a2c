//! The types that a field can have, and the macro that declares views.

use serde_json::Value;
use std::marker::PhantomData;

/// A type as which a field is read. A field that is missing, or has another type, is `None` or empty.
pub trait Field<'a> {
    /// Reads a value, which is null if the field is missing.
    fn read(value: &'a Value) -> Self;

    /// A value of this type in which every declared field is set.
    #[cfg(test)]
    fn sample() -> Value;
}

impl<'a> Field<'a> for Option<&'a str> {
    #[inline]
    fn read(value: &'a Value) -> Self {
        value.as_str()
    }

    /// Some strings have to be times.
    #[cfg(test)]
    fn sample() -> Value {
        Value::from("2020-01-02T03:04:05Z")
    }
}

impl<'a> Field<'a> for Option<bool> {
    #[inline]
    fn read(value: &'a Value) -> Self {
        value.as_bool()
    }

    #[cfg(test)]
    fn sample() -> Value {
        Value::from(true)
    }
}

impl<'a> Field<'a> for Option<i64> {
    #[inline]
    fn read(value: &'a Value) -> Self {
        value.as_i64()
    }

    #[cfg(test)]
    fn sample() -> Value {
        Value::from(1)
    }
}

/// The items of a list.
#[derive(Clone, Debug)]
pub struct Items<'a, T>(std::slice::Iter<'a, Value>, PhantomData<T>);

impl<'a, T: Field<'a>> Field<'a> for Items<'a, T> {
    #[inline]
    fn read(value: &'a Value) -> Self {
        Self(value.as_array().map(Vec::as_slice).unwrap_or_default().iter(), PhantomData)
    }

    #[cfg(test)]
    fn sample() -> Value {
        Value::Array(vec![T::sample()])
    }
}

impl<'a, T: Field<'a>> Iterator for Items<'a, T> {
    type Item = T;

    #[inline]
    fn next(&mut self) -> Option<T> {
        self.0.next().map(T::read)
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

/// A map whose keys are data: annotations, or quantities by the names of resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entries<'a>(&'a Value);

impl<'a> Entries<'a> {
    /// The value of a key; null if it is missing.
    #[inline]
    #[must_use]
    pub fn get(self, key: &str) -> &'a Value {
        &self.0[key]
    }

    /// All keys with their values.
    #[inline]
    pub fn iter(self) -> impl Iterator<Item = (&'a str, &'a Value)> {
        self.0.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
    }

    /// Whether the map is there, even if it is empty.
    #[inline]
    #[must_use]
    pub fn is_set(self) -> bool {
        self.0.is_object()
    }

    /// The JSON, to decode or copy it; null if the map is missing.
    #[inline]
    #[must_use]
    pub fn json(self) -> &'a Value {
        self.0
    }
}

impl<'a> Field<'a> for Entries<'a> {
    #[inline]
    fn read(value: &'a Value) -> Self {
        Self(value)
    }

    #[cfg(test)]
    fn sample() -> Value {
        serde_json::json!({ "any key": "1" })
    }
}

/// Declares views. Each field is `method "jsonName": Type`, where the type implements [`Field`] for the lifetime `'a`.
macro_rules! views {
    ($($(#[$doc:meta])* $view:ident { $($method:ident $name:literal: $type:ty,)* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub struct $view<'a>(&'a Value);

        impl<'a> $view<'a> {
            /// Views JSON as this type.
            #[inline]
            #[must_use]
            pub fn new(json: &'a Value) -> Self {
                Self(json)
            }

            /// Whether the object is there, even if it is empty.
            #[inline]
            #[must_use]
            pub fn is_set(self) -> bool {
                self.0.is_object()
            }

            /// The JSON, to decode or copy it; null if the object is missing.
            #[inline]
            #[must_use]
            pub fn json(self) -> &'a Value {
                self.0
            }

            $(
                #[doc = concat!("The field `", $name, "`.")]
                #[inline]
                #[must_use]
                pub fn $method(self) -> $type {
                    Field::read(&self.0[$name])
                }
            )*
        }

        impl<'a> Field<'a> for $view<'a> {
            #[inline]
            fn read(value: &'a Value) -> Self {
                Self(value)
            }

            #[cfg(test)]
            fn sample() -> Value {
                tests::sample_of(&[$((stringify!($method), $name, <$type as Field<'a>>::sample())),*])
            }
        }
    )*};
}

pub(super) use views;
