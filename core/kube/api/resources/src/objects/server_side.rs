//! Server-side apply for writers in this process.

use super::{Applied, Objects, plan};
use crate::kind::codec::{self, Codec};
use crate::object::nesting;
use crate::ownership::{self, IN_PROCESS, Manager};
use crate::{ApplyConfiguration, Error, FieldError, KindInfo, Metadata, Object};
use serde_json::{Map, Value};

/// Who makes a server-side apply.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ApplyOptions {
    /// The name under which the applied fields are recorded in `metadata.managedFields`.
    pub field_manager: String,
    /// Whether fields of other managers are taken over, instead of failing with [`Error::FieldConflict`].
    pub force: bool,
}

impl ApplyOptions {
    /// An apply under this name that is not forced.
    pub fn new(field_manager: impl Into<String>) -> Self {
        Self { field_manager: field_manager.into(), force: false }
    }

    /// Takes over the fields of other managers that the apply changes.
    #[must_use]
    pub fn force(self) -> Self {
        Self { force: true, ..self }
    }
}

impl Objects {
    /// Creates the object, or sets the given fields in the existing one, as `kubectl apply --server-side` does. Fields that
    /// the same manager has applied before and now leaves out are removed, unless another has set them too. Status is
    /// ignored. If nothing differs, nothing is written. A given uid or resource version must be the current one.
    ///
    /// # Errors
    /// [`Error::FieldConflict`], or as for [`Objects::create`] and [`Objects::update`].
    pub async fn server_side_apply(
        &self,
        config: impl ApplyConfiguration,
        options: &ApplyOptions,
    ) -> Result<Applied, Error> {
        self.apply_part(config.into_object(None)?, options, "").await
    }

    /// Like [`Objects::server_side_apply`], for only the status of an existing object.
    ///
    /// # Errors
    /// As for [`Objects::server_side_apply`].
    pub async fn server_side_apply_status(
        &self,
        config: impl ApplyConfiguration,
        options: &ApplyOptions,
    ) -> Result<Applied, Error> {
        let config = config.into_object(None)?;
        let Metadata { name, namespace, uid, resource_version, .. } = config.metadata;
        let metadata = Metadata { name, namespace, uid, resource_version, ..Metadata::default() };
        self.apply_part(Object { metadata, ..config }, options, "status").await
    }

    async fn apply_part(
        &self,
        mut config: Object,
        options: &ApplyOptions,
        part: &str,
    ) -> Result<Applied, Error> {
        let mut objects = self.for_object(&config).await?.untyped();
        objects.writer.sets_managers = true;
        let info = objects.registry().resolve_converted(&config)?;
        for (path, text) in
            [("metadata.name", &config.metadata.name), ("fieldManager", &options.field_manager)]
        {
            if text.is_empty() {
                return Err(Error::invalid(
                    &config,
                    vec![FieldError::required(path, "must be set for an apply")],
                ));
            }
        }
        config.metadata.managed_fields.clear();
        nesting::check(&config)?;
        let manager = self.manager(&options.field_manager, info, part);
        let edit = |live: Option<&Object>| {
            let mut config = info.to_own_version(config.clone(), live)?;
            if let Some(live) = live {
                plan::check_api_version(info, live, None)?;
                codec::keep_numbers(info, &mut config, live);
            }
            match self.codec(info) {
                None if info.keeps_nulls() => {
                    info.custom.iter().for_each(|it| it.drop_nulls(&mut config));
                }
                codec => drop_nulls(codec, info, &mut config.body, live),
            }
            applied(info, config, live, &manager, options.force)
        };
        objects.edit(info, &config.key(), part, &edit).await
    }
}

impl KindInfo {
    /// Removes the nulls that are no values from the JSON of an applied configuration, so that they get no owner.
    #[doc(hidden)]
    pub fn drop_applied_nulls(&self, config: &mut Value, live: Option<&Object>) {
        if let Value::Object(config) = config {
            drop_nulls(Codec::registered(self), self, config, live);
        }
    }
}

/// A configuration that lacks required fields is decoded together with the live object.
fn drop_nulls(
    codec: Option<Codec>,
    info: &KindInfo,
    config: &mut Map<String, Value>,
    live: Option<&Object>,
) {
    if !codec::has_nulls(config) {
        return;
    }
    let with_values = |mut body: Map<String, Value>| {
        overlay(&mut body, config);
        body.retain(|name, _| !matches!(name.as_str(), "apiVersion" | "kind" | "metadata"));
        let mut whole = Object { body, ..info.empty_object() };
        let codec = codec.filter(|_| nesting::check(&whole).is_ok());
        codec::drop_meaningless_nulls(codec, Some(info), &mut whole);
        Some(whole.body).filter(codec::has_nulls)
    };
    // Alone first: together they may have two variants of an enum.
    let model = with_values(Map::new()).or_else(|| with_values(live?.body.clone()));
    codec::retain_nulls(config, &model.unwrap_or_default());
}

fn overlay(base: &mut Map<String, Value>, top: &Map<String, Value>) {
    for (name, top) in top {
        match (base.get_mut(name), top) {
            (Some(Value::Object(base)), Value::Object(top)) => overlay(base, top),
            _ => drop(base.insert(name.clone(), top.clone())),
        }
    }
}

/// The object after an apply, with its managed fields.
fn applied(
    info: &KindInfo,
    config: Object,
    live: Option<&Object>,
    manager: &Manager,
    force: bool,
) -> Result<Object, Error> {
    let (head, config, schema) =
        (config.with_body(Map::new()), config.into_value(), info.merge_schema());
    if let Some(duplicate) =
        schema.and_then(|schema| ownership::check(&config, schema, false).pop())
    {
        return Err(Error::invalid(&head, vec![FieldError::invalid("", duplicate)]));
    }
    let before = live.map_or(Value::Null, |live| live.with_body(live.body.clone()).into_value());
    let mut entries = live.map(|live| live.metadata.managed_fields.clone()).unwrap_or_default();
    if !ownership::is_applied(&entries, &manager.subresource) {
        ownership::adopt(
            &mut entries,
            &before,
            schema,
            &Manager { name: IN_PROCESS.to_owned(), ..manager.clone() },
        );
    }
    let (merged, entries) =
        ownership::apply_over(entries, &before, &config, schema, manager, |_| force).map_err(
            |conflicts| Error::FieldConflict {
                kind: head.group_kind(),
                key: head.key(),
                conflicts,
            },
        )?;
    let mut object =
        Object::from_value(merged).map_err(|fault| Error::invalid(&head, vec![fault]))?;
    object.metadata.managed_fields = entries;
    Ok(object)
}
