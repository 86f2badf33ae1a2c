//! Limits on CEL expressions, and the stack that the library needs within them.
//!
//! The library recurses as deep as an expression is nested, with frames of many KiB if it is not optimized, and it
//! panics on some of what it does not support.
//!
//! Invariant: whatever an expression says, compiling and evaluating it ends with a value or an error.

use kube_cel::cel::Program;
use kube_cel::cel::common::ast::{EntryExpr, Expr, IdedEntryExpr, IdedExpr};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The longest expression in bytes, and the most levels of operations.
const MAX_BYTES: usize = 100_000;
const MAX_DEPTH: usize = 250;

/// The stack for parsing: a part for brackets, whose nesting the parser limits itself, and a part for each byte of
/// chains such as `a.b.c` and `1+2+3`. Only the pages that are used take memory.
const PARSER_STACK: usize = 32 << 20;
const PARSER_STACK_PER_BYTE: usize = 2 << 10;
/// The stack for evaluating: a part for functions and the schema, and a part for each level.
const STACK: usize = 512 << 10;
const STACK_PER_LEVEL: usize = 96 << 10;

/// Runs a function that compiles expressions of at most this length. It must drop those that have no [`Depth`].
pub(crate) fn compile<T>(bytes: usize, work: impl FnOnce() -> T) -> Result<T, String> {
    if bytes > MAX_BYTES {
        return Err(format!(
            "a CEL expression has {bytes} bytes, but may have at most {MAX_BYTES}"
        ));
    }
    with_stack(PARSER_STACK + bytes * PARSER_STACK_PER_BYTE, work)
}

/// The levels of operations in an expression that can be evaluated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Depth(usize);

impl Depth {
    /// Fails with the reason if the program cannot be evaluated.
    pub(crate) fn of(program: &Program) -> Result<Self, String> {
        let mut level = vec![&program.expression().expr];
        for depth in 1..=MAX_DEPTH {
            for expression in &level {
                if let Expr::Struct(literal) = expression {
                    let name = &literal.type_name;
                    return Err(format!("{name}{{…}} is not supported: use a map"));
                }
            }
            level = level.into_iter().flat_map(operands).collect();
            if level.is_empty() {
                return Ok(Self(depth));
            }
        }
        Err(format!("has more than {MAX_DEPTH} levels of operations"))
    }

    /// Runs a function that evaluates expressions of at most this depth.
    pub(crate) fn evaluate<T>(self, work: impl FnOnce() -> T) -> Result<T, String> {
        with_stack(STACK + self.0 * STACK_PER_LEVEL, work)
    }
}

fn with_stack<T>(bytes: usize, work: impl FnOnce() -> T) -> Result<T, String> {
    let done = stacker::maybe_grow(bytes, bytes, || catch_unwind(AssertUnwindSafe(work)));
    done.map_err(|_| "a CEL expression uses something that is not supported".to_owned())
}

/// The expressions directly within an expression.
pub(crate) fn operands(expression: &Expr) -> Vec<&Expr> {
    let operands: Vec<&IdedExpr> = match expression {
        Expr::Comprehension(all) => {
            vec![&all.iter_range, &all.accu_init, &all.loop_cond, &all.loop_step, &all.result]
        }
        Expr::Call(call) => call.target.as_deref().into_iter().chain(&call.args).collect(),
        Expr::Select(select) => vec![&select.operand],
        Expr::List(list) => list.elements.iter().collect(),
        Expr::Map(map) => map.entries.iter().flat_map(of_entry).collect(),
        Expr::Struct(fields) => fields.entries.iter().flat_map(of_entry).collect(),
        Expr::Unspecified | Expr::Ident(_) | Expr::Literal(_) => Vec::new(),
    };
    operands.into_iter().map(|operand| &operand.expr).collect()
}

fn of_entry(entry: &IdedEntryExpr) -> Vec<&IdedExpr> {
    match &entry.expr {
        EntryExpr::StructField(field) => vec![&field.value],
        EntryExpr::MapEntry(entry) => vec![&entry.key, &entry.value],
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Expressions at and beyond the limits, each with a part of its refusal; those without one are true.
    pub(crate) fn deep_expressions() -> Vec<(String, Option<&'static str>)> {
        let chain = |first: &str, link: &str, links| format!("{first}{} > 0", link.repeat(links));
        let nested = |open: &str, close: &str, levels| {
            format!("{}true{}", open.repeat(levels), close.repeat(levels))
        };
        vec![
            (chain("1", "+1", MAX_DEPTH - 2), None),
            (format!("'a'{} == 'a'", ".trim()".repeat(MAX_DEPTH - 2)), None),
            (nested("(", ")", 90), None),
            (nested("!(", ")", 80), None),
            (chain("1", "+1", MAX_DEPTH - 1), Some("more than 250 levels")),
            (chain("self", ".a", MAX_BYTES / 2 - 4), Some("more than 250 levels")),
            (chain("1", "+1", MAX_BYTES / 2), Some("at most 100000")),
            (nested("(", ")", 5000), Some("ecursion")),
            ("1 == Tool{}".to_owned(), Some("is not supported")),
        ]
    }

    #[test]
    fn a_panic_of_the_library_is_an_error() {
        let program = Program::compile("Tool{}").unwrap();
        let value = Depth(1).evaluate(|| program.execute(&kube_cel::cel::Context::default()));
        assert!(value.unwrap_err().contains("not supported"));
    }
}
