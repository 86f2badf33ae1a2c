//! Finds mistakes in the literals of a checked expression: mixed lists and maps, and regular expressions, conversions
//! and format strings that can only fail.

use crate::ast::{Call, Expr, Kind};
use crate::error::Issue;
use crate::library::{printf, regex};
use crate::types::DENOTED;
use std::slice::from_ref;

const CONVERSIONS: &[&str] = &["bool", "double", "duration", "int", "string", "timestamp", "uint"];

pub(crate) fn check(tree: &Expr) -> Vec<Issue> {
    let mut issues = Vec::new();
    visit(tree, false, &mut issues);
    issues
}

fn visit(expr: &Expr, mut allows_mixed: bool, issues: &mut Vec<Issue>) {
    let operands = expr.operands.as_slice();
    match &expr.kind {
        Kind::List if !allows_mixed => issues.extend(mixed(operands, 0, 1)),
        Kind::Map if !allows_mixed => {
            issues.extend(mixed(operands, 0, 2).or(mixed(operands, 1, 2)));
        }
        Kind::Call(call) => {
            allows_mixed |= call.name == "format";
            issues.extend(arguments(call, operands));
        }
        _ => {}
    }
    for operand in operands {
        visit(operand, allows_mixed, issues);
    }
}

fn mixed(operands: &[Expr], first: usize, step: usize) -> Option<Issue> {
    let mut items = operands.iter().skip(first).step_by(step);
    let first = items.next()?;
    let other = items.find(|item| item.ty != first.ty || are_other_types(first, item))?;
    let name =
        |item: &Expr| denoted(item).map_or_else(|| item.ty.to_string(), |it| format!("type({it})"));
    Some(Issue::new(
        other.at,
        format!("expected type '{}' but found '{}'", name(first), name(other)),
    ))
}

/// The type that an expression names.
fn denoted(expr: &Expr) -> Option<&str> {
    match &expr.kind {
        Kind::Ident(name) if expr.ty.name() == "type" && DENOTED.contains(&name.as_str()) => {
            Some(name)
        }
        _ => None,
    }
}

/// To Kubernetes, `[int, string]` is mixed too.
fn are_other_types(first: &Expr, second: &Expr) -> bool {
    denoted(first).zip(denoted(second)).is_some_and(|(first, second)| first != second)
}

fn arguments(call: &Call, operands: &[Expr]) -> Option<Issue> {
    let (name, overload) = (call.name.as_str(), call.overloads.first()?);
    let (at, error) = match operands {
        [only] if CONVERSIONS.contains(&name) => {
            (only.at, (overload.run)(from_ref(only.literal()?)).err()?)
        }
        [_, pattern, ..] if overload.cost.takes_pattern() => {
            (pattern.at, regex::check(pattern.literal()?.as_str()?).err()?)
        }
        [text, list] if name == "format" && matches!(list.kind, Kind::List) => {
            let types = list.operands.iter().map(|item| item.ty.name());
            (list.at, printf::check(text.literal()?.as_str()?, types).err()?)
        }
        _ => return None,
    };
    Some(Issue::new(at, format!("invalid {name} argument: {error}")))
}
