//! The programs as an operator runs them.

mod certificates;
mod cluster;
mod descriptors;
mod etcd;
mod etcdutl;
mod flags;
mod torture;
