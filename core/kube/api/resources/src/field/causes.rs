//! Collects the errors of one object within a budget.
//!
//! Invariant: errors that are left out are never lost. One last error stands for them, so an invalid object stays
//! invalid, and it equals that of another validation only if both have left out the same errors.

use super::{FieldError, FieldReason, shorten};
use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};

/// The most errors that a validation keeps, to compare them with those of the stored object.
const MAX_KEPT: usize = 1000;
/// The most errors that a refusal lists.
const MAX_LISTED: usize = 100;
/// The most bytes of the errors that a refusal lists.
const MAX_LISTED_BYTES: usize = 32 << 10;
/// The most bytes of a path or a message. A CEL rule may compose a message of 5 KiB.
const MAX_TEXT_BYTES: usize = 6 << 10;

/// The errors of one object: the first thousand, each of bounded length, and the number of the others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Causes {
    kept: Vec<FieldError>,
    omitted: usize,
    /// The sum of the hashes of the omitted errors.
    digest: u64,
}

impl Causes {
    /// Adds an error, or only counts it.
    pub fn push(&mut self, mut cause: FieldError) {
        if let Some((count, digest)) = summarized(&cause) {
            self.omit(count, digest);
        } else if self.is_full() {
            let mut hasher = DefaultHasher::new();
            (&cause.path, &cause.message).hash(&mut hasher);
            self.omit(1, hasher.finish());
        } else {
            for text in [&mut cause.path, &mut cause.message] {
                if let Cow::Owned(short) = shorten(text, MAX_TEXT_BYTES) {
                    *text = short;
                }
            }
            self.kept.push(cause);
        }
    }

    /// The number of errors, including those that were only counted.
    #[must_use]
    pub fn len(&self) -> usize {
        self.kept.len().saturating_add(self.omitted)
    }

    /// Whether there is no error.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Removes the errors that a function does not accept. Those that were only counted stay.
    pub fn retain(&mut self, accepts: impl FnMut(&FieldError) -> bool) {
        self.kept.retain(accepts);
    }

    /// The errors for a refusal: at most a hundred, followed by one that counts the others.
    #[must_use]
    pub fn listed(mut self) -> Vec<FieldError> {
        let (all, mut bytes) = (self.len(), 0);
        self.kept.truncate(MAX_LISTED);
        self.kept.retain(|cause| {
            bytes += cause.path.len() + cause.message.len();
            bytes <= MAX_LISTED_BYTES
        });
        let others = all - self.kept.len();
        self.kept.extend((others > 0).then(|| summary(others, "")));
        self.kept
    }

    /// Whether further errors are only counted.
    pub(crate) fn is_full(&self) -> bool {
        self.kept.len() >= MAX_KEPT
    }

    fn omit(&mut self, count: usize, digest: u64) {
        self.omitted = self.omitted.saturating_add(count);
        self.digest = self.digest.wrapping_add(digest);
    }
}

fn summary(count: usize, digest: &str) -> FieldError {
    FieldError::new("", FieldReason::TooLong, format!("and {count} more errors{digest}"))
}

/// The number and the digest of the errors for which this one stands.
fn summarized(cause: &FieldError) -> Option<(usize, u64)> {
    if !cause.path.is_empty() || cause.reason != FieldReason::TooLong {
        return None;
    }
    let (count, digest) = cause.message.strip_prefix("and ")?.split_once(" more errors")?;
    Some((count.parse().ok()?, u64::from_str_radix(digest.trim(), 16).unwrap_or(0)))
}

/// Whether an error stands for others that were left out, whatever their paths.
pub(crate) fn is_summary(cause: &FieldError) -> bool {
    summarized(cause).is_some()
}

impl From<Causes> for Vec<FieldError> {
    fn from(Causes { mut kept, omitted, digest }: Causes) -> Self {
        kept.extend((omitted > 0).then(|| summary(omitted, &format!(" {digest:x}"))));
        kept
    }
}

impl IntoIterator for Causes {
    type Item = FieldError;
    type IntoIter = std::vec::IntoIter<FieldError>;

    fn into_iter(self) -> Self::IntoIter {
        Vec::from(self).into_iter()
    }
}

impl Extend<FieldError> for Causes {
    fn extend<I: IntoIterator<Item = FieldError>>(&mut self, causes: I) {
        causes.into_iter().for_each(|cause| self.push(cause));
    }
}

impl FromIterator<FieldError> for Causes {
    fn from_iter<I: IntoIterator<Item = FieldError>>(causes: I) -> Self {
        let mut all = Self::default();
        all.extend(causes);
        all
    }
}
