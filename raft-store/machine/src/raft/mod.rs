//! Machines on a member of the replicated store.

mod activation;
mod dropped_fields;
mod encryption;
mod leader;
mod old_instances;
mod publish;

use crate::apply::Registered;
use crate::machines::Cipher;
use crate::pace::Pace;
use crate::{Machines, replay};
use bytes::Bytes;
use quorate_encryption::Writer;
use quorate_member::{
    LeaderMachine, Machine, MachineEffects, MachineError, MachineView, MemberOptions,
    SalvageOptions,
};
use quorate_seams::SharedClock;
use quorate_types::limits::DEFAULT_QUOTA_BYTES;
use std::sync::Arc;

impl Machines {
    /// Adds the machines to a member, whose quota has to be set by then. Call [`Machines::publish`] once it is ready.
    #[must_use]
    pub fn install(&self, mut options: MemberOptions) -> MemberOptions {
        options.defers_cluster_version = true;
        let quota =
            if options.quota_bytes == 0 { DEFAULT_QUOTA_BYTES } else { options.quota_bytes };
        self.installed(quota).fold(options, MemberOptions::machine)
    }

    /// Adds the machines to a salvage, which needs them for commands of releases up to 0.3.
    #[must_use]
    pub fn install_for_salvage(&self, options: SalvageOptions) -> SalvageOptions {
        self.installed(DEFAULT_QUOTA_BYTES).fold(options, SalvageOptions::machine)
    }

    fn installed(&self, quota: u64) -> impl Iterator<Item = Arc<dyn Machine>> {
        let all = self.all.iter().cloned();
        all.map(move |machine| {
            let cipher = self.cipher.clone();
            let writer = Writer::new(cipher.as_ref().map(|cipher| Arc::clone(&cipher.keys)));
            Arc::new(Installed {
                machine,
                clock: self.clock(),
                pace: Pace::default(),
                cipher,
                writer,
                quota,
                quota_share: quota / self.all.len() as u64,
            }) as _
        })
    }
}

/// A machine on one member.
#[derive(Debug)]
struct Installed {
    machine: Arc<Registered>,
    clock: SharedClock,
    pace: Pace,
    cipher: Option<Cipher>,
    writer: Writer,
    quota: u64,
    /// See [`crate::source::Source::quota_share`].
    quota_share: u64,
}

impl Machine for Installed {
    fn name(&self) -> &str {
        self.machine.name
    }

    fn apply(
        &self,
        view: &MachineView<'_>,
        command: Bytes,
    ) -> Result<MachineEffects, MachineError> {
        replay::apply(&self.machine, view, &command)
    }

    fn on_leader(&self) -> Option<&dyn LeaderMachine> {
        Some(self)
    }

    fn command_name(&self, command: &[u8]) -> Option<String> {
        replay::command_name(command)
    }
}
