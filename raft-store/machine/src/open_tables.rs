//! The machine of an application that has only tables.

use crate::{Schema, State, StateMachine};

/// A machine without commands, whose tables clients write directly.
///
/// ```
/// use quorate_machine::{Index, OpenTables, Table};
///
/// const EMAILS: Table<u64, String> = Table::new("emails");
/// const BY_EMAIL: Index<u64, String, String> = EMAILS.unique_index("email", String::clone);
///
/// let machine = OpenTables::new(|schema| schema.open(EMAILS).index(BY_EMAIL));
/// ```
///
/// A machine of your own with the same [`StateMachine::NAME`] can take over its tables later.
#[derive(Clone, Copy, Debug)]
pub struct OpenTables {
    declare: fn(&mut Schema<Self>) -> &mut Schema<Self>,
}

impl OpenTables {
    /// The machine with the [open tables](Schema::open) and the indexes that a function declares.
    #[must_use]
    pub const fn new(declare: fn(&mut Schema<Self>) -> &mut Schema<Self>) -> Self {
        Self { declare }
    }
}

impl StateMachine for OpenTables {
    const NAME: &'static str = "open-tables";
    type Command = ();
    type Response = ();
    type Rejection = String;
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        (schema.machine.declare)(schema);
    }

    fn apply(&self, _: &mut State<'_>, (): ()) -> Result<(), String> {
        Err("this machine has no commands".to_owned())
    }
}
