//! One version of a stored object, as gets, lists and watches handle it: its bytes, and what has been found out about
//! them. For an object in the cache, those findings are shared by all requests.
//!
//! Invariant: findings are used only with the definition of the kind under which they were made.

use super::outline;
use crate::protocol::request::{Attributes, Selection, selectable};
use bytes::Bytes;
use quorate_reconcile::StoredEntry;
use quorate_resources::{Error, Excerpt, KindInfo, Object, Revision, decode_unmanaged};
use quorate_seams::sync::Mutex;
use quorate_store::KeyValue;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};

/// An outline is kept if the object is this many times as long.
const OUTLINE_RATIO: usize = 4;
/// The longest protobuf message that is kept. Longer objects are mostly text, which is quick to encode.
const MAX_MESSAGE_BYTES: usize = 64 * 1024;

/// One version of a stored object.
#[derive(Debug)]
pub(crate) struct Item {
    pub(crate) kv: KeyValue,
    info: Arc<KindInfo>,
    entry: Option<StoredEntry>,
    findings: OnceLock<Arc<Findings>>,
}

#[derive(Debug, Default)]
struct Findings {
    info: Weak<KindInfo>,
    is_current: OnceLock<bool>,
    attributes: OnceLock<Attributes>,
    /// As JSON; `None` if it would save too little.
    outline: OnceLock<Option<Bytes>>,
    message: OnceLock<Bytes>,
    metadata_length: OnceLock<usize>,
    /// The JSON that a conversion webhook has returned, by API version.
    conversions: Mutex<BTreeMap<String, Bytes>>,
}

impl Findings {
    fn of(entry: &StoredEntry, info: &Arc<KindInfo>) -> Option<Arc<Self>> {
        entry.attachment::<Self>().filter(|found| found.info.as_ptr() == Arc::as_ptr(info))
    }
}

impl Item {
    /// An object that was read from the store.
    pub(crate) fn new(info: &Arc<KindInfo>, kv: KeyValue) -> Self {
        Self { kv, info: Arc::clone(info), entry: None, findings: OnceLock::new() }
    }

    /// An object of the cache, with its key in the store; `None` if the cache does not have it as it is stored.
    pub(crate) fn cached(info: &Arc<KindInfo>, key: Bytes, entry: &StoredEntry) -> Option<Self> {
        let value = entry.value()?;
        let kv = KeyValue { key, value, mod_revision: entry.revision(), ..KeyValue::default() };
        Some(Self { entry: Some(entry.clone()), ..Self::new(info, kv) })
    }

    /// Whether a selection matches an object of the cache; `None` if the cache cannot tell.
    pub(crate) fn entry_matches(
        info: &Arc<KindInfo>,
        entry: &StoredEntry,
        selection: &Selection,
    ) -> Option<bool> {
        let findings = Findings::of(entry, info);
        match findings.as_ref().and_then(|it| it.attributes.get()) {
            Some(attributes) => Some(selection.matches_attributes(info, attributes)),
            None => Self::cached(info, Bytes::new(), entry)?.matches(selection).ok(),
        }
    }

    /// Whether it meets the requirements that need no conversion. Fails if it is damaged.
    pub(crate) fn matches(&self, selection: &Selection) -> Result<bool, Error> {
        if selection.is_everything() {
            return self.check().map(|()| true);
        }
        Ok(selection.matches_attributes(&self.info, self.attributes()?))
    }

    /// Fails if it is damaged. The cache has no such objects.
    pub(crate) fn check(&self) -> Result<(), Error> {
        match self.entry {
            Some(_) => Ok(()),
            None => decode_unmanaged(&self.kv, Excerpt::Nothing).map(drop),
        }
    }

    pub(crate) fn attributes(&self) -> Result<&Attributes, Error> {
        let kept = &self.findings().attributes;
        if let Some(attributes) = kept.get() {
            return Ok(attributes);
        }
        let object = match self.known_outline() {
            Some(object) => object,
            // Selectors read far less of a pod than its outline has.
            None if self.info.kind == "Pod" => Arc::new(selectable(&self.info, &self.kv)?),
            None => self.outline()?,
        };
        Ok(kept.get_or_init(|| Attributes::of(&self.info, &object)))
    }

    /// The whole object, with the present defaults and fields of its kind.
    pub(crate) fn decode(&self) -> Result<Object, Error> {
        self.info.decode_served(&self.kv)
    }

    /// The object, or at least its [outline].
    pub(crate) fn outline(&self) -> Result<Arc<Object>, Error> {
        if let Some(object) = self.known_outline() {
            return Ok(object);
        }
        if self.entry.is_none() {
            return outline::decode(&self.info, &self.kv).map(Arc::new);
        }
        let object = outline::decode_valid(&self.info, &self.kv)?;
        self.findings().outline.get_or_init(|| {
            let json = serde_json::to_vec(&outline::of(&self.info, &object)?).ok()?;
            let is_short = json.len() * OUTLINE_RATIO <= self.kv.value.len();
            if is_short { Some(json.into_boxed_slice().into()) } else { None }
        });
        Ok(Arc::new(object))
    }

