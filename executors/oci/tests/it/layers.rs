//! Unpacking and collecting layers, and what is refused.

use crate::support::{IMAGE, archives, configuration, dir, gzip, save, store, stored, tar};
use quorate_executor::{Pull, PullPolicy};
use quorate_images::layers::open_in_image;
use quorate_test_support::{Need, require};
use rustix::fs::{getxattr, makedev};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::process::Command;
use tar::EntryType::{Block, Char, Directory, GNULongName, Link, Regular, Symlink, XHeader};

/// Records of 10 to 99 bytes.
fn pax(records: &[(&str, &str)]) -> Vec<u8> {
    let records = records.iter().map(|(key, value)| format!(" {key}={value}\n"));
    records.flat_map(|it| format!("{}{it}", it.len() + 2).into_bytes()).collect()
}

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
    let overlapping = pax(&[("GNU.sparse.size", "9"), ("GNU.sparse.map", "0,2,1,2")]);
    for (layer, why) in [
        (tar(&[("hard", Link, b"../../../image.tar")]), "no layer has"),
        (tar(&[(".wh...", Regular, b"")]), "name for a whiteout"),
        (tar(&[("a", Symlink, b"a"), ("a/file", Regular, b"x")]), "symbolic links"),
        (tar(&[out, ("hard", Link, b"out/file")]), "no layer has"),
        (tar(&[("hard", Link, b"none")]), "no layer has"),
        (tar(&[("cut", Regular, b"xy")])[..513].to_vec(), "ends within"),
        (tar(&[("pax", XHeader, &overlapping), ("file", Regular, b"abcd")]), "sparse map"),
        (vec![b'x'; 512], "tar header"),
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
    let layer = tar(&[("a/b", Regular, b"text"), ("c", Link, b"a/b")]);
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
    open().unpin("pod").unwrap();
    open().remove_unused().unwrap();
    assert_eq!(stored(dir), 0);
}

