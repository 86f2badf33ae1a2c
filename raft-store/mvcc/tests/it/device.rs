//! The state on a loop device, which loses bits and runs out of space.

use crate::damage::scrub;
use crate::durability::open;
use crate::salvage::{large, position};
use crate::script::{apply, raise_version};
use quorate_mvcc::Command::Compact;
use quorate_test_support::{Need, on_path, require};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::Command;

/// A mounted file system of 16 MiB. Unlike a `LoopDisk`, it is visible to RocksDB's shared threads.
struct Device(tempfile::TempDir);

impl Device {
    fn mount() -> Option<Self> {
        on_path(&["mkfs.ext4"])?;
        let device = Self(tempfile::tempdir().unwrap());
        File::create(device.path("image")).unwrap().set_len(16 << 20).unwrap();
        fs::create_dir(device.path("disk")).unwrap();
        assert!(device.run("mkfs.ext4", &["-q", "image"]));
        let mounted = device.run("mount", &["-o", "loop", "image", "disk"]);
        require(Need::Privilege("root, to mount a loop device"), mounted.then_some(device))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn run(&self, program: &str, args: &[&str]) -> bool {
        let output = Command::new(program).args(args).current_dir(&self.0).output();
        output.is_ok_and(|output| output.status.success())
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        self.run("umount", &["--lazy", "disk"]);
    }
}

#[test]
fn a_scrub_heals_the_device_from_the_page_cache() {
    let Some(device) = Device::mount() else { return };
    let mvcc = open(&device.path("disk/state"));
    apply(&mvcc, &[large("a", 1), large("b", 2)]);
    mvcc.flush().unwrap();
    let image = device.path("image");
    let intact = fs::read(&image).unwrap();
    let at = position(&intact, 2).unwrap();
    let file = File::options().write(true).open(&image).unwrap();
    file.write_all_at(&[!intact[at]], at as u64).unwrap();
    scrub(&mvcc).unwrap();
    assert_eq!(fs::read(&image).unwrap()[at], intact[at]);
}

#[test]
fn defragmenting_fails_while_the_disk_has_no_room_for_it() {
    let Some(device) = Device::mount() else { return };
    let mvcc = open(&device.path("disk/state"));
    raise_version(&mvcc, 6);
    for seed in 0..150 {
        apply(&mvcc, &[large(&(seed / 2).to_string(), seed)]);
    }
    mvcc.flush().unwrap();
    apply(&mvcc, &[Compact { revision: mvcc.revision() }]);
    mvcc.flush().unwrap();
    fs::write(device.path("disk/filler"), vec![1; 16 << 20]).unwrap_err();
    for _ in 0..2 {
        let error = mvcc.defragment().unwrap_err().to_string();
        assert!(error.contains("disk is full"), "{error}");
    }
}
