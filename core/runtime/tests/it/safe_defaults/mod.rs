//! The shortest code gives the right result.

mod commands;
mod encryption;
mod fences;
mod founding;
mod instances;
mod uploads;
