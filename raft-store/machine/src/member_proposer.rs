//! Sends commands through a member of the replicated store.

use crate::Proposer;
use crate::maintenance::Maintenance;
use async_trait::async_trait;
use bytes::Bytes;
use quorate_member::MemberStore;
use quorate_types::Revision;

#[async_trait]
impl Proposer for MemberStore {
    async fn propose(
        &self,
        machine: &str,
        command: Bytes,
    ) -> Result<(Revision, Bytes), quorate_store::Error> {
        // Timers and migrations do not wait behind the application's commands.
        let system = Maintenance::decode(&command).map(|_| self.for_system());
        let done = system.as_ref().unwrap_or(self).execute(machine, command).await?;
        Ok((done.revision, done.answer))
    }
}
