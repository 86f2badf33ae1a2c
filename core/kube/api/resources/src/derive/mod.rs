//! What the code of `#[derive(Kind)]` and `#[derive(Schema)]` calls. It is not meant to be called by hand.

mod kind;
mod schema;

pub use crate::has_schema::any;
pub use kind::{KindBuilder, validate};
pub use schema::{Field, Struct, described, names, union, unless_recursive};
pub use serde_json::Value;
