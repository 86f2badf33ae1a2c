//! CEL rules (`x-kubernetes-validations`), which concern several values of an object, or a change.
//!
//! Invariants: a rule that is stored is evaluated even if [`malformed`] would refuse it now; a rule that does not
//! compare with `oldSelf` is not applied to a value that an update leaves as it was (ratcheting).

mod definition;
mod field_path;

pub(super) use definition::malformed;

use super::CustomKind;
use super::ratchet::{self, FormerItems};
use crate::field::{Causes, excerpt, items};
use crate::{FieldError, FieldReason, Object, field};
use quorate_cel::{Activation, Budget, CompileError, Environment, Error, Program, Schema, Type};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::OnceLock;

const RULES: &str = "x-kubernetes-validations";
const OLD_SELF: &str = "oldSelf";
/// The longest result of a `messageExpression` that is shown.
const MAX_MESSAGE_BYTES: usize = 5 << 10;

/// The rules of a schema, compiled when they are first needed; `None` if there are none.
#[derive(Debug, Default)]
pub(super) struct Rules(OnceLock<Option<Node>>);

impl Rules {
    /// Adds the rules that an object violates to its differences from the schema. A rule that cannot be evaluated
    /// counts as violated. None is evaluated if the object lacks the fields, types or sizes on which rules rely.
    pub(super) fn complete(
        &self,
        mut faults: Vec<FieldError>,
        kind: &CustomKind,
        object: &Object,
        old: Option<&Object>,
    ) -> Vec<FieldError> {
        use FieldReason::{Duplicate, Forbidden, Invalid};
        let compile = || {
            // The published schema has the common one in place of the definition's own `metadata`.
            let mut schema = kind.schema.clone();
            if let Some(metadata) = schema.pointer_mut("/properties/metadata") {
                *metadata = json!({ "type": "object", "properties": kind.limits.metadata });
            }
            Node::compile(&schema, true)
        };
        let Some(root) = self.0.get_or_init(compile) else { return faults };
        if faults.iter().all(|fault| matches!(fault.reason, Invalid | Duplicate | Forbidden)) {
            let whole = |object: &Object| object.with_body(object.body.clone()).into_value();
            let schema = &kind.schema;
            let is_unchanged =
                old.is_some_and(|old| ratchet::are_unchanged(schema, &object.body, &old.body));
            let new = whole(object);
            let old = old.map(whole);
            faults.extend(
                root.faults("", Values { schema, new: &new, old: old.as_ref(), is_unchanged }),
            );
        } else {
            let message = "null: some validation rules were not checked because the object was invalid; \
                           correct the existing errors to complete validation";
            faults.push(FieldError::invalid("", message));
        }
        faults
    }
}

/// A part of a schema with rules in it or below it.
#[derive(Debug)]
struct Node {
    /// That of `self`; `None` if there are no rules here, or the schema gives no type.
    schema: Option<Schema>,
    type_name: String,
    rules: Vec<Rule>,
    properties: BTreeMap<String, Node>,
    /// For the items of a list or the values of a map.
    elements: Option<Box<Node>>,
    all_of: Vec<Node>,
}

#[derive(Debug)]
struct Rule {
    program: Result<Program, CompileError>,
    is_transition: bool,
    has_optional_old: bool,
    message: Option<String>,
    message_program: Option<Program>,
    reason: FieldReason,
    /// What `fieldPath` adds to the path of a violation.
    field_path: String,
}

impl Node {
    fn compile(schema: &Value, is_root: bool) -> Option<Self> {
        let inner = |schema: &Value| schema.is_object().then(|| Self::compile(schema, false))?;
        let declared = items(&schema[RULES]);
        let own = declared.first().and_then(|_| Schema::from_openapi(schema, is_root));
        let ty = own.as_ref().map_or(Type::DYN, Schema::cel_type);
        let properties = schema["properties"].as_object().into_iter().flatten();
        let node = Self {
            schema: own,
            type_name: text(schema, "type").unwrap_or_default().to_owned(),
            rules: declared.iter().map(|rule| Rule::compile(rule, schema, &ty)).collect(),
            properties: properties
                .filter_map(|(name, it)| Some((name.clone(), inner(it)?)))
                .collect(),
            elements: inner(&schema["items"])
                .or_else(|| inner(&schema["additionalProperties"]))
                .map(Box::new),
            all_of: items(&schema["allOf"]).iter().filter_map(inner).collect(),
        };
        let is_empty =
            node.rules.is_empty() && node.properties.is_empty() && node.all_of.is_empty();
        (!is_empty || node.elements.is_some()).then_some(node)
    }

