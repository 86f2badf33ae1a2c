//! CEL rules (`x-kubernetes-validations`), which concern several values of an object, or a change.

mod names;

use crate::expression_limits::{self, Depth};
use crate::schema::drop_nulls;
use crate::{FieldError, FieldReason, Object, field, steps};
use kube_cel::{
    CompilationError, CompilationResult, CompiledSchema, ValidationError, Validator, compile_schema,
};
use serde_json::Value;
use std::fmt;
use std::sync::{LazyLock, OnceLock};

const RULES: &str = "x-kubernetes-validations";

/// The functions that rules can call.
static VALIDATOR: LazyLock<Validator> = LazyLock::new(Validator::new);

/// The rules of a schema, compiled when they are first needed; `None` if there are none.
#[derive(Default)]
pub(super) struct Rules(OnceLock<Option<Result<Compiled, String>>>);

struct Compiled {
    schema: CompiledSchema,
    /// That of its deepest expression.
    depth: Depth,
}

impl Rules {
    /// Every rule that an object violates. A rule that cannot be evaluated counts as violated.
    pub(super) fn faults(
        &self,
        schema: &Value,
        object: &Object,
        old: Option<&Object>,
    ) -> Vec<FieldError> {
        let escaped = || {
            let mut compiled = compile(schema)?;
            names::escape_schema(&mut compiled.schema);
            Ok(compiled)
        };
        let (compiled, depth) = match self.0.get_or_init(|| has_rules(schema).then(escaped)) {
            Some(Ok(Compiled { schema, depth })) => (schema, depth),
            Some(Err(reason)) => return vec![FieldError::invalid("", reason)],
            None => return Vec::new(),
        };
        // Rules see fields that are null as missing ones.
        let value = |object: &Object| {
            let mut value = serde_json::to_value(object).unwrap_or_default();
            drop_nulls(&mut value);
            names::escape_value(compiled, &mut value);
            value
        };
        let new = value(object);
        if cost(compiled, &new) > steps::MAX_STEPS {
            return vec![FieldError::invalid("", steps::TOO_MANY)];
        }
        let old = old.map(value);
        match depth.evaluate(|| VALIDATOR.validate_compiled(compiled, &new, old.as_ref())) {
            Ok(judged) => judged.err().into_iter().flatten().map(fault).collect(),
            Err(reason) => vec![FieldError::invalid("", reason)],
        }
    }
}

/// Compiles all rules of a schema. One that cannot be evaluated safely becomes an error in its place.
fn compile(schema: &Value) -> Result<Compiled, String> {
    expression_limits::compile(longest_expression(schema), || {
        let mut schema = compile_schema(schema);
        let depth = limit(&mut schema);
        Compiled { schema, depth }
    })
}

/// The length in bytes of the longest expression in a schema.
fn longest_expression(schema: &Value) -> usize {
    let longest = match schema {
        Value::Object(fields) => {
            let rules = schema[RULES].as_array().into_iter().flatten();
            let texts = rules.flat_map(|rule| [&rule["rule"], &rule["messageExpression"]]);
            let own = texts.filter_map(Value::as_str).map(str::len);
            own.chain(fields.values().map(longest_expression)).max()
        }
        Value::Array(items) => items.iter().map(longest_expression).max(),
        _ => None,
    };
    longest.unwrap_or(0)
}

/// Replaces rules that are beyond the limits by errors, and returns the depth of the deepest other one.
fn limit(schema: &mut CompiledSchema) -> Depth {
    let mut deepest = Depth::default();
    for rule in &mut schema.validations {
        let Ok(compiled) = rule else { continue };
        match depth_of(compiled) {
            Ok(depth) => deepest = deepest.max(depth),
            Err(reason) => {
                let text = compiled.rule.rule.clone();
                *rule = Err(CompilationError::Parse { rule: text, source: reason.into() });
            }
        }
    }
    names::inner(schema).map(limit).fold(deepest, Depth::max)
}

fn depth_of(rule: &CompilationResult) -> Result<Depth, String> {
    let message = rule.message_program.as_ref().map(Depth::of).transpose()?;
    Ok(Depth::of(&rule.program)?.max(message.unwrap_or_default()))
}

