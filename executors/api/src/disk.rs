//! Disk usage of a directory.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use walkdir::WalkDir;

/// The bytes that the files below a directory occupy on its disk, without other file systems that
/// are mounted there. Files that disappear meanwhile do not count.
///
/// This blocks, and takes long if there are many files. The caller cannot rely on a limit: tasks
/// create as many files and nest directories as deeply as they like.
///
/// # Errors
/// The directory itself cannot be read.
pub fn disk_usage(directory: &Path) -> io::Result<u64> {
    drop(fs::read_dir(directory)?);
    let disk = fs::metadata(directory)?.dev();
    let below = WalkDir::new(directory).min_depth(1).same_file_system(true).into_iter().flatten();
    let files = below.filter(|entry| !entry.file_type().is_dir());
    let files = files.filter_map(|entry| entry.metadata().ok()).filter(|file| file.dev() == disk);
    Ok(files.map(|file| file.blocks().saturating_mul(512)).sum())
}

/// The number of files and directories below a directory, without those in other file systems. It
/// blocks like [`disk_usage`].
///
/// # Errors
/// The directory itself cannot be read.
pub fn inode_usage(directory: &Path) -> io::Result<u64> {
    drop(fs::read_dir(directory)?);
    let below = WalkDir::new(directory).min_depth(1).same_file_system(true).into_iter().flatten();
    Ok(below.map(|_| 1).sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_usage_counts_a_directorys_own_files() {
        let dir = tempfile::tempdir().unwrap();
        let deep = dir.path().join("a/".repeat(300));
        fs::create_dir_all(&deep).unwrap();
        fs::write(deep.join("file"), vec![1; 100_000]).unwrap();
        std::os::unix::fs::symlink("/usr", dir.path().join("link")).unwrap();
        let used = disk_usage(dir.path()).unwrap();
        assert!((100_000..200_000).contains(&used), "{used}");
        assert_eq!(inode_usage(dir.path()).unwrap(), 302);
        assert!(disk_usage(&deep.join("file")).is_err());
        assert!(disk_usage(&dir.path().join("none")).is_err());
    }
}
