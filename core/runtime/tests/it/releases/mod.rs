//! What release 0.4.0 has stored, opened by today's code. `record` writes the archive with that release, from
//! `recorder.rs` and the modules `caseless`, `keys` and `shop`. A change to what these store needs a new recording.

mod contents;
mod keys;
mod shop;
mod stored;
