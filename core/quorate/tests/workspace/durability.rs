//! Files become durable only through `quorate_seams::disk`.

use super::here;
use std::fs;
use std::path::{Path, PathBuf};

/// The calls from which another way would be built.
const CALLS: [&str; 10] = [
    ".sync_all(",
    ".sync_data(",
    ".sync_dir(",
    "fsync(",
    "fdatasync(",
    "syncfs(",
    "fs::rename(",
    "isk.rename(",
    "renameat(",
    "renameat_with(",
];

/// Where they may appear, and why.
const EXEMPT: &[(&str, &str)] = &[
    ("core/base/seams", "implements the one way"),
    ("raft-store/log", "orders its own syncs, on a disk that is simulated"),
    ("raft-store/mvcc/src/replay/digest_log.rs", "appends to a log, on a disk that is simulated"),
    ("raft-store/member/src/measured/disk.rs", "measures syncs"),
    ("core/quorate/src/doctor/disk.rs", "measures syncs"),
    ("raft-store/raft/src/snapshot/writer.rs", "moves parts between scratch directories"),
    ("executors/supervisor/src/journal.rs", "syncs only the records that need it"),
    ("core/kube/node/agent/src/volumes/fill.rs", "writes files again before a container starts"),
    ("core/kube/node/agent/src/volumes/links.rs", "writes files again before a container starts"),
    ("core/kube/api/server/src/audit/log.rs", "rotates a log"),
    ("executors/api/src/log.rs", "rotates a log"),
    ("core/test", "is for tests"),
    ("raft-store/sim", "is for tests"),
    ("raft-store/sim-hosts", "is for tests"),
    ("executors/conformance", "is for tests"),
];

fn sources(path: &Path) -> Vec<PathBuf> {
    let mut skipped = EXEMPT.iter().map(|(place, _)| *place).chain(["tests", "tests.rs", "target"]);
    if skipped.any(|place| path.ends_with(place)) {
        return Vec::new();
    }
    match fs::read_dir(path) {
        Ok(entries) => {
            entries.flat_map(|entry| sources(&entry.expect("an entry").path())).collect()
        }
        Err(_) if path.extension().is_some_and(|it| it == "rs") => vec![path.to_owned()],
        Err(_) => Vec::new(),
    }
}

/// The lines before a file's tests that have one of the calls.
fn offending_lines(text: &str) -> Vec<&str> {
    let code = text.lines().take_while(|line| *line != "mod tests {").map(str::trim);
    code.filter(|line| !line.starts_with("//") && CALLS.iter().any(|call| line.contains(call)))
        .collect()
}

#[test]
fn no_crate_syncs_or_renames_files_by_itself() {
    assert_eq!(offending_lines("a.sync_all();\nmod tests {\nb.sync_all();"), ["a.sync_all();"]);
    let root = here("../..");
    for (place, _) in EXEMPT {
        assert!(root.join(place).exists(), "{place} is gone");
    }
    let mut found = Vec::new();
    for folder in ["core", "raft-store", "executors", "examples/mini-kube"] {
        for file in sources(&root.join(folder)) {
            let text = fs::read_to_string(&file).unwrap();
            found.extend(
                offending_lines(&text).iter().map(|line| format!("{}: {line}", file.display())),
            );
        }
    }
    assert!(found.is_empty(), "use the functions of quorate_seams::disk instead: {found:#?}");
}
