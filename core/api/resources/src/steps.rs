//! Estimates how many steps a CEL expression may take with a value, before it is evaluated.
//!
//! Kubernetes aborts expressions that exceed a cost budget. Here an evaluation cannot be aborted, so
//! an expression that might take forever, because somebody has sent a very long list, is not started.

use crate::expression_limits::operands;
use kube_cel::cel::common::ast::Expr;
use serde_json::Value;

/// Most steps for one object; they take a few seconds.
pub(crate) const MAX_STEPS: u64 = 2_000_000;
/// Starts like the message of Kubernetes.
pub(crate) const TOO_MANY: &str =
    "running out of cost budget: a list in this object is too long for its rules";

/// Depth of the nested loops in an expression.
pub(crate) fn loops(expression: &Expr) -> u32 {
    match expression {
        Expr::Comprehension(all) => {
            let within = loops(&all.loop_step.expr).max(loops(&all.loop_cond.expr));
            let before = loops(&all.iter_range.expr).max(loops(&all.accu_init.expr));
            before.max(within + 1).max(loops(&all.result.expr))
        }
        _ => operands(expression).into_iter().map(loops).max().unwrap_or(0),
    }
}

/// The length of the longest list or map in a value; at least one.
pub(crate) fn longest(value: &Value) -> u64 {
    let (own, inner) = match value {
        Value::Array(items) => (items.len(), items.iter().map(longest).max()),
        Value::Object(fields) => (fields.len(), fields.values().map(longest).max()),
        _ => (1, None),
    };
    inner.unwrap_or(1).max(own as u64)
}

/// Most steps of an expression with loops nested this deep, if each of them runs over the longest list.
pub(crate) fn most(longest: u64, loops: u32) -> u64 {
    longest.saturating_pow(loops)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube_cel::cel::Program;
    use serde_json::json;

    #[test]
    fn loops_are_counted_where_they_lie_within_each_other() {
        for (text, count) in [
            ("self.a > 1", 0),
            ("self.a.all(x, x > 1) && self.b.exists(x, x > 1)", 1),
            ("self.a.filter(x, x > 1).map(x, x + 1).size() > 1", 1),
            ("self.a.all(x, self.b.exists_one(y, x == y))", 2),
            ("self.a.all(x, [self.b.exists(y, x.map(z, z) == y)] == [true])", 3),
        ] {
            let program = Program::compile(text).unwrap();
            assert_eq!(loops(&program.expression().expr), count, "{text}");
        }
        assert_eq!(longest(&json!({ "a": [[1, 2, 3], { "b": 1 }], "c": "long text" })), 3);
        assert_eq!((most(1000, 0), most(1000, 2), most(9, 99)), (1, 1_000_000, u64::MAX));
    }
}
