//! All operators and functions, as tables from which the type checker, the cost estimator and the interpreter read.
//!
//! A row has signatures, separated by semicolons, their [`Cost`] and their implementation. In a signature, a type
//! before a dot is the receiver, and `::` is the dot of a qualified name. `A` and `B` are type parameters. A signature
//! with `O` stands for one with each type that has an order.

pub(crate) mod authorizer;
pub(crate) mod conversions;
pub(crate) mod formats;
pub(crate) mod lists;
mod network;
pub(crate) mod operators;
mod optional;
pub(crate) mod printf;
pub(crate) mod quantity;
pub(crate) mod regex;
pub(crate) mod semver;
mod stored;
mod strings;
pub(crate) mod time;
pub(crate) mod url;

use crate::cost::Cost;
use crate::error::Result;
use crate::types::{DURATION, Form, TIMESTAMP};
use crate::{Type, Value};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The most type parameters of a signature.
pub(crate) const TYPE_PARAMETERS: usize = 2;
const ORDERED: &[&str] =
    &["bool", "int", "uint", "double", "string", "bytes", "duration", "timestamp"];

/// Takes operands of the number and the types of one of its signatures.
type Run = fn(&[Value]) -> Result<Value>;
type Table = &'static [(&'static str, Cost, Run)];

const TABLES: &[Table] = &[
    operators::TABLE,
    conversions::TABLE,
    optional::TABLE,
    strings::TABLE,
    regex::TABLE,
    lists::TABLE,
    time::TABLE,
    url::TABLE,
    quantity::TABLE,
    network::TABLE,
    formats::TABLE,
    semver::TABLE,
    authorizer::TABLE,
];

static FUNCTIONS: LazyLock<BTreeMap<String, Vec<Overload>>> = LazyLock::new(|| {
    let mut functions = BTreeMap::<String, Vec<Overload>>::new();
    let tables = TABLES.iter().map(|table| (*table, false)).chain([(stored::TABLE, true)]);
    for (table, is_stored_only) in tables {
        for (signatures, cost, run) in table {
            for signature in signatures.split("; ") {
                let choices =
                    if words(signature).any(|word| word == "O") { ORDERED } else { &[""] };
                for ordered in choices {
                    let (name, is_member, parameters, result) = parse(signature, ordered);
                    let overload = Overload {
                        is_member,
                        parameters,
                        result,
                        is_stored_only,
                        cost: *cost,
                        run: *run,
                    };
                    functions.entry(name).or_default().push(overload);
                }
            }
        }
    }
    functions
});

/// One signature of a function.
#[derive(Debug)]
pub(crate) struct Overload {
    /// Whether the first parameter is a receiver.
    pub(crate) is_member: bool,
    pub(crate) parameters: Vec<Type>,
    pub(crate) result: Type,
    /// Whether the type checker refuses it.
    pub(crate) is_stored_only: bool,
    pub(crate) cost: Cost,
    pub(crate) run: Run,
}

impl Overload {
    /// Whether it takes these operands. Of a list, the first item counts.
    pub(crate) fn accepts(&self, operands: &[Value]) -> bool {
        fn fits(ty: &Type, value: &Value) -> bool {
            match (ty.parameters(), value) {
                _ if ty.is_dyn() => true,
                _ if ty.name() != value.type_name() => false,
                ([item], Value::List(list)) => list.items.first().is_none_or(|it| fits(item, it)),
                _ => true,
            }
        }
        // Any number is an index, and the functions for indexes look at their operands themselves.
        self.parameters.len() == operands.len()
            && (self.cost == Cost::Index
                || self.parameters.iter().zip(operands).all(|(ty, it)| fits(ty, it)))
    }
}

/// The overloads of a function; none if there is no such function.
pub(crate) fn overloads(name: &str) -> &'static [Overload] {
    FUNCTIONS.get(name).map_or(&[], Vec::as_slice)
}

/// The name, whether there is a receiver, the parameters and the result.
fn parse(signature: &'static str, ordered: &'static str) -> (String, bool, Vec<Type>, Type) {
    let (head, tail) = signature.split_once('(').unwrap_or_default();
    let (receiver, name) = head.split_once('.').unwrap_or(("", head));
    let mut words =
        words(receiver).chain(words(tail)).map(|it| if it == "O" { ordered } else { it });
    let mut types: Vec<Type> = std::iter::from_fn(|| parse_type(&mut words)).collect();
    let result = types.pop().unwrap_or(Type::DYN);
    (name.replace("::", "."), !receiver.is_empty(), types, result)
}

fn words(text: &'static str) -> impl Iterator<Item = &'static str> {
    text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty())
}

fn parse_type(words: &mut dyn Iterator<Item = &'static str>) -> Option<Type> {
    Some(Type::simple(match words.next()? {
        "A" => return Some(Type(Form::Variable(0))),
        "B" => return Some(Type(Form::Variable(1))),
        "dyn" => return Some(Type::DYN),
        "list" => return Some(Type::list(parse_type(words)?)),
        "map" => return Some(Type::map(parse_type(words)?, parse_type(words)?)),
        "optional" => return Some(parse_type(words)?.optional()),
        "duration" => DURATION,
        "timestamp" => TIMESTAMP,
        "URL" => url::URL,
        "Quantity" => quantity::QUANTITY,
        "IP" => "net.IP",
        "CIDR" => "net.CIDR",
        "Format" => formats::FORMAT,
        "Semver" => semver::SEMVER,
        "Authorizer" => authorizer::AUTHORIZER,
        "PathCheck" => authorizer::PATH_CHECK,
        "GroupCheck" => authorizer::GROUP_CHECK,
        "ResourceCheck" => authorizer::RESOURCE_CHECK,
        "Decision" => authorizer::DECISION,
        name => name,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::DENOTED;

    #[test]
    fn signatures_name_only_types_that_exist() {
        fn exists(ty: &Type) -> bool {
            let name = ty.name();
            (ty.is_dyn() || DENOTED.contains(&name) || name.starts_with("kubernetes."))
                && ty.parameters().iter().all(exists)
        }
        for (name, overloads) in FUNCTIONS.iter() {
            assert!(!name.is_empty() && !name.contains(' '), "{name:?}");
            for overload in overloads {
                assert!(overload.parameters.iter().chain([&overload.result]).all(exists), "{name}");
            }
        }
    }
}
