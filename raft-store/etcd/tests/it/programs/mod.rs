//! The programs as an operator runs them.

mod cluster;
mod etcd;
mod etcdutl;
mod flags;
