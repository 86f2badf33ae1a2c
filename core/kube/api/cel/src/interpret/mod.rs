//! Evaluates the syntax tree, and counts what that costs.

mod comprehension;

use crate::activation::Defined;
use crate::ast::{Call, Expr, Kind, Selection};
use crate::cost::{Cost, Meter};
use crate::error::{Error, Result};
use crate::library::{Overload, operators, regex};
use crate::program::VARIABLES;
use crate::types::DENOTED;
use crate::value::{Extension, Key};
use crate::{Activation, Budget, Value};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most levels of operations, through all `variables` that use each other, and the most levels of a value.
const MAX_DEPTH: usize = 300;
/// What visiting a node weighs, in bytes.
const NODE_BYTES: u64 = 10;
/// What it weighs to compile a regular expression that is no literal.
const COMPILATION_BYTES: u64 = 50_000;

pub(crate) fn evaluate(tree: &Expr, activation: &Activation, budget: &mut Budget) -> Result<Value> {
    Interpreter::new(activation, budget, usize::MAX, 0).run(tree)
}

struct Interpreter<'a> {
    activation: &'a Activation,
    budget: &'a mut Budget,
    /// How many of the defined variables it may use.
    visible: usize,
    depth: usize,
    meter: Meter,
    locals: Vec<(&'a str, Value)>,
    /// The regular expressions that it has computed.
    patterns: BTreeMap<String, Result<Value>>,
}

impl<'a> Interpreter<'a> {
    fn new(
        activation: &'a Activation,
        budget: &'a mut Budget,
        visible: usize,
        depth: usize,
    ) -> Self {
        let (meter, locals, patterns) = Default::default();
        Self { activation, budget, visible, depth, meter, locals, patterns }
    }

    fn run(mut self, tree: &'a Expr) -> Result<Value> {
        if self.budget.is_used_up() {
            return Err(Error::OutOfBudget);
        }
        let result = self.eval(tree);
        // An undecided expression is evaluated again, and pays then.
        if !matches!(result, Err(Error::Undecided(_))) {
            self.budget.spend(&self.meter)?;
        }
        result
    }

    fn eval(&mut self, expr: &'a Expr) -> Result<Value> {
        self.meter.charge(0, NODE_BYTES)?;
        if let Some(value) = expr.as_constant() {
            return Ok(value.clone());
        }
        if self.depth >= MAX_DEPTH {
            return Err(too_deep());
        }
        self.depth += 1;
        let result = self.compute(expr);
        self.depth -= 1;
        match result {
            Ok(value) if value.depth() > MAX_DEPTH => Err(too_deep()),
            result => result,
        }
    }

    fn compute(&mut self, expr: &'a Expr) -> Result<Value> {
        let operands = expr.operands.as_slice();
        match &expr.kind {
            Kind::Literal(value) => Ok(value.clone()),
            Kind::Ident(name) => self.variable(name),
            Kind::Select(field, selection) => self.select(&operands[0], field, *selection),
            Kind::Call(call) => self.call(call, operands),
            Kind::List => self.list(operands),
            Kind::Map => self.map(operands),
            Kind::Message(name) => self.message(name, operands),
            Kind::IfPresent => self.eval(&operands[0]),
            Kind::And => self.logical(operands, false),
            Kind::Or => self.logical(operands, true),
            Kind::Conditional => {
                let branch = if self.test(&operands[0])? { 1 } else { 2 };
                self.eval(&operands[branch])
            }
            Kind::Comprehension(kind, variables) => self.comprehension(*kind, variables, operands),
        }
    }

    fn test(&mut self, condition: &'a Expr) -> Result<bool> {
        self.eval(condition)?.bool()
    }

    fn bound(&self, name: &str) -> Option<&Value> {
        let local = self.locals.iter().rfind(|(local, _)| *local == name).map(|(_, value)| value);
        local.or_else(|| self.activation.values.get(name))
    }

    fn variable(&mut self, name: &str) -> Result<Value> {
        self.meter.charge(1, name.len() as u64)?;
        let denoted = || DENOTED.iter().find(|it| **it == name).map(|it| Value::Type(it));
        match self.bound(name).cloned().or_else(denoted) {
            Some(value) => Ok(value),
            None if name == VARIABLES => self.all_defined(),
            None => Err(Error::failed(format!("no such attribute(s): {name}"))),
        }
    }

    /// `variables` as a whole: a map of those that have a value.
    fn all_defined(&mut self) -> Result<Value> {
        let mut all = Vec::new();
        for name in self.activation.defined.keys() {
            self.meter.charge(1, 0)?;
            match self.defined(name) {
                Some(Ok(value)) => all.push((name.as_str(), value)),
                None | Some(Err(Error::Failed(_))) => {}
                Some(Err(error)) => return Err(error),
            }
        }
        Ok(Value::from_fields(all))
    }

    /// The value of `variables.name`, if there is such a variable.
    fn defined(&mut self, name: &str) -> Option<Result<Value>> {
        let Defined { position, program, value } =
            self.activation.defined.get(name).filter(|it| it.position < self.visible)?;
        if let Some(known) = value.get() {
            return Some(known.clone());
        }
        let inner = Interpreter::new(self.activation, self.budget, *position, self.depth);
        let result = match inner.run(&program.tree) {
            Err(error @ (Error::Undecided(_) | Error::OutOfBudget)) => return Some(Err(error)),
            result => result.map_err(|error| {
                Error::failed(format!("composited variable {name:?} fails to evaluate: {error}"))
            }),
        };
        Some(value.get_or_init(|| result).clone())
    }

