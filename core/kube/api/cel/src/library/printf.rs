//! `'%s is %d'.format(['n', 3])`

use super::conversions::{split_exponent, to_text};
use super::strings::quote;
use crate::Value;
use crate::error::{Error, Result};
use crate::types::{DURATION, LIST, MAP, TIMESTAMP};

const DEFAULT_PRECISION: usize = 6;
/// More digits than any double has.
const MAX_PRECISION: usize = 1100;

enum Part<'t> {
    Text(&'t str),
    Clause { verb: char, precision: usize },
}

fn parts(mut text: &str) -> Result<Vec<Part<'_>>> {
    let mut parts = Vec::new();
    while let Some((before, mut clause)) = text.split_once('%') {
        let mut precision = DEFAULT_PRECISION;
        if let Some(digits) = clause.strip_prefix('.') {
            clause = digits.trim_start_matches(|c: char| c.is_ascii_digit());
            let number = digits[..digits.len() - clause.len()].parse().ok();
            let number = number.filter(|number| *number <= MAX_PRECISION);
            precision =
                number.ok_or_else(|| Error::failed("invalid precision in formatting clause"))?;
        }
        let verb =
            clause.chars().next().ok_or_else(|| Error::failed("unexpected end of string"))?;
        parts.push(Part::Text(before));
        parts.push(if verb == '%' { Part::Text("%") } else { Part::Clause { verb, precision } });
        text = &clause[verb.len_utf8()..];
    }
    parts.push(Part::Text(text));
    Ok(parts)
}

/// Fails unless a clause takes values of a type.
fn check_clause(verb: char, ty: &str) -> Result<()> {
    let allowed: &[&str] = match verb {
        's' => &[
            "bool",
            "bytes",
            "double",
            "int",
            "uint",
            "string",
            "null_type",
            "type",
            LIST,
            MAP,
            DURATION,
            TIMESTAMP,
        ],
        'd' | 'o' => &["int", "uint"],
        'b' => &["int", "uint", "bool"],
        'x' | 'X' => &["int", "uint", "string", "bytes"],
        'f' | 'e' => &["double", "string"],
        _ => return Err(Error::failed(format!("unrecognized formatting clause \"{verb}\""))),
    };
    match ty == "dyn" || allowed.contains(&ty) {
        true => Ok(()),
        false => {
            Err(Error::failed(format!("the clause %{verb} cannot format a value of type {ty}")))
        }
    }
}

fn too_few() -> Error {
    Error::failed("the format has more clauses than there are arguments")
}

/// Fails unless arguments of these types fit a format.
pub(crate) fn check<'t>(text: &str, mut types: impl Iterator<Item = &'t str>) -> Result<()> {
    for part in parts(text)? {
        if let Part::Clause { verb, .. } = part {
            check_clause(verb, types.next().ok_or_else(too_few)?)?;
        }
    }
    types
        .next()
        .map_or(Ok(()), |_| Err(Error::failed("too many arguments supplied to string.format")))
}

pub(super) fn format(text: &str, arguments: &[Value]) -> Result<Value> {
    let (mut result, mut arguments) = (String::new(), arguments.iter());
    for part in parts(text)? {
        match part {
            Part::Text(text) => result += text,
            Part::Clause { verb, precision } => {
                result += &clause(verb, precision, arguments.next().ok_or_else(too_few)?)?;
            }
        }
    }
    Ok(result.into())
}

fn clause(verb: char, precision: usize, value: &Value) -> Result<String> {
    check_clause(verb, value.type_name())?;
    let whole = value.whole().or(value.as_bool().map(i128::from)).unwrap_or(0);
    let (sign, magnitude) = (if whole < 0 { "-" } else { "" }, whole.unsigned_abs());
    Ok(match (verb, value) {
        ('s', Value::List(_) | Value::Map(_) | Value::Null) => literal(value)?,
        ('s' | 'd', _) => to_text(value)?,
        ('f', Value::Double(number)) => double(verb, precision, *number),
        // The precision of this clause is taken for its width.
        ('e', Value::Double(number)) => format!("{:>precision$}", double(verb, precision, *number)),
        ('f' | 'e', _) => match value.text()? {
            name @ ("NaN" | "Infinity" | "-Infinity") => {
                clause(verb, precision, &Value::Double(name.parse().unwrap_or(f64::NAN)))?
            }
            _ => return Err(Error::failed(format!("the clause %{verb} cannot format a string"))),
        },
        ('b', _) => format!("{sign}{magnitude:b}"),
        ('o', _) => format!("{sign}{magnitude:o}"),
        ('X', _) => clause('x', precision, value)?.to_ascii_uppercase(),
        (_, Value::String(text)) => hex::encode(text.as_bytes()),
        (_, Value::Bytes(bytes)) => hex::encode(bytes),
        _ => format!("{sign}{magnitude:x}"),
    })
}

/// A double as it is written in the United States, which is the locale of Kubernetes' version of the library.
fn double(verb: char, precision: usize, number: f64) -> String {
    let sign = if number < 0.0 { "-" } else { "" };
    if !number.is_finite() {
        return format!("{sign}{}", if number.is_nan() { "NaN" } else { "∞" });
    }
    if verb == 'e' {
        let scientific = format!("{number:.DEFAULT_PRECISION$e}");
        let (mantissa, exponent) = split_exponent(&scientific);
        let raised = |c| "⁰¹²³⁴⁵⁶⁷⁸⁹⁻".chars().nth("0123456789-".find(c)?);
        let digits = format!("{}{:02}", if exponent < 0 { "-" } else { "" }, exponent.abs());
        return format!("{mantissa}×10{}", digits.chars().filter_map(raised).collect::<String>());
    }
    let mut digits = format!("{:.precision$}", number.abs());
    let point = digits.find('.').unwrap_or(digits.len());
    for index in (1..point).rev().skip(2).step_by(3) {
        digits.insert(index, ',');
    }
    format!("{sign}{digits}")
}

/// A value within a list or map.
fn literal(value: &Value) -> Result<String> {
    Ok(match value {
        Value::Null => "null".to_owned(),
        Value::String(text) => quote(text),
        Value::Bytes(_) => format!("b{}", quote(&to_text(value)?)),
        Value::Double(number) if number.is_finite() => format!("{number:.DEFAULT_PRECISION$}"),
        Value::Double(_) => quote(&to_text(value)?),
        Value::Duration(_) => format!("duration({})", quote(&to_text(value)?)),
        Value::Timestamp(_) => format!("timestamp({})", quote(&to_text(value)?)),
        Value::List(list) => {
            format!("[{}]", list.items.iter().map(literal).collect::<Result<Vec<_>>>()?.join(", "))
        }
        Value::Map(map) => {
            let entries = map
                .entries
                .iter()
                .map(|(key, it)| Ok(format!("{}:{}", literal(&key.value())?, literal(it)?)));
            let mut entries = entries.collect::<Result<Vec<_>>>()?;
            entries.sort();
            format!("{{{}}}", entries.join(", "))
        }
        _ => to_text(value)?,
    })
}
