//! Which crates are compiled for what: none twice, and none that a program does not need.

use crate::{cargo, here, output};
use std::collections::BTreeSet;

/// The crates of other projects that the program of `docs/getting-started/first-program.md` may need.
const MAX_DEPENDENCIES: usize = 259;

/// All packages that are built for the workspace, with their features.
fn builds(edges: &str) -> BTreeSet<String> {
    tree(&["--workspace", "--edges", edges, "--format", "{p} with {f}"])
}

pub(crate) fn tree(arguments: &[&str]) -> BTreeSet<String> {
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
    for name in ["quorate-types", "quorate-scheduler", "quorate-ingress"] {
        let packages = ["--package", name, "--package", "quorate-workspace"];
        let what = ["--edges", "normal,build,dev", "--format", "{p} with {f}"];
        let one = tree(&[packages, what].concat());
        let anew: Vec<_> = one.difference(&all).collect();
        assert!(anew.is_empty(), "{name} has {anew:#?}: ask for the same in .ci/workspace");
    }
}

/// Features apply to the whole program. These would change what the application's own code does.
#[test]
fn no_feature_of_a_dependency_disturbs_the_application() {
    let packages =
        ["--package", "quorate", "--package", "quorate-testing", "--package", "quorate-etcd"];
    // All features but the two by which the application names its provider.
    let listing = ["--all-features", "--depth", "0", "--format", "{p} {f}"];
    let mut features = Vec::new();
    for line in tree(&[&packages[..], &listing].concat()) {
        let package = line.split(' ').next().unwrap();
        let all = line.rsplit(' ').next().unwrap().split_terminator(',');
        let others = all.filter(|name| !["ring", "aws-lc-rs"].contains(name));
        features.extend(others.map(|name| format!("{package}/{name}")));
    }
    assert!(features.len() > 10, "{features:?}");
    let features = features.join(",");
    let what = ["--features", &features, "--edges", "normal,no-proc-macro", "--format", "{p} {f}"];
    let linked = tree(&[&packages[..], &what].concat());
    for (name, features) in [
        ("rustls ", &["ring", "aws_lc_rs", "custom-provider", "fips"][..]),
        ("serde_json ", &["preserve_order", "arbitrary_precision"]),
    ] {
        let line = linked.iter().find(|line| line.starts_with(name)).unwrap();
        assert!(!line.split([' ', ',']).any(|feature| features.contains(&feature)), "{line}");
    }
}

/// All crates that a package needs, including itself, macros and build dependencies.
fn crates(package: &str) -> BTreeSet<String> {
    tree(&["--package", package, "--edges", "normal,build", "--format", "{p}"])
}

/// `make demo` is what people try first, on a machine that has compiled nothing yet.
#[test]
fn the_demo_compiles_only_what_it_runs() {
    let crates = crates("quickstart");
    assert!((100..320).contains(&crates.len()), "{} crates", crates.len());
    for needless in ["wasmtime", "bollard", "kube", "etcd-client", "protox", "quorate-server"] {
        let found = crates.iter().find(|name| name.split(' ').next() == Some(needless));
        assert_eq!(found, None, "the demo does not run it");
    }
}

/// The demo builds it without its default features.
#[test]
fn the_platform_needs_no_docker_or_wasmtime_for_processes() {
    let crates = tree(&[
        "--package",
        "paas",
        "--no-default-features",
        "--edges",
        "normal,build",
        "--format",
        "{p}",
    ]);
    let has = |name: &str| crates.iter().any(|line| line.split(' ').next() == Some(name));
    assert!(
        has("quorate-supervisor") && !has("wasmtime") && !has("bollard") && !has("k8s-openapi")
    );
}

/// The manual builds it with `cargo build -p sharded`, in which no other package turns on a feature.
#[test]
fn the_sharded_example_asks_for_the_store_on_disk() {
    assert!(crates("sharded").iter().any(|name| name.starts_with("quorate-member ")));
}

/// Instances need no Kubernetes, no privileges and no code that runs before `main`.
#[test]
fn the_runtime_has_no_kubernetes_agent_netlink_or_constructor() {
    let names = |features| -> BTreeSet<String> {
        let crates = tree(&[
            "--package",
            "quorate-runtime",
            features,
            "--edges",
            "normal,build",
            "--format",
            "{p}",
        ]);
        crates.iter().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
    };
    let all = names("--all-features");
    for needless in [
        "k8s-openapi",
        "quorate-resources",
        "quorate-agent",
        "quorate-pod-network",
        "quorate-process",
        "ctor",
        "inventory",
    ] {
        assert!(!all.contains(needless), "the runtime depends on {needless}");
    }
    assert_eq!(all.iter().find(|name| name.contains("netlink")), None);

    let in_memory = names("--no-default-features");
    for heavy in ["rocksdb", "openraft", "tonic", "rustls"] {
        assert!(
            all.contains(heavy) && !in_memory.contains(heavy),
            "{heavy} belongs to the feature raft"
        );
    }
}

/// Every embedder compiles these. `docs/getting-started/build-times.md` states the limit.
#[test]
fn the_first_program_gains_no_dependencies() {
    let page = here("../../docs/getting-started/first-program.md");
    let page = std::fs::read_to_string(page).expect("the page");
    let line = page.lines().find(|line| line.starts_with("quorate = ")).expect("its manifest");
    let features = line.split(['[', ']']).nth(1).expect("features").replace('"', "");
    let what = ["--edges", "normal,build", "--format", "{p}"];
    let mut crates = tree(&[["--package", "quorate", "--features", &features], what].concat());
    crates.retain(|name| !name.starts_with("quorate"));
    assert!((100..=MAX_DEPENDENCIES).contains(&crates.len()), "{}: {crates:#?}", crates.len());
}
