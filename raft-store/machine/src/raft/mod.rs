//! Machines on a member of the replicated store.

mod activation;
mod encryption;
mod leader;
mod publish;

use crate::Machines;
use crate::apply::{Registered, Unsupported, ops};
use crate::machines::Cipher;
use crate::memory::entry;
use crate::pace::Pace;
use crate::source::Source;
use crate::span::{Direction, Span};
use crate::wire::Envelope;
use bytes::Bytes;
use quorate_encryption::unstable::Writer;
use quorate_member::{
    LeaderMachine, Machine, MachineEffects, MachineError, MachineView, MemberOptions,
    SalvageOptions,
};
use quorate_seams::{SharedClock, WallTime};
use quorate_types::Revision;
use quorate_types::limits::DEFAULT_QUOTA_BYTES;
use std::cell::OnceCell;
use std::sync::Arc;

impl Machines {
    /// Adds the machines to a member, whose quota has to be set by then. Call [`Machines::publish`] once it is ready.
    #[must_use]
    pub fn install(&self, options: MemberOptions) -> MemberOptions {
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
    /// See [`Source::quota_share`].
    quota_share: u64,
}

/// Every member runs a command, which is how entries from before cluster version 6 are applied.
impl Machine for Installed {
    fn name(&self) -> &str {
        self.machine.name
    }

    fn apply(
        &self,
        view: &MachineView<'_>,
        command: Bytes,
    ) -> Result<MachineEffects, MachineError> {
        let source = MemberSource { view, failure: OnceCell::new() };
        let applied = self.machine.apply(&source, &command);
        if let Some(failure) = source.failure.into_inner() {
            return Err(failure);
        }
        let effects =
            applied.map_err(|Unsupported(version)| view.unsupported(self.machine.name, version))?;
        Ok(MachineEffects { ops: ops(effects.writes), answer: effects.outcome.0 })
    }

    fn on_leader(&self) -> Option<&dyn LeaderMachine> {
        Some(self)
    }

    /// The variant of an enum as serde writes it by default, or the first field of a struct.
    fn command_name(&self, command: &[u8]) -> Option<String> {
        let json = Envelope::decode(command)?.body;
        let text = json.strip_prefix(b"{").unwrap_or(json).strip_prefix(b"\"")?;
        let name = text.split(|byte| *byte == b'"').next()?;
        let is_word = name.iter().all(|byte| byte.is_ascii_alphabetic() || b"_-".contains(byte));
        (is_word && name.len() <= 64).then(|| String::from_utf8_lossy(name).into_owned())
    }
}

struct MemberSource<'v, 'a> {
    view: &'v MachineView<'a>,
    failure: OnceCell<MachineError>,
}

impl MemberSource<'_, '_> {
    fn check<T: Default>(&self, read: Result<T, MachineError>) -> T {
        read.map_err(|error| self.failure.set(error)).unwrap_or_default()
    }
}

impl Source for MemberSource<'_, '_> {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.check(self.view.get(key)).map(|kv| kv.value)
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Vec<(Bytes, Bytes)> {
        let found = self.view.range(&direction.request(span).limit(limit));
        self.check(found.map(|found| found.kvs)).into_iter().map(entry).collect()
    }

    fn create_revision(&self, key: &[u8]) -> Revision {
        self.check(self.view.get(key)).map_or(Revision::NONE, |kv| kv.create_revision)
    }

    fn wall_time(&self) -> Option<WallTime> {
        None
    }

    fn revision(&self) -> Revision {
        self.view.revision()
    }

    fn report_unreadable(&self, reason: &str) {
        self.view.report_unreadable(reason.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{State, StateMachine};
    use serde_json::{Value, json};

    struct Any;

    impl StateMachine for Any {
        const NAME: &'static str = "any";
        type Command = Value;
        type Response = ();
        type Rejection = ();
        type Value = u8;

        fn apply(&self, _: &mut State<'_, u8>, _: Value) -> Result<(), ()> {
            Ok(())
        }
    }

    #[test]
    fn a_command_is_named_without_its_data() {
        let mut machines = Machines::default();
        machines.add(Any);
        let machine = machines.installed(DEFAULT_QUOTA_BYTES).next().unwrap();
        let name =
            |command| machine.command_name(&Envelope::encode::<Any>(&command, None, &[]).unwrap());
        assert_eq!(name(json!({ "SignIn": ["ada", "secret"] })).as_deref(), Some("SignIn"));
        assert_eq!(name(json!("Rotate")).as_deref(), Some("Rotate"));
        assert_eq!([name(json!(["secret"])), name(json!("token 123"))], [None, None]);
    }
}
