//! Reads single objects, and lists in pages at one revision.

use super::chunks::{ChunkReader, OBJECT_BYTES, for_each_selected, newest};
use super::reader::{Framing, ReadContext, Reader};
use super::render::{Source, View};
use super::token::Token;
use super::{Context, render, undecodable, unpaged};
use crate::handlers::Call;
use crate::protocol::flow_control::LARGE_BYTES;
use crate::protocol::request::{Selection, Target};
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use crate::served::storage::Item;
use bytes::Bytes;
use quorate_resources::{Error, Object, ObjectKey, PageRequest, Revision};
use quorate_store::{Consistency, RangeRequest};
use serde_json::{Value, json};
use std::sync::Arc;

/// A page ends with the piece that exceeds this number of bytes, whatever the client's limit. Clients continue
/// with the token in the response.
const PAGE_BYTES: usize = 4 << 20;

/// Reads one object.
pub(super) async fn get(cx: &Context<'_>, key: &ObjectKey) -> Result<Reply, Failure> {
    let Context { api, call, target } = *cx;
    if let Some(at_least) = version(call)?.filter(|version| version.0 > 0) {
        not_ahead(api, at_least).await?;
    }
    let (objects, kind) = (api.objects(false), target.info.group_kind());
    let _room = call.flow.reserve(OBJECT_BYTES).await;
    let info = api.registry().shared(&kind)?;
    let mut item = Item::new(&info, objects.get_stored(&kind, key).await?);
    if !info.is_built_in() {
        // The cache may know already that the object has the present defaults.
        let entry = api.cache().and_then(|cache| cache.snapshot().entry(&kind, key));
        let entry = entry.filter(|entry| entry.revision() == item.kv.mod_revision);
        item = entry.and_then(|it| Item::cached(&info, item.kv.key.clone(), &it)).unwrap_or(item);
        item.check()?;
    }
    let view = View::new(objects, call, &info)?;
    if view.needs_webhook(&item) {
        return Box::pin(render::answer(cx, item.decode()?, 200)).await;
    }
    let mut warnings = Vec::new();
    undecodable::warn(&info, &item, &mut warnings);
    Ok(reply::warn(view.reply(200, Source::Stored(&item))?, &warnings))
}

/// The `resourceVersion` parameter.
pub(super) fn version(call: &Call) -> Result<Option<Revision>, Failure> {
    match call.query.number("resourceVersion")? {
        Some(number) if number < 0 => {
            let text = number.to_string();
            Err(Failure::parameter("resourceVersion", &text, "must not be negative"))
        }
        number => Ok(number.map(Revision)),
    }
}

/// Fails if a revision does not exist yet.
pub(super) async fn not_ahead(api: &Served, wanted: Revision) -> Result<(), Failure> {
    if api.objects(false).store().status().revision >= wanted {
        return Ok(());
    }
    let current = current(api).await?;
    if current >= wanted {
        return Ok(());
    }
    Err(Failure::Future { requested: wanted.0, current: current.0 })
}

/// The store's revision.
pub(super) async fn current(api: &Served) -> Result<Revision, Failure> {
    newest(api.objects(false)).await.map_err(Failure::Objects)
}

/// The position and revision of a list: from the continue token, or from the parameter `resourceVersion`.
struct ListOptions {
    token: Option<Token>,
    revision: Revision,
    consistency: Consistency,
}

impl ListOptions {
    fn request(&self, target: &Target<'_>) -> PageRequest {
        PageRequest {
            revision: self.revision,
            consistency: self.consistency,
            after: self.token.as_ref().map(Token::start),
            ..PageRequest::new(target.info.group_kind(), target.namespace.as_deref())
        }
    }
}

async fn options(cx: &Context<'_>, prefix: &str, limit: usize) -> Result<ListOptions, Failure> {
    let Context { api, call, .. } = *cx;
    let rule = call.query.text("resourceVersionMatch");
    let version = version(call)?;
    if call.query.text("sendInitialEvents").is_some() {
        return Err(call.forbidden("sendInitialEvents", "sendInitialEvents is forbidden for list"));
    }
    let forbidden = |reason: &str| {
        Err(call.forbidden("resourceVersionMatch", &format!("resourceVersionMatch {reason}")))
    };
    let consistency = Consistency::Linearizable;
    let now = ListOptions { token: None, revision: Revision::NONE, consistency };
    if let Some(text) = call.query.text("continue") {
        if rule.is_some() {
            return forbidden("is forbidden when continue is provided");
        }
        let token = Token::parse(text, prefix)?;
        if version.is_some_and(|version| version.0 > 0) {
            return Err(Failure::bad("resourceVersion and continue must not be given together"));
        }
        return Ok(ListOptions { revision: token.revision(), token: Some(token), ..now });
    }
    match (version, rule) {
        (None, Some(_)) => forbidden("is forbidden unless resourceVersion is provided"),
        (None, None) => Ok(now),
        (Some(Revision(0)), Some("Exact")) => {
            forbidden("\"exact\" is forbidden for resourceVersion \"0\"")
        }
        (Some(Revision(0)), _) => Ok(ListOptions { consistency: Consistency::Serializable, ..now }),
        // As in older versions of the API, pages are exactly of the requested version, unless the client says
        // otherwise.
        (Some(version), None | Some("Exact")) if rule.is_some() || limit > 0 => {
            not_ahead(api, version).await?;
            Ok(ListOptions { revision: version, ..now })
        }
        (Some(version), None | Some("NotOlderThan")) => {
            not_ahead(api, version).await?;
            Ok(now)
        }
        (Some(_), Some(text)) => {
            Err(call.unsupported("resourceVersionMatch", text, &["Exact", "NotOlderThan"]))
        }
    }
}

