//! Reads single objects, and lists in pages at one revision.

use super::chunks::{ChunkReader, OBJECT_BYTES, cost, following, newest, selected};
use super::token::Token;
use super::{Context, render, streaming_list, undecodable};
use crate::handlers::{Call, conversion};
use crate::protocol::flow_control::CpuPool;
use crate::protocol::request::{Selection, Target};
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::Served;
use bytes::Bytes;
use quorate_resources::{Error, Object, ObjectKey, PageRequest, Revision, write_stored};
use quorate_store::{Consistency, KeyRange, RangeRequest};
use serde_json::{Value, json};
use std::sync::Arc;

/// A page ends with the object that exceeds this number of bytes, whatever the client's limit. Clients continue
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
    if call.wants_as_stored(target.info) && !target.info.evolves() {
        let stored = objects.get_stored(&kind, key).await?;
        let mut text = Vec::new();
        write_stored(&stored, &mut text)?;
        text.push(b'\n');
        return Ok(reply::written(200, text, call.accepted.encoding));
    }
    let object = objects.get(&kind, key).await?;
    let warnings = undecodable::warnings(target.info, std::slice::from_ref(&object));
    Ok(reply::warn(Box::pin(render::answer(cx, object, 200)).await?, &warnings))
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
    let selection = Arc::new(Selection::of(&call.query, target)?);
    let limit = call.query.number("limit")?.unwrap_or(0);
    // As in Kubernetes, a negative limit is none.
    let limit = usize::try_from(limit).unwrap_or(0);
    let options = options(cx, &prefix(target), limit).await?;
    if limit == 0 && one_key(target, &selection).is_none() {
        let whole = streaming_list::list(cx, selection, options.request(target)).await;
        return whole.map_err(|failure| expired(failure, options.token.as_ref()));
    }
    let read = page(cx, &selection, &options, limit).await;
    let page = read.map_err(|failure| expired(failure, options.token.as_ref()))?;
    let mut metadata = json!({ "resourceVersion": page.revision.to_string() });
    if let Some(next) = &page.next {
        let mut token = Token::new(page.revision, next);
        if selection.is_everything() {
            metadata["remainingItemCount"] = json!(page.remaining);
            token = token.with_left(page.remaining);
        }
        metadata["continue"] = json!(token.to_text());
    }
    let warnings = undecodable::warnings(target.info, &page.items);
    let items = conversion::selected(api, call, target.info, &selection, page.items).await?;
    let items = conversion::shown(api, call, target.info, items).await?;
    let _permit = call.flow.cpu_pool.acquire().await;
    let info = api.registry().shared(&target.info.group_kind())?;
    let (api, own) = (api.clone(), call.clone());
    let render = move || render::list(&api, &own, &info, &items, &metadata);
    Ok(reply::warn(call.flow.cpu_pool.process(page.bytes, render).await?, &warnings))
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

struct Page {
    revision: Revision,
    items: Vec<Object>,
    /// The size of the objects in the store.
    bytes: usize,
    next: Option<Bytes>,
    remaining: u64,
}

/// Reads a page: as many objects as requested, or fewer if they are large.
async fn page(
    cx: &Context<'_>,
    selection: &Arc<Selection>,
    options: &ListOptions,
    limit: usize,
) -> Result<Page, Failure> {
    let Context { api, call, target } = *cx;
    // A request that selects one object by name has no limit and needs none.
    let limit = if limit == 0 { usize::MAX } else { limit };
    let info = api.registry().shared(&target.info.group_kind())?;
    let whole = selection.is_everything();
    let mut chunks = ChunkReader::new(api, target, selection, options.request(target)).await?;
    let (mut items, mut bytes): (Vec<Object>, usize) = (Vec::new(), 0);
    let (mut memory, mut is_long) = (call.flow.reserve(chunks.expected()).await, false);
    let next = 'page: loop {
        let most = if whole { limit - items.len() } else { usize::MAX };
        let stored = chunks.next(most, &call.flow.cpu_pool).await?;
        call.flow.throttle(cost(&stored)).await;
        let permit = call.flow.cpu_pool.acquire().await;
        let found = selected(&info, selection, stored, &call.flow.cpu_pool).await?;
        drop(permit);
        for (object, length) in found {
            if items.len() == limit || bytes > PAGE_BYTES {
                break 'page items.last().map(|last| after(target, last));
            }
            bytes += length;
            items.push(object);
        }
        if chunks.is_over() || items.len() == limit || bytes > PAGE_BYTES {
            break chunks.position().cloned();
        }
        if !is_long {
            // From now on, memory for the whole page is reserved: two requests with half of it each could block
            // each other.
            drop(memory.take());
            memory = call.flow.reserve(PAGE_BYTES).await;
            is_long = true;
        }
    };
    drop(memory);
    let revision = chunks.revision();
    let before = options.token.as_ref().and_then(Token::left);
    let count = u64::try_from(items.len()).unwrap_or(u64::MAX);
    let remaining = match (next.as_ref().filter(|_| whole), before) {
        (Some(_), Some(before)) => before.saturating_sub(count),
        (Some(next), None) => remaining(cx, next, revision).await?,
        (None, _) => 0,
    };
    Ok(Page { revision, items, bytes, next, remaining })
}

/// The number of objects from a position on.
async fn remaining(cx: &Context<'_>, from: &Bytes, revision: Revision) -> Result<u64, Failure> {
    let objects = cx.api.objects(false);
    let all = objects.key_range(&cx.target.info.group_kind(), cx.target.namespace.as_deref())?;
    let rest = match all.end() {
        Some(end) => KeyRange::Span(from.clone(), end),
        None => KeyRange::From(from.clone()),
    };
    let counted = objects.store().range(RangeRequest::new(rest).at(revision).count_only());
    Ok(counted.await.map_err(Error::Store)?.count)
}

/// The key after that of an object.
fn after(target: &Target<'_>, object: &Object) -> Bytes {
    following(target.info.storage_key(&object.key()).as_bytes())
}

/// All selected objects, and the revision of the read.
pub(super) async fn all(
    cx: &Context<'_>,
    selection: &Selection,
) -> Result<(Revision, Vec<Object>), Failure> {
    let mut chunks = ChunkReader::new(cx.api, cx.target, selection, everything(cx.target)).await?;
    let info = cx.api.registry().shared(&cx.target.info.group_kind())?;
    let selection = Arc::new(selection.clone());
    let mut items = Vec::new();
    while !chunks.is_over() {
        let cpu_pool = CpuPool::default();
        let stored = chunks.next(usize::MAX, &cpu_pool).await?;
        let found = selected(&info, &selection, stored, &cpu_pool).await?;
        items.extend(found.into_iter().map(|(object, _)| object));
    }
    Ok((chunks.revision(), items))
}

/// A request for all objects at the current revision.
pub(super) fn everything(target: &Target<'_>) -> PageRequest {
    PageRequest::new(target.info.group_kind(), target.namespace.as_deref())
}

/// List metadata with a revision only.
pub(super) fn position(revision: Revision) -> Value {
    json!({ "resourceVersion": revision.to_string() })
}