    /// The object or its outline, if that takes no pass over all of its bytes.
    fn known_outline(&self) -> Option<Arc<Object>> {
        let entry = self.entry.as_ref()?;
        // Objects of other kinds may lack the latest defaults there.
        if outline::is_fixed(&self.info)
            && let Some(object) = entry.if_decoded()
        {
            return Some(object);
        }
        let json = self.findings().outline.get()?.clone()?;
        let kv = KeyValue { value: json, ..self.kv.clone() };
        decode_unmanaged(&kv, Excerpt::Whole).ok().map(Arc::new)
    }

    /// Whether its bytes say what [`Item::decode`] returns, and that fits the Rust type of its kind.
    pub(crate) fn is_current(&self) -> bool {
        let info = &self.info;
        if outline::is_fixed(info) {
            return true;
        }
        let fits = || self.decode().is_ok_and(|object| info.check_decodable(&object).is_ok());
        // A definition may have dropped the version in which the object was stored.
        let has_version =
            || self.text().is_some_and(|text| text.api_version == info.api_version().as_bytes());
        let is_current =
            || has_version() && info.is_served_as_stored(&self.kv) && (!info.evolves() || fits());
        *self.findings().is_current.get_or_init(is_current)
    }

    /// The object as a protobuf message, which the function encodes unless it is known.
    pub(crate) fn message<E>(&self, encode: impl FnOnce() -> Result<Bytes, E>) -> Result<Bytes, E> {
        let kept = &self.findings().message;
        if let Some(message) = kept.get() {
            return Ok(message.clone());
        }
        let message = encode()?;
        if message.len() <= MAX_MESSAGE_BYTES {
            kept.get_or_init(|| message.clone());
        }
        Ok(message)
    }

    /// Its JSON in another API version, if a webhook has converted it before.
    pub(crate) fn conversion(&self, version: &str) -> Option<Bytes> {
        self.findings().conversions.lock().get(version).cloned()
    }

    /// Keeps what a webhook has made of it, as Kubernetes' watch cache does.
    pub(crate) fn keep_conversion(&self, version: &str, json: Bytes) {
        self.findings().conversions.lock().insert(version.to_owned(), json);
    }

    /// The parts of its JSON; `None` unless that begins as this server writes it.
    pub(crate) fn text(&self) -> Option<Text<'_>> {
        let json = &self.kv.value[..];
        let (api_version, rest) = until_quote(json.strip_prefix(br#"{"apiVersion":""#)?)?;
        let (_kind, rest) = until_quote(rest.strip_prefix(br#"","kind":""#)?)?;
        let rest = rest.strip_prefix(br#"","#)?;
        let types = &json[1..json.len() - rest.len()];
        let rest = rest.strip_prefix(METADATA).filter(|rest| rest.starts_with(b"{\""))?;
        Some(Text { api_version, types, rest, revision: self.kv.mod_revision })
    }

    /// Appends the metadata from its own [`Item::text`].
    pub(crate) fn write_metadata(
        &self,
        text: Text<'_>,
        out: &mut Vec<u8>,
    ) -> serde_json::Result<()> {
        let kept = &self.findings().metadata_length;
        let length = kept.get().copied().map_or_else(|| text.metadata_length(), Ok)?;
        text.write_until(*kept.get_or_init(|| length), out);
        Ok(())
    }

    fn findings(&self) -> &Findings {
        self.findings.get_or_init(|| {
            let Some(entry) = &self.entry else { return Arc::default() };
            Findings::of(entry, &self.info).unwrap_or_else(|| {
                let info = Arc::downgrade(&self.info);
                let findings = Arc::new(Findings { info, ..Findings::default() });
                entry.attach(findings.clone());
                findings
            })
        })
    }
}

const METADATA: &[u8] = br#""metadata":"#;

/// The JSON of a stored object, from which responses are put together without decoding it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Text<'a> {
    pub(crate) api_version: &'a [u8],
    /// The fields `apiVersion` and `kind`, each with its comma.
    types: &'a [u8],
    /// Everything from the opening brace of the metadata on.
    rest: &'a [u8],
    revision: Revision,
}

impl Text<'_> {
    /// Appends the object, with or without `apiVersion` and `kind`.
    pub(crate) fn write_object(self, with_types: bool, out: &mut Vec<u8>) {
        // With room for the resource version, and for what ends a response or an event.
        out.reserve(self.types.len() + self.rest.len() + 64);
        out.push(b'{');
        if with_types {
            out.extend_from_slice(self.types);
        }
        out.extend_from_slice(METADATA);
        self.write_until(self.rest.len(), out);
    }

    /// The rest of the object is not looked at.
    fn metadata_length(self) -> serde_json::Result<usize> {
        let mut values = serde_json::Deserializer::from_slice(self.rest).into_iter::<IgnoredAny>();
        values.next().transpose()?;
        Ok(values.byte_offset())
    }

    fn write_until(self, end: usize, out: &mut Vec<u8>) {
        out.extend_from_slice(br#"{"resourceVersion":""#);
        out.extend_from_slice(self.revision.to_string().as_bytes());
        out.extend_from_slice(br#"","#);
        out.extend_from_slice(&self.rest[1..end]);
    }
}

/// Splits before the first quote or escape.
fn until_quote(json: &[u8]) -> Option<(&[u8], &[u8])> {
    Some(json.split_at(json.iter().position(|byte| matches!(byte, b'"' | b'\\'))?))
}
