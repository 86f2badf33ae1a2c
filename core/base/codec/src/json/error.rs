//! Why a value is refused, and in which field.

use std::fmt;

/// A value that would not be read back.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Error {
    /// The step that failed.
    pub kind: ErrorKind,
    /// The field, such as `items[2].cost`; empty for the whole value.
    pub path: String,
    /// What is wrong, without the path.
    pub message: String,
}

/// The step at which a value is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// It cannot be written.
    Encode,
    /// Its JSON cannot be read.
    Decode,
    /// Its JSON is read as another value.
    Altered,
}

/// A step of a path.
pub(crate) enum Step {
    Field(String),
    Item(usize),
}

impl Error {
    /// The same as an error of `serde_json`. An impl of `From` would break type inference in other crates.
    #[must_use]
    pub fn into_serde(self) -> serde_json::Error {
        serde::ser::Error::custom(self)
    }

    /// A failure after this much JSON was written.
    pub(crate) fn encode(json: &[u8], error: &serde_json::Error) -> Self {
        Self::new(ErrorKind::Encode, &steps_at_end(json), error.to_string())
    }

    /// A failure to read this JSON, which is one line.
    pub(crate) fn decode(json: &[u8], error: &serde_json::Error) -> Self {
        let steps = steps_at_end(json.get(..error.column()).unwrap_or_default());
        Self::new(ErrorKind::Decode, &steps, format!("cannot be read back: {error}"))
    }

    pub(crate) fn new(kind: ErrorKind, steps: &[Step], message: String) -> Self {
        let is_word = |name: &str| name.chars().all(|it| it.is_alphanumeric() || it == '_');
        let spelled = |step: &Step| match step {
            Step::Field(name) if is_word(name) => format!(".{name}"),
            Step::Field(name) => format!("[{name}]"),
            Step::Item(index) => format!("[{index}]"),
        };
        let path: String = steps.iter().map(spelled).collect();
        Self { kind, path: path.trim_matches('.').to_owned(), message }
    }
}

/// The path to the value in which incomplete JSON ends.
fn steps_at_end(json: &[u8]) -> Vec<Step> {
    let (mut steps, mut text, mut bytes) = (Vec::new(), Vec::new(), json.iter().copied());
    while let Some(byte) = bytes.next() {
        match (byte, steps.last_mut()) {
            (b'"', _) => {
                text.clear();
                while let Some(byte) = bytes.next().filter(|byte| *byte != b'"') {
                    text.extend(if byte == b'\\' { bytes.next() } else { Some(byte) });
                }
            }
            (b':', Some(Step::Field(name))) => *name = String::from_utf8_lossy(&text).into_owned(),
            (b',', Some(Step::Field(name))) => name.clear(),
            (b',', Some(Step::Item(index))) => *index += 1,
            (b'{', _) => steps.push(Step::Field(String::new())),
            (b'[', _) => steps.push(Step::Item(0)),
            (b'}' | b']', _) => drop(steps.pop()),
            _ => {}
        }
    }
    steps
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.path.is_empty() { "" } else { ": " };
        write!(f, "{}{separator}{}", self.path, self.message)
    }
}

impl std::error::Error for Error {}
