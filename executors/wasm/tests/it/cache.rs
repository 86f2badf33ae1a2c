//! The caches of compiled programs and of modules.

use crate::support::{Bench, options, start};
use quorate_executor::{Error, Executor};
use quorate_images::Digest;
use quorate_seams::Seams;
use quorate_test_support::eventually;
use quorate_wasm::{BlobDir, WasmExecutor};
use std::path::PathBuf;
use std::sync::Arc;

/// An executor that has compiled a module, and the module's image.
async fn precompiled() -> (Bench, String) {
    let bench = Bench::new();
    let image = bench.wat("ok.wasm", &start(""));
    bench.executor.precompile(&image).await.unwrap();
    (bench, image)
}

/// Runs an image in the same directory with a new executor, which has no programs in memory.
async fn run_reopened(bench: Bench, image: &str) -> Bench {
    bench.executor.close().await;
    let Bench { dir, executor } = bench;
    drop(executor);
    let executor = WasmExecutor::open(options(dir.path()), Seams::system()).unwrap();
    let bench = Bench { dir, executor };
    assert!(bench.run_out(&bench.task(image)).await.succeeded());
    bench
}

/// The only compiled program of this test.
fn entry(bench: &Bench) -> PathBuf {
    let entries = bench.path("wasm/programs").read_dir().unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| !path.ends_with("key"));
    assert_eq!(paths.len(), 1, "{paths:?}");
    paths.remove(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_entry_is_never_run() {
    let (mut bench, image) = precompiled().await;
    let path = entry(&bench);
    let genuine = std::fs::read(&path).unwrap();
    // Whichever byte changes, the module is compiled again, and the entry is restored.
    for at in [0, 31, 32, 40, genuine.len() / 2, genuine.len() - 1] {
        let mut changed = genuine.clone();
        changed[at] ^= 0x80;
        std::fs::write(&path, &changed).unwrap();
        bench = run_reopened(bench, &image).await;
        assert_eq!(std::fs::read(&path).unwrap(), genuine, "byte {at}");
    }
    std::fs::write(&path, &genuine[32..]).unwrap();
    let _bench = run_reopened(bench, &image).await;
    assert_eq!(std::fs::read(&path).unwrap(), genuine);
}

#[tokio::test(flavor = "multi_thread")]
async fn another_nodes_entry_is_never_run() {
    let (one, _) = precompiled().await;
    let (two, image) = precompiled().await;
    let (theirs, mine) = (entry(&one), entry(&two));
    assert_eq!(theirs.file_name(), mine.file_name());
    let genuine = std::fs::read(&mine).unwrap();
    std::fs::copy(&theirs, &mine).unwrap();
    let _two = run_reopened(two, &image).await;
    assert_eq!(std::fs::read(&mine).unwrap(), genuine);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_executor_reuses_compiled_programs() {
    let (bench, image) = precompiled().await;
    let written = std::fs::metadata(entry(&bench)).unwrap();
    let bench = run_reopened(bench, &image).await;
    use std::os::unix::fs::MetadataExt;
    let found = std::fs::metadata(entry(&bench)).unwrap();
    assert_eq!(found.ino(), written.ino(), "the entry was not written again");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blob_is_verified_against_its_digest() {
    let blobs = tempfile::tempdir().unwrap();
    let module = wat::parse_str(start("")).unwrap();
    let (digest, other) = (Digest::of(&module).hex(), Digest::of(b"other").hex());
    std::fs::write(blobs.path().join(&digest), &module).unwrap();
    std::fs::write(blobs.path().join(&other), &module).unwrap();
    let source = BlobDir::new(blobs.path());
    let bench = Bench::with(|options| options.blobs = Some(Arc::new(source)));
    let spec = bench.task(&format!("blob://sha256:{digest}"));
    assert!(bench.run_out(&spec).await.succeeded());
    bench.executor.remove_unused_images().await.unwrap();
    assert_eq!(bench.executor.images().await.unwrap().len(), 1, "its pod still needs it");
    bench.executor.remove(&spec.id).await.unwrap();
    bench.executor.remove_pod(&spec.id.pod).await.unwrap();
    bench.executor.remove_unused_images().await.unwrap();
    assert!(bench.executor.images().await.unwrap().is_empty());
    assert_eq!(bench.path("wasm/programs").read_dir().unwrap().count(), 1, "only the key is left");
    for (digest, reason) in
        [(other, "digest mismatch"), (Digest::of(b"none").hex(), "does not exist")]
    {
        let image = format!("blob://sha256:{digest}");
        let refused = bench.executor.precompile(&image).await.unwrap_err();
        assert!(matches!(refused, Error::Artifact { .. }), "{refused}");
        assert!(refused.to_string().contains(reason), "{refused}");
    }
    let none = Bench::new().executor.precompile(&spec.image).await.unwrap_err();
    assert!(none.to_string().contains("this node has no blobs"), "{none}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_module_that_is_too_large_is_refused_unread() {
    let bench = Bench::with(|options| options.max_module_bytes = 1000);
    let image = bench.module("large.wasm", &[0; 1001]);
    let refused = bench.executor.precompile(&image).await.unwrap_err();
    assert!(matches!(refused, Error::Artifact { .. }), "{refused}");
    assert!(refused.to_string().contains("limit of 1000 bytes"), "{refused}");
}

/// The bytes that this process has read.
fn bytes_read() -> usize {
    let io = std::fs::read_to_string("/proc/self/io").unwrap();
    io.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_known_file_is_read_again_only_if_it_changes() {
    let (bench, padding) = (Bench::new(), "x".repeat(1 << 20));
    let text =
        |body| format!(r#"(module (@custom "pad" "{padding}") (func (export "_start") {body}))"#);
    let image = bench.wat("m.wasm", &text("nop"));
    eventually("the file is not read again", async || {
        let before = bytes_read();
        bench.executor.precompile(&image).await.unwrap();
        bytes_read() - before < padding.len()
    })
    .await;
    // The same inode, size and time of modification.
    let file = std::fs::File::open(bench.path("m.wasm")).unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    bench.wat("m.wasm", &text("unreachable"));
    file.set_modified(modified).unwrap();
    assert!(!bench.run_out(&bench.task(&image)).await.succeeded());
}
