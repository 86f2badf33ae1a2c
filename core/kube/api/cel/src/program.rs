//! Expressions that are ready to be evaluated, and the declarations against which they are checked.

use crate::ast::Expr;
use crate::library::authorizer::{AUTHORIZER, RESOURCE_CHECK};
use crate::types::{Form, LIST, MAP};
use crate::{Activation, Budget, CompileError, Error, Schema, Type, Value};
use crate::{check, estimate, interpret, literals, parser};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The name under which a policy's own variables are found.
pub(crate) const VARIABLES: &str = "variables";

/// The variables that expressions may use, with their types.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    variables: BTreeMap<String, Type>,
    pub(crate) has_patch_types: bool,
}

impl Environment {
    /// Without variables.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Declares a variable.
    pub fn declare(&mut self, name: &str, ty: Type) {
        self.variables.insert(name.to_owned(), ty);
    }

    /// Declares `authorizer` and `authorizer.requestResource`, or takes them away.
    pub fn declare_authorizer(&mut self, is_available: bool) {
        for (name, ty) in
            [("authorizer", AUTHORIZER), ("authorizer.requestResource", RESOURCE_CHECK)]
        {
            if is_available {
                self.declare(name, Type::simple(ty));
            } else {
                self.variables.remove(name);
            }
        }
    }

    /// Declares what only the mutations of a policy may use, or takes it away: `Object{…}`, `JSONPatch{…}` and
    /// `jsonpatch.escapeKey`.
    pub fn declare_patch_types(&mut self, are_available: bool) {
        self.has_patch_types = are_available;
    }

    /// Declares `variables.name`. As in Kubernetes, it keeps its type only as far as that consists of scalars, lists
    /// and maps.
    pub fn define(&mut self, name: &str, ty: &Type) {
        fn plain(ty: &Type) -> Type {
            match ty.name() {
                LIST | MAP => ty.map_parameters(plain),
                name if name.starts_with("google.") || !ty.is_nullable() => ty.clone(),
                _ => Type::DYN,
            }
        }
        let all = self.variables.entry(VARIABLES.to_owned());
        if let Form::Object(all) = &mut all.or_insert_with(|| Type::object(BTreeMap::new())).0 {
            Arc::make_mut(all).fields.insert(name.to_owned(), plain(ty));
        }
    }

    /// Parses and checks an expression, as Kubernetes does with a new one.
    ///
    /// # Errors
    /// The mistakes in its syntax, its types or its literals.
    pub fn compile(&self, source: &str) -> Result<Program, CompileError> {
        let mut program = Program::parse(source)?;
        let mut issues = with_stack(|| check::check(&mut program.tree, self));
        if issues.is_empty() {
            issues = with_stack(|| literals::check(&program.tree));
        }
        if issues.is_empty() { Ok(program) } else { Err(CompileError::new(source, issues)) }
    }

    pub(crate) fn variable(&self, name: &str) -> Option<&Type> {
        self.variables.get(name)
    }
}

/// An expression that can be evaluated.
pub struct Program {
    source: String,
    pub(crate) tree: Expr,
}

impl Program {
    /// Parses an expression without checking its types, as for one that is stored already. Unlike
    /// [`Environment::compile`], this allows the functions that only stored expressions may use.
    ///
    /// # Errors
    /// A mistake in its syntax.
    pub fn parse(source: &str) -> Result<Self, CompileError> {
        let tree = with_stack(|| parser::parse(source))
            .map_err(|issue| CompileError::new(source, vec![issue]))?;
        Ok(Self { source: source.to_owned(), tree })
    }

    /// The type of its value; `dyn` if it was only parsed.
    #[must_use]
    pub fn result_type(&self) -> &Type {
        &self.tree.ty
    }

    /// Whether it refers to a variable.
    #[must_use]
    pub fn mentions(&self, variable: &str) -> bool {
        self.tree.mentions(variable)
    }

    /// The most that a compiled expression may cost, by Kubernetes' estimate, if all its variables have this schema.
    #[must_use]
    pub fn estimated_cost(&self, schema: &Schema) -> u64 {
        with_stack(|| estimate::cost(&self.tree, schema))
    }

    /// Evaluates it, and takes its cost from the budget.
    ///
    /// # Errors
    /// An operation failed, it cost too much, or it needs a decision of the authorizer.
    pub fn evaluate(&self, activation: &Activation, budget: &mut Budget) -> Result<Value, Error> {
        with_stack(|| interpret::evaluate(&self.tree, activation, budget))
    }
}

/// Runs a pass over an expression, on a new stack if this one is short. Without optimization, the deepest expression takes
/// almost 1 MiB.
fn with_stack<T>(pass: impl FnOnce() -> T) -> T {
    const NEEDED: usize = 1536 << 10;
    stacker::maybe_grow(NEEDED, 2 * NEEDED, pass)
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source)
    }
}

impl fmt::Debug for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Program({:?})", self.source)
    }
}