    fn faults(&self, path: &str, values: Values<'_>) -> Vec<FieldError> {
        let mut run = Run { budget: Budget::VALIDATION, faults: Causes::default() };
        let fatal = run.visit(self, path, values).err();
        run.faults.extend(fatal);
        run.faults.into()
    }

    fn value(&self, json: &Value) -> quorate_cel::Value {
        self.schema
            .as_ref()
            .map_or_else(|| quorate_cel::Value::from_json(json), |it| it.value(json))
    }
}

impl Rule {
    fn compile(rule: &Value, schema: &Value, ty: &Type) -> Self {
        let environment = environment(rule, ty);
        let compile =
            |source: &str| environment.compile(source).or_else(|_| Program::parse(source));
        let program = compile(text(rule, "rule").unwrap_or("true"));
        Self {
            is_transition: program.as_ref().is_ok_and(|program| program.mentions(OLD_SELF)),
            program,
            has_optional_old: rule["optionalOldSelf"] == true,
            message: text(rule, "message").map(str::to_owned),
            message_program: text(rule, "messageExpression")
                .and_then(|source| compile(source).ok()),
            reason: match rule["reason"].as_str() {
                Some("FieldValueForbidden") => FieldReason::Forbidden,
                Some("FieldValueRequired") => FieldReason::Required,
                Some("FieldValueDuplicate") => FieldReason::Duplicate,
                _ => FieldReason::Invalid,
            },
            field_path: text(rule, "fieldPath")
                .and_then(|it| field_path::resolve(it, schema))
                .unwrap_or_default(),
        }
    }
}

/// A value with its schema, and the value that it replaces.
#[derive(Clone, Copy)]
struct Values<'v> {
    schema: &'v Value,
    new: &'v Value,
    old: Option<&'v Value>,
    /// Whether the update leaves it as it was, or a value that contains it.
    is_unchanged: bool,
}

impl<'v> Values<'v> {
    fn child(self, schema: &'v Value, new: &'v Value, old: Option<&'v Value>) -> Self {
        let is_unchanged = self.is_unchanged || ratchet::is_unchanged(schema, new, old);
        Self { schema, new, old: old.filter(|old| !old.is_null()), is_unchanged }
    }
}

/// The validation of one object. Its functions fail with the fault after which no further rule is evaluated.
struct Run {
    budget: Budget,
    faults: Causes,
}

impl Run {
    fn visit(&mut self, node: &Node, path: &str, values: Values<'_>) -> Result<(), FieldError> {
        let Values { schema, new, old, .. } = values;
        if new.is_null() {
            return Ok(());
        }
        self.apply(node, path, values)?;
        for inner in &node.all_of {
            self.visit(inner, path, values)?;
        }
        for (name, value) in new.as_object().into_iter().flatten() {
            let (inner, path) = match (node.properties.get(name), &node.elements) {
                (Some(inner), _) => (inner, join(path, name)),
                (None, Some(inner)) => (&**inner, format!("{path}[{}]", excerpt(name))),
                (None, None) => continue,
            };
            let old = old.and_then(|old| old.get(name));
            self.visit(
                inner,
                &path,
                values.child(ratchet::field_schema(schema, name), value, old),
            )?;
        }
        let Some(inner) = &node.elements else { return Ok(()) };
        let mut former = FormerItems::new(schema, old);
        for (index, item) in items(new).iter().enumerate() {
            let item = values.child(&schema["items"], item, former.take(item));
            self.visit(inner, &field::item(path, index), item)?;
        }
        Ok(())
    }

