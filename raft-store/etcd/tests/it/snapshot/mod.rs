//! Moving data from and to etcd, tested with real ones where they are installed.
//!
//! Uses `etcd` on the path and, if it is a different one, the program in `ETCD_BIN`, with the
//! `etcdctl` and, if there is one, the `etcdutl` beside it. Without any etcd, these tests print
//! SKIP.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]
#![allow(clippy::print_stdout, reason = "tests report what they skipped")]
#![allow(missing_docs, reason = "a test program")]

mod client;
mod drive;
mod into_etcd;
mod into_ours;
mod ours;
mod peer;
mod refusals;
mod streaming;
mod users;
