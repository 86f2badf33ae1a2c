//! Build times. The script `benches/build-times` measures them and writes them to the manual, where
//! this module reads them.

use super::page::escape;
use std::fmt::Write as _;

/// The page of the manual, relative to the repository's root.
pub(super) const FILE: &str = "docs/getting-started/build-times.md";
/// The beginning of the table's first line, and of the line that describes the machine.
const TABLE: &str = "| your program has |";
const MACHINE: &str = "Measured with ";

/// The table as a section of the page; `None` if there are no times.
pub(super) fn section(manual: &str) -> Option<String> {
    let table = manual.lines().skip_while(|line| !line.starts_with(TABLE));
    let mut rows = table.take_while(|line| line.starts_with('|'));
    let head = rows.next().filter(|head| head.contains("cargo build"))?;
    let mut text = "<section><h2>Build times</h2>".to_owned();
    if let Some(machine) = manual.lines().find(|line| line.starts_with(MACHINE)) {
        let _ = write!(text, "<ul class=\"sources\"><li>{}</li></ul>", plain(machine));
    }
    let _ = write!(text, "<table class=\"times\"><thead>{}</thead><tbody>", row(head, "th"));
    // Skip the second line, which only aligns the columns.
    rows.skip(1).for_each(|line| text.push_str(&row(line, "td")));
    Some(text + "</tbody></table></section>")
}

fn row(line: &str, tag: &str) -> String {
    let cells = line.trim_matches('|').split('|');
    let cells = cells.map(|cell| format!("<{tag}>{}</{tag}>", plain(cell.trim())));
    format!("<tr>{}</tr>", cells.collect::<String>())
}

/// Text without Markdown's code marks.
fn plain(text: &str) -> String {
    escape(&text.replace('`', ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_of_the_manual_is_shown_once_there_are_times() {
        let manual = "# Build\n\n| your program has | crates | `cargo build` |\n|---|--:|--:|\n\
                      | the store (`a & b`) | 177 | 2.5 min |\n| all | 9 | |\n\n\
                      Measured with `benches/build-times` on one core: any.\n\n| other |\n";
        let found = section(manual).unwrap();
        for wanted in [
            "<li>Measured with benches/build-times on one core: any.</li>",
            "<th>crates</th><th>cargo build</th></tr></thead>",
            "<td>the store (a &amp; b)</td><td>177</td><td>2.5 min</td></tr>",
            "<td>9</td><td></td></tr></tbody>",
        ] {
            assert!(found.contains(wanted), "{wanted}: {found}");
        }
        assert!(section(&manual.replace("| `cargo build` |", "|")).is_none());
        let real = include_str!("../../../docs/getting-started/build-times.md");
        assert!(real.contains(TABLE), "{FILE}");
    }
}
