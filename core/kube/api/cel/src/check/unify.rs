//! Infers type variables.
//!
//! Types can double with each operation. Every function here therefore looks at no more than [`MAX_NODES`] parts of a
//! type, and takes the rest for `dyn`.

use crate::Type;
use crate::types::Form;

const MAX_NODES: usize = 128;

/// What the type variables stand for.
#[derive(Default)]
pub(super) struct Substitution {
    bound: Vec<Option<Type>>,
    /// What the current attempt has overwritten.
    undo: Vec<(usize, Option<Type>)>,
    nodes_left: usize,
}

impl Substitution {
    /// Reserves variables and returns the first.
    pub(super) fn reserve(&mut self, count: usize) -> usize {
        self.bound.resize(self.bound.len() + count, None);
        self.bound.len() - count
    }

    pub(super) fn fresh(&mut self) -> Type {
        Type(Form::Variable(self.reserve(1)))
    }

    /// Whether the types fit pairwise. If so, the variables in them stay bound accordingly.
    pub(super) fn unify(&mut self, actual: &[Type], wanted: &[Type]) -> bool {
        self.undo.clear();
        self.nodes_left = MAX_NODES;
        let fits = self.all_fit(actual, wanted);
        while !fits && let Some((variable, before)) = self.undo.pop() {
            self.bound[variable] = before;
        }
        fits
    }

    /// Replaces the variables that are bound.
    pub(super) fn resolve(&self, ty: &Type) -> Type {
        self.resolve_within(ty, &mut { MAX_NODES })
    }

    fn resolve_within(&self, ty: &Type, nodes_left: &mut usize) -> Type {
        let Some(left) = nodes_left.checked_sub(1) else { return Type::DYN };
        *nodes_left = left;
        match &ty.0 {
            Form::Variable(variable) if let Some(bound) = &self.bound[*variable] => {
                self.resolve_within(bound, nodes_left)
            }
            _ => ty.map_parameters(|inner| self.resolve_within(inner, nodes_left)),
        }
    }

    fn all_fit(&mut self, left: &[Type], right: &[Type]) -> bool {
        left.len() == right.len() && left.iter().zip(right).all(|(a, b)| self.fits(a, b))
    }

    fn fits(&mut self, left: &Type, right: &Type) -> bool {
        let Some(nodes_left) = self.nodes_left.checked_sub(1) else { return true };
        self.nodes_left = nodes_left;
        match (&left.0, &right.0) {
            (_, Form::Variable(variable)) => self.bind(*variable, left),
            (Form::Variable(variable), _) => self.bind(*variable, right),
            (Form::Dyn, _) | (_, Form::Dyn) => true,
            _ if *left == Type::NULL => right.is_nullable(),
            _ if *right == Type::NULL => left.is_nullable(),
            (Form::Generic(a, inner), Form::Generic(b, other)) => {
                a == b && self.all_fit(inner, other)
            }
            _ => left == right,
        }
    }

    fn bind(&mut self, variable: usize, ty: &Type) -> bool {
        let resolved = self.resolve(ty);
        if resolved.0 == Form::Variable(variable) {
            return true;
        }
        let wider = match self.bound[variable].clone() {
            Some(bound) if self.fits(ty, &bound) => more_general(ty, &bound).clone(),
            Some(_) => return false,
            None if occurs(variable, &resolved) => return false,
            None => ty.clone(),
        };
        if !occurs(variable, &wider) && !occurs(variable, &self.resolve(&wider)) {
            self.undo.push((variable, self.bound[variable].replace(wider)));
        }
        true
    }
}

fn occurs(variable: usize, ty: &Type) -> bool {
    ty.0 == Form::Variable(variable) || ty.parameters().iter().any(|inner| occurs(variable, inner))
}

/// Of two types that fit, the one that says less.
pub(super) fn more_general<'t>(first: &'t Type, second: &'t Type) -> &'t Type {
    if covers(first, second) { first } else { second }
}

fn covers(general: &Type, special: &Type) -> bool {
    let mut parameters = general.parameters().iter().zip(special.parameters());
    general.is_dyn() || general.name() == special.name() && parameters.all(|(a, b)| covers(a, b))
}
