//! Functions on strings. Their indexes count characters.

use super::{Table, printf};
use crate::Value;
use crate::cost::{Cost, MAX_RESULT_BYTES};
use crate::error::{Error, Result};

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("string.contains(string) -> bool", Cost::Substring, |a| Ok(a[0].text()?.contains(a[1].text()?).into())),
    ("string.startsWith(string) -> bool", Cost::Affix, |a| Ok(a[0].text()?.starts_with(a[1].text()?).into())),
    ("string.endsWith(string) -> bool", Cost::Affix, |a| Ok(a[0].text()?.ends_with(a[1].text()?).into())),
    ("string.charAt(int) -> string", Cost::Unit, char_at),
    ("string.indexOf(string) -> int; string.indexOf(string, int) -> int", Cost::Search, |a| index_of(a, false)),
    ("string.lastIndexOf(string) -> int; string.lastIndexOf(string, int) -> int", Cost::Search, |a| index_of(a, true)),
    ("string.lowerAscii() -> string", Cost::COPY, |a| Ok(a[0].text()?.to_ascii_lowercase().into())),
    ("string.upperAscii() -> string", Cost::COPY, |a| Ok(a[0].text()?.to_ascii_uppercase().into())),
    ("string.trim() -> string", Cost::COPY, |a| Ok(a[0].text()?.trim().into())),
    ("string.substring(int) -> string; string.substring(int, int) -> string", Cost::COPY, substring),
    ("string.replace(string, string) -> string; string.replace(string, string, int) -> string", Cost::Replace, replace),
    ("string.split(string) -> list<string>; string.split(string, int) -> list<string>", Cost::Split, split),
    ("list<string>.join() -> string; list<string>.join(string) -> string", Cost::Join, join),
    ("string.format(list<dyn>) -> string", Cost::Scan(1), |a| printf::format(a[0].text()?, a[1].items()?)),
    ("strings::quote(string) -> string", Cost::Copy { factor: 2, extra: 2 }, |a| Ok(quote(a[0].text()?).into())),
    ("jsonpatch::escapeKey(string) -> string", Cost::COPY, |a| Ok(a[0].text()?.replace('~', "~0").replace('/', "~1").into())),
];

/// The most results that an optional operand allows; a negative one allows all.
pub(super) fn limit(operand: Option<&Value>) -> Result<usize> {
    Ok(operand.map_or(Ok(-1), Value::int)?.try_into().unwrap_or(usize::MAX))
}

/// The offset of a character, or of the end.
fn offset(text: &str, index: i64) -> Result<usize> {
    let mut offsets = text.char_indices().map(|(offset, _)| offset).chain([text.len()]);
    let found = usize::try_from(index).ok().and_then(|index| offsets.nth(index));
    found.ok_or_else(|| Error::failed(format!("index out of range: {index}")))
}

fn char_at(operands: &[Value]) -> Result<Value> {
    let text = operands[0].text()?;
    Ok(text[offset(text, operands[1].int()?)?..].chars().take(1).collect::<String>().into())
}

fn index_of(operands: &[Value], is_last: bool) -> Result<Value> {
    let (text, part) = (operands[0].text()?, operands[1].text()?);
    let start = match operands.get(2).map(Value::int).transpose()? {
        Some(index) if index < 0 => Some(offset(text, index)?),
        Some(index) if let Ok(start) = offset(text, index) => Some(start),
        Some(index) if part.is_empty() => return Ok(Value::Int(index)),
        Some(_) => return Ok(Value::Int(-1)),
        None => None,
    };
    let found = match (is_last, start) {
        (false, None) => text.find(part),
        (false, Some(start)) => text[start..].find(part).map(|found| start + found),
        (true, None) => text.rfind(part),
        (true, Some(start)) => text[..text.floor_char_boundary(start + part.len())].rfind(part),
    };
    Ok(found.map_or(Value::Int(-1), |found| text[..found].chars().count().into()))
}

fn substring(operands: &[Value]) -> Result<Value> {
    let (text, start) = (operands[0].text()?, operands[1].int()?);
    let Some(end) = operands.get(2).map(Value::int).transpose()? else {
        return Ok(text[offset(text, start)?..].into());
    };
    if start > end {
        return Err(Error::failed(format!("invalid substring range. start: {start}, end: {end}")));
    }
    Ok(text[offset(text, start)?..offset(text, end)?].into())
}

/// Fails if so many copies of a text are more than an expression may make.
fn afford(copies: usize, text: &str) -> Result<()> {
    let bytes = copies.saturating_mul(text.len()) as u64;
    if bytes > MAX_RESULT_BYTES { Err(Error::CostLimit) } else { Ok(()) }
}

fn replace(operands: &[Value]) -> Result<Value> {
    let (text, old, new) = (operands[0].text()?, operands[1].text()?, operands[2].text()?);
    let limit = limit(operands.get(3))?;
    afford(text.matches(old).take(limit).count(), new)?;
    Ok(text.replacen(old, new, limit).into())
}

fn split(operands: &[Value]) -> Result<Value> {
    let (text, separator, limit) =
        (operands[0].text()?, operands[1].text()?, limit(operands.get(2))?);
    if !separator.is_empty() {
        return Ok(Value::list(text.splitn(limit, separator).map(Value::from).collect()));
    }
    let starts: Vec<usize> = text.char_indices().map(|(start, _)| start).take(limit).collect();
    let ends = starts.iter().skip(1).copied().chain([text.len()]);
    Ok(Value::list(starts.iter().zip(ends).map(|(start, end)| text[*start..end].into()).collect()))
}

fn join(operands: &[Value]) -> Result<Value> {
    let parts = operands[0].items()?.iter().map(Value::text).collect::<Result<Vec<_>>>()?;
    let separator = operands.get(1).map_or(Ok(""), Value::text)?;
    afford(parts.len(), separator)?;
    Ok(parts.join(separator).into())
}

pub(super) fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for c in text.chars() {
        match "\x07\x08\x0c\n\r\t\x0b\\\"".find(c) {
            Some(index) => quoted.extend(['\\', char::from(b"abfnrtv\\\""[index])]),
            None => quoted.push(c),
        }
    }
    quoted + "\""
}