pub(crate) async fn unpacked(dir: &Path, layers: &[&[u8]]) -> Vec<std::path::PathBuf> {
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
    getxattr(&file, "security.capability", &mut found).unwrap();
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

#[tokio::test]
async fn links_and_parent_directories_are_followed_but_never_out_of_the_layer() {
    let Some((dir, outside)) = dir().zip(dir()) else { return };
    fs::write(outside.path().join("file"), "mine").unwrap();
    let lower = tar(&[("usr/bin/sh", Regular, b"x"), ("bin", Symlink, b"/usr/bin")]);
    let upper = tar(&[
        ("lib", Symlink, b"usr/lib"),
        ("lib/own", Regular, b"x"),
        ("usr/lib/own", Link, b"lib/own"),
        ("usr/up", Symlink, b"../../.."),
        ("usr/up/first", Link, b"/lib/own"),
        ("a/../../second", Link, b"bin/sh"),
        ("usr/out", Symlink, outside.path().as_os_str().as_bytes()),
        ("usr/out/file", Regular, b"x"),
        ("usr/out/.wh.other", Regular, b""),
        ("same", Link, b"usr/out"),
    ]);
    let top = unpacked(dir.path(), &[&lower, &upper]).await.remove(0);
    for path in ["usr/lib/own", "first", "second", &format!(".{}/file", outside.path().display())] {
        assert_eq!(fs::read(top.join(path)).unwrap(), b"x", "{path}");
    }
    assert_eq!(fs::read(outside.path().join("file")).unwrap(), b"mine");
    assert_eq!(outside.path().read_dir().unwrap().count(), 1);
    assert_eq!(outside.path().metadata().unwrap().uid(), 0);
}

#[tokio::test]
async fn a_whiteout_may_precede_a_new_directory_or_follow_a_replaced_one() {
    let Some(dir) = dir() else { return };
    let files =
        |paths: &[&str]| tar(&paths.iter().map(|it| (*it, Regular, &b""[..])).collect::<Vec<_>>());
    let (lower, upper) = (files(&["a/old", "b/old"]), files(&[".wh.a", "a/new", "b", "b/.wh.old"]));
    let layers = unpacked(dir.path(), &[&lower, &upper]).await;
    let has = |path: &str| open_in_image(&layers, path.as_ref()).is_ok();
    assert_eq!(["a/new", "b", "a/old", "b/old"].map(has), [true, true, false, false]);
}

#[tokio::test]
async fn sparse_files_of_every_format_keep_their_content_and_their_holes() {
    let Some(dir) = dir() else { return };
    let (dir, name) = (dir.path(), "long".repeat(30));
    let file = fs::File::create(dir.join(&name)).unwrap();
    (1..60).for_each(|at| file.write_all_at(b"text", at << 16).unwrap());
    file.set_len(5 << 20).unwrap();
    fs::write(dir.join("next"), "x").unwrap();
    for format in ["-Hgnu", "-Hpax --sparse-version=0.0", "-Hpax --sparse-version=0.1", "-Hpax"] {
        let mut tar = Command::new("tar");
        tar.current_dir(dir).args(format.split(' ')).args(["-Scf-", &name, "next"]);
        let top = unpacked(dir, &[&tar.output().unwrap().stdout]).await.remove(0);
        assert!(
            fs::read(top.join(&name)).unwrap() == fs::read(dir.join(&name)).unwrap(),
            "{format}"
        );
        assert!(top.join(&name).metadata().unwrap().blocks() < 8192, "{format}");
        assert_eq!(top.read_dir().unwrap().count(), 2, "{format}");
    }
}

#[tokio::test]
async fn devices_blank_numbers_and_sizes_without_content_are_taken() {
    let Some(dir) = dir() else { return };
    let mut layer = Vec::new();
    let entries = [
        ("old/", 0, 0),
        ("dir", b'5', 4096),
        ("old/null", Char.as_byte(), 0),
        ("disk", Block.as_byte(), 1),
    ];
    for (path, kind, size) in entries {
        let mut header = tar::Header::new_ustar();
        header.set_path(path).unwrap();
        header.as_old_mut().linkflag = [kind];
        header.set_size(size);
        header.set_device_major(1).unwrap();
        header.set_device_minor(3).unwrap();
        header.set_cksum();
        layer.extend_from_slice(header.as_bytes());
    }
    layer.resize(2 << 20, 0);
    let top = unpacked(dir.path(), &[&layer]).await.remove(0);
    assert_eq!(top.join("old/null").metadata().unwrap().rdev(), makedev(1, 3));
}

#[tokio::test]
async fn a_directory_keeps_its_time_and_its_attributes_but_none_for_overlayfs() {
    let Some(dir) = dir() else { return };
    let records = pax(&[
        ("SCHILY.xattr.user.note", "a\nb"),
        ("SCHILY.xattr.com.apple.provenance", "x"),
        ("SCHILY.xattr.trusted.overlay.opaque", "y"),
        ("SCHILY.xattr.user.overlay.opaque", "y"),
        ("mtime", "1000.5"),
        ("uid", "3000000"),
    ]);
    let header = ("pax", XHeader, &records[..]);
    let lower = tar(&[header, ("a", Directory, b""), header, ("a/link", Symlink, b"none")]);
    for layer in unpacked(dir.path(), &[&lower, &tar(&[("a/b/c", Regular, b"")])]).await {
        let length = |name: &str| getxattr(layer.join("a"), name, &mut [0_u8; 9]).ok();
        let names = ["user.note", "trusted.overlay.opaque", "user.overlay.opaque"];
        assert_eq!(names.map(length), [Some(3), None, None]);
        let found = layer.join("a").metadata().unwrap();
        assert_eq!(
            (found.uid(), found.mtime(), found.mtime_nsec()),
            (3_000_000, 1000, 500_000_000)
        );
    }
}

/// A tmpfs of 80 MiB.
struct SmallDisk<'a>(&'a Path);

