//! The results of a run, as a value and as a table.

use crate::Failure;
use std::fmt;
use std::time::Duration;

/// The result of a case.
#[derive(Debug)]
pub enum Outcome {
    /// It passed.
    Passed,
    /// It failed.
    Failed(Failure),
    /// It does not apply to this subject; the text says why.
    NotAsked(String),
}

/// One case of a run.
#[derive(Debug)]
pub struct Row {
    /// Its name.
    pub case: &'static str,
    /// Its result.
    pub outcome: Outcome,
    /// Its duration.
    pub took: Duration,
}

/// The results of a run.
#[derive(Debug)]
pub struct Report {
    /// The executor's kind.
    pub kind: &'static str,
    /// All cases, in order.
    pub rows: Vec<Row>,
}

impl Report {
    /// The cases that failed.
    pub fn failures(&self) -> impl Iterator<Item = (&'static str, &Failure)> {
        self.rows.iter().filter_map(|row| match &row.outcome {
            Outcome::Failed(failure) => Some((row.case, failure)),
            _ => None,
        })
    }

    /// The number of cases that passed.
    #[must_use]
    pub fn passed(&self) -> usize {
        self.rows.iter().filter(|row| matches!(row.outcome, Outcome::Passed)).count()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.rows.iter().map(|row| row.case.len()).max().unwrap_or(0);
        // Failures come last, where the end of a log shows them.
        let mut rows: Vec<_> = self.rows.iter().collect();
        rows.sort_by_key(|row| matches!(row.outcome, Outcome::Failed(_)));
        for Row { case, outcome, took } in rows {
            let millis = took.as_millis();
            match outcome {
                Outcome::Passed => writeln!(f, "{case:width$}  ok        {millis:>6} ms")?,
                Outcome::Failed(why) => {
                    writeln!(f, "{case:width$}  FAILED    {millis:>6} ms  {why}")?;
                }
                Outcome::NotAsked(why) => writeln!(f, "{case:width$}  skipped              {why}")?,
            }
        }
        let (passed, failed) = (self.passed(), self.failures().count());
        let not_asked = self.rows.len() - passed - failed;
        writeln!(f, "{}: {passed} passed, {failed} failed, {not_asked} skipped", self.kind)
    }
}
