//! Generates the page `docs/reference/kubernetes.md`. Its test compares the page with the generated text, and
//! writes it if run with `UPDATE=1`.

use super::table::{Remark, TYPES, Values};
use quorate_resources::KindInfo;
use std::fmt::Write;
use std::path::Path;

const HEAD: &str = "# Compatibility with Kubernetes

The API is that of Kubernetes 1.34, so `kubectl`, Helm and client libraries work unchanged. This page lists the differences,
field by field. A test in `core/api/kinds` generates it; run it with `UPDATE=1` to update the page.

Container images need a node with a Docker Engine. [The default runtime class](../workloads/images.md#the-default-runtime-class)
decides whether a pod that names none runs as containers or as plain processes.

The API server also warns clients that set a field without effect; `kubectl` prints these warnings.

## Kinds

CustomResourceDefinitions add further kinds, with any number of served versions and, optionally, a conversion webhook.

Admission webhooks and ValidatingAdmissionPolicies apply to every write of these kinds, including those of controllers, and to
connections to pods and evictions, but not to status updates. For a change through `scale`, they receive the whole object.
[CEL](cel.md) has the functions, the type checking and the cost limits of Kubernetes.

A Secret of type `kubernetes.io/service-account-token` receives a token that is valid for as long as the Secret exists.
`nodes/proxy` supports `pods`, `stats/summary` and `healthz`.

";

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

fn page() -> String {
    let mut page = HEAD.to_owned();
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
    let (page, file) = (
        page(),
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/kubernetes.md"),
    );
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&file, &page).unwrap();
    }
    let written = std::fs::read_to_string(&file).unwrap_or_default();
    assert!(
        written == page,
        "docs/reference/kubernetes.md is out of date: run this test with UPDATE=1"
    );
}
