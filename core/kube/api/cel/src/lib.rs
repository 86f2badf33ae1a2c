//! The Common Expression Language (CEL) as Kubernetes 1.36 has it, with its libraries and its model of cost.
//!
//! An expression is parsed into a [`Program`], and usually checked against the types of its variables. A [`Schema`]
//! gives those types, the sizes from which the cost is estimated, and the values themselves.
//!
//! ```
//! use quorate_cel::{Activation, Budget, Environment, Schema};
//! use serde_json::json;
//!
//! let ports = json!({ "type": "array", "maxItems": 10, "items": { "type": "integer" } });
//! let schema = Schema::from_openapi(&ports, false).ok_or("no type")?;
//! let mut environment = Environment::new();
//! environment.declare("self", schema.cel_type());
//! assert!(environment.compile("self.all(port, port == 'http')").is_err());
//!
//! let program = environment.compile("self.all(port, port < 65536)")?;
//! assert_eq!(program.estimated_cost(&schema), 52);
//! let mut activation = Activation::new();
//! activation.bind("self", schema.value(&json!([80, 443])));
//! assert_eq!(program.evaluate(&activation, &mut Budget::new(1000))?.as_bool(), Some(true));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Invariant: whatever an expression says, compiling and evaluating it ends with a value or an error, in bounded time,
//! memory and stack.

mod activation;
mod ast;
mod check;
mod cost;
mod error;
mod escape;
mod estimate;
mod interpret;
mod lexer;
mod library;
mod literals;
mod parser;
mod program;
mod schema;
mod types;
mod value;

pub use activation::Activation;
pub use cost::Budget;
pub use error::{CompileError, Error};
pub use library::authorizer::{AccessCheck, Decision};
pub use library::time::Timestamp;
pub use program::{Environment, Program};
pub use schema::Schema;
pub use types::Type;
pub use value::{List, Map, Opaque, Value};
