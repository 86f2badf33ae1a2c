//! Why a pod network cannot be set up or changed.

use crate::Subnet;
use std::io;
use thiserror::Error;

/// A failed change to the machine's network.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The kernel refused an operation.
    #[error("{what}: {source}")]
    Kernel {
        /// The operation.
        what: String,
        /// The error of the kernel.
        source: io::Error,
    },
    /// Something else on this machine uses addresses of the cluster's range.
    #[error(
        "this machine already routes {taken} to {device}, which overlaps the cluster's range {range}"
    )]
    Routed {
        /// The range of the cluster.
        range: Subnet,
        /// The range that is routed already.
        taken: Subnet,
        /// The interface to which it is routed.
        device: String,
    },
    /// Outdated rules for Services stay in force, because the kernel neither changes nor removes them.
    #[error("cannot remove outdated nftables rules for Services: {source}")]
    Outdated {
        /// Why they could not be changed.
        source: io::Error,
    },
}

impl Error {
    /// Adds the operation to an error of the kernel.
    pub(crate) fn doing(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        let what = what.into();
        move |source| Self::Kernel { what, source }
    }
}
