//! Generates the tables of kinds and fields in `docs/reference/kubernetes.md`. Its test compares the page with the
//! generated text, and writes it if run with `UPDATE=1`.

use super::table::{Remark, TYPES, Values};
use quorate_resources::KindInfo;
use std::fmt::Write;
use std::path::Path;

/// Ends the part of the page that is written by hand.
const MARKER: &str = "<!-- A test in core/kube/api/kinds generates the rest of this page: \
                      UPDATE=1 make test CRATE=quorate-kinds -->\n\n";

const DIFFERENCES: &str = "
## Fields that differ

**ignored**: the object is accepted as if the field were not set. **refused**: the server rejects the object, or its pod
fails with a message that names the field. **differs**: the field has an effect, within the limit that the table names.

| type | field | effect | reason or alternative |
|---|---|---|---|
";

const DONE: &str = "
## Fields that work as Kubernetes documents them

| type | fields |
|---|---|
";

fn page(head: &str) -> String {
    let mut page = format!("{head}{MARKER}");
    page.push_str("| kind | apiVersion | short names |\n|---|---|---|\n");
    for info in crate::registry().kinds() {
        let KindInfo { kind, short_names, .. } = info;
        let _ = writeln!(page, "| {kind} | {} | {} |", info.api_version(), short_names.join(", "));
    }
    page.push_str(DIFFERENCES);
    for (name, fields) in &*TYPES {
        for (field, remark) in &fields.remarks {
            let effect = format!("{:?}", remark.effect).to_lowercase();
            let _ = writeln!(
                page,
                "| {name} | `{field}`{} | {effect} | {} |",
                values(remark),
                remark.instead
            );
        }
    }
    page.push_str(DONE);
    for (name, fields) in TYPES.iter().filter(|(_, fields)| !fields.done.is_empty()) {
        let fields: Vec<&str> = fields.done.iter().copied().collect();
        let _ = writeln!(page, "| {name} | {} |", fields.join(", "));
    }
    page
}

fn values(remark: &Remark) -> String {
    match &remark.values {
        Values::All => String::new(),
        Values::Only(values) => format!(": {}", values.join(", ")),
        Values::Except(values) => format!(", unless {}", values.join(", ")),
    }
}

#[test]
fn the_generated_page_is_up_to_date() {
    let file =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../../docs/reference/kubernetes.md");
    let before = std::fs::read_to_string(&file).unwrap();
    let page = page(before.split_once(MARKER).expect("the page has the marker").0);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&file, &page).unwrap();
    }
    let written = std::fs::read_to_string(&file).unwrap_or_default();
    assert!(
        written == page,
        "docs/reference/kubernetes.md is out of date: run this test with UPDATE=1"
    );
}
