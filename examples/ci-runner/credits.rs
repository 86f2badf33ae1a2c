//! A replicated state machine: each team has 100 credits, and each build costs one.

use quorate::machine::{State, StateMachine};
use serde::{Deserialize, Serialize};

pub(crate) const INITIAL: u64 = 100;

pub(crate) struct Credits;

#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    /// Takes a credit, unless this build has paid already.
    Charge { team: String, build: String },
    /// Forgets a build that is deleted.
    Forget { build: String },
}

impl StateMachine for Credits {
    const NAME: &'static str = "credits";
    type Command = Command;
    type Response = ();
    type Rejection = String;
    type Value = u64;

    fn apply(&self, state: &mut State<'_, u64>, command: Command) -> Result<(), String> {
        match command {
            Command::Charge { team, build } if state.get(&format!("paid/{build}")).is_none() => {
                let credits = state.get(&format!("team/{team}")).unwrap_or(INITIAL);
                let left =
                    credits.checked_sub(1).ok_or(format!("team {team} has no credits left"))?;
                state.put(&format!("team/{team}"), &left);
                state.put(&format!("paid/{build}"), &1);
            }
            Command::Charge { .. } => {}
            Command::Forget { build } => state.delete(&format!("paid/{build}")),
        }
        Ok(())
    }
}