    /// Evaluates the rules of a node itself.
    fn apply(&mut self, node: &Node, path: &str, values: Values<'_>) -> Result<(), FieldError> {
        let Values { new, old, is_unchanged, .. } = values;
        let applies = |rule: &&Rule| match rule.is_transition {
            true => old.is_some() || rule.has_optional_old,
            false => !is_unchanged,
        };
        let mut values = None;
        for rule in node.rules.iter().filter(applies) {
            let (new, old) =
                values.get_or_insert_with(|| (node.value(new), old.map(|old| node.value(old))));
            let mut activation = Activation::new();
            activation.bind("self", new.clone());
            match (rule.has_optional_old, old.clone()) {
                (true, old) => activation.bind(OLD_SELF, quorate_cel::Value::optional(old)),
                (false, Some(old)) => activation.bind(OLD_SELF, old),
                (false, None) => {}
            }
            let fault =
                self.fault(rule, path, &activation).map_err(|it| with_type(it, &node.type_name))?;
            self.faults.extend(fault.map(|it| with_type(it, &node.type_name)));
        }
        Ok(())
    }

    fn fault(
        &mut self,
        rule: &Rule,
        path: &str,
        activation: &Activation,
    ) -> Result<Option<FieldError>, FieldError> {
        let invalid = |message: String| FieldError::invalid(path, message);
        let program = match &rule.program {
            Ok(program) => program,
            Err(error) => return Ok(Some(invalid(format!("rule compile error: {error}")))),
        };
        let name = || rule.message.clone().unwrap_or_else(|| program.to_string());
        match program.evaluate(activation, &mut self.budget) {
            Ok(value) if value.as_bool() == Some(true) => return Ok(None),
            Ok(_) => {}
            Err(error @ Error::OutOfBudget) => return Err(invalid(error.to_string())),
            Err(error @ Error::CostLimit) => {
                return Err(invalid(format!(
                    "'{error}': no further validation rules will be run due to call cost exceeds limit for rule: {}",
                    name()
                )));
            }
            Err(Error::Failed(text)) if text.starts_with("no such overload") => {
                return Ok(Some(invalid(format!(
                    "'{text}': call arguments did not match a supported operator, function or macro signature for rule: {}",
                    name()
                ))));
            }
            Err(error) => return Ok(Some(invalid(format!("{error} evaluating rule: {}", name())))),
        }
        let composed = rule
            .message_program
            .as_ref()
            .and_then(|it| it.evaluate(activation, &mut self.budget).ok());
        let composed = composed.as_ref().and_then(quorate_cel::Value::as_str).map(str::trim);
        let composed =
            composed.filter(|it| (1..=MAX_MESSAGE_BYTES).contains(&it.len()) && !it.contains('\n'));
        let message = composed.or(rule.message.as_deref());
        let message = message.map_or_else(|| format!("failed rule: {program}"), str::to_owned);
        Ok(Some(FieldError::new(join(path, &rule.field_path), rule.reason, message)))
    }
}

/// Kubernetes names the type of a value that violates a rule, where its other errors quote the value.
fn with_type(fault: FieldError, name: &str) -> FieldError {
    let message = match fault.reason {
        FieldReason::Invalid => format!("{name:?}: {}", fault.message),
        FieldReason::Duplicate => format!("{name:?}"),
        _ => fault.message,
    };
    FieldError { message, ..fault }
}

/// The variables of a rule for values of a type.
fn environment(rule: &Value, ty: &Type) -> Environment {
    let mut environment = Environment::new();
    environment.declare("self", ty.clone());
    environment.declare(
        OLD_SELF,
        if rule["optionalOldSelf"] == true { ty.clone().optional() } else { ty.clone() },
    );
    environment
}

/// Appends steps such as `a[b]` to a path.
fn join(path: &str, steps: &str) -> String {
    let dot = if path.is_empty() || steps.is_empty() { "" } else { "." };
    [path, dot, steps].concat()
}

/// A field of a rule, unless it is blank.
fn text<'r>(rule: &'r Value, name: &str) -> Option<&'r str> {
    rule[name].as_str().map(str::trim).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests;
