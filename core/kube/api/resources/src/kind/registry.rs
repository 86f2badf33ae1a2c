//! The kinds and their properties, as data for generic code.

use crate::canonical::list_items;
use crate::canonical::table::{self, Message};
use crate::custom::{CustomKind, Scope};
use crate::field::{Causes, hint, is_summary};
use crate::kind::codec::Codec;
use crate::kind::{api_version, validate};
use crate::object::{decode, split_api_version, storage};
use crate::{
    Column, Error, FieldError, GroupKind, Kind, MergeKeys, Object, ObjectKey, ScalePaths,
    canonical, confusable,
};
use quorate_store::KeyValue;
use quorate_types::name::{self, NameError};
use rpds::RedBlackTreeMapSync;
use serde_json::Value;
use std::sync::Arc;

/// Everything that generic code needs to know about a kind.
#[derive(Clone, Debug)]
pub struct KindInfo {
    /// API group; empty for the core group.
    pub group: String,
    /// API version: `v1`.
    pub version: String,
    /// Kind: `Deployment`.
    pub kind: String,
    /// Plural in lower case: `deployments`.
    pub plural: String,
    /// Short names: `deploy`.
    pub short_names: Vec<String>,
    /// Whether the kind is namespaced.
    pub namespaced: bool,
    /// Whether the kind has the subresource `status`: `create` and `update` ignore the status, and
    /// `update_status` changes nothing else. Without it the kind has no status.
    pub status: bool,
    /// Validates names.
    pub name_rule: fn(&str) -> Result<(), NameError>,
    /// Sets defaults, and status fields that depend on metadata. It must be idempotent. For the kinds of
    /// applications it also runs on every read, so that stored objects get the defaults of a new release.
    pub default: fn(&mut Object),
    /// Validates a new object, or a changed one together with the former one. `check` has accepted the object
    /// before.
    pub validate: fn(&Object, Option<&Object>) -> Vec<FieldError>,
    /// Decodes the object strictly, to find unknown fields and wrong types.
    pub check: fn(&Object) -> Result<(), FieldError>,
    /// `Some(seconds)` if a deletion only marks the object, and its end has to be confirmed within a grace
    /// period: for pods on a node.
    pub graceful_delete: fn(&Object) -> Option<i64>,
    /// Whether something other than `metadata.finalizers` delays the deletion of the object, such as
    /// `spec.finalizers` of a namespace.
    pub held: fn(&Object) -> bool,
    /// How `apply` merges lists.
    pub merge_keys: MergeKeys,
    /// Categories of kinds that are listed together: `all`.
    pub categories: Vec<String>,
    /// The columns of its table; empty for name and age. The name is added if no column shows it.
    pub columns: &'static [Column],
    /// Fields for field selectors, besides name and namespace: `status.phase`.
    pub selectable: &'static [&'static str],
    /// The scale subresource, if it has one.
    pub scale: Option<ScalePaths>,
    /// A structural schema, which is checked in addition to everything else.
    pub custom: Option<Arc<CustomKind>>,
}

impl KindInfo {
    /// A kind with default properties: names are DNS subdomains, status is a subresource, and fields are
    /// checked against the type. A type with `#[derive(Kind)]` adds its own.
    #[must_use]
    pub fn of<K: Kind>() -> Self {
        let info = Self {
            group: K::GROUP.to_owned(),
            version: K::VERSION.to_owned(),
            kind: K::KIND.to_owned(),
            plural: K::PLURAL.to_owned(),
            namespaced: K::NAMESPACED,
            check: check::<K>,
            ..Self::plain()
        };
        Codec::register::<K>(&info);
        K::extend_info(info)
    }

    /// A kind without name and type.
    pub(crate) fn plain() -> Self {
        Self {
            group: String::new(),
            version: String::new(),
            kind: String::new(),
            plural: String::new(),
            short_names: Vec::new(),
            namespaced: false,
            status: true,
            name_rule: name::check_dns_subdomain,
            default: |_| {},
            validate: |_, _| Vec::new(),
            check: |_| Ok(()),
            graceful_delete: |_| None,
            held: |_| false,
            merge_keys: &[],
            categories: Vec::new(),
            columns: &[],
            selectable: &[],
            scale: None,
            custom: None,
        }
    }

    /// Group and kind.
    #[must_use]
    pub fn group_kind(&self) -> GroupKind {
        GroupKind::new(self.group.clone(), self.kind.clone())
    }

