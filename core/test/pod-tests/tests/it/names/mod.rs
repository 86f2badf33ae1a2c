//! Pods find Services by their DNS names, and the API server by the mounted service account. The
//! pods are processes in the network of this machine.

mod machine;
mod operator;
mod pods;
