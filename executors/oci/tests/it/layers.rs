//! Unpacking and collecting layers, and what is refused.

use crate::support::{IMAGE, archives, configuration, dir, gzip, save, store, stored, tar};
use quorate_executor::{Pull, PullPolicy};
use quorate_images::layers::open_in_image;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use tar::EntryType::{Block, Directory, GNULongName, Link, Regular, Symlink, XHeader};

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
        (tar(&[("hard", Link, b"none")]), "no layer has"),
        (tar(&[("cut", Regular, b"xy")])[..513].to_vec(), "ends within"),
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

async fn unpacked(dir: &Path, layers: &[&[u8]]) -> Vec<std::path::PathBuf> {
    save(dir, &configuration(layers, &json!({})), layers);
    let (store, always) =
        (store(dir, archives(dir)), Pull { policy: PullPolicy::Always, logins: Vec::new() });
    store.layers(&store.pull(IMAGE, &always).await.unwrap())
}

#[tokio::test]
async fn a_layer_takes_implied_directories_and_linked_files_from_those_below() {
    let Some(dir) = dir() else { return };
    let upper = tar(&[("home/link", Link, b"home/file")]);
    let (home, file) = (("home", Directory, &b""[..]), ("home/file", Regular, &b"text"[..]));
    for (base, owner) in [(tar(&[home, file]), 7), (tar(&[file]), 0)] {
        let top = unpacked(dir.path(), &[&base, &upper]).await.remove(0);
        assert_eq!(top.join("home").metadata().unwrap().uid(), owner);
        assert_eq!(fs::read_to_string(top.join("home/link")).unwrap(), "text");
    }
}

#[tokio::test]
async fn capabilities_may_contain_a_newline_and_the_end_needs_no_padding() {
    let Some(dir) = dir() else { return };
    let value = [0x0200_0001_u32, 0x40a, 0, 0, 0].map(u32::to_le_bytes).concat();
    let record = [&b"6 a=b\n57 SCHILY.xattr.security.capability="[..], &value, b"\n"].concat();
    let layer =
        tar(&[("first", Regular, b"x"), ("pax", XHeader, &record), ("ping", Regular, b"xy")]);
    let file = unpacked(dir.path(), &[&layer[..5 * 512 + 2]]).await[0].join("ping");
    let mut found = [0_u8; 20];
    rustix::fs::getxattr(&file, "security.capability", &mut found).unwrap();
    assert_eq!((found.to_vec(), fs::read(file).unwrap()), (value, b"xy".to_vec()));
}

#[tokio::test]
async fn files_are_found_through_links_and_not_through_whiteouts() {
    let Some(dir) = dir() else { return };
    let lower =
        tar(&["nix/users", "gone/file", "opaque/file"].map(|path| (path, Regular, &b"text"[..])));
    let upper = tar(&[
        ("etc/passwd", Symlink, b"../../static/users"),
        ("static", Symlink, b"/nix"),
        ("node", Symlink, b"/proc/version"),
        ("loop", Symlink, b"loop"),
        (".wh.gone", Regular, b""),
        ("opaque/.wh..wh..opq", Regular, b""),
    ]);
    let layers = unpacked(dir.path(), &[&lower, &upper]).await;
    let read = |path: &str| open_in_image(&layers, path.as_ref()).and_then(std::io::read_to_string);
    assert_eq!(read("etc/passwd").unwrap(), "text");
    for path in ["node", "loop", "gone/file", "opaque/file", "nix"] {
        assert!(read(path).is_err(), "{path}");
    }
}
