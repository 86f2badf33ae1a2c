//! The programs as an operator runs them.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod cluster;
mod etcd;
mod etcdutl;