    /// Its `apiVersion`.
    #[must_use]
    pub fn api_version(&self) -> String {
        api_version(&self.group, &self.version)
    }

    /// An object of the kind without metadata and body.
    pub(crate) fn empty_object(&self) -> Object {
        Object { api_version: self.api_version(), kind: self.kind.clone(), ..Object::default() }
    }

    /// Adds a structural schema. It appears in the OpenAPI documents, its defaults are set, and objects that
    /// do not match it are rejected. It replaces a derived schema, with its columns, renames and versions.
    #[must_use]
    pub fn with_schema(mut self, schema: Value) -> Self {
        self.custom = Some(Arc::new(CustomKind::of(&self, schema)));
        self
    }

    /// Sets all defaults. Objects of built-in kinds also get their [canonical form](crate::canonical).
    #[doc(hidden)]
    pub fn fill(&self, object: &mut Object) {
        (self.default)(object);
        if let Some(custom) = self.schema_of(object) {
            custom.fill(object);
        } else if self.custom.is_none() {
            canonical::canonicalize(object);
        }
    }

    /// Gives an object the form and the defaults with which it would be stored now. It need not be valid.
    #[doc(hidden)]
    pub fn normalize(&self, object: &mut Object) {
        if let Some(message) = self.message(object) {
            if list_items::check(object).is_err() {
                return;
            }
            canonical::read(message, object);
        }
        self.fill_unchecked(object);
    }

