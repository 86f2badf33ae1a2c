//! What plain `cargo test` means: the runtime and its closest parts, and nothing that takes long to build.

use crate::builds::tree;
use std::collections::BTreeSet;

/// Without `--package`, cargo selects the default members of the workspace whose manifest this names.
const ROOT: [&str; 2] = ["--manifest-path", "../../Cargo.toml"];

fn names(arguments: &[&str]) -> BTreeSet<String> {
    let lines = tree(&[&ROOT, arguments].concat());
    lines.iter().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}

#[test]
fn their_tests_need_no_kubernetes_wasmtime_or_protoc() {
    let built = names(&["--edges", "normal,build,dev"]);
    let whole = names(&["--edges", "normal,build,dev", "--workspace"]);
    // The build of `etcd-client` is the one that runs `protoc`.
    for heavy in ["k8s-openapi", "kube", "quorate-resources", "wasmtime", "etcd-client"] {
        assert!(whole.contains(heavy), "the workspace no longer has {heavy}");
        assert!(!built.contains(heavy), "plain `cargo test` builds {heavy}");
    }
}