/// Lists objects.
pub(super) async fn list(cx: &Context<'_>) -> Result<Reply, Failure> {
    let Context { api, call, target } = *cx;
    let selection = Selection::of(&call.query, target)?;
    let limit = call.query.number("limit")?.unwrap_or(0);
    // As in Kubernetes, a negative limit is none.
    let limit = usize::try_from(limit).unwrap_or(0);
    let options = options(cx, &prefix(target), limit).await?;
    let request = options.request(target);
    let chunks = ChunkReader::new(api, target, &selection, request, &call.flow.cpu_pool).await?;
    let reader = Reader::new(ReadContext::new(cx, selection)?, chunks, Framing::Items);
    let token = options.token.as_ref();
    let answer = match limit {
        0 => unpaged::list(reader).await,
        _ => page(reader, limit, token.and_then(Token::left)).await,
    };
    answer.map_err(|failure| expired(failure, token))
}

fn prefix(target: &Target<'_>) -> String {
    let all = target.info.storage_prefix();
    match &target.namespace {
        Some(namespace) => format!("{all}{namespace}/"),
        None => all,
    }
}

/// After a compaction, the rest of a list is available at the current revision only.
fn expired(failure: Failure, token: Option<&Token>) -> Failure {
    let Failure::Objects(Error::Store(quorate_store::Error::Compacted { .. })) = failure else {
        return failure;
    };
    match token {
        Some(token) => Failure::Expired {
            message: "The provided continue parameter is too old to display a consistent list \
                      result. You can start a new list without the continue parameter, or use the \
                      continue token in this response to retrieve the remainder of the results. \
                      Continuing with the provided token results in an inconsistent list - objects \
                      that were created, modified, or deleted between the time the first chunk was \
                      returned and now may show up in the list."
                .to_owned(),
            fresh: Some(token.fresh().to_text()),
        },
        None => Failure::Expired {
            message: "The resourceVersion for the provided list is too old.".to_owned(),
            fresh: None,
        },
    }
}

/// The key of the single object that the request can select, if it selects by name.
pub(super) fn one_key(target: &Target<'_>, selection: &Selection) -> Option<Bytes> {
    let namespace = target.namespace.clone();
    if namespace.is_none() && target.info.namespaced {
        return None;
    }
    let key = ObjectKey { namespace, name: selection.name()?.to_owned() };
    Some(target.info.storage_key(&key).into())
}

/// Responds with a page: as many objects as requested, or fewer if they are large. `left` is the number of objects
/// from its beginning on, if an earlier page has counted them.
async fn page(mut reader: Reader, limit: usize, left: Option<u64>) -> Result<Reply, Failure> {
    let reading = Arc::clone(&reader.reading);
    let flow = &reading.call.flow;
    let mut memory = flow.reserve(reader.chunks.expected()).await;
    let mut pieces = Vec::new();
    let mut bytes = 0;
    while !reader.chunks.is_over() && reader.count < limit && bytes <= PAGE_BYTES {
        if pieces.len() == 1 {
            // From now on, memory for the whole page is reserved: two requests with half of it each could block
            // each other.
            drop(memory.take());
            memory = flow.reserve(PAGE_BYTES).await;
        }
        let most = limit - reader.count;
        let piece = next_piece(&mut reader, most).await?;
        bytes += piece.len();
        pieces.push(piece);
    }
    let metadata = page_metadata(&reader, left).await?;
    Ok(reply::warn(reading.view()?.list_reply(&metadata, pieces)?, &reader.warnings))
}

/// The next piece of a list, which counts for its user's rate limit with the bytes that are sent. Short pieces are
/// rounded up, because each is a read of a range on another thread.
pub(super) async fn next_piece(reader: &mut Reader, most: usize) -> Result<Vec<u8>, Failure> {
    let reading = Arc::clone(&reader.reading);
    let piece = reader.next(most, &reading.call.flow.cpu_pool).await?;
    reading.call.flow.throttle(piece.len().max(LARGE_BYTES)).await;
    Ok(piece)
}

async fn page_metadata(reader: &Reader, left: Option<u64>) -> Result<Value, Error> {
    let revision = reader.chunks.revision();
    let mut metadata = position(revision);
    let Some(rest) = reader.chunks.rest() else { return Ok(metadata) };
    let mut token = Token::new(revision, rest.start());
    if reader.reading.selection.is_everything() {
        let count = RangeRequest::new(rest.clone()).at(revision).count_only();
        let remaining = match left {
            Some(left) => left.saturating_sub(reader.count as u64),
            None => reader.reading.objects.store().range(count).await?.count,
        };
        metadata["remainingItemCount"] = json!(remaining);
        token = token.with_left(remaining);
    }
    metadata["continue"] = json!(token.to_text());
    Ok(metadata)
}

/// All selected objects, and the revision of the read.
pub(super) async fn all(
    cx: &Context<'_>,
    selection: &Selection,
) -> Result<(Revision, Vec<Object>), Failure> {
    let mut objects = Vec::new();
    let decode = |item: &Item| item.decode().map(|object| objects.push(object));
    let revision = for_each_selected(cx.api, cx.target, selection, decode).await?;
    Ok((revision, objects))
}

/// A request for all objects at the current revision.
pub(super) fn everything(target: &Target<'_>) -> PageRequest {
    PageRequest::new(target.info.group_kind(), target.namespace.as_deref())
}

/// List metadata with a revision only.
pub(super) fn position(revision: Revision) -> Value {
    json!({ "resourceVersion": revision.to_string() })
}
