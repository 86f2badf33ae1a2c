//! Unions in an apply: a variant replaces another one instead of being merged with it.

use crate::schema::{Schema, Union};
use serde_json::{Map, Value};

/// The live value without the variants that the configuration replaces; `None` if it replaces none. Lists are passed
/// over: those of the kinds that have unions are atomic.
pub(super) fn without_replaced(live: &Value, config: &Value, schema: Schema<'_>) -> Option<Value> {
    let live = live.as_object()?;
    if let Some(union) = schema.union() {
        let is_kept = |name: &String| !replaces(union, config, live, name);
        let kept = live.iter().filter(|(name, _)| is_kept(name));
        let kept = || kept.map(|(name, value)| (name.clone(), value.clone())).collect();
        return (!live.keys().all(is_kept)).then(|| Value::Object(kept()));
    }
    let mut result = None;
    for (name, config) in config.as_object()? {
        let Some((value, schema)) = live.get(name).zip(schema.field(name)) else { continue };
        if let Some(value) = without_replaced(value, config, schema) {
            result.get_or_insert_with(|| live.clone()).insert(name.clone(), value);
        }
    }
    result.map(Value::Object)
}

/// Whether a field of the live union belongs to another variant than the configuration.
fn replaces(union: &Union, config: &Value, live: &Map<String, Value>, name: &str) -> bool {
    let Some(fields) = config.as_object() else { return !config.is_null() };
    match union {
        Union::Discriminated(tag) => {
            name != tag && fields.get(tag).is_some_and(|wanted| live.get(tag) != Some(wanted))
        }
        Union::ByFields => !fields.is_empty() && !fields.contains_key(name),
    }
}
