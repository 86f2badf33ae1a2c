//! Estimates the highest cost of a checked expression from the sizes that a schema allows.
//!
//! The estimate decides whether a definition is accepted, so it follows Kubernetes' also where that is coarse: a size
//! that cannot be traced to the schema is unbounded, and a path that does not begin at a variable begins at the root.

use crate::ast::{Call, Expr, Kind, Macro, Selection};
use crate::cost::{Cost, TRAVERSAL, scaled};
use crate::library::formats::FORMAT;
use crate::library::url::URL;
use crate::types::{DURATION, LIST, MAP, TIMESTAMP};
use crate::{Schema, Type, Value};

const UNBOUNDED: u64 = u64::MAX;
const LIST_LITERAL: u64 = 10;
const MAP_LITERAL: u64 = 30;
const MESSAGE_LITERAL: u64 = 40;
const FORMAT_COMPARISON: u64 = 7;

pub(crate) fn cost(tree: &Expr, root: &Schema) -> u64 {
    Estimator { root, locals: Vec::new() }.estimate(tree).cost
}

/// What is known about an expression.
#[derive(Clone, Copy, Default)]
struct Estimate<'s> {
    cost: u64,
    size: Option<u64>,
    path: Path<'s>,
    /// The largest key and the largest value of a list or map that the expression has made.
    entries: Option<(u64, u64)>,
}

/// Where a value is found in the schema.
#[derive(Clone, Copy, Default)]
enum Path<'s> {
    /// It is computed.
    #[default]
    None,
    Unknown,
    At(&'s Schema),
}

impl Path<'_> {
    fn size(self) -> Option<u64> {
        if let Self::At(schema) = self { Some(schema.max_size) } else { None }
    }
}

impl Estimate<'_> {
    fn costing(cost: u64) -> Self {
        Self { cost, ..Self::default() }
    }

    fn max_size(&self) -> u64 {
        self.size.unwrap_or(UNBOUNDED)
    }

    /// The entries of a value that has those of both.
    fn entries_with(&self, other: &Self) -> Option<(u64, u64)> {
        self.entries.zip(other.entries).map(|(a, b)| (a.0.max(b.0), a.1.max(b.1)))
    }
}

struct Estimator<'s> {
    root: &'s Schema,
    locals: Vec<(&'s str, Estimate<'s>)>,
}

