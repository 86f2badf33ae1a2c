//! etcd's configuration: flags, `ETCD_*` variables and the YAML file.
//!
//! It is read before anything starts. Parsing is pure; only [`Config::load`] reads the environment
//! and the file.
//!
//! Invariants: an unknown flag is an error; a flag that changes behaviour works or is refused; a
//! flag without effect is logged; precedence and error texts are etcd's.

mod error;
mod file;
mod flags;
mod gates;
mod help;
mod input;
mod typed;
pub(crate) mod value;

pub use error::ConfigError;
pub use help::{FlagNote, flags, help};
pub use typed::{Config, LogOptions};

use input::{FlagValues, Invocation, command_line, environment};
use std::path::Path;

/// What a command line requests.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Command {
    /// Print the version.
    Version,
    /// Print the help text.
    Help,
    /// Run a member.
    Serve(Box<Config>),
}

impl Config {
    /// Reads the command line, the environment and, if one is given, the configuration file.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn load(
        arguments: impl Iterator<Item = String>,
        variables: impl Iterator<Item = (String, String)>,
    ) -> Result<Command, ConfigError> {
        let (given, file) = match command_line(arguments)? {
            Invocation::Version => return Ok(Command::Version),
            Invocation::Help => return Ok(Command::Help),
            Invocation::Serve { given, file } => (given, file),
        };
        let variables: Vec<_> = variables.collect();
        let named = variables.iter().find(|(name, _)| name == "ETCD_CONFIG_FILE");
        let file = file.or_else(|| named.map(|(_, value)| value.clone()));
        let mut given = match file.filter(|file| !file.is_empty()) {
            Some(path) => {
                let mut read = file::read(Path::new(&path))?;
                if given != FlagValues::default() {
                    read.notes.push(format!("all other flags are ignored: {path} is used instead"));
                }
                read
            }
            None => environment(given, variables.into_iter())?,
        };
        gates::apply(&mut given)?;
        Ok(Command::Serve(Box::new(Self::from_given(&given)?)))
    }
}
