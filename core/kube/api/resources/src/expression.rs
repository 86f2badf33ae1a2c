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

use quorate_cel::{Activation, Budget, Program};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// The variable with the values that [`Scope::define`] adds.
const DEFINED: &str = "variables";

/// A compiled expression. Its types are not checked before it is evaluated.
#[derive(Debug)]
pub struct Expression(Program);

impl Expression {
    /// Compiles a text.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn compile(text: &str) -> Result<Self, String> {
        Program::parse(text).map(Self).map_err(|error| error.to_string())
    }

    /// Whether the expression is true.
    ///
    /// # Errors
    /// It refers to something that does not exist, is not a boolean, or exceeds the cost limit.
    pub fn is_true(&self, scope: &Scope) -> Result<bool, String> {
        let value = self.value(scope)?;
        value.as_bool().ok_or_else(|| format!("must be true or false, is a {}", value.type_name()))
    }

    /// The value of the expression, if it is a string.
    #[must_use]
    pub fn text(&self, scope: &Scope) -> Option<String> {
        self.value(scope).ok()?.as_str().map(str::to_owned)
    }

    fn value(&self, scope: &Scope) -> Result<quorate_cel::Value, String> {
        let mut budget = Budget::VALIDATION;
        self.0.evaluate(&scope.activation, &mut budget).map_err(|error| error.to_string())
    }
}

impl fmt::Display for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// The variables that expressions can use.
#[derive(Default)]
pub struct Scope {
    activation: Activation,
    defined: BTreeMap<String, quorate_cel::Value>,
}

impl Scope {
    /// A scope without variables.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets a variable.
    pub fn set(&mut self, name: &str, value: &Value) {
        self.activation.bind(name, quorate_cel::Value::from_json(value));
    }

    /// Makes the value of an expression available as `variables.name`. If it has no value,
    /// expressions that use the name fail.
    pub fn define(&mut self, name: &str, expression: &Expression) {
        if let Ok(value) = expression.value(self) {
            self.defined.insert(name.to_owned(), value);
            let all = self.defined.iter().map(|(name, value)| (name.as_str(), value.clone()));
            self.activation.bind(DEFINED, quorate_cel::Value::from_fields(all));
        }
    }
}

impl fmt::Debug for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Scope").finish_non_exhaustive()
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
        assert!(squared.contains("cost limit"), "{squared}");
        for text in ["object.spec.replicas", "variables.broken == 1", "object.spec.x > 1", "1 +"] {
            assert!(judge(text).is_err(), "{text}");
        }
    }
}
