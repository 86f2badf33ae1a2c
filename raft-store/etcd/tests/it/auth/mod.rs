//! Authentication over the wire: with gRPC clients, with a stock etcdctl, and compared with a real
//! etcd.

mod advisories;
pub(crate) mod client;
mod cluster;
mod differential;
mod etcdctl;
mod recipes;
mod service;
mod tokens;
