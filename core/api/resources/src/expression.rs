//! CEL expressions with Kubernetes' additional functions, for the conditions and rules of admission.
//!
//! ```
//! use quorate_resources::expression::{Expression, Scope};
//! use serde_json::json;
//! let mut scope = Scope::new();
//! scope.set("object", &json!({ "spec": { "replicas": 7 } }));
//! let few = Expression::compile("object.spec.replicas <= 5")?;
//! assert_eq!(few.is_true(&scope), Ok(false));
//! # Ok::<(), String>(())
//! ```

use crate::expression_limits::{self, Depth};
use crate::steps;
use kube_cel::KubeCelExt;
use kube_cel::cel::objects::{Key, Map};
use kube_cel::cel::{Context, Program, Value as Cel};
use serde_json::Value;
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

/// The variable with the values that [`Scope::define`] adds.
const DEFINED: &str = "variables";

/// A compiled expression.
pub struct Expression {
    text: String,
    program: Program,
    /// Depth of the nested loops.
    loops: u32,
    depth: Depth,
}

impl Expression {
    /// Compiles a text.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn compile(text: &str) -> Result<Self, String> {
        expression_limits::compile(text.len(), || {
            let program = Program::compile(text).map_err(|error| error.to_string())?;
            let depth = Depth::of(&program)?;
            let loops = steps::loops(&program.expression().expr);
            Ok(Self { text: text.to_owned(), program, loops, depth })
        })?
    }

    /// Whether the expression is true.
    ///
    /// # Errors
    /// It refers to something that does not exist, is not a boolean, or would take too long with
    /// lists of this length.
    pub fn is_true(&self, scope: &Scope) -> Result<bool, String> {
        match self.value(scope)? {
            Cel::Bool(holds) => Ok(holds),
            other => Err(format!("must be true or false, is {other:?}")),
        }
    }

    /// The value of the expression, if it is a string.
    #[must_use]
    pub fn text(&self, scope: &Scope) -> Option<String> {
        match self.value(scope) {
            Ok(Cel::String(text)) => Some((*text).clone()),
            _ => None,
        }
    }

    fn value(&self, scope: &Scope) -> Result<Cel, String> {
        if steps::most(scope.longest, self.loops) > steps::MAX_STEPS {
            return Err(steps::TOO_MANY.to_owned());
        }
        let value = self.depth.evaluate(|| self.program.execute(&scope.context))?;
        value.map_err(|error| error.to_string())
    }
}

impl fmt::Display for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Expression({:?})", self.text)
    }
}

/// The variables that expressions can use.
pub struct Scope {
    context: Context<'static>,
    defined: HashMap<Key, Cel>,
    /// The length of the longest list in any variable.
    longest: u64,
}

impl Default for Scope {
    fn default() -> Self {
        Self::new()
    }
}

impl Scope {
    /// A scope without variables.
    #[must_use]
    pub fn new() -> Self {
        let context = Context::default().with_all();
        let mut scope = Self { context, defined: HashMap::new(), longest: 1 };
        scope.publish();
        scope
    }

    /// Sets a variable.
    pub fn set(&mut self, name: &str, value: &Value) {
        self.longest = self.longest.max(steps::longest(value));
        self.context.add_variable_from_value(name, convert(value));
    }

    /// Makes the value of an expression available as `variables.name`. If it has no value,
    /// expressions that use the name fail.
    pub fn define(&mut self, name: &str, expression: &Expression) {
        if let Ok(value) = expression.value(self) {
            self.defined.insert(Key::String(Arc::new(name.to_owned())), value);
            self.publish();
        }
    }

    fn publish(&mut self) {
        let map = Arc::new(self.defined.clone());
        self.context.add_variable_from_value(DEFINED, Cel::Map(Map { map }));
    }
}

impl fmt::Debug for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scope").finish_non_exhaustive()
    }
}

fn convert(value: &Value) -> Cel {
    match value {
        Value::Null => Cel::Null,
        Value::Bool(flag) => Cel::Bool(*flag),
        Value::Number(number) => match (number.as_i64(), number.as_u64()) {
            (Some(number), _) => Cel::Int(number),
            (None, Some(number)) => Cel::UInt(number),
            (None, None) => Cel::Float(number.as_f64().unwrap_or(f64::NAN)),
        },
        Value::String(text) => Cel::String(Arc::new(text.clone())),
        Value::Array(items) => Cel::List(Arc::new(items.iter().map(convert).collect())),
        Value::Object(fields) => {
            let entry = |(name, value): (&String, &Value)| {
                (Key::String(Arc::new(name.clone())), convert(value))
            };
            Cel::Map(Map { map: Arc::new(fields.iter().map(entry).collect()) })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn judge(text: &str) -> Result<bool, String> {
        let mut scope = Scope::new();
        let labels = json!({ "app.kubernetes.io/name": "web" });
        let spec = json!({ "replicas": 3, "containers": [{ "image": "a:1" }] });
        scope.set("object", &json!({ "metadata": { "labels": labels }, "spec": spec }));
        scope.set("oldObject", &Value::Null);
        scope.define("images", &Expression::compile("object.spec.containers.map(c, c.image)")?);
        scope.define("broken", &Expression::compile("object.spec.none.of.these")?);
        Expression::compile(text)?.is_true(&scope)
    }

    #[test]
    fn conditions_are_judged_as_kubernetes_does() {
        for (text, holds) in [
            ("object.spec.replicas <= 3 && oldObject == null", true),
            ("object.metadata.labels['app.kubernetes.io/name'] == 'web'", true),
            ("has(object.spec.paused)", false),
            ("variables.images.all(image, image.startsWith('a:'))", true),
            ("quantity('1Gi').isGreaterThan(quantity('1Mi'))", true),
        ] {
            assert_eq!(judge(text), Ok(holds), "{text}");
        }
        let mut scope = Scope::new();
        scope.set("object", &json!({ "list": vec![1; 2000] }));
        let judge_long = |text: &str| Expression::compile(text).unwrap().is_true(&scope);
        assert_eq!(judge_long("object.list.all(a, a == 1)"), Ok(true));
        let squared = judge_long("object.list.all(a, object.list.all(b, a == b))").unwrap_err();
        assert!(squared.contains("cost budget"), "{squared}");
        for text in ["object.spec.replicas", "variables.broken == 1", "object.spec.x > 1", "1 +"] {
            assert!(judge(text).is_err(), "{text}");
        }
    }

    #[test]
    fn deep_expressions_are_evaluated_or_refused() {
        for (text, refusal) in expression_limits::tests::deep_expressions() {
            let judged = judge(&text);
            match refusal {
                Some(refusal) => assert!(judged.unwrap_err().contains(refusal), "{refusal}"),
                None => assert_eq!(judged, Ok(true), "{text}"),
            }
        }
    }
}
