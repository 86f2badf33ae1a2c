use super::*;
use crate::disk::{read, replace};

fn file(disk: &SimDisk, path: &str) -> Box<dyn DiskFile> {
    disk.create_dir_all(Path::new("/d")).unwrap();
    disk.open(Path::new(path), Open::CreateNew).unwrap()
}

#[test]
fn only_synced_bytes_under_synced_names_survive() {
    let disk = SimDisk::new();
    let kept = file(&disk, "/d/kept");
    kept.write_at(0, &[b"synced"]).unwrap();
    kept.sync_data().unwrap();
    kept.write_at(0, &[b"lost!!"]).unwrap();
    disk.sync_dir(Path::new("/d")).unwrap();
    file(&disk, "/d/nameless").sync_data().unwrap();
    let after = disk.crash(Crash::LoseAll, 1);
    assert_eq!(read(&after, Path::new("/d/kept")).unwrap(), b"synced");
    assert_eq!(after.list(Path::new("/d")).unwrap(), ["kept"]);
    assert!(kept.write_at(0, &[b"late"]).is_err(), "the crashed disk is dead");
}

#[test]
fn a_tear_mixes_old_and_new_sectors_and_repeats_by_seed() {
    let disk = SimDisk::new();
    let torn = file(&disk, "/d/torn");
    torn.write_at(0, &[&[1; 16 * 512]]).unwrap();
    torn.sync_data().unwrap();
    disk.sync_dir(Path::new("/d")).unwrap();
    torn.write_at(0, &[&[2; 16 * 512]]).unwrap();
    let bytes = |seed| read(&disk.crash(Crash::Tear, seed), Path::new("/d/torn")).unwrap();
    let first = bytes(7);
    assert_eq!(first, bytes(7));
    assert!(first.contains(&1) && first.contains(&2));
    assert!(first.chunks(512).all(|sector| sector.iter().all(|byte| *byte == sector[0])));
}

#[test]
fn a_failed_sync_leaves_bytes_that_no_later_sync_saves() {
    let disk = SimDisk::new();
    let lost = file(&disk, "/d/lost");
    disk.sync_dir(Path::new("/d")).unwrap();
    lost.write_at(0, &[b"gone"]).unwrap();
    disk.fail_sync_after(0);
    assert!(lost.sync_data().is_err());
    lost.sync_data().unwrap();
    assert_eq!(read(&disk, Path::new("/d/lost")).unwrap(), b"gone");
    let after = disk.crash(Crash::KeepAll, 0);
    assert_eq!(read(&after, Path::new("/d/lost")).unwrap(), b"gone", "the page cache is intact");
    let after = after.crash(Crash::LoseAll, 0);
    assert_eq!(read(&after, Path::new("/d/lost")).unwrap(), b"");
}

#[test]
fn replace_is_atomic_wherever_the_power_goes_off() {
    for changes in 0..12 {
        for (seed, crash) in [Crash::LoseAll, Crash::Prefix, Crash::Tear].into_iter().enumerate() {
            let disk = SimDisk::new();
            disk.create_dir_all(Path::new("/d")).unwrap();
            replace(&disk, Path::new("/d/vote"), b"old").unwrap();
            disk.power_off_after(changes);
            let done = replace(&disk, Path::new("/d/vote"), b"new");
            let after = disk.crash(crash, seed as u64 + changes);
            let found = read(&after, Path::new("/d/vote")).unwrap();
            assert!(found == b"new" || (found == b"old" && done.is_err()), "{found:?} {done:?}");
        }
    }
}

#[test]
fn replace_leaves_only_the_old_file_on_a_full_disk() {
    let (disk, path) = (SimDisk::new(), Path::new("/d/vote"));
    disk.create_dir_all(Path::new("/d")).unwrap();
    disk.set_capacity(4);
    replace(&disk, path, b"old").unwrap();
    assert_eq!(replace(&disk, path, b"new").unwrap_err().kind(), io::ErrorKind::StorageFull);
    assert_eq!(read(&disk, path).unwrap(), b"old");
    assert_eq!(disk.list(Path::new("/d")).unwrap(), ["vote"]);
}

#[test]
fn a_full_disk_refuses_growth_and_takes_overwrites() {
    let disk = SimDisk::new();
    disk.set_capacity(1000);
    let small = file(&disk, "/d/small");
    small.allocate(1000).unwrap();
    small.write_at(0, &[&[1; 1000]]).unwrap();
    let error = small.write_at(1, &[&[1; 1000]]).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
}
