//! Lays text out in columns. Pure.
//!
//! Invariant: names, keys and errors stay text. None of their characters can move the cursor or begin a line.

use quorate_metrics::printable;
use std::fmt;

/// A table with a heading. Columns that are empty in all rows are left out.
pub(super) struct Columns<const N: usize>(Vec<[String; N]>);

impl<const N: usize> Columns<N> {
    pub(super) fn new(heading: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> Self {
        let rows = rows.into_iter().map(|row| row.map(|cell| printable(&cell)));
        Self(std::iter::once(heading.map(str::to_owned)).chain(rows).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.len() == 1
    }
}

impl<const N: usize> fmt::Display for Columns<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = &self.0;
        let is_used =
            |at: &usize| self.is_empty() || rows[1..].iter().any(|row| !row[*at].is_empty());
        let width = |at: usize| rows.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
        let columns: Vec<_> = (0..N).filter(is_used).map(|at| (at, width(at))).collect();
        for row in rows {
            let mut padding = 0;
            for &(at, width) in &columns {
                let cell = if row[at].is_empty() { "-" } else { &row[at] };
                write!(f, "{}{cell}", " ".repeat(padding))?;
                padding = width + 2 - cell.chars().count();
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

/// An empty cell for `None`.
pub(super) fn cell(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

pub(super) fn size(bytes: u64) -> String {
    if bytes < 10 << 20 { format!("{} KiB", bytes >> 10) } else { format!("{} MiB", bytes >> 20) }
}

pub(super) fn age(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        _ => format!("{} h", seconds / 3600),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_stay_text_and_empty_columns_are_left_out() {
        let rows = [["ä", "", "x\n\u{1b}[2J"], ["long name", "", ""]];
        let table = Columns::new(["NAME", "ZONE", "NOTE"], rows.map(|row| row.map(String::from)));
        assert_eq!(table.to_string(), "NAME       NOTE\nä          x\\n\\u{1b}[2J\nlong name  -\n");
    }
}
