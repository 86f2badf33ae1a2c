//! Evaluates the macros that bind variables.

use super::{Interpreter, Outcome};
use crate::Value;
use crate::ast::{Expr, Macro};
use crate::error::{Error, Result};
use crate::library::lists;
use crate::value::Key;
use std::collections::BTreeMap;

/// The values of one or two variables for each turn.
type Turns<'v> = Box<dyn Iterator<Item = [Value; 2]> + 'v>;

impl<'a> Interpreter<'a> {
    pub(super) fn comprehension(
        &mut self,
        kind: Macro,
        variables: &'a [String],
        operands: &'a [Expr],
    ) -> Result<Value> {
        let [range, filter @ .., body] = operands else { return Err(Error::no_overload()) };
        let range = self.eval(range)?;
        self.meter.charge(kind.overhead().0, 0)?;
        let (outer, turns) = (self.locals.len(), turns(kind, &range, variables.len())?);
        self.locals.extend(variables.iter().map(|name| (name.as_str(), Value::Null)));
        let result = match kind {
            Macro::All | Macro::Exists => self.quantify(kind, outer, turns, body),
            _ => self.collect(kind, outer, turns, filter.first(), body),
        };
        self.locals.truncate(outer);
        result
    }

    fn assign(&mut self, outer: usize, values: [Value; 2]) {
        for (local, value) in self.locals[outer..].iter_mut().zip(values) {
            local.1 = value;
        }
    }

    fn quantify(
        &mut self,
        kind: Macro,
        outer: usize,
        turns: Turns<'_>,
        body: &'a Expr,
    ) -> Result<Value> {
        let mut outcome = Outcome::new(kind == Macro::Exists);
        for values in turns {
            self.meter.charge(kind.overhead().1, 0)?;
            self.assign(outer, values);
            if outcome.is_decided_by(self.test(body))? {
                break;
            }
        }
        outcome.result
    }

    fn collect(
        &mut self,
        kind: Macro,
        outer: usize,
        turns: Turns<'_>,
        filter: Option<&'a Expr>,
        body: &'a Expr,
    ) -> Result<Value> {
        // The body of these is their filter.
        let is_predicate = matches!(kind, Macro::Filter | Macro::ExistsOne);
        let filter = if is_predicate { Some(body) } else { filter };
        let mut results = Vec::new();
        for values in turns {
            let first = values[0].clone();
            self.assign(outer, values);
            let is_kept = filter.map_or(Ok(true), |filter| self.test(filter))?;
            self.meter.charge(if is_kept { kind.overhead().1 } else { 1 }, 0)?;
            if is_kept {
                results.push((first, if is_predicate { Value::Null } else { self.eval(body)? }));
            }
        }
        if matches!(kind, Macro::TransformMapEntry | Macro::SortBy) {
            let weights = results.iter().map(|(_, result)| result.weight());
            self.meter.charge(0, weights.fold(0, u64::saturating_add))?;
        }
        finish(kind, results)
    }
}

fn turns(kind: Macro, range: &Value, variables: usize) -> Result<Turns<'_>> {
    let single = |value: &Value| [value.clone(), Value::Null];
    Ok(match range {
        _ if matches!(kind, Macro::OptMap | Macro::OptFlatMap) => {
            Box::new(range.present()?.map(single).into_iter())
        }
        Value::List(list) if variables == 1 => Box::new(list.items.iter().map(single)),
        Value::List(list) => {
            Box::new(list.items.iter().enumerate().map(|(index, it)| [index.into(), it.clone()]))
        }
        Value::Map(map) => Box::new(map.entries.iter().map(|(key, it)| [key.value(), it.clone()])),
        _ => {
            return Err(Error::failed(format!(
                "got '{}', expected iterable type",
                range.type_name()
            )));
        }
    })
}

/// The value of a macro, from the first variable and the value of the body in each turn that the filter has kept.
fn finish(kind: Macro, mut results: Vec<(Value, Value)>) -> Result<Value> {
    Ok(match kind {
        Macro::ExistsOne => Value::Bool(results.len() == 1),
        Macro::Filter => Value::list(results.into_iter().map(|(item, _)| item).collect()),
        Macro::SortBy => lists::sort_by_keys(results)?,
        Macro::OptMap => Value::optional(results.pop().map(|(_, result)| result)),
        Macro::OptFlatMap => results.pop().map_or(Value::Optional(None), |(_, result)| result),
        Macro::TransformMap => {
            let entries = results.into_iter().map(|(key, result)| Ok((Key::of(&key)?, result)));
            Value::map(entries.collect::<Result<_>>()?)
        }
        Macro::TransformMapEntry => merge(&results)?,
        Macro::Map | Macro::All | Macro::Exists => {
            Value::list(results.into_iter().map(|(_, result)| result).collect())
        }
    })
}

fn merge(results: &[(Value, Value)]) -> Result<Value> {
    let mut entries = BTreeMap::new();
    for (_, result) in results {
        let Value::Map(map) = result else { return Err(Error::no_overload()) };
        for (key, value) in &map.entries {
            if entries.insert(key.clone(), value.clone()).is_some() {
                let key = crate::library::conversions::to_text(&key.value())?;
                return Err(Error::failed(format!("insert failed: key {key} already exists")));
            }
        }
    }
    Ok(Value::map(entries))
}