impl<'a> SmallDisk<'a> {
    fn mount(dir: &'a Path) -> Option<Self> {
        let status = Command::new("mount").args(["-ttmpfs", "-osize=80m", "it"]).arg(dir).status();
        require(Need::Privilege("CAP_SYS_ADMIN, for mounts"), status.unwrap().success())?;
        Some(Self(dir))
    }
}

impl Drop for SmallDisk<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0).status();
    }
}

#[tokio::test]
async fn a_layer_of_zeros_may_expand_until_the_disk_would_be_under_pressure() {
    let Some(dir) = dir() else { return };
    let dir = dir.path();
    let Some(_disk) = SmallDisk::mount(dir) else { return };
    for (mib, fits) in [(75, false), (65, true)] {
        let layer = tar(&[("zeros", Regular, &vec![0; mib << 20])]);
        let zeros = gzip(&vec![0; 1 << 20]).repeat(mib);
        let blob = [gzip(&layer[..512]), zeros, gzip(&[0; 1024])].concat();
        save(dir, &configuration(&[&layer], &json!({})), &[&blob]);
        let failure = store(dir, archives(dir)).pull(IMAGE, &Pull::default()).await.err();
        assert_eq!((failure.is_none(), stored(dir)), (fits, usize::from(fits)), "{failure:?}");
        assert!(failure.is_none_or(|it| it.is_transient() && it.to_string().contains("no space")));
    }
}

/// An archive whose image has this text in the file `build`.
fn build(text: &str) -> Vec<u8> {
    let (dir, layer) = (tempfile::tempdir().unwrap(), tar(&[("build", Regular, text.as_bytes())]));
    save(dir.path(), &configuration(&[&layer], &json!({})), &[&layer]);
    fs::read(dir.path().join("image.tar")).unwrap()
}

#[tokio::test]
async fn the_newest_archive_replaces_an_image_and_may_be_compressed() {
    let Some(dir) = dir() else { return };
    let dir = dir.path();
    let store = store(dir, archives(dir));
    let zstd = compress_to_vec(&build("4")[..], CompressionLevel::Fastest);
    let steps = [
        ("a.tar", build("1"), "1"),
        ("a.tar", build("cut")[..700].to_vec(), "1"),
        ("a.tar", build("2"), "2"),
        ("b.tar.gz", gzip(&build("3")), "3"),
        ("c.tar.zst", [&[0x50, 0x2a, 0x4d, 0x18, 0, 0, 0, 0], &zstd[..]].concat(), "4"),
    ];
    for (at, (name, archive, text)) in (0..).zip(steps) {
        let file = fs::File::create(dir.join(name)).unwrap();
        file.write_all_at(&archive, 0).unwrap();
        file.set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_secs(at)).unwrap();
        let image = store.pull(IMAGE, &Pull::default()).await.unwrap();
        assert_eq!(fs::read_to_string(store.layers(&image)[0].join("build")).unwrap(), text);
    }
}

#[tokio::test]
async fn a_missing_image_names_the_archives_that_cannot_be_read() {
    let Some(dir) = dir() else { return };
    let dir = dir.path();
    for (name, content, why) in [
        ("cut.tar", build("1")[..700].to_vec(), "it is incomplete"),
        ("cut.tgz", gzip(&build("1"))[..60].to_vec(), "it is incomplete"),
        ("exported.tar", tar(&[("bin/sh", Regular, b"")]), "it lists no image"),
        ("app.tar.xz", b"\xfd7zXZ\0".to_vec(), "it is compressed with xz"),
    ] {
        fs::write(dir.join(name), content).unwrap();
        let failure = store(dir, archives(dir)).pull(IMAGE, &Pull::default()).await.unwrap_err();
        assert!(
            failure.to_string().contains(&format!("{name} cannot be read: {why}")),
            "{failure}"
        );
        fs::remove_file(dir.join(name)).unwrap();
    }
}
