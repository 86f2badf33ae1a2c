//! The syntax tree. Macros are nodes of their own, and are not expanded.

use crate::error::Result;
use crate::library::Overload;
use crate::{Type, Value};
use std::sync::{Arc, OnceLock};

#[derive(Debug)]
pub(crate) struct Expr {
    /// The offset at which errors point.
    pub(crate) at: usize,
    /// The levels of the tree from here down.
    pub(crate) height: usize,
    /// `dyn` until it is checked.
    pub(crate) ty: Type,
    pub(crate) kind: Kind,
    /// What they mean is told at each [`Kind`].
    pub(crate) operands: Vec<Expr>,
    /// The value of a list or map of constants.
    pub(crate) constant: Option<Value>,
}

#[derive(Debug)]
pub(crate) enum Kind {
    Literal(Value),
    Ident(String),
    /// A field, as a string, of the only operand.
    Select(Value, Selection),
    /// The receiver, if there is one, and the arguments.
    Call(Box<Call>),
    /// The items.
    List,
    /// Keys and values in turns.
    Map,
    /// `Object.spec{…}` or `JSONPatch{…}`, with the name of its type: field names, as strings, and values in turns.
    Message(Arc<str>),
    /// `?item` in a list or `?key: value` in a map: the operand is optional, and left out if it has no value.
    IfPresent,
    /// Two or more operands.
    And,
    /// Two or more operands.
    Or,
    /// The condition and both branches.
    Conditional,
    /// The range, the filter if there is one, and the body. The names are those of one or two variables.
    Comprehension(Macro, Vec<String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Selection {
    /// `a.b`
    Required,
    /// `a.?b`
    Optional,
    /// `has(a.b)`
    Presence,
}

#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) name: String,
    pub(crate) is_member: bool,
    /// Those that may apply; the type checker narrows them down.
    pub(crate) overloads: Vec<&'static Overload>,
    /// Its regular expression if that is a literal, compiled when it is first needed.
    pub(crate) pattern: OnceLock<Result<Value>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Macro {
    All,
    Exists,
    ExistsOne,
    Filter,
    /// `map` and `transformList`.
    Map,
    TransformMap,
    TransformMapEntry,
    SortBy,
    OptMap,
    OptFlatMap,
}

impl Macro {
    /// The macro that a method call stands for, and the number of its variables.
    pub(crate) fn of(name: &str, arguments: usize) -> Option<(Self, usize)> {
        Some(match (name, arguments) {
            ("all", 2 | 3) => (Self::All, arguments - 1),
            ("exists", 2 | 3) => (Self::Exists, arguments - 1),
            ("exists_one", 2 | 3) | ("existsOne", 3) => (Self::ExistsOne, arguments - 1),
            ("filter", 2) => (Self::Filter, 1),
            ("map", 2 | 3) => (Self::Map, 1),
            ("transformList", 3 | 4) => (Self::Map, 2),
            ("transformMap", 3 | 4) => (Self::TransformMap, 2),
            ("transformMapEntry", 3 | 4) => (Self::TransformMapEntry, 2),
            ("sortBy", 2) => (Self::SortBy, 1),
            ("optMap", 2) => (Self::OptMap, 1),
            ("optFlatMap", 2) => (Self::OptFlatMap, 1),
            _ => return None,
        })
    }

    /// What its expansion costs in Kubernetes besides the operands: once, and for each item.
    pub(crate) fn overhead(self) -> (u64, u64) {
        match self {
            Self::All => (1, 3),
            Self::Exists => (1, 4),
            Self::ExistsOne => (2, 2),
            Self::Filter => (11, 13),
            Self::Map | Self::SortBy => (11, 12),
            Self::TransformMap => (31, 3),
            Self::TransformMapEntry => (31, 2),
            Self::OptMap => (13, 0),
            Self::OptFlatMap => (12, 0),
        }
    }
}

impl Expr {
    pub(crate) fn literal(&self) -> Option<&Value> {
        match &self.kind {
            Kind::Literal(value) => Some(value),
            _ => None,
        }
    }

    /// Its value, if it consists of literals.
    pub(crate) fn as_constant(&self) -> Option<&Value> {
        self.literal().or(self.constant.as_ref())
    }

    /// Whether a variable of this name occurs in it.
    pub(crate) fn mentions(&self, variable: &str) -> bool {
        matches!(&self.kind, Kind::Ident(name) if name == variable)
            || self.operands.iter().any(|operand| operand.mentions(variable))
    }
}