    /// The type of its objects in Kubernetes, if the kind is built in.
    pub(crate) fn message(&self, object: &Object) -> Option<&'static Message> {
        let is_plain = self.custom.is_none();
        is_plain.then(|| table::of_kind(&object.api_version, &object.kind)).flatten()
    }

    /// Whether the object is in another version than the one in which the kind is stored, and only the webhook
    /// of its definition can convert it.
    pub(crate) fn needs_webhook(&self, object: &Object) -> bool {
        self.has_webhook() && object.api_version != self.api_version()
    }

    /// The schema, if it describes the object: it does not describe one that has yet to be converted.
    fn schema_of(&self, object: &Object) -> Option<&CustomKind> {
        self.custom
            .as_deref()
            .filter(|_| !self.needs_webhook(object) && !self.converts(&object.api_version))
    }

    /// Whether the schema alone decides where null is a value, as in objects of CustomResourceDefinitions: where it
    /// allows null, or does not describe the field. For other kinds, the Rust type decides.
    #[must_use]
    #[doc(hidden)]
    pub fn keeps_nulls(&self) -> bool {
        self.is_defined()
    }

    /// Validates a new object, or a changed one together with the former one. Errors that the former
    /// object had already are ignored, so that new rules do not block changes of old objects.
    #[must_use]
    #[doc(hidden)]
    pub fn faults(&self, object: &Object, old: Option<&Object>) -> Vec<FieldError> {
        self.faults_in(Scope::Object, object, old)
    }

    pub(crate) fn faults_in(
        &self,
        scope: Scope,
        object: &Object,
        old: Option<&Object>,
    ) -> Vec<FieldError> {
        let mut faults = (self.validate)(object, old);
        if let Some(old) = old.filter(|_| !faults.is_empty()) {
            let (mut new, mut old) = (object.clone(), old.clone());
            if self.custom.is_none() {
                if new.body.get("spec") == old.body.get("spec") {
                    // After a status update, it is as it was stored.
                    self.normalize(&mut new);
                }
                self.normalize(&mut old);
            } else {
                (self.default)(&mut old);
            }
            faults = (self.validate)(&new, Some(&old));
            validate::ratchet(&mut faults, &(self.validate)(&old, None));
        }
        if matches!(scope, Scope::Status) {
            // A write to the status may change annotations, of which some have rules, such as that of mirror pods.
            let is_written =
                |path: &str| path.starts_with("status") || path.starts_with("metadata.annotations");
            faults.retain(|fault| is_written(&fault.path) || is_summary(fault));
        }
        if let Some(custom) = self.schema_of(object) {
            let mut found = custom.faults_in(scope, object, old);
            if let Some(old) = old.filter(|_| !found.is_empty() && self.evolves()) {
                validate::ratchet(&mut found, &custom.faults_in(scope, old, None));
            }
            faults.extend(found);
        }
        Causes::from_iter(faults).listed()
    }

    /// Whether a field can be used in field selectors, besides name and namespace.
    #[must_use]
    #[doc(hidden)]
    pub fn is_selectable(&self, field: &str) -> bool {
        let custom = self.custom.iter().flat_map(|custom| &custom.selectable);
        self.selectable.contains(&field) || custom.into_iter().any(|own| own == field)
    }

    /// Whether the kind is served in a version besides the one in which it is stored.
    #[must_use]
    #[doc(hidden)]
    pub fn is_served_in(&self, version: &str) -> bool {
        let versions = self.custom.iter().flat_map(|custom| &custom.versions);
        versions.into_iter().any(|further| further.name == version)
    }

    /// Decodes a stored object of the kind. It may have been stored in another version than the
    /// present one; without a conversion webhook, only `apiVersion` differs between them. It has the
    /// present defaults of that version, as in Kubernetes, even if it was stored before they existed. If the kind
    /// [evolves](KindInfo::evolves), the object has the version, the fields and the defaults of its present type.
    ///
    /// # Errors
    /// It is damaged.
    #[doc(hidden)]
    pub fn decode_stored(&self, kv: &KeyValue) -> Result<Object, Error> {
        let mut object = storage::decode_stored(kv)?;
        self.renew(&mut object);
        Ok(object)
    }

    /// Like [`KindInfo::decode_stored`], for clients of the API: the object lacks the fields that its definition has
    /// dropped since. They stay in the store until the object is changed.
    ///
    /// # Errors
    /// It is damaged.
    #[doc(hidden)]
    pub fn decode_served(&self, kv: &KeyValue) -> Result<Object, Error> {
        let mut object = storage::decode_stored(kv)?;
        self.prune_and_renew(&mut object);
        Ok(object)
    }

    /// Whether [`KindInfo::decode_served`] would change nothing.
    #[must_use]
    #[doc(hidden)]
    pub fn is_served_as_stored(&self, kv: &KeyValue) -> bool {
        if !self.is_defined() {
            return self.renewed(kv).is_none();
        }
        crate::decode_unmanaged(kv, crate::Excerpt::Whole).is_ok_and(|stored| {
            let mut served = stored.clone();
            self.prune_and_renew(&mut served);
            served == stored
        })
    }

    fn prune_and_renew(&self, object: &mut Object) {
        let own = self.in_version(&object.api_version);
        if self.is_defined() && own.api_version() == object.api_version {
            own.coerce(object);
        }
        self.renew(object);
    }

    fn renew(&self, object: &mut Object) {
        if self.evolves() {
            self.present(object);
            return;
        }
        let own = self.in_version(&object.api_version);
        if let Some(custom) = own.schema_of(object).filter(|custom| custom.has_defaults) {
            custom.fill(object);
        }
        if self.is_defined() && !self.has_webhook() {
            object.api_version = self.api_version();
        }
    }

    /// Decodes a stored object for a list. A damaged one is logged and left out, so that the others can be used.
    ///
    /// # Errors
    /// It is damaged, and of a built-in kind: admission must not overlook a quota, for example.
    #[doc(hidden)]
    pub fn decode_listed(&self, kv: &KeyValue) -> Result<Option<Object>, Error> {
        match self.decode_stored(kv) {
            Err(error) if !self.is_built_in() => {
                tracing::error!(%error, "damaged object left out of a list: delete it");
                Ok(None)
            }
            decoded => decoded.map(Some),
        }
    }

    /// The result of [`KindInfo::decode_stored`] as stored bytes, for caches that keep this form; `None` if they
    /// are the same, or the object is damaged.
    #[must_use]
    #[doc(hidden)]
    pub fn renewed(&self, kv: &KeyValue) -> Option<KeyValue> {
        let custom = self.custom.as_ref();
        if !self.evolves() && !custom.is_some_and(|it| it.has_defaults || it.is_multiversion) {
            return None;
        }
        let value = storage::encode(&mut self.decode_stored(kv).ok()?).ok()?;
        (value != kv.value).then(|| KeyValue { value, ..kv.clone() })
    }

    /// The singular name in lower case.
    #[must_use]
    #[doc(hidden)]
    pub fn singular(&self) -> String {
        let chosen = self.custom.as_ref().and_then(|custom| custom.singular.clone());
        chosen.unwrap_or_else(|| self.kind.to_lowercase())
    }

    /// The kind of its lists: `PodList`.
    #[must_use]
    #[doc(hidden)]
    pub fn list_kind(&self) -> String {
        let chosen = self.custom.as_ref().and_then(|custom| custom.list_kind.clone());
        chosen.unwrap_or_else(|| format!("{}List", self.kind))
    }

    /// Plural name and group: `deployments.apps`.
    #[must_use]
    #[doc(hidden)]
    pub fn qualified_plural(&self) -> String {
        if self.group.is_empty() {
            self.plural.clone()
        } else {
            format!("{}.{}", self.plural, self.group)
        }
    }

    /// The prefix of the store's keys for the kind: `/registry/apps/deployments/`.
    #[must_use]
    #[doc(hidden)]
    pub fn storage_prefix(&self) -> String {
        let group = directory(&self.group);
        [storage::ROOT, group, "/", &self.plural, "/"].concat()
    }

    /// The store's key of an object.
    #[must_use]
    #[doc(hidden)]
    pub fn storage_key(&self, key: &ObjectKey) -> String {
        let group = directory(&self.group);
        let namespace = key.namespace.as_deref().filter(|_| self.namespaced);
        let (namespace, slash) = namespace.map_or(("", ""), |namespace| (namespace, "/"));
        [storage::ROOT, group, "/", &self.plural, "/", namespace, slash, &key.name].concat()
    }
}

