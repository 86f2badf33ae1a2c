//! Runs a logged command on the state of a member.

use crate::apply::{Registered, Unsupported, ops};
use crate::memory::entry;
use crate::source::Source;
use crate::span::{Direction, Span};
use crate::wire::Envelope;
use bytes::Bytes;
use quorate_member::{MachineEffects, MachineError, MachineView};
use quorate_seams::WallTime;
use quorate_types::Revision;
use std::cell::OnceCell;

/// See [`quorate_member::Machine::apply`].
pub(crate) fn apply(
    machine: &Registered,
    view: &MachineView<'_>,
    command: &[u8],
) -> Result<MachineEffects, MachineError> {
    let source = MemberSource { view, failure: OnceCell::new() };
    let applied = machine.apply(&source, command);
    if let Some(failure) = source.failure.into_inner() {
        return Err(failure);
    }
    let effects =
        applied.map_err(|Unsupported(version)| view.unsupported(machine.name, version))?;
    Ok(MachineEffects { ops: ops(effects.writes), answer: effects.outcome.0 })
}

/// The variant of an enum as serde writes it by default, or the first field of a struct.
pub(crate) fn command_name(command: &[u8]) -> Option<String> {
    let json = Envelope::decode(command)?.body;
    let text = json.strip_prefix(b"{").unwrap_or(json).strip_prefix(b"\"")?;
    let name = text.split(|byte| *byte == b'"').next()?;
    let is_word = name.iter().all(|byte| byte.is_ascii_alphabetic() || b"_-".contains(byte));
    (is_word && name.len() <= 64).then(|| String::from_utf8_lossy(name).into_owned())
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
        let name = |command| command_name(&Envelope::encode::<Any>(&command).unwrap());
        assert_eq!(name(json!({ "SignIn": ["ada", "secret"] })).as_deref(), Some("SignIn"));
        assert_eq!(name(json!("Rotate")).as_deref(), Some("Rotate"));
        assert_eq!([name(json!(["secret"])), name(json!("token 123"))], [None, None]);
    }
}
