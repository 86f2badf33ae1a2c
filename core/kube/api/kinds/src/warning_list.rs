//! Collects the warnings of one object within a budget.

use quorate_resources::field::excerpt;

/// The most warnings of one object: more than the headers of a response can show.
const MAX_WARNINGS: usize = 200;
/// The length from which a warning is shortened: no response could show it whole.
const MAX_BYTES: usize = 4096;

/// The first warnings of an object.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Warnings(Vec<String>);

impl Warnings {
    pub(crate) fn push(&mut self, text: String) {
        if self.room() > 0 {
            self.0.push(if text.len() > MAX_BYTES { excerpt(&text).into_owned() } else { text });
        }
    }

    /// Adds as many as there is room for, and does not ask for more.
    pub(crate) fn extend(&mut self, texts: impl IntoIterator<Item = String>) {
        texts.into_iter().take(self.room()).for_each(|text| self.push(text));
    }

    /// How many more are kept.
    pub(crate) fn room(&self) -> usize {
        MAX_WARNINGS - self.0.len()
    }

    pub(crate) fn into_vec(self) -> Vec<String> {
        self.0
    }
}