/// The name of a group in the store's keys.
fn directory(group: &str) -> &str {
    if group.is_empty() { "core" } else { group }
}

/// Checks an object against its type, and rejects unknown fields.
///
/// # Errors
/// The path of the first field that is unknown or has the wrong type.
pub fn check<K: Kind>(object: &Object) -> Result<(), FieldError> {
    list_items::check(object)?;
    decode::check::<K>(object)
}

/// [`crate::check`] for a type of `k8s-openapi`.
#[doc(hidden)]
pub fn check_built_in<K: Kind>(object: &Object) -> Result<(), FieldError> {
    list_items::check(object)?;
    let is_own =
        object.kind == K::KIND && split_api_version(&object.api_version) == (K::GROUP, K::VERSION);
    if is_own && canonical::conforms(object) { Ok(()) } else { decode::check::<K>(object) }
}

/// The kinds of one control plane. Cloning is cheap.
#[derive(Clone, Debug, Default)]
pub struct Registry {
    kinds: RedBlackTreeMapSync<GroupKind, Arc<KindInfo>>,
    /// By the [`directory`] of their group, and their plural.
    plurals: RedBlackTreeMapSync<String, RedBlackTreeMapSync<String, Arc<KindInfo>>>,
}

impl Registry {
    /// A registry without kinds.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a kind.
    ///
    /// # Errors
    /// [`Error::KindExists`] if another kind has the same group and name, or the same group and plural.
    pub fn register(&mut self, info: KindInfo) -> Result<(), Error> {
        self.insert(Arc::new(info))
    }

    pub(crate) fn insert(&mut self, info: Arc<KindInfo>) -> Result<(), Error> {
        let kind = info.group_kind();
        if self.kinds.contains_key(&kind) {
            return Err(Error::KindExists { kind, reason: "same group and kind".to_owned() });
        }
        let group = directory(&info.group);
        let mut plurals = self.plurals.get(group).cloned().unwrap_or_default();
        if let Some(other) = plurals.get(&info.plural) {
            let reason = format!("same plural as {}", other.group_kind());
            return Err(Error::KindExists { kind, reason });
        }
        plurals.insert_mut(info.plural.clone(), Arc::clone(&info));
        self.plurals.insert_mut(group.to_owned(), plurals);
        self.kinds.insert_mut(kind, info);
        Ok(())
    }

    pub(crate) fn remove(&mut self, kind: &GroupKind) {
        let group = directory(&kind.group);
        let Some((info, plurals)) = self.kinds.get(kind).zip(self.plurals.get(group)) else {
            return;
        };
        let plurals = plurals.remove(&info.plural);
        if plurals.is_empty() {
            self.plurals.remove_mut(group);
        } else {
            self.plurals.insert_mut(group.to_owned(), plurals);
        }
        self.kinds.remove_mut(kind);
    }

    /// The kind with this group and name, if it is registered.
    #[must_use]
    pub fn kind(&self, kind: &GroupKind) -> Option<&KindInfo> {
        self.kinds.get(kind).map(|info| &**info)
    }

