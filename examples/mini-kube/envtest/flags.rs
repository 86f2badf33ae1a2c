//! The flags of kube-apiserver and etcd. Tests may pass any of hundreds, so an unknown one is no error.

use quorate::types::ErrorContext;
use quorate::{Error, Result};
use std::collections::BTreeMap;

/// The flags that nothing has taken yet, each with all its values.
pub(super) struct Flags(BTreeMap<String, Vec<String>>);

impl Flags {
    /// Reads `--name=value`, `--name value` and `--name`. envtest's templates leave empty words.
    pub(super) fn parse(words: &[String]) -> Result<Self> {
        let mut flags: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut words = words.iter().map(String::as_str).filter(|word| !word.is_empty()).peekable();
        while let Some(word) = words.next() {
            if !word.starts_with('-') {
                return Err(format!("{word:?} is not a flag").into());
            }
            let (name, value) = match word.split_once('=') {
                Some(pair) => pair,
                None => (word, words.next_if(|next| !next.starts_with('-')).unwrap_or("true")),
            };
            flags
                .entry(name.trim_start_matches('-').to_owned())
                .or_default()
                .push(value.to_owned());
        }
        Ok(Self(flags))
    }

    /// The last value of a flag, unless it is empty.
    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)?.pop().filter(|value| !value.is_empty())
    }

    /// All values of a flag, which commas may separate.
    pub(super) fn take_list(&mut self, name: &str) -> Vec<String> {
        let values = self.0.remove(name).unwrap_or_default().join(",");
        values.split(',').filter(|value| !value.is_empty()).map(str::to_owned).collect()
    }

    /// The text of the file that a flag names.
    pub(super) fn take_file(&mut self, name: &str) -> Result<Option<String>> {
        self.take(name).as_deref().map(read).transpose()
    }

    pub(super) fn remaining(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

pub(super) fn read(path: &str) -> Result<String> {
    let bytes = std::fs::read(path).context(format!("cannot read {path}")).map_err(Error::other)?;
    Ok(quorate::resources::manifest::text(path, bytes)?)
}
