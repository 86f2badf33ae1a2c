//! Checks the rules of a definition when it is stored: their fields, their types and their estimated cost.

use super::{Node, OLD_SELF, RULES, Values, environment, field_path, items, text};
use crate::FieldError;
use crate::FieldReason::{Forbidden, Invalid, NotSupported, Required};
use quorate_cel::{Program, Schema, Type};
use serde_json::Value;
use std::cmp::Reverse;

/// The highest estimated cost of one expression for a whole object, and of all expressions of a schema.
const EXPRESSION_COST_LIMIT: u64 = 10_000_000;
const TOTAL_COST_LIMIT: u64 = 100_000_000;
/// How many expressions are named when the total is too high.
const NAMED_CONTRIBUTORS: usize = 4;
const REASONS: [&str; 4] =
    ["FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"];

/// What is wrong with the rules of a schema, whose root has this path.
pub(in crate::kind::custom) fn malformed(schema: &Value, path: &str) -> Vec<FieldError> {
    let mut check = Check::default();
    check.visit(&Place {
        schema,
        path: path.to_owned(),
        is_root: true,
        occurrences: Some(1),
        uncorrelatable: None,
        is_within_untyped: false,
    });
    check.total(path);
    if check.faults.is_empty() { check.violated_defaults } else { check.faults }
}

/// A part of the schema.
struct Place<'s> {
    schema: &'s Value,
    path: String,
    is_root: bool,
    /// How many of its values an object can have; `None` if the schema does not limit that.
    occurrences: Option<u64>,
    /// The outermost list above it whose items have no former value.
    uncorrelatable: Option<String>,
    /// Whether a part above it has rules, but an unknown `type`.
    is_within_untyped: bool,
}

impl<'s> Place<'s> {
    fn has_unknown_type(&self) -> bool {
        let known = ["", "array", "boolean", "integer", "number", "object", "string"];
        self.schema["type"].as_str().is_some_and(|name| !known.contains(&name))
    }

    /// Whether it or a part below it has an unknown `type`. That is reported with the schema.
    fn contains_unknown_type(&self) -> bool {
        self.has_unknown_type() || self.children().iter().any(Self::contains_unknown_type)
    }

    fn children(&self) -> Vec<Self> {
        let schema = self.schema;
        let child = |schema: &'s Value, step: &str, limit: Option<u64>| Self {
            schema,
            path: format!("{}.{step}", self.path),
            is_root: false,
            occurrences: self.occurrences.zip(limit).map(|(outer, own)| outer.saturating_mul(own)),
            uncorrelatable: self.uncorrelatable.clone(),
            is_within_untyped: self.is_within_untyped
                || (self.has_unknown_type() && !items(&self.schema[RULES]).is_empty()),
        };
        let properties = schema["properties"].as_object().into_iter().flatten();
        let mut all: Vec<Self> = properties
            .map(|(name, it)| child(it, &format!("properties[{name}]"), Some(1)))
            .collect();
        if let Some(values) = schema.get("additionalProperties") {
            all.push(child(values, "additionalProperties", schema["maxProperties"].as_u64()));
        }
        if let Some(item) = schema.get("items") {
            let mut item = child(item, "items", schema["maxItems"].as_u64());
            if schema["x-kubernetes-list-type"] != "map" {
                item.uncorrelatable.get_or_insert_with(|| self.path.clone());
            }
            all.push(item);
        }
        all
    }
}

#[derive(Default)]
struct Check {
    faults: Vec<FieldError>,
    violated_defaults: Vec<FieldError>,
    /// The cost of each expression, with its path.
    costs: Vec<(u64, String)>,
}

impl Check {
    fn visit(&mut self, place: &Place<'_>) {
        self.rules(place);
        for child in place.children() {
            self.visit(&child);
        }
        if let Some(default) = place.schema.get("default").filter(|_| self.faults.is_empty())
            && let Some(node) = Node::compile(place.schema, place.is_root)
        {
            let values =
                Values { schema: place.schema, new: default, old: None, is_unchanged: false };
            self.violated_defaults.extend(node.faults(&format!("{}.default", place.path), values));
        }
    }

    fn rules(&mut self, place: &Place<'_>) {
        let (rules, before) = (items(&place.schema[RULES]), self.faults.len());
        let path = |index: usize| format!("{}.{RULES}[{index}]", place.path);
        for (index, rule) in rules.iter().enumerate() {
            let faults = field_faults(rule, place.schema).into_iter();
            self.faults.extend(
                faults.map(|it| FieldError { path: format!("{}.{}", path(index), it.path), ..it }),
            );
        }
        if rules.is_empty() || self.faults.len() > before || place.contains_unknown_type() {
            return;
        }
        let schema = Schema::from_openapi(place.schema, place.is_root);
        let Some(schema) = schema.filter(|_| !place.is_within_untyped) else {
            let message = "rules need a schema that gives the value, and its items, a type";
            return self
                .faults
                .push(FieldError::invalid(format!("{}.{RULES}", place.path), message));
        };
        for (index, rule) in rules.iter().enumerate() {
            self.rule(rule, &path(index), place, &schema);
        }
    }

