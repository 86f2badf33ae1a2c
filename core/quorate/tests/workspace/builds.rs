//! Which crates are compiled for what: none twice, and none that a program does not need.

use crate::{cargo, here, output};
use std::collections::BTreeSet;

/// All packages that are built for the workspace, with their features.
fn builds(edges: &str) -> BTreeSet<String> {
    tree(&["--workspace", "--edges", edges, "--format", "{p} with {f}"])
}

fn tree(arguments: &[&str]) -> BTreeSet<String> {
    let lines = output(cargo("tree").args(["--locked", "--prefix", "none"]).args(arguments));
    // The mark of a package whose dependencies were listed before.
    let lines = lines.lines().map(|line| line.trim_end_matches(" (*)"));
    lines.filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

#[test]
fn one_build_serves_programs_and_tests() {
    let (programs, all) = (builds("normal"), builds("normal,dev"));
    assert!(programs.len() > 100, "{programs:?}");
    let twice: Vec<_> = programs.difference(&all).collect();
    assert!(twice.is_empty(), "tests want more of {twice:#?}: ask for the same in benches");
}

/// Testing a change in one crate takes only seconds if its dependencies need not be compiled again with other features.
#[test]
fn tests_of_one_crate_use_the_build_of_all() {
    let all = builds("normal,build,dev");
    for name in ["quorate-types", "quorate-scheduler", "quorate-dns"] {
        let packages = ["--package", name, "--package", "quorate-workspace"];
        let what = ["--edges", "normal,build,dev", "--format", "{p} with {f}"];
        let one = tree(&[packages, what].concat());
        let anew: Vec<_> = one.difference(&all).collect();
        assert!(anew.is_empty(), "{name} has {anew:#?}: ask for the same in .ci/workspace");
    }
}

/// All crates that a package needs, including itself, macros and build dependencies.
fn crates(package: &str, features: &[&str]) -> BTreeSet<String> {
    let package = ["--package", package, "--edges", "normal,build", "--format", "{p}"];
    tree(&[&package[..], features].concat())
}

/// `make demo` is what people try first, on a machine that has compiled nothing yet.
#[test]
fn the_demo_compiles_only_what_it_runs() {
    let crates = crates("quickstart", &[]);
    assert!((100..320).contains(&crates.len()), "{} crates", crates.len());
    for needless in ["wasmtime", "bollard", "kube", "etcd-client", "protox", "quorate-server"] {
        let found = crates.iter().find(|name| name.split(' ').next() == Some(needless));
        assert_eq!(found, None, "the demo does not run it");
    }
}

#[test]
fn the_manual_knows_how_many_crates_a_program_compiles() {
    let page = std::fs::read_to_string(here("../../docs/getting-started/build-times.md")).expect("the page");
    let (mut rows, mut wrong) = (0, Vec::new());
    for row in page.lines() {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let [_, title, number, ..] = cells[..] else { continue };
        let Ok(said) = number.parse::<usize>() else { continue };
        let (_, means) = title.rsplit_once('(').expect("a row says what it stands for");
        let named: Vec<&str> = means.split('`').skip(1).step_by(2).collect();
        let found = match named[..] {
            ["quorate-member"] => crates("quorate-member", &[]),
            [] if means.starts_with("all") => crates("quorate", &["--all-features"]),
            _ => crates("quorate", &["--no-default-features", "--features", &named.join(",")]),
        };
        // The page need not be updated for every single dependency.
        if found.len().abs_diff(said) > 10 {
            wrong.push(format!("{title}: {}", found.len()));
        }
        rows += 1;
    }
    assert!(rows > 5, "the table has {rows} rows");
    assert!(wrong.is_empty(), "in docs/getting-started/build-times.md: {wrong:#?}");
}
