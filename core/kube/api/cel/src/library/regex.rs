//! Regular expressions, in the syntax of Go (RE2).

use super::Table;
use super::strings::limit;
use crate::Value;
use crate::cost::Cost;
use crate::error::{Error, Result};
use crate::value::Extension;
use quorate_types::re2::translate;
use regex::{Regex, RegexBuilder};

/// The most memory for a pattern that is a literal, and for one that is computed, which may come from any user.
pub(crate) const LITERAL_BYTES: usize = 16 << 20;
pub(crate) const COMPUTED_BYTES: usize = 1 << 20;
/// How many computed patterns an evaluation keeps.
pub(crate) const MAX_CACHED: usize = 64;
/// The stack for compiling. Without optimization, the 250 levels that `regex` accepts take more than 2 MiB.
const STACK_BYTES: usize = 8 << 20;

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("string.matches(string) -> bool; matches(string, string) -> bool", Cost::Match,
        |a| Ok(compiled(&a[1])?.is_match(a[0].text()?).into())),
    ("string.find(string) -> string", Cost::Find,
        |a| Ok(compiled(&a[1])?.find(a[0].text()?).map_or("", |found| found.as_str()).into())),
    ("string.findAll(string) -> list<string>; string.findAll(string, int) -> list<string>", Cost::Find, find_all),
];

fn compiled(pattern: &Value) -> Result<&Regex> {
    if let Some(Extension::Regex(regex)) = pattern.extension() {
        Ok(regex)
    } else {
        Err(Error::no_overload())
    }
}

fn find_all(operands: &[Value]) -> Result<Value> {
    let found =
        compiled(&operands[1])?.find_iter(operands[0].text()?).take(limit(operands.get(2))?);
    Ok(Value::list(found.map(|found| found.as_str().into()).collect()))
}

pub(crate) fn compile(pattern: &str, max_bytes: usize) -> Result<Value> {
    let regex = build(&translate(pattern, false).map_err(invalid)?, max_bytes)
        .map_err(|error| invalid(&error.to_string()))?;
    Ok(Extension::Regex(regex).into())
}

/// Checks the syntax without the work of compiling.
pub(crate) fn check(pattern: &str) -> Result<()> {
    match build(&translate(pattern, true).map_err(invalid)?, 0) {
        Err(regex::Error::Syntax(reason)) => Err(invalid(&reason)),
        _ => Ok(()),
    }
}

fn build(pattern: &str, max_bytes: usize) -> Result<Regex, regex::Error> {
    stacker::grow(STACK_BYTES, || {
        RegexBuilder::new(pattern).octal(true).size_limit(max_bytes).build()
    })
}

fn invalid(reason: &str) -> Error {
    // The lines before the last one show the translated pattern.
    let reason = reason.lines().last().unwrap_or_default().trim_start_matches("error: ");
    Error::failed(format!("error parsing regexp: {reason}"))
}
