//! The values of variables.

use crate::error::Result;
use crate::library::authorizer::{AUTHORIZER, RESOURCE_CHECK};
use crate::{AccessCheck, Decision, Program, Value};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// The values of the variables for one evaluation or more.
#[derive(Clone, Debug, Default)]
pub struct Activation {
    pub(crate) values: BTreeMap<String, Value>,
    pub(crate) defined: BTreeMap<String, Defined>,
    pub(crate) decisions: Vec<(AccessCheck, Decision)>,
}

/// One of a policy's `variables`.
#[derive(Clone, Debug)]
pub(crate) struct Defined {
    /// How many were defined before it. It can use only those.
    pub(crate) position: usize,
    pub(crate) program: Arc<Program>,
    pub(crate) value: OnceLock<Result<Value>>,
}

impl Activation {
    /// Without variables.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets a variable.
    pub fn bind(&mut self, name: &str, value: Value) {
        self.values.insert(name.to_owned(), value);
    }

    /// Sets `authorizer`, and `authorizer.requestResource` to a check of this resource.
    pub fn bind_authorizer(&mut self, resource: AccessCheck) {
        self.bind("authorizer", AccessCheck::default().into_value(AUTHORIZER));
        self.bind("authorizer.requestResource", resource.into_value(RESOURCE_CHECK));
    }

    /// Sets `variables.name` to an expression, which is evaluated when it is first needed.
    pub fn define(&mut self, name: &str, program: Arc<Program>) {
        let defined = Defined { position: self.defined.len(), program, value: OnceLock::new() };
        self.defined.entry(name.to_owned()).or_insert(defined);
    }

    /// Gives the answer for which [`Error::Undecided`](crate::Error::Undecided) has asked.
    pub fn decide(&mut self, check: AccessCheck, decision: Decision) {
        self.decisions.push((check, decision));
    }
}
