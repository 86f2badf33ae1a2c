//! One mutation of a policy: evaluates its expression, and patches an object with the result.

use super::condition::{Expression, Scope};
use super::{Change, schema_of};
use quorate_cel::Budget;
use quorate_resources::field::excerpt;
use quorate_resources::patch::json_patch;
use quorate_resources::schema::{ListType, Schema, prune};
use quorate_resources::{KindInfo, Object, ownership};
use serde_json::{Value, json};

/// The most atomic fields that a failure names.
const MAX_ATOMIC_FIELDS: usize = 100;

#[derive(Debug)]
pub(super) enum Mutation {
    ApplyConfiguration(Expression),
    JsonPatch(Expression),
}

/// Why a mutation has no result.
pub(super) enum Fault {
    /// The `failurePolicy` decides what follows.
    Failed(String),
    /// A JSON patch has made something that is no object of the kind. As in Kubernetes, that is never ignored.
    Undecodable(String),
}

impl Mutation {
    pub(super) fn read(mutation: quorate_kinds::Mutation) -> Option<Self> {
        Some(if mutation.patch_type == "JSONPatch" {
            Self::JsonPatch(Expression::new(&mutation.json_patch?.expression?))
        } else {
            Self::ApplyConfiguration(Expression::new(&mutation.apply_configuration?.expression?))
        })
    }

    pub(super) fn expression(&self) -> &Expression {
        match self {
            Self::ApplyConfiguration(expression) | Self::JsonPatch(expression) => expression,
        }
    }

    /// The mutated object with its defaults; `None` if a `test` of a JSON patch has failed.
    pub(super) async fn apply(
        &self,
        change: &Change<'_>,
        scope: &mut Scope<'_>,
        object: &Object,
    ) -> Result<Option<Object>, Fault> {
        let mut budget = Budget::VALIDATION;
        let value = scope.evaluate(self.expression(), &mut budget).await;
        let value = value.map_err(|reason| Fault::Failed(reason.to_string()))?;
        let patch = value.to_patch().map_err(|reason| Fault::Failed(reason.to_string()))?;
        let info = change.info.in_version(&object.api_version);
        // The object of a subresource may have another kind, such as `Scale`.
        let info = (object.kind == info.kind).then_some(info);
        match self {
            Self::ApplyConfiguration(_) => {
                let failed =
                    |reason: String| Fault::Failed(format!("error applying patch: {reason}"));
                let value = merged(info, object, &patch).map_err(failed)?;
                change.completed(object, value).map(Some).map_err(|it| failed(it.to_string()))
            }
            Self::JsonPatch(_) => {
                let Some(value) = patched(info, object, &patch)? else { return Ok(None) };
                let changed = change.completed(object, value);
                changed.map(Some).map_err(|it| Fault::Undecodable(it.to_string()))
            }
        }
    }
}

/// The JSON of an object after the operations; `None` if a `test` has failed.
fn patched(
    info: Option<&KindInfo>,
    object: &Object,
    patch: &Value,
) -> Result<Option<Value>, Fault> {
    let mut value = match json_patch(&json!(object), patch) {
        Ok(value) => value,
        Err(error) if error.is_failed_test() => return Ok(None),
        Err(error) => return Err(Fault::Failed(format!("JSON Patch: {error}"))),
    };
    // The unknown fields of a custom object are only pruned.
    if let Some(schema) = info.filter(|it| it.custom.is_none()).and_then(schema_of)
        && let Some(field) = prune(schema, &mut value).first()
    {
        return Err(Fault::Undecodable(format!("strict decoding error: unknown field {field:?}")));
    }
    Ok(Some(value))
}

/// The JSON of an object with a configuration merged into it, as by a server-side apply that has no manager.
fn merged(info: Option<&KindInfo>, object: &Object, config: &Value) -> Result<Value, String> {
    let schema = info.and_then(|info| schema_of(info).or_else(|| info.merge_schema()));
    if let Some(schema) = schema {
        // The types of a built-in kind are checked when the result is decoded.
        let checks_types = info.is_some_and(|info| info.custom.is_some());
        let mut faults = ownership::check(config, schema, checks_types);
        let unknown = prune(schema, &mut config.clone());
        faults.extend(unknown.iter().map(|path| format!(".{path}: field not declared in schema")));
        if let Some(fault) = faults.first() {
            return Err(format!("failed to convert patch object to typed object: {fault}"));
        }
        let mut atomic = Vec::new();
        find_atomic(config, schema, "", &mut atomic);
        if !atomic.is_empty() {
            let paths = atomic.join(", ");
            return Err(format!(
                "invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: {paths}"
            ));
        }
    }
    Ok(ownership::merge(&json!(object), config, schema))
}

/// Collects the paths of the lists and objects that a merge would replace as a whole, losing what the configuration
/// leaves out. As in Kubernetes, the entries of maps are not searched.
fn find_atomic(value: &Value, schema: Schema<'_>, path: &str, found: &mut Vec<String>) {
    let is_atomic = match value {
        Value::Object(_) => schema.is_atomic_map(),
        Value::Array(_) => schema.item().is_some() && schema.list_type() == ListType::Atomic,
        _ => return,
    };
    if is_atomic && found.len() < MAX_ATOMIC_FIELDS {
        found.push(excerpt(path).into_owned());
    }
    for (name, inner) in value.as_object().into_iter().flatten() {
        if schema.declares(name)
            && let Some(field) = schema.field(name)
        {
            find_atomic(inner, field, &format!("{path}.{name}"), found);
        }
    }
    if let (Some(items), Some(item)) = (value.as_array(), schema.item()) {
        for (index, inner) in items.iter().enumerate() {
            find_atomic(inner, item, &format!("{path}[{index}]"), found);
        }
    }
}