    fn rule(&mut self, rule: &Value, path: &str, place: &Place<'_>, schema: &Schema) {
        let program = self.compile(rule, path, "rule", &Type::BOOL, schema);
        if let Some(program) = &program {
            let occurrences = place.occurrences.unwrap_or(schema.max_occurrences());
            self.cost(path, "rule", program.estimated_cost(schema).saturating_mul(occurrences));
            if let Some(message) =
                self.compile(rule, path, "messageExpression", &Type::STRING, schema)
            {
                self.cost(path, "messageExpression", message.estimated_cost(schema));
            }
        }
        match (program.is_some_and(|program| program.mentions(OLD_SELF)), &place.uncorrelatable) {
            (true, Some(list)) => self.faults.push(FieldError::invalid(
                format!("{path}.rule"),
                format!("oldSelf cannot be used on the uncorrelatable portion of the schema within {list}"),
            )),
            (false, _) if rule["optionalOldSelf"].is_boolean() => self.faults.push(FieldError::invalid(
                format!("{path}.optionalOldSelf"),
                "may not be set if oldSelf is not used in rule",
            )),
            _ => {}
        }
    }

    /// The expression in a field of a rule, if there is one and it has this type.
    fn compile(
        &mut self,
        rule: &Value,
        path: &str,
        field: &str,
        wanted: &Type,
        schema: &Schema,
    ) -> Option<Program> {
        let message = match environment(rule, &schema.cel_type()).compile(text(rule, field)?) {
            Ok(program) if program.result_type() == wanted => return Some(program),
            Ok(program) => {
                format!("must evaluate to a {wanted}, but has the type {}", program.result_type())
            }
            Err(error) => format!("compilation failed: {error}"),
        };
        self.faults.push(FieldError::invalid(format!("{path}.{field}"), message));
        None
    }

    fn cost(&mut self, path: &str, field: &str, cost: u64) {
        let path = format!("{path}.{field}");
        self.faults.extend(too_expensive(
            &path,
            &format!("estimated {field} cost"),
            cost,
            EXPRESSION_COST_LIMIT,
        ));
        self.costs.push((cost, path));
    }

    fn total(&mut self, path: &str) {
        let total = self.costs.iter().map(|(cost, _)| *cost).fold(0, u64::saturating_add);
        let name = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema";
        let Some(fault) = too_expensive(path, name, total, TOTAL_COST_LIMIT) else { return };
        self.costs.retain(|(cost, _)| *cost >= TOTAL_COST_LIMIT / 100);
        self.costs.sort_by_key(|(cost, _)| Reverse(*cost));
        let message = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema";
        let named = self.costs.iter().take(NAMED_CONTRIBUTORS);
        self.faults.extend(named.map(|(_, path)| FieldError::new(path, Forbidden, message)));
        self.faults.push(fault);
    }
}

fn too_expensive(path: &str, name: &str, cost: u64, limit: u64) -> Option<FieldError> {
    let factor = match cost as f64 / limit as f64 {
        _ if cost <= limit => return None,
        factor if factor > 100.0 => "more than 100".to_owned(),
        factor if factor < 1.5 => format!("{factor:.6}"),
        factor => format!("{factor:.1}"),
    };
    let message = format!(
        "{name} exceeds budget by factor of {factor}x (try simplifying the rule, or adding maxItems, \
         maxProperties, and maxLength where arrays, maps, and strings are declared)"
    );
    Some(FieldError::new(path, Forbidden, message))
}

/// What is wrong with a rule besides its expressions, with paths within the rule.
fn field_faults(rule: &Value, schema: &Value) -> Vec<FieldError> {
    let written = |name: &str| rule[name].as_str().filter(|text| !text.is_empty());
    let is_blank = |name: &str| written(name).is_some() && text(rule, name).is_none();
    let has_lines = |name: &str| text(rule, name).is_some_and(|text| text.contains(['\n', '\r']));
    let mut faults = Vec::new();
    let mut report =
        |field: &str, reason, message: &str| faults.push(FieldError::new(field, reason, message));
    if text(rule, "rule").is_none() {
        report("rule", Required, "rule is not specified");
    } else if is_blank("message") {
        report("message", Invalid, "must be non-empty if specified");
    } else if has_lines("message") {
        report("message", Invalid, "must not contain line breaks");
    } else if has_lines("rule") && written("message").is_none() {
        report("message", Required, "message must be specified if rule contains line breaks");
    }
    if is_blank("messageExpression") {
        report("messageExpression", Required, "messageExpression must be non-empty if specified");
    }
    if rule["reason"].as_str().is_some_and(|reason| !REASONS.contains(&reason)) {
        let message = format!("supported values: {}", REASONS.join(", "));
        report("reason", NotSupported, &message);
    }
    if written("fieldPath").is_some_and(|path| field_path::resolve(path, schema).is_none()) {
        report("fieldPath", Invalid, "must be a valid path, such as .a.b or ['a.b'], to a field");
    }
    faults
}
