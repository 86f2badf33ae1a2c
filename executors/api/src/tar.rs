//! A tar archive with one executable file: the root file system of a minimal image.

use std::io;
use tar::{Builder, EntryType, Header};

/// An archive that contains a program under this name.
///
/// # Errors
/// The name is not a relative path.
pub fn of_program(name: &str, program: &[u8]) -> io::Result<Vec<u8>> {
    let mut header = Header::new_ustar();
    header.set_entry_type(EntryType::Regular);
    header.set_mode(0o755);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_size(program.len() as u64);
    let mut archive = Builder::new(Vec::new());
    archive.append_data(&mut header, name, program)?;
    archive.into_inner()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;

    #[test]
    fn the_archive_has_one_executable_file_of_root() {
        let bytes = of_program("probe", &[7; 700]).unwrap();
        let mut archive = tar::Archive::new(&bytes[..]);
        let mut entries = archive.entries().unwrap();
        let mut file = entries.next().unwrap().unwrap();
        assert_eq!(&*file.path_bytes(), b"probe");
        assert_eq!((file.header().mode().unwrap(), file.header().uid().unwrap()), (0o755, 0));
        let mut content = Vec::new();
        file.read_to_end(&mut content).unwrap();
        assert_eq!(content, [7; 700]);
        assert!(entries.next().is_none());
    }
}
