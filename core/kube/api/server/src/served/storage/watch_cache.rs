//! The latest changes, decoded, converted and encoded once for all watches: thousands may wait for the same one.
//!
//! Invariants: the changes are bounded in number and bytes, but the latest one is always kept. A watch whose client
//! does not read holds up no other.

use super::{Item, outline};
use crate::protocol::media::{Encoding, Form};
use crate::protocol::request::selectable;
use crate::protocol::response::Failure;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, WeakShared};
use quorate_resources::{KindInfo, Object};
use quorate_seams::sync::Mutex;
use quorate_store::{Event, EventKind, KeyValue};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};

/// The most changes that are kept.
const MAX_EVENTS: usize = 256;
/// The most bytes of their objects: two batches of a watch, so that the first to handle one leaves it for the others.
const MAX_BYTES: usize = 1 << 20;
/// The most encodings that are kept of one change.
const MAX_FRAMES: usize = 8;

/// The latest changes. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct WatchCache(Arc<Mutex<Recent>>);

#[derive(Debug, Default)]
struct Recent {
    changes: VecDeque<Arc<CachedEvent>>,
    bytes: usize,
}

/// The type of a watch event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventType {
    Added,
    Modified,
    Deleted,
}

impl EventType {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Added => "ADDED",
            Self::Modified => "MODIFIED",
            Self::Deleted => "DELETED",
        }
    }
}

/// How a client wants objects.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Format {
    pub(crate) form: Form,
    pub(crate) encoding: Encoding,
    pub(crate) api_version: String,
    /// The parameter `includeObject` of tables.
    pub(crate) include: Option<String>,
}

/// Everything that the encoding of a change depends on.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct FrameKey {
    pub(crate) format: Arc<Format>,
    pub(crate) event_type: EventType,
    pub(crate) headings: bool,
    /// The time from which a table counts ages.
    pub(crate) now: i64,
}

impl WatchCache {
    /// The change of an event, shared by all watches that ask for it soon under the same definition of its kind.
    pub(crate) fn of(&self, event: &Event, info: &Arc<KindInfo>) -> Arc<CachedEvent> {
        let mut recent = self.0.lock();
        if let Some(known) = recent.changes.iter().rev().find(|it| it.is_of(event, info)) {
            return Arc::clone(known);
        }
        let change = Arc::new(CachedEvent::new(event, info));
        let mut gone = Vec::new();
        recent.bytes += change.bytes;
        while recent.changes.len() >= MAX_EVENTS || recent.bytes > MAX_BYTES {
            let Some(oldest) = recent.changes.pop_front() else { break };
            recent.bytes -= oldest.bytes;
            gone.push(oldest);
        }
        recent.changes.push_back(Arc::clone(&change));
        // Unlocks first: freeing large objects must not keep others waiting.
        drop(recent);
        change
    }
}

/// One change of one object. It is decoded and encoded when a watch first needs that.
#[derive(Debug)]
pub(crate) struct CachedEvent {
    pub(crate) is_deletion: bool,
    /// The object after the change, or its last state with the revision of its deletion.
    pub(crate) latest: State,
    replaced: Option<State>,
    bytes: usize,
    frames: Mutex<Vec<(FrameKey, Bytes)>>,
}

impl CachedEvent {
    fn new(event: &Event, info: &Arc<KindInfo>) -> Self {
        let is_deletion = event.kind == EventKind::Delete;
        let mut latest = event.kv.clone();
        let mut replaced = event.prev_kv.clone();
        if is_deletion && let Some(last) = replaced.take() {
            latest.value = last.value;
        }
        Self {
            is_deletion,
            latest: State::new(info, latest),
            replaced: replaced.map(|kv| State::new(info, kv)),
            bytes: event.bytes(),
            frames: Mutex::default(),
        }
    }

    fn is_of(&self, event: &Event, info: &Arc<KindInfo>) -> bool {
        let own = &self.latest.item.kv;
        own.mod_revision == event.kv.mod_revision
            && self.is_deletion == (event.kind == EventKind::Delete)
            && own.key == event.kv.key
            && Arc::ptr_eq(&self.latest.info, info)
    }

    /// The object before the change, if there was one.
    pub(crate) fn former(&self) -> Option<&State> {
        if self.is_deletion { Some(&self.latest) } else { self.replaced.as_ref() }
    }

    /// What selectors need of [`CachedEvent::former`].
    pub(crate) fn before(&self) -> Option<&Object> {
        self.former()?.selectable()
    }

    /// What selectors need of [`CachedEvent::latest`].
    pub(crate) fn after(&self) -> Option<&Object> {
        self.latest.selectable()
    }

    /// The change as a watch sends it, which the function encodes unless another watch has.
    pub(crate) fn frame(
        &self,
        key: FrameKey,
        encode: impl FnOnce() -> Result<Bytes, Failure>,
    ) -> Result<Bytes, Failure> {
        let mut frames = self.frames.lock();
        if let Some((_, frame)) = frames.iter().find(|(own, _)| *own == key) {
            return Ok(frame.clone());
        }
        let frame = encode()?;
        if frames.len() < MAX_FRAMES {
            frames.push((key, frame.clone()));
        }
        Ok(frame)
    }
}

