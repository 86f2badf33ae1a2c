//! How much the variables, the command and the arguments of a container may expand to.
//!
//! Invariant: bytes are charged before they are added, and nothing is refunded when a variable is
//! replaced. The budget therefore bounds time as well as memory.

use quorate_kinds::k8s_openapi::api::core::v1::{Container, Pod};
use quorate_types::ContextError;

/// The budget of a container. Linux starts no program with more than 2 MiB, by default.
pub(crate) const CONTAINER_BYTES: usize = 4 << 20;
/// The budget of a pod, which its containers share evenly.
const POD_BYTES: usize = 16 << 20;
/// What each variable and argument costs besides its text.
pub(super) const ENTRY_BYTES: usize = 32;

/// What is left for one container.
#[derive(Debug)]
pub(super) struct Budget {
    limit: usize,
    left: usize,
}

impl Budget {
    /// The share of a container. An ephemeral container takes nothing from those that were there
    /// before it, which may have to start again.
    pub(super) fn of(pod: &Pod, container: &Container) -> Self {
        let sharing = pod.spec.as_ref().map_or(1, |spec| {
            let mut ephemeral = spec.ephemeral_containers.iter().flatten();
            let added = ephemeral.position(|it| it.name == container.name).map_or(0, |at| at + 1);
            spec.containers.len() + spec.init_containers.as_ref().map_or(0, Vec::len) + added
        });
        Self::new(CONTAINER_BYTES.min(POD_BYTES / sharing.max(1)))
    }

    pub(super) fn new(limit: usize) -> Self {
        Self { limit, left: limit }
    }

    pub(super) fn left(&self) -> usize {
        self.left
    }

    /// # Errors
    /// Not that much is left.
    pub(super) fn charge(&mut self, bytes: usize) -> Result<(), ContextError> {
        self.left = self.left.checked_sub(bytes).ok_or_else(|| self.exceeded())?;
        Ok(())
    }

    fn exceeded(&self) -> String {
        let whose = match self.limit {
            CONTAINER_BYTES => "the limit of a container".to_owned(),
            _ => format!("this container's share of the pod's {POD_BYTES}"),
        };
        format!(
            "variables, command and arguments expand to more than {} bytes, {whose}; mount large \
             values as files",
            self.limit
        )
    }
}
