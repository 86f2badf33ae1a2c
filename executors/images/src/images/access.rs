//! Asks a registry whether logins allow a pull, whatever the node has of the artifact.

use super::Images;
use crate::Failure;
use crate::artifact::Location;
use quorate_executor::{Pull, PullPolicy};

impl Images {
    /// Does what [`Executor::check_access`](quorate_executor::Executor::check_access) asks for.
    ///
    /// # Errors
    /// The registry refuses the logins or cannot be reached, or the pull policy forbids asking it.
    #[quorate_macros::boxed]
    pub async fn check_access(&self, image: &str, pull: &Pull) -> Result<(), Failure> {
        let Location::Registry(name) = image.parse::<Location>()? else { return Ok(()) };
        if pull.policy == PullPolicy::Never {
            return Err(Failure::Never);
        }
        let client = self.registries.visit(&name.remote, &pull.logins);
        match &name.tag {
            Some(tag) => client.tag(tag, None).await.map(drop),
            None => client.manifest(&name.remote.digest).await.map(drop),
        }
    }
}
