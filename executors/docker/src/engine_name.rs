//! Remembers under which name the engine knows a node.

use quorate_executor::record;
use quorate_seams::{SharedDisk, disk};
use quorate_types::io_context;
use std::io;
use std::path::{Path, absolute};

/// The name of a node on the engine, which other clusters with equally named nodes may also use. The executor finds
/// its containers by this name: with another one, it would start them all again. The name of the first start is
/// therefore kept twice, in a record with a checksum and in a plain file, from which a damaged record is repaired.
#[doc(hidden)]
pub fn engine_name(data_dir: &Path, node: &str, disk: &SharedDisk) -> io::Result<String> {
    let (dir, disk) = (data_dir.join("docker"), &**disk);
    let [checked, plain] = ["name.json", "name"].map(|it| dir.join(format!("{node}.{it}")));
    let failed = |path: &Path, error: io::Error| io_context(path.display(), error);
    let read = |path: &Path| match disk::read(disk, path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| failed(path, error)),
    };
    let recorded = read(&checked)?.and_then(|bytes| record::decode::<String>(&bytes).ok());
    let name = match (recorded, read(&plain)?) {
        (Some(name), _) => name,
        (None, Some(name)) => String::from_utf8_lossy(&name).into_owned(),
        // Before these files existed, the name contained the data directory exactly as the application had passed
        // it.
        (None, None) if disk.exists(&dir.join(node)) => {
            format!("{}:{node}", data_dir.display())
        }
        (None, None) => {
            let named = absolute(data_dir).map_err(|error| failed(data_dir, error))?;
            format!("{}:{node}", named.display())
        }
    };
    disk.create_dir_all(&dir).map_err(|error| failed(&dir, error))?;
    for (path, bytes) in [(plain, name.clone().into_bytes()), (checked, record::encode(&name)?)] {
        match read(&path)? {
            Some(found) if found == bytes => continue,
            Some(_) => tracing::warn!(path = %path.display(), "replacing a damaged record"),
            None => {}
        }
        disk::replace(disk, &path, &bytes).map_err(|error| failed(&path, error))?;
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::Seams;

    #[test]
    fn a_node_keeps_its_name_on_the_engine_when_its_directory_moves() {
        let root = tempfile::tempdir().unwrap();
        let (old, new) = (root.path().join("old"), root.path().join("new"));
        let name = |dir: &Path| engine_name(dir, "node-1", &Seams::system().disk).unwrap();
        let first = name(&old);
        assert_eq!(first, format!("{}:node-1", old.display()));
        std::fs::rename(&old, &new).unwrap();
        assert_eq!(name(&new), first);
    }

    #[test]
    fn a_node_keeps_its_name_on_the_engine_when_a_bit_flips() {
        let dir = tempfile::tempdir().unwrap();
        let name = || engine_name(dir.path(), "node-1", &Seams::system().disk).unwrap();
        std::fs::create_dir(dir.path().join("docker")).unwrap();
        std::fs::write(dir.path().join("docker/node-1.name"), "/old:node-1").unwrap();
        assert_eq!(name(), "/old:node-1");
        for file in ["docker/node-1.name", "docker/node-1.name.json"] {
            let path = dir.path().join(file);
            let whole = std::fs::read_to_string(&path).unwrap();
            std::fs::write(&path, whole.replace("node-1", "node-3")).unwrap();
            assert_eq!(name(), "/old:node-1");
            assert_eq!(std::fs::read_to_string(&path).unwrap(), whole);
        }
    }

    #[test]
    fn a_relative_engine_name_of_an_earlier_release_is_kept() {
        let root = tempfile::tempdir_in(".").unwrap();
        let dir = Path::new(root.path().file_name().unwrap());
        let name = || engine_name(dir, "node-1", &Seams::system().disk).unwrap();
        std::fs::create_dir_all(dir.join("docker/node-1")).unwrap();
        assert_eq!(name(), format!("{}:node-1", dir.display()));
        std::fs::remove_dir_all(dir.join("docker")).unwrap();
        assert!(Path::new(&name()).is_absolute(), "two clusters may have directories named alike");
    }
}