/// The most evaluation steps that the rules of a schema may take with a value.
fn cost(schema: &CompiledSchema, value: &Value) -> u64 {
    let rules = schema.validations.iter().flatten();
    let own = rules.map(|rule| match steps::loops(&rule.program.expression().expr) {
        0 => 1,
        loops => steps::most(steps::longest(value), loops),
    });
    let inner: Vec<(&CompiledSchema, &Value)> = match value {
        Value::Object(fields) => {
            let any = schema.additional_properties.as_deref();
            let of = |name: &String| schema.properties.get(name).or(any);
            fields.iter().filter_map(|(name, value)| Some((of(name)?, value))).collect()
        }
        Value::Array(items) => {
            let schema = schema.items.as_deref();
            schema.into_iter().flat_map(|schema| items.iter().map(move |it| (schema, it))).collect()
        }
        _ => Vec::new(),
    };
    let inner = inner.into_iter().map(|(schema, value)| cost(schema, value));
    own.chain(inner).fold(0, u64::saturating_add)
}

fn has_rules(schema: &Value) -> bool {
    match schema {
        Value::Object(fields) => fields.contains_key(RULES) || fields.values().any(has_rules),
        Value::Array(items) => items.iter().any(has_rules),
        _ => false,
    }
}

fn fault(error: ValidationError) -> FieldError {
    let reason = match error.reason.as_deref() {
        Some("FieldValueForbidden") => FieldReason::Forbidden,
        Some("FieldValueRequired") => FieldReason::Required,
        Some("FieldValueDuplicate") => FieldReason::Duplicate,
        _ => FieldReason::Invalid,
    };
    FieldError::new(names::unescape(&error.field_path), reason, error.message)
}

/// The invalid rules of a schema, with their paths.
pub(super) fn malformed(schema: &Value, path: &str) -> Vec<FieldError> {
    let mut faults = Vec::new();
    match has_rules(schema).then(|| compile(schema)) {
        Some(Ok(compiled)) => collect(&compiled.schema, path, &mut faults),
        Some(Err(reason)) => faults.push(FieldError::invalid(path, reason)),
        None => {}
    }
    faults
}

fn collect(schema: &CompiledSchema, path: &str, faults: &mut Vec<FieldError>) {
    for (index, rule) in schema.validations.iter().enumerate() {
        let Err(error) = rule else { continue };
        let message = match error {
            CompilationError::Parse { rule, source } => format!("{rule:?}: {source}"),
            other => other.to_string(),
        };
        faults.push(FieldError::invalid(format!("{path}.{RULES}[{index}].rule"), message));
    }
    for (name, schema) in &schema.properties {
        collect(schema, &field::child(&format!("{path}.properties"), name), faults);
    }
    if let Some(items) = &schema.items {
        collect(items, &format!("{path}.items"), faults);
    }
    if let Some(entry) = &schema.additional_properties {
        collect(entry, &format!("{path}.additionalProperties"), faults);
    }
}

/// What is wrong with an expression.
pub(super) fn fault_in(expression: &str) -> Option<String> {
    crate::expression::Expression::compile(expression).err()
}

impl fmt::Debug for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rules").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn deep_rules_are_evaluated_or_refused() {
        let object = json!({ "apiVersion": "example.com/v1", "kind": "Tool", "spec": {} });
        let object = Object::from_value(object).unwrap();
        for (text, refusal) in expression_limits::tests::deep_expressions() {
            let rules = json!([{ "rule": text }]);
            let schema = json!({ "properties": { "spec": { "type": "object", RULES: rules } } });
            // Definitions that were stored earlier have not been checked.
            let stored = Rules::default().faults(&schema, &object, None);
            for faults in [malformed(&schema, "schema"), stored] {
                let faults = format!("{faults:?}");
                assert!(faults.contains(refusal.unwrap_or("[]")), "{refusal:?}: {faults:.300}");
            }
        }
        let rules = json!([{ "rule": "false", "messageExpression": "Text{}" }]);
        assert_eq!(malformed(&json!({ RULES: rules }), "schema").len(), 1);
    }
}
