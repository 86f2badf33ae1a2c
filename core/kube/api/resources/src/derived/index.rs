//! Finds the objects of a kind by a term, for requests that would otherwise read and decode them all.

use super::{Aggregate, Followed};
use crate::{Error, GroupKind, Object, ObjectKey, Objects};
use quorate_store::RangeRequest;
use rpds::RedBlackTreeMapSync;
use std::sync::Arc;

/// The terms under which an object is found, each with what is needed of the object.
pub type Terms<T> = fn(&Object) -> Vec<(String, T)>;

/// The objects of a kind by their terms.
#[derive(Clone, Debug)]
pub struct Index<T> {
    terms: Terms<T>,
    entries: RedBlackTreeMapSync<(String, ObjectKey), T>,
}

impl<T> Index<T> {
    /// The objects with a term, sorted by key.
    pub fn get<'a>(&'a self, term: &'a str) -> impl Iterator<Item = (&'a ObjectKey, &'a T)> {
        let first = (term.to_owned(), ObjectKey::cluster(""));
        let from_there = self.entries.range::<(String, ObjectKey), _>(first..);
        from_there
            .take_while(move |((own, _), _)| own == term)
            .map(|((_, key), value)| (key, value))
    }
}

impl<T: Clone> Aggregate for Index<T> {
    type Part = (ObjectKey, Vec<(String, T)>);

    fn derive(&self, object: &Object, _: Option<&Self::Part>) -> Option<Self::Part> {
        let terms = (self.terms)(object);
        if terms.is_empty() { None } else { Some((object.key(), terms)) }
    }

    fn replace(&mut self, old: Option<&Self::Part>, new: Option<&Self::Part>) {
        if let Some((key, terms)) = old {
            for (term, _) in terms {
                self.entries.remove_mut(&(term.clone(), key.clone()));
            }
        }
        if let Some((key, terms)) = new {
            for (term, value) in terms {
                self.entries.insert_mut((term.clone(), key.clone()), value.clone());
            }
        }
    }
}

impl Objects {
    /// The index of this name, with every write that was acknowledged before the call. The first call builds it;
    /// later ones, which must pass the same kind and function, decode only the objects that have changed.
    ///
    /// # Errors
    /// [`Error::UnknownKind`], or the store failed.
    #[doc(hidden)]
    pub async fn index<T: Clone + Send + Sync + 'static>(
        &self,
        name: &'static str,
        kind: &GroupKind,
        terms: Terms<T>,
    ) -> Result<Arc<Index<T>>, Error> {
        let range = self.key_range(kind, None)?;
        let probe = RangeRequest::key(range.start().clone()).count_only();
        let empty = Index { terms, entries: RedBlackTreeMapSync::new_sync() };
        let followed = self.shared(name, || Followed::new(range, empty));
        let newest = self.store().range(probe).await?.revision;
        followed.at_least(self.store(), newest).await
    }
}
