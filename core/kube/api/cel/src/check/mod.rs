//! The type checker. It notes the type of each node and the overloads that each call may mean.

mod unify;

use crate::ast::{Call, Expr, Kind, Macro, Selection};
use crate::error::Issue;
use crate::library::{self, Overload};
use crate::types::{DENOTED, Form, LIST, MAP};
use crate::{Environment, Type, Value};
use std::slice::from_ref;
use std::sync::Arc;
use unify::{Substitution, more_general};

pub(crate) fn check(tree: &mut Expr, environment: &Environment) -> Vec<Issue> {
    let (types, locals, issues) = (Substitution::default(), Vec::new(), Vec::new());
    let mut checker = Checker { environment, types, locals, issues };
    checker.check(tree);
    checker.settle(tree);
    checker.issues
}

struct Checker<'e> {
    environment: &'e Environment,
    types: Substitution,
    locals: Vec<(String, Type)>,
    issues: Vec<Issue>,
}

impl Checker<'_> {
    fn check(&mut self, expr: &mut Expr) {
        let outer = self.locals.len();
        for (index, operand) in expr.operands.iter_mut().enumerate() {
            self.check(operand);
            if let (0, Kind::Comprehension(kind, variables)) = (index, &expr.kind) {
                self.declare(*kind, variables, operand);
            }
        }
        let ty = self.type_of(expr);
        expr.ty = self.types.resolve(&ty);
        self.locals.truncate(outer);
    }

    /// Gives every node its final type, in which what is still unknown is `dyn`.
    fn settle(&self, expr: &mut Expr) {
        fn without_variables(ty: &Type) -> Type {
            if ty.is_dyn() { Type::DYN } else { ty.map_parameters(without_variables) }
        }
        expr.ty = without_variables(&self.types.resolve(&expr.ty));
        for operand in &mut expr.operands {
            self.settle(operand);
        }
    }

    /// The type of a node whose operands are checked.
    fn type_of(&mut self, expr: &mut Expr) -> Type {
        let (at, operands) = (expr.at, expr.operands.as_slice());
        match &mut expr.kind {
            Kind::Literal(value) => Type::simple(value.type_name()),
            Kind::Ident(name) => self.variable(at, name),
            Kind::Select(field, selection) => {
                self.select(at, &operands[0].ty, field.as_str().unwrap_or_default(), *selection)
            }
            Kind::Call(call) => self.call(at, call, operands),
            Kind::List => Type::list(self.join(operands.iter())),
            Kind::Map => {
                let keys = self.join(operands.iter().step_by(2));
                Type::map(keys, self.join(operands.iter().skip(1).step_by(2)))
            }
            Kind::Message(name) => self.message(at, name, operands),
            Kind::IfPresent => self.present(&operands[0]),
            Kind::And | Kind::Or => {
                operands.iter().for_each(|operand| self.require(operand, &Type::BOOL));
                Type::BOOL
            }
            Kind::Conditional => {
                let (actual, result) = (types_of(operands), self.types.fresh());
                match self.types.unify(&actual, &[Type::BOOL, result.clone(), result.clone()]) {
                    true => result,
                    false => self.no_overload(at, "_?_:_", false, &actual),
                }
            }
            Kind::Comprehension(kind, variables) => {
                self.comprehension(at, *kind, variables.len(), operands)
            }
        }
    }

    fn variable(&mut self, at: usize, name: &str) -> Type {
        let local = self.locals.iter().rfind(|(local, _)| local == name).map(|(_, ty)| ty);
        match local.or_else(|| self.environment.variable(name)) {
            Some(ty) => ty.clone(),
            None if DENOTED.contains(&name) => Type::simple("type"),
            None => self.undeclared(at, name),
        }
    }

    fn select(&mut self, at: usize, operand: &Type, field: &str, selection: Selection) -> Type {
        let target = operand.present().unwrap_or(operand);
        let ty = match &target.0 {
            Form::Generic(MAP, parameters) => parameters[1].clone(),
            Form::Object(object) => match object.field(field) {
                Some(ty) => ty.clone(),
                None => self.report(at, format!("undefined field '{field}'")),
            },
            Form::Message(name) => self.message_field(at, name, field),
            Form::Dyn | Form::Variable(_) => Type::DYN,
            _ => self.report(at, format!("type '{target}' does not support field selection")),
        };
        match selection {
            Selection::Presence => Type::BOOL,
            Selection::Required if operand.present().is_none() => ty,
            _ => ty.optional(),
        }
    }

    fn message(&mut self, at: usize, name: &Arc<str>, operands: &[Expr]) -> Type {
        if !self.environment.has_patch_types {
            return self.undeclared(at, name);
        }
        for pair in operands.chunks_exact(2) {
            let field = pair[0].literal().and_then(Value::as_str).unwrap_or_default();
            let wanted = self.message_field(pair[0].at, name, field);
            self.require(&pair[1], &wanted);
        }
        Type(Form::Message(Arc::clone(name)))
    }

    fn message_field(&mut self, at: usize, message: &str, field: &str) -> Type {
        Type::of_message_field(message, field)
            .unwrap_or_else(|| self.report(at, format!("undefined field '{field}'")))
    }

    fn call(&mut self, at: usize, call: &mut Call, operands: &[Expr]) -> Type {
        let is_hidden = call.name.starts_with("jsonpatch.") && !self.environment.has_patch_types;
        if is_hidden || library::overloads(&call.name).iter().all(|it| it.is_stored_only) {
            return self.undeclared(at, &call.name);
        }
        let (actual, mut result) = (types_of(operands), None);
        call.overloads.retain(|overload| {
            let Some(ty) = self.apply(overload, &actual) else { return false };
            let is_ambiguous = result.as_ref().is_some_and(|other| *other != ty);
            result = Some(if is_ambiguous { Type::DYN } else { ty });
            true
        });
        result.unwrap_or_else(|| self.no_overload(at, &call.name, call.is_member, &actual))
    }

    /// The result of an overload, if it takes such arguments.
    fn apply(&mut self, overload: &Overload, actual: &[Type]) -> Option<Type> {
        fn instantiate(ty: &Type, first: usize) -> Type {
            match ty.0 {
                Form::Variable(index) => Type(Form::Variable(first + index)),
                _ => ty.map_parameters(|inner| instantiate(inner, first)),
            }
        }
        let first = self.types.reserve(library::TYPE_PARAMETERS);
        let wanted: Vec<Type> =
            overload.parameters.iter().map(|ty| instantiate(ty, first)).collect();
        let fits = !overload.is_stored_only && self.types.unify(actual, &wanted);
        fits.then(|| self.types.resolve(&instantiate(&overload.result, first)))
    }

    /// The type that the items of a literal have in common.
    fn join<'x>(&mut self, items: impl Iterator<Item = &'x Expr>) -> Type {
        let joined = items.map(|item| item.ty.clone()).reduce(|common, next| {
            match self.types.unify(from_ref(&common), from_ref(&next)) {
                true => more_general(&common, &next).clone(),
                false => Type::DYN,
            }
        });
        joined.unwrap_or_else(|| self.types.fresh())
    }

    /// The type within an expression that must be optional.
    fn present(&mut self, expr: &Expr) -> Type {
        if expr.ty.present().is_none() {
            self.require(expr, &Type::DYN.optional());
        }
        expr.ty.present().cloned().unwrap_or(Type::DYN)
    }

    /// Declares the variables of a comprehension.
    fn declare(&mut self, kind: Macro, variables: &[String], range: &Expr) {
        let types = match (range.ty.name(), range.ty.parameters()) {
            _ if matches!(kind, Macro::OptMap | Macro::OptFlatMap) => {
                [self.present(range), Type::DYN]
            }
            (LIST, [item]) if variables.len() == 1 => [item.clone(), Type::DYN],
            (LIST, [item]) => [Type::INT, item.clone()],
            (MAP, [key, value]) => [key.clone(), value.clone()],
            ("dyn", _) => [Type::DYN; 2],
            _ => {
                let message = format!(
                    "expression of type '{}' cannot be range of a comprehension (must be list, map, or dynamic)",
                    range.ty
                );
                [self.report(range.at, message), Type::DYN]
            }
        };
        self.locals.extend(variables.iter().cloned().zip(types));
    }

    fn comprehension(
        &mut self,
        at: usize,
        kind: Macro,
        variables: usize,
        operands: &[Expr],
    ) -> Type {
        let [_range, filter @ .., body] = operands else { return Type::DYN };
        filter.iter().for_each(|filter| self.require(filter, &Type::BOOL));
        let first = self.locals[self.locals.len() - variables].1.clone();
        match kind {
            Macro::All | Macro::Exists | Macro::ExistsOne | Macro::Filter => {
                self.require(body, &Type::BOOL);
                if kind == Macro::Filter { Type::list(first) } else { Type::BOOL }
            }
            Macro::Map => Type::list(body.ty.clone()),
            Macro::TransformMap => Type::map(first, body.ty.clone()),
            Macro::TransformMapEntry => {
                let entries = Type::map(self.types.fresh(), self.types.fresh());
                self.require(body, &entries);
                entries
            }
            Macro::OptMap => body.ty.clone().optional(),
            Macro::OptFlatMap => self.present(body).optional(),
            Macro::SortBy => {
                let keys = [Type::list(body.ty.clone())];
                if library::overloads("sort").iter().any(|it| self.apply(it, &keys).is_some()) {
                    Type::list(first)
                } else {
                    self.report(at, format!("cannot sort by keys of type '{}'", body.ty))
                }
            }
        }
    }

    fn require(&mut self, expr: &Expr, wanted: &Type) {
        if !self.types.unify(from_ref(&expr.ty), from_ref(wanted)) {
            self.report(expr.at, format!("expected type '{wanted}' but found '{}'", expr.ty));
        }
    }

    fn no_overload(&mut self, at: usize, name: &str, is_member: bool, actual: &[Type]) -> Type {
        let mut names = actual.iter().map(|ty| self.types.resolve(ty).to_string());
        let receiver =
            if is_member { names.next().unwrap_or_default() + "." } else { String::new() };
        let arguments = names.collect::<Vec<_>>().join(", ");
        self.report(
            at,
            format!("found no matching overload for '{name}' applied to '{receiver}({arguments})'"),
        )
    }

    fn undeclared(&mut self, at: usize, name: &str) -> Type {
        self.report(at, format!("undeclared reference to '{name}' (in container '')"))
    }

    /// Notes a mistake. The result is `dyn`, so that it causes no further ones.
    fn report(&mut self, at: usize, message: String) -> Type {
        self.issues.push(Issue::new(at, message));
        Type::DYN
    }
}

fn types_of(operands: &[Expr]) -> Vec<Type> {
    operands.iter().map(|operand| operand.ty.clone()).collect()
}
