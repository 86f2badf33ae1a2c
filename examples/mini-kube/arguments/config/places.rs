//! Where a configuration file sets its options, for the messages of errors.

use std::fmt::Write;
use std::path::{Path, PathBuf};

/// The options that were taken from a file.
#[derive(Debug)]
pub(crate) struct Places {
    pub(super) path: PathBuf,
    /// The name of each option, and its place.
    pub(super) options: Vec<(String, String)>,
}

impl Places {
    /// The message of an error, which says where the file sets the options that it concerns.
    pub(crate) fn explain(&self, error: &clap::Error) -> String {
        let text = error.to_string();
        let paragraphs = text.trim_start_matches("error: ").split_inclusive("\n\n");
        let is_footer = |text: &str| text.starts_with("Usage:") || text.starts_with("For more");
        let cause: String = paragraphs.take_while(|text| !is_footer(text)).collect();
        let cause = cause.trim_end();
        for (long, place) in &self.options {
            if let Some((before, rest)) = cause.split_once(&format!(" for '--{long} "))
                && let Some((_, after)) = rest.split_once('\'')
            {
                return format!("{place}: {before}{after}");
            }
        }
        let mut tips = String::new();
        for (long, place) in &self.options {
            let mut words = cause.split(|it: char| !it.is_ascii_alphanumeric() && it != '-');
            if words.any(|word| word.strip_prefix("--") == Some(long.as_str())) {
                // Writing to a string cannot fail.
                let _ = write!(tips, "\n  tip: see {place}");
            }
        }
        if tips.is_empty() {
            tips = format!("\n  tip: options are also read from {}", self.path.display());
        }
        format!("{cause}\n{tips}")
    }
}

/// The file, the line and the key. The parser keeps no positions, so the text is searched.
pub(super) fn place(path: &Path, text: &str, key: &str) -> String {
    let sets_key = |entry: &str| {
        entry.split_once(':').is_some_and(|(name, _)| name.trim().trim_matches(['"', '\'']) == key)
    };
    let has_key =
        |line: &str| line.split('#').next().unwrap_or(line).split(['{', ',']).any(sets_key);
    match text.lines().position(has_key) {
        Some(index) => format!("{}: line {}: {key}", path.display(), index + 1),
        None => format!("{}: {key}", path.display()),
    }
}