    /// The kind with this group and name.
    ///
    /// # Errors
    /// [`Error::UnknownKind`].
    pub fn require(&self, kind: &GroupKind) -> Result<&KindInfo, Error> {
        self.kind(kind).ok_or_else(|| self.unknown(&kind.group, &kind.kind))
    }

    /// Like [`Registry::require`], for callers that keep the kind.
    ///
    /// # Errors
    /// [`Error::UnknownKind`].
    pub fn shared(&self, kind: &GroupKind) -> Result<Arc<KindInfo>, Error> {
        self.kinds.get(kind).cloned().ok_or_else(|| self.unknown(&kind.group, &kind.kind))
    }

    /// All kinds, sorted by group and name.
    pub fn kinds(&self) -> impl Iterator<Item = &KindInfo> {
        self.kinds.values().map(|info| &**info)
    }

    /// The kind of an object, by its `apiVersion` and `kind`.
    ///
    /// # Errors
    /// [`Error::UnknownKind`], with a suggestion if there is a similar kind.
    pub fn resolve(&self, api_version: &str, kind: &str) -> Result<&KindInfo, Error> {
        let (group, version) = split_api_version(api_version);
        self.kind(&GroupKind::new(group, kind))
            .filter(|info| info.version == version)
            .ok_or_else(|| self.unknown(api_version, kind))
    }

    /// Like [`Registry::resolve`], also for the versions that are converted without a webhook.
    pub(crate) fn resolve_converted(&self, object: &Object) -> Result<&KindInfo, Error> {
        let version = split_api_version(&object.api_version).1;
        match self.kind(&object.group_kind()) {
            Some(info) if info.is_served_in(version) && !info.has_webhook() => {
                Ok(info.in_version(version))
            }
            _ => self.resolve(&object.api_version, &object.kind),
        }
    }

    /// Finds a kind by plural, short name, singular or kind, in upper or lower case: `deploy`, `Deployment`.
    #[must_use]
    pub fn by_name(&self, plural_or_short_or_kind: &str) -> Option<&KindInfo> {
        let name = plural_or_short_or_kind.to_lowercase();
        self.kinds().find(|info| {
            info.plural == name
                || info.kind.to_lowercase() == name
                || info.short_names.contains(&name)
                || format!("{}.{}", info.plural, info.group) == name
        })
    }

    /// The kind with this group, version and plural name.
    #[must_use]
    pub fn by_plural(&self, group: &str, version: &str, plural: &str) -> Option<&KindInfo> {
        self.by_resource(group, plural).filter(|info| info.version == version)
    }

    /// The kind with this group and plural name.
    #[doc(hidden)]
    #[must_use]
    pub fn by_resource(&self, group: &str, plural: &str) -> Option<&KindInfo> {
        let found = self.plurals.get(directory(group))?.get(plural);
        found.map(Arc::as_ref).filter(|info| info.group == group)
    }

    /// The kind, namespace and name in a key of the store.
    #[must_use]
    pub fn parse_storage_key(&self, key: &[u8]) -> Option<(GroupKind, ObjectKey)> {
        let key = std::str::from_utf8(key).ok()?;
        let (group, rest) = key.strip_prefix(storage::ROOT)?.split_once('/')?;
        let (plural, rest) = rest.split_once('/')?;
        let info = self.plurals.get(group)?.get(plural)?;
        let object = match (info.namespaced, rest.split_once('/')) {
            (true, Some((namespace, name))) => ObjectKey::namespaced(namespace, name),
            (false, None) => ObjectKey::cluster(rest),
            _ => return None,
        };
        (!object.name.is_empty()).then(|| (info.group_kind(), object))
    }

    fn unknown(&self, api_version: &str, kind: &str) -> Error {
        let advice = confusable::advice(&format!("{api_version} {kind}"));
        let hint = self
            .kinds()
            .find(|info| info.kind.eq_ignore_ascii_case(kind))
            .or_else(|| {
                let close = hint::closest(kind, self.kinds().map(|info| info.kind.as_str()))?;
                self.kinds().find(|info| info.kind == close)
            })
            .map(|info| {
                format!(", did you mean {:?} in apiVersion {:?}?", info.kind, info.api_version())
            })
            .filter(|_| advice.is_empty())
            .unwrap_or(advice);
        Error::UnknownKind { api_version: api_version.to_owned(), kind: kind.to_owned(), hint }
    }
}
