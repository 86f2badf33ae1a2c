//! The tables of one mirror.

use super::Snapshot;
use super::view::View;
use crate::{Error, Table};
use quorate_codec::Key;
use quorate_coordination::Changes;
use quorate_store::KeyRange;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// A [`Table`], an [`Index`](crate::Index), or a tuple of up to six. Snapshots and changes have the same shape.
pub trait Tables {
    /// A [`Snapshot`], an [`IndexSnapshot`](super::IndexSnapshot), or a tuple of them.
    type Snapshot: View;

    /// The snapshot without rows, for the machine with this name.
    #[doc(hidden)]
    fn empty(&self, machine: &'static str) -> Self::Snapshot;
}

impl<K: Key, V: Serialize + DeserializeOwned + Send + Sync + 'static> Tables for Table<K, V> {
    type Snapshot = Snapshot<K, V>;

    fn empty(&self, machine: &'static str) -> Snapshot<K, V> {
        Snapshot::empty(machine, *self)
    }
}

/// Indexes of one table have the same range, which must be loaded only once.
fn distinct(ranges: Vec<KeyRange>) -> Vec<KeyRange> {
    let mut distinct = Vec::new();
    for range in ranges {
        if !distinct.contains(&range) {
            distinct.push(range);
        }
    }
    distinct
}

macro_rules! tuple {
    ($($part:ident $at:tt),*) => {
        impl<$($part: Tables),*> Tables for ($($part,)*) {
            type Snapshot = ($($part::Snapshot,)*);

            fn empty(&self, machine: &'static str) -> Self::Snapshot {
                ($(self.$at.empty(machine),)*)
            }
        }

        impl<$($part: View),*> View for ($($part,)*) {
            type Changes = ($($part::Changes,)*);

            fn ranges(&self) -> Vec<KeyRange> {
                distinct([$(self.$at.ranges()),*].concat())
            }

            fn apply(&mut self, changes: &Changes) -> Self::Changes {
                ($(self.$at.apply(changes),)*)
            }

            fn changes_since(&self, earlier: &Self) -> Self::Changes {
                ($(self.$at.changes_since(&earlier.$at),)*)
            }

            fn undecodable(&self) -> Option<Arc<Error>> {
                [$(self.$at.undecodable()),*].into_iter().flatten().next()
            }
        }
    };
}

tuple!(A 0, B 1);
tuple!(A 0, B 1, C 2);
tuple!(A 0, B 1, C 2, D 3);
tuple!(A 0, B 1, C 2, D 3, E 4);
tuple!(A 0, B 1, C 2, D 3, E 4, F 5);
