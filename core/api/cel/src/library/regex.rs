//! Regular expressions, in the syntax of Go (RE2).

use super::Table;
use super::strings::limit;
use crate::Value;
use crate::cost::Cost;
use crate::error::{Error, Result};
use crate::value::Extension;
use regex::{Regex, RegexBuilder};
use std::borrow::Cow;

/// The most memory for a pattern that is a literal, and for one that is computed, which may come from any user.
pub(crate) const LITERAL_BYTES: usize = 16 << 20;
pub(crate) const COMPUTED_BYTES: usize = 1 << 20;
/// How many computed patterns an evaluation keeps.
pub(crate) const MAX_CACHED: usize = 64;
const MAX_REPETITIONS: u32 = 1000;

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
    let regex = build(&translate(pattern, false)?, max_bytes)
        .map_err(|error| invalid(&error.to_string()))?;
    Ok(Extension::Regex(regex).into())
}

/// Checks the syntax without the work of compiling.
pub(crate) fn check(pattern: &str) -> Result<()> {
    match build(&translate(pattern, true)?, 0) {
        Err(regex::Error::Syntax(reason)) => Err(invalid(&reason)),
        _ => Ok(()),
    }
}

fn build(pattern: &str, max_bytes: usize) -> Result<Regex, regex::Error> {
    RegexBuilder::new(pattern).octal(true).size_limit(max_bytes).build()
}

fn invalid(reason: &str) -> Error {
    // The lines before the last one show the translated pattern.
    let reason = reason.lines().last().unwrap_or_default().trim_start_matches("error: ");
    Error::failed(format!("error parsing regexp: {reason}"))
}

/// Rewrites what Rust's engine reads differently: Go's Perl classes are ASCII, its brackets know no set operations,
/// and a brace that begins no repetition stands for itself.
///
/// If it is strict, it refuses what only Rust's engine has; patterns that are stored already may use that.
fn translate(pattern: &str, is_strict: bool) -> Result<String> {
    let (mut result, mut rest) = (String::with_capacity(pattern.len()), pattern);
    while !rest.is_empty() {
        if let Some(reason) = foreign(rest).filter(|_| is_strict) {
            return Err(invalid(reason));
        }
        if let Some(quoted) = rest.strip_prefix(r"\Q") {
            let (text, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            result += &regex::escape(text);
            rest = after;
        } else if let Some(class) = rest.strip_prefix('[') {
            rest = bracket(class, &mut result, is_strict)?;
        } else if rest.starts_with('{') && after_repetition(rest).is_none() {
            result += r"\{";
            rest = &rest[1..];
        } else {
            let (atom, after) = atom(rest);
            result += &translate_escape(atom);
            rest = after;
        }
    }
    Ok(result)
}

/// Why Go refuses a pattern that goes on like this.
fn foreign(rest: &str) -> Option<&'static str> {
    if let Some(after) = after_repetition(rest) {
        let mut bounds = rest[..rest.len() - after.len()].split(|c: char| !c.is_ascii_digit());
        if bounds.any(|it| !it.is_empty() && !it.parse().is_ok_and(|it: u32| it <= MAX_REPETITIONS))
        {
            return Some("invalid repeat count");
        }
        return after_repetition(after).map(|_| "invalid nested repetition operator");
    }
    let flags = rest.strip_prefix("(?").map(|it| it.trim_start_matches(['i', 'm', 's', 'U', '-']));
    match rest.as_bytes() {
        [b'\\', b'1'..=b'7', b'0'..=b'7', ..] => None,
        [b'\\', b'1'..=b'9' | b'u' | b'U', ..] => Some("invalid escape sequence"),
        _ => flags
            .filter(|it| it.starts_with(['x', 'u', 'R']))
            .map(|_| "invalid or unsupported Perl syntax"),
    }
}

/// Splits off a character or an escape sequence.
fn atom(text: &str) -> (&str, &str) {
    let end_of = |count| text.char_indices().nth(count).map_or(text.len(), |(end, _)| end);
    text.split_at(match text.as_bytes() {
        [b'\\', b'p' | b'P' | b'x', b'{', ..] => text.find('}').map_or(text.len(), |end| end + 1),
        [b'\\', b'p' | b'P', ..] => end_of(3),
        [b'\\', b'x', ..] | [b'\\', b'0'..=b'7', b'0'..=b'7', b'0'..=b'7', ..] => end_of(4),
        [b'\\', ..] => end_of(2),
        _ => end_of(1),
    })
}

fn translate_escape(atom: &str) -> Cow<'_, str> {
    if let Some(name) = atom.strip_prefix(r"\p{^") {
        return format!(r"\P{{{name}").into();
    }
    Cow::Borrowed(match atom {
        r"\d" => "[0-9]",
        r"\D" => "[^0-9]",
        r"\s" => r"[\t\n\f\r ]",
        r"\S" => r"[^\t\n\f\r ]",
        r"\w" => "[0-9A-Za-z_]",
        r"\W" => "[^0-9A-Za-z_]",
        r"\b" => r"(?-u:\b)",
        r"\B" => r"(?-u:\B)",
        r"\<" => "<",
        r"\>" => ">",
        _ => atom,
    })
}

/// Translates a class from after its opening bracket, and returns the rest.
fn bracket<'p>(class: &'p str, result: &mut String, is_strict: bool) -> Result<&'p str> {
    let member = |atom: &str| match atom.starts_with('\\') {
        true => translate_escape(atom).into_owned(),
        false => regex::escape(atom),
    };
    let mut rest = class.strip_prefix('^').unwrap_or(class);
    result.push_str(if rest.len() < class.len() { "[^" } else { "[" });
    loop {
        if let Some(reason) = foreign(rest).filter(|_| is_strict && rest.starts_with('\\')) {
            return Err(invalid(reason));
        }
        let name = rest
            .strip_prefix("[:")
            .map(|it| it.trim_start_matches(|c: char| c == '^' || c.is_ascii_lowercase()));
        if let Some(after) = name.and_then(|it| it.strip_prefix(":]")) {
            result.push_str(&rest[..rest.len() - after.len()]);
            rest = after;
        } else {
            let (low, after) = atom(rest);
            let is_class =
                matches!(low.as_bytes(), [b'\\', letter, ..] if b"dDsSwWpP".contains(letter));
            result.push_str(&member(low));
            rest = after;
            if let Some(after) =
                rest.strip_prefix('-').filter(|it| !is_class && !it.starts_with(']'))
            {
                let (high, after) = atom(after);
                result.push('-');
                result.push_str(&member(high));
                rest = after;
            }
        }
        if let Some(after) = rest.strip_prefix(']') {
            result.push(']');
            return Ok(after);
        }
        if rest.is_empty() {
            return Err(invalid("missing closing ]"));
        }
    }
}

/// The text after a repetition operator at its beginning: `*`, `+?`, `{n}`, `{n,}`, `{n,m}`.
fn after_repetition(text: &str) -> Option<&str> {
    let counted = || {
        let is_digit = |c: char| c.is_ascii_digit();
        let rest = text.strip_prefix('{')?.strip_prefix(is_digit)?.trim_start_matches(is_digit);
        rest.strip_prefix(',').unwrap_or(rest).trim_start_matches(is_digit).strip_prefix('}')
    };
    let after = text.strip_prefix(['*', '+', '?']).or_else(counted)?;
    Some(after.strip_prefix('?').unwrap_or(after))
}
