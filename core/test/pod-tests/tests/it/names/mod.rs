//! Pods find Services by their DNS names, and the API server by the mounted service account. The pods are real
//! processes.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]

mod machine;
mod operator;
mod pods;