    fn select(&mut self, operand: &'a Expr, field: &Value, selection: Selection) -> Result<Value> {
        self.meter.charge((selection != Selection::Presence).into(), field.weight())?;
        let is_defined = selection == Selection::Required
            && matches!(&operand.kind, Kind::Ident(name) if name == VARIABLES)
            && self.bound(VARIABLES).is_none();
        if is_defined {
            return self.defined(field.text()?).unwrap_or_else(|| Err(field.no_such_key()));
        }
        operators::select(&self.eval(operand)?, field, selection)
    }

    /// `||` if `decisive` is true, else `&&`. An operand with that value outweighs errors in the others.
    fn logical(&mut self, operands: &'a [Expr], decisive: bool) -> Result<Value> {
        let mut outcome = Outcome::new(decisive);
        for operand in operands {
            if outcome.is_decided_by(self.test(operand))? {
                break;
            }
        }
        outcome.result
    }

    /// The value of an item or entry; `None` if it is left out.
    fn element(&mut self, expr: &'a Expr) -> Result<Option<Value>> {
        let value = self.eval(expr)?;
        match expr.kind {
            Kind::IfPresent => Ok(value.present()?.cloned()),
            _ => Ok(Some(value)),
        }
    }

    fn list(&mut self, operands: &'a [Expr]) -> Result<Value> {
        self.meter.charge(10, 0)?;
        let mut items = Vec::with_capacity(operands.len());
        for operand in operands {
            items.extend(self.element(operand)?);
        }
        Ok(Value::list(items))
    }

    fn map(&mut self, operands: &'a [Expr]) -> Result<Value> {
        self.meter.charge(30, 0)?;
        self.entries(operands).map(Value::map)
    }

    fn message(&mut self, name: &Arc<str>, operands: &'a [Expr]) -> Result<Value> {
        self.meter.charge(40, 0)?;
        Ok(Value::message(Arc::clone(name), self.entries(operands)?))
    }

    fn entries(&mut self, operands: &'a [Expr]) -> Result<BTreeMap<Key, Value>> {
        let mut entries = BTreeMap::new();
        for pair in operands.chunks_exact(2) {
            let key = self.eval(&pair[0])?;
            self.meter.charge(0, key.weight())?;
            match self.element(&pair[1])? {
                Some(value) => entries.insert(Key::of(&key)?, value),
                None => entries.remove(&Key::of(&key)?),
            };
        }
        Ok(entries)
    }

    fn call(&mut self, call: &Call, operands: &'a [Expr]) -> Result<Value> {
        let mut values = Vec::with_capacity(operands.len());
        for operand in operands {
            values.push(self.eval(operand)?);
            // The alternative is evaluated only if it is needed.
            match (call.name.as_str(), values.as_slice()) {
                ("or", [present @ Value::Optional(Some(_))]) => return Ok(present.clone()),
                ("orValue", [Value::Optional(Some(value))]) => return Ok(Value::clone(value)),
                _ => {}
            }
        }
        self.apply(call, operands, values)
    }

    fn apply(&mut self, call: &Call, operands: &[Expr], mut values: Vec<Value>) -> Result<Value> {
        let overload = call.overloads.iter().find(|overload| overload.accepts(&values));
        let Overload { cost, run, .. } =
            overload.ok_or_else(|| match call.overloads.is_empty() {
                true => Error::failed(format!("no such overload: {}", call.name)),
                false => Error::no_overload(),
            })?;
        let (price, bytes) = cost.of_call(&values);
        // Kubernetes makes a set of a constant list.
        let is_lookup = *cost == Cost::InList && operands[1].constant.is_some();
        self.meter.charge(if is_lookup { 0 } else { price }, bytes)?;
        if cost.takes_pattern() {
            values[1] = self.pattern(call, &operands[1], values[1].text()?)?;
        }
        let result = match run(&values) {
            Err(Error::Undecided(check)) => {
                let known = self.activation.decisions.iter().find(|(known, _)| *known == *check);
                Extension::Decision(known.ok_or(Error::Undecided(check))?.1.clone()).into()
            }
            result => result?,
        };
        self.meter.charge(0, cost.allocated(&result))?;
        Ok(result)
    }

    fn pattern(&mut self, call: &Call, operand: &Expr, text: &str) -> Result<Value> {
        if operand.literal().is_some() {
            return call.pattern.get_or_init(|| regex::compile(text, regex::LITERAL_BYTES)).clone();
        }
        if let Some(known) = self.patterns.get(text) {
            return known.clone();
        }
        self.meter.charge(0, COMPILATION_BYTES)?;
        let compiled = regex::compile(text, regex::COMPUTED_BYTES);
        if self.patterns.len() >= regex::MAX_CACHED {
            self.patterns.pop_first();
        }
        self.patterns.insert(text.to_owned(), compiled.clone());
        compiled
    }
}

/// The result of `&&`, `||`, `all` or `exists` so far.
struct Outcome {
    decisive: bool,
    result: Result<Value>,
}

impl Outcome {
    fn new(decisive: bool) -> Self {
        Self { decisive, result: Ok(Value::Bool(!decisive)) }
    }

    fn is_decided_by(&mut self, operand: Result<bool>) -> Result<bool> {
        match operand {
            Ok(value) if value == self.decisive => {
                self.result = Ok(Value::Bool(value));
                return Ok(true);
            }
            Err(error @ Error::Failed(_)) if self.result.is_ok() => self.result = Err(error),
            Ok(_) | Err(Error::Failed(_)) => {}
            Err(error) => return Err(error),
        }
        Ok(false)
    }
}

fn too_deep() -> Error {
    Error::failed(format!("operations or values are nested more than {MAX_DEPTH} levels deep"))
}
