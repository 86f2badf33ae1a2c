//! The direction of dependencies within the largest crates, as the table of parts in each `lib.rs` gives it. Tests and
//! the module `unstable` are not restricted.

use crate::here;
use std::fs;
use std::path::{Path, PathBuf};

/// Those with more than 10,000 lines.
const CRATES: [&str; 11] = [
    "../kube/api/kinds/src",
    "../kube/api/resources/src",
    "../kube/api/server/src",
    "../kube/control/controllers/src",
    "../kube/control/scheduler/src",
    "../kube/net/network/src",
    "../kube/node/agent/src",
    "../../executors/process/src",
    "../../raft-store/etcd/src",
    "../../raft-store/mvcc/src",
    "../../raft-store/raft/src",
];

fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("a folder").map(|entry| entry.expect("an entry").path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && it != '_').filter(|word| !word.is_empty())
}

/// The names after `crate::` in a file, without its comments and tests.
fn imported(source: &str) -> Vec<String> {
    let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or(source);
    let code: String = product.lines().filter(|it| !it.trim_start().starts_with("//")).collect();
    let paths = code.split("crate::").skip(1).flat_map(|rest| match rest.strip_prefix('{') {
        Some(group) => group.split(';').next().unwrap_or(group).split(',').collect(),
        None => vec![rest],
    });
    paths.filter_map(|path| words(path).next()).map(str::to_owned).collect()
}

#[test]
fn imports_are_found_in_groups_and_expressions() {
    let source = "use crate::{\n    A,\n    b::C,\n};\n// crate::d\nfn f() { crate::e::g() }";
    assert_eq!(imported(source), ["A", "b", "e"]);
}

#[test]
fn a_part_uses_only_those_before_it() {
    for src in CRATES.map(here) {
        let root = fs::read_to_string(src.join("lib.rs")).unwrap();
        let rows = root.lines().filter_map(|line| line.strip_prefix("//! | `")?.split('|').next());
        let parts: Vec<&str> = rows.flat_map(words).collect();
        let rank = |name: &str| parts.iter().position(|part| *part == name);
        // An item that the root exports belongs to the part from which it comes.
        let rank_of_export = |name: &str| {
            let mut exports = root.split("\npub use ").skip(1).flat_map(|it| it.split(';').next());
            rank(words(exports.find(|it| words(it).any(|word| word == name))?).next()?)
        };
        for file in files(&src) {
            let path = file.strip_prefix(&src).unwrap().to_str().unwrap();
            let part = words(path).next().unwrap();
            let is_unrestricted = ["lib", "unstable"].contains(&part);
            if !path.ends_with(".rs") || path.contains("tests") || is_unrestricted {
                continue;
            }
            assert!(rank(part).is_some(), "the table in {}/lib.rs lacks {part}", src.display());
            for name in imported(&fs::read_to_string(&file).unwrap()) {
                let used = rank(&name).or_else(|| rank_of_export(&name));
                assert!(used <= rank(part), "{} uses {name}, of a later part", file.display());
            }
        }
    }
}
