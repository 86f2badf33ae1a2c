//! The names and types of calls.

use std::fmt;
use std::marker::PhantomData;

/// A call with a request of the type `Q`, and one answer of the type `A`.
///
/// Instances know it by its name. Both types are encoded as rows are, so a later release can add fields with defaults.
pub struct Method<Q, A> {
    pub(super) name: &'static str,
    types: PhantomData<fn(Q) -> A>,
}

/// A call with a request of the type `Q`, and any number of replies of the type `A`. See [`Method`].
pub struct StreamMethod<Q, A> {
    pub(super) name: &'static str,
    types: PhantomData<fn(Q) -> A>,
}

macro_rules! impl_method {
    ($method:ident) => {
        impl<Q, A> $method<Q, A> {
            /// The method of this name.
            #[must_use]
            pub const fn new(name: &'static str) -> Self {
                Self { name, types: PhantomData }
            }
        }

        impl<Q, A> Clone for $method<Q, A> {
            fn clone(&self) -> Self {
                *self
            }
        }

        impl<Q, A> Copy for $method<Q, A> {}

        impl<Q, A> fmt::Debug for $method<Q, A> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_tuple(stringify!($method)).field(&self.name).finish()
            }
        }
    };
}

impl_method!(Method);
impl_method!(StreamMethod);
