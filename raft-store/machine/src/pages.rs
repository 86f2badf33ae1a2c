//! Reads a long span of the store.

use crate::span::{Direction, Span};
use quorate_store::{Error, KeyValue, Store};
use quorate_types::Revision;

/// Reads a span of the store in pages.
pub(crate) struct Pages<'a> {
    store: &'a dyn Store,
    rest: Span,
    /// Without one, each page is read at the latest revision.
    revision: Option<Revision>,
}

impl<'a> Pages<'a> {
    const KEYS: usize = 256;

    pub(crate) fn new(store: &'a dyn Store, span: Span, revision: Option<Revision>) -> Self {
        Self { store, rest: span, revision }
    }

    /// The next page, which is not empty.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<KeyValue>>, Error> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let mut request = Direction::Ascending.request(&self.rest).limit(Self::KEYS);
        if let Some(revision) = self.revision {
            request = request.at(revision).serializable();
        }
        let page = self.store.page(request).await?;
        match page.kvs.last() {
            Some(last) if page.more => Direction::Ascending.skip_key(&mut self.rest, &last.key),
            _ => self.rest = Span::default(),
        }
        Ok(Some(page.kvs).filter(|kvs| !kvs.is_empty()))
    }
}
