//! Unpacking and collecting layers, and what is refused.

use crate::support::{IMAGE, archives, configuration, dir, gzip, save, store, stored, tar};
use quorate_executor::Pull;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use tar::EntryType::{Block, GNULongName, Link, Regular, Symlink};

async fn refused(dir: &Path, configuration: &Value, blob: &[u8], why: &str) {
    save(dir, configuration, &[blob]);
    let failure = store(dir, archives(dir)).pull(IMAGE, &Pull::default()).await.unwrap_err();
    assert!(failure.to_string().contains(why) && !failure.is_transient(), "{why}: {failure}");
    assert_eq!(stored(dir), 0, "{why}");
}

#[tokio::test]
async fn a_bad_image_says_why_and_leaves_nothing() {
    let Some((dir, outside)) = dir().zip(dir()) else { return };
    fs::write(outside.path().join("file"), "mine").unwrap();
    let out = ("out", Symlink, outside.path().as_os_str().as_bytes());
    for (layer, why) in [
        (tar(&[("a/../../file", Regular, b"x")]), "contains \"..\""),
        (tar(&[("hard", Link, b"../file")]), "contains \"..\""),
        (tar(&[(".wh...", Regular, b"")]), "contains \"..\""),
        (tar(&[out, ("out/file", Regular, b"x")]), "symbolic link"),
        (tar(&[out, ("out/.wh.file", Regular, b"")]), "symbolic link"),
        (tar(&[out, ("hard", Link, b"out/file")]), "symbolic link"),
        (tar(&[("disk", Block, b"")]), "device file"),
        (tar(&[("zeros", Regular, &vec![0; 65 << 20])]), "100 times"),
        (tar(&[("name", GNULongName, &vec![b'a'; 2 << 20])]), "too long"),
    ] {
        refused(dir.path(), &configuration(&[&layer], &json!({})), &gzip(&layer), why).await;
    }
    let (layer, mut other) = (tar(&[("a", Regular, b"x")]), configuration(&[b"other"], &json!({})));
    refused(dir.path(), &other, &layer, "digest mismatch").await;
    other["architecture"] = json!("mips");
    refused(dir.path(), &other, &layer, "is for linux/mips").await;
    assert_eq!(fs::read_to_string(outside.path().join("file")).unwrap(), "mine");
    assert_eq!(outside.path().read_dir().unwrap().count(), 1);
}

#[tokio::test]
async fn a_layer_keeps_its_owners_and_stays_while_it_is_pinned() {
    let Some(dir) = dir() else { return };
    let dir = dir.path();
    let layer = tar(&[("a/b", Regular, b"text"), ("c", Link, b"a/b"), ("dev/disk", Block, b"")]);
    let frames = layer.chunks(700).flat_map(|it| compress_to_vec(it, CompressionLevel::Fastest));
    let skippable = [0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 9];
    save(
        dir,
        &configuration(&[&layer], &json!({})),
        &[&frames.chain(skippable).collect::<Vec<_>>()],
    );
    let open = || store(dir, archives(dir));
    let image = open().pull(IMAGE, &Pull::default()).await.unwrap();
    open().pin("pod", &image).unwrap();
    fs::create_dir_all(dir.join("store/tmp/interrupted/usr")).unwrap();
    open().remove_unused().unwrap();
    let root = open().layers(&image).remove(0);
    let file = root.join("c").metadata().unwrap();
    assert_eq!((file.uid(), file.gid(), file.nlink(), file.len(), stored(dir)), (7, 8, 2, 4, 1));
    assert!(!root.join("dev/disk").exists());
    open().unpin("pod").unwrap();
    open().remove_unused().unwrap();
    assert_eq!(stored(dir), 0);
}