/// An object before or after a change.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) item: Item,
    info: Arc<KindInfo>,
    selectable: OnceLock<Option<Box<Object>>>,
    /// By API version.
    conversions: Mutex<BTreeMap<String, Conversion>>,
}

/// A call of a conversion webhook, which yields the JSON of the object.
type Converting = BoxFuture<'static, Result<Bytes, Arc<Failure>>>;

#[derive(Debug)]
enum Conversion {
    /// Any of the watches that wait for it drives it, and it ends with the last.
    Running(WeakShared<Converting>),
    Done(Bytes),
}

impl State {
    fn new(info: &Arc<KindInfo>, kv: KeyValue) -> Self {
        Self {
            item: Item::new(info, kv),
            info: Arc::clone(info),
            selectable: OnceLock::new(),
            conversions: Mutex::default(),
        }
    }

    /// What selectors need of the object; `None` if it is damaged.
    pub(crate) fn selectable(&self) -> Option<&Object> {
        let decode = || {
            let object = selectable(&self.info, &self.item.kv).ok()?;
            Some(Box::new(outline::of(&self.info, &object).unwrap_or(object)))
        };
        self.selectable.get_or_init(decode).as_deref()
    }

    /// The object in another version. The function is called unless another watch has got it or is getting it.
    pub(crate) async fn converted(
        &self,
        version: &str,
        convert: impl FnOnce() -> Converting,
    ) -> Result<Bytes, Arc<Failure>> {
        let call = {
            let mut conversions = self.conversions.lock();
            let running = match conversions.get(version) {
                Some(Conversion::Done(json)) => return Ok(json.clone()),
                Some(Conversion::Running(call)) => call.upgrade(),
                None => None,
            };
            let running = running.filter(|call| !matches!(call.peek(), Some(Err(_))));
            let call = running.unwrap_or_else(|| convert().shared());
            if let Some(weak) = call.downgrade() {
                conversions.insert(version.to_owned(), Conversion::Running(weak));
            }
            call
        };
        // A clone is awaited, so that others find the call until its result is recorded.
        let json = call.clone().await?;
        self.conversions.lock().insert(version.to_owned(), Conversion::Done(json.clone()));
        Ok(json)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::channel::oneshot;
    use futures::future::ready;
    use quorate_types::{GroupKind, Revision};

    fn info() -> Arc<KindInfo> {
        quorate_kinds::registry().shared(&GroupKind::new("", "ConfigMap")).unwrap()
    }

    fn put(revision: i64, bytes: usize) -> Event {
        let value = vec![0; bytes].into();
        let kv = KeyValue { value, mod_revision: Revision(revision), ..KeyValue::default() };
        Event { kind: EventKind::Put, kv, prev_kv: None }
    }

    #[test]
    fn a_change_is_encoded_once_for_each_format_and_definition() {
        let changes = WatchCache::default();
        let first = info();
        let second = Arc::new(KindInfo::clone(&first));
        let watches =
            [(&first, Encoding::Json), (&first, Encoding::Protobuf), (&second, Encoding::Json)];
        let mut encodings = 0;
        for (info, encoding) in watches.repeat(10) {
            let format = Arc::new(Format { encoding, ..Format::default() });
            let key = FrameKey { format, event_type: EventType::Added, headings: false, now: 0 };
            let encode = || {
                encodings += 1;
                Ok(Bytes::new())
            };
            changes.of(&put(2, 1), info).frame(key, encode).unwrap();
        }
        assert_eq!(encodings, 3);
    }

    #[tokio::test]
    async fn a_conversion_outlasts_a_stalled_watch_and_a_failure_is_not_kept() {
        let state = State::new(&info(), KeyValue::default());
        let failing = || -> Converting { ready(Err(Arc::new(Failure::Busy))).boxed() };
        assert!(state.converted("v2", failing).await.is_err());
        let (answer, answered) = oneshot::channel::<Bytes>();
        let mut stalled =
            Box::pin(state.converted("v2", || answered.map(|it| Ok(it.unwrap())).boxed()));
        assert!((&mut stalled).now_or_never().is_none());
        answer.send("{}".into()).unwrap();
        assert_eq!(state.converted("v2", failing).await.unwrap(), "{}");
        drop(stalled);
        assert_eq!(state.converted("v2", failing).await.unwrap(), "{}");
    }

    #[test]
    fn the_cache_is_bounded_by_count_and_bytes() {
        let changes = WatchCache::default();
        let info = info();
        let kept = || changes.0.lock().changes.len();
        for revision in 1..=300 {
            changes.of(&put(revision, 1), &info);
        }
        assert_eq!(kept(), MAX_EVENTS);
        changes.of(&put(301, 2 * MAX_BYTES), &info);
        assert_eq!(kept(), 1);
        changes.of(&put(302, 1), &info);
        assert_eq!(kept(), 1, "nobody needs the long one for ever");
    }
}
