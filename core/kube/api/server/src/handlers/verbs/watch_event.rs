//! Turns a change in the store into what one watch sends. An object can begin or cease to match a selector, so each
//! change is evaluated with the object before and after it.
//!
//! Invariant: while a change is in the watch cache, it is converted once for each version, and encoded once for each
//! format.

use super::reader::ReadContext;
use super::render::{Source, decode, unencodable};
use crate::handlers::conversion;
use crate::protocol::response::Failure;
use crate::served::storage::EventType;
use crate::served::storage::watch_cache::{CachedEvent, Format, FrameKey, State};
use bytes::Bytes;
use futures::FutureExt;
use std::sync::Arc;

impl ReadContext {
    /// What the events of this watch depend on, besides the change.
    pub(super) fn format(&self) -> Format {
        Format {
            form: self.call.accepted.form,
            encoding: self.call.accepted.encoding,
            api_version: self.call.api_version(&self.info),
            include: self.call.query.text("includeObject").map(str::to_owned),
        }
    }

    /// The encoded event; `None` if the change does not concern this watch.
    pub(super) async fn frame(
        &self,
        change: &CachedEvent,
        format: &Arc<Format>,
        is_first: bool,
    ) -> Result<Option<Bytes>, Failure> {
        let Some(event_type) = self.event_type(change).await? else { return Ok(None) };
        let view = self.view()?;
        let item = &change.latest.item;
        let mut converted = None;
        if view.needs_webhook(item) {
            // Boxed, so that a waiting watch stays small.
            converted = Some(Box::pin(self.converted(&change.latest)).await?);
        }
        let headings = is_first && view.is_table();
        let key = FrameKey { format: Arc::clone(format), event_type, headings, now: view.now };
        let encode = || -> Result<Bytes, Failure> {
            let source = converted.as_deref().map_or(Source::Stored(item), Source::Converted);
            let mut frame = Vec::new();
            view.event(event_type, source, headings, &mut frame)?;
            Ok(frame.into())
        };
        change.frame(key, encode).map(Some)
    }

    async fn event_type(&self, change: &CachedEvent) -> Result<Option<EventType>, Failure> {
        let is_checked = self.info.evolves() || !self.selection.is_everything();
        // Every object that this server has written has a text.
        if (is_checked || change.latest.item.text().is_none()) && change.after().is_none() {
            // Lists leave out the damaged objects of other kinds, too.
            if change.is_deletion || !self.info.is_built_in() {
                return Ok(None);
            }
            let key = String::from_utf8_lossy(&change.latest.item.kv.key);
            tracing::error!(%key, "aborting a watch: the stored object cannot be decoded");
            return Err(Failure::Internal(format!("the object at {key} cannot be decoded")));
        }
        let was = self.selects(change.former()).await?;
        let is = !change.is_deletion && self.selects(Some(&change.latest)).await?;
        Ok(match (was, is) {
            (false, true) => Some(EventType::Added),
            (true, true) => Some(EventType::Modified),
            (true, false) => Some(EventType::Deleted),
            (false, false) => None,
        })
    }

    async fn selects(&self, state: Option<&State>) -> Result<bool, Failure> {
        let Some(state) = state else { return Ok(false) };
        if self.selection.is_everything() {
            return Ok(true);
        }
        let matches = state.selectable().is_some_and(|object| self.selection.matches(object));
        if !matches || !self.selection.needs_conversion() {
            return Ok(matches);
        }
        let converted = Box::pin(self.converted(state)).await?;
        Ok(self.selection.matches_converted(&decode(&converted)?))
    }

    /// The JSON of an object in the client's version.
    async fn converted(&self, state: &State) -> Result<Bytes, Failure> {
        let version = self.call.api_version(&self.info);
        let convert = || {
            let objects = self.objects.clone();
            let reach = self.call.reach.clone();
            let info = Arc::clone(&self.info);
            let version = version.clone();
            let stored = state.item.kv.clone();
            let call = async move {
                let sent = vec![info.decode_stored(&stored)?];
                let received = conversion::convert(&objects, &reach, &info, &version, sent).await?;
                serde_json::to_vec(&received.first()).map(Bytes::from).map_err(unencodable)
            };
            call.map(|result| result.map_err(Arc::new)).boxed()
        };
        let result = state.converted(&version, convert).await;
        result.map_err(|failure| Failure::Internal(failure.to_string()))
    }
}