impl<'s> Estimator<'s> {
    fn estimate(&mut self, expr: &'s Expr) -> Estimate<'s> {
        let (outer, mut operands) = (self.locals.len(), Vec::new());
        for operand in &expr.operands {
            operands.push(self.estimate(operand));
            if let ([range], Kind::Comprehension(kind, variables)) = (&operands[..], &expr.kind) {
                self.declare(*kind, variables, &operand.ty, range);
            }
        }
        let mut estimate = self.combine(expr, &operands);
        self.locals.truncate(outer);
        estimate.size = estimate.size.or(estimate.path.size()).or(is_scalar(&expr.ty).then_some(1));
        estimate
    }

    fn combine(&self, expr: &Expr, operands: &[Estimate<'s>]) -> Estimate<'s> {
        let largest = |first, step| {
            operands.iter().skip(first).step_by(step).map(Estimate::max_size).max().unwrap_or(0)
        };
        let collection = |base: u64, size: usize, entries| Estimate {
            size: Some(size as u64),
            entries: Some(entries),
            ..Estimate::costing(sum(operands).saturating_add(base))
        };
        match (&expr.kind, operands) {
            (Kind::Literal(value), _) => {
                Estimate { size: Some(value.size() as u64), ..Estimate::default() }
            }
            (Kind::Ident(name), _) => match self.locals.iter().rfind(|(local, _)| local == name) {
                Some((_, local)) => Estimate { cost: 1, ..*local },
                None => Estimate { path: Path::At(self.root), ..Estimate::costing(1) },
            },
            (Kind::Select(field, Selection::Required), [operand]) => {
                let is_typed = matches!(expr.operands[0].ty.name(), MAP | "object");
                let path = self.step(operand.path, |schema| schema.field(field.as_str()?));
                Estimate { path, ..Estimate::costing(operand.cost.saturating_add(is_typed.into())) }
            }
            (Kind::Select(_, Selection::Optional), _) => {
                Estimate::costing(sum(operands).saturating_add(1))
            }
            (Kind::Call(call), _) => self.call(call, &expr.operands, operands),
            (Kind::List, _) => collection(LIST_LITERAL, operands.len(), (1, largest(0, 1))),
            (Kind::Map, _) => {
                collection(MAP_LITERAL, operands.len() / 2, (largest(0, 2), largest(1, 2)))
            }
            (Kind::Message(_), _) => {
                Estimate::costing(sum(operands).saturating_add(MESSAGE_LITERAL))
            }
            (Kind::Conditional, [condition, then, otherwise]) => Estimate {
                size: Some(largest(1, 1)),
                entries: then.entries_with(otherwise),
                ..Estimate::costing(condition.cost.saturating_add(then.cost.max(otherwise.cost)))
            },
            (Kind::Comprehension(kind, _), [range, inner @ ..]) => {
                self.comprehension(*kind, range, inner)
            }
            _ => Estimate::costing(sum(operands)),
        }
    }

    fn step(
        &self,
        path: Path<'s>,
        down: impl FnOnce(&'s Schema) -> Option<&'s Schema>,
    ) -> Path<'s> {
        match path {
            Path::None => Path::At(self.root),
            Path::Unknown => Path::Unknown,
            Path::At(schema) => down(schema).map_or(Path::Unknown, Path::At),
        }
    }

    fn declare(&mut self, kind: Macro, variables: &'s [String], ty: &Type, range: &Estimate<'s>) {
        let variable = |path: Path<'s>, size| Estimate {
            path,
            size: path.size().or(size),
            ..Estimate::default()
        };
        let (keys, values) = range.entries.unzip();
        let key = variable(self.step(range.path, Schema::key), keys);
        let value = variable(self.step(range.path, Schema::element), values);
        let all = match variables.len() {
            _ if matches!(kind, Macro::OptMap | Macro::OptFlatMap) => [Estimate::default(); 2],
            1 if ty.name() == LIST => [value; 2],
            _ => [key, value],
        };
        self.locals.extend(variables.iter().map(String::as_str).zip(all));
    }

    fn comprehension(
        &self,
        kind: Macro,
        range: &Estimate<'s>,
        inner: &[Estimate<'s>],
    ) -> Estimate<'s> {
        let (once, per_item) = kind.overhead();
        let repeated = match kind {
            // The expansion evaluates the range twice.
            Macro::OptMap | Macro::OptFlatMap => sum(inner).saturating_add(range.cost),
            _ => range.max_size().saturating_mul(sum(inner).saturating_add(per_item)),
        };
        let estimate = Estimate::costing(range.cost.saturating_add(repeated).saturating_add(once));
        let item = match kind {
            Macro::Filter => self.locals.last().map(|(_, variable)| variable),
            Macro::Map => inner.last(),
            Macro::TransformMap | Macro::TransformMapEntry => None,
            _ => return estimate,
        };
        Estimate { size: range.size, entries: item.map(|item| (1, item.max_size())), ..estimate }
    }

    /// A call costs as much as the dearest overload that it may mean.
    fn call(&self, call: &Call, exprs: &[Expr], operands: &[Estimate<'s>]) -> Estimate<'s> {
        let all = call.overloads.iter().map(|it| self.overload(call, it.cost, exprs, operands));
        let dearest = all.reduce(|a, b| Estimate {
            cost: a.cost.max(b.cost),
            size: a.size.max(b.size),
            path: if matches!(b.path, Path::None) { a.path } else { b.path },
            entries: a.entries.or(b.entries),
        });
        let dearest = dearest.unwrap_or_default();
        Estimate { cost: dearest.cost.saturating_add(sum(operands)), ..dearest }
    }

    /// The estimate for a function itself, without its operands.
    fn overload(
        &self,
        call: &Call,
        cost: Cost,
        exprs: &[Expr],
        operands: &[Estimate<'s>],
    ) -> Estimate<'s> {
        let size = |index: usize| operands.get(index).map_or(0, Estimate::max_size);
        let literal = |index: usize| exprs.get(index).and_then(Expr::literal);
        let plain = Estimate::costing(cost.with_sizes(&size));
        let sized = |size: u64| Estimate { size: Some(size), ..plain };
        let (Some(first), Some(Expr { ty, .. })) = (operands.first(), exprs.first()) else {
            return plain;
        };
        let item_size = match first.path {
            Path::At(schema) => schema.element().map_or(UNBOUNDED, |item| item.max_size),
            _ => UNBOUNDED,
        };
        match cost {
            Cost::Identity => Estimate { size: first.size, entries: first.entries, ..plain },
            Cost::Index if call.name == "_[_]" && ty.present().is_none() => {
                let path = self.step(first.path, Schema::element);
                Estimate { path, size: first.entries.map(|(_, value)| value), ..plain }
            }
            Cost::Copy { factor, extra } => {
                sized(size(0).saturating_mul(factor.into()).saturating_add(extra.into()))
            }
            Cost::Split => match literal(2) {
                Some(Value::Int(limit)) => sized(limit.cast_unsigned()),
                _ => sized(size(0)),
            },
            Cost::Replace => {
                sized(replaced(size(0), literal(1).map_or(0, Value::size) as u64, size(2)))
            }
            Cost::Match if !call.is_member => Estimate::costing(1),
            Cost::Find => sized(size(0)),
            Cost::Compare if call.name == "_==_" && exprs[1].ty == *ty && is_opaque(ty) => {
                Estimate::costing(match ty.name() {
                    URL => scaled(operands[1].size.unwrap_or(1), TRAVERSAL),
                    FORMAT => FORMAT_COMPARISON,
                    _ => 1,
                })
            }
            Cost::ConcatStrings | Cost::ConcatLists => Estimate {
                entries: first.entries_with(&operands[1]),
                ..sized(size(0).saturating_add(size(1)))
            },
            Cost::Search => Estimate::costing(match ty.parameters().first().map(Type::name) {
                Some("string" | "bytes") => {
                    size(0).saturating_mul(scaled(item_size, TRAVERSAL) + 1)
                }
                Some(_) => size(0),
                None => scaled(size(0), TRAVERSAL),
            }),
            Cost::Join => {
                let items = if ty.is_dyn() { 0 } else { size(0).saturating_mul(item_size) };
                let joined =
                    items.saturating_add(size(0).saturating_sub(1).saturating_mul(size(1)));
                Estimate { cost: scaled(joined, TRAVERSAL), ..sized(joined) }
            }
            _ => plain,
        }
    }
}

fn sum(estimates: &[Estimate<'_>]) -> u64 {
    estimates.iter().map(|estimate| estimate.cost).fold(0, u64::saturating_add)
}

/// The longest result of `replace`.
fn replaced(text: u64, shortest_old: u64, longest_new: u64) -> u64 {
    match shortest_old {
        0 => text.saturating_add(1).saturating_mul(longest_new).saturating_add(text),
        _ if longest_new <= shortest_old => text,
        _ => text.div_ceil(shortest_old).saturating_mul(longest_new),
    }
}

fn is_scalar(ty: &Type) -> bool {
    matches!(ty.name(), "bool" | "double" | "int" | "uint" | DURATION | TIMESTAMP)
        || ty.present().is_some_and(is_scalar)
}

/// Whether it is a type of Kubernetes' libraries.
fn is_opaque(ty: &Type) -> bool {
    ty.name().starts_with("kubernetes.") || ty.name().starts_with("net.")
}
