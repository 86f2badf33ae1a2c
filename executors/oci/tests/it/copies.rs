//! Containers whose executor has its directory on overlayfs.

use crate::containers::run_layered_image;
use crate::support::dir;
use quorate_images::layers::copy_layers;
use quorate_test_support::netns::run;
use rustix::fs::{XattrFlags, getxattr, setxattr};
use std::path::Path;
use std::process::Command;

/// A mount of overlayfs at `merged`.
struct Overlay<'a>(&'a Path);

impl<'a> Overlay<'a> {
    fn mount(dir: &'a Path, options: &str) -> Self {
        shell(dir, &format!("mkdir merged; mount -t overlay -o {options} overlay merged"));
        Self(dir)
    }
}

impl Drop for Overlay<'_> {
    fn drop(&mut self) {
        run(&format!("umount --lazy {}/merged", self.0.display()));
    }
}

fn shell(dir: &Path, script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).current_dir(dir).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn on_overlayfs_each_run_has_a_fresh_copy_of_its_image() {
    let Some(dir) = dir() else { return };
    shell(dir.path(), "mkdir lower upper work");
    let _overlay = Overlay::mount(dir.path(), "lowerdir=lower,upperdir=upper,workdir=work");
    run_layered_image(&dir.path().join("merged")).await;
}

const LAYERS: &str = "
mkdir copy a b c {a,b,c}/shared {a,b,c}/opaque {a,c}/again a/link c/was-file
touch a/gone a/was-file a/{shared,opaque,again,link}/a b/{shared,opaque}/b c/{shared,opaque,again}/c
mknod b/gone c 0 0; mknod b/again c 0 0; mknod b/null c 1 3; mkfifo b/fifo; ln -s shared b/link
echo old >a/program; echo new >c/program; ln c/program c/shared/same
truncate -s 1M a/sparse; echo middle >>a/sparse; truncate -s 2M a/sparse
chown -h 7:8 c/program c/shared b/link; chmod 6751 c/program; chmod 1770 c/shared
touch -hd @1000 c/shared c/program b/link
";

#[test]
fn a_copy_is_what_overlayfs_shows() {
    let Some(dir) = dir() else { return };
    let dir = dir.path();
    shell(dir, &format!("bash -ec '{LAYERS}'"));
    let capabilities = [0x0200_0001, 1 << 10, 0, 0, 0].map(u32::to_le_bytes).concat();
    setxattr(dir.join("c/program"), "security.capability", &capabilities, XattrFlags::empty())
        .unwrap();
    setxattr(dir.join("b/opaque"), "trusted.overlay.opaque", b"y", XattrFlags::empty()).unwrap();
    copy_layers(&["c", "b", "a"].map(|it| dir.join(it)), &dir.join("copy")).unwrap();
    let _overlay = Overlay::mount(dir, "lowerdir=c:b:a");
    let list = "find * -exec stat -c '%N %A %u:%g %Y %t,%T' {} + -type f -printf '%p %n %b\\n' -exec cksum {} + | sort";
    assert_eq!(shell(&dir.join("copy"), list), shell(&dir.join("merged"), list));
    let mut copied = [0_u8; 20];
    getxattr(dir.join("copy/program"), "security.capability", &mut copied).unwrap();
    assert_eq!(capabilities, copied);
}
