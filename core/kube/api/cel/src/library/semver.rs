//! Semantic versions, as semver.org defines them.

use super::Table;
use crate::Value;
use crate::cost::Cost;
use crate::error::{Error, Result};
use crate::value::Extension;

pub(crate) const SEMVER: &str = "kubernetes.Semver";

#[rustfmt::skip]
pub(super) const TABLE: Table = &[
    ("semver(string) -> Semver; semver(string, bool) -> Semver", Cost::Scan(1), |a| Ok(Extension::Semver(read(a)?).into())),
    ("isSemver(string) -> bool; isSemver(string, bool) -> bool", Cost::Scan(1), |a| Ok(read(a).is_ok().into())),
    ("Semver.isGreaterThan(Semver) -> bool", Cost::Unit, |a| Ok((semver(&a[0])? > semver(&a[1])?).into())),
    ("Semver.isLessThan(Semver) -> bool", Cost::Unit, |a| Ok((semver(&a[0])? < semver(&a[1])?).into())),
    ("Semver.compareTo(Semver) -> int", Cost::Unit, |a| Ok(Value::Int(semver(&a[0])?.cmp(semver(&a[1])?) as i64))),
    ("Semver.major() -> int", Cost::Unit, |a| number(&a[0], 0)),
    ("Semver.minor() -> int", Cost::Unit, |a| number(&a[0], 1)),
    ("Semver.patch() -> int", Cost::Unit, |a| number(&a[0], 2)),
];

/// A version without its build metadata. The order of the fields is that of precedence.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Semver {
    numbers: [u64; 3],
    is_release: bool,
    pre_release: Vec<Identifier>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Identifier {
    Number(u64),
    Word(String),
}

impl Semver {
    fn parse(text: &str) -> Option<Self> {
        let (text, build) = split(text, '+');
        let (core, pre_release) = split(text, '-');
        let numbers: Vec<u64> = core.split('.').map(parse_number).collect::<Option<_>>()?;
        let identifier = |text: &str| match text.bytes().all(|byte| byte.is_ascii_digit()) {
            true => parse_number(text).map(Identifier::Number),
            false => is_word(text).then(|| Identifier::Word(text.to_owned())),
        };
        let pre_release: Vec<Identifier> = pre_release.map(identifier).collect::<Option<_>>()?;
        let version = Self {
            numbers: numbers.try_into().ok()?,
            is_release: pre_release.is_empty(),
            pre_release,
        };
        { build }.all(is_word).then_some(version)
    }

    pub(crate) fn bytes(&self) -> usize {
        let bytes = |identifier: &Identifier| match identifier {
            Identifier::Number(_) => size_of::<u64>(),
            Identifier::Word(word) => word.len(),
        };
        self.pre_release.iter().map(bytes).sum()
    }
}

/// The text before a mark, and the identifiers after it.
fn split(text: &str, mark: char) -> (&str, impl Iterator<Item = &str>) {
    let (before, after) = text.split_once(mark).unzip();
    (before.unwrap_or(text), after.into_iter().flat_map(|after| after.split('.')))
}

fn parse_number(text: &str) -> Option<u64> {
    text.parse().ok().filter(|number: &u64| number.to_string() == text)
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// Removes a `v` and leading zeros, and adds the numbers that are missing.
fn normalized(text: &str) -> String {
    let parts = text.strip_prefix('v').unwrap_or(text).splitn(3, '.').map(|part| {
        let trimmed = part.trim_start_matches('0');
        match part.len() > 1 && !trimmed.starts_with(|c: char| c.is_ascii_digit()) || part == "0" {
            true => format!("0{trimmed}"),
            false => trimmed.to_owned(),
        }
    });
    let mut parts: Vec<String> = parts.collect();
    parts.resize(3, "0".to_owned());
    parts.join(".")
}

fn read(operands: &[Value]) -> Result<Semver> {
    let text = operands[0].text()?;
    let version = match operands.get(1).map_or(Ok(false), Value::bool)? {
        true => Semver::parse(&normalized(text)),
        false => Semver::parse(text),
    };
    version.ok_or_else(|| {
        Error::failed(format!("\"{text:.64}\" is no semantic version such as 1.2.3"))
    })
}

fn semver(value: &Value) -> Result<&Semver> {
    if let Some(Extension::Semver(version)) = value.extension() {
        Ok(version)
    } else {
        Err(Error::no_overload())
    }
}

fn number(version: &Value, index: usize) -> Result<Value> {
    Ok(Value::Int(semver(version)?.numbers[index].cast_signed()))
}
