//! Build times. The script `benches/build-times` measures them and writes them to the manual, where
//! this module reads them.

use super::page::escape;
use std::fmt::Write as _;

/// The page of the manual, relative to the repository's root.
pub(super) const FILE: &str = "docs/reference/benchmarks.md";
/// The line before the table. The first line of text after the table describes the machine.
const MARKER: &str = "<!-- table of benches/build-times -->\n";

/// The table as a section of the page; `None` if the manual has none.
pub(super) fn section(manual: &str) -> Option<String> {
    let (table, rest) = manual.split_once(MARKER)?.1.split_once("\n\n")?;
    let mut rows = table.lines();
    let (head, machine) = (rows.next()?, plain(rest.lines().next()?));
    let mut text = "<section><h2>Build times</h2>".to_owned();
    let _ = write!(text, "<ul class=\"sources\"><li>{machine}</li></ul>");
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
    fn the_marked_table_is_rendered_with_its_machine() {
        let manual = "# Build\n\n<!-- table of benches/build-times -->\n\
                      | your program has | crates | `cargo build` |\n|---|--:|--:|\n\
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
        assert!(section(&manual.replace(MARKER, "")).is_none());
        assert!(section(include_str!("../../../docs/reference/benchmarks.md")).is_some(), "{FILE}");
    }
}
